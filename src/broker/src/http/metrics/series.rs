//! Metrics of the node, from its meters, the metadata image and the views of replicas. A scrape waits for no partition,
//! but it does wait for the coordinators' shards and for the sizes of the volumes.

use super::page::{Counter, Gauge, Page, Sample};
use super::{groups, lag};
use crate::http::damage::damaged_replicas;
use crate::node::Node;
use crate::remote::RemoteLogManager;
use crate::replica::Replica;
use crate::telemetry::metrics::{Authentication, TopicMeter};
use ottla_base::config::SecurityProtocol;
use ottla_metadata::MetadataImage;
use ottla_metadata::partition::PartitionRegistration;
use ottla_os::file::{self, Space};
use ottla_replication::broker_lifecycle::Phase;
use ottla_replication::partition::PartitionView;
use ottla_replication::progress::Pace;
use ottla_storage::remote_log::RemoteLogStats;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

pub fn write(page: &mut Page<'_>, node: &Arc<Node>) -> fmt::Result {
    let image = node.metadata.image_full();
    network(page, node)?;
    authentications(page, node)?;
    quorum(page, node, &image)?;
    progress(page, node)?;
    // The volumes and the coordinators' shards may wait for a disk, and a scrape must still report that it hangs.
    let may_wait = node.progress.paces().iter().all(|(_, pace)| *pace != Pace::Hung);
    if may_wait {
        disks(page, node)?;
    }
    if node.config.roles.controller {
        controller(page, node, &image)?;
    }
    if node.config.roles.broker {
        let local: Vec<LocalReplica> =
            node.replicas.all().into_iter().filter_map(|r| LocalReplica::new(r, &image)).collect();
        broker(page, node, &image)?;
        topics(page, node)?;
        schema_validation(page, node)?;
        node.remote.iter().try_for_each(|remote| tiered_storage(page, remote))?;
        replica_manager(page, node, &local)?;
        partitions(page, &local)?;
        damage(page, node)?;
        if may_wait {
            transactions(page, node, &local)?;
            groups::write(page, node)?;
            lag::write(page, node)?;
        }
    }
    Ok(())
}

fn gauges(page: &mut Page<'_>, prefix: &str, counts: &[(&str, usize)]) -> fmt::Result {
    counts.iter().try_for_each(|(name, count)| page.gauge(&format!("{prefix}:{name}"), *count as f64))
}

fn network(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let [mut rates, mut errors, mut counts, mut times] = [const { Vec::<Sample>::new() }; 4];
    for (name, requests) in node.metrics.requests() {
        let request = || ("request", name.to_owned());
        for (version, count) in &requests.by_version {
            rates.push((vec![request(), ("version", version.to_string())], *count as f64));
        }
        for (error, count) in &requests.errors {
            errors.push((vec![("error", error.name().to_owned()), request()], *count as f64));
        }
        counts.push((vec![request()], requests.by_version.values().sum::<u64>() as f64));
        for (label, share) in QUANTILES {
            times.push((vec![("quantile", label.to_owned()), request()], requests.quantile_ms(share).into()));
        }
    }
    page.family("kafka.network:RequestMetrics:RequestsPerSec", Counter, &mut rates.into_iter())?;
    page.family("kafka.network:RequestMetrics:ErrorsPerSec", Counter, &mut errors.into_iter())?;
    page.family("kafka.network:RequestMetrics:TotalTimeMs", Gauge, &mut times.into_iter())?;
    page.family("kafka.network:RequestMetrics:TotalTimeMs:Count", Counter, &mut counts.into_iter())?;
    // This is the name by Strimzi's rules. The exporter's example puts listener and thread into the name.
    let mut connections = node.config.listeners.iter().map(|endpoint| {
        let name = &endpoint.listener;
        let open = node.connections.open_at(name) + node.controller_connections.open_at(name);
        (vec![("listener", name.clone())], open as f64)
    });
    page.family("kafka.server:socket-server-metrics:connection-count", Gauge, &mut connections)
}

