//! Tests of the consumer.

use super::brokers::{Brokers, MockCluster, Received, Reply, joined, oldest};
use super::with_timeout;
use crate::consumer::{Consumer, ConsumerConfig, ConsumerRecord, Source, Start};
use crate::{Result, TopicPartition, text};
use bytes::Bytes;
use ottla_base::errors::codes;
use ottla_protocol::messages::fetch_response::AbortedTransaction;
use ottla_protocol::messages::{HeartbeatResponse, JoinGroupRequest};
use ottla_record::batch::BatchBuilder;
use ottla_record::compression::{Compression, CompressionType};
use ottla_record::control::ControlRecordType;
use ottla_record::generated::consumer_protocol::ConsumerProtocolSubscription as Subscription;
use std::ops::ControlFlow;

fn batch(builder: &mut BatchBuilder, records: usize) -> Bytes {
    (0..records).fold(builder, |builder, _| builder.append_kv(0, None, Some(b"value"))).build().unwrap()
}

/// Appends a batch to each partition.
fn add(cluster: &mut MockCluster, records: usize) {
    cluster.partitions.iter_mut().for_each(|it| it.push(&batch(&mut BatchBuilder::new(0), records)));
}

async fn standalone(brokers: &Brokers, properties: &str, offset: i64) -> Consumer {
    let source = Source::Partition(TopicPartition::new("t", 0), Start::Offset(offset));
    Consumer::new(ConsumerConfig::new(&brokers.properties(properties)).unwrap(), source).await.unwrap()
}

async fn member(brokers: &Brokers, more: &str) -> Consumer {
    let usual = "group.id=g auto.offset.reset=earliest heartbeat.interval.ms=1 auto.commit.interval.ms=1000000";
    let config = ConsumerConfig::new(&brokers.properties(&format!("{usual} {more}"))).unwrap();
    Consumer::new(config, Source::Topics(vec!["t".into()])).await.unwrap()
}

/// Reads the next `count` records, and formats each as `partition:offset`.
async fn read(consumer: &mut Consumer, count: usize) -> Result<String> {
    let mut seen = Vec::new();
    while seen.len() < count {
        let visit = &mut |record: &ConsumerRecord<'_>| {
            seen.push(format!("{}:{}", record.partition.partition, record.offset));
            if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        with_timeout(consumer.poll(visit)).await?;
    }
    Ok(seen.join(" "))
}

#[tokio::test]
async fn each_record_is_delivered_once_despite_truncated_batches_disconnects_and_a_leader_change() {
    let brokers = Brokers::start(1, |received, cluster| {
        cluster.partitions[0].leader |= i32::from((received.api, received.number) == ("Fetch", 2));
        if (received.api, received.number) == ("Fetch", 4) { Reply::Close } else { Reply::Usual }
    });
    let brokers = brokers.await;
    for codec in CompressionType::ALL {
        brokers.cluster.lock().partitions[0].push(&batch(BatchBuilder::new(0).compression(Compression::of(codec)), 2));
    }
    let mut consumer = standalone(&brokers, "max.partition.fetch.bytes=160 max.poll.records=1", 1).await;
    assert_eq!(read(&mut consumer, 9).await.unwrap(), "0:1 0:2 0:3 0:4 0:5 0:6 0:7 0:8 0:9");
}

#[tokio::test]
async fn only_read_uncommitted_sees_aborted_records_and_markers_are_always_hidden() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    let of = |producer| BatchBuilder::new(0).producer(producer, 0, 0).transactional(true).clone();
    let end = |producer, kind: ControlRecordType| {
        of(producer).control(true).append_kv(0, Some(&kind.key()), Some(&[0; 6])).build().unwrap()
    };
    let (one, other) = (batch(&mut of(1), 1), batch(&mut of(2), 1));
    for batch in [&one, &end(1, ControlRecordType::Commit), &one, &other, &one, &end(1, ControlRecordType::Abort), &one]
    {
        brokers.cluster.lock().partitions[0].push(batch);
    }
    brokers.cluster.lock().partitions[0].aborted =
        vec![AbortedTransaction::default().with_producer_id(1.into()).with_first_offset(2)];
    assert_eq!(
        read(&mut standalone(&brokers, "isolation.level=read_committed", 0).await, 3).await.unwrap(),
        "0:0 0:3 0:6"
    );
    assert_eq!(read(&mut standalone(&brokers, "", 0).await, 5).await.unwrap(), "0:0 0:2 0:3 0:4 0:6");
}

