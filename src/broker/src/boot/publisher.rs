//! Applies committed metadata to this node, then publishes it (`BrokerMetadataPublisher`).
//!
//! Owner: one thread. It may block: opening a log after a crash reads all that was not flushed.
//!
//! Each image is applied in this order. Replicas are created, change roles or are removed. Topics are reconfigured. The
//! coordinators of internal topics are loaded or unloaded. Finally, handlers see the image, and tasks that wait for its
//! offset resume.

use ottla_base::ids::Uuid;
use ottla_config::dynamic::{self, BrokerResource};
use ottla_config::{BrokerConfig, keys};
use ottla_coordinator::group::api::DeletedTopic;
use ottla_metadata::changes::{Changes, LocalReplicaChanges};
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::partition::LeaderRecoveryState;
use ottla_server::access::Security;
use ottla_server::limits::connection_limits::{ConnectionCounts, ConnectionLimits};
use ottla_server::limits::quotas::Quotas;
use ottla_server::network::listeners::Listeners;
use ottla_server::node::configs::DynamicMaps;
use ottla_server::quorum::{ControllerHandle, MetadataCache, Notice, Published};
use ottla_server::remote::RemoteLogManager;
use ottla_server::replica::ReplicaManager;
use ottla_server::replica::fetchers::Fetchers;
use ottla_server::shards::{Coordinators, GroupCoordinators, ShareCoordinators, Transactions};
use ottla_server::telemetry::metrics::Metrics;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

/// The parts of the node that follow the metadata.
#[derive(Debug)]
pub(crate) struct Publisher {
    pub node_id: i32,
    /// The image that handlers see.
    pub metadata: Arc<MetadataCache>,
    pub replicas: Arc<ReplicaManager>,
    /// The handle to the controller, which also stores this broker's epoch.
    pub controller: Arc<ControllerHandle>,
    /// The tasks with which followers fetch from their leaders.
    pub fetchers: Arc<Fetchers>,
    pub remote: Option<Arc<RemoteLogManager>>,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<Transactions>,
    pub share_coordinators: Arc<ShareCoordinators>,
    /// The group, transaction and share coordinators, in the order in which they are loaded.
    pub coordinators: Vec<Arc<dyn Coordinators>>,
    pub connections: Arc<ConnectionCounts>,
    /// Limits on connections to controller listeners.
    pub controller_connections: Arc<ConnectionCounts>,
    pub quotas: Arc<Quotas>,
    pub metrics: Arc<Metrics>,
    pub listeners: Arc<Listeners>,
    /// The static configuration, which dynamic settings override.
    pub config: BrokerConfig,
    pub security: Arc<Security>,
    /// The id that this process registers with.
    pub incarnation_id: Uuid,
    /// Whether the first image has been applied.
    pub started: bool,
}

impl Publisher {
    /// Applies the notices that come in, until all senders are gone.
    pub(crate) fn run(mut self, incoming: &Receiver<Notice>) {
        let mut committed: Option<Published> = None;
        // What the records have removed until the first image is applied.
        let mut removals = Vec::new();
        // A controller has started with the security settings in its own log, which the first image may have removed.
        let mut may_have_new_security = self.config.roles.controller;
        while let Ok(first) = incoming.recv() {
            let mut retries_failed_logs = false;
            // Queued images are applied together.
            for notice in std::iter::once(first).chain(incoming.try_iter()) {
                may_have_new_security |= matches!(&notice, Notice::Committed(new) if is_broker_wide(&new.changes));
                if let (Notice::Committed(new), false) = (&notice, self.started) {
                    removals.extend(new.image.removals().cloned());
                }
                match (notice, &mut committed) {
                    (Notice::RetryFailedLogs, _) => retries_failed_logs = true,
                    (Notice::HungDirectories, _) => self.follow_hung_directories(),
                    (Notice::Committed(later), Some(published)) => {
                        published.changes.merge(later.changes);
                        published.image = later.image;
                        published.kraft_version = later.kraft_version;
                    }
                    (Notice::Committed(published), None) => committed = Some(published),
                }
            }
            if let Some(Published { image, changes, .. }) = &committed {
                self.metadata.on_committed(image, changes);
                // A controller's listener is open while the node catches up, so its security settings must not wait for
                // that.
                if (self.config.roles.controller || self.may_apply(image)) && std::mem::take(&mut may_have_new_security)
                {
                    self.security.reconfigure(&self.config, DynamicMaps::of(self.node_id, image).configs());
                }
                self.security.follow(image, self.is_recent(image));
            }
            if retries_failed_logs {
                let image = self.metadata.image_full();
                let unopened = self.replicas.unopened(&image);
                self.apply_local(&unopened, &image);
            }
            if let Some(published) = committed.take_if(|published| self.may_apply(&published.image)) {
                if !self.started {
                    self.replicas.delete_removed(&std::mem::take(&mut removals), &published.image);
                }
                self.apply(&published);
            }
        }
    }

