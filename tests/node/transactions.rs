//! Transactions on a single node: cases that need an advanced clock, a crash or many transactions. `scripts/compat
//! replies` compares every response with Kafka's.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::{assert_shown, get};
use crate::node::clock::{NEVER_IDLE, with_clock};
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::*;
use ottla_broker::boot::Options;
use ottla_protocol::messages::TxnOffsetCommitRequest;
use ottla_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_record::generated::transaction::{
    CoordinatorRecordKey, CoordinatorRecordValue, TransactionLogKey, TransactionLogValue,
};
use std::time::Duration;

/// Lets a produce wait longer for the previous transaction's markers. The binaries of earlier releases need this
/// setting, because they ignore [`raise_waits`].
pub(crate) const LONG_BACKOFF: &str = "add.partitions.to.txn.retry.backoff.max.ms=30000";
pub(crate) const COMMIT: bool = true;
pub(crate) const ABORT: bool = false;
pub(crate) const CONCURRENT_TRANSACTIONS: i16 = 51;

/// A transactional producer that writes to partition 0 of "t", with `transaction.version` 2.
pub(crate) struct Producer {
    client: Client,
    id: i64,
    epoch: i16,
    sequence: i32,
}

fn id() -> TransactionalId {
    TransactionalId(s("x"))
}

impl Producer {
    pub(crate) fn first(broker: &Broker) -> Producer {
        create(&mut broker.connect(), "t", 1, &[("retention.ms", "-1")]);
        Producer::next(broker)
    }

    pub(crate) fn next(broker: &Broker) -> Producer {
        Producer::on(broker.connect())
    }

    pub(crate) fn on(mut client: Client) -> Producer {
        let find = FindCoordinatorRequest::default().with_key_type(1).with_key(id().0);
        wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
        let mut producer = Producer { client, id: -1, epoch: -1, sequence: 0 };
        let mut error = 0;
        wait_for("the end of the previous transaction", || {
            error = producer.init();
            error != CONCURRENT_TRANSACTIONS
        });
        assert_eq!(error, 0);
        producer
    }

    pub(crate) fn init(&mut self) -> i16 {
        let request =
            InitProducerIdRequest::default().with_transactional_id(Some(id())).with_transaction_timeout_ms(600_000);
        let returned =
            self.client.call(&request.with_producer_id(ProducerId(self.id)).with_producer_epoch(self.epoch), 5);
        self.resume(returned.error_code, returned.producer_id, returned.producer_epoch)
    }

    fn resume(&mut self, error: i16, id: ProducerId, epoch: i16) -> i16 {
        if error == 0 {
            (self.id, self.epoch, self.sequence) = (id.0, epoch, 0);
        }
        error
    }

    fn record(&mut self) -> ProduceRequest {
        let records = build(|b| {
            b.producer(self.id, self.epoch, self.sequence).transactional(true).append_kv(now_ms(), None, Some(b"v"));
        });
        self.sequence += 1;
        produce_request("t", 0, records, -1).with_transactional_id(Some(id()))
    }

    pub(crate) fn write(&mut self) -> i16 {
        let request = self.record();
        self.client.call(&request, 12).responses[0].partition_responses[0].error_code
    }

    /// Adds an offset of the group "g" to the transaction.
    pub(crate) fn send_offset(&mut self, committed_offset: i64) -> i16 {
        let partitions = vec![TxnOffsetCommitRequestPartition::default().with_committed_offset(committed_offset)];
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id().0.into())
            .with_group_id(s("g").into())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_topics(vec![
                TxnOffsetCommitRequestTopic::default().with_name(s("t").into()).with_partitions(partitions),
            ]);
        self.client.call(&request, 5).topics[0].partitions[0].error_code
    }

    pub(crate) fn end(&mut self, committed: bool) -> i16 {
        let request = EndTxnRequest::default().with_transactional_id(id()).with_committed(committed);
        let returned =
            self.client.call(&request.with_producer_id(ProducerId(self.id)).with_producer_epoch(self.epoch), 5);
        self.resume(returned.error_code, returned.producer_id, returned.producer_epoch)
    }

    pub(crate) fn described(&mut self) -> TransactionState {
        self.client
            .call(&DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]), 0)
            .transaction_states
            .remove(0)
    }

    /// The last stable offset, and where aborted transactions begin.
    pub(crate) fn stable(&mut self) -> (i64, Vec<i64>) {
        let read = self.client.call(&fetch_request(&[("t", 0, 0)]).with_isolation_level(1), 12);
        let read = &read.responses[0].partitions[0];
        (read.last_stable_offset, read.aborted_transactions.iter().flatten().map(|it| it.first_offset).collect())
    }

    /// Waits until no markers are pending, and returns the last stable offset.
    pub(crate) fn settled(&mut self) -> i64 {
        wait_for("the markers", || !self.described().transaction_state.starts_with("Prepare"));
        self.stable().0
    }

    fn completed(&mut self) -> (i64, Vec<i64>) {
        wait_for("the markers", || self.described().transaction_state.starts_with("Complete"));
        self.stable()
    }
}

