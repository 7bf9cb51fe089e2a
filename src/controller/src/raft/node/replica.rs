//! What a voter knows of another: who it says that it is, and how far it has answered that it is.

use ottla_base::clock::Now;
use ottla_base::ids::Uuid;

/// Another voter (`LeaderState.ReplicaState`). Offsets and times are those of the current term's leader, -1 while not known.
#[derive(Clone, Debug)]
pub struct ReplicaState {
    /// The directory that it spoke for last.
    pub directory_id: Uuid,
    /// The disk that it had then.
    pub incarnation: u64,
    /// Monotonic clock at its last message.
    pub heard_ms: u64,
    /// It takes part, or would as a voter.
    pub is_member: bool,
    /// It has committed something else than this node.
    pub has_parted: bool,
    /// The last epoch of its log, if it has asked for votes with one that it has inherited.
    pub inherited_epoch: Option<u64>,
    /// Index of the entry that lets it in, once this leader has proposed one.
    pub admission: Option<u64>,
    pub log_end_offset: i64,
    /// Wall clock at its last answer.
    pub last_fetch_ms: i64,
    /// When it last had everything that the leader had.
    pub last_caught_up_ms: i64,
    /// End of the leader's log at its last answer.
    leader_end_offset: i64,
}

impl ReplicaState {
    /// Nothing is known of it but that it is there.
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

    /// It has answered the leader, whose log ends at `leader_end`. `end` is where its own does, if that can be told
    /// (`updateFollowerState`).
    pub fn answered(&mut self, end: Option<i64>, leader_end: i64, now: Now) {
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
    fn who_has_what_the_leader_had_at_the_last_answer_had_caught_up_then() {
        let at = |wall_ms| Now { mono_ms: 0, wall_ms, ahead_ms: 0 };
        let mut replica = ReplicaState::new(Uuid::nil(), 0, at(0));
        replica.answered(Some(5), 10, at(100));
        assert_eq!((replica.last_fetch_ms, replica.last_caught_up_ms), (100, -1));
        replica.answered(Some(9), 20, at(200));
        assert_eq!(replica.last_caught_up_ms, -1);
        replica.answered(Some(20), 30, at(300));
        assert_eq!(replica.last_caught_up_ms, 200);
        replica.answered(None, 30, at(400));
        assert_eq!((replica.last_fetch_ms, replica.last_caught_up_ms, replica.log_end_offset), (400, 200, 20));
        replica.answered(Some(30), 30, at(500));
        assert_eq!(replica.last_caught_up_ms, 500);
    }
}
