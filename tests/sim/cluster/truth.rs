//! A reference model of the cluster's committed state, and the invariants that are checked after every event.
//!
//! For metadata, the model replays the batches that voters have committed. For a partition, it holds the records below
//! some leader's high watermark. Only an *unclean* election may change these: it truncates them to what the new leader
//! has, and begins a new history of the partition. A replica is compared with the new history once it has reconciled
//! with that leader.
//!
//! Such an election needs a justification (an "excuse"): the topic allows it, or every eligible replica has restarted
//! uncleanly or lost its log. Even then, a replica without a log must not lead while another has one, and a leader that
//! was merely killed must have every record.

use super::machine::{LOG_DIR, Machine};
use super::network::Key;
use super::replicas::min_isr;
use super::world::World;
use super::{Load, Run, Stop, TOPICS, ensure};
use crate::model::{Batch, read_batches};
use crate::node::dir_of;
use bytes::Bytes;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_base::storage::Storage;
use ottla_controller::ControllerCore;
use ottla_controller::raft::batches;
use ottla_controller::raft::recovery::Replayed;
use ottla_metadata::{Changes, LeaderRecoveryState, MetadataImage, NO_LEADER, PartitionRegistration};
use ottla_storage::log::AppendInfo;
use ottla_storage::log_dirs::names::{DirKind, parse_dir_name};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// In a healthy cluster, a broker that is shutting down learns of the new leaders within this time.
const NEWS_MS: u64 = 250;

/// The reference model of the committed metadata and records.
#[derive(Debug, Default)]
pub struct Truth {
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
}

/// The committed state of one partition.
#[derive(Debug)]
pub struct Committed {
    pub topic: String,
    pub registration: Arc<PartitionRegistration>,
    /// Leaders by leader epoch.
    elected: BTreeMap<i32, i32>,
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
    whole: BTreeSet<i32>,
    /// Replicas that were in the ISR or the ELR when the last batch was committed, or have joined since.
    pub answerable: BTreeSet<i32>,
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
    made_anew: BTreeSet<i32>,
    /// Whether the topic allows unclean elections.
    are_allowed: bool,
    /// Whether a broker that restarts uncleanly loses its eligibility to lead (KIP-966).
    is_elr_on: bool,
    /// Whether the leader may have lost writes, as in a power failure, since its log was last checked.
    is_torn: bool,
    /// Whether some replica is known to be intact, so that no loss is acceptable (see `damage`).
    has_whole_copy: bool,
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
            machine.anew.remove(&key);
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
    pub fn metadata_end(&self) -> i64 {
        self.metadata_end
    }

    /// Partitions that a broker has a replica of.
    pub fn held_by(&self, id: i32) -> Vec<Key> {
        let held = self.partitions.iter().filter(|(_, known)| known.registration.replicas.contains(&id));
        held.map(|(key, _)| *key).collect()
    }

    /// Returns the offset up to which records can be deleted without losing producer state that a retry or an in-flight
    /// request still needs.
    pub fn deletable(&self, key: Key, is_needed: impl Fn(&Batch) -> bool) -> i64 {
        let Some(committed) = self.partitions.get(&key) else { return 0 };
        committed.batches.values().find(|batch| is_needed(batch)).map_or(committed.end, |batch| batch.base)
    }

    /// The latest committed metadata.
    pub fn image(&self) -> &MetadataImage {
        self.replayed.loader.image()
    }

    /// Checks that a node's metadata image equals a replay of the log.
    pub fn check_image(&self, id: i32, image: &MetadataImage) -> Run {
        let known = self.images.get(&image.last_offset());
        ensure!(known == Some(image), "metadata of {id} at {} is not what the log gives", image.last_offset());
        Ok(())
    }