#[test]
fn transactions_follow_each_other_without_a_retry() {
    let broker = Broker::start();
    let mut producer = Producer::first(&broker);
    for round in 0..100 {
        for request in [producer.record(), producer.record(), producer.record()] {
            producer.client.send(&request, 12);
        }
        for at in 0..3 {
            let returned = &producer.client.receive::<ProduceRequest>(12).responses[0].partition_responses[0];
            assert_eq!((returned.error_code, returned.base_offset), (0, 4 * round + at));
        }
        assert_eq!(producer.end(round % 2 == 1), 0);
    }
    assert_eq!(producer.completed(), (400, (0..400).step_by(8).collect()));
}

#[test]
fn another_producer_id_on_an_unknown_partition_fails_only_that_partition() {
    let broker = Broker::start();
    let mut producer = Producer::first(&broker);
    for (topic, index) in [("t", 7), ("missing", 0)] {
        let other = build(|b| {
            b.producer(producer.id + 1, 0, 0).transactional(true).append_kv(now_ms(), None, Some(b"v"));
        });
        let mut request = produce_request(topic, index, other, -1).with_transactional_id(Some(id()));
        request.topic_data.extend(producer.record().topic_data);
        let topics = producer.client.call(&request, 12).responses;
        let partitions = topics.iter().flat_map(|topic| &topic.partition_responses);
        let mut codes = Vec::from_iter(partitions.map(|partition| partition.error_code));
        codes.sort_unstable();
        assert_eq!(codes, [0, 3], "{topic}-{index}");
    }
    assert_eq!(producer.end(COMMIT), 0);
    assert_eq!(producer.completed(), (3, vec![]));
}

#[test]
fn a_successor_aborts_what_is_open_and_fences_its_producer() {
    let broker = Broker::start();
    let mut zombie = Producer::first(&broker);
    assert_eq!((zombie.write(), zombie.stable()), (0, (0, vec![])));
    let mut successor = Producer { client: broker.connect(), id: -1, epoch: -1, sequence: 0 };
    assert_eq!([successor.init(), successor.init()], [CONCURRENT_TRANSACTIONS, 0]);
    assert_eq!((successor.id, successor.epoch, successor.stable()), (zombie.id, 2, (2, vec![0])));
    assert_eq!((zombie.write(), zombie.end(COMMIT), zombie.init()), (47, 90, 90));
}

#[test]
fn an_open_transaction_outlives_a_kill_and_ends_as_its_producer_says() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut before = Producer::first(&broker);
    assert_eq!([before.write(), before.end(ABORT), before.write()], [0; 3]);
    for (result, aborted) in [(COMMIT, vec![0]), (ABORT, vec![0, 2])] {
        let copy = crashed_copy(dir.path());
        let broker = Broker::on(copy.path(), &[]);
        let mut producer = Producer { client: broker.connect(), ..before };
        assert_eq!(producer.stable(), (2, vec![0]));
        assert_eq!([producer.write(), producer.end(result)], [0; 2]);
        assert_eq!(producer.completed(), (5, aborted));
    }
}

#[test]
fn a_transaction_times_out_and_its_id_expires() {
    let settings = [NEVER_IDLE, "transactional.id.expiration.ms=7200000"];
    with_clock(&settings, |broker, clock| {
        let mut producer = Producer::first(broker);
        assert_eq!(producer.write(), 0);
        clock.advance(Duration::from_secs(300));
        assert_eq!((producer.write(), producer.stable()), (0, (0, vec![])));
        wait_for("the time-out", || {
            clock.advance(Duration::from_secs(10));
            producer.described().transaction_state.as_str() != "Ongoing"
        });
        assert_eq!(producer.completed(), (3, vec![0]));
        assert_eq!([producer.write(), producer.end(COMMIT), producer.end(ABORT)], [47, 48, 0]);
        wait_for("the transactional id to expire", || {
            clock.advance(Duration::from_secs(600));
            producer.described().error_code == 105
        });
        assert_eq!(producer.write(), 49);
    });
}

/// Stores `epoch` as the producer's epoch. The coordinator loads it at the next startup.
fn store_epoch(broker: &Broker, producer_id: i64, epoch: i16) {
    let key = CoordinatorRecordKey::from(TransactionLogKey { transactional_id: id().0.to_string() }).encode().unwrap();
    let value = TransactionLogValue {
        producer_id,
        producer_epoch: epoch,
        transaction_timeout_ms: 600_000,
        transaction_last_update_timestamp_ms: now_ms(),
        ..Default::default()
    };
    let value = CoordinatorRecordValue::from(value).encode(1).unwrap();
    let records = build(|b| {
        b.append_kv(now_ms(), Some(&key[..]), Some(&value[..]));
    });
    let mut client = broker.connect();
    client.id = "__admin_client";
    assert_eq!(produce(&mut client, "__transaction_state", records).error_code, 0);
}

