//! The topics, schemas and records that a node is started with, after they were checked. `seed` reads and applies them.
//!
//! The submodules do the work for each byte of a seed. They are in this crate because it is optimised for speed.

pub mod batches;
pub mod blocks;
pub mod content;
pub mod spool;

use ottla_base::ids::Uuid;
use ottla_config::{TopicOverrides, keys};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// Whether clients must wait for the declared state, and what a reset needs of it.
#[derive(Debug, Default)]
pub struct Seeding {
    is_pending: AtomicBool,
    finished: Notify,
    /// Set only with `--test-controls`: other nodes free the records after startup.
    seed: OnceLock<Arc<Seed>>,
}

impl Seeding {
    pub fn keep_for_resets(&self, seed: &Arc<Seed>) {
        self.seed.get_or_init(|| Arc::clone(seed));
    }

    pub fn kept(&self) -> Option<Arc<Seed>> {
        self.seed.get().cloned()
    }

    /// Makes client requests wait until [`Seeding::finish`].
    pub fn begin(&self) {
        self.is_pending.store(true, Ordering::Release);
    }

    pub fn finish(&self) {
        self.is_pending.store(false, Ordering::Release);
        self.finished.notify_waiters();
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::Acquire)
    }

    pub(crate) async fn finished(&self) {
        let finished = self.finished.notified();
        if self.is_pending() {
            finished.await;
        }
    }
}

/// Declarations, and their records in a temporary file.
#[derive(Debug, Default)]
pub struct Seed {
    pub declared: Arc<Declared>,
    /// By topic name. Only the topics of a seed file have an entry.
    pub contents: BTreeMap<String, Content>,
    /// The schemas with `normalize: true`, as indexes into [`Declared::schemas`].
    pub normalized: BTreeSet<usize>,
}

impl Seed {
    pub fn record_count(&self, topic: &Topic) -> usize {
        self.contents.get(&topic.name).map_or(0, |content| content.records.record_count())
    }

    pub fn checksum(&self, topic: &Topic) -> Option<i64> {
        self.contents.get(&topic.name).map(|content| content.checksum)
    }

    /// Returns the settings that the topic is created with. Any fixed date is older than the default retention one day.
    pub fn config_of(&self, topic: &Topic) -> TopicOverrides {
        let mut config = topic.config.clone();
        if self.contents.get(&topic.name).is_some_and(|content| content.has_fixed_dates) {
            config.entry(keys::topic::RETENTION_MS.to_owned()).or_insert_with(|| "-1".to_owned());
        }
        config
    }

    /// Whether anything must be written after the topic is created.
    pub fn has_content(&self, topic: &Topic) -> bool {
        self.record_count(topic) > 0 || topic.has_fixed_offsets()
    }
}

#[derive(Debug)]
pub struct Content {
    pub records: Arc<blocks::Blocks>,
    /// Covers what determines the partitions and offsets of the records.
    pub checksum: i64,
    /// Covers all fields of the records, and the kept offsets. It is `None` if there are neither.
    pub records_checksum: Option<u32>,
    /// The schemas that encode the records, as indexes into [`Declared::schemas`].
    pub schemas: BTreeSet<usize>,
    /// Whether a record has a declared timestamp.
    pub has_fixed_dates: bool,
}

#[derive(Debug, Default)]
pub struct Declared {
    pub topics: Vec<Topic>,
    /// Each schema stands after those that it refers to.
    pub schemas: Vec<Schema>,
    /// Whether the seed has `schema_registry: true`.
    pub enables_registry: bool,
}

impl Declared {
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.schemas.is_empty()
    }
}

#[derive(Debug, Default)]
pub struct Topic {
    pub name: String,
    /// The option, or the file and line, that messages name.
    pub place: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub config: TopicOverrides,
    /// Whether the topic is from `KAFKA_CREATE_TOPICS`, which never keeps a node from starting.
    pub is_optional: bool,
    /// With `keep_offsets`, the log start and end offsets of the partitions that do not end at 0.
    pub kept_offsets: Option<BTreeMap<i32, Range<i64>>>,
    /// The offsets to commit, by group and partition.
    pub groups: BTreeMap<String, BTreeMap<i32, CommittedOffset>>,
}

impl Topic {
    /// Whether the declaration names offsets, which are valid only in a new topic.
    pub fn has_fixed_offsets(&self) -> bool {
        self.kept_offsets.is_some() || !self.groups.is_empty()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    pub offset: i64,
    pub metadata: String,
}

#[derive(Clone, Debug)]
pub struct Schema {
    pub subject: String,
    pub place: String,
    pub schema_type: String,
    pub text: String,
    /// Each has a name, and an index into [`Declared::schemas`].
    pub references: Vec<(String, usize)>,
    pub compatibility: Option<String>,
    pub metadata: Option<serde_json::Value>,
    pub rule_set: Option<serde_json::Value>,
    pub import: Option<Import>,
}

/// What a schema with an `id` keeps from the registry that it comes from.
#[derive(Clone, Copy, Debug)]
pub struct Import {
    pub id: i32,
    pub version: Option<i32>,
    pub guid: Option<Uuid>,
    pub is_deleted: bool,
}
