//! Share groups where Ottla skips no record although Kafka does, and dead letters in bulk. `scripts/compat replies`
//! compares the other responses with Kafka's.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteRecordsRequest, IncrementalAlterConfigsRequest,
    ShareGroupHeartbeatRequest,
};
use ottla_base::ids::Uuid;
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{DescribeShareGroupOffsetsRequest, ShareAcknowledgeRequest, ShareFetchRequest};
use ottla_record::batch::stored_batches;
use std::path::Path;

pub(crate) const SETTINGS: &[&str] =
    &["share.coordinator.state.topic.num.partitions=1", "group.share.assignment.interval.ms=0"];
pub(crate) const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");
pub(crate) const ACCEPT: i8 = 1;
const REJECT: i8 = 3;

/// A member of group "g" that reads partition 0 of "t".
pub(crate) struct Member {
    client: Client,
    id: String,
    pub topic_id: Uuid,
    session_epoch: i32,
}

impl Member {
    pub(crate) fn join(broker: &Broker) -> Member {
        let (client, id) = (broker.connect(), unique("m"));
        let (mut member, mut epoch) = (Member { client, id, topic_id: Uuid::nil(), session_epoch: 0 }, 0);
        find_coordinator(&mut member.client, "g");
        wait_for("an assignment", || {
            let request = member.heartbeat(epoch).with_subscribed_topic_names(Some(vec![name("t")]));
            let returned = member.client.call(&request, 1);
            epoch = returned.member_epoch;
            let topic = returned.assignment.and_then(|mut assignment| assignment.topic_partitions.pop());
            topic.inspect(|topic| member.topic_id = topic.topic_id).is_some()
        });
        member
    }

    fn heartbeat(&self, epoch: i32) -> ShareGroupHeartbeatRequest {
        ShareGroupHeartbeatRequest::default()
            .with_group_id(group("g"))
            .with_member_id(s(&self.id))
            .with_member_epoch(epoch)
    }

    /// Leaves the group but keeps the share session open, as `unsubscribe()` does.
    fn leave(&mut self) {
        let request = self.heartbeat(-1);
        assert_eq!(self.client.call(&request, 1).error_code, 0);
    }

    /// Sends ShareFetch. Returns the first and the last acquired offset, or the error code.
    pub(crate) fn fetch(&mut self, max_wait_ms: i32) -> Result<Option<(i64, i64)>, i16> {
        let request = ShareFetchRequest::default()
            .with_group_id(Some(s("g").into()))
            .with_member_id(Some(s(&self.id)))
            .with_share_session_epoch(self.session_epoch)
            .with_max_wait_ms(max_wait_ms)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_records(500)
            .with_batch_size(500)
            .with_topics(vec![
                FetchTopic::default().with_topic_id(self.topic_id).with_partitions(vec![FetchPartition::default()]),
            ]);
        self.session_epoch += 1;
        let returned = self.client.call(&request, 2);
        assert_eq!(returned.error_code, 0);
        let Some(partition) = returned.responses.first().map(|topic| &topic.partitions[0]) else { return Ok(None) };
        let ends = partition.acquired_records.first().zip(partition.acquired_records.last());
        match partition.error_code {
            0 => Ok(ends.map(|(first, last)| (first.first_offset, last.last_offset))),
            error => Err(error),
        }
    }

    pub(crate) fn take(&mut self) -> (i64, i64) {
        let mut taken = None;
        wait_for("records", || {
            taken = self.fetch(100).ok().flatten();
            taken.is_some()
        });
        taken.unwrap()
    }

    fn acknowledge(&mut self, session_epoch: i32, batches: Vec<AcknowledgementBatch>) -> Option<i16> {
        let partitions =
            vec![AcknowledgePartition::default().with_partition_index(0).with_acknowledgement_batches(batches)];
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(s("g").into()))
            .with_member_id(Some(s(&self.id)))
            .with_share_session_epoch(session_epoch)
            .with_topics(vec![AcknowledgeTopic::default().with_topic_id(self.topic_id).with_partitions(partitions)]);
        self.session_epoch += 1;
        let returned = self.client.call(&request, 2);
        assert_eq!(returned.error_code, 0);
        returned.responses.first().map(|topic| topic.partitions[0].error_code)
    }

    fn close_session(&mut self) {
        assert_eq!(self.acknowledge(-1, Vec::new()), None);
    }

    pub(crate) fn consume(&mut self, types: &[i8]) -> (i64, i64) {
        let (first_offset, last_offset) = self.take();
        let said = AcknowledgementBatch::default()
            .with_first_offset(first_offset)
            .with_last_offset(last_offset)
            .with_acknowledge_types(types.to_vec());
        assert_eq!(self.acknowledge(self.session_epoch, vec![said]), Some(0));
        (first_offset, last_offset)
    }
}