    /// Records the quorum leader of a term, and checks that the term has no other leader.
    pub fn leads_quorum(&mut self, id: i32, term: u64) -> Run {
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
            whole: eligible(&registration),
            answerable: eligible(&registration),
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
        self.answerable.extend(&after.isr);
        let is_new_epoch = after.leader_epoch != before.leader_epoch;
        if is_new_epoch {
            ensure!(after.leader_epoch > before.leader_epoch, "the leader epoch of {} goes back", self.topic);
            self.elected.insert(after.leader_epoch, after.leader);
            self.since = now;
        }
        let Losses { restarted, without_log, made_anew, are_allowed, is_elr_on, is_torn, has_whole_copy, logs } =
            losses;
        if *has_whole_copy {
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
            let has_all = |id: &i32| ![restarted, without_log, made_anew].iter().any(|losses| losses.contains(id));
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
            if !last.is_empty() && last.iter().all(|id| without_log.contains(id) || made_anew.contains(id)) {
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
            self.whole.retain(|id| *id == after.leader);
        } else if self.begins_after.is_none() {
            if after.leader != NO_LEADER {
                self.whole.clear();
            }
            self.whole.extend(are);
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
                end >= self.end || !self.whole.contains(&id),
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
        self.whole = BTreeSet::from([id]);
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
                ensure!(
                    batch.first_seq > last,
                    "{name:?} has sequence {} at {} of {} after {last}",
                    batch.first_seq,
                    batch.base,
                    self.topic
                );
            }
        }
        self.answerable = eligible(&self.registration);
        self.end = batch.last + 1;
        self.batches.insert(batch.base, Arc::new(batch));
        Ok(())
    }

    pub fn has(&self, batch: &Batch) -> bool {
        self.batches
            .get(&batch.base)
            .is_some_and(|known| known.bytes == batch.bytes || self.is_compacted && batch.is_compacted_from(known))
    }

