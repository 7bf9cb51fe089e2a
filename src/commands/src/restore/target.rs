//! A topic in the target cluster: what it already has, and the start and end of its hold.

use super::backup::Topic;
use super::error::{RestoreError, Result};
use super::hold::{self, Hold};
use super::log::{EARLIEST, LATEST, Log, no_result, retried};
use super::scan::Summary;
use super::settings::{POLICY, RETENTION_BYTES, RETENTION_MS, Settings};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_base::errors::codes;
use ottla_client::admin::acls::Operation;
use ottla_client::admin::configs::{Change, Entry, Kind, Resource};
use ottla_client::admin::topics::NewTopic;
use ottla_client::{Client, Error, Properties, To, text};
use ottla_metadata::restore::as_marker;
use ottla_protocol::messages::DescribeConfigsRequest;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use std::collections::BTreeSet;
use std::sync::Arc;

const CONCURRENT_REQUESTS: usize = 8;
const NEEDED: [(Operation, &str); 4] = [
    (Operation::Read, "READ"),
    (Operation::Write, "WRITE"),
    (Operation::AlterConfigs, "ALTER_CONFIGS"),
    (Operation::DescribeConfigs, "DESCRIBE_CONFIGS"),
];

pub(super) struct Target {
    /// The name in the target cluster.
    pub name: String,
    pub topic: Arc<Topic>,
    pub summary: Summary,
    pub settings: Settings,
    pub state: State,
    /// The lowest number of replicas of a partition, if the topic exists.
    pub replicas: Option<usize>,
    /// Its settings at the last inspection.
    pub current: Vec<Entry>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    Missing,
    /// Each partition has this many restored records, and no others.
    Unfinished(Vec<i64>),
    Complete,
}

/// The changes to a topic's settings that end its hold.
pub(super) struct Release(Vec<(String, Option<String>)>);

impl Target {
    pub(super) fn log<'a>(&'a self, client: &'a Client) -> Log<'a> {
        Log::new(client, &self.name, hold::identity(&self.summary))
    }

    /// Returns how many records of a partition were there at the last inspection.
    pub(super) fn restored(&self, partition: usize) -> i64 {
        match &self.state {
            State::Missing => 0,
            State::Unfinished(ends) => ends[partition],
            State::Complete => self.summary.partitions[partition].records,
        }
    }

    /// Updates the state, and adopts the topic's own settings. Fails if the topic cannot take this restore.
    pub(super) async fn inspect(&mut self, client: &Client) -> Result<()> {
        self.update(client).await?;
        if self.state != State::Complete {
            self.settings.prepared = hold::prepared(&self.name, &self.current, &self.settings, &self.summary)?;
            self.settings.check_conflicts(&self.name)?;
        }
        Ok(())
    }

    async fn update(&mut self, client: &Client) -> Result<()> {
        let mut described = client.describe_topics(std::slice::from_ref(&self.name)).await?;
        let partitions = match described.remove(&self.name).unwrap_or_else(|| Err(no_result())) {
            Ok(topic) => topic.partitions,
            Err(cause) if cause.code == codes::UNKNOWN_TOPIC_OR_PARTITION => {
                (self.state, self.replicas, self.current) = (State::Missing, None, Vec::new());
                return Ok(());
            }
            Err(cause) => return Err(self.failed(cause, "describe", "DESCRIBE")),
        };
        self.replicas = partitions.iter().map(|it| it.replicas.len()).min();
        let found = partitions.len();
        if found != self.topic.partitions {
            return Err(RestoreError::Partitions { topic: self.name.clone(), found, wanted: self.topic.partitions });
        }
        // The offsets come first, because a concurrent run sets the marker before it writes.
        let (ends, entries) = (self.own_ends(client).await, self.describe(client).await?);
        let marker = hold::marker_in(&entries);
        self.current = entries;
        let is_empty = |ends: &Vec<i64>| ends.iter().all(|end| *end == 0);
        if marker.is_some_and(|it| !hold::is_marker_of(it, &self.summary)) && !ends.as_ref().is_ok_and(is_empty) {
            return Err(RestoreError::OtherRestore { topic: self.name.clone() });
        }
        let ends = ends?;
        let has_all = ends.iter().zip(&self.summary.partitions).all(|(end, it)| *end == it.records);
        let is_complete = marker.is_none() && !is_empty(&ends) && has_all;
        self.state = if is_complete { State::Complete } else { State::Unfinished(ends) };
        Ok(())
    }

