//! The invariants of a [`Partition`] ([`ottla_base::invariant`]). Its log checks its own.

use super::leader::LeaderState;
use super::{FetchWait, Partition, Role};
use ottla_base::invariant::{self, NEWEST, Violation, require};

impl<P, F: FetchWait> Partition<P, F> {
    /// Checks all invariants of the partition and of its log. They need not hold while the log is offline.
    pub(crate) fn check_invariants(&self) -> Result<(), Violation> {
        self.log.check_invariants()?;
        self.check_high_watermark()?;
        self.check_repair()?;
        match &self.role {
            Role::Leader(leader) => self.check_leader(leader),
            Role::Follower { .. } | Role::Waiting => {
                let appends = self.awaiting.len();
                require!(appends == 0, "{appends} appends wait at a replica that does not lead");
                require!(self.proposal.is_none(), "a replica that does not lead proposes {:?}", self.proposal);
                Ok(())
            }
        }
    }

    /// Checks all invariants in debug builds, and only the high watermark in release builds. A violation takes the log
    /// offline. Returns false if the partition or its log has violated an invariant.
    pub(super) fn check_after_change(&mut self) -> bool {
        if !self.log.is_offline()
            && let Err(violation) = invariant::check(self, Self::check_high_watermark, Self::check_invariants)
        {
            self.log.on_violation(violation);
        }
        !self.log.is_violated()
    }

    /// Like [`Self::check_after_change`] for a follower, where no append waits for an acknowledgement.
    pub(super) fn check_follower(&mut self) {
        if !self.check_after_change() {
            self.go_offline();
        }
    }

    fn check_repair(&self) -> Result<(), Violation> {
        let repair = &self.repair;
        let is_repairing = repair.patch.is_some() || repair.is_replacing || repair.copy.is_stale;
        let is_follower = matches!(self.role, Role::Follower { .. });
        require!(is_follower || !is_repairing, "a replica that does not follow repairs its log: {repair:?}");
        require!(
            repair.patch.is_none() || repair.is_end_confirmed,
            "a repair has begun before the leader confirmed the log's end: {repair:?}"
        );
        Ok(())
    }

    /// Checks the high watermark and the start of the leader epoch. This also runs in release builds.
    fn check_high_watermark(&self) -> Result<(), Violation> {
        let start = self.log.log_start_offset();
        let mark = self.log.high_watermark();
        let end = self.log.log_end_offset();
        require!(start <= mark && mark <= end, "the high watermark {mark} is outside the log, {start} to {end}");
        if let Role::Leader(LeaderState { epoch, start_offset, .. }) = &self.role {
            let before = self.epoch_high_watermark;
            require!(mark >= before, "the high watermark went back from {before} to {mark} in leader epoch {epoch}");
            require!(*start_offset <= end, "leader epoch {epoch} began at {start_offset}, but the log ends at {end}");
        }
        Ok(())
    }

    fn check_leader(&self, leader: &LeaderState) -> Result<(), Violation> {
        let epoch = leader.epoch;
        let latest = self.log.latest_epoch();
        let end = self.log.log_end_offset();
        require!(epoch < 0 || latest == Some(epoch), "the leader has epoch {epoch}, but its log has {latest:?}");
        for (id, follower) in &leader.followers {
            let offset = follower.log_end_offset;
            require!(offset <= end, "follower {id} counts up to {offset}, but the leader's log ends at {end}");
        }
        for required in self.awaiting.iter().rev().take(NEWEST).map(|ack| ack.required_offset) {
            require!(required <= end, "an append waits for offset {required}, but the log ends at {end}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW, Wait, fetch, lead, partition, tokens, work};
    use super::super::*;
    use ottla_base::invariant::testing::{as_in_release, assert_violated};

    /// A leader of epoch 3 with high watermark 1, at which the append of offset 1 waits for follower 2.
    fn leader_in(dir: &tempfile::TempDir) -> Partition<u32, Wait> {
        let mut p = partition(dir, 1);
        lead(&mut p, 3, &[1, 2], &[1, 2]);
        p.append(vec![work(1, Acks::All), work(2, Acks::All)], NOW);
        assert_eq!(tokens(&p.on_follower_fetch(fetch(3, 2, 1), NOW)), [1]);
        p
    }

    fn state(p: &mut Partition<u32, Wait>) -> &mut LeaderState {
        let Role::Leader(leader) = &mut p.role else { panic!("the replica is not the leader") };
        leader
    }

    #[test]
    fn each_broken_invariant_is_found() {
        let cases: [(fn(&mut Partition<u32, Wait>), &str); 8] = [
            (|p| p.log.misplace_high_watermark(-1), "the high watermark -1 is outside the log, 0 to 2"),
            (|p| p.log.misplace_high_watermark(0), "went back from 1 to 0 in leader epoch 3"),
            (|p| state(p).start_offset = 3, "began at 3, but the log ends at 2"),
            (|p| state(p).epoch = 4, "the leader has epoch 4, but its log has Some(3)"),
            (|p| state(p).followers.get_mut(&2).unwrap().log_end_offset = 3, "follower 2 counts up to 3"),
            (|p| p.awaiting[0].required_offset = 3, "an append waits for offset 3"),
            (|p| p.role = Role::Waiting, "1 appends wait at a replica that does not lead"),
            (
                |p| {
                    p.follow(2, 4);
                    p.proposal = Some(IsrProposal { leader_epoch: 3, partition_epoch: 0, isr: Vec::new() });
                },
                "does not lead proposes",
            ),
        ];
        for (plant, words) in cases {
            let dir = tempfile::tempdir().unwrap();
            let mut p = leader_in(&dir);
            assert_eq!(p.check_invariants(), Ok(()));
            plant(&mut p);
            assert_violated(p.check_invariants(), words);
        }
    }

    #[test]
    fn violation_in_release_build_fails_waiting_appends_and_ends_leadership() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = leader_in(&dir);
        p.log.misplace_high_watermark(0);
        let done = as_in_release(|| p.on_follower_fetch(fetch(3, 2, 2), NOW));
        assert!(matches!(done[..], [(2, Err(AppendFailure::NotLeader))]), "{done:?}");
        assert!(!p.is_leader() && p.log().is_offline() && p.log().violation().is_some());
    }

    #[test]
    fn violation_in_release_build_fails_the_append_that_finds_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = leader_in(&dir);
        p.log.misplace_high_watermark(0);
        let done = as_in_release(|| p.append(vec![work(3, Acks::Leader)], NOW));
        assert_eq!(tokens(&done), [1003, 1002]);
    }

    #[test]
    fn violation_in_release_build_stops_a_follower_from_fetching() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = leader_in(&dir);
        p.follow(2, 4);
        p.log.misplace_high_watermark(-1);
        let asked = p.fetch_position().unwrap();
        as_in_release(|| p.truncate(&asked, 1, NOW)).unwrap();
        assert!(p.fetch_position().is_none() && p.log().violation().is_some());
    }
}