/// Creates the topic "t" with ten records, and applies the group's settings.
pub(crate) fn prepare(broker: &Broker, of_group: &[(&str, &str)]) -> Client {
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    write(&mut client, 10);
    configure(&mut client, of_group);
    client
}

fn write(client: &mut Client, count: usize) {
    assert_eq!(produce(client, "t", batch(&vec!["v"; count])).error_code, 0);
}

pub(crate) fn configure(client: &mut Client, of_group: &[(&str, &str)]) {
    let config = |(key, value): &(&str, &str)| AlterableConfig::default().with_name(s(key)).with_value(Some(s(value)));
    let resource = AlterConfigsResource::default().with_resource_type(32).with_resource_name(s("g"));
    let resources = vec![resource.with_configs(of_group.iter().map(config).collect())];
    let returned = client.call(&IncrementalAlterConfigsRequest::default().with_resources(resources), 1);
    assert_eq!(returned.responses[0].error_code, 0);
}

fn reset(client: &mut Client, offset: i64) {
    let partition = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(offset);
    let topic =
        AlterShareGroupOffsetsRequestTopic::default().with_topic_name(name("t")).with_partitions(vec![partition]);
    let request = AlterShareGroupOffsetsRequest::default().with_group_id(group("g")).with_topics(vec![topic]);
    let returned = client.call(&request, 0);
    assert_eq!((returned.error_code, returned.responses[0].partitions[0].error_code), (0, 0));
}

fn delete_group(client: &mut Client) {
    let returned = client.call(&DeleteGroupsRequest::default().with_groups_names(vec![group("g")]), 2);
    assert_eq!(returned.results[0].error_code, 0);
    configure(client, &[EARLIEST]);
}

fn start_offset_and_lag(client: &mut Client) -> (i64, i64) {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup::default().with_group_id(s("g").into()).with_topics(None)];
    let returned = client.call(&DescribeShareGroupOffsetsRequest::default().with_groups(groups), 1);
    let partition = &returned.groups[0].topics[0].partitions[0];
    (partition.start_offset, partition.lag)
}

fn segment(dir: &Path, partition: &str) -> std::fs::File {
    std::fs::File::options().write(true).open(data(dir, partition).join("00000000000000000000.log")).unwrap()
}

#[test]
fn a_share_group_gets_what_was_written_after_its_first_fetch_while_it_was_away() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), SETTINGS);
    let mut client = prepare(&broker, &[]);
    assert_eq!(Member::join(&broker).fetch(0), Ok(None));
    wait_for("the start offset", || start_offset_and_lag(&mut client) == (10, 0));
    broker.stop();
    let broker = Broker::on(dir.path(), SETTINGS);
    write(&mut broker.connect(), 5);
    assert_eq!(Member::join(&broker).take(), (10, 14));
}

#[test]
fn a_share_group_that_was_reset_or_deleted_starts_over_although_an_old_session_is_open() {
    let broker = Broker::with(SETTINGS);
    let mut client = prepare(&broker, &[EARLIEST]);
    let mut sessions = Vec::new();
    let steps: [(&dyn Fn(&mut Client), i64); 4] =
        [(&|_| {}, 0), (&delete_group, 0), (&|client| reset(client, 4), 4), (&|client| reset(client, 0), 0)];
    for (step, first) in steps {
        step(&mut client);
        let mut member = Member::join(&broker);
        assert_eq!(member.consume(&[ACCEPT]), (first, 9));
        member.leave();
        sessions.push(member);
    }
}

#[test]
fn what_a_member_of_a_deleted_share_group_gives_back_is_not_written_into_the_new_group() {
    let broker = Broker::with(SETTINGS);
    let mut client = prepare(&broker, &[EARLIEST]);
    let mut old = Member::join(&broker);
    assert_eq!(old.consume(&[ACCEPT]), (0, 9));
    write(&mut client, 5);
    assert_eq!(old.take(), (10, 14));
    old.leave();
    delete_group(&mut client);
    let mut new = Member::join(&broker);
    old.close_session();
    assert_eq!(new.take(), (0, 14));
}

#[test]
fn a_share_group_gets_the_records_that_take_the_offsets_of_lost_ones() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), SETTINGS);
    let mut client = prepare(&broker, &[EARLIEST]);
    let synced = segment(dir.path(), "t-0").metadata().unwrap().len();
    write(&mut client, 10);
    assert_eq!(Member::join(&broker).consume(&[ACCEPT]), (0, 19));
    let copy = crashed_copy(dir.path());
    segment(copy.path(), "t-0").set_len(synced).unwrap();

    let broker = Broker::on(copy.path(), SETTINGS);
    let mut client = broker.connect();
    write(&mut client, 15);
    let mut member = Member::join(&broker);
    assert_eq!(member.consume(&[ACCEPT]), (10, 24));
    // Acknowledgements that this leader has written are kept when it reloads the share partition.
    drop(member);
    let node = broker.node().unwrap().node();
    wait_for("the end of the share partition", || node.shares.partitions.lock().is_empty());
    write(&mut client, 1);
    assert_eq!(Member::join(&broker).take(), (25, 25));
}

