//! Replication throttles (KIP-73). Brokers have the rates, and topics list the replicas that they apply to.

use super::plan::{Assignment, Plan};
use super::plural;
use crate::failure::{Exception, Outcome, executed};
use crate::jdk;
use crate::jdk::hash_set;
use crate::jopt::Options;
use crate::operations::live_nodes;
use ottla_client::admin::configs::{Kind, Resource};
use ottla_client::admin::reassignments::Reassignment;
use ottla_client::{Client, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
/// The topic settings for the source replicas and the destination replicas.
const REPLICAS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

type Ongoing = BTreeMap<TopicPartition, Reassignment>;

/// The throttle rates in bytes per second.
#[derive(Debug)]
pub(crate) struct Rates {
    between_brokers: Option<i64>,
    between_dirs: Option<i64>,
}

impl Rates {
    pub(crate) fn of(options: &Options) -> Result<Rates, Exception> {
        let rate = |name| options.number::<i64>(name).map(|rate| rate.filter(|rate| *rate >= 0));
        Ok(Rates { between_brokers: rate("throttle")?, between_dirs: rate("replica-alter-log-dirs-throttle")? })
    }

    /// Sets the throttles. Precondition: `before` includes every partition of the plan.
    pub(crate) async fn set(&self, client: &Client, plan: &Plan, before: &Assignment, ongoing: &Ongoing) -> Outcome {
        if self.between_brokers.or(self.between_dirs).is_some() {
            outln!(
                "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle \
                 is removed."
            );
        }
        if let Some(rate) = self.between_brokers {
            let sides = sides(plan, before, ongoing);
            mark_replicas(client, &sides).await?;
            let brokers = sides.iter().flat_map(Assignment::values).flatten().copied().collect();
            alter(client, Kind::Broker, &names(brokers), &[LEADER_RATE, FOLLOWER_RATE], Some(rate)).await?;
            outln!("The inter-broker throttle limit was set to {rate} B/s");
        }
        if let Some(rate) = self.between_dirs {
            let brokers = plan.dirs.keys().map(|replica| replica.broker).collect();
            alter(client, Kind::Broker, &names(brokers), &[LOG_DIR_RATE], Some(rate)).await?;
            outln!("The replica-alter-dir throttle limit was set to {rate} B/s");
        }
        Ok(())
    }
}

/// Returns the source and destination brokers of the plan and of the running reassignments.
fn sides(plan: &Plan, before: &Assignment, ongoing: &Ongoing) -> [Assignment; 2] {
    let without = |all: &[i32], others: &[i32]| all.iter().copied().filter(|id| !others.contains(id)).collect();
    let (mut sources, mut destinations) = (before.clone(), Assignment::new());
    for (partition, reassignment) in ongoing {
        sources.insert(partition.clone(), without(&reassignment.replicas, &reassignment.adding));
        destinations.insert(partition.clone(), reassignment.adding.clone());
    }
    for (partition, target) in &plan.assignment {
        destinations.insert(partition.clone(), without(target, &sources[partition]));
    }
    [sources, destinations]
}

async fn mark_replicas(client: &Client, sides: &[Assignment; 2]) -> Outcome {
    for topic in hash_set(sides[0].keys().map(|partition| partition.topic.clone()).collect()) {
        let changes = [0, 1].map(|side| (REPLICAS[side].to_owned(), Some(replica_list(&sides[side], &topic))));
        client.alter_configs(&Resource { kind: Kind::Topic, name: topic }, &changes).await.map_err(executed)?;
    }
    Ok(())
}

/// Formats the replicas as `partition:broker,…`, sorted as strings.
fn replica_list(side: &Assignment, topic: &str) -> String {
    let mut replicas = BTreeSet::new();
    for (it, brokers) in side.iter().filter(|(it, _)| it.topic == topic) {
        replicas.extend(brokers.iter().map(|broker| format!("{}:{broker}", it.partition)));
    }
    jdk::join(replicas, ",")
}

pub(super) async fn clear(client: &Client, plan: &Plan) -> Outcome {
    let brokers = names(live_nodes(client).await?.iter().map(|node| node.id).chain(plan.brokers()).collect());
    outln!("Clearing broker-level throttles on broker{} {}", plural(brokers.len()), brokers.join(","));
    alter(client, Kind::Broker, &brokers, &[LEADER_RATE, FOLLOWER_RATE, LOG_DIR_RATE], None).await?;
    let topics = plan.topics();
    outln!("Clearing topic-level throttles on topic{} {}", plural(topics.len()), topics.join(","));
    alter(client, Kind::Topic, &topics, &REPLICAS, None).await
}

fn names(brokers: Vec<i32>) -> Vec<String> {
    hash_set(brokers).iter().map(i32::to_string).collect()
}

/// Sets these settings to `rate`, or deletes them. If one resource fails, the others are still updated.
async fn alter(client: &Client, kind: Kind, names: &[String], keys: &[&str], rate: Option<i64>) -> Outcome {
    let changes: Vec<_> = keys.iter().map(|key| (key.to_string(), rate.map(|rate| rate.to_string()))).collect();
    let mut result = Ok(());
    for name in names {
        result = result.and(client.alter_configs(&Resource { kind, name: name.clone() }, &changes).await);
    }
    Ok(result.map_err(executed)?)
}
