//! Reads the cluster into a snapshot. Each broker has one `link`, and all brokers are asked concurrently.
//!
//! Invariants
//! - No request creates a topic. Metadata is sent with auto-creation off, and FindCoordinator, which creates the
//!   internal topics, is never sent: each broker is asked which groups and transactions it coordinates.
//! - Requests are batched over partitions, topics or groups.
//! - Whatever a failed request should have returned is noted as a gap, except that a leader's storage error is
//!   evidence for a finding.

mod ages;
pub(super) mod availability;
mod brokers;
mod controller;
mod coordinators;
mod denials;
mod groups;
mod leader_errors;
mod link;
mod offsets;
mod polls;
mod topics;
mod transactions;
mod visibility;

use super::gaps::{Cause, Gaps};
use super::snapshot::{Leader, OFFSETS_TOPIC, Polls, RECENT, Sample, Snapshot, TRANSACTIONS_TOPIC};
use crate::address::{SECURITY_ADVICE, Unreached, address_of};
use groups::Listed;
use leader_errors::LeaderErrors;
use link::{Link, concurrently};
use ottla_client::{Config, Node, TopicPartition};
use ottla_net::time;
use polls::POLL_COUNT;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// How many times groups are described after the first sample, in order to detect rebalances between the samples.
const VIEW_COUNT: u32 = 7;

/// Why the cluster cannot be checked at all.
#[derive(Debug)]
pub(crate) enum NoCluster {
    Unreached(Unreached),
    NoMetadata(Cause),
}

impl fmt::Display for NoCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoCluster::Unreached(faults) => write!(f, "cannot check the cluster: {faults}"),
            NoCluster::NoMetadata(cause @ Cause::Unsupported(_)) => {
                write!(f, "cannot check the cluster: {cause}. Use a broker's listener, not a controller's")
            }
            NoCluster::NoMetadata(cause) => write!(f, "cannot check the cluster: {cause}. {SECURITY_ADVICE}"),
        }
    }
}

/// Reads the cluster, and keeps the broker connections open between the two samples.
#[derive(Debug)]
pub(crate) struct Reader<'a> {
    peers: Vec<Peer>,
    gaps: &'a Gaps,
    /// When the first sample was complete.
    watched_since: time::Instant,
}

/// A broker that responds.
#[derive(Debug)]
struct Peer {
    id: i32,
    link: Link,
    /// The groups that this broker coordinates.
    groups: Vec<Listed>,
}

impl<'a> Reader<'a> {
    /// Reads everything but the second sample.
    pub(crate) async fn start(
        config: &Config,
        timeout: Duration,
        gaps: &'a Gaps,
    ) -> Result<(Reader<'a>, Snapshot), NoCluster> {
        let (mut bootstrap_link, bootstrap) = open_bootstrap(config, timeout).await?;
        let (mut snapshot, nodes) =
            topics::layout(&mut bootstrap_link, config, timeout, gaps).await.map_err(NoCluster::NoMetadata)?;
        let search = brokers::Search { config, timeout, gaps, cluster_id: snapshot.cluster_id.as_deref() };
        let bootstrap_node = bootstrap_link.node().clone();
        let controller = controller::quorum_from(&bootstrap_node, config, timeout, gaps);
        let (found, quorum, ()) = tokio::join!(search.find(&nodes, &bootstrap), controller, async {
            snapshot.fenced = brokers::fenced(&mut bootstrap_link, gaps).await;
            topics::read_settings(&mut bootstrap_link, &mut snapshot.topics, gaps).await;
        });
        snapshot.without_controller = quorum.is_none().then(|| address_of(&bootstrap_node));
        snapshot.quorum = quorum.unwrap_or_default();
        let mut reader = Reader { peers: Vec::new(), gaps, watched_since: time::Instant::now() };
        for (node, (broker, link)) in nodes.iter().zip(found) {
            snapshot.brokers.insert(node.id, broker);
            match link {
                Some(link) => reader.peers.push(Peer { id: node.id, link, groups: Vec::new() }),
                None => {
                    let cause = Cause::Failed("there is no connection".into());
                    gaps.add("disks, offsets, groups and transactions", cause, format!("broker {}", node.id));
                }
            }
        }
        reader.read_disks_and_list_groups(&mut snapshot).await;
        snapshot.visibility = visibility::check(&mut bootstrap_link, &snapshot, gaps).await;
        for (topic, check) in [(OFFSETS_TOPIC, "groups"), (TRANSACTIONS_TOPIC, "transactions")] {
            for partition in without_leader(&snapshot, topic) {
                gaps.add(check, Cause::Failed("no leader can be reached".into()), partition.to_string());
            }
        }
        reader.check_group_coordinators(&snapshot).await;
        let active = reader.group_ids(|it| !it.is_empty);
        reader.view_groups(&mut snapshot, &active, gaps).await;
        snapshot.first = reader.sample(&snapshot, |_| true, |_| true).await;
        Ok((reader, snapshot))
    }