#[test]
fn a_share_group_whose_state_is_lost_begins_again() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), SETTINGS);
    prepare(&broker, &[]);
    Member::join(&broker);
    let copy = crashed_copy(dir.path());
    segment(copy.path(), "__share_group_state-0").set_len(0).unwrap();
    let broker = Broker::on(copy.path(), SETTINGS);
    assert_eq!(Member::join(&broker).take(), (0, 9));
}

#[test]
fn a_share_group_that_its_coordinator_has_lost_resumes_from_its_state() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [SETTINGS, &["offsets.topic.num.partitions=1"][..]].concat();
    let broker = Broker::on(dir.path(), &settings);
    let mut client = prepare(&broker, &[]);
    assert_eq!(Member::join(&broker).fetch(0), Ok(None));
    wait_for("the start offset", || start_offset_and_lag(&mut client) == (10, 0));
    write(&mut client, 5);
    let copy = crashed_copy(dir.path());
    segment(copy.path(), "__consumer_offsets-0").set_len(0).unwrap();
    let broker = Broker::on(copy.path(), &settings);
    assert_eq!(Member::join(&broker).take(), (10, 14));
}

#[test]
fn the_lag_of_a_share_group_leaves_out_deleted_records() {
    let broker = Broker::with(SETTINGS);
    let mut client = prepare(&broker, &[EARLIEST]);
    let mut member = Member::join(&broker);
    assert_eq!(member.consume(&[ACCEPT]), (0, 9));
    write(&mut client, 50);
    let partitions = vec![DeleteRecordsPartition::default().with_offset(60)];
    let topics = vec![DeleteRecordsTopic::default().with_name(name("t")).with_partitions(partitions)];
    let returned = client.call(&DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(60_000), 2);
    assert_eq!(returned.topics[0].partitions[0].error_code, 0);
    wait_for("a lag of 0", || member.fetch(0) == Ok(None) && start_offset_and_lag(&mut client) == (60, 0));
}

#[test]
fn the_dead_letters_of_scattered_records_share_their_batches() {
    for (max_message_bytes, batches) in [("1000000", 1..=1), ("1000", 10..=25)] {
        let broker = Broker::with(SETTINGS);
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        let of_topic = [("errors.deadletterqueue.group.enable", "true"), ("max.message.bytes", max_message_bytes)];
        create(&mut client, "dlq.t", 1, &of_topic);
        let copies = ("errors.deadletterqueue.copy.record.enable", "true");
        configure(&mut client, &[EARLIEST, ("errors.deadletterqueue.topic.name", "dlq.t"), copies]);
        let texts: Vec<String> = (0..75).map(|offset| offset.to_string()).collect();
        for some in texts.chunks(25) {
            produce(&mut client, "t", batch(&some.iter().map(String::as_str).collect::<Vec<_>>()));
        }
        assert_eq!(Member::join(&broker).consume(&[ACCEPT, REJECT, REJECT].repeat(25)), (0, 74));
        wait_for("a lag of 0", || start_offset_and_lag(&mut client).1 == 0);
        let letters = fetch(&mut client, "dlq.t", 0).records.unwrap();
        let copied: Vec<i64> = values(&letters).iter().map(|(_, value)| value.parse().unwrap()).collect();
        assert_eq!(copied, (0..75).filter(|offset| offset % 3 > 0).collect::<Vec<_>>());
        let count = stored_batches(&letters).count();
        assert!(batches.contains(&count), "{count} batches");
    }
}

#[test]
fn a_connected_client_keeps_no_share_partition_of_a_deleted_topic_and_no_idle_fetch_session() {
    crate::node::clock::with_clock(&[SETTINGS, &[crate::node::clock::NEVER_IDLE]].concat(), |broker, clock| {
        let mut client = prepare(broker, &[]);
        assert_ne!(client.call(&fetch_request(&[("t", 0, 0)]).with_session_epoch(0), 12).session_id, 0);
        // The member acquires no records, because the expiry of their locks would drop the share partition too.
        let mut member = Member::join(broker);
        wait_for("the share partition", || member.fetch(0).is_ok());
        wait_for("the start offset", || start_offset_and_lag(&mut client) == (10, 0));
        let node = broker.node().unwrap().node();
        let handle = std::sync::Arc::downgrade(node.shares.partitions.lock().values().next().unwrap());
        delete(&mut client, "t");
        wait_for("both to be freed", || {
            clock.advance(std::time::Duration::from_secs(120));
            handle.strong_count() == 0 && node.fetch_sessions.sessions() == 0
        });
        assert_eq!(node.shares.sessions.lock().counts().0, 1, "the member is still connected");
    });
}
