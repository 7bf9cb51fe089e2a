//! A reference model of the cluster's committed state. `checks` compares the cluster with it after every event.
//!
//! For metadata, the model replays the batches that voters have committed. For a partition, it holds the records below
//! some leader's high watermark. Only an *unclean* election may change these: it truncates them to what the new leader
//! has, and begins a new history of the partition. A replica is compared with the new history once it has reconciled
//! with that leader.
//!
//! Such an election needs a justification (an "excuse"): the topic allows it, or every eligible replica has restarted
//! uncleanly or lost its log. Even then, a replica without a log must not lead while another has one, and a leader that
//! was merely killed must have every record.

mod checks;
mod deleted;

use super::machine::{LOG_DIR, Machine};
use super::network::Key;
use super::replicas::min_isr;
use super::world::World;
use super::{Load, Run, Stop, TOPICS, ensure};
use crate::model::Batch;
use crate::node::dir_of;
use bytes::Bytes;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_controller::raft::batches;
use ottla_controller::raft::recovery::Replayed;
use ottla_disk::Storage;
use ottla_metadata::{Changes, LeaderRecoveryState, MetadataImage, NO_LEADER, PartitionRegistration};
use ottla_storage::log_dirs::names::{DirKind, parse_dir_name};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The reference model of the committed metadata and records.
#[derive(Debug, Default)]
pub(super) struct Truth {
    /// Committed metadata by base offset.
    metadata: BTreeMap<i64, Bytes>,
    metadata_end: i64,
    replayed: Replayed,
    images: BTreeMap<i64, MetadataImage>,
    /// The quorum leader of each term.
    controllers: BTreeMap<u64, i32>,
    /// The brokers whose replica a metadata record has removed.
    let_go: BTreeSet<(i32, Key)>,
    /// The epoch in which each broker is registered.
    lives: BTreeMap<i32, i64>,
    /// The last leader epoch and the end of each replica's log, when it last changed.
    pub log_ends: BTreeMap<(i32, Key), (Option<i32>, i64)>,
    pub partitions: BTreeMap<Key, Committed>,
    deleted: deleted::Deleted,
}

/// The committed state of one partition.
#[derive(Debug)]
pub(super) struct Committed {
    pub topic: String,
    pub registration: Arc<PartitionRegistration>,
    /// Leaders by leader epoch.
    elected: BTreeMap<i32, i32>,
    /// The leader epoch with which the topic was created or restored.
    first_epoch: i32,
    /// When the present epoch began.
    since: u64,
    /// The number of unclean elections so far, which identifies the current history.
    pub history: u32,
    /// Whether an unclean election has lost committed records.
    pub has_lost: bool,
    pub is_compacted: bool,
    /// The previous history, from an unclean election until the elected replica starts to lead.
    begins_after: Option<u32>,
    /// The replicas that had every committed record when the partition last lost its leader.
    complete: BTreeSet<i32>,
    /// Replicas that were in the ISR or the ELR when the last batch was committed, or have joined since.
    pub responsible: BTreeSet<i32>,
    /// The last ISR members, if all of them have lost their logs.
    orphaned_by: BTreeSet<i32>,
    /// The brokers that restarted uncleanly since the last election while ELR was disabled, and so stayed eligible.
    spared: BTreeSet<i32>,
    /// The last elected leader, if it was missing committed records.
    short_leader: Option<i32>,
    /// Batches below the high watermark of some leader.
    pub batches: BTreeMap<i64, Arc<Batch>>,
    /// Records before this offset were deleted once. A crash may restore some of them, differently on each replica.
    start: i64,
    /// The highest offset of any DeleteRecords request, including those handled by a deposed leader.
    pub deleted_to: i64,
    pub end: i64,
    /// Last sequence of each (producer, epoch).
    sequences: BTreeMap<(i64, i16), i32>,
}

/// The facts that decide whether an election may legitimately lose records.
struct Losses {
    /// Brokers that have just registered again after an unclean shutdown.
    restarted: BTreeSet<i32>,
    /// Brokers that have registered again since they lost their log, and have not copied it yet.
    without_log: BTreeSet<i32>,
    /// Brokers whose log was recreated for an existing partition and has not caught up.
    recreated: BTreeSet<i32>,
    /// Whether the topic allows unclean elections.
    are_allowed: bool,
    /// Whether a broker that restarts uncleanly loses its eligibility to lead (KIP-966).
    is_elr_on: bool,
    /// Whether the leader may have lost writes, as in a power failure, since its log was last checked.
    is_torn: bool,
    /// Whether some replica is known to be intact, so that no loss is acceptable (see `damage`).
    has_intact_copy: bool,
    /// The last leader epoch with records, and the end, of each log for which they are known.
    logs: BTreeMap<i32, (Option<i32>, i64)>,
}

