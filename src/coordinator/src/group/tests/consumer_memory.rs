//! Tests the memory limit for members of consumer groups.

use super::fixture::*;
use crate::group::GroupConfig;
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::consumer::api::Heartbeat;
use crate::group::modern::LEAVE_GROUP_MEMBER_EPOCH;
use crate::memory::Memory;
use ottla_base::errors::KafkaError;
use std::sync::Arc;

/// Sends a heartbeat for a member that is alone in its group and subscribes to `topics` topics. Each name has 1,000
/// bytes, and is charged twice against the memory limit.
fn heartbeat(f: &mut Fixture, member: &str, member_epoch: i32, topics: usize) -> KafkaError {
    let request = Heartbeat {
        group_id: member.into(),
        member_id: member.into(),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        topic_names: Some((0..topics).map(|topic| format!("{topic:01000}")).collect()),
        owned: Some(Vec::new()),
        ..Heartbeat::default()
    };
    match f.call(GroupRequest::ConsumerHeartbeat(version(1), Box::new(request))) {
        GroupResponse::ConsumerHeartbeat(response) => response.err().map_or(KafkaError::None, |it| it.error),
        other => panic!("{other:?}"),
    }
}

#[test]
fn all_groups_share_a_memory_limit_and_existing_members_may_stay() {
    let memory = Arc::new(Memory::new(100_000));
    let mut f = Fixture::with(GroupConfig { memory: Arc::clone(&memory), ..GroupConfig::default() });
    assert_eq!([heartbeat(&mut f, "a", 0, 20), heartbeat(&mut f, "b", 0, 20)], [KafkaError::None; 2]);
    let (used, written) = (memory.used(), f.log.len());
    assert_eq!(heartbeat(&mut f, "c", 0, 20), KafkaError::GroupMaxSizeReached);
    assert_eq!(heartbeat(&mut f, "a", 2, 40), KafkaError::GroupMaxSizeReached);
    assert_eq!((memory.used(), f.log.len()), (used, written));
    f.fail_over();
    assert_eq!(memory.used(), used);
    assert_eq!(heartbeat(&mut f, "a", 2, 19), KafkaError::None);
    assert_eq!(heartbeat(&mut f, "b", LEAVE_GROUP_MEMBER_EPOCH, 0), KafkaError::None);
    assert_eq!(heartbeat(&mut f, "c", 0, 20), KafkaError::None);
    f.advance(45_000);
    assert_eq!(memory.used(), 0);
}
