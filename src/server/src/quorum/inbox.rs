//! The messages for the controller's thread, and the bounded queue that takes them there.
//!
//! Any thread sends. Only `event_loop` receives.

use super::raft_metrics::RaftMetrics;
use crate::peers::{Dialer, kraft_versions_of};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::raft::node::NodeSync;
use ottla_controller::raft::wire::PeerMessage;
use ottla_controller::snapshot_job::EncodedSnapshot;
use ottla_controller::voters::{AddVoter, AskVoter, RemoveVoter, UpdateVoter, VoterVersions};
use ottla_controller::wire::{
    ControllerResponse, Decided, Greeting, Question, QuorumDescription, QuorumLeader, VoterRequest,
};
use ottla_metadata::audit::Requester;
use ottla_metadata::requests::Request;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use tokio::sync::oneshot;

/// The capacity of the controller's queue. Every slot is allocated at the start, so messages are boxed.
pub(super) const INBOX_CAPACITY: usize = 4096;

pub(super) enum Message {
    Request(Request, Option<Requester>, oneshot::Sender<Decided>),
    DescribeQuorum(oneshot::Sender<QuorumDescription>),
    ChangeVoters(VoterChange, Option<Requester>, oneshot::Sender<VoterChanged>),
    /// Another controller says who it is, and asks who leads.
    Greet(Greeting, oneshot::Sender<QuorumLeader>),
    /// Another controller has said who leads.
    LeaderFound(QuorumLeader),
    /// A message of raft from another voter.
    Peer(PeerMessage),
    /// A message could not be delivered to this voter.
    Unreachable(i32),
    /// The process of another controller has ended.
    Gone(i32),
    /// Nothing takes connections at the address of another controller.
    Absent(i32),
    /// A snapshot was delivered to this voter.
    SnapshotSent(i32),
    /// The result of a sync that `syncer` has run.
    Synced(io::Result<NodeSync>),
    /// The snapshot that `syncer` has made, for a voter or for the disk.
    SnapshotEncoded(EncodedSnapshot),
    /// The node is about to stop. Answered when the controller no longer needs the other voters.
    BeginStop(SyncSender<()>),
    Stop,
}

impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Message::Request(request, ..) => write!(f, "Request({request:?})"),
            Message::DescribeQuorum(_) => f.write_str("DescribeQuorum"),
            Message::ChangeVoters(change, ..) => write!(f, "ChangeVoters({change:?})"),
            Message::Greet(greeting, _) => write!(f, "Greet({greeting:?})"),
            Message::LeaderFound(leader) => write!(f, "LeaderFound({leader:?})"),
            Message::Peer(message) => write!(f, "Peer({message:?})"),
            Message::Unreachable(id) => write!(f, "Unreachable({id})"),
            Message::Gone(id) => write!(f, "Gone({id})"),
            Message::Absent(id) => write!(f, "Absent({id})"),
            Message::SnapshotSent(id) => write!(f, "SnapshotSent({id})"),
            Message::Synced(result) => write!(f, "Synced({result:?})"),
            Message::SnapshotEncoded(_) => f.write_str("SnapshotEncoded"),
            Message::BeginStop(_) => f.write_str("BeginStop"),
            Message::Stop => f.write_str("Stop"),
        }
    }
}

/// A step of a change of the voters.
#[derive(Debug)]
pub(crate) enum VoterChange {
    /// AddRaftVoter, before the new voter is asked for its versions.
    Add(AddVoter),
    /// AddRaftVoter, with the ticket of the first step and the new voter's versions.
    Responded(u64, VoterVersions),
    Remove(RemoveVoter),
    Update(UpdateVoter),
}

#[derive(Debug)]
pub(crate) enum VoterChanged {
    /// The new voter is to be asked for its versions.
    Ask(AskVoter),
    /// The result of adding or removing a voter.
    Done(Result<(), ApiError>),
    /// The result of an update, and who leads.
    Updated(Result<(), KafkaError>, QuorumLeader),
}

/// The sending end of the queue to a controller's thread. A message that finds the queue full is dropped, and its
/// sender sees a controller that is not available.
#[derive(Clone, Debug)]
pub struct ControllerInbox {
    sender: SyncSender<Box<Message>>,
    dialer: Arc<Dialer>,
    raft_metrics: Arc<RaftMetrics>,
}

impl ControllerInbox {
    /// Creates an inbox, and the end from which the controller's thread takes the messages.
    pub(super) fn new(dialer: Arc<Dialer>) -> (ControllerInbox, Receiver<Box<Message>>) {
        let (sender, receiver) = sync_channel(INBOX_CAPACITY);
        (ControllerInbox { sender, dialer, raft_metrics: Arc::default() }, receiver)
    }

    pub fn raft_metrics(&self) -> &Arc<RaftMetrics> {
        &self.raft_metrics
    }

