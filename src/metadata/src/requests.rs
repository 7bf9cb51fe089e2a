//! The controller's requests and responses, as plain data. Serde encodes them between nodes, so the names of fields and
//! variants are part of the protocol between releases, and a new field needs a default.

pub mod undelete;

use self::undelete::{UndeleteResponse, UndeleteTopic};
use crate::acl::{Acl, Filter};
use crate::notes::Note;
use crate::notes::deletions::Outcome;
use crate::{ConfigResource, Endpoint, VersionRange};
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// BrokerRegistration (API key 62), sent when a broker starts.
    RegisterBroker(RegisterBroker),
    /// BrokerHeartbeat (63).
    BrokerHeartbeat(BrokerHeartbeat),
    /// Fences a broker whose listener refuses another node's connections, which shows that its process has ended.
    FenceRefusingBroker {
        broker_id: i32,
        /// The broker epoch that the report is about.
        broker_epoch: i64,
    },
    /// UnregisterBroker (64).
    UnregisterBroker {
        broker_id: i32,
    },
    /// ControllerRegistration (70), sent when a controller starts.
    RegisterController(RegisterController),
    /// UnregisterController (94).
    UnregisterController {
        controller_id: i32,
    },
    /// CreateTopics (19).
    CreateTopics(CreateTopics),
    /// DeleteTopics (20).
    DeleteTopics(DeleteTopics),
    /// CreatePartitions (37).
    CreatePartitions(CreatePartitions),
    /// IncrementalAlterConfigs (44).
    IncrementalAlterConfigs(IncrementalAlterConfigs),
    /// AlterConfigs (33).
    AlterConfigs(AlterConfigs),
    /// A block of producer ids (67).
    AllocateProducerIds {
        broker_id: i32,
        broker_epoch: i64,
    },
    /// ElectLeaders (43).
    ElectLeaders(ElectLeaders),
    AlterPartitionReassignments(AlterPartitionReassignments),
    /// The leader of a partition changes its ISR (56).
    AlterPartition(AlterPartition),
    /// A broker reports the directories of its replicas (73).
    AssignReplicasToDirs(AssignReplicasToDirs),
    /// AlterClientQuotas (49).
    AlterClientQuotas(AlterClientQuotas),
    /// AlterUserScramCredentials (51).
    AlterUserScramCredentials(AlterUserScramCredentials),
    /// UpdateFeatures (57).
    UpdateFeatures(UpdateFeatures),
    /// CreateAcls (30).
    CreateAcls(Vec<Acl>),
    /// DeleteAcls (31).
    DeleteAcls(Vec<Filter>),
    /// CreateDelegationToken (38).
    CreateToken(CreateToken),
    /// RenewDelegationToken (39) and ExpireDelegationToken (40).
    ChangeToken(ChangeToken),
    /// A reset of the test controls, or the notes of a seed.
    Reset(Reset),
    UndeleteTopic(UndeleteTopic),
    /// Erases those of these deleted topics that are kept.
    PurgeTopics(Vec<Uuid>),
    /// Stores the outcomes of transactions for kept topics. The first one of each topic and producer stays.
    NoteOutcomes(Vec<(Uuid, Outcome)>),
}

/// A reset through the test controls. The controller writes `notes`, and then deletes each of `deleted_topics` that
/// exists.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reset {
    pub deleted_topics: Vec<Uuid>,
    pub notes: Vec<Note>,
}

