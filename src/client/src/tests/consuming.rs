//! The consumer.

use super::brokers::{Asked, Brokers, Reply, World, joined, oldest};
use super::soon;
use crate::consumer::{Consumer, ConsumerConfig, ConsumerRecord, Source, Start};
use crate::messages::fetch_response::AbortedTransaction;
use crate::messages::{HeartbeatResponse, JoinGroupRequest};
use crate::{Result, TopicPartition, codes, text};
use bytes::Bytes;
use ottla_record::batch::BatchBuilder;
use ottla_record::compression::{Compression, CompressionType};
use ottla_record::control::ControlRecordType;
use ottla_record::generated::consumer_protocol::ConsumerProtocolSubscription as Subscription;
use std::ops::ControlFlow;

fn batch(builder: &mut BatchBuilder, records: usize) -> Bytes {
    (0..records).fold(builder, |builder, _| builder.append_kv(0, None, Some(b"value"))).build().unwrap()
}

/// To each partition.
fn add(world: &mut World, records: usize) {
    world.partitions.iter_mut().for_each(|it| it.push(&batch(&mut BatchBuilder::new(0), records)));
}

async fn alone(brokers: &Brokers, properties: &str, offset: i64) -> Consumer {
    let source = Source::Partition(TopicPartition::new("t", 0), Start::Offset(offset));
    Consumer::new(ConsumerConfig::new(&brokers.properties(properties)).unwrap(), source).await.unwrap()
}

async fn member(brokers: &Brokers, more: &str) -> Consumer {
    let usual = "group.id=g auto.offset.reset=earliest heartbeat.interval.ms=1 auto.commit.interval.ms=1000000";
    let config = ConsumerConfig::new(&brokers.properties(&format!("{usual} {more}"))).unwrap();
    Consumer::new(config, Source::Topics(vec!["t".into()])).await.unwrap()
}

/// `partition:offset` of the next records.
async fn read(consumer: &mut Consumer, count: usize) -> Result<String> {
    let mut seen = Vec::new();
    while seen.len() < count {
        let visit = &mut |record: &ConsumerRecord<'_>| {
            seen.push(format!("{}:{}", record.partition.partition, record.offset));
            if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        soon(consumer.poll(visit)).await?;
    }
    Ok(seen.join(" "))
}

#[tokio::test]
async fn each_record_comes_once_through_cut_batches_lost_connections_and_a_new_leader() {
    let brokers = Brokers::start(1, |asked, world| {
        world.partitions[0].leader |= i32::from((asked.api, asked.number) == ("Fetch", 2));
        if (asked.api, asked.number) == ("Fetch", 4) { Reply::Close } else { Reply::Usual }
    });
    let brokers = brokers.await;
    for codec in CompressionType::ALL {
        brokers.world.lock().partitions[0].push(&batch(BatchBuilder::new(0).compression(Compression::of(codec)), 2));
    }
    let mut consumer = alone(&brokers, "max.partition.fetch.bytes=160 max.poll.records=1", 1).await;
    assert_eq!(read(&mut consumer, 9).await.unwrap(), "0:1 0:2 0:3 0:4 0:5 0:6 0:7 0:8 0:9");
}

#[tokio::test]
async fn aborted_records_are_for_read_uncommitted_only_and_markers_for_nobody() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    let of = |producer| BatchBuilder::new(0).producer(producer, 0, 0).transactional(true).clone();
    let end = |producer, kind: ControlRecordType| {
        of(producer).control(true).append_kv(0, Some(&kind.key()), Some(&[0; 6])).build().unwrap()
    };
    let (one, other) = (batch(&mut of(1), 1), batch(&mut of(2), 1));
    for batch in [&one, &end(1, ControlRecordType::Commit), &one, &other, &one, &end(1, ControlRecordType::Abort), &one]
    {
        brokers.world.lock().partitions[0].push(batch);
    }
    brokers.world.lock().partitions[0].aborted =
        vec![AbortedTransaction::default().with_producer_id(1.into()).with_first_offset(2)];
    assert_eq!(read(&mut alone(&brokers, "isolation.level=read_committed", 0).await, 3).await.unwrap(), "0:0 0:3 0:6");
    assert_eq!(read(&mut alone(&brokers, "", 0).await, 5).await.unwrap(), "0:0 0:2 0:3 0:4 0:6");
}