/// Reports the listeners that have TLS or SASL.
fn authentications(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let secured = || node.config.listeners.iter().filter(|endpoint| endpoint.protocol != SecurityProtocol::Plaintext);
    if secured().next().is_none() {
        return Ok(());
    }
    for (name, outcome) in [
        ("successful-authentication", Authentication::Successful),
        ("failed-authentication", Authentication::Failed),
        ("successful-reauthentication", Authentication::SuccessfulAgain),
        ("failed-reauthentication", Authentication::FailedAgain),
    ] {
        let mut samples = secured().map(|endpoint| {
            let count = node.metrics.authentications(&endpoint.listener, outcome);
            (vec![("listener", endpoint.listener.clone())], count as f64)
        });
        page.family(&format!("kafka.server:socket-server-metrics:{name}"), Counter, &mut samples)?;
    }
    Ok(())
}

fn quorum(page: &mut Page<'_>, node: &Node, image: &MetadataImage) -> fmt::Result {
    let leader = node.controller.leader();
    page.gauge("kafka.server:raft-metrics:current-leader", leader.id.into())?;
    page.gauge("kafka.server:raft-metrics:current-epoch", leader.epoch.into())?;
    page.gauge("kafka.server:raft-metrics:high-watermark", (node.metadata.latest().last_offset() + 1) as f64)?;
    page.gauge("kafka.server:MetadataLoader:CurrentControllerId", leader.id.into())?;
    let Some(version) = image.metadata_version() else { return Ok(()) };
    page.gauge("kafka.server:MetadataLoader:CurrentMetadataVersion", version.0.into())
}

fn progress(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let sample =
        |(path, pace): (&Path, Pace)| (vec![("path", path.display().to_string())], (pace == Pace::Hung).into());
    page.family("ottla_disk_hung", Gauge, &mut node.progress.paces().into_iter().map(sample))?;
    page.gauge("ottla_sends_clients_on", node.sends_clients_on().into())?;
    page.counter("ottla_leader_handovers", node.metrics.handovers.count() as f64)
}

/// Reports the volume of each log directory, and of the metadata log.
fn disks(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let directories = node.replicas.directories();
    // The volume of a failed directory may never answer.
    let online = (0..directories.all().len()).filter(|directory| !directories.is_offline(*directory));
    let paths: BTreeSet<&Path> = online.map(|at| directories.path(at)).chain([directories.metadata_dir()]).collect();
    let spaces: Vec<_> = paths.into_iter().filter_map(|path| Some((path, file::space(path).ok()?))).collect();
    let values: [(&str, fn(&Space) -> u64); 2] = [
        ("ottla_log_dir_usable_bytes", |space| space.usable_bytes),
        ("ottla_log_dir_total_bytes", |space| space.total_bytes),
    ];
    for (name, value) in values {
        let sample = |(path, space): &(&Path, Space)| (vec![("path", path.display().to_string())], value(space) as f64);
        page.family(name, Gauge, &mut spaces.iter().map(sample))?;
    }
    let is_full = |at: usize| {
        let labels = vec![("path", directories.path(at).display().to_string())];
        (labels, f64::from(u8::from(directories.space(at).is_lacking())))
    };
    page.family("ottla_log_dir_full", Gauge, &mut (0..directories.all().len()).map(is_full))
}

fn controller(page: &mut Page<'_>, node: &Node, image: &MetadataImage) -> fmt::Result {
    let partitions = || image.topics().flat_map(|topic| topic.partitions.values());
    let counts = [
        ("ActiveControllerCount", node.controller.is_own_active().into()),
        ("ActiveBrokerCount", image.alive_brokers().count()),
        ("FencedBrokerCount", image.brokers().filter(|broker| broker.fenced).count()),
        ("GlobalTopicCount", image.topic_count()),
        ("GlobalPartitionCount", partitions().count()),
        ("OfflinePartitionsCount", partitions().filter(|p| p.leader < 0).count()),
        ("PreferredReplicaImbalanceCount", partitions().filter(|p| p.replicas.first() != Some(&p.leader)).count()),
    ];
    gauges(page, "kafka.controller:KafkaController", &counts)?;
    page.gauge("kafka.controller:KafkaController:LastAppliedRecordOffset", image.last_offset() as f64)?;
    let unclean = node.metrics.unclean_elections.count();
    page.counter("kafka.controller:ControllerStats:UncleanLeaderElectionsPerSec", unclean as f64)
}

