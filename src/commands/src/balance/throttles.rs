//! Manages a run's replication throttles (KIP-73) and its claim in the cluster's configuration. `marks` defines the
//! claim, and distinguishes these values from the user's.
//!
//! The rate is set as the cluster-wide default. It can thus be removed while a broker is down, and a user's per-broker
//! rate overrides it. Kafka 3 may ignore the default, so there the rate is set on each broker.
//!
//! Invariant: every write is derived from a fresh read, so later rounds recover from a lost request or a killed run.

use super::marks::{self, List, Side};
use super::moves::Throttled;
use super::snapshot::Snapshot;
use crate::words::{bytes, counted};
use ottla_base::errors::codes;
use ottla_base::rng::Rng;
use ottla_client::admin::acls::Operation;
use ottla_client::admin::configs::{Change, Entry, Kind, Resource};
use ottla_client::{Client, Result, TopicPartition};
use ottla_net::time::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const TOPICS_PER_REQUEST: usize = 500;
/// The most passes of the cleanup. It repeats until it finds nothing, because a broker's metadata may be stale.
const SWEEPS_MAX: usize = 5;
/// A claim counts as removed only after it has been missing for this long, because a broker's metadata may be stale.
const CLAIM_MISSING_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Held,
    /// The claim has been written but not yet read back.
    Pending,
    /// A later run has taken over.
    Lost,
}

#[derive(Debug)]
pub(crate) struct Throttles {
    client: Client,
    rate: Option<u64>,
    has_default_rates: bool,
    may_set_rates: bool,
    /// The topics whose configuration the user may read and change.
    topics: Vec<String>,
    /// The last known value of each list that has, or is about to get, entries or claims of this command.
    lists: BTreeMap<(String, Side), List>,
    run: i32,
    /// The runs whose claims were there before this one's.
    earlier: BTreeSet<i32>,
    has_seen_own_claim: bool,
    /// The list that this run's claim was written to.
    claimed: Option<(String, Side)>,
    claim_missing_since: Option<Instant>,
    /// The replicas for which the rates were last checked.
    rates_checked_for: BTreeSet<Throttled>,
}

impl Throttles {
    /// Reads the throttled replicas of all topics, and changes nothing.
    pub(crate) async fn open(client: &Client, snapshot: &Snapshot, rate: Option<u64>) -> Result<Throttles> {
        let mut throttles = Throttles {
            client: client.clone(),
            rate,
            has_default_rates: snapshot.is_kafka_4,
            may_set_rates: CONFIGURE.iter().all(|it| snapshot.authorized.allows(*it)),
            topics: Vec::new(),
            lists: BTreeMap::new(),
            run: Rng::from_entropy().below(i32::MAX as u64) as i32,
            earlier: BTreeSet::new(),
            has_seen_own_claim: false,
            claimed: None,
            claim_missing_since: None,
            rates_checked_for: BTreeSet::new(),
        };
        throttles.read_all(snapshot).await?;
        throttles.earlier = throttles.lists.values().flat_map(List::claims).collect();
        Ok(throttles)
    }

    /// Whether another run is in progress or was killed.
    pub(crate) fn has_earlier_run(&self) -> bool {
        !self.earlier.is_empty()
    }

    pub(crate) async fn read_all(&mut self, snapshot: &Snapshot) -> Result<()> {
        let usable =
            snapshot.topics.iter().filter(|(_, topic)| CONFIGURE.iter().all(|it| topic.authorized.allows(*it)));
        self.topics = usable.map(|(name, _)| name.clone()).collect();
        // The claim goes into the first topic. Prefer internal topics, because users do not delete them and Kubernetes
        // operators do not reset their configuration.
        self.topics.sort_by_key(|name| !name.starts_with("__"));
        self.lists = self.read(&self.topics).await?;
        Ok(())
    }