    /// Returns whether `image` is recent enough to be applied. At startup, the local metadata log may be missing the
    /// newest topics, whose logs would then be treated as strays. An image with this process's registration contains
    /// everything that was committed before startup. Kafka's `MetadataLoader` waits for the high watermark instead.
    fn may_apply(&self, image: &MetadataImage) -> bool {
        self.started || !self.config.roles.broker || self.has_own_broker(image)
    }

    fn has_own_broker(&self, image: &MetadataImage) -> bool {
        image.broker(self.node_id).is_some_and(|broker| broker.incarnation_id == self.incarnation_id)
    }

    /// Whether `image` has everything that was committed before this process started. At a `metadata.version` where
    /// controllers do not register, a controller cannot tell, and takes any image as recent.
    fn is_recent(&self, image: &MetadataImage) -> bool {
        let cannot_know =
            image.metadata_version().is_some_and(|version| !version.is_controller_registration_supported());
        self.has_own_broker(image)
            || image.controller(self.node_id).is_some_and(|controller| controller.incarnation_id == self.incarnation_id)
            || cannot_know && !self.config.roles.broker
    }

    /// Opens logs, changes roles, loads and unloads coordinators.
    fn apply_local(&self, local: &LocalReplicaChanges, image: &MetadataImage) {
        // Keep the unfiltered followers, because coordinators in a hung directory must be unloaded too.
        let followers = &local.followers;
        let local = &*self.replicas.without_hung(local);
        self.replicas.apply(local, image);
        if !self.started && self.replicas.has_recovered() {
            // Recovery may have truncated a log below its checkpointed high watermark. Rewrite the checkpoint, so that
            // the records appended next do not count as committed.
            self.replicas.checkpoint_high_watermarks();
        }
        for follower in followers {
            // A coordinator must be unloaded before its log takes records from another leader.
            self.unload(&follower.topic, follower.index);
        }
        self.fetchers.assign(local);
        for coordinators in &self.coordinators {
            let Some(topic_id) = image.topic_id(coordinators.topic()) else { continue };
            for (_, index) in local.elected_leaders.iter().filter(|(topic, _)| *topic == topic_id) {
                // Another broker may have led in between, so the state is loaded again.
                coordinators.unload(*index);
            }
            let led = local.leaders.iter().filter(|l| l.topic_id == topic_id);
            Arc::clone(coordinators).load(led.filter_map(|l| self.replicas.get(topic_id, l.index)).collect());
        }
    }

    /// Isolates hung directories so that they do not block the others, and restores those that respond again.
    fn follow_hung_directories(&self) {
        self.fetchers.replace_all();
        let image = self.metadata.image_full();
        let take_roles = |directory| self.apply_local(&self.replicas.roles_in(directory, &image), &image);
        self.replicas.directories().take_back(take_roles);
    }

    fn unload(&self, topic: &str, index: i32) {
        self.coordinators.iter().filter(|of| of.topic() == topic).for_each(|coordinators| coordinators.unload(index));
    }

    /// Applies the dynamic configuration of this broker and of all brokers (`DynamicBrokerConfig.updateCurrentConfig`).
    /// Topics get the changed defaults when the caller reconfigures them.
    fn reconfigure(&self, image: &MetadataImage) {
        let maps = DynamicMaps::of(self.node_id, image);
        let rate = |key: &str| {
            let set = maps.broker.get(key).or_else(|| maps.cluster.get(key));
            set.and_then(|rate| rate.trim().parse().ok()).unwrap_or(i64::MAX)
        };
        self.replicas.throttle_moves(rate(keys::dynamic::REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND));
        let leader = keys::dynamic::LEADER_REPLICATION_THROTTLED_RATE;
        let follower = keys::dynamic::FOLLOWER_REPLICATION_THROTTLED_RATE;
        self.replicas.throttles().set_limits(rate(leader), rate(follower));
        let (config, left_out) = dynamic::effective_config(&self.config, maps.configs());
        for left in left_out {
            let whose = match left.resource {
                BrokerResource::Own => "of this broker",
                BrokerResource::Cluster => "of all brokers",
            };
            tracing::error!(
                target: "kafka.server.DynamicBrokerConfig",
                "Cannot apply the dynamic setting {} {whose}: {}. The value is not in effect. Correct or delete it \
                 with kafka-configs.",
                left.key,
                left.why.0.trim_end_matches('.')
            );
        }
        let (limits, unknown) = ConnectionLimits::of(&config);
        for host in unknown {
            tracing::warn!(
                "Cannot resolve the host {host} in max.connections.per.ip.overrides. Its override is ignored, so \
                 max.connections.per.ip applies. Correct the name, or use an IP address."
            );
        }
        self.controller_connections.reconfigure(limits.clone());
        self.connections.reconfigure(limits);
        self.listeners.reconfigure(&config);
        self.replicas.reconfigure_defaults(&config);
        self.fetchers.reconfigure(&config);
        self.remote.iter().for_each(|remote| remote.reconfigure(&config));
        self.transactions.reconfigure(&config);
    }