#[tokio::test]
async fn a_damaged_batch_is_an_error_and_is_not_committed() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    let mut damaged = batch(&mut BatchBuilder::new(0), 1).to_vec();
    damaged[70] ^= 1;
    add(&mut brokers.world.lock(), 1);
    brokers.world.lock().partitions[0].push(&damaged);
    let mut consumer = member(&brokers, "").await;
    let error = read(&mut consumer, 2).await.unwrap_err();
    assert!(error.message.starts_with("Record batch for partition t-0 at offset 1 is invalid"), "{error}");
    consumer.close().await;
    assert_eq!(brokers.world.lock().partitions[0].committed, Some(1));
}

#[tokio::test]
async fn the_next_member_goes_on_behind_the_last_record_that_was_handed_over() {
    let brokers = Brokers::start(1, oldest).await;
    add(&mut brokers.world.lock(), 5);
    for (properties, expected) in [("", "0:0 0:1"), ("enable.auto.commit=false", "0:2 0:3"), ("", "0:2 0:3")] {
        let mut consumer = member(&brokers, properties).await;
        assert_eq!(read(&mut consumer, 2).await.unwrap(), expected);
        consumer.close().await;
    }
    assert_eq!(brokers.world.lock().all("LeaveGroup").len(), 3);
}

#[tokio::test]
async fn records_that_are_taken_back_come_again_and_are_not_committed() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    add(&mut brokers.world.lock(), 5);
    let (mut consumer, partition) = (member(&brokers, "").await, TopicPartition::new("t", 0));
    assert_eq!(read(&mut consumer, 4).await.unwrap(), "0:0 0:1 0:2 0:3");
    consumer.rewind(&partition, 1);
    assert_eq!(read(&mut consumer, 3).await.unwrap(), "0:1 0:2 0:3");
    consumer.rewind(&partition, 2);
    consumer.rewind(&partition, 3);
    consumer.close().await;
    assert_eq!(brokers.world.lock().partitions[0].committed, Some(2));
}

/// A second member comes once both partitions are read, and records after it.
fn second_member(asked: &Asked, world: &mut World) -> Reply {
    match asked.api {
        "Heartbeat" if world.all("Fetch").len() > 1 && world.all("SyncGroup").len() == 1 => {
            asked.reply(HeartbeatResponse::default().with_error_code(codes::REBALANCE_IN_PROGRESS))
        }
        "JoinGroup" if asked.number > 2 => {
            add(world, 2);
            let (mut answer, wishes) = (joined(asked), Subscription { topics: vec!["t".into()], ..Default::default() });
            answer.members.push(
                answer.members[0]
                    .clone()
                    .with_member_id(text("another"))
                    .with_metadata(wishes.encode_versioned(0).unwrap()),
            );
            asked.reply(answer)
        }
        _ => Reply::Usual,
    }
}

#[tokio::test]
async fn a_partition_is_committed_before_it_goes_to_another_member() {
    for (assignor, generations) in [("Range", 2), ("CooperativeSticky", 3)] {
        let brokers = Brokers::start(2, second_member).await;
        add(&mut brokers.world.lock(), 1);
        let mut consumer = member(
            &brokers,
            &format!("partition.assignment.strategy=org.apache.kafka.clients.consumer.{assignor}Assignor"),
        )
        .await;
        assert_eq!(read(&mut consumer, 4).await.unwrap(), "0:0 1:0 1:1 1:2");
        let world = brokers.world.lock();
        assert_eq!((world.partitions[0].committed, world.all("SyncGroup").len()), (Some(1), generations));
    }
}

#[tokio::test]
async fn a_member_that_is_forgotten_joins_as_a_new_one_and_one_that_is_fenced_ends() {
    let brokers = Brokers::start(1, |asked, _| match (asked.api, asked.number) {
        ("Heartbeat", 1) => asked.reply(HeartbeatResponse::default().with_error_code(codes::UNKNOWN_MEMBER_ID)),
        ("Heartbeat", _) => asked.reply(HeartbeatResponse::default().with_error_code(codes::FENCED_INSTANCE_ID)),
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    assert_eq!(read(&mut member(&brokers, "").await, 1).await.unwrap_err().code, codes::FENCED_INSTANCE_ID);
    let ids = Vec::from_iter(
        brokers.world.lock().all("JoinGroup").iter().map(|it| it.request::<JoinGroupRequest>().member_id.to_string()),
    );
    assert_eq!(ids, ["", "me", "", "me"]);
}

#[tokio::test]
async fn a_topic_that_appears_after_the_group_has_formed_is_read() {
    let brokers = Brokers::start(0, |asked, world| {
        if (asked.api, asked.number) == ("Heartbeat", 1) {
            world.partitions.push(Default::default());
            add(world, 1);
        }
        Reply::Usual
    });
    assert_eq!(read(&mut member(&brokers.await, "").await, 1).await.unwrap(), "0:0");
}
