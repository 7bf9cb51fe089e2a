//! The group coordinator on this node (`GroupCoordinatorService`).
//!
//! A join of a classic group takes this path:
//! 1. FindCoordinator has `__consumer_offsets` created on first use (`node::topics`), and names the partition's leader.
//! 2. The handler of JoinGroup copies what a group keeps and submits the request, which waits while the shard loads.
//! 3. The core decides under the shard's lock (`group/classic/join.rs`). The response waits until all members have
//!    joined, or a timer fires.
//! 4. At SyncGroup the new generation's records go through `Shard::settle`: append, replay, high watermark, responses.

use super::brokers::Brokers;
use super::runtime::{Host, Kind, LogUse, Reader, Shards, Submitted};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_base::rng::Rng;
use ottla_config::strict::{Leniency, Strictness};
use ottla_config::{BrokerConfig, Origin, group, keys};
use ottla_coordinator::group::api::{
    DeletedTopic, DescribedGroup, ListedGroup, OffsetFetchRequest, OffsetFetchResponse,
};
use ottla_coordinator::group::consumer::ConsumerConfig;
use ottla_coordinator::group::consumer::api::ResolvedRegexes;
use ottla_coordinator::group::consumer::assignor::Assignor;
use ottla_coordinator::group::meters::{GroupCounts, GroupMeters, Progress};
use ottla_coordinator::group::modern::{Bounded, MembershipConfig, Partitions, Undescribed};
use ottla_coordinator::group::share::ShareConfig;
use ottla_coordinator::group::streams::{StreamsConfig, StreamsGroup};
use ottla_coordinator::group::{
    ExpectedMembers, GroupConfig, GroupCoordinator, GroupRequest, GroupResponse, GroupType,
};
use ottla_coordinator::runtime::{STEPS_LARGE, StateMachine};
use ottla_metadata::MetadataImage;
use ottla_metadata::features::{GROUP_VERSION, STREAMS_VERSION};
use ottla_metadata::notes::deletions::Deletion;
use ottla_metadata::requests::undelete::GroupPositions;
use ottla_record::compression::{Compression, CompressionType};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

pub type GroupCoordinators = Shards<GroupKind>;

/// The maximum number of groups that wait for their patterns to be matched. Further groups have to retry.
const MATCHINGS_MAX: usize = 1024;
/// A development node matches a group's patterns again at the first heartbeat after a topic has been created.
const DEVELOPMENT_REGEX_REFRESH_MS_MIN: i64 = 50;

#[derive(Debug)]
pub struct GroupKind {
    config: GroupConfig,
    strictness: Strictness,
    expected_members: Arc<ExpectedMembers>,
    /// The connections to the leaders of the partitions of share groups.
    pub(super) brokers: Brokers,
    /// Whether `consumer` is among `group.coordinator.rebalance.protocols`.
    has_consumer_protocol: bool,
    /// Whether `streams` is among `group.coordinator.rebalance.protocols`.
    has_streams_protocol: bool,
    /// Bounds the requests that wait for `matching`.
    line: Semaphore,
    /// Lets only one request match patterns at a time, because a malicious pattern can be slow.
    matching: Semaphore,
    large_responses: Semaphore,
}

impl Kind for GroupKind {
    type Machine = GroupCoordinator;
    const NAME: &'static str = "group";
    const TOPIC: &'static str = CONSUMER_OFFSETS_TOPIC;

    fn machine(&self, _: i32, image: &Arc<MetadataImage>) -> GroupCoordinator {
        let mut machine = GroupCoordinator::new(self.config.clone())
            .with_strictness(self.strictness)
            .with_expected_members(Arc::clone(&self.expected_members));
        machine.on_metadata(image);
        machine
    }

    fn call(&self, _: i32, call: Infallible) {
        match call {}
    }
}

impl GroupCoordinators {
    pub fn new(config: &BrokerConfig, host: Host, rng: Rng) -> Arc<GroupCoordinators> {
        let groups = &config.groups;
        let codec = CompressionType::from_id(u8::try_from(groups.offsets_topic_compression_id).unwrap_or(0));
        let log = LogUse {
            compression: Compression::of(codec.unwrap_or_default()),
            write_timeout_ms: u64::try_from(groups.offsets_commit_timeout_ms).unwrap_or(0),
            load_buffer_bytes: u32::try_from(groups.offsets_load_buffer_bytes).unwrap_or(u32::MAX),
        };
        let protocols = config.values.of(keys::GROUP_COORDINATOR_REBALANCE_PROTOCOLS);
        let kind = GroupKind {
            config: group_config(config),
            strictness: config.strictness(),
            expected_members: Arc::default(),
            brokers: Brokers::new(config, &host, format!("broker-{}-end-offsets", config.node_id)),
            has_consumer_protocol: protocols.iter().any(|name| name.eq_ignore_ascii_case(GroupType::Consumer.name())),
            has_streams_protocol: protocols.iter().any(|name| name.eq_ignore_ascii_case(GroupType::Streams.name())),
            line: Semaphore::new(MATCHINGS_MAX),
            matching: Semaphore::new(1),
            large_responses: Semaphore::new(crate::limits::long_computations_max()),
        };
        Shards::of(kind, host, log, rng)
    }