    /// Describes the user's throttles that affect the moves. Precondition: all lists were just read.
    pub(crate) async fn describe_user_throttles(&self, live: &BTreeSet<i32>) -> Result<Vec<String>> {
        let mut sentences = Vec::new();
        let listed = self.lists.iter().filter(|(_, list)| list.has_user_entries());
        let listed: BTreeSet<_> = listed.map(|((topic, _), _)| topic).collect();
        if let Some(first) = listed.first() {
            let topics = counted(listed.len(), "topic");
            sentences.push(format!("Your throttled replicas in {topics}, such as {first}, stay and share the rate."));
        }
        for holder in self.rate_resources(live).iter().filter(|_| self.rate.is_some()) {
            let whose =
                if holder.name.is_empty() { "all brokers".to_owned() } else { format!("broker {}", holder.name) };
            for (side, value) in self.rates_of(holder).await?.into_iter().filter(|(_, it)| !marks::is_own_rate(it)) {
                let rate = value.trim().parse().map_or(value.clone(), bytes);
                let key = side.rate_setting();
                sentences.push(format!("Your {key} of {rate}/s for {whose} stays, and applies instead of --throttle."));
            }
        }
        Ok(sentences)
    }

    /// Rereads the lists that this command has written to, and writes this run's claim if it is missing.
    pub(crate) async fn claim(&mut self) -> Result<Claim> {
        let marked = self.lists.iter().filter(|(_, list)| list.sweep().is_some());
        let topics: BTreeSet<_> = marked.map(|((topic, _), _)| topic.clone()).collect();
        self.lists = self.read(&Vec::from_iter(topics)).await?;
        if self.claim_status().is_none() {
            self.lists = self.read(&self.topics).await?;
        }
        if let Some(claim) = self.claim_status() {
            self.claim_missing_since = None;
            return Ok(claim);
        }
        if self.is_claim_removed().await? {
            let is_certain =
                self.claim_missing_since.get_or_insert_with(Instant::now).elapsed() >= CLAIM_MISSING_TIMEOUT;
            return Ok(if is_certain { Claim::Lost } else { Claim::Pending });
        }
        let claimed = self.lists.iter().find(|(_, list)| list.claims().next().is_some()).map(|(at, _)| at.clone());
        let mut places = self.topics.iter().flat_map(|topic| Side::BOTH.map(|side| (topic.clone(), side)));
        let free = || places.find(|at| self.lists.get(at).is_some_and(|list| !list.is_all()));
        // If no list can hold a claim, continue without one. Concurrent runs then cannot detect each other.
        let Some((topic, side)) = claimed.or_else(free) else { return Ok(Claim::Held) };
        self.change_list(&topic, side, Change::Append(vec![marks::claim(self.run)])).await?;
        self.claimed = Some((topic, side));
        Ok(Claim::Pending)
    }

