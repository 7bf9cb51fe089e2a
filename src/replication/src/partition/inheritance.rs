//! What the leader of a restored partition does before it serves. It repeats a DeleteRecords that its log has missed.
//! And it ends the transactions that the deletion of its topic left open: no coordinator will, and the producer's next
//! transaction would otherwise decide them.

use super::{Acks, AppendResult, FetchWait, Partition, PartitionAppend};
use ottla_base::clock::Now;
use ottla_coordinator::entries::Marker;
use ottla_coordinator::runtime::TransactionResult;
use ottla_metadata::notes::deletions::{Inheritance, Outcome};
use ottla_storage::log::{AppendOrigin, DeletedPrefix, LogError, Producer};

impl<P, F: FetchWait> Partition<P, F> {
    /// Appends the markers that the log is still missing. Call it directly after [`Self::lead`]. After an error the
    /// replica has no role, and must leave service. `token` makes the tokens of the appends.
    pub fn take_inheritance(
        &mut self,
        inheritance: &Inheritance,
        token: impl Fn() -> P,
        now: Now,
    ) -> (Vec<(P, AppendResult)>, Result<(), LogError>) {
        self.log.set_inherited_end(inheritance.end_offset);
        if let Some((end_offset, leader_epoch)) = inheritance.deleted_prefix {
            self.repeat_deletion(DeletedPrefix { end_offset, leader_epoch });
        }
        let append = |marker: Marker| {
            let (batch, txn) = marker.batch(now.wall_ms).ok()?;
            let (batches, origin) = ([batch].into(), AppendOrigin::Coordinator);
            Some(PartitionAppend { batches, origin, txn, acks: Acks::Leader, token: token() })
        };
        let appends = Vec::from_iter(self.missing_markers(inheritance).into_iter().filter_map(append));
        if appends.is_empty() {
            return (Vec::new(), Ok(()));
        }
        let mut done = self.append(appends, now);
        let Some(marker) = self.missing_markers(inheritance).pop() else { return (done, Ok(())) };
        let cause = done.iter().find_map(|(_, result)| Some(format!(": {}", result.as_ref().err()?)));
        done.extend(self.go_offline());
        let text = format!(
            "cannot end the transaction of producer {} that was open when the topic was deleted{}",
            marker.producer.id,
            cause.unwrap_or_default()
        );
        (done, Err(LogError::Rejected(text)))
    }

    fn missing_markers(&self, inheritance: &Inheritance) -> Vec<Marker> {
        let marker = |(first_offset, outcome): (&i64, &Outcome)| {
            let known = self.log.producer(outcome.producer_id)?;
            // The epochs are at least those of the log, which would reject the marker otherwise.
            (known.current_txn_first_offset == Some(*first_offset)).then(|| Marker {
                producer: Producer { id: outcome.producer_id, epoch: outcome.producer_epoch.max(known.producer_epoch) },
                result: if outcome.is_commit { TransactionResult::Commit } else { TransactionResult::Abort },
                coordinator_epoch: outcome.coordinator_epoch.max(known.coordinator_epoch),
                transaction_version: 0,
            })
        };
        inheritance.endings.iter().filter_map(marker).collect()
    }
}