/// A response. Its variant matches the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// Success, with no payload.
    Done,
    BrokerRegistered {
        /// The epoch to use from now on.
        broker_epoch: i64,
    },
    BrokerHeartbeat(BrokerHeartbeatReply),
    CreateTopics(Vec<CreatableTopicResult>),
    DeleteTopics(Vec<DeletableTopicResult>),
    CreatePartitions(Vec<(String, ApiError)>),
    IncrementalAlterConfigs(Vec<(ConfigResource, ApiError)>),
    ProducerIds {
        first_producer_id: i64,
        count: i32,
    },
    /// Topic → (partition, result).
    ElectLeaders(Vec<(String, Vec<(i32, ApiError)>)>),
    /// Topic → (partition, result).
    AlterPartitionReassignments(Vec<(String, Vec<(i32, ApiError)>)>),
    AlterPartition(Vec<AlterPartitionResult>),
    /// Directory → topic → (partition, code).
    AssignReplicasToDirs(ByDirectory<(i32, KafkaError)>),
    /// One result for each distinct entity.
    AlterClientQuotas(Vec<(BTreeMap<String, Option<String>>, ApiError)>),
    AlterUserScramCredentials(Vec<(String, ApiError)>),
    /// The results in request order.
    CreateAcls(Vec<ApiError>),
    /// The ACLs that each filter has removed.
    DeleteAcls(Vec<Result<Vec<Acl>, ApiError>>),
    /// Times are milliseconds since the Unix epoch.
    TokenCreated {
        id: String,
        hmac: Hmac,
        issue_ms: i64,
        expiry_ms: i64,
        max_ms: i64,
    },
    TokenChanged {
        expiry_ms: i64,
    },
    /// The result of [`Request::UndeleteTopic`].
    Undeleted(UndeleteResponse),
}

/// CreateDelegationToken. Principals are written as `User:alice`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreateToken {
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    /// The requested maximum lifetime. A value of 0 or less selects the longest allowed lifetime.
    pub lifetime_ms_max: i64,
}

/// RenewDelegationToken and ExpireDelegationToken.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChangeToken {
    pub change: TokenChange,
    /// The requester.
    pub principal: String,
    pub hmac: Hmac,
    pub period_ms: i64,
}

/// Whether to renew or expire a token. A negative period means the maximum for a renewal, and "now" for an expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenChange {
    Renew,
    Expire,
}

/// A delegation token's HMAC. `Debug` hides it.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Hmac(pub Bytes);

impl fmt::Debug for Hmac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct AlterUserScramCredentials {
    /// (user, mechanism), in the order of the request; duplicates included.
    pub deletions: Vec<(String, i8)>,
    /// The credentials to set, in the order of the request; duplicates included.
    pub upsertions: Vec<ScramUpsertion>,
}

/// A SCRAM credential that a client has derived from a password. `Debug` hides the secrets.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct ScramUpsertion {
    pub user: String,
    /// `ScramMechanism.type`: 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
    pub mechanism: i8,
    /// How often the password was hashed.
    pub iterations: i32,
    pub salt: Bytes,
    pub salted_password: Bytes,
    /// The stored key and the server key, in place of the salted password, when a credential is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<(Bytes, Bytes)>,
}

impl fmt::Debug for ScramUpsertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ScramUpsertion { user, mechanism, iterations, .. } = self;
        f.debug_struct("ScramUpsertion")
            .field("user", user)
            .field("mechanism", mechanism)
            .field("iterations", iterations)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct UpdateFeatures {
    /// The updates, in the order of the request; duplicates included.
    pub updates: Vec<FeatureUpdate>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FeatureUpdate {
    pub feature: String,
    pub level: i16,
    /// `None` for a type that Kafka does not know either.
    pub upgrade_type: Option<UpgradeType>,
}

/// `FeatureUpdate.UpgradeType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeType {
    /// Only upgrades are allowed.
    Upgrade,
    /// A downgrade is allowed if it loses no metadata.
    SafeDowngrade,
    /// A downgrade is allowed even if it loses metadata.
    UnsafeDowngrade,
}