    /// Counts the recent records of these sorted partitions. Their timestamps cover more time than two samples would.
    pub(crate) async fn count_recent_writes(&mut self, snapshot: &mut Snapshot, partitions: &[TopicPartition]) {
        let (gaps, start_ms) = (self.gaps, snapshot.first.time_ms - RECENT.as_millis() as i64);
        let led = by_leader(snapshot, |it| partitions.binary_search(it).is_ok());
        let reads = self.peers.iter_mut().map(async |peer| {
            let own = led.get(&peer.id).map_or(&[][..], Vec::as_slice);
            offsets::since(&mut peer.link, own, start_ms, &mut LeaderErrors::new(gaps)).await
        });
        for (partition, first) in concurrently(reads).await.into_iter().flatten() {
            if let Some(log) = snapshot.first.offsets.get(&partition) {
                let count = if first < 0 { 0 } else { (log.high_watermark - first).max(0) };
                snapshot.recent_writes.insert(partition, count);
            }
        }
    }

    /// Follows the groups for `interval`, and then takes the second sample.
    pub(crate) async fn watch(&mut self, snapshot: &mut Snapshot, interval: Duration) {
        let start = time::Instant::now();
        (self.watched_since, snapshot.polls) = (start, Polls::new(&snapshot.first));
        let watched = BTreeSet::from_iter(snapshot.groups.keys().cloned());
        let ignored = Gaps::default();
        for number in 1..=POLL_COUNT {
            time::sleep_until(start + interval * number / POLL_COUNT).await;
            // Skip a poll that is overdue, so that a slow cluster does not prolong the interval.
            if start.elapsed() < interval * (number + 1) / POLL_COUNT {
                self.poll(snapshot).await;
            }
            if !number.is_multiple_of(POLL_COUNT / VIEW_COUNT) {
                continue;
            }
            // Requests fail briefly while a coordinator moves. A lasting failure also occurs in the last round.
            let gaps = if number == POLL_COUNT { self.gaps } else { &ignored };
            // Listing finds the groups that have moved or got members. It also keeps idle connections open.
            let lists = self.peers.iter_mut().map(async |it| it.groups = groups::list(&mut it.link, it.id, gaps).await);
            concurrently(lists).await;
            self.view_groups(snapshot, &watched, gaps).await;
        }
        self.follow_leaders(snapshot).await;
        self.check_group_coordinators(snapshot).await;
        let was_blocked = |it: &TopicPartition| snapshot.first.offsets.get(it).is_some_and(|it| it.is_blocked());
        let consumed = BTreeSet::from_iter(snapshot.first.committed.values().flat_map(BTreeMap::keys));
        let second = self.sample(snapshot, |it| was_blocked(it) || consumed.contains(it), was_blocked).await;
        (snapshot.second, snapshot.interval) = (Some(second), interval);
        self.read_ages(snapshot).await;
    }

    /// Finds out which denials are not caused by ACLs. Call it last. Without a working link, the check has failed anyway.
    pub(crate) async fn explain_denials(&mut self) {
        if let Some(peer) = self.peers.iter_mut().min_by_key(|it| it.link.has_failed()) {
            denials::explain(&mut peer.link, self.gaps).await;
        }
    }

    /// Notes the leaders that have moved. If no broker responds, the next requests report that.
    async fn follow_leaders(&mut self, snapshot: &mut Snapshot) {
        for peer in &mut self.peers {
            if let Ok(response) = topics::metadata(&mut peer.link, None).await {
                return topics::update_leaders(snapshot, &response);
            }
        }
    }

    async fn check_group_coordinators(&mut self, snapshot: &Snapshot) {
        let gaps = self.gaps;
        let checks = self.peers.iter_mut().map(|it| coordinators::check_groups(&mut it.link, it.id, snapshot, gaps));
        concurrently(checks).await;
    }

    async fn read_disks_and_list_groups(&mut self, snapshot: &mut Snapshot) {
        let gaps = self.gaps;
        let reads = self.peers.iter_mut().map(async |peer| {
            peer.groups = groups::list(&mut peer.link, peer.id, gaps).await;
            (peer.id, peer.groups.len(), brokers::disks(&mut peer.link, peer.id, gaps).await)
        });
        for (id, group_count, disks) in concurrently(reads).await {
            snapshot.group_count += group_count;
            snapshot.brokers.entry(id).or_default().disks = disks;
        }
        snapshot.simple_groups = self.group_ids(|it| it.is_simple);
    }

