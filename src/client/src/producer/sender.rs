//! The producer's task for one broker: one connection, with up to `max.in.flight.requests.per.connection` requests under way.
//!
//! Invariant: every batch that it takes is settled, also when the connection breaks.

use super::Shared;
use super::accumulator::Ticket;
use super::queue::Settled;
use super::transaction::OLD_PRODUCE_VERSION;
use crate::cluster::metadata_request;
use crate::config::millis;
use crate::connection::{Sent, left_until};
use crate::error::name_of;
use crate::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::messages::produce_response::PartitionProduceResponse;
use crate::messages::{MetadataRequest, ProduceRequest};
use crate::session::{ALL_VERSIONS, ANSWER_BYTES_MAX, Session, decode, encode};
use crate::{Backoff, Error, Request, Result, To, codes, text};
use ottla_net::time::{self, Instant};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

/// Version 13 knows topics by their ids.
const VERSION_MAX: i16 = 12;

struct Sender<'a> {
    shared: &'a Shared,
    node: i32,
    flights: VecDeque<Flight>,
    /// The broker does not read before this, so a request would only use up its time limit (KIP-219).
    throttled_until: Instant,
}

struct Flight {
    sent: Sent,
    deadline: Instant,
    tickets: Vec<Ticket>,
}

pub(super) async fn run(shared: Arc<Shared>, node: i32) {
    let mut sender = Sender { shared: &shared, node, flights: VecDeque::new(), throttled_until: Instant::now() };
    let mut backoff = Backoff::new(&shared.config.client);
    loop {
        shared.until(&|state| state.is_closed || state.due(node, &shared.config).is_some()).await;
        if shared.state.lock().is_closed {
            return;
        }
        let served = match shared.client.session(To::Node(node), shared.client.deadline()).await {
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
    /// Until the producer is closed or the connection fails.
    async fn serve(&mut self, session: &mut Session) -> Result<()> {
        let Shared { config, state, changed, .. } = self.shared;
        let newest = if state.lock().transaction.has_old_protocol { OLD_PRODUCE_VERSION } else { VERSION_MAX };
        let version = session.version(ProduceRequest::KEY, &(0..=newest))?;
        let mut changes = changed.subscribe();
        while !state.lock().is_closed {
            let flights_max = if session.connection.is_login_due() { 1 } else { config.max_in_flight };
            let due = state.lock().due(self.node, config).filter(|_| self.flights.len() < flights_max);
            let due = due.map(|due| due.max(self.throttled_until));
            if due.is_some_and(|due| due <= Instant::now()) {
                self.send(session, version).await?;
                continue;
            }
            tokio::select! {
                biased;
                () = session.connection.stirs() => self.receive(session, version).await?,
                () = time::at(self.flights.front().map(|flight| flight.deadline)) => return Err(io::Error::from(ErrorKind::TimedOut).into()),
                () = time::at(due) => {}
                _ = changes.changed() => {}
            }
        }
        if config.acks == 0 {
            // A broker answers in order. So the next command of a script finds the records, as it does after a JVM's slow end and start.
            let version = session.version(MetadataRequest::KEY, &ALL_VERSIONS)?;
            session.ask(&metadata_request(Some(&[])), version, config.client.request_timeout).await?;
        }
        Ok(())
    }

    fn drain(&self) -> (Vec<Ticket>, Vec<PartitionProduceData>) {
        let batches = self.shared.change(|state| state.drain(self.node, &self.shared.config, Instant::now()));
        let built = batches.into_iter().filter_map(|(ticket, bytes)| {
            let bytes = bytes.inspect_err(|error| self.settle(&[ticket], Some(error))).ok()?;
            Some((
                ticket,
                PartitionProduceData::default().with_index(ticket.partition as i32).with_records(Some(bytes)),
            ))
        });
        built.unzip()
    }

    async fn send(&mut self, session: &mut Session, version: i16) -> Result<()> {
        let (tickets, partitions) = self.drain();
        let has_old_protocol = self.shared.state.lock().transaction.has_old_protocol;
        if has_old_protocol && let Err(error) = Box::pin(self.shared.add_partitions(&tickets)).await {
            self.settle(&tickets, Some(&error));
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
            Ok(match self.flights.is_empty() {
                true => connection.begin(ProduceRequest::KEY, version, &body, limit).await?,
                false => connection.follow(ProduceRequest::KEY, version, &body, limit).await?,
            })
        };
        let sent = write.await.inspect_err(|error: &Error| self.settle(&tickets, Some(error)))?;
        match acks {
            0 => self.settle(&tickets, None),
            _ => self.flights.push_back(Flight { sent, deadline: Instant::now() + limit, tickets }),
        }
        Ok(())
    }

    async fn receive(&mut self, session: &mut Session, version: i16) -> Result<()> {
        let flight = self.flights.front().ok_or(io::Error::from(ErrorKind::UnexpectedEof))?;
        let body = session.connection.finish(flight.sent, ANSWER_BYTES_MAX, left_until(flight.deadline)).await?;
        let answer = decode::<ProduceRequest>(body, version)?;
        for ticket in &flight.tickets {
            let mut results = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
            let failure = match results.find(|result| result.index as usize == ticket.partition) {
                Some(result) => failure_of(result),
                None => Some(Error::kafka("The response of the leader has no result for the partition.")),
            };
            self.settle(&[*ticket], failure.as_ref());
        }
        self.flights.pop_front();
        if let Ok(millis @ 1..) = u64::try_from(answer.throttle_time_ms) {
            self.throttled_until = Instant::now() + Duration::from_millis(millis);
        }
        Ok(())
    }

    /// The connection is gone, or there was none.
    fn fail(&mut self, error: &Error) {
        if self.flights.is_empty() && !error.is_retriable() {
            self.settle(&self.drain().0, Some(error));
        }
        let disconnected = Error::with(codes::NETWORK_EXCEPTION, format!("Disconnected from node {}", self.node));
        while let Some(flight) = self.flights.front() {
            self.settle(&flight.tickets, Some(if error.is_retriable() { &disconnected } else { error }));
            self.flights.pop_front();
        }
        self.shared.client.doubt(To::Node(self.node));
        self.shared.change(|state| state.wants_lookup = true);
    }

    fn settle(&self, tickets: &[Ticket], failure: Option<&Error>) {
        for &Ticket { partition, batch } in tickets {
            let settled = self.shared.change(|state| {
                state.wants_lookup |= failure.is_some_and(Error::is_retriable);
                state.queues[partition].settle(batch, failure, &self.shared.config, Instant::now())
            });
            match (settled, failure) {
                (Some(Settled::Done(receipts)), _) => self.shared.deliver(&receipts, failure),
                (Some(Settled::Retry { attempts_left }), Some(error)) => {
                    self.warn(partition, attempts_left, error);
                    // The keeper may always find it under way.
                    self.shared.expire();
                }
                _ => {}
            }
        }
    }

    fn warn(&self, partition: usize, attempts_left: usize, error: &Error) {
        let id = self.flights.front().map_or(0, |flight| flight.sent.correlation_id);
        let (topic, name) = (&self.shared.topic, name_of(error.code));
        let text = format!(
            "Got error produce response with correlation id {id} on topic-partition {topic}-{partition}, retrying ({attempts_left} \
             attempts left). Error: {name}"
        );
        self.shared.config.client.warning("producer.internals.Sender", &text);
    }
}

fn failure_of(result: &PartitionProduceResponse) -> Option<Error> {
    let of_record = result.record_errors.iter().find_map(|record| record.batch_index_error_message.as_deref());
    let failure = Error::check(result.error_code, of_record.or(result.error_message.as_deref())).err();
    // The broker has the batch, and no longer knows at which offset.
    failure.filter(|error| error.code != codes::DUPLICATE_SEQUENCE_NUMBER)
}
