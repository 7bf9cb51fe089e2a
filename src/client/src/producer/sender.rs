//! The producer's task for one broker. It has one connection, with up to `max.in.flight.requests.per.connection`
//! requests in flight.
//!
//! Invariant: every drained batch is completed or requeued, even if the connection fails.

use super::Shared;
use super::accumulator::BatchRef;
use super::queue::Completion;
use super::transaction::OLD_PRODUCE_VERSION;
use crate::cluster::metadata_request;
use crate::connection::{Sent, left_until};
use crate::error::name_of;
use crate::session::{ALL_VERSIONS, RESPONSE_BYTES_MAX, Session, decode, encode};
use crate::settings::millis;
use crate::{Backoff, Error, Request, Result, To, text};
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{MetadataRequest, ProduceRequest};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

/// The highest Produce version to use. Version 13 identifies topics by id instead of by name.
const VERSION_MAX: i16 = 12;

struct Sender<'a> {
    shared: &'a Shared,
    node: i32,
    in_flight: VecDeque<InFlightRequest>,
    /// When the broker's quota throttle ends. The broker reads no requests until then, so sending one earlier would
    /// only risk a timeout (KIP-219).
    throttled_until: Instant,
}

struct InFlightRequest {
    sent: Sent,
    deadline: Instant,
    batch_refs: Vec<BatchRef>,
}

