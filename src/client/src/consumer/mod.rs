//! A consumer whose partitions are assigned manually or by a group.
//!
//! [`Consumer::poll`] drives everything. `group` obtains the assignment, using `assignor` or, for KIP-848,
//! `heartbeats`. `fetcher` fetches from the leaders, and `unread` delivers the records without copying them. `share`
//! has the share consumer.
//!
//! Invariant: a commit covers only records that an earlier poll has delivered.

mod assignor;
mod config;
mod fetcher;
mod group;
mod heartbeats;
mod share;
mod unread;

pub use config::ConsumerConfig;
pub use ottla_record::batch::{RecordView, TimestampType};
pub use share::{AcknowledgeType, ShareConsumer};
pub use unread::{Position, Unread};

use crate::layout::{Layout, MetadataRefresher};
use crate::offsets::Stability;
use crate::{Client, Error, Result, TopicPartition};
use fetcher::Fetcher;
use group::Group;
use ottla_base::errors::codes;
use ottla_base::ids::is_internal_topic;
use ottla_java::pattern::Pattern;
use ottla_net::time::{self, Instant};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// A consumer's subscription or manual assignment.
#[derive(Clone, Debug)]
pub enum Source {
    /// Subscribes to these topics as a group member.
    Topics(Vec<String>),
    /// Subscribes to the matching topics as a group member.
    Pattern(Pattern),
    /// Reads one partition without a group.
    Partition(TopicPartition, Start),
    /// Reads several partitions without a group.
    Partitions(BTreeMap<TopicPartition, Start>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Earliest,
    Latest,
    /// The first record that is at most this old.
    Ago(Duration),
    Offset(i64),
}

#[derive(Debug)]
pub struct ConsumerRecord<'a> {
    pub partition: &'a TopicPartition,
    pub offset: i64,
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    /// How often the record has been delivered, including this time. It is set only in a share group.
    pub delivery_count: Option<i16>,
    /// Key, value and headers.
    pub fields: RecordView<'a>,
}