fn broker(page: &mut Page<'_>, node: &Node, image: &MetadataImage) -> fmt::Result {
    let state = match node.lifecycle.with(|lifecycle| lifecycle.phase()) {
        Phase::NotRunning => 0.0,
        Phase::Starting => 1.0,
        Phase::Recovery => 2.0,
        Phase::Running => 3.0,
        Phase::PendingControlledShutdown => 6.0,
        Phase::ShuttingDown => 7.0,
    };
    page.gauge("kafka.server:KafkaServer:BrokerState", state)?;
    page.gauge("kafka.server:broker-metadata-metrics:last-applied-record-offset", image.last_offset() as f64)?;
    let directories = node.replicas.directories();
    let offline = (0..directories.all().len()).filter(|directory| directories.is_offline(*directory));
    page.gauge("kafka.log:LogManager:OfflineLogDirectoryCount", offline.count() as f64)?;
    let cache = node.fetch_sessions.lock();
    page.gauge("kafka.server:FetchSessionCache:NumIncrementalFetchSessions", cache.sessions() as f64)?;
    page.gauge("kafka.server:FetchSessionCache:NumIncrementalFetchPartitionsCached", cache.cached_partitions() as f64)?;
    page.counter("kafka.server:FetchSessionCache:IncrementalFetchSessionEvictionsPerSec", cache.evictions() as f64)
}

fn topics(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let metrics = &node.metrics;
    for meter in TopicMeter::LOCAL.into_iter().chain(TopicMeter::REMOTE.into_iter().filter(|_| node.remote.is_some())) {
        let (all, each) = metrics.of_topics(meter);
        let each = each.into_iter().map(|(topic, count)| (vec![("topic", topic.to_string())], count as f64));
        let mut samples = [(Vec::new(), all as f64)].into_iter().chain(each);
        page.family(&format!("kafka.server:BrokerTopicMetrics:{meter:?}PerSec"), Counter, &mut samples)?;
    }
    let meters = [
        ("kafka.server:BrokerTopicMetrics:ReplicationBytesInPerSec", &metrics.replication_bytes_in),
        ("kafka.server:BrokerTopicMetrics:ReplicationBytesOutPerSec", &metrics.replication_bytes_out),
        ("kafka.server:ReplicaManager:IsrShrinksPerSec", &metrics.isr_shrinks),
        ("kafka.server:ReplicaManager:IsrExpandsPerSec", &metrics.isr_expands),
        ("kafka.server:ReplicaManager:FailedIsrUpdatesPerSec", &metrics.failed_isr_updates),
    ];
    meters.into_iter().try_for_each(|(name, meter)| page.counter(name, meter.count() as f64))
}

/// A topic has a series only once it has counted something: most topics validate nothing.
fn schema_validation(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let meters = [
        ("ottla_schema_validation_refused_batches", TopicMeter::SchemaRefusedBatches),
        ("ottla_schema_validation_deferred_batches", TopicMeter::SchemaDeferredBatches),
    ];
    for (name, meter) in meters {
        let (all, each) = node.metrics.of_topics(meter);
        let each = each.into_iter().filter(|(_, count)| *count > 0);
        let each = each.map(|(topic, count)| (vec![("topic", topic.to_string())], count as f64));
        page.family(name, Counter, &mut [(Vec::new(), all as f64)].into_iter().chain(each))?;
    }
    Ok(())
}