#[tokio::test]
async fn a_corrupt_batch_is_an_error_and_is_not_committed() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    let mut corrupt = batch(&mut BatchBuilder::new(0), 1).to_vec();
    corrupt[70] ^= 1;
    add(&mut brokers.cluster.lock(), 1);
    brokers.cluster.lock().partitions[0].push(&corrupt);
    let mut consumer = member(&brokers, "").await;
    let error = read(&mut consumer, 2).await.unwrap_err();
    assert!(error.message.starts_with("Record batch for partition t-0 at offset 1 is invalid"), "{error}");
    consumer.close().await;
    assert_eq!(brokers.cluster.lock().partitions[0].committed, Some(1));
}

#[tokio::test]
async fn the_next_member_resumes_after_the_last_delivered_record() {
    let brokers = Brokers::start(1, oldest).await;
    add(&mut brokers.cluster.lock(), 5);
    for (properties, expected) in [("", "0:0 0:1"), ("enable.auto.commit=false", "0:2 0:3"), ("", "0:2 0:3")] {
        let mut consumer = member(&brokers, properties).await;
        assert_eq!(read(&mut consumer, 2).await.unwrap(), expected);
        consumer.close().await;
    }
    assert_eq!(brokers.cluster.lock().all("LeaveGroup").len(), 3);
}

#[tokio::test]
async fn rewound_records_are_redelivered_and_not_committed() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    add(&mut brokers.cluster.lock(), 5);
    let (mut consumer, partition) = (member(&brokers, "").await, TopicPartition::new("t", 0));
    assert_eq!(read(&mut consumer, 4).await.unwrap(), "0:0 0:1 0:2 0:3");
    consumer.rewind(&partition, 1);
    assert_eq!(read(&mut consumer, 3).await.unwrap(), "0:1 0:2 0:3");
    consumer.rewind(&partition, 2);
    consumer.rewind(&partition, 3);
    consumer.close().await;
    assert_eq!(brokers.cluster.lock().partitions[0].committed, Some(2));
}

/// Scripts a second member that joins after both partitions were read. More records are appended then.
fn second_member(received: &Received, cluster: &mut MockCluster) -> Reply {
    match received.api {
        "Heartbeat" if cluster.all("Fetch").len() > 1 && cluster.all("SyncGroup").len() == 1 => {
            received.reply(HeartbeatResponse::default().with_error_code(codes::REBALANCE_IN_PROGRESS))
        }
        "JoinGroup" if received.number > 2 => {
            add(cluster, 2);
            let (mut response, subscription) =
                (joined(received), Subscription { topics: vec!["t".into()], ..Default::default() });
            response.members.push(
                response.members[0]
                    .clone()
                    .with_member_id(text("another"))
                    .with_metadata(subscription.encode_versioned(0).unwrap()),
            );
            received.reply(response)
        }
        _ => Reply::Usual,
    }
}

#[tokio::test]
async fn a_partition_is_committed_before_it_goes_to_another_member() {
    for (assignor, generations) in [("Range", 2), ("CooperativeSticky", 3)] {
        let brokers = Brokers::start(2, second_member).await;
        add(&mut brokers.cluster.lock(), 1);
        let mut consumer = member(
            &brokers,
            &format!("partition.assignment.strategy=org.apache.kafka.clients.consumer.{assignor}Assignor"),
        )
        .await;
        assert_eq!(read(&mut consumer, 4).await.unwrap(), "0:0 1:0 1:1 1:2");
        let cluster = brokers.cluster.lock();
        assert_eq!((cluster.partitions[0].committed, cluster.all("SyncGroup").len()), (Some(1), generations));
    }
}

#[tokio::test]
async fn an_unknown_member_rejoins_and_a_fenced_member_fails() {
    let brokers = Brokers::start(1, |received, _| match (received.api, received.number) {
        ("Heartbeat", 1) => received.reply(HeartbeatResponse::default().with_error_code(codes::UNKNOWN_MEMBER_ID)),
        ("Heartbeat", _) => received.reply(HeartbeatResponse::default().with_error_code(codes::FENCED_INSTANCE_ID)),
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    assert_eq!(read(&mut member(&brokers, "").await, 1).await.unwrap_err().code, codes::FENCED_INSTANCE_ID);
    let ids = Vec::from_iter(
        brokers.cluster.lock().all("JoinGroup").iter().map(|it| it.request::<JoinGroupRequest>().member_id.to_string()),
    );
    assert_eq!(ids, ["", "me", "", "me"]);
}

#[tokio::test]
async fn a_topic_that_appears_after_the_group_has_formed_is_read() {
    let brokers = Brokers::start(0, |received, cluster| {
        if (received.api, received.number) == ("Heartbeat", 1) {
            cluster.partitions.push(Default::default());
            add(cluster, 1);
        }
        Reply::Usual
    });
    assert_eq!(read(&mut member(&brokers.await, "").await, 1).await.unwrap(), "0:0");
}
