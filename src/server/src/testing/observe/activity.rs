//! Reports writes, reads and commits to the node's record activity (`ottla_diagnostics::activity`).

use super::{Observing, is_of_client};
use crate::replica::Replica;
use crate::request::context::{ConnectionInfo, RequestContext};
use crate::telemetry::request_log::RESOURCE_BYTES_MAX;
use ottla_base::errors::KafkaError;
use ottla_base::ids::is_internal_topic;
use ottla_coordinator::group::api::{GroupResponse, OffsetCommitRequest, OffsetFetchResponse};
use ottla_diagnostics::activity::{Append, Delivery, ENTRIES_MAX, JoinStep, Place, Role, ShareCounts, Tracker};
use ottla_protocol::messages::ApiKey;
use ottla_replication::share_partition::sessions::PartitionId;
use ottla_replication::share_partition::{Acknowledgement, Acquired};
use ottla_storage::log::AppendInfo;
use std::sync::Arc;

/// The maximum number of partitions that are noted of one commit or lookup. It exceeds the size of a table, so a
/// report on a larger commit says that it is incomplete.
const PARTITIONS_MAX: usize = ENTRIES_MAX + 1;
// The types of a share consumer's acknowledgements.
const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// What is kept of a commit until the coordinator has responded.
#[derive(Debug)]
pub(crate) struct PendingCommit<'a> {
    observing: Observing<'a>,
    group: String,
    offsets: Vec<i64>,
}

impl<'a> Observing<'a> {
    /// Counts a batch that is in the log. `transaction` is its producer id, if it is transactional. This also observes
    /// brokers, which write seeds, dead letters and the records of the test controls.
    #[inline]
    pub(crate) fn appended(context: &RequestContext, replica: &Replica, info: &AppendInfo, transaction: Option<i64>) {
        let Some(observer) = &context.node().testing.observer else { return };
        let Some(place) = place_of(replica) else { return };
        let append =
            Append { offsets: info.first_offset..info.last_offset + 1, max_timestamp: info.max_timestamp, transaction };
        let observing = Observing { observer, connection: &context.connection, now: context.received };
        observing.track(|tracker, now_ms| tracker.on_append(place, &append, now_ms));
    }

