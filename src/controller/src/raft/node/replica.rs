//! A voter's view of another node: its identity and its replication progress.

use ottla_base::clock::Now;
use ottla_base::ids::Uuid;

/// Another voter (`LeaderState.ReplicaState`). Offsets and times are as seen by the current term's leader, or -1 if
/// unknown.
#[derive(Clone, Debug)]
pub struct ReplicaState {
    /// The directory id in the node's last message.
    pub directory_id: Uuid,
    /// The disk incarnation in that message.
    pub incarnation: u64,
    /// The monotonic time of the last message.
    pub heard_ms: u64,
    /// Whether the node's last message had the status `Member`. An observer can have that status too.
    pub is_member: bool,
    /// Whether the node's committed log has diverged from the local log.
    pub has_parted: bool,
    /// The last epoch of the node's log, if the node has requested votes with a log inherited from Kafka.
    pub inherited_epoch: Option<u64>,
    /// The index of the entry that admits the node, once this leader has proposed one.
    pub admission: Option<u64>,
    pub log_end_offset: i64,
    /// The wall-clock time of the last response.
    pub last_fetch_ms: i64,
    /// When the node was last caught up with the leader.
    pub last_caught_up_ms: i64,
    /// The leader's log end offset at the last response.
    leader_end_offset: i64,
}

impl ReplicaState {
    /// Creates the state of a node whose progress is unknown.
    pub fn new(directory_id: Uuid, incarnation: u64, now: Now) -> ReplicaState {
        ReplicaState {
            directory_id,
            incarnation,
            heard_ms: now.mono_ms,
            is_member: false,
            has_parted: false,
            inherited_epoch: None,
            admission: None,
            log_end_offset: -1,
            last_fetch_ms: -1,
            last_caught_up_ms: -1,
            leader_end_offset: -1,
        }
    }

    /// Records a response. `end` is the node's log end offset, if known, and `leader_end` the leader's
    /// (`updateFollowerState`).
    pub fn on_response(&mut self, end: Option<i64>, leader_end: i64, now: Now) {
        if let Some(end) = end {
            if end >= leader_end {
                self.last_caught_up_ms = self.last_caught_up_ms.max(now.wall_ms);
            } else if self.leader_end_offset >= 0 && end >= self.leader_end_offset {
                self.last_caught_up_ms = self.last_caught_up_ms.max(self.last_fetch_ms);
            }
            self.log_end_offset = end;
        }
        self.last_fetch_ms = self.last_fetch_ms.max(now.wall_ms);
        self.leader_end_offset = leader_end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_at_the_leaders_previous_end_was_caught_up_at_its_previous_response() {
        let at = |wall_ms| Now { mono_ms: 0, wall_ms, ahead_ms: 0 };
        let mut replica = ReplicaState::new(Uuid::nil(), 0, at(0));
        replica.on_response(Some(5), 10, at(100));
        assert_eq!((replica.last_fetch_ms, replica.last_caught_up_ms), (100, -1));
        replica.on_response(Some(9), 20, at(200));
        assert_eq!(replica.last_caught_up_ms, -1);
        replica.on_response(Some(20), 30, at(300));
        assert_eq!(replica.last_caught_up_ms, 200);
        replica.on_response(None, 30, at(400));
        assert_eq!((replica.last_fetch_ms, replica.last_caught_up_ms, replica.log_end_offset), (400, 200, 20));
        replica.on_response(Some(30), 30, at(500));
        assert_eq!(replica.last_caught_up_ms, 500);
    }
}
