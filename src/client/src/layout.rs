//! Which partitions topics have, and who leads them, as one answer to Metadata says.

use crate::call::Missing;
use crate::error::name_of;
use crate::messages::MetadataResponse;
use crate::{Backoff, Client, Error, Result, To, TopicPartition, codes};
use ottla_net::time::{self, Instant};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub id: i32,
    pub epoch: i32,
}

/// For each topic the leaders of its partitions by their numbers, or its error code.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout(BTreeMap<String, std::result::Result<Vec<Option<Leader>>, i16>>);

impl Layout {
    pub fn of(metadata: &MetadataResponse) -> Layout {
        let mut layout = Layout::default();
        for topic in &metadata.topics {
            let mut leaders = vec![None; topic.partitions.len()];
            for partition in topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0) {
                if let Some(leader) = leaders.get_mut(partition.partition_index as usize) {
                    *leader = Some(Leader { id: partition.leader_id.0, epoch: partition.leader_epoch });
                }
            }
            let leaders = match topic.error_code {
                codes::NONE if leaders.is_empty() => Err(codes::LEADER_NOT_AVAILABLE),
                codes::NONE => Ok(leaders),
                code => Err(code),
            };
            layout.0.insert(topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default(), leaders);
        }
        layout
    }

    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Never empty.
    pub fn leaders(&self, topic: &str) -> Result<&[Option<Leader>]> {
        match self.0.get(topic).unwrap_or(&Err(codes::UNKNOWN_TOPIC_OR_PARTITION)) {
            Ok(leaders) => Ok(leaders),
            Err(code @ codes::INVALID_TOPIC_EXCEPTION) => Err(Error::with(*code, format!("Invalid topics: [{topic}]"))),
            Err(code @ codes::TOPIC_AUTHORIZATION_FAILED) => {
                Err(Error::with(*code, format!("Not authorized to access topics: [{topic}]")))
            }
            Err(code) => Err(Error::of(*code)),
        }
    }

    pub fn partition_count(&self, topic: &str) -> usize {
        self.leaders(topic).map_or(0, <[_]>::len)
    }

    pub fn leader(&self, partition: &TopicPartition) -> Result<Leader> {
        let leader = self.leaders(&partition.topic)?.get(partition.partition as usize);
        leader
            .ok_or_else(|| Error::of(codes::UNKNOWN_TOPIC_OR_PARTITION))?
            .ok_or_else(|| Error::of(codes::LEADER_NOT_AVAILABLE))
    }
}

/// The look-ups of a producer or a consumer. Those that follow each other closely come ever later.
#[derive(Debug)]
pub(crate) struct Lookups {
    client: Client,
    missing: Missing,
    count: usize,
    backoff: Backoff,
    not_before: Instant,
}

impl Lookups {
    pub fn new(client: Client, missing: Missing) -> Lookups {
        Lookups { backoff: Backoff::new(client.config()), client, missing, count: 0, not_before: Instant::now() }
    }

    /// Of these topics, or all.
    pub fn next(&mut self, topics: Option<Vec<String>>) -> impl Future<Output = Result<Layout>> + use<> {
        if self.not_before.elapsed() > self.client.config().retry_backoff_max {
            self.backoff = Backoff::new(self.client.config());
        }
        let start = self.not_before.max(Instant::now());
        (self.not_before, self.count) = (start + self.backoff.pause(), self.count + 1);
        let (client, missing, number) = (self.client.clone(), self.missing, self.count);
        async move {
            // Even a sleep that is over takes a tick of the timer.
            if start > Instant::now() {
                time::sleep_until(start).await;
            }
            // The broker that was asked last may name a leader that has long been replaced.
            if number > 1 {
                client.turn_to_next();
            }
            let layout = Layout::of(&client.call("metadata", To::Any).metadata(topics.as_deref(), missing).await?);
            report(&client, &layout, number);
            Ok(layout)
        }
    }
}

fn report(client: &Client, layout: &Layout, number: usize) {
    for (topic, leaders) in &layout.0 {
        let Err(code) = *leaders else { continue };
        let issue = format!("a recoverable issue with correlation id {number} : {{{topic}={}}}", name_of(code));
        client.config().warning("NetworkClient", &format!("The metadata response from the cluster reported {issue}"));
        if code == codes::INVALID_TOPIC_EXCEPTION {
            client.config().failure("Metadata", &format!("Metadata response reported invalid topics [{topic}]"));
        }
    }
}