fn tiered_storage(page: &mut Page<'_>, remote: &RemoteLogManager) -> fmt::Result {
    let values: [(&str, fn(&RemoteLogStats) -> u64); 6] = [
        ("RemoteCopyLagBytes", |stats| stats.copy_lag_bytes),
        ("RemoteCopyLagSegments", |stats| stats.copy_lag_segments),
        ("RemoteDeleteLagBytes", |stats| stats.delete_lag_bytes),
        ("RemoteDeleteLagSegments", |stats| stats.delete_lag_segments),
        ("RemoteLogMetadataCount", |stats| stats.segments),
        ("RemoteLogSizeBytes", |stats| stats.bytes),
    ];
    let censuses = remote.censuses();
    for (name, value) in values {
        let mut topics: BTreeMap<&str, u64> = BTreeMap::new();
        censuses.iter().for_each(|(topic, census)| *topics.entry(topic).or_default() += value(census));
        let each = topics.iter().map(|(topic, sum)| (vec![("topic", (*topic).to_owned())], *sum as f64));
        let mut samples = [(Vec::new(), topics.values().sum::<u64>() as f64)].into_iter().chain(each);
        page.family(&format!("kafka.server:BrokerTopicMetrics:{name}"), Gauge, &mut samples)?;
    }
    let queue = "org.apache.kafka.storage.internals.log:RemoteStorageThreadPool:RemoteLogReaderTaskQueueSize";
    page.gauge(queue, remote.pending_reads() as f64)?;
    page.counter("kafka.server:DelayedRemoteFetchMetrics:ExpiresPerSec", remote.expired_fetches.count() as f64)
}

/// A replica of this node, as the scrape found it.
struct LocalReplica {
    replica: Arc<Replica>,
    view: Arc<PartitionView>,
    /// Set if the replica leads, because only leaders report the ISR.
    led: Option<Arc<PartitionRegistration>>,
    min_isr: usize,
}

impl LocalReplica {
    fn new(replica: Arc<Replica>, image: &MetadataImage) -> Option<LocalReplica> {
        let registration = image.partition(replica.topic_id, replica.index)?;
        let view = replica.view();
        let wanted = usize::try_from(replica.settings().min_insync_replicas).unwrap_or(1);
        let led = view.is_leader.then(|| Arc::clone(registration));
        Some(LocalReplica { replica, view, led, min_isr: wanted.min(registration.replicas.len()) })
    }

    /// Counts the records that `read_committed` consumers cannot read yet, because a transaction is open.
    fn unstable_records(&self) -> i64 {
        self.view.log.high_watermark.saturating_sub(self.view.log.last_stable_offset)
    }

    fn is_under_replicated(&self) -> bool {
        self.led.as_ref().is_some_and(|p| p.isr.len() + p.adding_replicas.len() < p.replicas.len())
    }

    fn is_under_min_isr(&self) -> bool {
        self.led.as_ref().is_some_and(|p| p.isr.len() < self.min_isr)
    }

    fn is_at_min_isr(&self) -> bool {
        self.led.as_ref().is_some_and(|p| p.isr.len() == self.min_isr)
    }
}

fn replica_manager(page: &mut Page<'_>, node: &Node, local: &[LocalReplica]) -> fmt::Result {
    let count = |holds: fn(&LocalReplica) -> bool| local.iter().filter(|replica| holds(replica)).count();
    let offline = node.replicas.failed_count();
    let counts = [
        ("PartitionCount", local.len() + offline),
        ("LeaderCount", count(|r| r.led.is_some())),
        ("OfflineReplicaCount", offline),
        ("UnderReplicatedPartitions", count(LocalReplica::is_under_replicated)),
        ("UnderMinIsrPartitionCount", count(LocalReplica::is_under_min_isr)),
        ("AtMinIsrPartitionCount", count(LocalReplica::is_at_min_isr)),
        ("ReassigningPartitions", count(|r| r.led.as_ref().is_some_and(|p| p.is_reassigning()))),
    ];
    gauges(page, "kafka.server:ReplicaManager", &counts)?;
    let followers = local.iter().filter(|r| r.led.is_none());
    let lag = followers.map(|r| r.replica.leader_high_watermark().saturating_sub(r.view.log.log_end_offset));
    let sample = (vec![("clientId", "Replica".to_owned())], lag.fold(0, i64::max) as f64);
    page.family("kafka.server:ReplicaFetcherManager:MaxLag", Gauge, &mut [sample].into_iter())
}