impl UpgradeType {
    pub fn from_code(code: i8) -> Option<UpgradeType> {
        match code {
            1 => Some(UpgradeType::Upgrade),
            2 => Some(UpgradeType::SafeDowngrade),
            3 => Some(UpgradeType::UnsafeDowngrade),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlterClientQuotas {
    /// The alterations, in the order of the request.
    pub alterations: Vec<ClientQuotaAlteration>,
    /// Host names of `ip` entities that could not be resolved.
    pub unknown_hosts: BTreeSet<String>,
    pub validate_only: bool,
}

/// The changes to one entity's quotas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientQuotaAlteration {
    /// Entity type → name, `None` for the default.
    pub entity: BTreeMap<String, Option<String>>,
    /// Key → new value, `None` to remove it.
    pub ops: Vec<(String, Option<f64>)>,
}

/// `BrokerRegistrationRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RegisterBroker {
    pub broker_id: i32,
    pub cluster_id: String,
    /// An id that changes each time the process starts.
    pub incarnation_id: Uuid,
    /// (listener name, endpoint), in the order of the configuration.
    pub listeners: Vec<(String, Endpoint)>,
    /// Supported levels by feature, in the broker's order.
    pub features: Vec<(String, VersionRange)>,
    pub rack: Option<String>,
    /// Ids of the log directories that are online.
    pub log_dirs: Vec<Uuid>,
    /// The previous broker epoch after a clean shutdown, else -1. `None` from brokers that do not send it.
    pub previous_broker_epoch: Option<i64>,
    /// Whether the broker runs in the controller's process. If so, its previous incarnation has ended, and the
    /// controller need not wait for the old session to expire.
    pub same_process: bool,
}

/// `ControllerRegistrationRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RegisterController {
    pub controller_id: i32,
    /// An id that changes each time the process starts.
    pub incarnation_id: Uuid,
    /// (listener name, endpoint).
    pub listeners: Vec<(String, Endpoint)>,
    /// Supported levels by feature.
    pub features: Vec<(String, VersionRange)>,
}

/// `BrokerHeartbeatRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BrokerHeartbeat {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// Offset of the last metadata record that the broker has applied.
    pub current_metadata_offset: i64,
    pub want_fence: bool,
    pub want_shut_down: bool,
    /// Directories that failed.
    pub offline_log_dirs: Vec<Uuid>,
    /// Directories that reject appends until disk space is freed. Kafka's brokers report none, because a full directory
    /// fails there.
    #[serde(default)]
    pub full_log_dirs: Vec<Uuid>,
    /// Directories that reject records for user topics until disk space is freed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub short_log_dirs: Vec<Uuid>,
    /// Directories that take no new partitions; `None` when not known yet.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
    /// The state of the broker's replica logs. It is `None` from brokers of Apache Kafka.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_reports: Option<crate::log_report::LogReports>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerHeartbeatReply {
    /// Whether the broker has applied its own registration.
    pub is_caught_up: bool,
    pub is_fenced: bool,
    pub in_controlled_shutdown: bool,
    pub should_shut_down: bool,
    /// Whether the controller acts on the broker's log reports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compares_logs: bool,
}

/// `CreateTopicsRequest`.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct CreateTopics {
    /// The topics, in the order of the request; duplicates included.
    pub topics: Vec<CreatableTopic>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatableTopic {
    pub name: String,
    /// How many partitions, or -1 for the default.
    pub num_partitions: i32,
    /// How many replicas, or -1 for the default.
    pub replication_factor: i16,
    /// The explicit replica assignment as (partition, brokers), used instead of a partition count and replication
    /// factor.
    pub assignments: Vec<(i32, Vec<i32>)>,
    pub configs: Vec<(String, Option<String>)>,
}

impl CreatableTopic {
    /// Describes a topic without an explicit replica assignment or configs.
    pub fn new(name: impl Into<String>, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
        CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor,
            assignments: Vec::new(),
            configs: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatableTopicResult {
    pub name: String,
    /// The id of the new topic, or zero on an error.
    pub topic_id: Uuid,
    pub error: ApiError,
    /// How many partitions the topic has; -1 on an error.
    pub num_partitions: i32,
    /// How many replicas the first partition has; -1 on an error.
    pub replication_factor: i16,
}

/// `DeleteTopicsRequest`.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct DeleteTopics {
    /// (name, id), one of them absent or zero.
    pub topics: Vec<(Option<String>, Uuid)>,
    /// The client's principal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_by: Option<String>,
    /// The names among these topics that the client is allowed to read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readable: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeletableTopicResult {
    /// The topic name, or `None` if it is unknown.
    pub name: Option<String>,
    /// The topic id, or zero if it is unknown.
    pub topic_id: Uuid,
    pub error: ApiError,
}

/// `CreatePartitionsRequest`.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct CreatePartitions {
    /// The topics, in the order of the request; duplicates included.
    pub topics: Vec<CreatePartitionsTopic>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatePartitionsTopic {
    pub name: String,
    /// The new total number of partitions.
    pub count: i32,
    /// Brokers of each new partition.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// `AlterConfigOp.OpType`, in the order of its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpType {
    Set,
    /// Go back to the default.
    Delete,
    /// Add to a list.
    Append,
    /// Take from a list.
    Subtract,
}

impl OpType {
    pub fn from_id(id: i8) -> Option<OpType> {
        match id {
            0 => Some(OpType::Set),
            1 => Some(OpType::Delete),
            2 => Some(OpType::Append),
            3 => Some(OpType::Subtract),
            _ => None,
        }
    }

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            OpType::Set => "SET",
            OpType::Delete => "DELETE",
            OpType::Append => "APPEND",
            OpType::Subtract => "SUBTRACT",
        }
    }
}

