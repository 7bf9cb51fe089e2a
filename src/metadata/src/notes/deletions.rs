//! Deletion notes: what the metadata remembers of deleted topics, so that `ottla undelete` can bring them back.
//!
//! A note is the configuration of a resource of [`NoteKind::Deletion`], named by the deleted topic's id. Its keys are
//! described in docs/dev/formats.md. A value that cannot be parsed counts as absent.
//!
//! Invariants
//! - A note is written in the batch that removes its topic, so it is evidence of that deletion.
//! - Brokers and coordinators act on the [`Fate`] of an id, not on events, so it does not matter which records they
//!   have missed.

use crate::changes::Changes;
use crate::image::{ConfigResource, Configs, MetadataImage, TopicImage};
use crate::notes::NoteKind;
use crate::partition::{LeaderRecoveryState, PartitionRegistration};
use imbl::{OrdMap, OrdSet};
use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use ottla_config::keys;
use ottla_record::generated::metadata::ConfigRecord;
use serde::{Deserialize, Serialize};
use std::str::{FromStr, Split};
use std::sync::Arc;

const TOPIC_KEY: &str = "topic";
const CONFIG_PREFIX: &str = "config.";
const PARTITIONS_PREFIX: &str = "partitions.";
const OUTCOME_PREFIX: &str = "outcome.";
const READABLE_KEY: &str = "readable";

/// A value is continued under another key beyond this size, because a string in a record has at most 32,767 bytes.
const VALUE_BYTES_MAX: usize = 16_000;
/// The limit on the keys of one note, beyond which no more outcomes are stored.
const KEYS_MAX: usize = 10_000;
/// A transaction that began this long after a deletion is taken not to have written to the deleted topic. The time
/// covers differences between clocks, and brokers that learn of the deletion late. It can delay a coordinator of Kafka,
/// so it is well below a producer's timeouts.
const LATE_MS: i64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeletionState {
    /// Brokers keep the topic's logs.
    Kept,
    /// The topic has returned as [`Deletion::next_id`].
    Restored,
    /// The topic has expired or was purged.
    Erased,
}

/// The deletion of one topic. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    pub id: Uuid,
    pub name: String,
    /// The id of the topic if it is restored. It is chosen at the deletion, so that each step of a restore can be
    /// repeated.
    pub next_id: Uuid,
    pub state: DeletionState,
    pub deleted_ms: i64,
    pub expires_ms: i64,
    /// The principal, such as `User:alice`. Empty if it is not known.
    pub deleted_by: String,
}

/// What has become of the data that was stored under a topic id.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fate<'a> {
    /// The data belongs to this deleted topic, which has another id if it was restored and deleted again.
    Kept(&'a Deletion),
    /// The data belongs to this topic.
    Restored(&'a TopicImage),
    /// A record says that it must be deleted.
    Erased,
    /// The id has no note, or is that of an existing topic.
    Unknown,
}

/// A partition at the time of its deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedPartition {
    pub replicas: Vec<i32>,
    pub adding_replicas: Vec<i32>,
    pub removing_replicas: Vec<i32>,
    /// The replicas that were known to have all committed records.
    pub complete: Vec<i32>,
    pub leader: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
}

/// The marker that a coordinator would have written to a topic, had it not been deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub is_commit: bool,
    pub coordinator_epoch: i32,
    pub transaction_version: i16,
}

/// The parsed `topic` keys of all notes.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeletionIndex {
    by_id: OrdMap<Uuid, Arc<Deletion>>,
    by_next_id: OrdMap<Uuid, Uuid>,
    /// The name, the time of the deletion and the id of each note that is not erased.
    unerased: OrdSet<(String, i64, Uuid)>,
    value_bytes: usize,
}

impl DeletionIndex {
    /// Follows a change of one key from `before` to `after`.
    pub(crate) fn update(&mut self, resource: &ConfigResource, key: &str, before: Option<&str>, after: Option<&str>) {
        self.value_bytes = (self.value_bytes + after.map_or(0, str::len)).saturating_sub(before.map_or(0, str::len));
        let Some(id) = uuid_from_text(&resource.name).filter(|_| key == TOPIC_KEY) else { return };
        if let Some(old) = self.by_id.remove(&id) {
            self.by_next_id.remove(&old.next_id);
            self.unerased.remove(&(old.name.clone(), old.deleted_ms, id));
        }
        let Some(new) = after.and_then(|text| Deletion::parse(id, text)) else { return };
        self.by_next_id.insert(new.next_id, id);
        if new.state != DeletionState::Erased {
            self.unerased.insert((new.name.clone(), new.deleted_ms, id));
        }
        self.by_id.insert(id, Arc::new(new));
    }
}