    pub fn expected_members(&self) -> &ExpectedMembers {
        &self.kind.expected_members
    }

    /// Whether configuration and `group.version` allow consumer groups.
    pub(crate) fn has_consumer_protocol(&self) -> bool {
        self.kind.has_consumer_protocol && self.host.metadata.latest().feature_level(GROUP_VERSION) >= 1
    }

    /// Whether configuration and `streams.version` allow streams groups.
    pub(crate) fn has_streams_protocol(&self) -> bool {
        self.kind.has_streams_protocol && self.host.metadata.latest().feature_level(STREAMS_VERSION) >= 1
    }

    pub(crate) async fn describe_streams_group(&self, group: &str) -> Result<StreamsGroup, ApiError> {
        self.copy(group, |coordinator, id| coordinator.describe_streams_group(id)).await.map_err(ApiError::bare)?
    }

    /// Returns the type of a group, or `None` if it does not exist.
    pub(crate) async fn type_of(&self, group: &str) -> Result<Option<GroupType>, KafkaError> {
        self.copy(group, |coordinator, id| {
            let classic = coordinator.classic_group(id).map(|_| GroupType::Classic);
            let consumer = coordinator.consumer_group(id).map(|_| GroupType::Consumer);
            let streams = coordinator.streams_group(id).map(|_| GroupType::Streams);
            classic.or(consumer).or(streams).or(coordinator.share_group(id).map(|_| GroupType::Share))
        })
        .await
    }