/// `IncrementalAlterConfigsRequest`, loggers excepted.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct IncrementalAlterConfigs {
    /// The changes to each resource, in the order of the request; duplicates included.
    pub resources: Vec<(ConfigResource, Vec<AlterConfigOp>)>,
    pub validate_only: bool,
    pub via: Via,
}

/// The way that a request came to the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Via {
    /// Through a broker, which has made the checks that only a broker can make.
    #[default]
    Broker,
    /// From a client of the controller's own listener.
    ControllerListener,
}

/// `AlterConfigsRequest`.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct AlterConfigs {
    /// The new configs of each resource, in request order, duplicates included.
    pub resources: Vec<(ConfigResource, BTreeMap<String, String>)>,
    pub validate_only: bool,
    pub via: Via,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlterConfigOp {
    pub name: String,
    pub op: OpType,
    /// The value; `None` for Delete.
    pub value: Option<String>,
}

/// `ElectLeadersRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ElectLeaders {
    /// 0 preferred, 1 unclean.
    pub election_type: i8,
    /// Topic → partitions; `None` for all.
    pub topic_partitions: Option<Vec<(String, Vec<i32>)>>,
}

/// `AlterPartitionReassignmentsRequest`.
#[derive(Clone, Debug, PartialEq, Default, Serialize, Deserialize)]
pub struct AlterPartitionReassignments {
    /// Topic → (partition, replicas); `None` cancels.
    pub topics: Vec<(String, Vec<(i32, Option<Vec<i32>>)>)>,
    /// Whether a partition may get more or fewer replicas than it has (KIP-860).
    pub allow_replication_factor_change: bool,
}

/// `AlterPartitionRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlterPartition {
    pub broker_id: i32,
    pub broker_epoch: i64,
    pub partitions: Vec<AlterPartitionData>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlterPartitionData {
    pub topic_id: Uuid,
    pub partition: i32,
    /// Epoch that the leader leads in.
    pub leader_epoch: i32,
    /// The proposed ISR as (broker id, broker epoch or -1).
    pub new_isr: Vec<(i32, i64)>,
    /// 0 recovered, 1 recovering.
    pub leader_recovery_state: i8,
    /// Epoch of the partition that the change is based on.
    pub partition_epoch: i32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlterPartitionResult {
    pub topic_id: Uuid,
    pub partition: i32,
    /// The partition's new state, or the error that rejected the change.
    pub result: Result<AlteredPartition, KafkaError>,
}

/// State of a partition after AlterPartition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlteredPartition {
    pub leader_id: i32,
    pub leader_epoch: i32,
    pub isr: Vec<i32>,
    /// 0 recovered, 1 recovering.
    pub leader_recovery_state: i8,
    pub partition_epoch: i32,
}

/// `AssignReplicasToDirsRequest`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AssignReplicasToDirs {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// Directory → topic → partitions.
    pub directories: ByDirectory<i32>,
    /// The (topic, partition) pairs whose logs were missing and were recreated. `None` from a broker that does not
    /// report them: a log then counts as lost if its directory is gone.
    #[serde(default)]
    pub made_anew: Option<BTreeSet<(Uuid, i32)>>,
}

/// Per-partition values, grouped by directory id and then by topic id.
pub type ByDirectory<T> = Vec<(Uuid, Vec<(Uuid, Vec<T>)>)>;
