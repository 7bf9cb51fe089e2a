//! The partitions of topics and their leaders, according to one Metadata response.

use crate::call::MissingTopics;
use crate::error::name_of;
use crate::{Backoff, Client, Error, Result, To, TopicPartition};
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::MetadataResponse;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub id: i32,
    pub epoch: i32,
}

/// Maps each topic to its leaders, indexed by partition, or to its error code.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout(BTreeMap<String, std::result::Result<Vec<Option<Leader>>, i16>>);

impl Layout {
    pub(crate) fn of(metadata: &MetadataResponse) -> Layout {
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

    pub(crate) fn topics(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Returns the leaders, indexed by partition. The slice is never empty.
    pub(crate) fn leaders(&self, topic: &str) -> Result<&[Option<Leader>]> {
        match self.0.get(topic).unwrap_or(&Err(codes::UNKNOWN_TOPIC_OR_PARTITION)) {
            Ok(leaders) => Ok(leaders),
            Err(code @ codes::INVALID_TOPIC_EXCEPTION) => Err(Error::with(*code, format!("Invalid topics: [{topic}]"))),
            Err(code @ codes::TOPIC_AUTHORIZATION_FAILED) => {
                Err(Error::with(*code, format!("Not authorized to access topics: [{topic}]")))
            }
            Err(code) => Err(Error::of(*code)),
        }
    }

    pub(crate) fn partition_count(&self, topic: &str) -> usize {
        self.leaders(topic).map_or(0, <[_]>::len)
    }

    pub(crate) fn leader(&self, partition: &TopicPartition) -> Result<Leader> {
        let leader = self.leaders(&partition.topic)?.get(partition.partition as usize);
        leader
            .ok_or_else(|| Error::of(codes::UNKNOWN_TOPIC_OR_PARTITION))?
            .ok_or_else(|| Error::of(codes::LEADER_NOT_AVAILABLE))
    }
}

/// The metadata refreshes of a producer or a consumer. Refreshes in quick succession back off exponentially.
#[derive(Debug)]
pub(crate) struct MetadataRefresher {
    client: Client,
    missing: MissingTopics,
    count: usize,
    backoff: Backoff,
    not_before: Instant,
}

impl MetadataRefresher {
    pub(crate) fn new(client: Client, missing: MissingTopics) -> MetadataRefresher {
        MetadataRefresher {
            backoff: Backoff::new(client.config()),
            client,
            missing,
            count: 0,
            not_before: Instant::now(),
        }
    }

    /// Fetches the layout of `topics`, or with `None` of all topics.
    pub(crate) fn next(&mut self, topics: Option<Vec<String>>) -> impl Future<Output = Result<Layout>> + use<> {
        if self.not_before.elapsed() > self.client.config().retry_backoff_max {
            self.backoff = Backoff::new(self.client.config());
        }
        let start = self.not_before.max(Instant::now());
        (self.not_before, self.count) = (start + self.backoff.pause(), self.count + 1);
        let (client, missing, number) = (self.client.clone(), self.missing, self.count);
        async move {
            // Sleep only if necessary, because even an expired sleep would wait for the next timer tick.
            if start > Instant::now() {
                time::sleep_until(start).await;
            }
            // Try another broker, because the previous one may have stale metadata.
            if number > 1 {
                client.rotate_nodes();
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
