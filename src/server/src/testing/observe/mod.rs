//! Shows the requests of clients to the diagnoses, as events of `ottla-diagnostics`. `intercept` calls it with what
//! handlers have decoded and authorized. `groups` translates the requests of members, `keys` samples batches, and `activity` counts
//! records.
//!
//! Without diagnoses [`Observing::of`] returns `None`, and nothing else runs. With them, steady Produce and Fetch
//! requests still take no lock of the whole node.

mod activity;
mod groups;
mod keys;

use crate::replica::Replica;
use crate::request::context::{ConnectionInfo, RequestContext};
use crate::telemetry::request_log::{Names, RESOURCE_BYTES_MAX, shortened};
use crate::testing::state::observer::{ClientConnection, Observed, Observer};
use ottla_base::clock::Now;
use ottla_base::ids::is_internal_topic;
use ottla_base::sync::MutexGuard;
use ottla_controller::topics::validate_topic_name;
use ottla_diagnostics::{Cause, Client, Event, Fetched, Id, Produced, Subject, TopicPartition};
use ottla_metadata::image::TopicImage;
use ottla_protocol::messages::ApiKey;
use ottla_record::batch::ValidatedBatch;
use std::sync::Arc;

/// The maximum number of missing topics of one request that are noted.
const MISSING_TOPICS_MAX: usize = 100;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Observing<'a> {
    observer: &'a Arc<Observer>,
    connection: &'a ConnectionInfo,
    now: Now,
}

impl<'a> Observing<'a> {
    /// Observes at the time when the request arrived. Returns `None` without diagnoses, and for the requests of nodes.
    #[inline]
    pub(crate) fn of(context: &'a RequestContext) -> Option<Observing<'a>> {
        let observer = context.node().testing.observer.as_ref().filter(|_| is_of_client(&context.connection))?;
        Some(Observing { observer, connection: &context.connection, now: context.received })
    }

    /// Observes at the present time.
    #[inline]
    pub(crate) fn of_connection(connection: &'a ConnectionInfo) -> Option<Observing<'a>> {
        let observer = connection.node.testing.observer.as_ref().filter(|_| is_of_client(connection))?;
        Some(Observing { observer, connection, now: connection.node.clock.now() })
    }

    pub(crate) fn at(self, now: Now) -> Observing<'a> {
        Observing { now, ..self }
    }

    pub(crate) fn record(&self, event: Event<'_>) {
        let connection = self.connection;
        let client = self.client();
        if let Event::TopicMissing(topic) = event {
            self.observer.activity().on_topic_missing(topic, &client.id, self.now.wall_ms);
        }
        self.observer.record(&client, connection.number, event, self.now.wall_ms);
    }

    /// Records a finished request for the resources in `names`.
    pub(crate) fn request(&self, api_key: i16, names: &Names) {
        use ApiKey::*;
        self.sent(ApiKey::try_from(api_key).ok());
        match ApiKey::try_from(api_key) {
            // The client's software and user are not known yet.
            Ok(ApiVersions | SaslHandshake | SaslAuthenticate) => {}
            // Clients send these to the address that they were configured with.
            Ok(Metadata | FindCoordinator | InitProducerId | DescribeCluster | GetTelemetrySubscriptions) => {
                drop(self.state())
            }
            Ok(ShareFetch) => {
                drop(self.at_advertised_address());
                names.topics.iter().for_each(|topic| self.record(Event::TopicRead(topic)));
            }
            _ => drop(self.at_advertised_address()),
        }
    }

    /// Records that the client is about to get the addresses of the brokers.
    pub(crate) fn got_addresses(&self) {
        let ConnectionInfo { node, listener, local, .. } = self.connection;
        let image = node.metadata.image();
        let endpoint = image.broker(node.id).and_then(|broker| broker.listeners.get(&**listener));
        if let Some((reached, endpoint)) = local.zip(endpoint).filter(|_| !self.state().has_used_address) {
            self.observer.look_up(&endpoint.host);
            self.record(Event::GotAddresses { listener, reached, advertised: (&endpoint.host, endpoint.port) });
        }
    }

    /// Notes those of the topics that do not exist.
    pub(crate) fn asked_for_topics<'b>(&self, names: impl Iterator<Item = &'b str>) {
        let image = self.connection.node.metadata.image();
        let missing = names.filter(|name| image.topic(name).is_none() && validate_topic_name(name).is_ok());
        missing.take(MISSING_TOPICS_MAX).for_each(|name| self.record(Event::TopicMissing(name)));
    }

