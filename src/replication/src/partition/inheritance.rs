//! What the leader of a restored partition does before it serves. It repeats a DeleteRecords that its log has missed.
//! And it ends the transactions that the deletion of its topic left open: no coordinator will, and the producer's next
//! transaction would otherwise decide them. After an unclean election, the log may also end inside a transaction that
//! was complete in the restored log. Its outcome is lost, so it is aborted.

use super::{Acks, AppendResult, FetchWait, Partition, PartitionAppend};
use ottla_base::clock::Now;
use ottla_coordinator::entries::Marker;
use ottla_coordinator::runtime::TransactionResult;
use ottla_metadata::notes::deletions::Outcome;
use ottla_metadata::notes::inheritance::Inheritance;
use ottla_storage::log::{AppendOrigin, DeletedPrefix, LogError, Producer, ProducerStateEntry};

impl<P, F: FetchWait> Partition<P, F> {
    /// Appends the markers that the log is still missing. Call it directly after [`Self::lead`]. After an error the
    /// replica has no role, and must leave service. `token` makes the tokens of the appends.
    pub fn take_inheritance(
        &mut self,
        inheritance: &Inheritance,
        token: impl Fn() -> P,
        now: Now,
    ) -> (Vec<(P, AppendResult)>, Result<(), LogError>) {
        // After an unclean election, new records can have the offsets of inherited ones.
        self.log.set_inherited_end(self.log.inherited_end(inheritance.end));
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
        let is_inherited = |first_offset: i64| {
            let epoch = self.log.epochs().epoch_for_offset(first_offset.max(self.log.log_start_offset()));
            // A marker among lost offsets may still be repaired.
            let is_known = inheritance.end.leader_epoch.is_some() && self.log.lost().is_empty();
            is_known && epoch.is_some_and(|epoch| inheritance.end.covers(first_offset + 1, epoch))
        };
        let marker = |known: &ProducerStateEntry| {
            let first_offset = known.current_txn_first_offset?;
            let stored = inheritance.endings.get(&first_offset).filter(|it| it.producer_id == known.producer_id);
            let abort = || is_inherited(first_offset).then(|| Outcome::abort(known.producer_id, known.producer_epoch));
            let outcome = stored.copied().or_else(abort)?;
            // The epochs are at least those of the log, which would reject the marker otherwise.
            Some(Marker {
                producer: Producer { id: outcome.producer_id, epoch: outcome.producer_epoch.max(known.producer_epoch) },
                result: if outcome.is_commit { TransactionResult::Commit } else { TransactionResult::Abort },
                coordinator_epoch: outcome.coordinator_epoch.max(known.coordinator_epoch),
                transaction_version: 0,
            })
        };
        self.log.producers().filter_map(marker).collect()
    }
}