    pub(crate) fn dialer(&self) -> &Arc<Dialer> {
        &self.dialer
    }

    /// Asks this controller. `None` if its inbox is full, or it stops.
    pub(crate) async fn respond(&self, question: Question, requester: Option<Requester>) -> Option<ControllerResponse> {
        match question {
            Question::Decide(request) => {
                self.ask(|sender| Message::Request(request, requester, sender)).await.map(ControllerResponse::Decided)
            }
            Question::DescribeQuorum => self.ask(Message::DescribeQuorum).await.map(ControllerResponse::Quorum),
            Question::ChangeVoters(request) => {
                self.change_voters(request, requester).await.map(ControllerResponse::VotersChanged)
            }
            Question::Greet(greeting) => {
                self.ask(|sender| Message::Greet(greeting, sender)).await.map(ControllerResponse::Leader)
            }
        }
    }

    /// Asks this controller, active or not, to change the voters. A new voter is asked for its versions in between.
    pub(crate) async fn change_voters(
        &self,
        request: VoterRequest,
        requester: Option<Requester>,
    ) -> Option<Result<(), ApiError>> {
        let mut change = match request {
            VoterRequest::Add(asked) => VoterChange::Add(asked),
            VoterRequest::Remove(asked) => VoterChange::Remove(asked),
        };
        loop {
            change = match self.ask(|sender| Message::ChangeVoters(change, requester.clone(), sender)).await? {
                VoterChanged::Ask(ask) => {
                    let timeout = Duration::from_millis(ask.timeout_ms);
                    VoterChange::Responded(
                        ask.ticket,
                        kraft_versions_of(self.dialer(), &ask.host, ask.port, timeout).await,
                    )
                }
                VoterChanged::Done(result) => return Some(result),
                VoterChanged::Updated(..) => return None,
            };
        }
    }

    /// Asks this controller, active or not, to update a voter's endpoints and versions. Also returns who leads.
    pub(crate) async fn update_voter(&self, asked: UpdateVoter) -> Option<(Result<(), KafkaError>, QuorumLeader)> {
        match self.ask(|sender| Message::ChangeVoters(VoterChange::Update(asked), None, sender)).await? {
            VoterChanged::Updated(result, leader) => Some((result, leader)),
            VoterChanged::Ask(_) | VoterChanged::Done(_) => None,
        }
    }

    /// Tells this controller who leads, which it may not know.
    pub(crate) fn leader_found(&self, leader: QuorumLeader) {
        // Leader discovery reports the leader again if this message is dropped.
        let _ = self.sender.try_send(Box::new(Message::LeaderFound(leader)));
    }

    /// Hands over a message of raft from another voter.
    pub(crate) fn deliver(&self, message: PeerMessage) {
        // Raft retransmits lost messages.
        let _ = self.sender.try_send(Box::new(Message::Peer(message)));
    }

    /// Reports that a message could not be delivered to `peer`.
    pub(crate) fn unreachable(&self, peer: i32) {
        let _ = self.sender.try_send(Box::new(Message::Unreachable(peer)));
    }

    /// Reports that the process of the controller `peer` has ended.
    pub(crate) fn gone(&self, peer: i32) {
        let _ = self.sender.try_send(Box::new(Message::Gone(peer)));
    }

    /// Reports that the controller `peer` is not at its address.
    pub(crate) fn absent(&self, peer: i32) {
        let _ = self.sender.try_send(Box::new(Message::Absent(peer)));
    }

    /// Hands over the result of a sync. Blocks while the inbox is full, because this message must not be lost. False if
    /// the controller has stopped.
    pub(crate) fn synced(&self, result: io::Result<NodeSync>) -> bool {
        self.sender.send(Box::new(Message::Synced(result))).is_ok()
    }

    /// Delivers an encoded snapshot. Blocks while the inbox is full: if the message were lost, the controller would
    /// never request another snapshot.
    pub(crate) fn snapshot_encoded(&self, encoded: EncodedSnapshot) {
        let _ = self.sender.send(Box::new(Message::SnapshotEncoded(encoded)));
    }

    /// Reports that a snapshot was delivered to `peer`.
    pub(crate) fn snapshot_sent(&self, peer: i32) {
        let _ = self.sender.try_send(Box::new(Message::SnapshotSent(peer)));
    }

    /// Stops the controller's decisions, and waits up to `limit` until it no longer needs the other voters.
    pub(super) fn begin_stop(&self, limit: Duration) {
        let (sender, receiver) = sync_channel(1);
        if self.sender.try_send(Box::new(Message::BeginStop(sender))).is_ok() {
            let _ = receiver.recv_timeout(limit);
        }
    }

    /// Asks the controller's thread to stop, unless it has ended already.
    pub(super) fn stop(&self) {
        let _ = self.sender.send(Box::new(Message::Stop));
    }

    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        self.sender.try_send(Box::new(message(sender))).ok()?;
        receiver.await.ok()
    }
}