    /// Whether a later run has removed this run's claim, by starting and finishing between two reads. This run must
    /// then stop, or it would undo that run's work. Other tools may also clear a list, but they leave the rate.
    async fn is_claim_removed(&self) -> Result<bool> {
        let list = self.claimed.as_ref().and_then(|at| self.lists.get(at));
        if !self.has_seen_own_claim || list.is_none_or(List::is_all) {
            return Ok(false);
        }
        let brokers = self.rates_checked_for.iter().map(|it| it.broker).filter(|_| !self.has_default_rates).collect();
        for holder in self.rate_resources(&brokers) {
            if self.rates_of(&holder).await?.values().any(|value| marks::is_own_rate(value)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether this run holds the claim or has lost it, or `None` if it still has to write one.
    fn claim_status(&mut self) -> Option<Claim> {
        let claims = self.lists.values().flat_map(List::claims);
        let claims: Vec<i32> = claims.filter(|run| !self.earlier.contains(run)).collect();
        self.has_seen_own_claim |= claims.contains(&self.run);
        let last = claims.last().filter(|_| self.has_seen_own_claim)?;
        Some(if *last == self.run { Claim::Held } else { Claim::Lost })
    }

    /// Returns the new replicas that any run of this command has throttled.
    pub(crate) fn marked(&self) -> BTreeSet<(TopicPartition, i32)> {
        let mut marked = BTreeSet::new();
        for ((topic, _), list) in self.lists.iter().filter(|((_, side), _)| *side == Side::Follower) {
            marked.extend(list.own().map(|(index, broker)| (TopicPartition::new(topic, index), broker)));
        }
        marked
    }

    /// Throttles these replicas, and no others.
    pub(crate) async fn set(&mut self, mut wanted: BTreeSet<Throttled>) -> Result<()> {
        match self.rate {
            None => wanted.clear(),
            Some(rate) if !wanted.is_subset(&self.rates_checked_for) => self.set_rates(rate, &wanted).await?,
            Some(_) => {}
        }
        let mut entries: BTreeMap<(String, Side), BTreeSet<(i32, i32)>> = BTreeMap::new();
        for Throttled { partition, side, broker } in &wanted {
            entries.entry((partition.topic.clone(), *side)).or_default().insert((partition.partition, *broker));
        }
        self.rates_checked_for = wanted;
        let unread = entries.keys().filter(|at| !self.lists.contains_key(*at));
        let unread: BTreeSet<_> = unread.map(|(topic, _)| topic.clone()).collect();
        let read = self.read(&Vec::from_iter(unread)).await?;
        self.lists.extend(read);
        let mut changes = Vec::new();
        for (at, list) in &self.lists {
            let of_list = list.changes_to(entries.get(at).unwrap_or(&BTreeSet::new()));
            changes.extend(of_list.into_iter().map(|change| (at.clone(), change)));
        }
        for ((topic, side), change) in changes {
            self.change_list(&topic, side, change).await?;
        }
        Ok(())
    }

    async fn set_rates(&self, rate: u64, wanted: &BTreeSet<Throttled>) -> Result<()> {
        let rate_resources = match self.has_default_rates {
            true => vec![all_brokers()],
            false => self.rate_resources(&wanted.difference(&self.rates_checked_for).map(|it| it.broker).collect()),
        };
        let own = marks::rate(rate);
        for holder in rate_resources {
            let set = self.rates_of(&holder).await?;
            let is_due = |side: &Side| set.get(side).is_none_or(|value| marks::is_own_rate(value) && *value != own);
            let due = Side::BOTH.into_iter().filter(is_due);
            let changes: Vec<_> = due.map(|side| (side.rate_setting(), Change::Set(own.clone()))).collect();
            if !changes.is_empty() {
                self.client.change_configs(&holder, &changes).await?;
            }
        }
        Ok(())
    }

    /// Replaces an earlier run's rate with this run's, or removes it. The rate also applies to replicas that the user
    /// has listed, so it matters even if this run throttles nothing.
    pub(crate) async fn take_over_rates(&self, live: &BTreeSet<i32>) -> Result<()> {
        let change = self.rate.map_or(Change::Delete, |rate| Change::Set(marks::rate(rate)));
        self.change_own_rates(live, &change).await.map(drop)
    }

    /// Applies `change` to every rate that this command has set. Returns whether there were any.
    async fn change_own_rates(&self, live: &BTreeSet<i32>, change: &Change) -> Result<bool> {
        let none = BTreeSet::new();
        let mut has_found = false;
        for holder in self.rate_resources(if self.has_default_rates { &none } else { live }) {
            let own = self.rates_of(&holder).await?.into_iter().filter(|(_, value)| marks::is_own_rate(value));
            let changes: Vec<_> = own.map(|(side, _)| (side.rate_setting(), change.clone())).collect();
            if !changes.is_empty() {
                self.client.change_configs(&holder, &changes).await?;
                has_found = true;
            }
        }
        Ok(has_found)
    }

    /// Removes the throttles and claims of all runs, unless a later run is in charge. Returns whether there were any.
    pub(crate) async fn sweep(&mut self, live: &BTreeSet<i32>) -> Result<bool> {
        for sweep in 0..SWEEPS_MAX {
            self.lists = self.read(&self.topics).await?;
            let last = self.lists.values().flat_map(List::claims).last();
            if last.is_some_and(|run| run != self.run && !self.earlier.contains(&run)) {
                return Ok(false);
            }
            // Remove the rates first. If this run is killed, its claim makes the next run finish the cleanup.
            let mut has_found = self.change_own_rates(live, &Change::Delete).await?;
            let changes: Vec<_> =
                self.lists.iter().filter_map(|(at, list)| Some((at.clone(), list.sweep()?))).collect();
            for ((topic, side), change) in changes {
                self.change_list(&topic, side, change).await?;
                has_found = true;
            }
            if !has_found {
                return Ok(sweep > 0);
            }
        }
        Ok(true)
    }

    /// Whether this run sets its rate on each broker, in which case a broker that is down keeps it after the cleanup.
    pub(crate) fn has_rates_by_broker(&self) -> bool {
        !self.has_default_rates && self.rate.is_some()
    }

    /// Returns the config resources whose rates apply to these brokers.
    fn rate_resources(&self, brokers: &BTreeSet<i32>) -> Vec<Resource> {
        let each = brokers.iter().map(|id| Resource { kind: Kind::Broker, name: id.to_string() });
        self.has_default_rates.then(all_brokers).into_iter().chain(each).filter(|_| self.may_set_rates).collect()
    }

    /// Returns the verbatim rates that are set directly on this resource.
    async fn rates_of(&self, holder: &Resource) -> Result<BTreeMap<Side, String>> {
        let keys = Side::BOTH.map(Side::rate_setting);
        let mut described = self.client.describe_config_properties(std::slice::from_ref(holder), Some(&keys)).await;
        let entries = described.pop().transpose()?.unwrap_or_default();
        let rate = |side: Side| Some((side, value_of(&entries, holder, side.rate_setting())?));
        Ok(Side::BOTH.into_iter().filter_map(rate).collect())
    }

    /// Reads the lists of throttled replicas. Deleted topics are omitted.
    async fn read(&self, topics: &[String]) -> Result<BTreeMap<(String, Side), List>> {
        let keys = Side::BOTH.map(Side::list_setting);
        let mut lists = BTreeMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let resources: Vec<_> = topics.iter().map(|name| topic(name)).collect();
            for (resource, entries) in
                resources.iter().zip(self.client.describe_config_properties(&resources, Some(&keys)).await)
            {
                let entries = match entries {
                    Err(error) if error.code == codes::UNKNOWN_TOPIC_OR_PARTITION => continue,
                    entries => entries?,
                };
                for side in Side::BOTH {
                    let value = value_of(&entries, resource, side.list_setting()).unwrap_or_default();
                    lists.insert((resource.name.clone(), side), List::of(&value));
                }
            }
        }
        Ok(lists)
    }

    async fn change_list(&mut self, name: &str, side: Side, change: Change) -> Result<()> {
        // Make the next call of `claim` reread the list, even if the response is lost.
        if let Change::Append(entries) = &change {
            self.lists.insert((name.to_owned(), side), List::of(&entries.join(",")));
        }
        match self.client.change_configs(&topic(name), &[(side.list_setting(), change)]).await {
            Err(error) if error.code == codes::UNKNOWN_TOPIC_OR_PARTITION => Ok(()),
            result => result,
        }
    }
}

/// The permissions that throttling requires on the cluster and on each topic.
pub(crate) const CONFIGURE: [Operation; 2] = [Operation::DescribeConfigs, Operation::AlterConfigs];

fn all_brokers() -> Resource {
    Resource { kind: Kind::Broker, name: String::new() }
}

fn topic(name: &str) -> Resource {
    Resource { kind: Kind::Topic, name: name.to_owned() }
}

/// Returns the value of `key` that is set dynamically on this resource. It prefers the synonym, which has the verbatim
/// text, because the entry itself may have a normalised number.
fn value_of(entries: &[Entry], resource: &Resource, key: &str) -> Option<String> {
    let entry = entries.iter().find(|it| it.name == key)?;
    entry.synonyms.iter().chain([entry]).find(|it| it.source == resource.dynamic_source())?.value.clone()
}