fn partitions(page: &mut Page<'_>, local: &[LocalReplica]) -> fmt::Result {
    let values: [(&str, fn(&LocalReplica) -> f64); 10] = [
        ("kafka.log:Log:Size", |r| r.view.log.size() as f64),
        ("kafka.log:Log:NumLogSegments", |r| r.view.log.segment_count() as f64),
        ("kafka.log:Log:LogStartOffset", |r| r.view.log.log_start_offset as f64),
        ("kafka.log:Log:LogEndOffset", |r| r.view.log.log_end_offset as f64),
        ("kafka.cluster:Partition:ReplicasCount", |r| r.led.as_ref().map_or(0.0, |p| p.replicas.len() as f64)),
        ("kafka.cluster:Partition:InSyncReplicasCount", |r| r.led.as_ref().map_or(0.0, |p| p.isr.len() as f64)),
        ("kafka.cluster:Partition:UnderReplicated", |r| r.is_under_replicated().into()),
        ("kafka.cluster:Partition:UnderMinIsr", |r| r.is_under_min_isr().into()),
        ("kafka.cluster:Partition:AtMinIsr", |r| r.is_at_min_isr().into()),
        ("kafka.cluster:Partition:LastStableOffsetLag", |r| r.unstable_records() as f64),
    ];
    for (name, value) in values {
        page.family(name, Gauge, &mut local.iter().map(|r| (labels(&r.replica.topic, r.replica.index), value(r))))?;
    }
    Ok(())
}

/// Reports damaged replicas and their repair. Kafka has none of these metrics.
fn damage(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let damaged = damaged_replicas(node);
    page.gauge("ottla_damaged_replicas", damaged.len() as f64)?;
    let mut lost = damaged.iter().map(|replica| (labels(&replica.topic, replica.index), replica.lost.count() as f64));
    page.family("ottla_partition_lost_offsets", Gauge, &mut lost)?;
    let meters = [
        ("ottla_log_checked_bytes", &node.metrics.log_bytes_checked),
        ("ottla_log_losses_found", &node.metrics.log_losses_found),
        ("ottla_log_indexes_rebuilt", &node.metrics.log_indexes_rebuilt),
        ("ottla_repairs", &node.metrics.repairs),
        ("ottla_repaired_bytes", &node.metrics.repaired_bytes),
        ("ottla_truncations_refused", &node.metrics.truncations_refused),
        ("ottla_truncations_set_aside", &node.metrics.truncations_set_aside),
    ];
    meters.into_iter().try_for_each(|(name, meter)| page.counter(name, meter.count() as f64))
}

fn labels(topic: &str, index: i32) -> Vec<(&'static str, String)> {
    vec![("partition", index.to_string()), ("topic", topic.to_string())]
}

/// Reports open transactions by partition and by coordinator, because only its partitions know a hanging one.
fn transactions(page: &mut Page<'_>, node: &Node, local: &[LocalReplica]) -> fmt::Result {
    let waiting = local.iter().filter(|r| r.led.is_some() && r.unstable_records() > 0);
    let mut offsets =
        waiting.map(|r| (labels(&r.replica.topic, r.replica.index), r.view.log.last_stable_offset as f64));
    page.family("ottla_partition_open_transaction_offset", Gauge, &mut offsets)?;
    // The counts are unknown while a coordinator loads.
    let Ok(census) = node.transactions.census() else { return Ok(()) };
    let mut states = census.by_state.iter().map(|(state, count)| (vec![("state", (*state).to_owned())], *count as f64));
    page.family("ottla_transactional_ids", Gauge, &mut states)?;
    let age_ms = census.oldest_open_ms.map_or(0, |start_ms| node.data_time().wall_ms.saturating_sub(start_ms).max(0));
    page.gauge("ottla_oldest_open_transaction_seconds", age_ms as f64 / 1e3)
}
