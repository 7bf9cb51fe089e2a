//! The part of the controller's loop that deals with the members of the quorum: changes of the voters, greetings of
//! other controllers, and DescribeQuorum.

use super::{EventLoop, QuorumParams};
use crate::quorum::inbox::{VoterChange, VoterChanged};
use crate::quorum::leader_discovery::DiscoveryState;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::core::ControllerError;
use ottla_controller::raft::node::{RaftNode, VoterDescription};
use ottla_controller::raft::voters::VoterSet;
use ottla_controller::raft::wire::VoterStatus;
use ottla_controller::voters::{Quorum, Readiness, ReplicaKey};
use ottla_controller::wire::{Greeting, QuorumDescription, QuorumReplica};
use ottla_metadata::audit::Requester;
use tokio::sync::oneshot;

impl EventLoop {
    /// Takes one step of AddRaftVoter, RemoveRaftVoter or UpdateRaftVoter.
    pub(super) fn change_voters(
        &mut self,
        change: VoterChange,
        requester: Option<&Requester>,
        sender: oneshot::Sender<VoterChanged>,
        now: Now,
    ) -> Result<(), ControllerError> {
        // An earlier change may have timed out.
        self.finish_voter_change(now);
        let leader = self.known_leader();
        let timeout_ms = self.quorum.request_timeout_ms;
        let node = self.core.node();
        let voters = node.voters().clone();
        let quorum = quorum_of(node, &voters, &self.quorum, self.node_id);
        let changes = &mut self.voter_changes;
        let new = match change {
            VoterChange::Add(add) => match changes.add(quorum, &add, timeout_ms, now) {
                Ok(ask) => {
                    let _ = sender.send(VoterChanged::Ask(ask));
                    return Ok(());
                }
                Err(error) => Err(error),
            },
            VoterChange::Responded(ticket, versions) => {
                let has_caught_up = |key: ReplicaKey| node.has_caught_up(key.id, key.directory_id, now);
                changes.on_response(quorum, ticket, versions, has_caught_up, now)
            }
            VoterChange::Remove(remove) => {
                changes.remove(quorum, &remove, timeout_ms, |voter| node.is_responsive(voter, now), now)
            }
            VoterChange::Update(update) => {
                let result = match changes.update(quorum, &update, now) {
                    Ok(Some(new)) => match self.core.change_voters(requester, &new, now)? {
                        Some(_) => Ok(()),
                        None => Err(KafkaError::NotLeaderOrFollower),
                    },
                    Ok(None) => Ok(()),
                    Err(error) => Err(error),
                };
                let _ = sender.send(VoterChanged::Updated(result, leader));
                return Ok(());
            }
        };
        let rejected = match new {
            Ok(new) => match self.core.change_voters(requester, &new.voters, now)? {
                Some(offset) => {
                    changes.proposed(offset, quorum.epoch, new.deadline_ms);
                    if new.ack_when_committed {
                        self.voter_change_waiter = Some(sender);
                    } else {
                        let _ = sender.send(VoterChanged::Done(Ok(())));
                    }
                    return Ok(());
                }
                None => ApiError::new(KafkaError::NotLeaderOrFollower, ""),
            },
            Err(error) => error,
        };
        let _ = sender.send(VoterChanged::Done(Err(rejected)));
        Ok(())
    }

    /// Responds to the pending voter change, if it has finished.
    pub(super) fn finish_voter_change(&mut self, now: Now) {
        let node = self.core.node();
        let voters = node.voters().clone();
        let settled = node.settled_voters_offset();
        let quorum = quorum_of(node, &voters, &self.quorum, self.node_id);
        if let Some(result) = self.voter_changes.finished(quorum, settled, now)
            && let Some(sender) = self.voter_change_waiter.take()
        {
            let _ = sender.send(VoterChanged::Done(result));
        }
    }