pub(super) async fn run(shared: Arc<Shared>, node: i32) {
    let mut sender = Sender { shared: &shared, node, in_flight: VecDeque::new(), throttled_until: Instant::now() };
    let mut backoff = Backoff::new(&shared.config.client);
    loop {
        shared.until(&|state| state.is_closed || state.due(node, &shared.config).is_some()).await;
        if shared.state.lock().is_closed {
            return;
        }
        let served = match shared.client.session(To::Node(node), &mut shared.client.deadline()).await {
            Ok(mut session) => {
                backoff = Backoff::new(&shared.config.client);
                sender.serve(&mut session).await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = served {
            sender.fail(&error);
            time::sleep(backoff.pause()).await;
        }
    }
}

impl Sender<'_> {
    /// Sends batches until the producer is closed or the connection fails.
    async fn serve(&mut self, session: &mut Session) -> Result<()> {
        let Shared { config, state, changed, .. } = self.shared;
        let newest = if state.lock().transaction.has_old_protocol { OLD_PRODUCE_VERSION } else { VERSION_MAX };
        let version = session.version(ProduceRequest::KEY, &(0..=newest))?;
        let mut changes = changed.subscribe();
        while !state.lock().is_closed {
            let in_flight_max = if session.connection.is_login_due() { 1 } else { config.max_in_flight };
            let due = state.lock().due(self.node, config).filter(|_| self.in_flight.len() < in_flight_max);
            let due = due.map(|due| due.max(self.throttled_until));
            if due.is_some_and(|due| due <= Instant::now()) {
                self.send(session, version).await?;
                continue;
            }
            tokio::select! {
                biased;
                () = session.connection.stirs() => self.receive(session, version).await?,
                () = time::at(self.in_flight.front().map(|pending| pending.deadline)) => return Err(io::Error::from(ErrorKind::TimedOut).into()),
                () = time::at(due) => {}
                _ = changes.changed() => {}
            }
        }
        if config.acks == 0 {
            // A broker responds in order, so this round trip ensures that a script's next command sees the records.
            // With Kafka's tools, the JVM's slow shutdown and startup have the same effect.
            let version = session.version(MetadataRequest::KEY, &ALL_VERSIONS)?;
            session.ask(&metadata_request(Some(&[])), version, config.client.request_timeout).await?;
        }
        Ok(())
    }

    fn drain(&self) -> (Vec<BatchRef>, Vec<PartitionProduceData>) {
        let batches = self.shared.change(|state| state.drain(self.node, &self.shared.config, Instant::now()));
        let built = batches.into_iter().filter_map(|(batch_ref, bytes)| {
            let bytes = bytes.inspect_err(|error| self.complete(&[batch_ref], Some(error))).ok()?;
            Some((
                batch_ref,
                PartitionProduceData::default().with_index(batch_ref.partition as i32).with_records(Some(bytes)),
            ))
        });
        built.unzip()
    }

    async fn send(&mut self, session: &mut Session, version: i16) -> Result<()> {
        let (batch_refs, partitions) = self.drain();
        let has_old_protocol = self.shared.state.lock().transaction.has_old_protocol;
        if has_old_protocol && let Err(error) = Box::pin(self.shared.add_partitions(&batch_refs)).await {
            self.complete(&batch_refs, Some(&error));
            return Ok(());
        }
        let (acks, limit) = (self.shared.config.acks, self.shared.config.client.request_timeout);
        let topic =
            TopicProduceData::default().with_name(text(&self.shared.topic).into()).with_partition_data(partitions);
        let request = ProduceRequest::default()
            .with_transactional_id(self.shared.config.transactional_id.as_deref().map(|id| text(id).into()))
            .with_acks(acks)
            .with_timeout_ms(millis(limit))
            .with_topic_data(vec![topic]);
        let write = async {
            let (connection, body) = (&mut session.connection, encode(&request, version)?);
            Ok(match self.in_flight.is_empty() {
                true => connection.begin(ProduceRequest::KEY, version, &body, limit).await?,
                false => connection.begin_pipelined(ProduceRequest::KEY, version, &body, limit).await?,
            })
        };
        let sent = write.await.inspect_err(|error: &Error| self.complete(&batch_refs, Some(error)))?;
        match acks {
            0 => self.complete(&batch_refs, None),
            _ => self.in_flight.push_back(InFlightRequest { sent, deadline: Instant::now() + limit, batch_refs }),
        }
        Ok(())
    }

    async fn receive(&mut self, session: &mut Session, version: i16) -> Result<()> {
        let pending = self.in_flight.front().ok_or(io::Error::from(ErrorKind::UnexpectedEof))?;
        let body = session.connection.finish(pending.sent, RESPONSE_BYTES_MAX, left_until(pending.deadline)).await?;
        let response = decode::<ProduceRequest>(body, version)?;
        for batch_ref in &pending.batch_refs {
            let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            let failure = match results.find(|result| result.index as usize == batch_ref.partition) {
                Some(result) => failure_of(result),
                None => Some(Error::kafka("The response of the leader has no result for the partition.")),
            };
            self.complete(&[*batch_ref], failure.as_ref());
        }
        self.in_flight.pop_front();
        if let Ok(millis @ 1..) = u64::try_from(response.throttle_time_ms) {
            self.throttled_until = Instant::now() + Duration::from_millis(millis);
        }
        Ok(())
    }

    /// Handles a lost connection or a failure to connect.
    fn fail(&mut self, error: &Error) {
        if self.in_flight.is_empty() && !error.is_retriable() {
            self.complete(&self.drain().0, Some(error));
        }
        let disconnected = Error::with(codes::NETWORK_EXCEPTION, format!("Disconnected from node {}", self.node));
        while let Some(pending) = self.in_flight.front() {
            self.complete(&pending.batch_refs, Some(if error.is_retriable() { &disconnected } else { error }));
            self.in_flight.pop_front();
        }
        self.shared.client.doubt(To::Node(self.node));
        self.shared.change(|state| state.needs_metadata = true);
    }

    fn complete(&self, batch_refs: &[BatchRef], failure: Option<&Error>) {
        for &BatchRef { partition, batch } in batch_refs {
            let completion = self.shared.change(|state| {
                state.needs_metadata |= failure.is_some_and(Error::is_retriable);
                state.queues[partition].complete(batch, failure, &self.shared.config, Instant::now())
            });
            match (completion, failure) {
                (Some(Completion::Done(receipts)), _) => self.shared.deliver(&receipts, failure),
                (Some(Completion::Retry { attempts_left }), Some(error)) => {
                    self.warn(partition, attempts_left, error);
                    // Check for expiry now, because the batch may be in flight whenever the background task checks.
                    self.shared.expire();
                }
                _ => {}
            }
        }
    }

    fn warn(&self, partition: usize, attempts_left: usize, error: &Error) {
        let id = self.in_flight.front().map_or(0, |pending| pending.sent.correlation_id);
        let (topic, name) = (&self.shared.topic, name_of(error.code));
        let text = format!(
            "Got error produce response with correlation id {id} on topic-partition {topic}-{partition}, retrying ({attempts_left} \
             attempts left). Error: {name}"
        );
        self.shared.config.client.warning("producer.internals.Sender", &text);
    }
}

fn failure_of(result: &PartitionProduceResponse) -> Option<Error> {
    let record_error = result.record_errors.iter().find_map(|record| record.batch_index_error_message.as_deref());
    let failure = Error::check(result.error_code, record_error.or(result.error_message.as_deref())).err();
    // A duplicate is a success: the broker has the batch, but no longer knows its offset.
    failure.filter(|error| error.code != codes::DUPLICATE_SEQUENCE_NUMBER)
}
