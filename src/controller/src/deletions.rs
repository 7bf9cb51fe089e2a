//! Writes, expires and erases [deletion notes](ottla_metadata::notes::deletions). `undelete` restores a topic from one.
//!
//! Invariant: a note is removed only after it has been erased, and only when thousands of newer ones exist. Until then
//! it tells a broker that has missed the deletion to remove its logs.

use crate::config_schema::config_record;
use crate::decision::{Context, Decision};
use ottla_base::clock::Now;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, Uuid, is_internal_topic, random_uuid};
use ottla_base::rng::Rng;
use ottla_config::broker_config::DeletedTopicsConfig;
use ottla_config::keys;
use ottla_config::table::SEEDING;
use ottla_metadata::notes::deletions::{Deletion, DeletionState, Fate, Outcome};
use ottla_metadata::requests::{DeleteTopics, Response};
use ottla_metadata::{ConfigResource, Configs, MetadataImage, TopicImage, VersionedRecord};
use ottla_record::generated::metadata::MetadataRecord;
use std::collections::BTreeSet;

/// The limit on kept topics, and separately on the notes of erased ones.
const NOTES_MAX: usize = 10_000;
const NOTES_BYTES_MAX: usize = 16 << 20;
/// The limit on the notes of one request, which have to fit into the batch of its deletions.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The size of a note's record without its key and value.
const RECORD_BYTES: usize = 50;
const PRINCIPAL_BYTES_MAX: usize = 256;
const NOTES_PER_ROUND_MAX: usize = 1_000;
/// The longest time between two checks of the expiry, which follows the wall clock.
const CHECK_INTERVAL_MS_MAX: u64 = 60_000;
const RETRY_MS: u64 = 1_000;

/// Returns the notes for the deletion of `topics`. Topics that are not to be kept get none.
pub(crate) fn notes(
    ctx: &Context<'_>,
    topics: &[&TopicImage],
    request: &DeleteTopics,
    now: Now,
    rng: &mut Rng,
) -> Vec<VersionedRecord> {
    let deleted_by = request.deleted_by.as_deref().unwrap_or_default();
    // A truncated principal could be that of another user.
    let readable = request.readable.iter().filter(|_| deleted_by.len() <= PRINCIPAL_BYTES_MAX);
    let readable = BTreeSet::from_iter(readable.map(String::as_str));
    let mut records = Vec::new();
    let mut bytes = 0;
    for topic in topics {
        let Some(retention_ms) = retention_ms(ctx.config.configs.deleted_topics, ctx.image, &topic.name) else {
            continue;
        };
        let deletion = Deletion {
            id: topic.id,
            name: topic.name.to_string(),
            next_id: random_uuid(rng),
            state: DeletionState::Kept,
            deleted_ms: now.wall_ms,
            expires_ms: now.wall_ms.saturating_add(retention_ms),
            deleted_by: deleted_by[..deleted_by.floor_char_boundary(PRINCIPAL_BYTES_MAX)].to_owned(),
        };
        let mut entries = Deletion::entries_of(topic, ctx.image.topic_configs(&topic.name));
        entries.extend(readable.contains(&*topic.name).then(Deletion::readable_entry));
        entries.push(deletion.entry());
        bytes += entries.iter().map(|(key, value)| RECORD_BYTES + key.len() + value.len()).sum::<usize>();
        if bytes > REQUEST_BYTES_MAX {
            tracing::warn!(
                "Cannot keep the deleted topic {}, and those after it in the same request: their settings and \
                 assignments take more than {REQUEST_BYTES_MAX} bytes. They cannot be undeleted. Delete fewer topics \
                 at once.",
                topic.name
            );
            break;
        }
        records.extend(replacement(ctx.image, topic.id, entries));
    }
    records
}

/// Returns how long a topic is kept after its deletion, or `None` if it is not.
pub fn retention_ms(config: DeletedTopicsConfig, image: &MetadataImage, topic: &str) -> Option<i64> {
    let own = ConfigResource::topic(topic);
    let is_half_seeded = image.config(&own, SEEDING.name).is_some();
    let is_of_streams = image.topic_configs(topic).is_some_and(|settings| is_of_streams(topic, settings));
    if config.retention_ms == 0 || is_of_kafka(topic) || is_of_streams || is_half_seeded {
        return None;
    }
    let explicit_ms = explicit_delay_ms(config, image, image.config(&own, keys::topic::FILE_DELETE_DELAY_MS));
    Some(explicit_ms.unwrap_or(config.retention_ms)).filter(|ms| *ms > 0)
}

/// Returns the delay that replaces `deleted.topic.retention.ms`, if `of_topic` or a broker setting gives one.
fn explicit_delay_ms(config: DeletedTopicsConfig, image: &MetadataImage, of_topic: Option<&str>) -> Option<i64> {
    let dynamic = of_topic.or(image.config(&ConfigResource::cluster(), keys::LOG_SEGMENT_DELETE_DELAY_MS.name));
    dynamic.and_then(|text| text.trim().parse().ok()).or(config.explicit_delay_ms)
}

