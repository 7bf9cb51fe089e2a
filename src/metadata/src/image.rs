//! The state itself, and how handlers look things up in it (`MetadataImage` and its parts).
//!
//! Shared as `Arc<MetadataImage>`: each is an immutable, consistent snapshot. Changed only by `apply`.
//!
//! Deliberately not here: responses (handlers build those), and indexes that only a controller needs, except those
//! without which a small request would visit the whole image.

use crate::acl::index::AclIndex;
use crate::acl::{Acl, Filter};
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION, MetadataVersion};
use crate::partition::PartitionRegistration;
use crate::registration::{BrokerRegistration, ControllerRegistration, Endpoint};
use imbl::{OrdMap, OrdSet};
use ottla_base::ids::Uuid;
use ottla_record::generated::metadata::{AccessControlEntryRecord, DelegationTokenRecord, UserScramCredentialRecord};
use std::sync::Arc;

/// How far an image has replayed (`MetadataProvenance`). All -1 when it is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Provenance {
    /// Offset of the last record.
    pub last_contained_offset: i64,
    pub last_contained_epoch: i32,
    /// When the leader appended the last record, in milliseconds since the Unix epoch.
    pub last_contained_log_time_ms: i64,
}

impl Provenance {
    /// The provenance of an empty image.
    pub const EMPTY: Provenance =
        Provenance { last_contained_offset: -1, last_contained_epoch: -1, last_contained_log_time_ms: -1 };
}

impl Default for Provenance {
    fn default() -> Self {
        Provenance::EMPTY
    }
}

/// The resource that a configuration belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct ConfigResource {
    /// `ConfigResource.Type.id`: see the constants.
    pub resource_type: i8,
    /// Topic name, broker id as text, group id. Empty for the cluster-wide broker defaults.
    pub name: String,
}

impl ConfigResource {
    pub const TOPIC: i8 = 2;
    pub const BROKER: i8 = 4;
    /// Type of broker loggers (never in metadata).
    pub const BROKER_LOGGER: i8 = 8;
    pub const CLIENT_METRICS: i8 = 16;
    pub const GROUP: i8 = 32;

    pub fn new(resource_type: i8, name: impl Into<String>) -> ConfigResource {
        ConfigResource { resource_type, name: name.into() }
    }

    pub fn topic(name: impl Into<String>) -> ConfigResource {
        ConfigResource::new(ConfigResource::TOPIC, name)
    }

    pub fn broker(id: i32) -> ConfigResource {
        ConfigResource::new(ConfigResource::BROKER, id.to_string())
    }

    /// The defaults of all brokers.
    pub fn cluster() -> ConfigResource {
        ConfigResource::new(ConfigResource::BROKER, "")
    }
}

/// Keys and values of one resource.
pub type Configs = OrdMap<String, String>;

/// The subject of a client quota: (entity type, entity name or `None` for the default), ordered by type.
pub type QuotaEntity = Vec<(String, Option<String>)>;

/// A topic with its partitions.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicImage {
    pub name: Arc<str>,
    pub id: Uuid,
    /// The partitions, keyed by index.
    pub partitions: OrdMap<i32, Arc<PartitionRegistration>>,
}

impl TopicImage {
    pub fn partition(&self, index: i32) -> Option<&Arc<PartitionRegistration>> {
        self.partitions.get(&index)
    }

    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }
}

