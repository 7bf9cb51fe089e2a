//! A consumer: of the partitions that it is told, or of what its group gives it.
//!
//! [`Consumer::poll`] drives everything: `group` (with `assignor`, or `heartbeats` for the new protocol) says which partitions are read, `fetcher` asks their leaders, and
//! `unread` hands over their records without copying them. `share` has the consumer of share groups.
//!
//! Invariant: what is committed was handed over by an earlier poll.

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

use crate::layout::{Layout, Lookups};
use crate::offsets::Stability;
use crate::{Client, Error, Result, TopicPartition, codes};
use fetcher::Fetcher;
use group::Group;
use ottla_base::ids::is_internal_topic;
use ottla_base::pattern::Pattern;
use ottla_net::time::{self, Instant};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// What is read.
#[derive(Clone, Debug)]
pub enum Source {
    /// In a group.
    Topics(Vec<String>),
    /// In a group: the topics whose names match.
    Pattern(Pattern),
    /// Without a group.
    Partition(TopicPartition, Start),
    /// Without a group.
    Partitions(BTreeMap<TopicPartition, Start>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Earliest,
    Latest,
    Ago(Duration),
    Offset(i64),
}

#[derive(Debug)]
pub struct ConsumerRecord<'a> {
    pub partition: &'a TopicPartition,
    pub offset: i64,
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    /// In a share group: 1 the first time.
    pub delivery_count: Option<i16>,
    /// Key, value and headers.
    pub fields: RecordView<'a>,
}

/// Takes a record, and says whether it wants another.
pub type Visit<'a> = &'a mut (dyn FnMut(&ConsumerRecord<'_>) -> ControlFlow<()> + Send);

/// See the module.
#[derive(Debug)]
pub struct Consumer {
    client: Client,
    config: Arc<ConsumerConfig>,
    pattern: Option<Pattern>,
    /// Those that are named, or match.
    topics: Vec<String>,
    lookups: Lookups,
    lookup: JoinSet<Result<Layout>>,
    layout: Option<Layout>,
    lookup_at: Instant,
    group: Option<Group>,
    /// Since when it has to join its group.
    unjoined_since: Option<Instant>,
    rebalance_time: Duration,
    commit_at: Option<Instant>,
    fetcher: Fetcher,
}

impl Consumer {
    /// Connects at the first poll.
    pub async fn new(config: ConsumerConfig, source: Source) -> Result<Consumer> {
        let client = Client::new(config.client.clone()).await.map_err(config::unconstructed)?;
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
            lookups: Lookups::new(client.clone(), config.missing),
            lookup: JoinSet::new(),
            layout: None,
            lookup_at: now,
            unjoined_since: group.as_ref().map(|_| now),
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

    /// Waits for records for however long, and hands over up to `max.poll.records`. No record is lost when it is given up.
    pub async fn poll(&mut self, visit: Visit<'_>) -> Result<()> {
        loop {
            if let Err(error) = Box::pin(self.tend_group()).await {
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
            self.fetcher.ask();
            self.begin_lookup();
            self.next_event().await?;
        }
    }

    /// The caller could not use a record that it was handed. The group is to read it again, and those behind it.
    pub fn rewind(&mut self, partition: &TopicPartition, offset: i64) {
        self.fetcher.rewind(partition, offset);
    }

    /// How long it has been without a generation of its group, in all.
    pub fn rebalance_time(&self) -> Duration {
        self.rebalance_time
    }

    /// Commits, and leaves the group.
    pub async fn close(self) {
        let Some(mut group) = self.group else { return };
        match time::timeout(self.config.client.request_timeout, group.commit(self.fetcher.positions())).await {
            Ok(()) => group.leave().await,
            Err(_) => group::warn_of_commit(&self.client, &Error::of(codes::REQUEST_TIMED_OUT)),
        }
    }

    async fn tend_group(&mut self) -> Result<()> {
        if let Some(Ok(error)) = self.group.as_mut().and_then(|group| group.heartbeats.try_join_next()) {
            self.on_end_of_generation(error)?;
        }
        while self.unjoined_since.is_some() && self.layout.is_some() {
            self.rebalance().await?;
        }
        let Some(group) = &mut self.group else { return Ok(()) };
        let unplaced = self.fetcher.unplaced();
        if !unplaced.is_empty() {
            self.fetcher.place(&self.client.fetch_offsets(&group.id, Some(&unplaced), Stability::Required).await?)?;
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
        // Its answer would be older than what the assignment is made of.
        self.lookup = JoinSet::new();
        let owned = self.fetcher.assigned();
        let assigned = group.join(&self.topics, &owned).await?;
        // What it gives up now goes to another member in a second round.
        if owned.iter().all(|partition| assigned.contains(partition)) {
            self.rebalance_time += self.unjoined_since.take().map_or(Duration::ZERO, Instant::elapsed);
        }
        if group.shared_out.iter().any(|(topic, count)| layout.partition_count(topic) != *count || *count == 0) {
            self.lookup_at = Instant::now();
        }
        self.fetcher.assign(assigned, None);
        self.fetcher.set_leaders(layout);
        self.commit_at = self.config.commit_interval.map(|interval| Instant::now() + interval);
        Ok(())
    }

    /// Its own, and those of the other members if it leads.
    fn watched_topics(&self) -> Vec<String> {
        let others =
            self.group.iter().flat_map(|group| group.shared_out.keys()).filter(|topic| !self.topics.contains(topic));
        self.topics.iter().chain(others).cloned().collect()
    }

    fn begin_lookup(&mut self) {
        if self.lookup.is_empty() && (self.lookup_at <= Instant::now() || self.fetcher.lacks_leaders()) {
            let topics = self.pattern.is_none().then(|| self.watched_topics());
            self.lookup.spawn(self.lookups.next(topics));
        }
    }

    async fn next_event(&mut self) -> Result<()> {
        let lookup_at = self.lookup.is_empty().then_some(self.lookup_at);
        let heartbeats = self.group.as_mut().map(|group| &mut group.heartbeats);
        tokio::select! {
            Some(Ok((node, answer))) = self.fetcher.requests.join_next() => self.fetcher.on_answer(node, answer),
            Some(Ok(layout)) = self.lookup.join_next() => layout.and_then(|it| self.on_layout(it)).or_else(Error::unless_retriable),
            Some(Ok(error)) = async { heartbeats?.join_next().await } => self.on_end_of_generation(error),
            () = time::at(lookup_at.into_iter().chain(self.commit_at).min()) => Ok(()),
        }
    }

    fn on_end_of_generation(&mut self, error: Error) -> Result<()> {
        self.unjoined_since.get_or_insert_with(Instant::now);
        self.group.as_mut().map_or(Ok(()), |group| group.recover(error))
    }

    fn on_layout(&mut self, layout: Layout) -> Result<()> {
        let mut shared_out = self.group.iter().flat_map(|group| &group.shared_out);
        let mut has_changed = shared_out.any(|(topic, count)| layout.partition_count(topic) != *count);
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
            self.unjoined_since.get_or_insert_with(Instant::now);
        }
        self.topics.iter().filter_map(|topic| layout.leaders(topic).err()).try_for_each(Error::unless_retriable)?;
        let is_whole = self.watched_topics().iter().all(|topic| layout.partition_count(topic) > 0);
        self.lookup_at = Instant::now() + if is_whole { self.config.client.metadata_max_age } else { Duration::ZERO };
        self.fetcher.set_leaders(&layout);
        self.layout = Some(layout);
        Ok(())
    }
}
