//! The model of deleted topics, and of the topics that are restored from them.
//!
//! A deleted partition's model stays, because its leader acknowledges records until it learns of the deletion. A
//! restored partition begins with a copy. It may have fewer records only if the undelete was allowed to be partial, or
//! if every replica that was eligible at the deletion has lost writes since.

use super::{Committed, Truth, eligible};
use crate::cluster::machine::WALL_MS;
use crate::cluster::network::Key;
use crate::cluster::world::World;
use crate::cluster::{Run, ensure};
use ottla_base::ids::Uuid;
use ottla_metadata::notes::deletions::DeletionState;
use ottla_metadata::{LeaderRecoveryState, MetadataImage, PartitionRegistration};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The partitions of the topics that have deletion notes.
#[derive(Debug, Default)]
pub(super) struct Deleted {
    pub partitions: BTreeMap<Key, Committed>,
    /// The partition from which each restored one comes.
    sources: BTreeMap<Key, Key>,
    /// How each restored partition began.
    restores: BTreeMap<Key, Restore>,
    erased: BTreeSet<Uuid>,
}

#[derive(Clone, Copy, Debug)]
struct Restore {
    end_offset: i64,
    /// Records with a lower leader epoch were written before the restore.
    first_epoch: i32,
    is_unclean: bool,
}

impl Truth {
    /// Returns the model of an existing or a deleted partition.
    pub(crate) fn known(&self, key: Key) -> Option<&Committed> {
        self.partitions.get(&key).or(self.deleted.partitions.get(&key))
    }

    pub(super) fn known_mut(&mut self, key: Key) -> Option<&mut Committed> {
        self.partitions.get_mut(&key).or(self.deleted.partitions.get_mut(&key))
    }

    /// Whether an unclean election or a partial undelete has lost committed records.
    pub(crate) fn has_lost(&self) -> bool {
        self.partitions.values().chain(self.deleted.partitions.values()).any(|partition| partition.has_lost)
    }

    /// Returns a partition, and then those from which it was restored.
    pub(crate) fn lineage(&self, key: Key) -> impl Iterator<Item = Key> + use<'_> {
        std::iter::successors(Some(key), |key| self.deleted.sources.get(key).copied())
    }

    /// Returns the offset above which a group's position in the partition `from` must not return in the partition `to`.
    pub(crate) fn position_max(&self, from: Key, to: Key) -> i64 {
        let restores =
            self.lineage(to).take_while(|key| *key != from).filter_map(|key| self.deleted.restores.get(&key));
        restores.filter(|it| it.is_unclean).map(|it| it.end_offset).min().unwrap_or(i64::MAX)
    }

    /// Adds the records that a deleted partition's leader has committed after the restore to the restored partition.
    pub(super) fn hand_down(&mut self, key: Key) -> Run {
        let Some(heir) = self.deleted.sources.iter().find(|(_, source)| **source == key).map(|(heir, _)| *heir) else {
            return Ok(());
        };
        let Committed { history, batches, .. } = &self.deleted.partitions[&key];
        let (history, batches) = (*history, batches.clone());
        let Some(known) = self.known_mut(heir).filter(|it| it.history == history && it.begins_after.is_none()) else {
            return Ok(());
        };
        batches.into_values().try_for_each(|batch| known.commit(Arc::unwrap_or_clone(batch)))?;
        self.hand_down(heir)
    }

    /// Checks that a topic has no record of an earlier one with its name, unless it was restored from that.
    pub(crate) fn check_lineages(&self) -> Run {
        for (key, live) in &self.partitions {
            let namesakes = self.deleted.partitions.iter().filter(|(_, deleted)| deleted.topic == live.topic);
            for (old, deleted) in namesakes.filter(|(old, _)| self.lineage(*key).all(|it| it != **old)) {
                let payloads = BTreeSet::from_iter(live.batches.values().map(|batch| batch.key));
                let shared = deleted.batches.values().find(|batch| payloads.contains(&batch.key));
                ensure!(shared.is_none(), "{} has a batch of the deleted {old:?}", live.topic);
            }
        }
        Ok(())
    }
}

impl World {
    /// Keeps the model of a partition that has just been deleted, if its topic has a note.
    pub(super) fn note_deleted(&mut self, key: Key, committed: Committed, image: &MetadataImage) {
        if image.deletion(key.0).is_none() {
            return;
        }
        if self.truth.deleted.sources.contains_key(&key) {
            self.saw("restored topic deleted again");
        }
        self.inherit_transactions(&committed.topic, i64::MAX);
        self.truth.deleted.partitions.insert(key, committed);
    }

