//! Metrics of the node, from its meters, the metadata image and the views of replicas. A scrape waits for no partition,
//! but it does wait for the coordinators' shards and for the sizes of the volumes.

use super::page::{Counter, Gauge, Page, Sample};
use super::{groups, lag, raft};
use crate::http::corruption::corrupt_replicas;
use ottla_config::SecurityProtocol;
use ottla_metadata::MetadataImage;
use ottla_metadata::partition::PartitionRegistration;
use ottla_os::file::{self, Space};
use ottla_replication::broker_lifecycle::Phase;
use ottla_replication::partition::PartitionView;
use ottla_replication::progress::Pace;
use ottla_server::node::Node;
use ottla_server::remote::RemoteLogManager;
use ottla_server::replica::Replica;
use ottla_server::telemetry::metrics::{Authentication, TopicMeter};
use ottla_storage::remote_log::RemoteLogStats;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

pub(super) fn write(page: &mut Page<'_>, node: &Arc<Node>) -> fmt::Result {
    let image = node.metadata.image_full();
    network(page, node)?;
    authentications(page, node)?;
    raft::write(page, node)?;
    metadata_loader(page, node, &image)?;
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
        corruption(page, node)?;
        if may_wait {
            transactions(page, node, &local)?;
            groups::write(page, node)?;
            lag::write(page, node)?;
        }
    }
    Ok(())
}

fn gauges(page: &mut Page<'_>, prefix: &str, counts: &[(&str, &str, usize)]) -> fmt::Result {
    counts.iter().try_for_each(|(name, help, count)| page.gauge(&format!("{prefix}:{name}"), help, *count as f64))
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
    page.family(
        "kafka.network:RequestMetrics:RequestsPerSec",
        "Completed requests, by API and version.",
        Counter,
        &mut rates.into_iter(),
    )?;
    page.family(
        "kafka.network:RequestMetrics:ErrorsPerSec",
        "Error codes in responses, by API. NONE counts successes.",
        Counter,
        &mut errors.into_iter(),
    )?;
    page.family(
        "kafka.network:RequestMetrics:TotalTimeMs",
        "Milliseconds until the response was ready, as quantiles of an API's latest 1,024 requests.",
        Gauge,
        &mut times.into_iter(),
    )?;
    page.family(
        "kafka.network:RequestMetrics:TotalTimeMs:Count",
        "Completed requests, by API.",
        Counter,
        &mut counts.into_iter(),
    )?;
    // This is the name by Strimzi's rules. The exporter's example puts listener and thread into the name.
    let mut connections = node.config.listeners.iter().map(|endpoint| {
        let name = &endpoint.listener;
        let open = node.connections.open_at(name) + node.controller_connections.open_at(name);
        (vec![("listener", name.clone())], open as f64)
    });
    page.family(
        "kafka.server:socket-server-metrics:connection-count",
        "Open connections, by listener.",
        Gauge,
        &mut connections,
    )
}

/// Reports the listeners that have TLS or SASL.
fn authentications(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let secured = || node.config.listeners.iter().filter(|endpoint| endpoint.protocol != SecurityProtocol::Plaintext);
    if secured().next().is_none() {
        return Ok(());
    }
    for (name, help, outcome) in [
        ("successful-authentication", "Connections that have authenticated, by listener.", Authentication::Successful),
        ("failed-authentication", "Failed TLS handshakes and logins, by listener.", Authentication::Failed),
        (
            "successful-reauthentication",
            "Successful re-authentications of open connections, by listener.",
            Authentication::SuccessfulAgain,
        ),
        (
            "failed-reauthentication",
            "Failed re-authentications of open connections, by listener.",
            Authentication::FailedAgain,
        ),
    ] {
        let mut samples = secured().map(|endpoint| {
            let count = node.metrics.authentications(&endpoint.listener, outcome);
            (vec![("listener", endpoint.listener.clone())], count as f64)
        });
        page.family(&format!("kafka.server:socket-server-metrics:{name}"), help, Counter, &mut samples)?;
    }
    Ok(())
}