    /// Runs `read` on the coordinator of `group`. The read must be cheap for a group of any size.
    async fn copy<R: Send + 'static>(
        &self,
        group: &str,
        read: fn(&GroupCoordinator, &Arc<str>) -> R,
    ) -> Result<R, KafkaError> {
        self.reader().read(group, group.into(), |_, _| 1, read).await
    }

    /// Builds a response that costs `steps`. For a large one, another thread takes over this worker's tasks meanwhile.
    pub(crate) async fn make_response<R>(&self, steps: usize, make: impl FnOnce() -> R) -> R {
        if steps < STEPS_LARGE {
            return make();
        }
        let _turn = self.kind.large_responses.acquire().await;
        ottla_net::shutdown::block_in_place(make)
    }

    /// Waits for a turn to compile or match the patterns of a consumer group. `None` when too many wait for that.
    pub(crate) async fn turn_to_match(&self) -> Option<SemaphorePermit<'_>> {
        let _place = self.kind.line.try_acquire().ok()?;
        self.kind.matching.acquire().await.ok()
    }

    pub(crate) fn on_regexes_resolved(&self, matches: ResolvedRegexes) {
        if let Some(index) = self.partition_for(&matches.group_id) {
            self.notify(index, GroupRequest::ResolvedRegexes(matches));
        }
    }

    pub(crate) async fn describe_consumer_group(&self, group: &str) -> Result<Undescribed, ApiError> {
        self.copy(group, |coordinator, id| coordinator.describe_consumer_group(id)).await.map_err(ApiError::bare)?
    }

    /// Describes one share group. The outer error is the coordinator's, and the inner error is the group's.
    pub(crate) async fn describe_share_group(&self, group: &str) -> Result<Result<Undescribed, ApiError>, KafkaError> {
        self.copy(group, |coordinator, id| coordinator.describe_share_group(id)).await
    }

    /// Returns the partitions for which a share group has offsets.
    pub async fn initialized_partitions(&self, group: &str) -> Result<Partitions, KafkaError> {
        self.copy(group, |coordinator, id| coordinator.initialized_partitions(id)).await
    }

    /// The time after which a share group retries an initialization that has had no result.
    pub(crate) fn initialize_retry_interval(&self) -> Duration {
        Duration::from_millis(self.kind.config.share.initialize_retry_interval_ms)
    }

    /// Carries out an operation on the coordinator of `group`.
    pub async fn request(&self, group: &str, request: GroupRequest) -> Result<GroupResponse, KafkaError> {
        match request.rejection(&self.kind.config) {
            Some(response) => Ok(response),
            None => self.submit(self.partition_for(group), request).await.response().await,
        }
    }

    /// Submits the deletion of a group without awaiting it.
    pub(crate) async fn submit_deletion(&self, group: &str) -> Submitted<GroupResponse> {
        self.submit(self.partition_for(group), GroupRequest::DeleteGroups(vec![group.to_owned()])).await
    }

    pub(crate) async fn has_had_members(&self, group: &str) -> Result<bool, KafkaError> {
        self.reader().read(group, group.to_owned(), |_, _| 1, |coordinator, id| coordinator.has_had_members(id)).await
    }

    /// Lists the groups of each shard of this node.
    pub(crate) async fn list(
        &self,
        states: Vec<String>,
        types: Vec<String>,
    ) -> Result<Vec<Vec<ListedGroup>>, KafkaError> {
        self.read_all(
            Arc::new((states, types)),
            |coordinator, filters| coordinator.steps_of_list() * (1 + (filters.0.len() + filters.1.len()) / 16),
            |coordinator, filters| coordinator.list_groups(&filters.0, &filters.1),
        )
        .await
    }

    /// Returns how far the groups of this node had read a kept topic, which is to be restored as `name`.
    pub(crate) async fn kept_positions(
        &self,
        deletion: &Deletion,
        partitions: i32,
        name: &str,
    ) -> Result<GroupPositions, KafkaError> {
        let shards = self.read_all(
            Arc::new((deletion.clone(), partitions, name.to_owned())),
            // Nothing counts the kept offsets, and this is rare.
            |_, _| STEPS_LARGE,
            |coordinator, query| {
                let (deletion, partitions, name) = &**query;
                (coordinator.lowest_kept_positions(deletion, *partitions), coordinator.subscribed_groups(name))
            },
        );
        let mut positions = GroupPositions::default();
        for (lowest, subscribed) in shards.await? {
            positions.coordinators += 1;
            positions.subscribed += subscribed;
            for (partition, offset) in lowest {
                positions.lowest.entry(partition).and_modify(|lowest| *lowest = offset.min(*lowest)).or_insert(offset);
            }
        }
        Ok(positions)
    }

    /// Counts the groups of each shard of this node. Blocks, so it must not run on a data worker.
    pub fn census(&self) -> Result<Vec<GroupCounts>, KafkaError> {
        let counting = self.read_all((), |coordinator, ()| coordinator.steps_of_all(), |it, ()| it.census());
        self.host.runtime.block_on(counting)
    }

    /// Returns how far the groups of this node have consumed. Blocks, so it must not run on a data worker.
    pub fn progress(&self) -> Result<Vec<Progress>, KafkaError> {
        let reading = self.read_all((), |coordinator, ()| coordinator.steps_of_all(), |it, ()| it.progress());
        Ok(self.host.runtime.block_on(reading)?.into_iter().flatten().collect())
    }

    pub fn meters(&self) -> &GroupMeters {
        &self.kind.config.meters
    }

    /// Removes the committed offsets of deleted topics, and follows the deletion notes. This runs in the background,
    /// because there may be many.
    pub fn topics_deleted(self: &Arc<Self>, topics: Vec<DeletedTopic>) {
        // Skip this if there is no offsets topic, or the event could reach coordinators that are created after a reset.
        if self.host.metadata.latest().topic(CONSUMER_OFFSETS_TOPIC).is_some() {
            let this = Arc::clone(self);
            self.host.runtime.spawn_blocking(move || this.notify_all(|| GroupRequest::TopicsDeleted(topics.clone())));
        }
    }
}

impl Reader<'_, GroupKind> {
    /// Serves an OffsetFetch without `require_stable`.
    pub(crate) async fn offset_fetch(
        &mut self,
        request: OffsetFetchRequest,
    ) -> Result<OffsetFetchResponse, KafkaError> {
        let group = request.group_id.clone();
        self.read(&group, request, GroupCoordinator::steps_of_fetch, GroupCoordinator::offset_fetch).await
    }

    pub async fn describe(&mut self, group: &str, api_version: i16) -> Result<DescribedGroup, KafkaError> {
        self.read(
            group,
            (group.to_owned(), api_version),
            |coordinator, (id, _)| coordinator.steps_of_group(id),
            |coordinator, (id, api_version)| coordinator.describe_group(id, *api_version),
        )
        .await
    }
}

