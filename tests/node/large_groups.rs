//! Groups whose operations are too large for a data worker.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::disks::World;
use crate::node::groups::{commit_request, fetch_offsets};
use kafka_protocol::messages::*;
use ottla_protocol::messages::OffsetCommitRequest;

/// Builds a joining heartbeat that subscribes to `topics` topics. The first is `t`, and the others need not exist.
pub(crate) fn joining(group_id: &str, member: &str, topics: usize) -> ConsumerGroupHeartbeatRequest {
    let names = [name("t")].into_iter().chain((1..topics).map(|at| name(&format!("t{at}"))));
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group(group_id))
        .with_member_id(s(member))
        .with_rebalance_timeout_ms(600_000)
        .with_subscribed_topic_names(Some(names.collect()))
        .with_topic_partitions(Some(Vec::new()))
}

/// The disk blocks the join's append until the test releases it. If worker threads blocked on the coordinator shard, no
/// produce could complete in the meantime.
#[test]
fn a_produce_gets_a_response_while_a_large_operation_has_a_shard_and_many_wait_for_it() {
    let world = World::new();
    let (mut producer, mut joiner) = (world.connect(), world.connect());
    create(&mut producer, "t", 1, &[]);
    find_coordinator(&mut joiner, "g");
    assert_eq!(joiner.call(&joining("small", "a", 1), 1).error_code, 0);
    let workers = std::thread::available_parallelism().unwrap().get();
    let mut waiting: Vec<[Client; 4]> = (0..=workers).map(|_| [(); 4].map(|()| world.connect())).collect();
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group("g")]);
    let commit = |at: usize, offset| commit_request(&format!("c{at}"), "t", "", -1, &[(0, offset)]);
    world.hold_write(
        "__consumer_offsets",
        || joiner.send(&joining("g", "a", 3_000), 1),
        || {
            for (at, [beating, committing, describing, listing]) in waiting.iter_mut().enumerate() {
                beating.send(&joining("small", "a", 1), 1);
                committing.send(&commit(at, 1), 8);
                committing.send(&commit(at, 2), 8);
                describing.send(&describe, 1);
                listing.send(&ListGroupsRequest::default(), 5);
                assert_eq!(produce(&mut producer, "t", batch(&["meanwhile"])).error_code, 0);
            }
        },
    );
    assert_eq!(joiner.receive::<ConsumerGroupHeartbeatRequest>(1).member_epoch, 2);
    for (at, [beating, committing, describing, listing]) in waiting.iter_mut().enumerate() {
        assert_eq!(beating.receive::<ConsumerGroupHeartbeatRequest>(1).error_code, 0);
        for _ in 0..2 {
            assert_eq!(committing.receive::<OffsetCommitRequest>(8).topics[0].partitions[0].error_code, 0);
        }
        assert_eq!(fetch_offsets(committing, &format!("c{at}"), "t", None)[0].1, 2);
        let described = describing.receive::<ConsumerGroupDescribeRequest>(1).groups.remove(0);
        assert_eq!(described.members[0].subscribed_topic_names.len(), 3_000);
        assert!(listing.receive::<ListGroupsRequest>(5).groups.iter().any(|it| it.group_id == group("g")));
    }
}
