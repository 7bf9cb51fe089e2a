//! Routes a request to the leaders of several partitions, and retries the partitions whose leader has moved.
//!
//! The calling task owns the state.

use crate::call::{MissingTopics, timed_out};
use crate::layout::Layout;
use crate::{Backoff, Call, Client, Error, Result, To, TopicPartition};
use ottla_base::errors::codes;
use ottla_net::time::Instant;
use std::collections::BTreeMap;

impl Client {
    /// Prepares to send requests to the leaders of these partitions. `name` appears in timeout errors.
    pub fn leaders<'a>(&'a self, name: &'a str, partitions: Vec<TopicPartition>) -> Leaders<'a> {
        Leaders {
            client: self,
            name,
            deadline: self.deadline(),
            backoff: Backoff::new(self.config()),
            rounds: 0,
            unknown_topics_fail: false,
            broker: None,
            round: BTreeMap::new(),
            pending: partitions
                .into_iter()
                .map(|partition| (partition, Error::of(codes::LEADER_NOT_AVAILABLE)))
                .collect(),
            failures: BTreeMap::new(),
        }
    }
}

/// Groups partitions by leader, in rounds, until each has succeeded or failed permanently.
#[derive(Debug)]
pub struct Leaders<'a> {
    client: &'a Client,
    name: &'a str,
    deadline: Instant,
    backoff: Backoff,
    rounds: usize,
    unknown_topics_fail: bool,
    broker: Option<i32>,
    /// The leaders that remain in this round, with their partitions.
    round: BTreeMap<i32, Vec<TopicPartition>>,
    /// The partitions for the next round, each with its last error.
    pending: BTreeMap<TopicPartition, Error>,
    failures: BTreeMap<TopicPartition, Error>,
}

impl<'a> Leaders<'a> {
    /// Makes an unknown topic or partition a permanent failure, instead of retrying until it appears.
    #[must_use]
    pub(crate) fn of_existing_topics(self) -> Self {
        Leaders { unknown_topics_fail: true, ..self }
    }

    /// Sends all requests to this broker, whether or not it is the leader.
    pub(crate) fn at(self, broker: i32) -> Self {
        Leaders { broker: Some(broker), ..self }
    }

    /// Returns a single-attempt call to the next leader, and that leader's sorted partitions. A partition counts as
    /// done unless the caller reports it as [failed](Leaders::failed).
    pub async fn next(&mut self) -> Option<(Call<'a>, Vec<TopicPartition>)> {
        while self.round.is_empty() && !self.pending.is_empty() {
            Box::pin(self.begin_round()).await;
        }
        let (leader, partitions) = self.round.pop_first()?;
        Some((self.client.call(self.name, To::Node(leader)).until(self.deadline).once(), partitions))
    }

    /// Like [`Leaders::next`], but returns all leaders of a round, so that they can be called concurrently.
    pub(crate) async fn next_round(&mut self) -> Option<Vec<(Call<'a>, Vec<TopicPartition>)>> {
        let mut calls = vec![self.next().await?];
        while !self.round.is_empty() {
            calls.extend(self.next().await);
        }
        Some(calls)
    }

    /// Records an error. The partition is retried in the next round if the error is retriable.
    pub fn failed(&mut self, partition: TopicPartition, error: Error) {
        let is_final = self.unknown_topics_fail && error.code == codes::UNKNOWN_TOPIC_OR_PARTITION;
        let list = if error.is_retriable() && !is_final { &mut self.pending } else { &mut self.failures };
        list.insert(partition, error);
    }

    pub fn failures(self) -> BTreeMap<TopicPartition, Error> {
        self.failures
    }

    /// Returns the first failure, if there is one.
    pub(crate) fn check(self) -> Result<()> {
        self.failures.into_values().next().map_or(Ok(()), Err)
    }

    async fn begin_round(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        if self.rounds > self.client.config().retries || (self.rounds > 0 && !self.backoff.wait(self.deadline).await) {
            let expired = |(partition, error)| (partition, timed_out(self.name, self.rounds, None).caused_by(error));
            return self.failures.extend(pending.into_iter().map(expired));
        }
        self.rounds += 1;
        if let Some(broker) = self.broker {
            self.round.insert(broker, pending.into_keys().collect());
            return;
        }
        let mut topics: Vec<String> = pending.keys().map(|partition| partition.topic.clone()).collect();
        topics.dedup();
        let call = self.client.call(self.name, To::Any).until(self.deadline);
        let layout = match call.metadata(Some(&topics), MissingTopics::Leave).await {
            Ok(metadata) => Layout::of(&metadata),
            Err(error) => return self.failures.extend(pending.into_keys().map(|partition| (partition, error.clone()))),
        };
        for partition in pending.into_keys() {
            match layout.leader(&partition) {
                Ok(leader) => self.round.entry(leader.id).or_default().push(partition),
                Err(error) => self.failed(partition, error),
            }
        }
    }
}
