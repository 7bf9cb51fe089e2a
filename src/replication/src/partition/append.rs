//! Appends at a leader: the checks of its role and of `min.insync.replicas`, and which results must wait for followers.

use super::{Acks, AppendFailure, AppendResult, AwaitingAck, FetchWait, Partition, PartitionAppend, ReadBound, Role};
use ottla_base::clock::Now;
use ottla_storage::log::append::AppendRequest;
use ottla_storage::log::{Producer, TxnCheck};
use smallvec::SmallVec;

impl<P, F: FetchWait> Partition<P, F> {
    /// Checks that enough replicas are in sync for an append with acks=all.
    pub fn check_min_isr(&self) -> Result<(), AppendFailure> {
        let Role::Leader(leader) = &self.role else { return Err(AppendFailure::NotLeader) };
        let min_isr = leader.effective_min_isr(self.min_insync_replicas);
        if leader.isr().len() < min_isr {
            return Err(AppendFailure::NotEnoughReplicas { isr: leader.isr().to_vec(), min_isr });
        }
        Ok(())
    }

    /// [`Log::start_verification`](ottla_storage::log::Log::start_verification) at a leader.
    pub fn start_verification(
        &mut self,
        producer: Producer,
        sequence: i32,
        bumps_epoch: bool,
        now: Now,
    ) -> Result<TxnCheck, AppendFailure> {
        if !self.is_leader() {
            return Err(AppendFailure::NotLeader);
        }
        Ok(self.log.start_verification(producer, sequence, bumps_epoch, now)?)
    }

    /// Appends the batches of producers and coordinators in order, with as few writes as possible. Returns the results
    /// that are ready: rejected appends, appends with [`Acks::Leader`], and appends that the high watermark has passed.
    pub fn append(
        &mut self,
        appends: impl IntoIterator<Item = PartitionAppend<P>>,
        now: Now,
    ) -> Vec<(P, AppendResult)> {
        self.append_all(&mut appends.into_iter().collect(), now)
    }

    /// As [`Partition::append`], without moving the appends, which are large. It leaves `appends` empty.
    pub fn append_all(&mut self, appends: &mut SmallVec<PartitionAppend<P>, 1>, now: Now) -> Vec<(P, AppendResult)> {
        let Role::Leader(leader) = &self.role else {
            return appends.drain(..).map(|w| (w.token, Err(AppendFailure::NotLeader))).collect();
        };
        let epoch = leader.epoch;
        let is_handing_over = leader.is_handing_over(self.local_id);
        let mut done = Vec::with_capacity(appends.len());
        let mut at = 0;
        while let Some(work) = appends.get(at) {
            match if work.acks == Acks::All { self.check_min_isr() } else { Ok(()) } {
                Ok(()) if is_handing_over && work.is_acknowledged_at_once() => {
                    done.push((appends.remove(at).token, Err(AppendFailure::NotLeader)));
                }
                Ok(()) => at += 1,
                Err(failure) => done.push((appends.remove(at).token, Err(failure))),
            }
        }
        let before = self.log.log_end_offset();
        let mut requests = SmallVec::<AppendRequest<'_>, 8>::new();
        for work in appends.iter() {
            requests.push(AppendRequest { batches: &work.batches, origin: work.origin, txn: work.txn });
        }
        let results = self.log.append_group(&requests, epoch, now);
        drop(requests);
        let mut bytes = 0;
        // `done` begins with the failures.
        let mut failures = done.len();
        for (work, result) in appends.drain(..).zip(results) {
            let info = match result {
                Ok(info) => info,
                Err(error) => {
                    done.insert(failures, (work.token, Err(error.into())));
                    failures += 1;
                    continue;
                }
            };
            if !info.duplicate {
                bytes += work.batches.iter().map(|b| b.header.size_in_bytes() as u64).sum::<u64>();
            }
            let required_offset = info.last_offset + 1;
            if work.is_acknowledged_at_once() {
                self.acknowledged_end = self.acknowledged_end.max(required_offset);
            }
            match work.acks {
                Acks::Leader => done.push((work.token, Ok(info))),
                // A duplicate of a batch that is not replicated yet waits like the original.
                Acks::All => self.awaiting.push_back(AwaitingAck { required_offset, token: work.token, info }),
            }
        }
        let after = self.log.log_end_offset();
        if after > before {
            self.unreadable.push_back((after, bytes));
            self.wake(ReadBound::LogEndOffset, bytes);
        }
        let acknowledged = failures..done.len();
        self.advance_high_watermark_into(&mut done, now);
        if self.log.is_violated() {
            done[acknowledged].iter_mut().for_each(|(_, result)| *result = Err(AppendFailure::NotLeader));
        }
        done
    }
}