    pub(crate) fn delivered<'b>(&self, partitions: impl Iterator<Item = (&'b Replica, Delivery)>) {
        let partitions = partitions.filter_map(|(replica, delivery)| Some((place_of(replica)?, delivery)));
        self.track(|tracker, now_ms| tracker.on_fetch(partitions, now_ms));
    }

    /// Counts what a share consumer has acquired, which is nothing if it only waits.
    pub(crate) fn acquired(&self, group: &Arc<str>, replica: &Replica, acquired: &[Acquired]) {
        let ends = acquired.first().zip(acquired.last());
        let offsets = ends.map_or(0..0, |(first, last)| first.offsets.first..last.offsets.last + 1);
        let acquired = acquired.iter().map(|it| it.offsets.count()).sum();
        self.shared(group, replica, &ShareCounts { offsets, acquired, ..ShareCounts::default() });
    }

    /// Counts acknowledgements that the partition has accepted.
    pub(crate) fn acknowledged(&self, group: &Arc<str>, (topic_id, index): PartitionId, all: &[Acknowledgement]) {
        let Some(replica) = self.connection.node.replicas.get(topic_id, index) else { return };
        let mut counts = ShareCounts::default();
        for (offsets, kind) in all.iter().flat_map(Acknowledgement::pieces) {
            match kind {
                GAP => counts.gaps += offsets.count(),
                ACCEPT => counts.accepted += offsets.count(),
                RELEASE => counts.released += offsets.count(),
                REJECT => counts.rejected += offsets.count(),
                _ => {}
            }
        }
        self.shared(group, &replica, &counts);
    }

    pub(crate) fn begin_commit(self, commit: &OffsetCommitRequest) -> Option<PendingCommit<'a>> {
        let offsets = commit.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.offset);
        (commit.group_id.len() <= RESOURCE_BYTES_MAX).then(|| PendingCommit {
            observing: self,
            group: commit.group_id.clone(),
            offsets: offsets.take(PARTITIONS_MAX).collect(),
        })
    }

    pub(super) fn looked_up(&self, group: &str, fetched: &OffsetFetchResponse) {
        let image = self.connection.node.metadata.latest();
        let topics = fetched.topics.iter().filter_map(|topic| Some((topic, image.topic(&topic.name)?)));
        let offsets = topics.flat_map(|(topic, known)| {
            let topic_id = known.id.as_u128();
            let found =
                topic.partitions.iter().filter(move |it| it.error.is_none() && known.partition(it.partition).is_some());
            found.map(move |it| {
                (Place { topic: &topic.name, topic_id, index: it.partition }, (it.offset >= 0).then_some(it.offset))
            })
        });
        let sender = (self.connection.number as u64, &self.client());
        self.observer.activity().on_lookup(sender, group, offsets.take(PARTITIONS_MAX), self.now.wall_ms);
    }

    /// Notes a member's partitions. A classic group's leader can name any, so only those that exist are noted.
    pub(super) fn assigned<'b>(&self, group: &str, partitions: impl Iterator<Item = (&'b str, i32)>) {
        if group.len() > RESOURCE_BYTES_MAX {
            return;
        }
        let image = self.connection.node.metadata.latest();
        let sender = (self.connection.number as u64, &self.client());
        for (topic, index) in partitions.take(PARTITIONS_MAX) {
            if let Some(known) = image.topic(topic).filter(|it| it.partition(index).is_some()) {
                let place = Place { topic, topic_id: known.id.as_u128(), index };
                self.observer.activity().on_assignment(sender, group, place, self.now.wall_ms);
            }
        }
    }

    pub(super) fn join_step(&self, group: &str, step: JoinStep) {
        if group.len() <= RESOURCE_BYTES_MAX {
            self.observer.activity().on_join_step(group, &self.client().id, step, self.now.wall_ms);
        }
    }

    /// Notes that the client has sent a request, or something else that was rejected.
    pub(super) fn sent(&self, api: Option<ApiKey>) {
        use ApiKey::*;
        let role = match api {
            Some(Produce | InitProducerId) => Role::Producer,
            Some(JoinGroup | ConsumerGroupHeartbeat | ShareGroupHeartbeat) => Role::Member,
            Some(ApiVersions | SaslHandshake | SaslAuthenticate | Metadata | FindCoordinator) => Role::Unknown,
            Some(GetTelemetrySubscriptions | PushTelemetry) | None => Role::Unknown,
            Some(_) => Role::Other,
        };
        self.track(|tracker, now_ms| tracker.on_request(role, now_ms));
    }

    fn shared(&self, group: &Arc<str>, replica: &Replica, counts: &ShareCounts) {
        if let Some(place) = place_of(replica).filter(|_| group.len() <= RESOURCE_BYTES_MAX) {
            self.track(|tracker, now_ms| tracker.on_share(place, group, counts, now_ms));
        }
    }

    fn track(&self, note: impl FnOnce(&Tracker, i64)) {
        let connection = self.connection;
        let mut state = connection.observed.lock();
        let tracker = state.watch.tracker().get_or_insert_with(|| {
            // The software is left out, because a library may not name it on every connection.
            let client =
                is_of_application(connection).then(|| ottla_diagnostics::Client { software: None, ..self.client() });
            self.observer.activity().track(connection.number as u64, client)
        });
        note(tracker, self.now.wall_ms);
    }
}

impl PendingCommit<'_> {
    /// Notes the offsets that the coordinator has accepted. `transaction` is the producer id of a TxnOffsetCommit.
    pub(crate) fn finish(self, response: &Result<GroupResponse, KafkaError>, transaction: Option<i64>) {
        let Ok(GroupResponse::OffsetCommit(response)) = response else { return };
        let Observing { observer, connection, .. } = self.observing;
        let now_ms = connection.node.clock.now().wall_ms;
        let results = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, *it)));
        for ((topic, (index, error)), offset) in results.zip(self.offsets) {
            if error.is_none() && offset >= 0 && !is_internal_topic(&topic.name) {
                let place = Place { topic: &topic.name, topic_id: topic.topic_id.as_u128(), index };
                observer.activity().on_commit(place, &self.group, offset, transaction, now_ms);
            }
        }
    }
}

/// The web UI sends its requests in the name of its user, but without a socket.
fn is_of_application(connection: &ConnectionInfo) -> bool {
    is_of_client(connection) && connection.peer.port() != 0
}

fn place_of(replica: &Replica) -> Option<Place<'_>> {
    let place = Place { topic: &replica.topic, topic_id: replica.topic_id.as_u128(), index: replica.index };
    (!is_internal_topic(place.topic)).then_some(place)
}
