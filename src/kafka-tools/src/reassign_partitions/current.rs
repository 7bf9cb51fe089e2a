//! Reads the current replica assignment and log directories.

use super::plan::{self, Assignment, Dirs, Replica};
use crate::failure::{Exception, executed};
use ottla_base::errors::codes;
use ottla_client::{Client, Error, Node, TopicPartition};
use serde_json::Value;

/// How to treat a topic that does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unknown {
    Empty,
    Failure,
}

pub(super) async fn assignment(client: &Client, topics: &[String], unknown: Unknown) -> Result<Assignment, Exception> {
    let mut assignment = Assignment::new();
    for (name, described) in client.describe_topics(topics).await.map_err(executed)? {
        match described {
            Ok(topic) => assignment
                .extend(topic.partitions.into_iter().map(|it| (TopicPartition::new(&name, it.partition), it.replicas))),
            Err(error) if error.code != codes::UNKNOWN_TOPIC_OR_PARTITION => return Err(executed(error)),
            Err(_) if unknown == Unknown::Empty => {}
            Err(error) => return Err(executed(Error::with(error.code, format!("Topic {name} not found.")))),
        }
    }
    Ok(assignment)
}

/// Returns a rollback plan for this assignment, with the log directories of the live brokers.
pub(crate) async fn as_plan(client: &Client, assignment: &Assignment, live: &[Node]) -> Result<Value, Exception> {
    let mut replicas = Vec::new();
    for node in live {
        let own = assignment.iter().filter(|(_, brokers)| brokers.contains(&node.id));
        replicas.extend(own.map(|(partition, _)| Replica::new(node.id, partition)));
    }
    Ok(plan::to_json(assignment, &replica_dirs(client, replicas).await?.current))
}

#[derive(Debug, Default)]
pub(crate) struct ReplicaDirs {
    pub current: Dirs,
    /// The target directories of the replicas that are moving.
    pub future: Dirs,
}

/// Looks up the replicas' log directories. Precondition: `replicas` are grouped by broker, and sorted within each
/// group.
pub(crate) async fn replica_dirs(client: &Client, replicas: Vec<Replica>) -> Result<ReplicaDirs, Exception> {
    let mut replica_dirs = ReplicaDirs::default();
    for own in replicas.chunk_by(|one, next| one.broker == next.broker) {
        let broker = own[0].broker;
        let partitions: Vec<_> = own.iter().map(|replica| replica.partition.clone()).collect();
        for dir in client.describe_log_dirs(broker, Some(&partitions)).await.map_err(executed)? {
            for replica in dir.replicas {
                let dirs = if replica.is_future { &mut replica_dirs.future } else { &mut replica_dirs.current };
                dirs.insert(Replica { broker, partition: replica.partition }, dir.path.clone());
            }
        }
    }
    Ok(replica_dirs)
}