impl Changes {
    /// Whether a deletion note was written, changed or removed.
    pub fn has_deletions(&self) -> bool {
        self.configs.iter().any(|resource| NoteKind::of(resource) == Some(NoteKind::Deletion))
    }
}

impl MetadataImage {
    pub fn fate(&self, id: Uuid) -> Fate<'_> {
        let Some(mut deletion) = self.deletion(id) else { return Fate::Unknown };
        // The bound only matters for notes that form a circle, which no controller writes.
        for _ in 0..self.deletions.by_id.len() {
            match deletion.state {
                DeletionState::Kept => return Fate::Kept(deletion),
                DeletionState::Erased => return Fate::Erased,
                DeletionState::Restored => {}
            }
            if let Some(topic) = self.topic_by_id(deletion.next_id) {
                return Fate::Restored(topic);
            }
            let Some(next) = self.deletion(deletion.next_id) else { return Fate::Erased };
            deletion = next;
        }
        Fate::Unknown
    }

    /// Returns the deletion of the topic with this id, in any state.
    pub fn deletion(&self, id: Uuid) -> Option<&Deletion> {
        self.deletions.by_id.get(&id).filter(|_| self.topic_by_id(id).is_none()).map(|deletion| &**deletion)
    }

    /// Returns the deletion whose [`Deletion::next_id`] is `next_id`, in any state.
    pub fn deletion_before(&self, next_id: Uuid) -> Option<&Deletion> {
        self.deletion(*self.deletions.by_next_id.get(&next_id)?)
    }

    /// Returns the deleted topics from which the topic with this id was restored, the latest first.
    pub fn predecessors(&self, id: Uuid) -> impl Iterator<Item = &Deletion> {
        let before = |id| self.deletion_before(id).filter(|deletion| deletion.state == DeletionState::Restored);
        std::iter::successors(before(id), move |deletion| before(deletion.id)).take(self.deletions.by_id.len())
    }

    /// Returns all deletions, by id.
    pub fn deletions(&self) -> impl Iterator<Item = &Deletion> {
        self.deletions.by_id.keys().filter_map(|id| self.deletion(*id))
    }

    /// Returns the size of the values of all deletion notes.
    pub fn deletion_note_bytes(&self) -> usize {
        self.deletions.value_bytes
    }

    pub fn deletion_note_count(&self) -> usize {
        self.deletions.by_id.len()
    }

    /// Whether any deleted topic is kept or restored.
    pub fn has_unerased_deletions(&self) -> bool {
        !self.deletions.unerased.is_empty()
    }

    /// Returns the kept and restored topics of this name that were deleted at or after `since_ms`, the oldest first.
    pub fn unerased_deletions(&self, name: &str, since_ms: i64) -> impl Iterator<Item = &Deletion> + use<'_> {
        let keys = || (name.to_owned(), since_ms, Uuid::nil())..=(name.to_owned(), i64::MAX, Uuid::max());
        // Most clusters have none, and this is asked for each partition of each transaction.
        let found = self.has_unerased_deletions().then(|| self.deletions.unerased.range(keys()));
        found.into_iter().flatten().filter_map(|(_, _, id)| self.deletion(*id))
    }

    /// Returns the topics that can be brought back, by name, and then by the time of their deletion.
    pub fn kept_topics(&self) -> impl Iterator<Item = &Deletion> {
        let unerased = self.deletions.unerased.iter().filter_map(|(_, _, id)| self.deletion(*id));
        unerased.filter(|deletion| deletion.state == DeletionState::Kept)
    }

    /// Returns the topics of this name that can be brought back, the oldest first.
    pub fn kept_topics_named(&self, name: &str) -> impl Iterator<Item = &Deletion> + use<'_> {
        self.unerased_deletions(name, i64::MIN).filter(|deletion| deletion.state == DeletionState::Kept)
    }

    /// Returns the ids of the kept topics for which a coordinator has to store the [`Outcome`] of a transaction that
    /// names `topic`.
    pub fn needs_outcome(&self, topic: &str, producer_id: i64, start_ms: i64) -> impl Iterator<Item = Uuid> + use<'_> {
        let recent = self.unerased_deletions(topic, start_ms.saturating_sub(LATE_MS));
        recent.map(|deletion| deletion.id).filter(move |id| self.accepts_outcome(*id, producer_id))
    }

    /// Whether a marker for `topic` may be meant for a kept topic of that name, and come from a coordinator that has
    /// not seen its deletion yet. If the new topic accepted it, that coordinator would store no outcome. This lasts as
    /// long as the producer's next transaction would store its own outcome instead.
    pub fn is_marker_early(&self, topic: &str, producer_id: i64, wall_ms: i64) -> bool {
        let recent = self.unerased_deletions(topic, wall_ms.saturating_sub(LATE_MS));
        // A deletion far in the future comes from a wrong clock, and would hold up transactions until that time.
        let mut recent = recent.take_while(|it| it.deleted_ms <= wall_ms.saturating_add(LATE_MS));
        recent.any(|deletion| self.accepts_outcome(deletion.id, producer_id))
    }

    /// Whether the note of the topic `id` would store an outcome of this producer. Once false, it stays so, and a later
    /// transaction's outcome cannot be taken for that of an earlier one.
    pub fn accepts_outcome(&self, id: Uuid, producer_id: i64) -> bool {
        self.deletion(id).is_some_and(|deletion| deletion.state == DeletionState::Kept)
            && self.configs(&Deletion::resource(id)).is_some_and(|keys| keys.len() < KEYS_MAX)
            && self.outcome(id, producer_id).is_none()
    }

    /// Returns how the first transaction of a producer ended after the deletion of the topic `id`.
    pub fn outcome(&self, id: Uuid, producer_id: i64) -> Option<Outcome> {
        Outcome::parse(self.config(&Deletion::resource(id), &format!("{OUTCOME_PREFIX}{producer_id}"))?)
    }

    /// Whether `principal` has deleted this kept topic, and was allowed to read it at that time.
    pub fn was_deleted_by_reader(&self, deletion: &Deletion, principal: &str) -> bool {
        deletion.deleted_by == principal && self.config(&Deletion::resource(deletion.id), READABLE_KEY).is_some()
    }

    /// Returns the settings that a kept topic had.
    pub fn deleted_configs(&self, id: Uuid) -> Configs {
        let settings = self.deletion_keys(id, CONFIG_PREFIX.to_owned());
        settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Whether a kept topic had tiered storage enabled.
    pub fn was_tiered(&self, id: Uuid) -> bool {
        let key = format!("{CONFIG_PREFIX}{}", keys::topic::REMOTE_STORAGE_ENABLE);
        self.config(&Deletion::resource(id), &key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Returns the partitions of a kept topic, in the order of their indexes.
    pub fn deleted_partitions(&self, id: Uuid) -> Option<Vec<DeletedPartition>> {
        let lines = self.deletion_keys(id, PARTITIONS_PREFIX.to_owned()).flat_map(|(_, part)| part.lines());
        lines.map(DeletedPartition::parse).collect::<Option<Vec<_>>>().filter(|partitions| !partitions.is_empty())
    }

    /// Returns the keys of a note that begin with `prefix`, without it, and their values.
    pub(super) fn deletion_keys(&self, id: Uuid, prefix: String) -> impl Iterator<Item = (&str, &str)> {
        let keys = self.configs(&Deletion::resource(id)).map(|keys| keys.range(prefix.clone()..));
        keys.into_iter().flatten().map_while(move |(key, value)| Some((key.strip_prefix(&prefix)?, value.as_str())))
    }
}

impl Deletion {
    pub fn resource(id: Uuid) -> ConfigResource {
        NoteKind::Deletion.resource(&uuid_to_text(id))
    }

    /// Returns the deletion that `record` writes, if any.
    pub fn of_record(record: &ConfigRecord) -> Option<Deletion> {
        let is_deletion = record.resource_type == NoteKind::Deletion as i8 && record.name == TOPIC_KEY;
        let text = record.value.as_deref().filter(|_| is_deletion)?;
        Deletion::parse(uuid_from_text(&record.resource_name)?, text)
    }

    /// Returns the key and the value that hold this deletion.
    pub fn entry(&self) -> (String, String) {
        let Deletion { name, deleted_ms, expires_ms, deleted_by, .. } = self;
        let state = match self.state {
            DeletionState::Kept => "kept",
            DeletionState::Restored => "restored",
            DeletionState::Erased => "erased",
        };
        let next_id = uuid_to_text(self.next_id);
        (TOPIC_KEY.to_owned(), format!("{state} {name} {next_id} {deleted_ms} {expires_ms} {deleted_by}"))
    }

    /// Returns the key and the value which say that [`Self::deleted_by`] was allowed to read the topic.
    pub fn readable_entry() -> (String, String) {
        (READABLE_KEY.to_owned(), true.to_string())
    }

    /// Returns the other keys and values of a kept topic's note.
    pub fn entries_of(topic: &TopicImage, configs: Option<&Configs>) -> Vec<(String, String)> {
        let mut parts: Vec<String> = Vec::new();
        for line in topic.partitions.values().map(|partition| DeletedPartition::of(partition).line()) {
            match parts.last_mut().filter(|part| part.len() < VALUE_BYTES_MAX) {
                Some(part) => part.push_str(&line),
                None => parts.push(line),
            }
        }
        let parts = parts.into_iter().enumerate().map(|(at, part)| (format!("{PARTITIONS_PREFIX}{at:05}"), part));
        let settings = configs.into_iter().flatten();
        parts.chain(settings.map(|(name, value)| (format!("{CONFIG_PREFIX}{name}"), value.clone()))).collect()
    }

    fn parse(id: Uuid, text: &str) -> Option<Deletion> {
        let mut words = text.splitn(6, ' ');
        Some(Deletion {
            id,
            state: match words.next()? {
                "kept" => DeletionState::Kept,
                "restored" => DeletionState::Restored,
                "erased" => DeletionState::Erased,
                _ => return None,
            },
            name: words.next()?.to_owned(),
            next_id: uuid_from_text(words.next()?)?,
            deleted_ms: words.next()?.parse().ok()?,
            expires_ms: words.next()?.parse().ok()?,
            deleted_by: words.next()?.to_owned(),
        })
    }
}

impl DeletedPartition {
    /// Returns the replicas that partition `index` gets if it is restored now. If none of its own is running, another
    /// broker replaces the first one, so that the partition can have a leader.
    pub fn next_replicas(&self, image: &MetadataImage, index: i32) -> Vec<i32> {
        let mut replicas = self.replicas.clone();
        if replicas.iter().all(|id| image.broker(*id).is_none_or(|broker| !broker.is_active())) {
            let running = Vec::from_iter(image.brokers().filter(|broker| broker.is_active()));
            let turn = (index.unsigned_abs() as usize).checked_rem(running.len());
            if let Some((first, turn)) = replicas.first_mut().zip(turn) {
                *first = running[turn].id;
            }
        }
        replicas
    }

    fn of(partition: &PartitionRegistration) -> DeletedPartition {
        // Without ELR, the ISR of a partition that waits for a comparison of logs only names a candidate.
        let is_isr_in_doubt =
            !partition.has_leader() && partition.leader_recovery_state == LeaderRecoveryState::Recovering;
        DeletedPartition {
            replicas: partition.replicas.clone(),
            adding_replicas: partition.adding_replicas.clone(),
            removing_replicas: partition.removing_replicas.clone(),
            complete: partition.isr.iter().filter(|_| !is_isr_in_doubt).chain(&partition.elr).copied().collect(),
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
        }
    }

    fn line(&self) -> String {
        let list = |ids: &Vec<i32>| Vec::from_iter(ids.iter().map(i32::to_string)).join(",");
        let lists = [&self.replicas, &self.adding_replicas, &self.removing_replicas, &self.complete].map(list);
        format!("{} {} {} {}\n", lists.join(" "), self.leader, self.leader_epoch, self.partition_epoch)
    }

    fn parse(line: &str) -> Option<DeletedPartition> {
        let list = |words: &mut Split<'_, char>| -> Option<Vec<i32>> {
            words.next()?.split_terminator(',').map(|id| id.parse().ok()).collect()
        };
        let words = &mut line.split(' ');
        Some(DeletedPartition {
            replicas: list(words)?,
            adding_replicas: list(words)?,
            removing_replicas: list(words)?,
            complete: list(words)?,
            leader: next(words)?,
            leader_epoch: next(words)?,
            partition_epoch: next(words)?,
        })
    }
}

impl Outcome {
    /// Returns the outcome of a transaction that no coordinator has decided.
    pub fn abort(producer_id: i64, producer_epoch: i16) -> Outcome {
        Outcome { producer_id, producer_epoch, is_commit: false, coordinator_epoch: 0, transaction_version: 0 }
    }

    /// Returns the key and the value that hold this outcome in a kept topic's note.
    pub fn entry(&self) -> (String, String) {
        (format!("{OUTCOME_PREFIX}{}", self.producer_id), self.text())
    }

    /// Whether this is the marker of a transaction that was written with `producer_epoch`.
    pub fn ends(&self, producer_epoch: i16) -> bool {
        match i32::from(self.producer_epoch) - i32::from(producer_epoch) {
            // From transaction version 2 on, each marker raises the epoch. Before, only one that fences its producer.
            0 => self.transaction_version < 2,
            1 => self.transaction_version >= 2 || !self.is_commit,
            _ => false,
        }
    }

    pub(super) fn text(&self) -> String {
        let Outcome { producer_id, producer_epoch, is_commit, coordinator_epoch, transaction_version } = self;
        format!("{producer_id} {producer_epoch} {is_commit} {coordinator_epoch} {transaction_version}")
    }

    pub(super) fn parse(text: &str) -> Option<Outcome> {
        let words = &mut text.split(' ');
        Some(Outcome {
            producer_id: next(words)?,
            producer_epoch: next(words)?,
            is_commit: next(words)?,
            coordinator_epoch: next(words)?,
            transaction_version: next(words)?,
        })
    }
}

pub(super) fn next<T: FromStr>(words: &mut Split<'_, char>) -> Option<T> {
    words.next()?.parse().ok()
}