pub fn group_config(config: &BrokerConfig) -> GroupConfig {
    let groups = &config.groups;
    let unsigned = |n: i64| u64::try_from(n).unwrap_or(0);
    GroupConfig {
        min_session_timeout_ms: groups.session_timeout_ms_min,
        max_session_timeout_ms: groups.session_timeout_ms_max,
        max_size: usize::try_from(groups.size_max).unwrap_or(0),
        initial_rebalance_delay_ms: unsigned(groups.initial_rebalance_delay_ms.into()),
        offset_metadata_max_bytes: usize::try_from(groups.offset_metadata_bytes_max).unwrap_or(0),
        offsets_retention_ms: groups.offsets_retention_ms,
        offsets_retention_check_interval_ms: unsigned(groups.offsets_retention_check_interval_ms),
        share: share_config(config),
        streams: streams_config(config),
        consumer: consumer_config(config),
        ..GroupConfig::default()
    }
}

fn share_config(config: &BrokerConfig) -> ShareConfig {
    let values = &config.values;
    let membership = membership_config(config, GroupType::Share);
    let retry_ms =
        values.of(keys::GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS).max(config.groups.offsets_commit_timeout_ms);
    ShareConfig { membership, initialize_retry_interval_ms: u64::try_from(retry_ms).unwrap_or(0) }
}

fn membership_config(config: &BrokerConfig, kind: GroupType) -> MembershipConfig {
    let number = |name: &str| config.values.int(&format!("group.{}.{name}", kind.name()));
    let bounded = |name: &str| Bounded {
        default: number(name),
        min: number(&format!("min.{name}")),
        max: number(&format!("max.{name}")),
    };
    MembershipConfig {
        kind,
        node_id: config.node_id,
        session_timeout: bounded("session.timeout.ms"),
        heartbeat_interval: bounded("heartbeat.interval.ms"),
        assignment_interval: bounded("assignment.interval.ms"),
        max_size: usize::try_from(number("max.size")).unwrap_or(0),
        shortens_waits: config.strictness().allows(Leniency::GroupWaits),
    }
}

fn streams_config(config: &BrokerConfig) -> StreamsConfig {
    let values = &config.values;
    let bounded = |default, min, max| Bounded { default: values.of(default), min, max };
    StreamsConfig {
        membership: membership_config(config, GroupType::Streams),
        has_development_heartbeats: config.settings.origin(keys::GROUP_STREAMS_HEARTBEAT_INTERVAL_MS.name)
            == &Origin::Sample,
        standbys: bounded(
            keys::GROUP_STREAMS_NUM_STANDBY_REPLICAS,
            0,
            values.of(keys::GROUP_STREAMS_MAX_STANDBY_REPLICAS),
        ),
        initial_delay: bounded(keys::GROUP_STREAMS_INITIAL_REBALANCE_DELAY_MS, 0, i32::MAX),
        task_offset_interval: bounded(
            keys::GROUP_STREAMS_TASK_OFFSET_INTERVAL_MS,
            values.of(keys::GROUP_STREAMS_MIN_TASK_OFFSET_INTERVAL_MS),
            i32::MAX,
        ),
        acceptable_recovery_lag: values.of(keys::GROUP_STREAMS_ACCEPTABLE_RECOVERY_LAG),
        tags: values.of(keys::GROUP_STREAMS_RACK_AWARE_ASSIGNMENT_TAGS).to_vec(),
    }
}

fn consumer_config(config: &BrokerConfig) -> ConsumerConfig {
    let values = &config.values;
    let policy = values.of(keys::GROUP_CONSUMER_MIGRATION_POLICY);
    let allows = |way: &str| policy.eq_ignore_ascii_case(way) || policy.eq_ignore_ascii_case("bidirectional");
    ConsumerConfig {
        membership: membership_config(config, GroupType::Consumer),
        assignors: group::assignors(values, "consumer").into_iter().flatten().filter_map(Assignor::named).collect(),
        upgrades: allows("upgrade"),
        downgrades: allows("downgrade"),
        regex_refresh_interval_ms: values.of(keys::GROUP_CONSUMER_REGEX_REFRESH_INTERVAL_MS).into(),
        regex_refresh_interval_ms_min: match config.settings.is_development()
            && config.strictness().allows(Leniency::GroupWaits)
        {
            true => DEVELOPMENT_REGEX_REFRESH_MS_MIN,
            false => ConsumerConfig::default().regex_refresh_interval_ms_min,
        },
    }
}