fn metadata_loader(page: &mut Page<'_>, node: &Node, image: &MetadataImage) -> fmt::Result {
    let leader = node.controller.leader();
    page.gauge(
        "kafka.server:MetadataLoader:CurrentControllerId",
        "The node id of the active controller, or -1 if none is known.",
        leader.id.into(),
    )?;
    let Some(version) = image.metadata_version() else { return Ok(()) };
    page.gauge(
        "kafka.server:MetadataLoader:CurrentMetadataVersion",
        "The feature level of metadata.version.",
        version.0.into(),
    )
}

fn progress(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let sample =
        |(path, pace): (&Path, Pace)| (vec![("path", path.display().to_string())], (pace == Pace::Hung).into());
    page.family(
        "ottla_disk_hung",
        "1 while the log directory or metadata log at this path does not respond.",
        Gauge,
        &mut node.progress.paces().into_iter().map(sample),
    )?;
    page.gauge(
        "ottla_sends_clients_on",
        "1 while the broker redirects its clients to other brokers, because it cannot learn who leads in its place.",
        node.sends_clients_on().into(),
    )?;
    page.counter(
        "ottla_leader_handovers",
        "Partitions whose leadership this broker gave up, because their followers could not reach it.",
        node.metrics.handovers.count() as f64,
    )
}

/// Reports the volume of each log directory, and of the metadata log.
fn disks(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let directories = node.replicas.directories();
    // The volume of a failed directory may never answer.
    let online = (0..directories.all().len()).filter(|directory| !directories.is_offline(*directory));
    let paths: BTreeSet<&Path> = online.map(|at| directories.path(at)).chain([directories.metadata_dir()]).collect();
    let spaces: Vec<_> = paths.into_iter().filter_map(|path| Some((path, file::space(path).ok()?))).collect();
    let values: [(&str, &str, fn(&Space) -> u64); 2] = [
        ("ottla_log_dir_usable_bytes", "Free disk space on the volume of a log directory, in bytes.", |space| {
            space.usable_bytes
        }),
        ("ottla_log_dir_total_bytes", "The size of the volume of a log directory, in bytes.", |space| {
            space.total_bytes
        }),
    ];
    for (name, help, value) in values {
        let sample = |(path, space): &(&Path, Space)| (vec![("path", path.display().to_string())], value(space) as f64);
        page.family(name, help, Gauge, &mut spaces.iter().map(sample))?;
    }
    let is_full = |at: usize| {
        let labels = vec![("path", directories.path(at).display().to_string())];
        (labels, f64::from(u8::from(directories.space(at).is_short_of_space())))
    };
    page.family(
        "ottla_log_dir_full",
        "1 while a log directory rejects records for lack of disk space.",
        Gauge,
        &mut (0..directories.all().len()).map(is_full),
    )
}

