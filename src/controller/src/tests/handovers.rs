//! A leader leaves its partition to followers that do not reach it.

use super::*;

fn bench() -> Bench {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    bench.create(CreatableTopic { assignments: vec![(0, vec![1, 2, 3])], ..topic("t", -1, -1) });
    bench
}

fn state(bench: &Bench) -> (i32, Vec<i32>) {
    let partition = bench.image().topic("t").unwrap().partition(0).unwrap();
    (partition.leader, partition.isr.clone())
}

/// The present leader proposes `isr`.
fn propose(bench: &mut Bench, isr: &[i32]) -> Result<(), KafkaError> {
    let topic = bench.image().topic("t").unwrap();
    let partition = topic.partition(0).unwrap();
    let data = AlterPartitionData {
        topic_id: topic.id,
        partition: 0,
        leader_epoch: partition.leader_epoch,
        new_isr: isr.iter().map(|id| (*id, -1)).collect(),
        leader_recovery_state: 0,
        partition_epoch: partition.partition_epoch,
    };
    let (broker_id, broker_epoch) = (partition.leader, bench.image().broker(partition.leader).unwrap().epoch);
    match bench.ask(Request::AlterPartition(AlterPartition { broker_id, broker_epoch, partitions: vec![data] })) {
        Ok(Response::AlterPartition(mut results)) => results.remove(0).result.map(drop),
        other => panic!("{other:?}"),
    }
}

fn pass(bench: &mut Bench, minutes: u64) {
    bench.now = now(bench.now.mono_ms + minutes * 60_000);
    for id in [1, 2, 3] {
        let (epoch, offset) = (bench.image().broker(id).unwrap().epoch, bench.image().last_offset());
        bench.ask(Request::BrokerHeartbeat(heartbeat(id, epoch, offset))).unwrap();
    }
    let image = bench.image().clone();
    while let Some(decision) = bench.controller.on_time(basis_of(&image, 1), bench.now) {
        bench.replay(&decision.records);
    }
}

#[test]
fn a_leader_that_has_handed_over_gets_its_partition_back_only_after_an_hour() {
    let mut bench = bench();
    assert_eq!(propose(&mut bench, &[2, 3]), Err(KafkaError::NewLeaderElected));
    assert_eq!(state(&bench), (2, vec![2, 3]));
    assert_eq!(propose(&mut bench, &[1, 2, 3]), Ok(()));
    pass(&mut bench, 55);
    assert_eq!(state(&bench).0, 2);
    pass(&mut bench, 6);
    assert_eq!(state(&bench).0, 1);
}

#[test]
fn nobody_takes_over_who_is_not_in_sync() {
    let mut bench = bench();
    assert_eq!(propose(&mut bench, &[1, 2]), Ok(()));
    assert_eq!(propose(&mut bench, &[2, 3]), Err(KafkaError::InvalidRequest));
    assert_eq!(state(&bench), (1, vec![1, 2]));
}
