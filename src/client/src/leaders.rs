//! A question for the leaders of several partitions: who is to be asked for which, and again for those whose leader has moved.
//!
//! Owned by the task that asks.

use crate::call::{Missing, timed_out};
use crate::layout::Layout;
use crate::{Backoff, Call, Client, Error, Result, To, TopicPartition, codes};
use ottla_net::time::Instant;
use std::collections::BTreeMap;

impl Client {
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
            open: partitions.into_iter().map(|partition| (partition, Error::of(codes::LEADER_NOT_AVAILABLE))).collect(),
            failures: BTreeMap::new(),
        }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Leaders<'a> {
    client: &'a Client,
    name: &'a str,
    deadline: Instant,
    backoff: Backoff,
    rounds: usize,
    unknown_topics_fail: bool,
    broker: Option<i32>,
    /// Who is still to be asked in this round.
    round: BTreeMap<i32, Vec<TopicPartition>>,
    /// For the next round, each with the reason.
    open: BTreeMap<TopicPartition, Error>,
    failures: BTreeMap<TopicPartition, Error>,
}

impl<'a> Leaders<'a> {
    /// Does not wait for topics to appear.
    #[must_use]
    pub fn of_existing_topics(self) -> Self {
        Leaders { unknown_topics_fail: true, ..self }
    }

    /// Asks this broker, whoever leads.
    pub(crate) fn at(self, broker: i32) -> Self {
        Leaders { broker: Some(broker), ..self }
    }

    /// One attempt at a leader, and its partitions in order. They are done unless they are said to have [failed](Leaders::failed).
    pub async fn next(&mut self) -> Option<(Call<'a>, Vec<TopicPartition>)> {
        while self.round.is_empty() && !self.open.is_empty() {
            Box::pin(self.begin_round()).await;
        }
        let (leader, partitions) = self.round.pop_first()?;
        Some((self.client.call(self.name, To::Node(leader)).until(self.deadline).once(), partitions))
    }

    /// The partition comes again if the error is retriable.
    pub fn failed(&mut self, partition: TopicPartition, error: Error) {
        let is_final = self.unknown_topics_fail && error.code == codes::UNKNOWN_TOPIC_OR_PARTITION;
        let list = if error.is_retriable() && !is_final { &mut self.open } else { &mut self.failures };
        list.insert(partition, error);
    }

    pub fn failures(self) -> BTreeMap<TopicPartition, Error> {
        self.failures
    }

    /// The first of the failures.
    pub(crate) fn check(self) -> Result<()> {
        self.failures.into_values().next().map_or(Ok(()), Err)
    }

    async fn begin_round(&mut self) {
        let open = std::mem::take(&mut self.open);
        if self.rounds > self.client.config().retries || (self.rounds > 0 && !self.backoff.wait(self.deadline).await) {
            let given_up = |(partition, error)| (partition, timed_out(self.name, self.rounds, None).caused_by(error));
            return self.failures.extend(open.into_iter().map(given_up));
        }
        self.rounds += 1;
        if let Some(broker) = self.broker {
            self.round.insert(broker, open.into_keys().collect());
            return;
        }
        let mut topics: Vec<String> = open.keys().map(|partition| partition.topic.clone()).collect();
        topics.dedup();
        let call = self.client.call(self.name, To::Any).until(self.deadline);
        let layout = match call.metadata(Some(&topics), Missing::Leave).await {
            Ok(metadata) => Layout::of(&metadata),
            Err(error) => return self.failures.extend(open.into_keys().map(|partition| (partition, error.clone()))),
        };
        for partition in open.into_keys() {
            match layout.leader(&partition) {
                Ok(leader) => self.round.entry(leader.id).or_default().push(partition),
                Err(error) => self.failed(partition, error),
            }
        }
    }
}