fn controller(page: &mut Page<'_>, node: &Node, image: &MetadataImage) -> fmt::Result {
    let partitions = || image.topics().flat_map(|topic| topic.partitions.values());
    let counts = [
        (
            "ActiveControllerCount",
            "1 if this node is the active controller, else 0.",
            node.controller.is_own_active().into(),
        ),
        ("ActiveBrokerCount", "Registered brokers that are not fenced.", image.alive_brokers().count()),
        (
            "FencedBrokerCount",
            "Registered brokers that are fenced.",
            image.brokers().filter(|broker| broker.fenced).count(),
        ),
        ("GlobalTopicCount", "Topics in the cluster.", image.topic_count()),
        ("GlobalPartitionCount", "Partitions in the cluster.", partitions().count()),
        (
            "OfflinePartitionsCount",
            "Partitions without a leader, which can be neither read nor written.",
            partitions().filter(|p| p.leader < 0).count(),
        ),
        (
            "PreferredReplicaImbalanceCount",
            "Partitions that are not led by their preferred replica.",
            partitions().filter(|p| p.replicas.first() != Some(&p.leader)).count(),
        ),
    ];
    gauges(page, "kafka.controller:KafkaController", &counts)?;
    page.gauge(
        "kafka.controller:KafkaController:LastAppliedRecordOffset",
        "The offset of the last metadata record that this controller has applied.",
        image.last_offset() as f64,
    )?;
    let unclean = node.metrics.unclean_elections.count();
    page.counter(
        "kafka.controller:ControllerStats:UncleanLeaderElectionsPerSec",
        "Unclean leader elections, which may have lost records.",
        unclean as f64,
    )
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
    page.gauge(
        "kafka.server:KafkaServer:BrokerState",
        "The broker's state: 0 not running, 1 starting, 2 recovery, 3 running, 6 pending controlled shutdown, \
         7 shutting down.",
        state,
    )?;
    page.gauge(
        "kafka.server:broker-metadata-metrics:last-applied-record-offset",
        "The offset of the last metadata record that this broker has applied.",
        image.last_offset() as f64,
    )?;
    let directories = node.replicas.directories();
    let offline = (0..directories.all().len()).filter(|directory| directories.is_offline(*directory));
    page.gauge(
        "kafka.log:LogManager:OfflineLogDirectoryCount",
        "Log directories that have failed and are offline.",
        offline.count() as f64,
    )?;
    let cache = &node.fetch_sessions;
    page.gauge(
        "kafka.server:FetchSessionCache:NumIncrementalFetchSessions",
        "Cached fetch sessions.",
        cache.sessions() as f64,
    )?;
    page.gauge(
        "kafka.server:FetchSessionCache:NumIncrementalFetchPartitionsCached",
        "Partitions in all cached fetch sessions.",
        cache.cached_partitions() as f64,
    )?;
    page.counter(
        "kafka.server:FetchSessionCache:IncrementalFetchSessionEvictionsPerSec",
        "Fetch sessions that were evicted from the cache.",
        cache.evictions() as f64,
    )
}

fn topics(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let metrics = &node.metrics;
    for meter in TopicMeter::LOCAL.into_iter().chain(TopicMeter::REMOTE.into_iter().filter(|_| node.remote.is_some())) {
        let (all, each) = metrics.of_topics(meter);
        let each = each.into_iter().map(|(topic, count)| (vec![("topic", topic.to_string())], count as f64));
        let mut samples = [(Vec::new(), all as f64)].into_iter().chain(each);
        page.family(
            &format!("kafka.server:BrokerTopicMetrics:{meter:?}PerSec"),
            &of_topics(topic_help(meter)),
            Counter,
            &mut samples,
        )?;
    }
    let meters = [
        (
            "kafka.server:BrokerTopicMetrics:ReplicationBytesInPerSec",
            "Bytes that this broker's followers have fetched from leaders.",
            &metrics.replication_bytes_in,
        ),
        (
            "kafka.server:BrokerTopicMetrics:ReplicationBytesOutPerSec",
            "Bytes that this broker has sent to followers.",
            &metrics.replication_bytes_out,
        ),
        (
            "kafka.server:ReplicaManager:IsrShrinksPerSec",
            "Times that the ISR of a partition led by this broker has shrunk.",
            &metrics.isr_shrinks,
        ),
        (
            "kafka.server:ReplicaManager:IsrExpandsPerSec",
            "Times that the ISR of a partition led by this broker has grown.",
            &metrics.isr_expands,
        ),
        (
            "kafka.server:ReplicaManager:FailedIsrUpdatesPerSec",
            "Changes of an ISR that this broker requested and that failed.",
            &metrics.failed_isr_updates,
        ),
    ];
    meters.into_iter().try_for_each(|(name, help, meter)| page.counter(name, help, meter.count() as f64))
}

/// The help of a metric that has a series for each topic, and one for their sum.
fn of_topics(help: &str) -> String {
    format!("{help} The series without a topic is the sum for this broker.")
}

