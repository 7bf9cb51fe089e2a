//! A coordinator is replaced without being fenced. Its successor serves only once the old one cannot respond.
//!
//! Broker 2 is the old coordinator. While the disk of its metadata log hangs, it learns of no change, like a paused
//! process. Node 1 is the controller, and ends up as the new coordinator.

use super::progress::{create_at, join, node_of};
use super::*;
use crate::node::followers::reassign;
use crate::node::groups::{commit, commit_request};
use crate::node::isolated_coordinator::{broker_options, committed};
use kafka_protocol::messages::{EndTxnRequest, TransactionalId, UnregisterBrokerRequest};
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestTopic};

const TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];
const LOAD_IN_PROGRESS: i16 = 14;
const NOT_COORDINATOR: i16 = 16;
const INVALID_PRODUCER_ID_MAPPING: i16 = 49;
/// No test lasts until a lease ends, a heartbeat is due, or a disk counts as hung.
const ENDLESS_SESSIONS: [&str; 2] = ["broker.session.timeout.ms=900000", "broker.heartbeat.interval.ms=300000"];

struct Cluster {
    old: World,
    _third: Broker,
    new: Broker,
    _dirs: [tempfile::TempDir; 2],
}

impl Cluster {
    /// Starts three brokers, and commits offset 10 at broker 2.
    fn start(sessions: [&str; 2]) -> Cluster {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut options = Broker::options(dirs[0].path(), &sessions);
        keep_default_waits(&mut options);
        let new = Broker::of(options);
        let old = join(&new, reserved_address(), &[sessions[0], sessions[1], "controlled.shutdown.enable=false"]);
        let third = Broker::of(broker_options(&new, dirs[1].path(), &[sessions[0], sessions[1], "node.id=3"]));
        let mut client = new.connect();
        for topic in ["t"].into_iter().chain(TOPICS) {
            create_at(&old, &mut client, topic, &[2, 1, 3]);
        }
        commit_at(&mut old.connect(), 10);
        Cluster { old, _third: third, new, _dirs: dirs }
    }

    fn break_metadata_disk(&self, fault: Fault) {
        self.old.disk.break_below(&self.old.dir.path().join("metadata"), fault);
    }

    fn reassign(&self, replicas: &[i32]) {
        TOPICS.iter().for_each(|topic| reassign(&mut self.new.connect(), topic, replicas));
    }

    /// Returns the group's offset at broker 2, or `None` if that returns an error or disconnects.
    fn offset_at_old(&self) -> Option<i64> {
        let topics =
            Some(vec![OffsetFetchRequestTopic::default().with_name(s("t").into()).with_partition_indexes(vec![0])]);
        let mut client = self.old.connect();
        client.send(&OffsetFetchRequest::default().with_group_id(s("g").into()).with_topics(topics), 1);
        let frame = client.receive_frame().ok()?;
        // Correlation id, one topic, one partition, and its index come before the offset. The error code is last.
        let at = 4 + 4 + 2 + "t".len() + 4 + 4;
        frame.ends_with(&[0, 0]).then(|| i64::from_be_bytes(frame[at..at + 8].try_into().unwrap()))
    }

    /// Checks that node 1 has taken over, and that broker 2 no longer returns the offset from before.
    fn assert_handed_over(&self) {
        let mut client = self.new.connect();
        commit_at(&mut client, 20);
        assert_eq!(self.offset_at_old(), None);
        wait_for("the transaction coordinator", || end_unknown_transaction(&mut client) == INVALID_PRODUCER_ID_MAPPING);
    }
}

fn commit_at(client: &mut Client, offset: i64) {
    wait_for("a commit", || commit(client, &commit_request("g", "t", "", -1, &[(0, offset)]), 7) == [(0, 0)]);
}

fn end_unknown_transaction(client: &mut Client) -> i16 {
    client.call(&EndTxnRequest::default().with_transactional_id(TransactionalId(s("unknown"))), 5).error_code
}

/// Checks that node 1 waits after `replace` until broker 2 has applied the change.
fn assert_waits_for_old_coordinator(replace: impl FnOnce(&Cluster)) {
    let cluster = Cluster::start(ENDLESS_SESSIONS);
    cluster.break_metadata_disk(Fault::Held);
    replace(&cluster);
    let mut client = cluster.new.connect();
    let mut codes = || [committed(&mut client).0, end_unknown_transaction(&mut client)];
    let node = cluster.new.node().unwrap().node();
    let leads = |topic: &&str| node.metadata.image().topic(topic).unwrap().partition(0).unwrap().leader == 1;
    wait_for("the new leader", || TOPICS.iter().all(leads));
    assert_eq!(codes(), [LOAD_IN_PROGRESS; 2]);
    assert_eq!(cluster.offset_at_old(), Some(10), "the old coordinator still has its lease");
    cluster.old.disk.repair();
    cluster.assert_handed_over();
}

#[test]
fn a_new_coordinator_waits_for_one_that_a_reassignment_has_removed() {
    assert_waits_for_old_coordinator(|cluster| cluster.reassign(&[1, 3]));
}

#[test]
fn a_new_coordinator_waits_for_the_old_one_after_a_preferred_election() {
    assert_waits_for_old_coordinator(|cluster| cluster.reassign(&[1, 2, 3]));
}

#[test]
fn a_new_coordinator_waits_for_an_unregistered_one() {
    assert_waits_for_old_coordinator(|cluster| {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(2));
        assert_eq!(cluster.new.connect().call(&request, 0).error_code, 0);
    });
}

#[test]
fn a_new_coordinator_waits_for_the_first_of_several_leaders() {
    assert_waits_for_old_coordinator(|cluster| {
        cluster.reassign(&[3, 1]);
        cluster.reassign(&[1, 3]);
    });
}

#[test]
fn a_coordinator_that_misses_its_replacement_loses_its_lease_although_its_heartbeats_continue() {
    let cluster = Cluster::start(["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"]);
    cluster.break_metadata_disk(Fault::Held);
    cluster.reassign(&[1, 3]);
    commit_at(&mut cluster.new.connect(), 15);
    assert_eq!(node_of(&cluster.old).metadata.lease(), None);
    cluster.assert_handed_over();
}

#[test]
fn a_clean_handover_waits_for_no_heartbeat_or_lease() {
    let cluster = Cluster::start(ENDLESS_SESSIONS);
    cluster.reassign(&[1, 3]);
    cluster.assert_handed_over();
    assert_eq!(end_unknown_transaction(&mut cluster.old.connect()), NOT_COORDINATOR);
}

#[test]
fn a_coordinator_whose_metadata_disk_is_full_is_replaced_without_a_wait() {
    let cluster = Cluster::start([ENDLESS_SESSIONS[0], "broker.heartbeat.interval.ms=500"]);
    cluster.break_metadata_disk(Fault::Full);
    // Broker 2 notices the full disk when it stores this change.
    create(&mut cluster.new.connect(), "later", 1, &[]);
    cluster.assert_handed_over();
}