    pub(crate) fn fetched<'b>(&self, partitions: impl Iterator<Item = (&'b Arc<Replica>, Fetched<'b>)>) {
        let mut state = self.at_advertised_address();
        for (replica, fetched) in partitions {
            let producer_at = |offset| {
                replica.with_partition(|partition, _| {
                    let mut producers = partition.log().producers();
                    producers.find(|it| it.current_txn_first_offset == Some(offset)).map(|it| it.producer_id)
                })
            };
            state.watch.on_fetched(&fetched, self.now.wall_ms, producer_at, |event| self.record(event));
        }
    }

    pub(crate) fn produced(
        &self,
        topic: &TopicImage,
        index: i32,
        batch: &ValidatedBatch,
        acks: i16,
        transactional_id: Option<&str>,
    ) {
        let produced = Produced {
            topic: &topic.name,
            topic_id: topic.id.as_u128(),
            acks,
            producer_id: batch.header.producer_id,
            transactional_id: transactional_id.filter(|id| id.len() <= RESOURCE_BYTES_MAX),
            records: batch.header.last_offset_delta.unsigned_abs() + 1,
        };
        let is_sampled = self.at_advertised_address().watch.on_produced(&produced, |event| self.record(event));
        if let Some(placement) = is_sampled.then(|| keys::sample(topic, index, batch)).flatten() {
            self.record(Event::Placed(placement));
        }
    }

    /// Records that the client has asked for the end offset of a partition.
    pub(crate) fn got_end_offset(&self, replica: &Replica, offset: i64, log_start_offset: i64) {
        if !is_internal_topic(&replica.topic) {
            let partition = TopicPartition::new(&replica.topic, replica.index);
            self.record(Event::GotEndOffset { partition, offset, records: offset - log_start_offset });
        }
    }

    pub(crate) fn rejected(&self, cause: &Cause, names: &Names) {
        self.sent(None);
        let Some(id) = cause.id() else { return };
        let topic = match cause {
            Cause::BatchTooLarge { topic, .. } => Some(topic),
            _ => names.topics.first().filter(|_| id == Id::DiskFull),
        };
        self.record(Event::Rejected {
            cause,
            subject: Subject { topics: topic.into_iter().cloned().collect(), ..Subject::default() },
        });
    }

    fn client(&self) -> Client {
        Client {
            address: self.connection.peer.ip().to_canonical(),
            id: self.connection.client_id.get().cloned().unwrap_or_default(),
            software: software_of(self.connection),
        }
    }

    fn state(&self) -> MutexGuard<'a, Observed> {
        let connection = self.connection;
        let mut state = connection.observed.lock();
        let period = self.observer.period(self.now.mono_ms);
        // A request that has waited may have arrived in an earlier period.
        if state.period < period {
            (state.period, state.has_used_address) = (period, false);
            state.watch.restart();
        }
        if !std::mem::replace(&mut state.is_listed, true) {
            let listed = ClientConnection {
                node: connection.node.id,
                listener: connection.listener.to_string(),
                address: (connection.peer.ip().to_canonical(), connection.peer.port()).into(),
                client_id: connection.client_id.get().cloned().unwrap_or_default(),
                software: software_of(connection),
                user: connection
                    .caller()
                    .filter(|_| !connection.guard.is_open())
                    .map(|it| shortened(it.principal.name())),
                connected_ms: self.now.wall_ms,
            };
            self.observer.add_connection(connection.number, listed);
        }
        state
    }

    fn at_advertised_address(&self) -> MutexGuard<'a, Observed> {
        let mut state = self.state();
        if !std::mem::replace(&mut state.has_used_address, true) {
            self.record(Event::UsedAddress { listener: &self.connection.listener });
        }
        state
    }
}

fn software_of(connection: &ConnectionInfo) -> Option<String> {
    connection.software.get().map(|(name, version)| format!("{} {}", shortened(name), shortened(version)))
}

fn is_of_client(connection: &ConnectionInfo) -> bool {
    !connection.is_own && !connection.is_of_node()
}

/// Notes that the peer has closed the connection, although a Fetch may still be waiting on it.
pub(crate) fn peer_left(connection: &ConnectionInfo) {
    if let Some(tracker) = connection.observed.lock().watch.tracker() {
        tracker.on_closed(connection.node.clock.now().wall_ms);
    }
}

pub(crate) fn closed(connection: &ConnectionInfo) {
    let Some(observer) = &connection.node.testing.observer else { return };
    // Do this for nodes too, because a Kafka follower is listed as a client until its first fetch.
    observer.remove_connection(connection.number);
    if let Some(observing) = Observing::of_connection(connection) {
        peer_left(connection);
        let state = connection.observed.lock();
        state.watch.on_closed(|event| observing.record(event));
        if state.is_of_member {
            observing.record(Event::MemberDisconnected);
        }
    }
}