fn topic_help(meter: TopicMeter) -> &'static str {
    match meter {
        TopicMeter::MessagesIn => "Records appended by this broker as leader.",
        TopicMeter::BytesIn => "Bytes appended by this broker as leader.",
        TopicMeter::BytesOut => "Bytes of records sent to consumers.",
        TopicMeter::BytesRejected => "Bytes of batches that were rejected as too large.",
        TopicMeter::TotalProduceRequests => "Produce requests, counted once for each partition.",
        TopicMeter::FailedProduceRequests => {
            "Failed produce requests, counted once for each partition. As in Kafka, storage errors, leader changes \
             and batches that are corrupt or too large do not count."
        }
        TopicMeter::TotalFetchRequests => "Fetch requests, counted once for each partition.",
        TopicMeter::FailedFetchRequests => {
            "Fetch requests that failed with CORRUPT_MESSAGE or UNKNOWN_SERVER_ERROR, counted once for each partition."
        }
        TopicMeter::SchemaRejectedBatches => "Batches that schema validation has rejected.",
        TopicMeter::SchemaDeferredBatches => {
            "Batches that producers must retry, because the schema registry did not respond."
        }
        TopicMeter::RemoteCopyBytes => "Bytes uploaded to remote storage.",
        TopicMeter::RemoteCopyRequests => "Attempts to upload a segment to remote storage.",
        TopicMeter::RemoteCopyErrors => "Failed uploads to remote storage.",
        TopicMeter::RemoteFetchBytes => "Bytes read from remote storage.",
        TopicMeter::RemoteFetchRequests => "Attempts to read from remote storage.",
        TopicMeter::RemoteFetchErrors => "Failed reads from remote storage.",
        TopicMeter::RemoteDeleteRequests => "Attempts to delete a segment from remote storage.",
        TopicMeter::RemoteDeleteErrors => "Failed deletions from remote storage.",
        TopicMeter::BuildRemoteLogAuxStateRequests => {
            "Attempts to rebuild a follower's epochs and producer state from remote storage."
        }
        TopicMeter::BuildRemoteLogAuxStateErrors => {
            "Failures to rebuild a follower's epochs and producer state from remote storage."
        }
    }
}

/// Writes the schema validation counters. Topics with a count of zero are omitted, because most use no validation.
fn schema_validation(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let meters = [
        ("ottla_schema_validation_refused_batches", TopicMeter::SchemaRejectedBatches),
        ("ottla_schema_validation_deferred_batches", TopicMeter::SchemaDeferredBatches),
    ];
    for (name, meter) in meters {
        let (all, each) = node.metrics.of_topics(meter);
        let each = each.into_iter().filter(|(_, count)| *count > 0);
        let each = each.map(|(topic, count)| (vec![("topic", topic.to_string())], count as f64));
        page.family(
            name,
            &of_topics(topic_help(meter)),
            Counter,
            &mut [(Vec::new(), all as f64)].into_iter().chain(each),
        )?;
    }
    Ok(())
}

fn tiered_storage(page: &mut Page<'_>, remote: &RemoteLogManager) -> fmt::Result {
    let values: [(&str, &str, fn(&RemoteLogStats) -> u64); 6] = [
        ("RemoteCopyLagBytes", "Bytes that wait for their upload to remote storage.", |stats| stats.copy_lag_bytes),
        ("RemoteCopyLagSegments", "Segments that wait for their upload to remote storage.", |stats| {
            stats.copy_lag_segments
        }),
        ("RemoteDeleteLagBytes", "Bytes that wait for their deletion from remote storage.", |stats| {
            stats.delete_lag_bytes
        }),
        ("RemoteDeleteLagSegments", "Segments that wait for their deletion from remote storage.", |stats| {
            stats.delete_lag_segments
        }),
        ("RemoteLogMetadataCount", "Segments in remote storage.", |stats| stats.segments),
        ("RemoteLogSizeBytes", "Bytes in remote storage.", |stats| stats.bytes),
    ];
    let censuses = remote.censuses();
    for (name, help, value) in values {
        let mut topics: BTreeMap<&str, u64> = BTreeMap::new();
        censuses.iter().for_each(|(topic, census)| *topics.entry(topic).or_default() += value(census));
        let each = topics.iter().map(|(topic, sum)| (vec![("topic", (*topic).to_owned())], *sum as f64));
        let mut samples = [(Vec::new(), topics.values().sum::<u64>() as f64)].into_iter().chain(each);
        page.family(&format!("kafka.server:BrokerTopicMetrics:{name}"), &of_topics(help), Gauge, &mut samples)?;
    }
    let queue = "org.apache.kafka.storage.internals.log:RemoteStorageThreadPool:RemoteLogReaderTaskQueueSize";
    page.gauge(queue, "Reads from remote storage that are pending.", remote.pending_reads() as f64)?;
    page.counter(
        "kafka.server:DelayedRemoteFetchMetrics:ExpiresPerSec",
        "Fetches from remote storage that timed out.",
        remote.expired_fetches.count() as f64,
    )
}