/// Returns the brokers that have registered again since losing their log of a partition, and have not replicated it
/// yet.
fn without_log(
    machines: &mut [Machine],
    key: Key,
    before: &PartitionRegistration,
    after: &PartitionRegistration,
    image: &MetadataImage,
) -> BTreeSet<i32> {
    let were = eligible(before);
    let is_led_well = after.leader != NO_LEADER && after.leader_recovery_state == LeaderRecoveryState::Recovered;
    let is_without_log = |id: &i32| {
        let machine = &mut machines[*id as usize - 1];
        let life = image.broker(*id).and_then(|broker| machine.lives.get(&broker.incarnation_id));
        let lost_in = machine.lost.get(&key);
        let is_lost = lost_in.is_some_and(|lost_in| life.is_some_and(|life| life.number > *lost_in));
        let has_caught_up = is_led_well && after.isr.contains(id) && !were.contains(id);
        if has_caught_up {
            machine.recreated.remove(&key);
        }
        if has_caught_up && is_lost {
            machine.lost.remove(&key);
        }
        is_lost && !has_caught_up
    };
    after.replicas.iter().copied().filter(is_without_log).collect()
}

/// Whether a machine has no records of a partition. Reads a copy of the disk, so that the check cannot change the run.
fn is_log_empty(machine: &Machine, topic: &str, index: i32) -> bool {
    match machine.disk.fork().read_dir(&dir_of(&(topic.to_owned(), index))) {
        Ok(entries) => entries.iter().all(|entry| entry.len == 0 || !entry.name.contains(".log")),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// The replicas that can become leader without data loss.
fn eligible(registration: &PartitionRegistration) -> BTreeSet<i32> {
    registration.isr.iter().chain(&registration.elr).copied().collect()
}

impl Truth {
    pub(super) fn metadata_end(&self) -> i64 {
        self.metadata_end
    }

    /// Partitions that a broker has a replica of.
    pub(super) fn held_by(&self, id: i32) -> Vec<Key> {
        let held = self.partitions.iter().filter(|(_, known)| known.registration.replicas.contains(&id));
        held.map(|(key, _)| *key).collect()
    }

    /// Returns the offset up to which records can be deleted without losing producer state that a retry or an in-flight
    /// request still needs.
    pub(super) fn deletable(&self, key: Key, is_needed: impl Fn(&Batch) -> bool) -> i64 {
        let Some(committed) = self.partitions.get(&key) else { return 0 };
        committed.batches.values().find(|batch| is_needed(batch)).map_or(committed.end, |batch| batch.base)
    }

    /// The latest committed metadata.
    pub(super) fn image(&self) -> &MetadataImage {
        self.replayed.loader.image()
    }

    /// Checks that a node's metadata image equals a replay of the log.
    pub(super) fn check_image(&self, id: i32, image: &MetadataImage) -> Run {
        let known = self.images.get(&image.last_offset());
        ensure!(known == Some(image), "metadata of {id} at {} is not what the log gives", image.last_offset());
        Ok(())
    }

    /// Records the quorum leader of a term, and checks that the term has no other leader.
    pub(super) fn leads_quorum(&mut self, id: i32, term: u64) -> Run {
        let leader = *self.controllers.entry(term).or_insert(id);
        ensure!(leader == id, "controllers {leader} and {id} both lead term {term}");
        Ok(())
    }
}

impl Committed {
    fn new(topic: String, is_compacted: bool, registration: Arc<PartitionRegistration>, now: u64) -> Committed {
        Committed {
            topic,
            elected: BTreeMap::from([(registration.leader_epoch, registration.leader)]),
            first_epoch: registration.leader_epoch,
            complete: eligible(&registration),
            responsible: eligible(&registration),
            orphaned_by: BTreeSet::new(),
            spared: BTreeSet::new(),
            short_leader: None,
            registration,
            since: now,
            history: 0,
            has_lost: false,
            is_compacted,
            begins_after: None,
            start: 0,
            deleted_to: 0,
            batches: BTreeMap::new(),
            end: 0,
            sequences: BTreeMap::new(),
        }
    }

    /// Advances to the newly committed metadata. Returns true if a leader was elected that may be missing records.
    fn change(&mut self, after: Arc<PartitionRegistration>, losses: &Losses, min_isr: usize, now: u64) -> Run<bool> {
        let before = std::mem::replace(&mut self.registration, after.clone());
        self.responsible.extend(&after.isr);
        let is_new_epoch = after.leader_epoch != before.leader_epoch;
        if is_new_epoch {
            ensure!(after.leader_epoch > before.leader_epoch, "the leader epoch of {} goes back", self.topic);
            self.elected.insert(after.leader_epoch, after.leader);
            self.since = now;
        }
        let Losses { restarted, without_log, recreated, are_allowed, is_elr_on, is_torn, has_intact_copy, logs } =
            losses;
        if *has_intact_copy {
            return Ok(false);
        }
        let (were, are) = (eligible(&before), eligible(&after));
        let is_elected = is_new_epoch && after.leader != NO_LEADER;
        let is_unclean = is_elected
            && after.leader_recovery_state == LeaderRecoveryState::Recovering
            && (!were.contains(&after.leader) || restarted.contains(&after.leader));
        // Cancelling a reassignment while only its new replicas are in sync puts the preferred replica into the ISR,
        // which amounts to an unclean election.
        let is_reverted = *are_allowed
            && before.is_reassigning()
            && !after.is_reassigning()
            && after.isr.iter().any(|id| !before.isr.contains(id) && !before.adding_replicas.contains(id));
        // Without an ELR, the ISR names the replica to wait for. If its log is lost, another replica takes its place.
        let is_handed_over = after.leader == NO_LEADER
            && after.leader_recovery_state == LeaderRecoveryState::Recovering
            && !are.is_subset(&were);
        let is_unclean = is_unclean || is_reverted || is_handed_over;
        if !are_allowed {
            // A replica that may hold the only copy of a record stays eligible until it has restarted uncleanly
            // (KIP-966) or lost its log.
            let has_all = |id: &i32| ![restarted, without_log, recreated].iter().any(|losses| losses.contains(id));
            // Without an ELR, the ISR holds a placeholder while logs are compared. That replica may be missing records.
            let was_in_doubt = !before.has_leader()
                && !before.isr.is_empty()
                && before.leader_recovery_state == LeaderRecoveryState::Recovering;
            // If a follower rejects a leader that is missing committed records, all logs are compared.
            let is_rejected = self.short_leader == Some(before.leader)
                && !after.has_leader()
                && before.leader_recovery_state == LeaderRecoveryState::Recovered
                && after.leader_recovery_state == LeaderRecoveryState::Recovering;
            let must_stay = |id: &&i32| after.replicas.contains(id) && has_all(id) && !was_in_doubt && !is_rejected;
            let mut gone = were.difference(&are).filter(must_stay);
            let is_enough = after.isr.len() >= min_isr;
            ensure!(
                (is_enough || !is_elr_on) && !is_unclean || gone.next().is_none(),
                "not everybody stays eligible to lead {}: {before:?} became {after:?}",
                self.topic
            );
            // A replica that is being added may have only some of the records.
            let has_log = |id: &&i32| !without_log.contains(id) && !after.adding_replicas.contains(id);
            // A replica that lost its log may since have caught up with the others.
            let has_more = |id: &&i32| logs.get(id).zip(logs.get(&after.leader)).is_none_or(|(other, own)| other > own);
            let better = after.replicas.iter().filter(has_log).find(has_more);
            let better = better.filter(|_| is_elected && without_log.contains(&after.leader));
            // Once the last ISR members have lost their logs, the first available replica leads. The other logs are not
            // compared.
            let last: BTreeSet<i32> = were.iter().chain(&before.last_known_elr).copied().collect();
            if !last.is_empty() && last.iter().all(|id| without_log.contains(id) || recreated.contains(id)) {
                self.orphaned_by.extend(last);
            }
            let is_orphan = self.orphaned_by.iter().any(|id| *id != after.leader);
            let better = better.filter(|_| !is_orphan);
            ensure!(
                better.is_none(),
                "{} has lost its log of {} and leads, {better:?} has one: {before:?} became {after:?}",
                after.leader,
                self.topic
            );
        }
        // Without ELR, the last ISR member is elected even if it lost records in a power failure. This also applies if
        // ELR was enabled after its restart.
        let is_unclean = is_unclean || is_elected && *is_torn && (!is_elr_on || self.spared.contains(&after.leader));
        if is_elected {
            self.orphaned_by.clear();
            self.spared.clear();
            self.short_leader = None;
        }
        if is_unclean {
            self.begins_after.get_or_insert(self.history);
            self.history += 1;
            self.complete.retain(|id| *id == after.leader);
        } else if self.begins_after.is_none() {
            if after.leader != NO_LEADER {
                self.complete.clear();
            }
            self.complete.extend(are);
        }
        Ok(is_unclean)
    }

    /// An unclean leader has these batches, from `start` to `end`. The committed records are truncated where the two
    /// diverge. The leader's later records count as committed, because no replica joins the ISR without them.
    fn begin(&mut self, id: i32, held: Vec<Batch>, start: i64, end: i64, before: Option<u32>) -> Run {
        let began_after = self.begins_after.take();
        if began_after == before {
            let deleted_to = self.start.max(self.deleted_to);
            ensure!(start <= deleted_to, "{id} has lost the first records of {}: it begins at {start}", self.topic);
            ensure!(
                end >= self.end || !self.complete.contains(&id),
                "{id} had everything of {} up to {}, was killed, and leads up to {end}",
                self.topic,
                self.end
            );
        }
        let is_same = |batch: &Batch| batch.last < self.start || self.has(batch);
        let parted_at = held.iter().find(|batch| !is_same(batch)).map_or(end, |batch| batch.base);
        let lost = self.batches.split_off(&parted_at);
        self.has_lost |= !lost.is_empty();
        self.short_leader = (!lost.is_empty()).then_some(id);
        // A log that restarted inside another replica's batch has different batch boundaries, so batches that the new
        // leader does not have are dropped.
        self.batches.retain(|base, batch| {
            self.is_compacted || batch.last < start || held.iter().any(|held| held.base == *base)
        });
        self.start = self.start.min(end).max(start);
        self.end = parted_at;
        // Batches below the log start offset may come from another leader, so their sequences are ignored.
        let idempotent = self.batches.values().filter(|batch| batch.producer_id >= 0 && batch.last >= self.start);
        self.sequences = idempotent.map(|b| ((b.producer_id, b.producer_epoch), b.last_seq)).collect();
        for batch in held.into_iter().filter(|batch| batch.base >= parted_at) {
            // Logs cannot diverge within one leader epoch.
            let is_known = lost.get(&batch.base).is_some_and(|known| known.epoch == batch.epoch);
            ensure!(!is_known, "{id} has another log of {} below {} in epoch {}", self.topic, batch.base, batch.epoch);
            self.commit(batch)?;
        }
        self.end = end;
        self.complete = BTreeSet::from([id]);
        Ok(())
    }

    /// Adds a batch that a leader's high watermark has passed, and checks it against the earlier ones.
    fn commit(&mut self, batch: Batch) -> Run {
        if batch.last < self.start {
            return Ok(());
        }
        if let Some(known) = self.batches.get(&batch.base) {
            ensure!(
                self.has(&batch),
                "{} has two batches at {}: of epoch {}, and of epoch {}",
                self.topic,
                batch.base,
                known.epoch,
                batch.epoch
            );
            return Ok(());
        }
        ensure!(
            batch.base >= self.end || self.batches.is_empty(),
            "{} has a batch at {}, where something else was committed",
            self.topic,
            batch.base
        );
        // Transactional batches are checked by the ledger instead.
        if batch.producer_id >= 0 && !batch.is_transactional {
            let name = (batch.producer_id, batch.producer_epoch);
            if let Some(last) = self.sequences.insert(name, batch.last_seq) {
                // There may be a gap: a log whose start has moved on forgets producers, and accepts any first sequence
                // from them.
                // A restored log accepts any first sequence too, because clients reset theirs for a new topic id. A delayed
                // batch can then follow a later one, but must not be a duplicate.
                let is_first = || {
                    let is_own = |it: &&Arc<Batch>| (it.producer_id, it.producer_epoch) == name;
                    self.batches.values().rfind(is_own).is_some_and(|it| it.epoch < self.first_epoch)
                };
                let is_new = || self.batches.values().all(|it| it.key != batch.key);
                ensure!(
                    batch.first_seq > last || is_first() && is_new(),
                    "{name:?} has sequence {} at {} of {} after {last}",
                    batch.first_seq,
                    batch.base,
                    self.topic
                );
            }
        }
        self.responsible = eligible(&self.registration);
        self.end = batch.last + 1;
        self.batches.insert(batch.base, Arc::new(batch));
        Ok(())
    }

    pub(super) fn has(&self, batch: &Batch) -> bool {
        self.batches
            .get(&batch.base)
            .is_some_and(|known| known.bytes == batch.bytes || self.is_compacted && batch.is_compacted_from(known))
    }

    /// Checks that a batch which a replica treats as committed matches the model.
    pub(super) fn check(&self, id: i32, batch: &Batch) -> Run {
        if batch.last < self.start {
            return Ok(());
        }
        let known = self.batches.get(&batch.base);
        ensure!(
            self.has(batch),
            "{id} has a batch of epoch {} at {} of {}, committed was {:?}",
            batch.epoch,
            batch.base,
            self.topic,
            known.map(|known| known.epoch)
        );
        Ok(())
    }
}

impl World {
    // ---- metadata ----

    /// Records a metadata batch that a voter has committed, and checks that all voters agree on it.
    pub(super) fn metadata_committed(&mut self, id: i32, base_offset: i64, bytes: &Bytes) -> Run {
        let truth = &mut self.truth;
        if let Some(known) = truth.metadata.get(&base_offset) {
            ensure!(known == bytes, "controller {id} has committed something else at {base_offset}");
            return Ok(());
        }
        ensure!(
            base_offset == truth.metadata_end,
            "controller {id} has committed {base_offset} after {}",
            truth.metadata_end
        );
        let (batch, _) = batches::decode_batch(bytes).map_err(|error| Stop::Violation(error.to_string()))?;
        truth.replayed.batch(&batch).map_err(|error| Stop::Violation(error.to_string()))?;
        truth.metadata_end = batch.last_offset + 1;
        truth.metadata.insert(base_offset, bytes.clone());
        truth.images.insert(batch.last_offset, truth.replayed.loader.image().clone());
        match truth.replayed.loader.publish() {
            Some((image, changes)) => self.agreed(&image, &changes),
            None => Ok(()),
        }
    }

    /// Updates the partition models from newly committed metadata.
    fn agreed(&mut self, image: &MetadataImage, changes: &Changes) -> Run {
        let mut restarted = BTreeSet::new();
        for id in &changes.brokers {
            let Some(broker) = image.broker(*id) else { continue };
            let before = self.truth.lives.insert(*id, broker.epoch);
            if before != Some(broker.epoch) {
                let life = self.machine(*id).lives.get(&broker.incarnation_id);
                restarted.extend(
                    before.filter(|before| life.is_none_or(|life| life.previous_epoch != *before)).map(|_| *id),
                );
            } else if broker.fenced && self.machine(*id).process.as_ref().is_some_and(|p| p.epoch == broker.epoch) {
                self.saw("broker fenced alive");
            }
        }
        if !image.is_elr_enabled() {
            self.truth.partitions.values_mut().for_each(|known| known.spared.extend(&restarted));
        }
        for (id, topic) in &changes.topics_deleted {
            for (index, partition) in topic.partitions.iter() {
                if let Some(committed) = self.truth.partitions.remove(&(*id, *index)) {
                    self.note_deleted((*id, *index), committed, image);
                }
                self.truth.let_go.extend(partition.replicas.iter().map(|replica| (*replica, (*id, *index))));
            }
        }
        self.check_erasures(image)?;
        let now = self.now;
        for key in changes.partitions.keys() {
            let (Some(topic), Some(after)) = (image.topic_by_id(key.0), image.partition(key.0, key.1)) else {
                continue;
            };
            // A replica may be elected for the log that it has reported, just after its process has ended.
            let reported = |id: i32| self.truth.log_ends.get(&(id, *key)).copied().filter(|_| id == after.leader);
            // Any other log that is not open may be longer than a leader's lost one, unless it is empty.
            let is_lost = self.machines.iter().any(|it| it.id == after.leader && it.lost.contains_key(key));
            let is_empty = |id: i32| is_log_empty(&self.machines[id as usize - 1], &topic.name, key.1);
            let closed = |id: i32| reported(id).or_else(|| (is_lost && is_empty(id)).then_some((None, 0)));
            let log_of = |id: &i32| Some((*id, self.last_of(*id, *key).or_else(|| closed(*id))?));
            let logs = after.replicas.iter().filter_map(log_of).collect();
            let Some(known) = self.truth.partitions.get_mut(key) else {
                let new = self.new_model(*key, &topic.name, after, image);
                self.truth.partitions.insert(*key, new);
                continue;
            };
            let gone = known.registration.replicas.iter().filter(|id| !after.replicas.contains(id));
            self.truth.let_go.extend(gone.map(|id| (*id, *key)));
            let factor = topic.partition(0).map_or(1, |partition| partition.replicas.len());
            let min_isr = min_isr(image, &topic.name).min(factor);
            let is_reported =
                image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported());
            let without_log = without_log(&mut self.machines, *key, &known.registration, after, image);
            let losses = Losses {
                restarted: restarted.clone(),
                // With an old `metadata.version` a broker cannot report a lost log, and stays eligible, as in Kafka.
                without_log: if is_reported { without_log } else { BTreeSet::new() },
                recreated: self.machines.iter().filter(|m| m.recreated.contains(key)).map(|m| m.id).collect(),
                are_allowed: TOPICS.iter().any(|known| known.name == &*topic.name && known.may_be_unclean),
                has_intact_copy: matches!(self.load, Load::Damage | Load::Healthy),
                logs,
                is_elr_on: image.is_elr_enabled(),
                is_torn: self
                    .machines
                    .get(after.leader as usize - 1)
                    .is_some_and(|leader| leader.histories.get(key) != Some(&known.history)),
            };
            let before = known.registration.clone();
            let is_unclean = known.change(after.clone(), &losses, min_isr, now)?;
            self.check_joined(*key, &before)?;
            self.note_isr_change(*key, &before, after);
            if is_unclean {
                if let Some(leader) = self.machines.get_mut(after.leader as usize - 1) {
                    // Its log now defines the partition's contents.
                    leader.lost.remove(key);
                }
                self.saw("unclean election");
            }
            self.note(0, || {
                let PartitionRegistration { leader, leader_epoch, isr, elr, replicas, .. } = &**after;
                let how = if is_unclean { "uncleanly " } else { "" };
                format!(
                    "{}: {leader} {how}leads epoch {leader_epoch}, isr {isr:?} elr {elr:?} of {replicas:?}",
                    topic.name
                )
            });
        }
        Ok(())
    }

    // ---- partitions ----

    /// Checks that a metadata record has removed the replica whose records are about to be deleted.
    pub(super) fn may_delete(&mut self, id: i32, key: Key) -> Run {
        let is_reported = self.truth.let_go.contains(&(id, key));
        ensure!(is_reported, "{id} deletes the records of {key:?}, and no record of the metadata says so");
        Ok(())
    }

    /// Checks that no broker has mistaken the quorum for a different one.
    pub(super) fn check_metadata_kept(&self) -> Run {
        for Machine { id, disk, .. } in &self.machines {
            for entry in disk.read_dir(Path::new(LOG_DIR))? {
                let is_aside = entry.name.starts_with(CLUSTER_METADATA_TOPIC) && entry.name.ends_with("-stray");
                ensure!(!is_aside, "{id} has set its metadata aside");
            }
        }
        Ok(())
    }

    /// Returns the machine, topic and last segment of every log on disk, including logs that were set aside.
    pub(super) fn records_on_disks(&self) -> Run<Vec<(i32, String, Vec<u8>)>> {
        let mut found = Vec::new();
        for Machine { id, disk, .. } in &self.machines {
            for entry in disk.read_dir(Path::new(LOG_DIR))? {
                let Some(name) = parse_dir_name(&entry.name).filter(|name| name.kind != DirKind::Delete) else {
                    continue;
                };
                let dir = Path::new(LOG_DIR).join(&entry.name);
                let last =
                    disk.read_dir(&dir)?.into_iter().map(|file| file.name).filter(|file| file.ends_with(".log")).max();
                if let Some(last) = last.filter(|_| name.topic != CLUSTER_METADATA_TOPIC) {
                    found.push((*id, name.topic, disk.read(&dir.join(last))?));
                }
            }
        }
        Ok(found)
    }
}