    /// Updates the metrics for changed topics and partitions.
    fn count(&self, image: &MetadataImage, changes: &Changes) {
        changes.topics_deleted.keys().for_each(|id| self.metrics.topic_deleted(*id));
        for ((topic, index), before) in changes.partitions.iter().filter(|_| self.started) {
            let Some(before) = before else { continue };
            let Some(now) = image.partition(*topic, *index) else { continue };
            if now.leader == self.node_id {
                self.metrics.isr_shrinks.mark((now.isr.len() < before.isr.len()).into());
                self.metrics.isr_expands.mark((now.isr.len() > before.isr.len()).into());
            }
            let is_elected = now.leader >= 0 && now.leader != before.leader;
            let is_unclean = is_elected && now.leader_recovery_state == LeaderRecoveryState::Recovering;
            self.metrics.unclean_elections.mark((is_unclean && self.controller.is_own_active()).into());
        }
    }

    fn apply(&mut self, published: &Published) {
        let Published { image, changes, kraft_version } = published;
        self.metadata.announce(Arc::clone(image));
        self.coordinators.iter().for_each(|coordinators| coordinators.on_metadata(image, changes));
        self.count(image, changes);
        let local = changes.local_changes(self.node_id, image);
        for (_, topic, index) in &local.deletes {
            self.unload(topic, *index);
        }
        let broker_wide = is_broker_wide(changes);
        if broker_wide {
            self.reconfigure(image);
        }
        if broker_wide {
            self.replicas.reconfigure(image.topics().map(|t| &*t.name), image);
        } else {
            let topics = changes.configs.iter().filter(|r| r.resource_type == ConfigResource::TOPIC);
            self.replicas.reconfigure(topics.map(|r| r.name.as_str()), image);
        }
        if !changes.brokers.is_empty() {
            let active = image.alive_brokers().filter(|broker| !broker.in_controlled_shutdown);
            self.replicas.peers().set_active(active.map(|broker| (broker.id, broker.epoch)).collect());
        }
        if changes.acls || broker_wide {
            self.metadata.on_permissions_changed(image);
        }
        if changes.client_quotas {
            self.quotas.reconfigure(image);
            self.connections.set_ip_quotas(image);
        }
        if !self.started
            && let Some(broker) = image.broker(self.node_id).filter(|_| self.config.roles.broker)
        {
            // Followers send the broker epoch to their leaders.
            self.controller.set_broker_epoch(broker.epoch);
        }
        let unopened = self.replicas.unopened_after(changes, image);
        self.apply_local(&local, image);
        if !unopened.leaders.is_empty() || !unopened.followers.is_empty() {
            self.apply_local(&unopened, image);
        }
        let has_deletions = !self.started || changes.has_deletions();
        if !self.started {
            self.started = true;
            self.replicas.set_strays_aside();
        }
        self.metadata.publish(Arc::clone(image), *kraft_version);
        if has_deletions {
            self.replicas.review_kept_logs();
        }
        let deleted: Vec<DeletedTopic> = changes
            .topics_deleted
            .values()
            .map(|t| DeletedTopic { name: t.name.to_string(), topic_id: t.id })
            .collect();
        // A topic that is merely missing from a metadata snapshot keeps its committed offsets, just as its logs are
        // kept.
        if !deleted.is_empty() && !changes.is_compared {
            self.share_coordinators.forget_topics(changes.topics_deleted.keys().copied().collect());
            self.groups.topics_deleted(deleted);
            self.remote.iter().for_each(|remote| remote.topics_deleted(changes.topics_deleted.keys().copied()));
        } else if changes.has_deletions() {
            self.groups.topics_deleted(Vec::new());
            self.remote.iter().for_each(|remote| remote.topics_deleted(std::iter::empty()));
        }
    }
}

/// Whether the dynamic configuration of a broker, or of all, has changed.
fn is_broker_wide(changes: &Changes) -> bool {
    changes.configs.iter().any(|resource| resource.resource_type == ConfigResource::BROKER)
}