/// All metadata of a cluster at one offset.
///
/// Two images are equal when their snapshots and provenance are; the offsets of registrations and of the last change,
/// and the removals, do not count.
#[derive(Clone, Debug, Default)]
pub struct MetadataImage {
    pub(crate) provenance: Provenance,
    pub(crate) last_change_offset: i64,
    pub(crate) metadata_version: Option<MetadataVersion>,
    pub(crate) features: OrdMap<String, i16>,
    pub(crate) brokers: OrdMap<i32, Arc<BrokerRegistration>>,
    /// Offset of each broker's last RegisterBroker record: a broker has caught up when it has read that far. Differs
    /// from the epoch when a broker amends its registration; not in snapshots.
    pub(crate) registration_offsets: OrdMap<i32, i64>,
    pub(crate) controllers: OrdMap<i32, Arc<ControllerRegistration>>,
    pub(crate) topics: OrdMap<Uuid, Arc<TopicImage>>,
    pub(crate) topic_ids: OrdMap<Arc<str>, Uuid>,
    /// The topic names that contain `.` or `_`, keyed by the name with each `.` replaced by `_`.
    pub(crate) colliding_names: OrdMap<String, OrdSet<Arc<str>>>,
    /// The partitions that are being reassigned, by topic name and index.
    pub(crate) reassigning: OrdSet<(Arc<str>, i32)>,
    pub(crate) configs: OrdMap<ConfigResource, Configs>,
    pub(crate) deletions: crate::notes::deletions::DeletionIndex,
    pub(crate) client_quotas: OrdMap<QuotaEntity, OrdMap<String, f64>>,
    /// First producer id that has not been handed out; `None` before the first block.
    pub(crate) next_producer_id: Option<i64>,
    pub(crate) acls: OrdMap<Uuid, Arc<AccessControlEntryRecord>>,
    pub(crate) acl_index: AclIndex,
    pub(crate) scram: OrdMap<(i8, String), Arc<UserScramCredentialRecord>>,
    pub(crate) delegation_tokens: OrdMap<String, Arc<DelegationTokenRecord>>,
    /// What records have removed since the previous published image; not in snapshots.
    pub(crate) removals: imbl::Vector<crate::removals::Removal>,
}

impl PartialEq for MetadataImage {
    fn eq(&self, other: &Self) -> bool {
        self.provenance == other.provenance && self.same_state(other)
    }
}

/// Edits a private copy to build an image that does not come from replay: for a recovered quorum, or with the initial
/// users.
impl MetadataImage {
    pub fn set_next_producer_id(&mut self, id: i64) {
        self.next_producer_id = Some(id);
    }

    pub fn replace_broker(&mut self, broker: Arc<BrokerRegistration>) {
        self.brokers.insert(broker.id, broker);
    }

    /// Replaces a topic without updating the indexes, so the topic must already be in the image, under the same name
    /// and with the same reassignments.
    pub fn replace_topic(&mut self, topic: TopicImage) {
        self.topics.insert(topic.id, Arc::new(topic));
    }

    pub fn set_scram_credential(&mut self, user: &UserScramCredentialRecord) {
        self.scram.insert((user.mechanism, user.name.clone()), Arc::new(user.clone()));
    }
}

impl MetadataImage {
    pub fn empty() -> MetadataImage {
        MetadataImage::default()
    }

    pub fn provenance(&self) -> Provenance {
        self.provenance
    }

    /// Returns the offset of the last record that changed the state. Data derived from an image stays valid while this
    /// offset is unchanged. [`MetadataImage::last_offset`] is unsuitable for that, because Apache Kafka's controllers
    /// advance it twice a second with no-op records.
    pub fn last_change_offset(&self) -> i64 {
        self.last_change_offset
    }

    /// Offset of the last record it contains, -1 when empty.
    pub fn last_offset(&self) -> i64 {
        self.provenance.last_contained_offset
    }

    /// Whether both hold the same state, however they came to it.
    pub fn same_state(&self, other: &MetadataImage) -> bool {
        self.metadata_version == other.metadata_version
            && self.features == other.features
            && self.brokers == other.brokers
            && self.controllers == other.controllers
            && self.topics == other.topics
            && self.configs == other.configs
            && self.client_quotas == other.client_quotas
            && self.next_producer_id == other.next_producer_id
            && self.acls == other.acls
            && self.scram == other.scram
            && self.delegation_tokens == other.delegation_tokens
    }

