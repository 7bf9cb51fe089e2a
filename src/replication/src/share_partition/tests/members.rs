//! The simulated group members, and the checks on the records that they receive.

use super::bugs::Bug;
use super::simulation::{Leader, World};
use super::{ack, at};
use crate::share_partition::acknowledge::{ACCEPT, REJECT, RELEASE, RENEW};
use crate::share_partition::{AcquireRequest, Acquired, LogBatch};

const MEMBERS: usize = 3;

/// Records that a member believes it has acquired.
pub(super) struct Holding {
    member: usize,
    leader_epoch: i32,
    acquired: Acquired,
}

impl Leader {
    /// Records a confirmed acknowledgement, which this leader must respect.
    pub(super) fn learn(&mut self, offset: i64, count: i16, kind: i8) {
        self.counts.insert(offset, count);
        self.locks.remove(&offset);
        if kind != RELEASE {
            self.done.insert(offset);
        }
    }
}

impl World {
    pub(super) fn fetch(&mut self, index: usize) {
        let (member, settings, now) = (self.below(MEMBERS), self.planted_settings(), at(self.now_ms));
        let wanted = AcquireRequest {
            member_id: member.to_string().into(),
            max_records: 1 + self.below(20) as i64,
            batch_size: self.below(12) as i64,
            is_strict: self.rng.one_in(3),
        };
        let (hides_aborted, ignores_start) = (self.has(Bug::AbortedDelivered), self.has(Bug::LogStartIgnored));
        let core = &mut self.leaders[index].core;
        if !ignores_start {
            core.on_log_start(self.log_start);
        }
        let Some(next) = core.next_offset(&settings).filter(|next| *next >= self.log_start) else { return };
        let all = self.log.iter().filter(|batch| batch.offsets.last >= next);
        let all: Vec<_> = all.map(|it| LogBatch { is_aborted: it.is_aborted && !hides_aborted, ..*it }).collect();
        let end =
            all.first().map_or(next, |first| first.offsets.first.max(next)) + core.reach(next, &wanted, &settings);
        let read = &all[..all.partition_point(|batch| batch.offsets.first < end)];
        let of_all = core.clone().acquire(next, &all, &wanted, &settings, now);
        let acquired = core.acquire(next, read, &wanted, &settings, now);
        let count: i64 = acquired.iter().map(|it| it.offsets.count()).sum();
        assert!(!wanted.is_strict || count <= wanted.max_records, "a strict limit is exceeded");
        let has_gaps = all.first().is_some_and(|first| first.offsets.first > next)
            || all.windows(2).any(|two| two[0].offsets.last + 1 < two[1].offsets.first);
        assert!(has_gaps || acquired == of_all, "too little is read: {acquired:?}, {of_all:?}");
        for acquired in acquired {
            (acquired.offsets.first..=acquired.offsets.last)
                .for_each(|offset| self.deliver(index, member, offset, acquired.delivery_count));
            self.holdings.push(Holding { member, leader_epoch: self.leaders[index].epoch, acquired });
        }
    }

    fn deliver(&mut self, index: usize, member: usize, offset: i64, count: i16) {
        let leader = &mut self.leaders[index];
        let before = leader.locks.insert(offset, (member, self.now_ms + self.settings.lock_ms as u64));
        assert!(before.is_none_or(|(_, until_ms)| until_ms <= self.now_ms), "a record is held twice: {offset}");
        assert!(!leader.done.contains(&offset), "a record comes again that was done with: {offset}");
        assert!(leader.counts.insert(offset, count) < Some(count), "a delivery is not counted: {offset}");
        assert!(count <= self.settings.delivery_limit, "a record is delivered too often: {offset}");
        let is_in = |batch: &&LogBatch| (batch.offsets.first..=batch.offsets.last).contains(&offset);
        assert!(self.log.iter().find(is_in).is_none_or(|it| !it.is_aborted), "an aborted record is delivered");
        if count == self.settings.delivery_limit {
            self.ended.insert(offset);
            self.seen.insert("the last delivery");
        }
    }

    /// Makes a member acknowledge records that it believes it holds.
    pub(super) fn acknowledge(&mut self) {
        let which = self.below(self.holdings.len().max(1));
        let Some(Holding { member, leader_epoch, acquired }) = self.holdings.get(which) else { return };
        let (member, offsets) = (*member, acquired.offsets);
        let Some(index) = self.leaders.iter().position(|leader| leader.epoch == *leader_epoch) else {
            self.holdings.swap_remove(which);
            return;
        };
        let kinds: &[i8] = if self.has_faults { &[ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT, RENEW] } else { &[ACCEPT] };
        let count = if self.rng.one_in(2) { 1 } else { offsets.count() };
        let types: Vec<i8> = (0..count).map(|_| kinds[self.below(kinds.len())]).collect();
        if !(types.contains(&RENEW) || self.has_faults && self.rng.one_in(8)) {
            self.holdings.swap_remove(which);
        }
        let (settings, pretends) = (self.planted_settings(), self.has(Bug::AnybodyAcknowledges));
        let leader = &mut self.leaders[index];
        let name = leader.locks.get(&offsets.first).filter(|_| pretends).map_or(member, |(holder, _)| *holder);
        let (start, all) = (leader.core.start_offset(), [ack(offsets.first, offsets.last, &types)]);
        let Ok(write) = leader.core.acknowledge(&name.to_string(), &all, &settings, at(self.now_ms)) else {
            self.seen.insert("a late acknowledgement is rejected");
            return;
        };
        for (offset, kind) in (offsets.first..=offsets.last).zip(types.iter().cycle()).filter(|it| it.0 >= start) {
            let lock = leader.locks.get_mut(&offset).filter(|(holder, _)| *holder == member);
            let Some((_, until_ms)) = lock else { panic!("another member's acknowledgement is accepted") };
            match (*kind, write) {
                (RENEW, _) => {
                    *until_ms = self.now_ms + self.settings.lock_ms as u64;
                    self.seen.insert("a lock is renewed");
                }
                (_, None) => panic!("an acknowledgement is not written"),
                (_, Some(write)) => leader.unconfirmed.push((write, offset, leader.counts[&offset], *kind)),
            }
            self.ended.extend([ACCEPT, REJECT].contains(kind).then_some(offset));
            self.accepted.extend((*kind == ACCEPT).then_some(offset));
        }
    }

    /// Confirms an acknowledgement to a member. The current leader must respect it too.
    pub(super) fn confirm(&mut self, index: usize, offset: i64, count: i16, kind: i8) {
        self.leaders[index].learn(offset, count, kind);
        let known = self.confirmed.entry(offset).or_insert((count, kind));
        if known.1 == RELEASE {
            *known = (count.max(known.0), kind);
        }
        for later in self.leaders[index + 1..].iter_mut().filter(|_| kind != RELEASE) {
            later.done.insert(offset);
        }
    }

    /// Closes a member's connection.
    pub(super) fn leave(&mut self, index: usize) {
        let (member, settings) = (self.below(MEMBERS), self.planted_settings());
        let freed = if self.has(Bug::LeavingFreesAll) { 0..MEMBERS } else { member..member + 1 };
        let leader = &mut self.leaders[index];
        freed.for_each(|member| _ = leader.core.release(&member.to_string(), &settings));
        // If the release cannot be written, the member keeps the records until its locks expire.
        leader.locks.values_mut().filter(|(holder, _)| *holder == member).for_each(|(_, until_ms)| *until_ms = 0);
    }
}
