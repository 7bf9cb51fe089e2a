//! Reads and writes the reassignment JSON file.

use crate::failure::Exception;
use crate::jdk::hash_set;
use crate::operations::{command_failed, duplicates, operation_failed};
use crate::{jdk, json};
use ottla_client::TopicPartition;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

const ANY_DIR: &str = "any";

pub(super) type Assignment = BTreeMap<TopicPartition, Vec<i32>>;
pub(super) type Dirs = BTreeMap<Replica, String>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Replica {
    pub broker: i32,
    pub partition: TopicPartition,
}

impl Replica {
    pub(super) fn new(broker: i32, partition: &TopicPartition) -> Replica {
        Replica { broker, partition: partition.clone() }
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.partition, self.broker)
    }
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub assignment: Assignment,
    /// The target directories of the replicas whose entry is not `any`.
    pub dirs: Dirs,
    /// The partitions in file order, including duplicates.
    named: Vec<TopicPartition>,
}

impl Plan {
    pub(super) fn read(path: &str) -> Result<Plan, Exception> {
        let document = json::parse(&crate::text_file::read(path)?)
            .map_err(|cause| operation_failed(cause.to_string()).caused_by(cause));
        let document = json::versioned(document?)?;
        let mut plan = Plan::default();
        json::entries(&document, "partitions")?.unwrap_or_default().iter().try_for_each(|entry| plan.add(entry))?;
        Ok(plan)
    }

    fn add(&mut self, entry: &Value) -> Result<(), Exception> {
        let partition = json::partition(entry)?;
        let brokers = json::list(json::field(entry, "replicas")?, json::integer)?;
        if let Some(dirs) = json::optional(entry, "log_dirs")? {
            let dirs = json::list(dirs, json::string)?;
            if dirs.len() != brokers.len() {
                return Err(command_failed(format!(
                    "Size of replicas list {} is different from size of log dirs list {} for partition {partition}",
                    jdk::list(brokers),
                    jdk::list(dirs)
                )));
            }
            let replicas = brokers.iter().map(|broker| Replica::new(*broker, &partition));
            self.dirs.extend(replicas.zip(dirs).filter(|(_, dir)| dir != ANY_DIR));
        }
        self.named.push(partition.clone());
        self.assignment.insert(partition, brokers);
        Ok(())
    }

    /// Validates the plan without reference to a cluster.
    pub(super) fn check(&self) -> Result<(), Exception> {
        let twice = jdk::join(duplicates(&self.named), ",");
        let repeats = self.named.iter().filter_map(|partition| {
            let brokers = jdk::join(duplicates(&self.assignment[partition]), ",");
            (!brokers.is_empty()).then(|| format!("{partition} contains multiple entries for {brokers}"))
        });
        if self.named.is_empty() {
            return Err(command_failed("Partition reassignment list cannot be empty"));
        }
        if self.assignment.values().any(Vec::is_empty) {
            return Err(command_failed("Partition replica list cannot be empty"));
        }
        if !twice.is_empty() {
            return Err(command_failed(format!("Partition reassignment contains duplicate topic partitions: {twice}")));
        }
        match jdk::join(repeats, ". ").as_str() {
            "" => Ok(()),
            repeats => {
                Err(command_failed(format!("Partition replica lists may not contain duplicate entries: {repeats}")))
            }
        }
    }

    pub(super) fn topics(&self) -> Vec<String> {
        hash_set(self.named.iter().map(|partition| partition.topic.clone()).collect())
    }

    pub(super) fn brokers(&self) -> Vec<i32> {
        hash_set(self.assignment.values().flatten().copied().collect())
    }
}

pub(crate) fn to_json(assignment: &Assignment, dirs: &Dirs) -> Value {
    let entry = |(it, brokers): (&TopicPartition, &Vec<i32>)| {
        let dir = |broker: &i32| dirs.get(&Replica::new(*broker, it)).map_or(ANY_DIR, String::as_str);
        let dirs: Value = brokers.iter().map(dir).collect();
        serde_json::json!({"topic": it.topic, "partition": it.partition, "replicas": brokers, "log_dirs": dirs})
    };
    serde_json::json!({"version": 1, "partitions": assignment.iter().map(entry).collect::<Value>()})
}