    /// Handles the greeting of another controller. A non-voter becomes an observer, and is promoted to voter if it asks
    /// to join and has caught up. A voter's new endpoints are recorded.
    pub(super) fn handle_greeting(&mut self, greeting: Greeting, now: Now) -> Result<(), ControllerError> {
        let Greeting { voter, joins } = greeting;
        self.set_address(voter.id, voter.directory_id, &voter.endpoints);
        let node = self.core.node();
        node.observe(voter.id, voter.directory_id, now)?;
        if node.kraft_version() < 1 || !node.may_change_voters() {
            return Ok(());
        }
        let voters = node.voters().clone();
        let new = match voters.get(voter.id) {
            Some(known) if known.directory_id == voter.directory_id => (*known != voter).then(|| voters.with(voter)),
            // The controller's vote belongs to a directory that it has lost (KIP-1186).
            Some(known) => (joins && voters.len() > 1).then(|| voters.without(known.id)),
            None => (joins && node.has_caught_up(voter.id, voter.directory_id, now)).then(|| voters.with(voter)),
        };
        if let Some(new) = new {
            self.core.change_voters(None, &new, now)?;
        }
        Ok(())
    }

    /// Remembers where another controller listens.
    pub(super) fn set_address(&mut self, id: i32, directory_id: Uuid, endpoints: &[(String, String, u16)]) {
        self.transport.set_address(id, directory_id, endpoints);
        self.transport.set_voters(self.core.node().voters());
    }

    /// Tells leader discovery whether this controller has to look for the others, and where.
    pub(super) fn publish_discovery(&mut self) {
        let own = self.identity.voter(&self.quorum.endpoints);
        let listener = &self.quorum.default_listener;
        let node = self.core.node();
        let leader = node.leader_id();
        let is_known = node.voters().get(own.id) == Some(&own) || leader == Some(own.id);
        let others = node.voters().iter().filter(|voter| voter.id != own.id).filter_map(|voter| {
            let endpoint = voter.endpoints.iter().find(|(name, ..)| name.eq_ignore_ascii_case(listener));
            endpoint.map(|(_, host, port)| (host.clone(), *port))
        });
        let is_needed = match is_static(node) {
            // A voter that has lost its disk cannot know whether the quorum has become dynamic. If it has, the leader
            // addresses only the voter's former directory.
            true => leader.is_none() && (node.standing() == VoterStatus::Joining || node.waits_to_found()),
            false => leader.is_none() || !is_known,
        };
        let discovery = DiscoveryState { is_needed, others: others.collect() };
        self.discovery.send_if_modified(|known| {
            let is_new = *known != discovery;
            *known = discovery;
            is_new
        });
    }

    pub(super) fn describe(&mut self, now: Now) -> QuorumDescription {
        let node = self.core.node();
        let quorum = node.describe(now);
        let replica = |voter: VoterDescription| QuorumReplica {
            id: voter.id,
            directory_id: voter.directory_id,
            log_end_offset: voter.log_end_offset,
            last_fetch_timestamp: voter.last_fetch_timestamp,
            last_caught_up_timestamp: voter.last_caught_up_timestamp,
        };
        // A combined node's broker reads the log of its own controller, which is a voter or an observer.
        let mut observers: Vec<QuorumReplica> = quorum.observers.into_iter().map(replica).collect();
        observers.extend(self.observers.list(quorum.leader_epoch, now));
        observers.sort_by_key(|observer| (observer.id, observer.directory_id));
        QuorumDescription {
            leader_id: quorum.leader_id,
            leader_epoch: quorum.leader_epoch,
            high_watermark: quorum.high_watermark,
            voters: quorum.voters.into_iter().map(replica).collect(),
            observers,
            nodes: node.voters().iter().map(|v| (v.id, v.endpoints.clone())).collect(),
        }
    }
}

/// The state of the quorum that a change of the voters is checked against.
fn quorum_of<'a>(node: &mut RaftNode, voters: &'a VoterSet, params: &'a QuorumParams, node_id: i32) -> Quorum<'a> {
    let readiness = match node.may_change_voters() {
        true => Readiness::Ready,
        false if !node.leads_for_certain() => Readiness::NothingCommitted,
        false => {
            let offset = node.proposed_voters_offset();
            Readiness::Unsettled { offset, high_watermark: node.log().end_offset() }
        }
    };
    Quorum {
        cluster_id: &params.cluster_id,
        node_id,
        is_leader: node.is_leader(),
        epoch: node.epoch(),
        kraft_version: node.kraft_version(),
        voters,
        default_listener: &params.default_listener,
        readiness,
    }
}

/// Whether the voters are those of the configuration, as far as this node knows.
pub(super) fn is_static(node: &RaftNode) -> bool {
    node.kraft_version() < 1 && !node.voters().is_empty()
}