    /// Returns the end offsets. Fails unless every record that the topic ever had is from this restore, and still there.
    async fn own_ends(&self, client: &Client) -> Result<Vec<i64>> {
        let (log, all) = (self.log(client), 0..self.topic.partitions);
        let (starts, ends) = (log.offsets(all.clone(), EARLIEST).await?, log.offsets(all.clone(), LATEST).await?);
        if let Some(index) = all.clone().find(|&it| starts[it] > 0 || ends[it] > self.summary.partitions[it].records) {
            return Err(RestoreError::OtherRecords { partition: log.name(index) });
        }
        let checks = stream::iter(all).map(|partition| log.check_prefix(partition, ends[partition]));
        checks.buffer_unordered(CONCURRENT_REQUESTS).try_collect::<()>().await?;
        Ok(ends)
    }

    /// Fails if a permission is known to be missing. `CREATE` is checked together with the settings.
    pub(super) async fn check_permissions(&self, client: &Client) -> Result<()> {
        // The topic could be described, so a response without that permission says nothing.
        let authorized = client.authorized_on_topic(&self.name).await.ok().filter(|it| it.allows(Operation::Describe));
        match NEEDED.into_iter().find(|(needed, _)| authorized.is_some_and(|it| !it.allows(*needed))) {
            Some((_, operation)) => Err(RestoreError::Denied { operation, resource: format!("topic {}", self.name) }),
            None => Ok(()),
        }
    }

    /// Lets the cluster check the final settings and those of the hold, so that neither are rejected after a change.
    /// `accepted` has the holds of the new topics that were checked, because a quota charges each check as a creation.
    pub(super) async fn validate(
        &self,
        client: &Client,
        replicas: Option<i16>,
        accepted: &mut BTreeSet<Properties>,
    ) -> Result<()> {
        // A client may have created the topic with the cluster's default.
        let wanted = replicas.or(self.topic.source.replicas).map_or(0, |it| it as usize);
        if let Some(found) = self.replicas.filter(|found| *found < wanted) {
            return Err(RestoreError::FewReplicas { topic: self.name.clone(), found, wanted });
        }
        let (in_force, mut held) = (self.settings.in_force(), Hold::of(&self.settings, &self.summary).config);
        self.validate_config(client, replicas, in_force.clone()).await?;
        let all = held.clone();
        held.retain(|key, value| key != RETENTION_BYTES && in_force.get(key) != Some(value));
        if self.state == State::Missing && !accepted.insert(held) {
            return Ok(());
        }
        self.validate_config(client, replicas, all).await.map_err(|error| match error {
            RestoreError::Rejected { topic, cause } => RestoreError::RejectedHold { topic, cause },
            other => other,
        })
    }

    async fn validate_config(&self, client: &Client, replicas: Option<i16>, mut configs: Properties) -> Result<()> {
        if self.state != State::Missing {
            configs.retain(|key, value| key != POLICY || !hold::has_policy(&self.current, value));
            let changes = Vec::from_iter(configs.iter().map(|(key, it)| (key.as_str(), Change::Set(it.clone()))));
            let validated = client.validate_configs(&self.resource(), &changes).await;
            return validated.map_err(|cause| self.failed(cause, "change the settings of", "ALTER_CONFIGS"));
        }
        match client.validate_topic(&self.new_topic(replicas, configs)).await {
            Err(cause) if cause.code != codes::TOPIC_ALREADY_EXISTS => Err(self.failed(cause, "create", "CREATE")),
            _ => Ok(()),
        }
    }

    fn new_topic(&self, replicas: Option<i16>, configs: Properties) -> NewTopic {
        NewTopic {
            name: self.name.clone(),
            partitions: Some(self.topic.partitions as i32),
            replication_factor: replicas.or(self.topic.source.replicas),
            configs,
            ..NewTopic::default()
        }
    }

    /// Creates the topic if it is missing, and returns once every broker applies the settings of the hold.
    pub(super) async fn hold(&mut self, client: &Client, replicas: Option<i16>) -> Result<Release> {
        if self.state == State::Missing {
            self.create(client, replicas).await?;
        }
        let (hold, current) = (Hold::of(&self.settings, &self.summary), self.describe(client).await?);
        self.alter(client, &hold.start(&current)).await?;
        let is_held = |bytes: &str| as_marker(bytes).is_some_and(|it| hold::is_marker_of(it, &self.summary));
        self.await_brokers(client, |bytes, ms| is_held(bytes) && ms == "-1").await?;
        Ok(Release(hold.release(&self.settings, &current)))
    }

