//! `kafka-log-dirs`: the replicas in each log directory of brokers, as one line of JSON.

use crate::failure::{Failure, Outcome, executed};
use crate::generated::LOG_DIRS;
use crate::jdk::{Hashed, hash_set};
use crate::jopt::Options;
use crate::operations::{live_nodes, traced};
use crate::{connect, jdk};
use ottla_client::Client;
use ottla_client::admin::log_dirs::{LogDir, ReplicaInfo};
use serde_json::{Value, json};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&args).await)
}

async fn execute(args: &[String]) -> Outcome {
    let options = Options::parse(&LOG_DIRS, args)?;
    options.help_or_version()?;
    options.require(&["bootstrap-server", "describe"])?;
    let mut properties = connect::properties_of(&options)?;
    properties.entry("client.id".into()).or_insert_with(|| "log-dirs-tool".into());
    let client = connect::admin(properties).await?;
    let topics: Vec<&str> = items(options.text("topic-list")?).collect();
    let brokers = brokers(&client, options.text("broker-list")?).await?;
    outln!("Querying brokers for log directories information");
    let mut described = Vec::new();
    for broker in &brokers {
        let mut dirs = client.describe_log_dirs(*broker, None).await.map_err(executed)?;
        let count = dirs.len();
        jdk::hash_order_sized(&mut dirs, count, |dir| dir.path.hash_code());
        let dirs: Value = dirs.into_iter().map(|dir| log_dir(dir, &topics)).collect();
        described.push((*broker, json!({"broker": broker, "logDirs": dirs})));
    }
    jdk::hash_order_sized(&mut described, brokers.len(), |(broker, _)| *broker);
    let described: Value = described.into_iter().map(|(_, broker)| broker).collect();
    outln!("Received log directory information from brokers {}", jdk::join(brokers, ","));
    outln!("{}", json!({"brokers": described, "version": 1}));
    Ok(())
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|item| !item.is_empty())
}

/// Returns the brokers in `list`, or all live brokers if it is empty.
async fn brokers(client: &Client, list: &str) -> Outcome<Vec<i32>> {
    let live = hash_set(live_nodes(client).await?.iter().map(|node| node.id).collect());
    let asked: Vec<i32> = hash_set(items(list).map(jdk::number).collect::<Result<_, _>>()?);
    match jdk::join(asked.iter().filter(|id| !live.contains(id)), ",").as_str() {
        "" => Ok(if asked.is_empty() { live } else { asked }),
        unknown => Err(Failure::said(format!(
            "ERROR: The given brokers do not exist from --broker-list: {unknown}. Current existent brokers: {}",
            jdk::join(live, ",")
        ))),
    }
}

fn log_dir(LogDir { path, error, mut replicas }: LogDir, topics: &[&str]) -> Value {
    // Sort twice, because Kafka's tool copies the selected replicas from one `HashMap` into another.
    let hash = |replica: &ReplicaInfo| replica.partition.hash_code();
    jdk::hash_order(&mut replicas, hash);
    replicas.retain(|replica| topics.is_empty() || topics.contains(&replica.partition.topic.as_str()));
    jdk::hash_order(&mut replicas, hash);
    let replica = |ReplicaInfo { partition, size, offset_lag, is_future }| json!({"partition": partition.to_string(), "size": size, "offsetLag": offset_lag, "isFuture": is_future});
    let partitions: Value = replicas.into_iter().map(replica).collect();
    json!({"partitions": partitions, "error": error.map(|error| error.class), "logDir": path})
}
