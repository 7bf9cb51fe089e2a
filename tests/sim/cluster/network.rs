//! Messages between machines and clients, and the network faults that affect them.
//!
//! Messages can be lost, delayed, and reordered between connections. Nothing is delivered twice, but a sender without a
//! response retries even if its first request arrived. Sending to a process that has exited fails with a refused
//! connection. Messages that a process sent before it exited still arrive.

use super::transactions::{self, Asked, Asker};
use super::world::{CLIENTS, Event, World};
use super::{Load, Run};
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_controller::raft::following::FetchedMetadata;
use ottla_controller::raft::served_log::ObserverFetch;
use ottla_coordinator::transaction::api::TransactionResponse;
use ottla_metadata::requests::undelete::KeptLogs;
use ottla_metadata::requests::{Request, Response};
use ottla_replication::partition::{Acks, FetchPosition, Fetched, IsrProposal};
use ottla_storage::log::{AppendInfo, DeletedPrefix};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A partition by its topic's id.
pub(super) type Key = (Uuid, i32);

/// A message on the simulated network.
#[derive(Debug)]
pub(super) enum Message {
    /// A Raft message between voters.
    Raft(Bytes),
    /// A request and its correlation id.
    Call(u64, Call),
    /// A response and its correlation id.
    Reply(u64, Reply),
}

/// A message in flight to one incarnation of a machine.
#[derive(Debug)]
pub(super) struct Envelope {
    pub from: i32,
    pub to: i32,
    life: u32,
    message: Message,
}

impl Envelope {
    /// Whether the metadata thread handles it.
    pub(super) fn is_for_controller(&self) -> bool {
        let (message, is_news) =
            (&self.message, matches!(self.message, Message::Reply(_, Reply::Metadata(_) | Reply::Snapshot(..))));
        is_news || matches!(message, Message::Raft(_) | Message::Call(_, Call::Decide(_)))
    }

    /// Whether it is a follower's fetch.
    pub(super) fn is_fetch(&self) -> bool {
        matches!(self.message, Message::Call(_, Call::Fetch(_)))
    }

    /// Whether handling the message reads or writes partition logs.
    pub(super) fn is_for_logs(&self) -> bool {
        matches!(
            self.message,
            Message::Call(_, Call::Fetch(_) | Call::Produce(..)) | Message::Reply(_, Reply::Fetched(_))
        )
    }
}

/// A request.
#[derive(Clone, Debug)]
pub(super) enum Call {
    /// A request for the active controller.
    Decide(Request),
    /// A broker without a controller fetches the metadata log.
    Observe(ObserverFetch),
    /// A broker without a controller fetches a metadata snapshot.
    ReadSnapshot(SnapshotId),
    /// A follower fetches.
    Fetch(FollowerRequest),
    /// Asks for the log offsets of the leader in this epoch (ListOffsets).
    LogRange(Key, i32),
    /// A producer sends a batch.
    Produce(Key, Bytes, Acks),
    /// A group commits an offset of a topic, or asks for the last one.
    Group(&'static str, Option<i64>),
    /// Any request of the transaction protocol.
    Transact(transactions::Request),
    /// Asks for the reports of a deleted topic's logs.
    KeptLogs(Uuid),
}

/// A follower's Fetch.
#[derive(Clone, Debug)]
pub(super) struct FollowerRequest {
    pub broker: i32,
    pub broker_epoch: i64,
    pub positions: BTreeMap<Key, FetchPosition>,
    pub deletions: Vec<(Key, DeletedPrefix)>,
    pub bytes_max: u32,
}

/// A leader's fetch response for one partition.
#[derive(Clone, Debug)]
pub(super) struct FetchedPartition {
    pub fetched: Fetched,
    pub deleted_prefix: Option<DeletedPrefix>,
    /// The partition history that the leader's log belongs to (see `truth`). The real protocol has no such field.
    pub history: Option<u32>,
}

/// A response, or the reason why there is none.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    /// The request timed out.
    TimedOut,
    /// The connection was refused.
    Refused,
    /// The controller's response, with the offset that it depends on.
    Decided(Result<Response, ApiError>, i64),
    /// The response to a metadata fetch.
    Metadata(FetchedMetadata),
    /// A complete metadata snapshot.
    Snapshot(SnapshotId, Bytes),
    /// The response to a follower's fetch.
    Fetched(Vec<(Key, Result<FetchedPartition, KafkaError>)>),
    /// The leader's log start offset and log end offset.
    LogRange(Result<(i64, i64), KafkaError>),
    /// The response to a produce request.
    Produced(Result<AppendInfo, KafkaError>),
    /// The response to a request of the transaction protocol.
    Transacted(TransactionResponse),
    /// A group's committed offset.
    Offset(i64),
    /// A broker's reports of a deleted topic's logs.
    KeptLogs(KeptLogs),
}

/// A caller that waits for a response.
#[derive(Debug)]
pub(super) struct Waiting {
    pub from: i32,
    pub life: u32,
    pub purpose: Purpose,
}