/// Returns a kept topic's deletion with an earlier expiry, if `deleted.topic.retention.ms` has been lowered since.
fn shortened(config: DeletedTopicsConfig, image: &MetadataImage, deletion: &Deletion) -> Option<Deletion> {
    let after = |ms: i64| Some(deletion.deleted_ms.saturating_add(ms)).filter(|ms| *ms < deletion.expires_ms);
    after(config.earlier_ms_max)?;
    let settings = image.deleted_configs(deletion.id);
    let explicit_ms = explicit_delay_ms(config, image, settings.get(keys::topic::FILE_DELETE_DELAY_MS).map(|it| &**it));
    let period_ms = explicit_ms.filter(|_| config.earlier_ms_max > 0).unwrap_or(0).max(config.earlier_ms_max);
    Some(Deletion { expires_ms: after(period_ms)?, ..deletion.clone() })
}

/// Whether brokers store their own state in a topic of this name.
pub(crate) fn is_of_kafka(topic: &str) -> bool {
    is_internal_topic(topic) || topic == REMOTE_LOG_METADATA_TOPIC
}

/// Whether a topic has both the name and exactly the settings that Kafka Streams gives an internal one
/// (`StreamsResetter`, `InternalTopicConfig`). In doubt it is a user's: keeping it costs only spare disk space.
fn is_of_streams(topic: &str, settings: &Configs) -> bool {
    use keys::topic::{CLEANUP_POLICY, MESSAGE_TIMESTAMP_TYPE, MIN_COMPACTION_LAG_MS, RETENTION_MS, SEGMENT_BYTES};
    // Before the ending stand the application id and the name of a store or an operator.
    let ends_with = |ending: &str| topic.strip_suffix(ending).is_some_and(|rest| rest.contains('-'));
    let is = |key: &str, value: &str| settings.get(key).is_some_and(|it| it == value);
    let has_only = |others: &[&str]| {
        let all = [CLEANUP_POLICY, MESSAGE_TIMESTAMP_TYPE].iter().chain(others);
        all.filter(|key| settings.contains_key(**key)).count() == settings.len()
    };
    let is_changelog = ends_with("-changelog")
        && (is(CLEANUP_POLICY, "compact") && has_only(&[MIN_COMPACTION_LAG_MS])
            || is(CLEANUP_POLICY, "compact,delete") && has_only(&[RETENTION_MS]));
    let is_of_join = ends_with("-topic") && topic.to_ascii_lowercase().contains("-subscription-re");
    let is_repartition = (ends_with("-repartition") || is_of_join)
        && (is(CLEANUP_POLICY, "delete") && is(SEGMENT_BYTES, "52428800") && is(RETENTION_MS, "-1"))
        && has_only(&[SEGMENT_BYTES, RETENTION_MS]);
    is(MESSAGE_TIMESTAMP_TYPE, "CreateTime") && (is_changelog || is_repartition)
}

/// Returns the records that move a note to `state`, with `entries` in place of its other keys.
pub(crate) fn with_state(
    image: &MetadataImage,
    deletion: &Deletion,
    state: DeletionState,
    entries: Vec<(String, String)>,
) -> Vec<VersionedRecord> {
    let changed = Deletion { state, ..deletion.clone() };
    replacement(image, deletion.id, std::iter::once(changed.entry()).chain(entries).collect())
}

pub(crate) fn erasure(image: &MetadataImage, deletion: &Deletion) -> Vec<VersionedRecord> {
    with_state(image, deletion, DeletionState::Erased, Vec::new())
}

/// Returns the records that write `entries`, and then remove all other keys of a note.
fn replacement(image: &MetadataImage, id: Uuid, entries: Vec<(String, String)>) -> Vec<VersionedRecord> {
    let resource = Deletion::resource(id);
    let written = BTreeSet::from_iter(entries.iter().map(|(key, _)| key));
    let stored = image.configs(&resource).into_iter().flat_map(Configs::keys);
    let removed = Vec::from_iter(stored.filter(|key| !written.contains(key)).map(|key| (key.clone(), None)));
    let all = entries.into_iter().map(|(key, value)| (key, Some(value))).chain(removed);
    all.map(|(key, value)| config_record(&resource, key, value)).collect()
}

fn kept(image: &MetadataImage, id: Uuid) -> Option<&Deletion> {
    image.deletion(id).filter(|deletion| deletion.state == DeletionState::Kept)
}

pub(crate) fn purge(ctx: &Context<'_>, ids: &[Uuid]) -> Decision {
    let deletions = BTreeSet::from_iter(ids).into_iter().filter_map(|id| kept(ctx.image, *id));
    Decision::of(deletions.flat_map(|deletion| erasure(ctx.image, deletion)).collect(), Response::Done)
}