    /// Checks that a leader has no record that a restore has given up, and no transaction that nobody will end.
    pub(crate) fn check_nothing_revived(&mut self, id: i32, key: Key) -> Run {
        let Some(replica) = self.machines[id as usize - 1].replica(key).filter(|it| it.partition.is_leader()) else {
            return Ok(());
        };
        let log = replica.partition.log();
        for restore in self.truth.lineage(key).filter_map(|key| self.truth.deleted.restores.get(&key)) {
            let is_old = |offset: i64| {
                let offset = offset.max(log.log_start_offset());
                let epoch = log.epochs().epoch_for_offset(offset).filter(|_| offset < log.log_end_offset());
                epoch.is_some_and(|epoch| epoch < restore.first_epoch)
            };
            // An offset that compaction has removed may count as one of the epoch before it.
            let is_longer = is_old(restore.end_offset) && !self.is_compacted(&replica.name.0)
                || log.log_end_offset() > restore.end_offset && is_old(log.log_end_offset() - 1);
            let open = log.producers().filter_map(|it| it.current_txn_first_offset).find(|first| is_old(*first));
            self.undelete.has_revived |= is_longer || open.is_some();
            ensure!(!is_longer, "{id} leads {} with records that {restore:?} has given up", replica.name.0);
            ensure!(open.is_none(), "{id} leads {} with an inherited transaction open at {open:?}", replica.name.0);
        }
        Ok(())
    }

    /// Checks that topics are erased only for a reason, and permanently.
    pub(super) fn check_erasures(&mut self, image: &MetadataImage) -> Run {
        for deletion in image.deletions() {
            if deletion.state != DeletionState::Erased {
                ensure!(!self.truth.deleted.erased.contains(&deletion.id), "the erased {deletion:?} returns");
            } else if self.truth.deleted.erased.insert(deletion.id) {
                let has_expired = deletion.deleted_ms + self.undelete.retention_ms <= WALL_MS + self.now as i64;
                ensure!(has_expired || self.undelete.purged.contains(&deletion.id), "{deletion:?} is erased early");
                self.saw(if has_expired { "deleted topic expired" } else { "deleted topic purged" });
            }
        }
        Ok(())
    }

    /// Returns a replica that was eligible to lead a partition at its deletion, and has lost no write.
    pub(crate) fn holder_of_all(&self, key: Key) -> Option<i32> {
        let known = self.truth.deleted.partitions.get(&key).filter(|it| it.begins_after.is_none())?;
        let has_all = |id: &i32| self.machines[*id as usize - 1].histories.get(&key) == Some(&known.history);
        eligible(&known.registration).into_iter().find(has_all)
    }

    /// Returns the model of a partition that has just been created or restored.
    pub(super) fn new_model(
        &mut self,
        key: Key,
        topic: &str,
        state: &Arc<PartitionRegistration>,
        image: &MetadataImage,
    ) -> Committed {
        let new = Committed::new(topic.to_owned(), self.is_compacted(topic), Arc::clone(state), self.now);
        let Some(source) = image.deletion_before(key.0).map(|deletion| (deletion.id, key.1)) else {
            if image.kept_topics_named(topic).next().is_some() {
                self.saw("name of a kept topic reused");
            }
            return new;
        };
        self.note(0, || format!("{topic} is restored as {key:?}: {state:?}"));
        let is_unclean = state.leader_recovery_state == LeaderRecoveryState::Recovering;
        let is_partial = is_unclean && self.undelete.partial.contains(&source.0);
        let may_lose = is_partial || is_unclean && self.holder_of_all(source).is_none();
        self.saw(if is_partial { "topic restored partially" } else { "topic restored" });
        if state.replicas.iter().any(|id| self.machines[*id as usize - 1].process.is_none()) {
            self.saw("topic restored without a broker");
        }
        self.health.has_disk_fault |= may_lose;
        let end_offset = image.inheritance(key.0, key.1).map_or(0, |it| it.end.offset);
        self.inherit_transactions(topic, end_offset);
        self.truth.deleted.restores.insert(key, Restore { end_offset, first_epoch: state.leader_epoch, is_unclean });
        self.truth.deleted.sources.insert(key, source);
        let old = &self.truth.deleted.partitions[&source];
        Committed {
            history: old.history + u32::from(may_lose),
            begins_after: old.begins_after.or(may_lose.then_some(old.history)),
            complete: if may_lose || old.begins_after.is_some() { BTreeSet::new() } else { new.complete },
            batches: old.batches.clone(),
            start: old.start,
            deleted_to: old.deleted_to,
            end: old.end,
            sequences: old.sequences.clone(),
            ..new
        }
    }
}