/// Why a request was sent, which decides how its response is handled.
#[derive(Debug)]
pub(super) enum Purpose {
    /// A broker asks the controller.
    Ask(Box<Ask>),
    /// A broker without a controller follows the metadata.
    Observe,
    /// Followers fetch from this leader.
    Fetch(i32),
    /// A follower asks this leader for its log offsets, after a fetch at this position was out of range.
    LogRange(i32, Key, FetchPosition),
    /// A producer has sent a batch with this payload on one of its connections.
    Produce { producer: usize, payload: u64, connection: u64 },
    /// A producer, leader or coordinator has sent a request of the transaction protocol.
    Transact(Box<Asker>),
    /// The administrator asks this broker for its kept logs.
    KeptLogs(i32),
}

/// A request to the active controller (`ControllerHandle`), retried until it gets a response or times out.
#[derive(Debug)]
pub(super) struct Ask {
    pub wish: Wish,
    pub request: Request,
    pub until: u64,
}

/// A broker's request to the controller.
#[derive(Debug)]
pub(super) enum Wish {
    /// A request of the broker lifecycle, with its number.
    Live(u64),
    /// Proposes ISR changes.
    Isr(BTreeMap<Key, IsrProposal>),
    /// Reports the directories of replicas, and which replicas were recreated.
    Directories(BTreeMap<Key, Uuid>, BTreeSet<Key>),
    /// Reports that another broker is gone.
    Fence,
    /// An admin request, with the event to count if it succeeds.
    Administer(&'static str),
    /// Restores the deleted topic with this id.
    Undelete(Uuid),
    /// Stores the outcome of this transactional id's transaction in deletion notes.
    Outcomes(Arc<str>),
}

impl World {
    /// Decides whether to inject a fault into a message, with a chance of one in `n`. The chance is lower outside the
    /// plain workload: a transaction needs a hundred messages and would never finish, so its own requests get more
    /// faults instead.
    pub(super) fn goes_wrong(&mut self, n: u64) -> bool {
        !self.is_calm && self.rng.one_in(if self.load == Load::Plain { n } else { 25 * n })
    }

    /// Returns a random network delay in milliseconds.
    pub(super) fn delay(&mut self) -> u64 {
        if self.goes_wrong(40) {
            self.saw("message late");
            return 1 + self.rng.below(600);
        }
        1 + self.rng.below(4)
    }

    /// Sends a message; false when it is lost.
    pub(super) fn send(&mut self, from: i32, to: i32, message: Message, delay: u64) -> bool {
        if from != CLIENTS && self.machine(from).disk.is_stopped() {
            // The machine crashed before it could send the message.
            return false;
        }
        let is_write = from == CLIENTS && matches!(message, Message::Call(_, Call::Produce(..) | Call::Transact(_)));
        if is_write && self.undelete.step.holds_writes() {
            return false;
        }
        if self.cuts.contains(&(from, to)) || self.stalls.drops(to, &message) || self.goes_wrong(80) {
            self.saw("message lost");
            return false;
        }
        let life = if to == CLIENTS { 0 } else { self.machine(to).life };
        self.at(self.now + delay, Event::Arrive(Envelope { from, to, life, message }));
        true
    }

    /// A process has exited. Its messages may be delayed until after the next process has started.
    pub(super) fn outlive(&mut self, id: i32) {
        if self.is_calm || !self.rng.one_in(3) {
            return;
        }
        let ms = self.rng.below(2_000);
        let is_held_up = |event: &Event| matches!(event, Event::Arrive(envelope) if envelope.from == id);
        if self.postpone(ms, is_held_up) {
            self.saw("message outlives its sender");
        }
    }

    /// Answers a call.
    pub(super) fn reply(&mut self, from: i32, to: i32, token: u64, reply: Reply) {
        let message = Message::Reply(token, reply);
        if from == to {
            // Messages from a process to itself are never lost.
            let life = self.machine(to).life;
            return self.at(self.now, Event::Arrive(Envelope { from, to, life, message }));
        }
        let delay = self.delay();
        self.send(from, to, message, delay);
    }

    pub(super) fn arrive(&mut self, envelope: Envelope) -> Run {
        let Envelope { from, to, life, message } = envelope;
        if to != CLIENTS && !self.is_alive(to, life) {
            if let Message::Call(token, _) = message {
                self.send(to, from, Message::Reply(token, Reply::Refused), 1);
            }
            return Ok(());
        }
        match message {
            Message::Raft(bytes) => self.hear(to, &bytes),
            Message::Reply(token, reply) => self.on_response(token, reply),
            Message::Call(token, call) => match call {
                Call::Decide(request) => self.decide(to, from, token, &request),
                Call::Observe(question) => self.show_metadata(to, from, token, question, true),
                Call::ReadSnapshot(id) => self.show_snapshot(to, from, token, id),
                Call::Fetch(request) => self.serve_follower(to, from, token, request),
                Call::LogRange(key, epoch) => self.return_range(to, from, token, key, epoch),
                Call::Produce(key, batch, acks) => self.take_batch(to, token, key, &batch, acks),
                Call::Group(topic, offset) => self.coordinate(to, topic, offset),
                Call::KeptLogs(topic_id) => self.report_kept(to, token, topic_id),
                Call::Transact(request) => self.serve_transaction(to, Asked { from, token, request }),
            },
        }
    }
}