    async fn create(&mut self, client: &Client, replicas: Option<i16>) -> Result<()> {
        let mut configs = Hold::of(&self.settings, &self.summary).config;
        // A policy stays once it is set, so the usual default is left to the cluster.
        if !self.settings.own().contains_key(POLICY) && self.settings.value(POLICY) == Some("delete") {
            configs.remove(POLICY);
        }
        // A description shows the cluster's default for this setting only while the topic does not set it.
        configs.remove(RETENTION_MS);
        // Those may be valid only together with it.
        configs.retain(|key, _| !key.starts_with("local.") && !key.starts_with("remote."));
        match client.create_topic(&self.new_topic(replicas, configs)).await {
            Ok(()) => Ok(()),
            // Another run or a client was faster, or the request was resent.
            Err(cause) if cause.code == codes::TOPIC_ALREADY_EXISTS => {
                self.await_brokers(client, |_, _| true).await?;
                self.inspect(client).await
            }
            Err(cause) => Err(self.failed(cause, "create", "CREATE")),
        }
    }

    /// Fails unless the topic has exactly the restored records. Their offsets were checked when they were written.
    pub(super) async fn verify(&mut self, client: &Client) -> Result<()> {
        self.update(client).await?;
        match (0..self.topic.partitions).find(|&it| self.restored(it) < self.summary.partitions[it].records) {
            Some(partition) => Err(RestoreError::Truncated { partition: self.log(client).name(partition) }),
            None => Ok(()),
        }
    }

    pub(super) async fn release(&self, client: &Client, Release(changes): &Release) -> Result<()> {
        self.alter(client, changes).await?;
        self.await_brokers(client, |bytes, _| as_marker(bytes).is_none()).await
    }

    async fn describe(&self, client: &Client) -> Result<Vec<Entry>> {
        let describe = async || client.describe_configs(&[self.resource()]).await.pop().ok_or_else(no_result)?;
        retried(client, describe).await.map_err(|cause| self.failed(cause, "read the settings of", "DESCRIBE_CONFIGS"))
    }

    async fn alter(&self, client: &Client, changes: &[(String, Option<String>)]) -> Result<()> {
        let altered = retried(client, async || client.alter_configs(&self.resource(), changes).await).await;
        altered.map_err(|cause| self.failed(cause, "change the settings of", "ALTER_CONFIGS"))
    }

    /// Waits until every live broker has the topic, with a `retention.bytes` and `retention.ms` that are expected.
    async fn await_brokers(&self, client: &Client, is_expected: impl Fn(&str, &str) -> bool) -> Result<()> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(Kind::Topic as i8)
            .with_resource_name(text(&self.name))
            .with_configuration_keys(Some(vec![text(RETENTION_BYTES), text(RETENTION_MS)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let check = async |broker: i32| {
            let response = client.call("describeConfigs", To::Node(broker)).once().send(&request).await?;
            let result = response.results.first().ok_or_else(no_result)?;
            Error::check(result.error_code, result.error_message.as_deref())?;
            let value = |key: &str| {
                let entry = result.configs.iter().find(|it| it.name.as_str() == key);
                entry.and_then(|it| it.value.as_deref()).unwrap_or_default()
            };
            match is_expected(value(RETENTION_BYTES), value(RETENTION_MS)) {
                true => Ok(()),
                false => Err(Error::timeout(format!("Broker {broker} has other ones. Another restore may be running"))),
            }
        };
        let check_all = async || {
            let metadata = client.metadata("describeCluster", Some(&[])).await?;
            try_join_all(metadata.brokers.iter().map(|it| check(it.node_id.0))).await.map(drop)
        };
        retried(client, check_all)
            .await
            .map_err(|cause| self.failed(cause, "confirm the settings of", "DESCRIBE_CONFIGS"))
    }

    fn resource(&self) -> Resource {
        Resource { kind: Kind::Topic, name: self.name.clone() }
    }

    fn failed(&self, cause: Error, what: &str, operation: &'static str) -> RestoreError {
        let topic = self.name.clone();
        match cause.code {
            codes::INVALID_CONFIG | codes::POLICY_VIOLATION => RestoreError::Rejected { topic, cause },
            codes::INVALID_REPLICATION_FACTOR => RestoreError::Replicas { topic, cause },
            _ => RestoreError::of_request(cause, what, operation, format!("topic {topic}")),
        }
    }
}