/// A callback that receives each record, and returns `Break` to end the poll.
pub type Visit<'a> = &'a mut (dyn FnMut(&ConsumerRecord<'_>) -> ControlFlow<()> + Send);

/// Reads records from a [`Source`].
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    config: Arc<ConsumerConfig>,
    pattern: Option<Pattern>,
    /// The topics that the source names or that its pattern matches.
    topics: Vec<String>,
    refresher: MetadataRefresher,
    lookup: JoinSet<Result<Layout>>,
    layout: Option<Layout>,
    lookup_at: Instant,
    group: Option<Group>,
    /// When the pending rebalance began, if there is one.
    rebalancing_since: Option<Instant>,
    rebalance_time: Duration,
    commit_at: Option<Instant>,
    fetcher: Fetcher,
}

impl Consumer {
    /// Creates a consumer, which does not connect until the first poll.
    pub async fn new(config: ConsumerConfig, source: Source) -> Result<Consumer> {
        let client = Client::new(config.client.clone()).await.map_err(config::construction_error)?;
        let (config, now) = (Arc::new(config), Instant::now());
        let mut fetcher = Fetcher::new(client.clone(), Arc::clone(&config));
        let group = Group::new(client.clone(), Arc::clone(&config));
        let (topics, pattern, group) = match source {
            Source::Topics(topics) => (topics, None, Some(group?)),
            Source::Pattern(pattern) => (Vec::new(), Some(pattern), Some(group?)),
            Source::Partition(partition, start) => {
                fetcher.assign(vec![partition.clone()], Some(start));
                (vec![partition.topic], None, None)
            }
            Source::Partitions(starts) => {
                let topics = BTreeSet::from_iter(starts.keys().map(|partition| partition.topic.clone()));
                fetcher.assign_at(starts);
                (Vec::from_iter(topics), None, None)
            }
        };
        Ok(Consumer {
            refresher: MetadataRefresher::new(client.clone(), config.missing),
            lookup: JoinSet::new(),
            layout: None,
            lookup_at: now,
            rebalancing_since: group.as_ref().map(|_| now),
            rebalance_time: Duration::ZERO,
            commit_at: None,
            client,
            config,
            pattern,
            topics,
            group,
            fetcher,
        })
    }

    /// Waits indefinitely for records and delivers up to `max.poll.records`. Cancelling it loses no record.
    pub async fn poll(&mut self, visit: Visit<'_>) -> Result<()> {
        loop {
            if let Err(error) = Box::pin(self.poll_group()).await {
                self.group.as_mut().map_or(Ok(()), |group| group.recover(error))?;
                time::sleep(self.config.client.retry_backoff).await;
                continue;
            }
            let mut count = 0;
            self.fetcher.read(&mut |record| {
                count += 1;
                visit(record)?;
                if count < self.config.max_poll_records { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            if count > 0 {
                return Ok(());
            }
            self.fetcher.send_requests();
            self.begin_lookup();
            self.next_event().await?;
        }
    }

    /// Seeks back to a record that the caller could not process, so that the group consumes again from there.
    pub fn rewind(&mut self, partition: &TopicPartition, offset: i64) {
        self.fetcher.rewind(partition, offset);
    }

    /// Returns the total time spent joining and rejoining the group.
    pub fn rebalance_time(&self) -> Duration {
        self.rebalance_time
    }

    /// Commits the current positions if auto-commit is enabled, and leaves the group.
    pub async fn close(self) {
        let Some(mut group) = self.group else { return };
        match time::timeout(self.config.client.request_timeout, group.commit(self.fetcher.positions())).await {
            Ok(()) => group.leave().await,
            Err(_) => group::warn_commit_failed(&self.client, &Error::of(codes::REQUEST_TIMED_OUT)),
        }
    }

    async fn poll_group(&mut self) -> Result<()> {
        if let Some(Ok(error)) = self.group.as_mut().and_then(|group| group.heartbeats.try_join_next()) {
            self.on_end_of_generation(error)?;
        }
        while self.rebalancing_since.is_some() && self.layout.is_some() {
            self.rebalance().await?;
        }
        let Some(group) = &mut self.group else { return Ok(()) };
        let without_position = self.fetcher.without_position();
        if !without_position.is_empty() {
            self.fetcher.init_positions(
                &self.client.fetch_offsets(&group.id, Some(&without_position), Stability::Required).await?,
            )?;
        }
        if self.commit_at.is_some_and(|at| at <= Instant::now()) {
            self.commit_at = self.config.commit_interval.map(|interval| Instant::now() + interval);
            group.begin_commit(self.fetcher.positions());
        }
        Ok(())
    }

    async fn rebalance(&mut self) -> Result<()> {
        let (Some(group), Some(layout)) = (&mut self.group, &self.layout) else { return Ok(()) };
        group.commit(self.fetcher.positions()).await;
        if !group.keeps_partitions() {
            self.fetcher.assign(Vec::new(), None);
        }
        // Cancel the metadata refresh, whose result would be older than the assignment.
        self.lookup = JoinSet::new();
        let owned = self.fetcher.assigned();
        let assigned = group.join(&self.topics, &owned).await?;
        // If partitions were revoked, a second rebalance is needed to reassign them.
        if owned.iter().all(|partition| assigned.contains(partition)) {
            self.rebalance_time += self.rebalancing_since.take().map_or(Duration::ZERO, Instant::elapsed);
        }
        if group.partition_counts.iter().any(|(topic, count)| layout.partition_count(topic) != *count || *count == 0) {
            self.lookup_at = Instant::now();
        }
        self.fetcher.assign(assigned, None);
        self.fetcher.set_leaders(layout);
        self.commit_at = self.config.commit_interval.map(|interval| Instant::now() + interval);
        Ok(())
    }

    /// Returns this member's topics and, on the group leader, those of the other members.
    fn watched_topics(&self) -> Vec<String> {
        let others = self
            .group
            .iter()
            .flat_map(|group| group.partition_counts.keys())
            .filter(|topic| !self.topics.contains(topic));
        self.topics.iter().chain(others).cloned().collect()
    }

    fn begin_lookup(&mut self) {
        if self.lookup.is_empty() && (self.lookup_at <= Instant::now() || self.fetcher.has_unknown_leaders()) {
            let topics = self.pattern.is_none().then(|| self.watched_topics());
            self.lookup.spawn(self.refresher.next(topics));
        }
    }

    async fn next_event(&mut self) -> Result<()> {
        let lookup_at = self.lookup.is_empty().then_some(self.lookup_at);
        let heartbeats = self.group.as_mut().map(|group| &mut group.heartbeats);
        tokio::select! {
            Some(Ok((node, response))) = self.fetcher.requests.join_next() => self.fetcher.on_response(node, response),
            Some(Ok(layout)) = self.lookup.join_next() => layout.and_then(|it| self.on_layout(it)).or_else(Error::unless_retriable),
            Some(Ok(error)) = async { heartbeats?.join_next().await } => self.on_end_of_generation(error),
            () = time::at(lookup_at.into_iter().chain(self.commit_at).min()) => Ok(()),
        }
    }

    fn on_end_of_generation(&mut self, error: Error) -> Result<()> {
        self.rebalancing_since.get_or_insert_with(Instant::now);
        self.group.as_mut().map_or(Ok(()), |group| group.recover(error))
    }

    fn on_layout(&mut self, layout: Layout) -> Result<()> {
        let mut partition_counts = self.group.iter().flat_map(|group| &group.partition_counts);
        let mut has_changed = partition_counts.any(|(topic, count)| layout.partition_count(topic) != *count);
        if let Some(pattern) = &self.pattern {
            let mut topics = Vec::new();
            for topic in layout.topics().filter(|it| !(self.config.excludes_internal_topics && is_internal_topic(it))) {
                if pattern.matches(topic).map_err(|error| Error::kafka(error.to_string()))? {
                    topics.push(topic.clone());
                }
            }
            has_changed |= topics != self.topics;
            self.topics = topics;
        }
        if has_changed {
            self.rebalancing_since.get_or_insert_with(Instant::now);
        }
        self.topics.iter().filter_map(|topic| layout.leaders(topic).err()).try_for_each(Error::unless_retriable)?;
        let all_topics_exist = self.watched_topics().iter().all(|topic| layout.partition_count(topic) > 0);
        self.lookup_at =
            Instant::now() + if all_topics_exist { self.config.client.metadata_max_age } else { Duration::ZERO };
        self.fetcher.set_leaders(&layout);
        self.layout = Some(layout);
        Ok(())
    }
}