/// A replica of this node, as the scrape found it.
struct LocalReplica {
    replica: Arc<Replica>,
    view: Arc<PartitionView>,
    /// The partition's metadata if this replica is the leader. Only leaders report the ISR.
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
        ("PartitionCount", "Replicas on this broker, including offline ones.", local.len() + offline),
        ("LeaderCount", "Partitions that this broker leads.", count(|r| r.led.is_some())),
        ("OfflineReplicaCount", "Replicas on this broker that are offline.", offline),
        (
            "UnderReplicatedPartitions",
            "Partitions led by this broker with a replica outside the ISR, not counting those that are being added.",
            count(LocalReplica::is_under_replicated),
        ),
        (
            "UnderMinIsrPartitionCount",
            "Partitions led by this broker whose ISR is below min.insync.replicas, so that writes with acks=all fail.",
            count(LocalReplica::is_under_min_isr),
        ),
        (
            "AtMinIsrPartitionCount",
            "Partitions led by this broker whose ISR has exactly min.insync.replicas members.",
            count(LocalReplica::is_at_min_isr),
        ),
        (
            "ReassigningPartitions",
            "Partitions led by this broker that are being reassigned.",
            count(|r| r.led.as_ref().is_some_and(|p| p.is_reassigning())),
        ),
    ];
    gauges(page, "kafka.server:ReplicaManager", &counts)?;
    let followers = local.iter().filter(|r| r.led.is_none());
    let lag = followers.map(|r| r.replica.leader_high_watermark().saturating_sub(r.view.log.log_end_offset));
    let sample = (vec![("clientId", "Replica".to_owned())], lag.fold(0, i64::max) as f64);
    page.family(
        "kafka.server:ReplicaFetcherManager:MaxLag",
        "Offsets by which this broker's slowest follower lags its leader's high watermark.",
        Gauge,
        &mut [sample].into_iter(),
    )
}

fn partitions(page: &mut Page<'_>, local: &[LocalReplica]) -> fmt::Result {
    let values: [(&str, &str, fn(&LocalReplica) -> f64); 10] = [
        ("kafka.log:Log:Size", "The size of a partition's local log, in bytes.", |r| r.view.log.size() as f64),
        ("kafka.log:Log:NumLogSegments", "Segments in a partition's local log.", |r| r.view.log.segment_count() as f64),
        ("kafka.log:Log:LogStartOffset", "The first offset of a partition's log.", |r| {
            r.view.log.log_start_offset as f64
        }),
        ("kafka.log:Log:LogEndOffset", "The offset after the last record in a partition's log.", |r| {
            r.view.log.log_end_offset as f64
        }),
        (
            "kafka.cluster:Partition:ReplicasCount",
            "A partition's replicas. Only its leader reports them, and followers report 0.",
            |r| r.led.as_ref().map_or(0.0, |p| p.replicas.len() as f64),
        ),
        (
            "kafka.cluster:Partition:InSyncReplicasCount",
            "The size of a partition's ISR. Only its leader reports it, and followers report 0.",
            |r| r.led.as_ref().map_or(0.0, |p| p.isr.len() as f64),
        ),
        (
            "kafka.cluster:Partition:UnderReplicated",
            "1 if this broker leads the partition and a replica is outside the ISR.",
            |r| r.is_under_replicated().into(),
        ),
        (
            "kafka.cluster:Partition:UnderMinIsr",
            "1 if this broker leads the partition and its ISR is below min.insync.replicas.",
            |r| r.is_under_min_isr().into(),
        ),
        (
            "kafka.cluster:Partition:AtMinIsr",
            "1 if this broker leads the partition and its ISR has exactly min.insync.replicas members.",
            |r| r.is_at_min_isr().into(),
        ),
        (
            "kafka.cluster:Partition:LastStableOffsetLag",
            "Offsets that read_committed consumers cannot read yet, because a transaction is open.",
            |r| r.unstable_records() as f64,
        ),
    ];
    for (name, help, value) in values {
        page.family(
            name,
            help,
            Gauge,
            &mut local.iter().map(|r| (labels(&r.replica.topic, r.replica.index), value(r))),
        )?;
    }
    Ok(())
}