    /// Checks that a batch which a replica treats as committed matches the model.
    pub fn check(&self, id: i32, batch: &Batch) -> Run {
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
    pub fn metadata_committed(&mut self, id: i32, base_offset: i64, bytes: &Bytes) -> Run {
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
                self.truth.partitions.remove(&(*id, *index));
                self.truth.let_go.extend(partition.replicas.iter().map(|replica| (*replica, (*id, *index))));
            }
        }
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
                let new = Committed::new(topic.name.to_string(), self.is_compacted(&topic.name), after.clone(), now);
                self.truth.partitions.insert(*key, new);
                continue;
            };
            let gone = known.registration.replicas.iter().filter(|id| !after.replicas.contains(id));
            self.truth.let_go.extend(gone.map(|id| (*id, *key)));
            let factor = topic.partition(0).map_or(1, |partition| partition.replicas.len());
            let min_isr = min_isr(image, &topic.name).min(factor);
            let is_told = image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported());
            let without_log = without_log(&mut self.machines, *key, &known.registration, after, image);
            let losses = Losses {
                restarted: restarted.clone(),
                // With an old `metadata.version` a broker cannot report a lost log, and stays eligible, as in Kafka.
                without_log: if is_told { without_log } else { BTreeSet::new() },
                made_anew: self.machines.iter().filter(|m| m.anew.contains(key)).map(|m| m.id).collect(),
                are_allowed: TOPICS.iter().any(|known| known.name == &*topic.name && known.may_be_unclean),
                has_whole_copy: matches!(self.load, Load::Damage | Load::Healthy),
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
    pub fn may_delete(&mut self, id: i32, key: Key) -> Run {
        let is_told = self.truth.let_go.contains(&(id, key));
        ensure!(is_told, "{id} deletes the records of {key:?}, and no record of the metadata says so");
        Ok(())
    }

    /// Checks that no broker has mistaken the quorum for a different one.
    pub fn check_metadata_kept(&self) -> Run {
        for Machine { id, disk, .. } in &self.machines {
            for entry in disk.read_dir(Path::new(LOG_DIR))? {
                let is_aside = entry.name.starts_with(CLUSTER_METADATA_TOPIC) && entry.name.ends_with("-stray");
                ensure!(!is_aside, "{id} has set its metadata aside");
            }
        }
        Ok(())
    }

    /// Returns the machine, topic and last segment of every log on disk, including logs that were set aside.
    pub fn records_on_disks(&self) -> Run<Vec<(i32, String, Vec<u8>)>> {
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

    fn history_of(&self, id: i32, key: Key) -> Option<u32> {
        self.machines[id as usize - 1].histories.get(&key).copied()
    }

    /// Checks a replica's invariants after every change, and adds newly committed batches to the model.
    pub fn check_replica(&mut self, id: i32, key: Key) -> Run {
        let _unhindered = self.machine(id).unhindered();
        let history = self.history_of(id, key);
        let is_harmed = self.damage.is_harmed(id, key);
        let log_end = self.last_of(id, key);
        self.truth.log_ends.extend(log_end.map(|log_end| ((id, key), log_end)));
        let World { machines, truth, now, recovered_since, load, .. } = self;
        let mut disks: Vec<_> =
            machines.iter().filter(|_| is_harmed).map(|it| (it.id != id, it.disk.clone())).collect();
        disks.sort_by_key(|(is_other, _)| *is_other);
        let Machine { process: Some(process), .. } = &mut machines[id as usize - 1] else { return Ok(()) };
        let is_leaving = process.is_leaving();
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let view = replica.partition.view();
        let (start, end, mark) = (view.log.log_start_offset, view.log.log_end_offset, view.log.high_watermark);
        let name = &replica.name.0;
        ensure!(start <= mark && mark <= end, "{id}: high watermark {mark} of {name} is not in {start}..{end}");
        let seen = std::mem::replace(&mut replica.seen, (view.leader_epoch, mark));
        ensure!(
            seen.0 != view.leader_epoch || seen.1 <= mark || is_harmed && !view.is_leader,
            "{id}: the high watermark of {name} goes back from {} to {mark} in epoch {}",
            seen.1,
            seen.0
        );
        let Some(committed) = truth.partitions.get_mut(&key) else { return Ok(()) };
        ensure!(
            !view.is_leader
                || !is_leaving
                || view.leader_epoch >= committed.registration.leader_epoch
                || committed.since.max(*recovered_since) + NEWS_MS >= *now,
            "{id}, which is to stop, still leads {name} in epoch {}, {} was elected {} ms ago",
            view.leader_epoch,
            committed.registration.leader,
            *now - committed.since
        );
        ensure!(
            *load != Load::Damage || start <= committed.deleted_to,
            "{id} begins {name} at {start}, and records were deleted only below {}",
            committed.deleted_to
        );
        if process.epoch < 0 || history != Some(committed.history) {
            return Ok(());
        }
        if view.is_leader {
            committed.start = committed.start.max(start);
        }
        if mark <= replica.compared {
            return Ok(());
        }
        let batches = match (is_harmed, view.is_leader) {
            (false, _) => read_batches(&view.log, replica.compared.max(start), mark, 1 << 20)?,
            (true, true) => committed.newly_committed_batches(disks.iter().map(|(_, disk)| disk), &view.log, mark)?,
            (true, false) => Vec::new(),
        };
        for batch in batches {
            if view.is_leader { committed.commit(batch)? } else { committed.check(id, &batch)? }
        }
        replica.compared = mark;
        if view.is_leader { self.check_eligible(id, key, view.leader_epoch, mark) } else { Ok(()) }
    }

    /// Returns a broker's end offset of a partition, if its current incarnation is the registered one.
    fn end_of(&self, id: i32, key: Key) -> Option<i64> {
        let process = self.machines[id as usize - 1].process.as_ref()?;
        let life = self.truth.image().broker(id).map(|broker| broker.epoch);
        let replica = process.replicas.get(&key).filter(|_| life == Some(process.epoch))?;
        Some(replica.partition.log().log_end_offset())
    }

    /// The leader epoch of the last record that a running broker has of a partition, and where its log ends.
    fn last_of(&self, id: i32, key: Key) -> Option<(Option<i32>, i64)> {
        let log = self.machines[id as usize - 1].process.as_ref()?.replicas.get(&key)?.partition.log();
        Some((log.epochs().epoch_for_offset(log.log_end_offset() - 1), log.log_end_offset()))
    }

    /// Checks that a replica that joins the ISR has every committed record.
    fn check_joined(&self, key: Key, before: &PartitionRegistration) -> Run {
        let Some(committed) = self.truth.partitions.get(&key) else { return Ok(()) };
        let after = &committed.registration;
        if after.leader_epoch != before.leader_epoch || committed.begins_after.is_some() {
            return Ok(());
        }
        for id in after.isr.iter().filter(|id| !before.isr.contains(id)) {
            ensure!(
                self.end_of(*id, key).is_none_or(|end| end >= committed.end),
                "{id} joins the in-sync replicas of {} with {:?} of {}: {after:?}",
                committed.topic,
                self.end_of(*id, key),
                committed.end
            );
        }
        Ok(())
    }

    /// Checks that the high watermark passes only records that every eligible leader has.
    fn check_eligible(&mut self, id: i32, key: Key, epoch: i32, mark: i64) -> Run {
        let Some(committed) = self.truth.partitions.get(&key) else { return Ok(()) };
        if committed.registration.leader_epoch != epoch {
            return Ok(());
        }
        for other in eligible(&committed.registration) {
            let Some(end) = self.end_of(other, key) else { continue };
            ensure!(
                end >= mark
                    || self.damage.is_harmed(other, key)
                    || self.history_of(other, key) != Some(committed.history),
                "{id}: the high watermark of {} is {mark}, {other} may lead next and ends at {end}: {:?}",
                committed.topic,
                committed.registration
            );
        }
        Ok(())
    }

    /// Checks that a replica which acts as leader was elected and has every committed record.
    pub fn check_leader(&mut self, id: i32, key: Key) -> Run {
        let _unhindered = self.machine(id).unhindered();
        let (is_harmed, is_unaware) = (self.damage.is_harmed(id, key), self.damage.is_unaware(id, key));
        if self.machine(id).replica(key).is_some_and(|replica| replica.partition.is_leader()) {
            self.note_leading(id, key);
        }
        let World { machines, truth, .. } = self;
        let machine = &mut machines[id as usize - 1];
        let Some(process) = &mut machine.process else { return Ok(()) };
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let view = replica.partition.view();
        let Some(committed) = truth.partitions.get_mut(&key) else { return Ok(()) };
        if !view.is_leader || process.epoch < 0 {
            return Ok(());
        }
        let elected = committed.elected.get(&view.leader_epoch);
        ensure!(elected == Some(&id), "{id} leads {} in epoch {} of {elected:?}", committed.topic, view.leader_epoch);
        if view.leader_epoch < committed.registration.leader_epoch {
            // This leader has already been replaced, so it may be missing newer records.
            return Ok(());
        }
        let before = machine.histories.insert(key, committed.history);
        if before != Some(committed.history) {
            replica.compared = 0;
        }
        let (start, end) = (view.log.log_start_offset, view.log.log_end_offset);
        if committed.begins_after.is_some() {
            let held = read_batches(&view.log, start, end, 1 << 20)?;
            committed.begin(id, held, start, end, before)?;
        }
        ensure!(
            end >= committed.end || is_unaware,
            "{id} leads {} in epoch {} up to {end}, committed is everything below {}",
            committed.topic,
            view.leader_epoch,
            committed.end
        );
        let first = if is_harmed { committed.end } else { replica.compared.max(start) };
        for batch in read_batches(&view.log, first, committed.end, 1 << 20)? {
            committed.check(id, &batch)?;
        }
        self.check_replica(id, key)
    }

    /// Checks an append that is acknowledged with acks=all.
    pub fn check_promise(&mut self, id: i32, key: Key, info: &AppendInfo, payload: u64) -> Run {
        let Some(committed) = self.truth.partitions.get(&key) else { return Ok(()) };
        if self.history_of(id, key) != Some(committed.history) {
            return Ok(());
        }
        // The original of a duplicate may have been deleted, and the model may have another leader's batch there.
        if info.duplicate && info.last_offset < committed.start {
            return Ok(());
        }
        let held = committed.batches.get(&info.first_offset);
        ensure!(
            held.is_some_and(|batch| batch.key == payload && batch.last == info.last_offset),
            "{id} acknowledges {}..={} of {} with acks=all, committed is {:?}",
            info.first_offset,
            info.last_offset,
            committed.topic,
            held.map(|batch| (batch.base, batch.last))
        );
        Ok(())
    }

    /// Checks that a follower's truncation to `offset` goes below its high watermark only after an unclean election or
    /// corruption.
    pub fn will_truncate(&mut self, id: i32, leader: i32, key: Key, offset: i64) -> Run {
        let history = self.history_of(id, key);
        let committed = self.truth.partitions.get(&key).map(|committed| committed.history);
        let is_harmed = self.damage.is_harmed(id, key);
        self.check_keeps_committed(id, leader, key, offset)?;
        let is_excused = self.excuses_truncation(id, leader, key, offset)?;
        let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { return Ok(()) };
        let mark = replica.partition.log().high_watermark();
        // The history of a deleted topic is forgotten, and with it an unclean election that explains the truncation.
        let may_differ = committed.is_none() || history != committed || is_excused;
        ensure!(
            offset >= mark || may_differ || is_harmed,
            "{id} truncates {} to {offset}, its high watermark is {mark}",
            replica.name.0
        );
        replica.compared = replica.compared.min(offset);
        if may_differ {
            replica.seen = (-1, 0);
        }
        Ok(())
    }

    /// Records that a follower's log no longer diverges from its leader's, and so belongs to the same history.
    pub fn shares_history(&mut self, id: i32, key: Key, history: Option<u32>) -> Run {
        if self.history_of(id, key) < history {
            self.machine(id).histories.extend(history.map(|history| (key, history)));
            if let Some(replica) = self.process(id)?.replicas.get_mut(&key) {
                replica.compared = 0;
            }
        }
        Ok(())
    }

    // ---- the end ----

    /// Reports what has not yet recovered after the faults ended.
    pub fn what_is_missing(&self) -> Option<String> {
        for machine in &self.machines {
            match &machine.process {
                _ if machine.paused_until > self.now => return Some(format!("{} is paused", machine.id)),
                None => return Some(format!("{} does not run", machine.id)),
                Some(process) if !process.serves() => return Some(format!("{} is not in service", machine.id)),
                Some(_) => {}
            }
        }
        if self.truth.partitions.len() < self.topics().count() || self.producers.is_empty() {
            return Some("there are no topics".into());
        }
        let is_active = |machine: &Machine| {
            machine.process.as_ref().and_then(|process| process.core.as_ref()).is_some_and(ControllerCore::is_active)
        };
        if !self.machines.iter().any(is_active) {
            return Some("nobody is the active controller".into());
        }
        for (key, committed) in &self.truth.partitions {
            let state = &committed.registration;
            if state.leader == NO_LEADER || state.isr.len() != state.replicas.len() || state.is_reassigning() {
                return Some(format!("{} is {state:?}", committed.topic));
            }
            for Machine { id, process, .. } in self.machines.iter().filter(|machine| machine.is_broker) {
                let known = process.as_ref().and_then(|process| process.image.partition(key.0, key.1));
                if known != Some(state) {
                    return Some(format!("{id} has not heard that {} is {state:?}", committed.topic));
                }
            }
        }
        if let Some(producer) = self.producers.iter().find(|producer| !producer.is_finished_after_faults()) {
            return Some(format!("a producer has no answers: {producer:?}"));
        }
        if self.has_transactions
            && let Some(what) = self.what_transactions_lack()
        {
            return Some(what);
        }
        if self.has_extra_faults && !self.group.is_finished_after_faults() {
            return Some(format!("the group cannot commit: {:?}", self.group));
        }
        for (key, committed) in &self.truth.partitions {
            for id in &committed.registration.replicas {
                let log = self.machines[*id as usize - 1].replica(*key).map(|replica| replica.partition.log());
                let marks = log.map(|log| (log.high_watermark(), log.log_end_offset()));
                if marks != Some((committed.end, committed.end)) {
                    return Some(format!("{} has {marks:?} of {} up to {}", id, committed.topic, committed.end));
                }
            }
        }
        self.what_is_damaged().or_else(|| self.what_is_undeleted())
    }

    /// Checks that all replicas have the same batches, leader epochs and producer state.
    pub fn compare_replicas(&mut self) -> Run {
        for (key, committed) in &self.truth.partitions {
            for id in &committed.registration.replicas {
                let machine = &mut self.machines[*id as usize - 1];
                let Some(replica) = machine.process.as_mut().and_then(|process| process.replicas.get_mut(key)) else {
                    continue;
                };
                let view = replica.partition.view();
                let (log, topic) = (replica.partition.log(), &committed.topic);
                let first = log.log_start_offset().max(committed.start);
                let held = read_batches(&view.log, first, log.log_end_offset(), 1 << 20)?;
                for batch in &held {
                    committed.check(*id, batch)?;
                    let epoch = log.epochs().epoch_for_offset(batch.base.max(first));
                    ensure!(epoch == Some(batch.epoch), "{id} has epoch {epoch:?} at {} of {topic}", batch.base);
                }
                let first = held.first().map_or(committed.end, |batch| batch.base);
                let expected = committed.batches.range(first..).count();
                ensure!(
                    held.len() == expected || committed.is_compacted,
                    "{id} has {} batches of {topic}, not {expected}",
                    held.len()
                );
                let last = held
                    .iter()
                    .filter(|batch| batch.producer_id >= 0 && !batch.is_transactional)
                    .map(|batch| (batch.producer_id, batch));
                for (producer, batch) in last.collect::<BTreeMap<_, _>>() {
                    let known = log.producer(producer).map(|state| (state.producer_epoch, state.last_seq()));
                    let last = (batch.producer_epoch, batch.last_seq);
                    ensure!(
                        known == Some(last),
                        "{id} knows {known:?} of producer {producer} of {topic}, not {last:?}"
                    );
                }
            }
        }
        self.saw("replicas compared");
        Ok(())
    }
}