pub(crate) fn note_outcomes(ctx: &Context<'_>, outcomes: &[(Uuid, Outcome)]) -> Decision {
    let mut seen = BTreeSet::new();
    let mut records = Vec::new();
    for (id, outcome) in outcomes {
        if ctx.image.accepts_outcome(*id, outcome.producer_id) && seen.insert((*id, outcome.producer_id)) {
            let (key, value) = outcome.entry();
            records.push(config_record(&Deletion::resource(*id), key, Some(value)));
        }
    }
    Decision::of(records, Response::Done)
}

/// The active controller's timer for the expiry of deleted topics.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expiry {
    due_mono_ms: Option<u64>,
}

impl Expiry {
    pub(crate) fn of(image: &MetadataImage, now: Now) -> Expiry {
        Expiry { due_mono_ms: image.deletions().next().map(|_| now.mono_ms) }
    }

    pub(crate) fn replayed(&mut self, record: &MetadataRecord) {
        if matches!(record, MetadataRecord::Config(record) if Deletion::of_record(record).is_some()) {
            self.due_mono_ms = Some(0);
        }
    }

    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        self.due_mono_ms
    }

    /// Erases the topics that have expired or are beyond the limits, applies a lowered period to the others, and removes
    /// the oldest notes of erased ones.
    pub(crate) fn sweep(&mut self, config: DeletedTopicsConfig, image: &MetadataImage, now: Now) -> Option<Decision> {
        self.due_mono_ms.filter(|due| *due <= now.mono_ms)?;
        let kept = Vec::from_iter(image.kept_topics());
        let expired = kept.iter().filter(|it| it.expires_ms <= now.wall_ms).take(NOTES_PER_ROUND_MAX);
        let mut records = Vec::from_iter(expired.flat_map(|deletion| erasure(image, deletion)));
        if records.is_empty() {
            let shortened = kept.iter().filter_map(|it| shortened(config, image, it)).take(NOTES_PER_ROUND_MAX);
            records.extend(shortened.map(|deletion| {
                let (key, value) = deletion.entry();
                config_record(&Deletion::resource(deletion.id), key, Some(value))
            }));
        }
        if records.is_empty() {
            records = erase_beyond_limits(image, &kept);
        }
        if records.is_empty() && image.deletion_note_count() > kept.len() + NOTES_MAX {
            records = obsolete(image).into_iter().flat_map(|id| replacement(image, id, Vec::new())).collect();
        }
        if !records.is_empty() {
            self.due_mono_ms = Some(now.mono_ms.saturating_add(RETRY_MS));
            return Some(Decision::of(records, Response::Done));
        }
        let wait_ms = kept.iter().map(|deletion| deletion.expires_ms.abs_diff(now.wall_ms)).min();
        self.due_mono_ms = wait_ms.map(|ms| now.mono_ms.saturating_add(ms.min(CHECK_INTERVAL_MS_MAX)));
        None
    }
}

/// Returns the records that erase the oldest of the `kept` topics, if they are too many or their notes too large.
fn erase_beyond_limits(image: &MetadataImage, kept: &[&Deletion]) -> Vec<VersionedRecord> {
    // How much a note frees is only known afterwards, so the limit on bytes takes one at a time.
    let count = kept.len().saturating_sub(NOTES_MAX).max((image.deletion_note_bytes() > NOTES_BYTES_MAX).into());
    if count == 0 {
        return Vec::new();
    }
    let mut oldest = kept.to_vec();
    oldest.sort_by_key(|deletion| deletion.deleted_ms);
    oldest.truncate(count.min(NOTES_PER_ROUND_MAX));
    let Some(last) = oldest.last() else { return Vec::new() };
    tracing::warn!(
        "Erasing the deleted topic {} and {} older ones before they expire, because at most {NOTES_MAX} deleted topics \
         with {NOTES_BYTES_MAX} bytes of metadata are kept. They can no longer be undeleted. Purge the topics that you \
         do not need with `ottla undelete --purge`, or lower deleted.topic.retention.ms.",
        last.name,
        oldest.len() - 1
    );
    oldest.into_iter().flat_map(|deletion| erasure(image, deletion)).collect()
}

/// Returns the ids of the oldest erased topics, if there are too many.
fn obsolete(image: &MetadataImage) -> Vec<Uuid> {
    let mut erased = Vec::from_iter(image.deletions().filter(|it| matches!(image.fate(it.id), Fate::Erased)));
    if erased.len() <= NOTES_MAX {
        return Vec::new();
    }
    erased.sort_by_key(|deletion| deletion.deleted_ms);
    erased.iter().take(NOTES_PER_ROUND_MAX).map(|deletion| deletion.id).collect()
}