/// Reports damaged replicas and their repair. Kafka has none of these metrics.
fn corruption(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let corrupt = corrupt_replicas(node);
    page.gauge(
        "ottla_damaged_replicas",
        "Replicas on this broker that cannot serve some of their offsets, which are corrupt or missing.",
        corrupt.len() as f64,
    )?;
    let mut lost = corrupt.iter().map(|replica| (labels(&replica.topic, replica.index), replica.lost.count() as f64));
    page.family(
        "ottla_partition_lost_offsets",
        "Offsets that a replica cannot serve, because they are corrupt or missing.",
        Gauge,
        &mut lost,
    )?;
    let meters = [
        ("ottla_log_checked_bytes", "Bytes of logs that were checked for corruption.", &node.metrics.log_bytes_checked),
        (
            "ottla_log_losses_found",
            "Ranges of offsets that were found corrupt or missing. Without a crash they point to a failing disk.",
            &node.metrics.log_losses_found,
        ),
        (
            "ottla_log_indexes_rebuilt",
            "Corrupt indexes that were found and rebuilt.",
            &node.metrics.log_indexes_rebuilt,
        ),
        ("ottla_repairs", "Repairs of this broker's replicas with records from their leaders.", &node.metrics.repairs),
        (
            "ottla_repaired_bytes",
            "Bytes that leaders have sent to repair this broker's replicas.",
            &node.metrics.repaired_bytes,
        ),
        (
            "ottla_truncations_refused",
            "Times that a follower kept committed records that its leader was missing, and asked for another leader.",
            &node.metrics.truncations_rejected,
        ),
        (
            "ottla_truncations_set_aside",
            "Times that a follower moved committed records that its leader was missing to an aside-* file.",
            &node.metrics.truncations_set_aside,
        ),
    ];
    meters.into_iter().try_for_each(|(name, help, meter)| page.counter(name, help, meter.count() as f64))
}

fn labels(topic: &str, index: i32) -> Vec<(&'static str, String)> {
    vec![("partition", index.to_string()), ("topic", topic.to_string())]
}

/// Reports open transactions both by partition and by coordinator, because a hanging transaction is known only to its
/// partitions.
fn transactions(page: &mut Page<'_>, node: &Node, local: &[LocalReplica]) -> fmt::Result {
    let waiting = local.iter().filter(|r| r.led.is_some() && r.unstable_records() > 0);
    let mut offsets =
        waiting.map(|r| (labels(&r.replica.topic, r.replica.index), r.view.log.last_stable_offset as f64));
    page.family(
        "ottla_partition_open_transaction_offset",
        "The offset at which read_committed consumers wait for an open transaction.",
        Gauge,
        &mut offsets,
    )?;
    // The counts are unknown while a coordinator loads.
    let Ok(census) = node.transactions.census() else { return Ok(()) };
    let mut states = census.by_state.iter().map(|(state, count)| (vec![("state", (*state).to_owned())], *count as f64));
    page.family(
        "ottla_transactional_ids",
        "Transactional ids that this node coordinates, by state.",
        Gauge,
        &mut states,
    )?;
    let age_ms = census.oldest_open_ms.map_or(0, |start_ms| node.data_time().wall_ms.saturating_sub(start_ms).max(0));
    page.gauge(
        "ottla_oldest_open_transaction_seconds",
        "The age of the oldest open transaction that this node coordinates, or 0 if there is none.",
        age_ms as f64 / 1e3,
    )
}
