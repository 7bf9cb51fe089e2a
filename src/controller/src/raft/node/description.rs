//! Describes the voters and observers of the quorum, for DescribeQuorum.

use super::RaftNode;
use super::membership::{node_id, raft_id};
use super::replica::ReplicaState;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;

/// The quorum as DescribeQuorum shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// Leader, -1 when not known.
    pub leader_id: i32,
    pub leader_epoch: i32,
    /// The end offset of the committed records.
    pub high_watermark: i64,
    /// Voters, by node id.
    pub voters: Vec<VoterDescription>,
    /// Controllers that follow without a vote.
    pub observers: Vec<VoterDescription>,
}

/// One voter or observer of a [`QuorumDescription`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterDescription {
    pub id: i32,
    /// The directory id, which is zero in a static quorum.
    pub directory_id: Uuid,
    /// The log end offset as the leader knows it; -1 if unknown.
    pub log_end_offset: i64,
    /// The time of the last response to the leader, in milliseconds since the Unix epoch; -1 if there was none.
    pub last_fetch_timestamp: i64,
    /// When the replica was last caught up; -1 if unknown.
    pub last_caught_up_timestamp: i64,
}

impl RaftNode {
    /// The quorum as this voter sees it; complete on the leader only.
    pub fn describe(&self, now: Now) -> QuorumDescription {
        let describe = |id: i32, directory_id: Uuid, replica: Option<&ReplicaState>| {
            let (end, fetched, caught_up) = if id == self.identity.node_id && directory_id == self.own_voter_directory()
            {
                (self.raw.store().end_offset(), now.wall_ms, now.wall_ms)
            } else {
                replica.map_or((-1, -1, -1), |r| (r.log_end_offset, r.last_fetch_ms, r.last_caught_up_ms))
            };
            VoterDescription {
                id,
                directory_id,
                log_end_offset: end,
                last_fetch_timestamp: fetched,
                last_caught_up_timestamp: caught_up,
            }
        };
        let replica = |id: &u64| self.replicas.get(id).filter(|_| self.is_leader());
        let voters = self.control.voters.iter().map(|v| describe(v.id, v.directory_id, replica(&raft_id(v.id))));
        let observers = self.learners().into_iter().filter_map(|id| {
            let replica = replica(&id)?;
            Some(describe(node_id(id)?, replica.directory_id, Some(replica)))
        });
        QuorumDescription {
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: self.epoch(),
            high_watermark: self.log.end_offset(),
            voters: voters.collect(),
            observers: observers.collect(),
        }
    }

    /// Returns this node's directory id as the voter set has it: zero in a static quorum.
    fn own_voter_directory(&self) -> Uuid {
        let voter = self.control.voters.get(self.identity.node_id);
        voter.filter(|voter| voter.directory_id.is_nil()).map_or(self.identity.directory_id, |voter| voter.directory_id)
    }
}