    fn group_ids(&self, matches: impl Fn(&Listed) -> bool) -> BTreeSet<String> {
        self.peers.iter().flat_map(|peer| &peer.groups).filter(|it| matches(it)).map(|it| it.id.to_string()).collect()
    }

    async fn view_groups(&mut self, snapshot: &mut Snapshot, ids: &BTreeSet<String>, gaps: &Gaps) {
        let reads = self.peers.iter_mut().map(|peer| groups::describe(&mut peer.link, &peer.groups, ids, gaps));
        for (group, view) in concurrently(reads).await.into_iter().flatten() {
            snapshot.groups.entry(group).or_default().push(view);
        }
    }

    async fn sample(
        &mut self,
        snapshot: &Snapshot,
        needs_offsets: impl Fn(&TopicPartition) -> bool,
        needs_open_writes: impl Fn(&TopicPartition) -> bool,
    ) -> Sample {
        let (mut sample, gaps) = (Sample::default(), self.gaps);
        let led = by_leader(snapshot, needs_offsets);
        let reads = self.peers.iter_mut().map(async |peer| {
            let mut errors = LeaderErrors::new(gaps);
            let offsets =
                offsets::list(&mut peer.link, led.get(&peer.id).map_or(&[], Vec::as_slice), &mut errors).await;
            let blocked = offsets.iter().filter(|(partition, it)| it.is_blocked() && needs_open_writes(partition));
            let blocked = Vec::from_iter(blocked.map(|(it, _)| it.clone()));
            let open_writes = transactions::open_writes(&mut peer.link, &blocked, &mut errors).await;
            (peer.id, offsets, open_writes, errors.offline)
        });
        for (id, offsets, open_writes, offline) in concurrently(reads).await {
            sample.storage_errors.extend(offline.into_iter().map(|it| (it, id)));
            sample.offsets.extend(offsets);
            sample.open_writes.extend(open_writes);
        }
        sample.has_all_coordinators =
            self.peers.len() == snapshot.brokers.len() && without_leader(snapshot, TRANSACTIONS_TOPIC).is_empty();
        let reads = self.peers.iter_mut().map(async |peer| {
            let listed = transactions::unfinished(&mut peer.link).await;
            let listed = gaps.note("transactions", format_args!("broker {}", peer.id), listed);
            // Check after listing, to also detect a coordinator that failed just before the listing.
            let is_complete =
                listed.is_some() && coordinators::check_transactions(&mut peer.link, peer.id, snapshot, gaps).await;
            (listed, is_complete, groups::committed(&mut peer.link, &peer.groups, gaps).await)
        });
        for (transactions, is_complete, committed) in concurrently(reads).await {
            sample.has_all_coordinators &= is_complete;
            sample.transactions.extend(transactions.into_iter().flatten());
            sample.committed.extend(committed);
        }
        sample.empty_groups = self.group_ids(|it| it.is_empty);
        sample.time_ms = chrono::Utc::now().timestamp_millis();
        sample
    }
}

/// Returns a link to the first working bootstrap address, and all working addresses.
async fn open_bootstrap(config: &Config, timeout: Duration) -> Result<(Link, Vec<Node>), NoCluster> {
    let opened = concurrently(config.bootstrap.iter().map(|node| Link::open(node, config, timeout))).await;
    let (mut links, mut faults) = (Vec::new(), Vec::new());
    for (node, link) in config.bootstrap.iter().zip(opened) {
        match link {
            Ok(link) => links.push(link),
            Err(fault) => faults.push((address_of(node), fault)),
        }
    }
    let working = links.iter().map(|link| link.node().clone()).collect();
    links.into_iter().next().map(|link| (link, working)).ok_or(NoCluster::Unreached(Unreached(faults)))
}

/// Returns the sorted partitions that each broker leads, as far as they match.
fn by_leader(snapshot: &Snapshot, matches: impl Fn(&TopicPartition) -> bool) -> BTreeMap<i32, Vec<TopicPartition>> {
    let mut led: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for (name, _, it) in snapshot.partitions() {
        let partition = TopicPartition::new(name, it.index);
        if let Leader::Broker(id) = it.leader
            && matches(&partition)
        {
            led.entry(id).or_default().push(partition);
        }
    }
    led
}

fn without_leader(snapshot: &Snapshot, topic: &str) -> Vec<TopicPartition> {
    let partitions = snapshot.topics.get(topic).into_iter().flat_map(|it| &it.partitions);
    partitions
        .filter(|it| !matches!(it.leader, Leader::Broker(_)))
        .map(|it| TopicPartition::new(topic, it.index))
        .collect()
}