#[test]
fn a_producer_whose_epochs_are_used_up_continues_with_a_new_id() {
    let dir = tempfile::tempdir().unwrap();
    let start = || Broker::on(dir.path(), &["transaction.state.log.num.partitions=1"]);
    let broker = start();
    // Each epoch takes a transaction, so the gate skips most of them.
    let epoch = ottla_seed_runner::size(i16::MAX - 100, 0);
    store_epoch(&broker, Producer::first(&broker).id, epoch);
    broker.stop();
    let broker = start();
    let mut producer = Producer::next(&broker);
    assert_eq!(producer.epoch, epoch + 1);
    for _ in producer.epoch..i16::MAX - 1 {
        assert_eq!(producer.end(ABORT), 0);
    }
    let mut retry = Producer { client: broker.connect(), ..producer };
    assert_eq!([producer.write(), producer.end(COMMIT), producer.epoch], [0; 3]);
    assert_ne!(producer.id, retry.id);
    assert_eq!([retry.end(ABORT), retry.write(), retry.end(COMMIT)], [48, 47, 0]);
    assert_eq!((retry.id, retry.epoch), (producer.id, 0));
    assert_eq!([producer.write(), producer.end(ABORT)], [0; 2]);
    assert_eq!(producer.completed(), (4, vec![2]));
}

#[test]
fn an_open_transaction_shows_in_the_metrics_until_it_ends() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let options = Broker::options(dir.path(), &["transaction.state.log.num.partitions=1"]);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    let mut producer = Producer::first(&broker);
    produce(&mut broker.connect(), "t", batch(&["before"]));
    assert_eq!((producer.write(), producer.write()), (0, 0));
    assert_shown(address, r#"ottla_transactional_ids{state="Ongoing"} 1.0"#);
    assert_shown(address, r#"kafka_cluster_partition_laststableoffsetlag{partition="0",topic="t"} 2.0"#);
    assert_shown(address, r#"ottla_partition_open_transaction_offset{partition="0",topic="t"} 1.0"#);
    let has_no_age = || get(address, "/metrics").contains("\nottla_oldest_open_transaction_seconds 0.0\n");
    wait_for("an age", || !has_no_age());
    assert_eq!(producer.end(COMMIT), 0);
    producer.completed();
    assert_shown(address, r#"ottla_transactional_ids{state="CompleteCommit"} 1.0"#);
    assert!(has_no_age() && !get(address, "/metrics").contains("ottla_partition_open_transaction_offset{"));
}

#[test]
fn produces_that_wait_for_a_coordinator_get_only_a_share_of_the_memory() {
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    let broker = Broker::start();
    let mut producer = Producer::first(&broker);
    let budget = &broker.node().unwrap().node().verification_budget;
    let mut write = |sequence, is_share_taken: bool| {
        let mut others = ottla_server::limits::budget::Reservation::new(budget);
        assert!(!is_share_taken || others.try_grow(budget.limit()));
        let records = build(|b| {
            b.producer(producer.id, producer.epoch, sequence).transactional(true);
            b.append_kv(now_ms(), None, Some(&[0; 100_000]));
        });
        let request = produce_request("t", 0, records, -1).with_transactional_id(Some(id()));
        producer.client.call(&request, 12).responses[0].partition_responses[0].error_code
    };
    assert_eq!(write(0, true), NOT_ENOUGH_REPLICAS);
    assert_ne!(write(1, false), 0, "a later batch does not overtake the rejected one");
    assert_eq!(write(0, false), 0);
    assert_eq!(write(1, true), 0, "an open transaction needs no coordinator");
}

#[test]
fn a_stalled_coordinator_leaves_most_of_a_lowered_budget_to_other_producers() {
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    let broker = Broker::with(&["memory.limit.bytes=134217728"]);
    let mut producer = Producer::first(&broker);
    let budget = &broker.node().unwrap().node().verification_budget;
    let mut write = || {
        let records = build(|b| {
            b.producer(producer.id, producer.epoch, 0).transactional(true);
            b.append_kv(now_ms(), None, Some(&[0; 100_000]));
        });
        let request = produce_request("t", 0, records, -1).with_transactional_id(Some(id()));
        producer.client.call(&request, 12).responses[0].partition_responses[0].error_code
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let [_quarter, overdraft] = [4 << 20, 1].map(|bytes| {
        let mut stalled = ottla_server::limits::budget::Reservation::new(budget);
        runtime.block_on(stalled.grow(bytes));
        stalled
    });
    assert_eq!(write(), NOT_ENOUGH_REPLICAS);
    drop(overdraft);
    assert_eq!(write(), 0, "a full share rejects nothing while requests leave it");
}