    // ---- topics ----

    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(self.topic_ids.get(name)?)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topics.get(&id)
    }

    /// Id of the topic that has this name now.
    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topic_ids.get(name).copied()
    }

    pub fn topic_name(&self, id: Uuid) -> Option<&Arc<str>> {
        self.topics.get(&id).map(|t| &t.name)
    }

    pub fn partition(&self, topic_id: Uuid, index: i32) -> Option<&Arc<PartitionRegistration>> {
        self.topics.get(&topic_id)?.partition(index)
    }

    /// All topics, by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.topic_ids.values().filter_map(|id| self.topics.get(id))
    }

    /// The names of all topics, sorted.
    pub fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topic_ids.keys().map(|name| &**name)
    }

    /// Topics whose name is at or after `from`, by name.
    pub fn topics_from<'a>(&'a self, from: &'a str) -> impl Iterator<Item = &'a Arc<TopicImage>> {
        self.topic_ids
            .range::<_, str>((std::ops::Bound::Included(from), std::ops::Bound::Unbounded))
            .filter_map(|(_, id)| self.topics.get(id))
    }

    /// The partitions from which a reassignment is removing replicas, by topic name.
    pub fn partitions_removing_replicas(&self) -> impl Iterator<Item = (&TopicImage, i32, &PartitionRegistration)> {
        self.reassigning_partitions().filter(|(.., partition)| !partition.removing_replicas.is_empty())
    }

    /// The partitions that are being reassigned, by topic name and index. No others are visited.
    pub fn reassigning_partitions(&self) -> impl Iterator<Item = (&TopicImage, i32, &PartitionRegistration)> {
        self.reassigning.iter().filter_map(|(name, index)| {
            let topic = self.topic(name)?;
            Some((&**topic, *index, &**topic.partition(*index)?))
        })
    }

    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// Whether no topic was created or deleted between the two images. It takes constant time, and may return a false
    /// negative.
    pub fn shares_topic_names_with(&self, other: &MetadataImage) -> bool {
        self.topic_ids.ptr_eq(&other.topic_ids)
    }

    /// Returns an existing topic whose metric names would collide with those of `name` (`Topic.unifyCollisionChars`).
    /// The result may be `name` itself.
    pub fn colliding_topic(&self, name: &str) -> Option<&Arc<str>> {
        if !has_collision_chars(name) {
            return None;
        }
        self.colliding_names.get(&unify_collision_chars(name))?.iter().next()
    }

    // ---- nodes ----

    /// A registered broker, fenced or not.
    pub fn broker(&self, id: i32) -> Option<&Arc<BrokerRegistration>> {
        self.brokers.get(&id)
    }

    /// Offset of a broker's last registration record.
    pub fn registration_offset(&self, id: i32) -> Option<i64> {
        self.registration_offsets.get(&id).copied()
    }

    /// All registered brokers, by id.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        self.brokers.values()
    }

    /// Registered brokers that are not fenced, by id.
    pub fn alive_brokers(&self) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        self.brokers.values().filter(|b| !b.fenced)
    }

    /// The endpoint of an unfenced broker under a listener.
    pub fn alive_broker_endpoint(&self, id: i32, listener: &str) -> Option<&Endpoint> {
        self.brokers.get(&id).filter(|b| !b.fenced)?.listeners.get(listener)
    }

    pub fn controller(&self, id: i32) -> Option<&Arc<ControllerRegistration>> {
        self.controllers.get(&id)
    }

    /// All registered controllers, by id.
    pub fn controllers(&self) -> impl Iterator<Item = &Arc<ControllerRegistration>> {
        self.controllers.values()
    }

    // ---- configurations ----

    /// Configurations that were set on a resource; `None` when there are none.
    pub fn configs(&self, resource: &ConfigResource) -> Option<&Configs> {
        self.configs.get(resource)
    }

    /// One value of a resource.
    pub fn config(&self, resource: &ConfigResource, key: &str) -> Option<&str> {
        self.configs.get(resource)?.get(key).map(String::as_str)
    }

    /// Returns a topic's config overrides.
    pub fn topic_configs(&self, topic: &str) -> Option<&Configs> {
        self.configs.get(&ConfigResource::topic(topic))
    }

    /// Returns the dynamic defaults for all brokers.
    pub fn cluster_configs(&self) -> Option<&Configs> {
        self.configs.get(&ConfigResource::cluster())
    }

    /// Returns one broker's dynamic configs.
    pub fn broker_configs(&self, id: i32) -> Option<&Configs> {
        self.configs.get(&ConfigResource::broker(id))
    }

    /// Every resource that has configurations.
    pub fn config_resources(&self) -> impl Iterator<Item = (&ConfigResource, &Configs)> {
        self.configs.iter()
    }

    // ---- features and the rest ----

    /// The finalized `metadata.version`; `None` before the bootstrap records.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.metadata_version
    }

    /// Finalized level of a feature; 0 when it has none. `kraft.version` is not kept here.
    pub fn feature_level(&self, name: &str) -> i16 {
        if name == METADATA_VERSION {
            return self.metadata_version.map_or(0, |v| v.0);
        }
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Finalized features with their levels, by name, `metadata.version` among them.
    pub fn finalized_features(&self) -> impl Iterator<Item = (&str, i16)> {
        let mut all: Vec<(&str, i16)> = self.features.iter().map(|(k, v)| (k.as_str(), *v)).collect();
        if let Some(version) = self.metadata_version {
            all.push((METADATA_VERSION, version.0));
            all.sort_unstable();
        }
        all.into_iter()
    }

    /// Whether eligible leader replicas are kept (KIP-966).
    pub fn is_elr_enabled(&self) -> bool {
        self.feature_level(ELIGIBLE_LEADER_REPLICAS_VERSION) >= 1
    }

    /// The first producer id that has not been handed out.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id.unwrap_or(0)
    }

    /// Returns the quotas of an entity, whose components must be sorted by entity type.
    pub fn client_quotas_of(&self, entity: &QuotaEntity) -> Option<&OrdMap<String, f64>> {
        self.client_quotas.get(entity)
    }

    pub fn client_quotas(&self) -> impl Iterator<Item = (&QuotaEntity, &OrdMap<String, f64>)> {
        self.client_quotas.iter()
    }

    pub fn acls(&self) -> impl Iterator<Item = &Arc<AccessControlEntryRecord>> {
        self.acls.values()
    }

    pub fn acl(&self, id: Uuid) -> Option<&Arc<AccessControlEntryRecord>> {
        self.acls.get(&id)
    }

    /// The few ACLs that a filter for one resource can match. `None` for other filters, which need [`Self::acls`].
    pub fn acl_candidates<'a>(
        &'a self,
        filter: &'a Filter,
    ) -> Option<impl Iterator<Item = &'a Arc<AccessControlEntryRecord>>> {
        self.acl_index.candidates(filter)
    }

    /// Returns the ACLs that `filter` matches, sorted by their fields, so that those of one pattern are adjacent.
    pub fn acls_matching<'a>(&'a self, filter: &'a Filter) -> Vec<&'a AccessControlEntryRecord> {
        let if_matching =
            |record: &'a Arc<AccessControlEntryRecord>| filter.matches(&Acl::of(record)).then_some(&**record);
        match self.acl_candidates(filter) {
            Some(few) => few.filter_map(if_matching).collect(),
            None => self.acl_index.all().filter_map(if_matching).collect(),
        }
    }

    /// Whether exactly this entry exists.
    pub fn has_acl(&self, acl: &Acl<&str>) -> bool {
        let filter = acl.map(|text| Some((*text).to_owned()));
        self.acl_candidates(&filter).into_iter().flatten().any(|record| Acl::of(record) == *acl)
    }

    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    pub fn scram_credentials(&self) -> impl Iterator<Item = &Arc<UserScramCredentialRecord>> {
        self.scram.values()
    }

    /// SCRAM credential of a user for a mechanism (1 SHA-256, 2 SHA-512).
    pub fn scram_credential(&self, mechanism: i8, user: &str) -> Option<&Arc<UserScramCredentialRecord>> {
        self.scram.get(&(mechanism, user.to_owned()))
    }

    /// A user's SCRAM credentials for SHA-256 and SHA-512.
    pub fn scram_credentials_of(&self, user: &str) -> [Option<&Arc<UserScramCredentialRecord>>; 2] {
        let mut key = (0, user.to_owned());
        [1, 2].map(|mechanism| {
            key.0 = mechanism;
            self.scram.get(&key)
        })
    }

    /// All delegation tokens, by id.
    pub fn delegation_tokens(&self) -> impl Iterator<Item = &Arc<DelegationTokenRecord>> {
        self.delegation_tokens.values()
    }

    pub fn delegation_token_count(&self) -> usize {
        self.delegation_tokens.len()
    }

    pub fn delegation_token(&self, id: &str) -> Option<&Arc<DelegationTokenRecord>> {
        self.delegation_tokens.get(id)
    }
}

/// `Topic.hasCollisionChars`.
pub(crate) fn has_collision_chars(name: &str) -> bool {
    name.contains(['.', '_'])
}

/// `Topic.unifyCollisionChars`.
pub(crate) fn unify_collision_chars(name: &str) -> String {
    name.replace('.', "_")
}
