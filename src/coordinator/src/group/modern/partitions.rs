//! The partitions that a member has, or is to have.

use super::Assignment;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;

/// Partitions as requests and records list them.
pub type TopicPartitions = Vec<(Uuid, Vec<i32>)>;

/// Partitions of a topic that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedPartitions {
    pub topic_id: Uuid,
    pub name: String,
    pub partitions: Vec<i32>,
}

/// One partition in [`Partitions`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Assigned {
    pub topic_id: Uuid,
    pub partition: i32,
    /// The member's epoch when it got the partition. 0 in a target assignment.
    pub epoch: i32,
}

/// A set of partitions. Invariant: they are sorted, and each is there once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(Vec<Assigned>);

impl Partitions {
    pub(crate) const EMPTY: Partitions = Partitions(Vec::new());

    pub(crate) fn new(mut all: Vec<Assigned>) -> Partitions {
        all.sort_unstable();
        all.dedup_by_key(|one| (one.topic_id, one.partition));
        all.shrink_to_fit();
        Partitions(all)
    }

    /// The partitions of a list, all with the same epoch.
    pub fn listed(topics: &[(Uuid, Vec<i32>)], epoch: i32) -> Partitions {
        let mut all = Vec::new();
        for (topic_id, partitions) in topics {
            all.extend(partitions.iter().map(|&partition| Assigned { topic_id: *topic_id, partition, epoch }));
        }
        Partitions::new(all)
    }

    /// The given partitions, with epoch 0.
    pub fn of(all: &mut dyn Iterator<Item = (Uuid, i32)>) -> Partitions {
        Partitions::new(all.map(|(topic_id, partition)| Assigned { topic_id, partition, epoch: 0 }).collect())
    }

    pub fn of_topic(&self, topic_id: Uuid) -> &[Assigned] {
        let from = &self.0[self.0.partition_point(|one| one.topic_id < topic_id)..];
        &from[..from.partition_point(|one| one.topic_id == topic_id)]
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn all(&self) -> &[Assigned] {
        &self.0
    }

    pub(crate) fn get(&self, topic_id: Uuid, partition: i32) -> Option<&Assigned> {
        let at = self.0.binary_search_by_key(&(topic_id, partition), |one| (one.topic_id, one.partition));
        self.0.get(at.ok()?)
    }

    /// Whether the set has the partition, at any epoch.
    pub fn has(&self, one: &Assigned) -> bool {
        self.get(one.topic_id, one.partition).is_some()
    }

    pub(crate) fn has_topic(&self, topic_id: Uuid) -> bool {
        self.0.binary_search_by_key(&topic_id, |one| one.topic_id).is_ok()
    }

    /// Splits the set into the partitions that satisfy `passes` and the rest.
    pub(crate) fn split(&self, passes: &dyn Fn(&Assigned) -> bool) -> (Partitions, Partitions) {
        let (passed, others) = self.0.iter().partition(|one| passes(one));
        (Partitions(passed), Partitions(others))
    }

    pub(crate) fn with(&self, more: &[Assigned]) -> Partitions {
        Partitions::new([&self.0, more].concat())
    }

    /// Topics, and the partitions of each, in the order of Java's hash maps. That is the order of Kafka's records and
    /// responses.
    pub(crate) fn by_topic(&self) -> Vec<(Uuid, Vec<Assigned>)> {
        self.in_hash_order(|one| *one, |one| one.partition)
    }

    /// As [`Partitions::by_topic`], without epochs.
    pub fn list(&self) -> TopicPartitions {
        self.in_hash_order(|one| one.partition, |partition| *partition)
    }

    fn in_hash_order<T>(&self, item: impl Fn(&Assigned) -> T, partition: impl Fn(&T) -> i32) -> Vec<(Uuid, Vec<T>)> {
        let chunks = self.0.chunk_by(|one, next| one.topic_id == next.topic_id);
        let mut topics =
            Vec::from_iter(chunks.map(|chunk| (chunk[0].topic_id, Vec::from_iter(chunk.iter().map(&item)))));
        ottla_java::hash_order(&mut topics, |(topic_id, _)| ottla_java::uuid_hash(*topic_id));
        topics.iter_mut().for_each(|(_, partitions)| ottla_java::hash_order(partitions, &partition));
        topics
    }

    /// Returns the partitions with their topic names, omitting topics that do not exist.
    pub fn named(&self, image: &MetadataImage) -> Vec<NamedPartitions> {
        let name = |(topic_id, partitions)| {
            Some(NamedPartitions { topic_id, name: image.topic_name(topic_id)?.to_string(), partitions })
        };
        self.list().into_iter().filter_map(name).collect()
    }

    /// The memory that the partitions take.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(self.all())
    }
}

impl Assignment for Partitions {
    fn empty() -> &'static Partitions {
        static EMPTY: Partitions = Partitions::EMPTY;
        &EMPTY
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn at_epoch(&self, epoch: i32) -> Partitions {
        Partitions(self.0.iter().map(|one| Assigned { epoch, ..*one }).collect())
    }
}
