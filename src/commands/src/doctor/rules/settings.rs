//! Rules for replication settings. They require no more replicas than there are brokers, so a single node passes.

use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{BrokerSettings, OFFSETS_TOPIC, Snapshot, TRANSACTIONS_TOPIC, Topic};
use crate::doctor::text::option;
use crate::words::counted;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The lowest replication factor that survives one failure without losing records or rejecting writes.
const SAFE_FACTOR: usize = 3;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    // Skip topics with a running reassignment, whose replication factor is in flux.
    let moving = BTreeSet::from_iter(snapshot.reassignments.iter().flatten().map(|(partition, _)| &partition.topic));
    let settled = snapshot.topics.iter().filter(|(name, _)| !moving.contains(name));
    settled.flat_map(|(name, topic)| replication(snapshot, name, topic)).chain(too_few_brokers(snapshot)).collect()
}

fn replication(snapshot: &Snapshot, name: &str, topic: &Topic) -> Vec<Finding> {
    let Some(factor) = topic.partitions.iter().map(|it| it.replicas.len()).min() else { return Vec::new() };
    let mut findings = Vec::new();
    let mut warn = |kind, evidence, advice| {
        findings.push(Finding { severity: Severity::Warning, kind, subject: Subject::topic(name), evidence, advice });
    };
    let set = |setting: &str| {
        format!(
            "`ottla kafka-configs {} --alter {} --add-config {setting}`",
            snapshot.tool_options,
            option("--topic", name)
        )
    };
    let broker_count = snapshot.brokers.len();
    let possible = broker_count.min(SAFE_FACTOR);
    let is_internal = topic.is_internal || [SCHEMAS_TOPIC, REMOTE_LOG_METADATA_TOPIC].contains(&name);
    if is_internal && factor < possible {
        let evidence = format!(
            "The internal topic {name} has replication factor {factor} on a cluster of {broker_count} brokers. \
             What it stores for the entire cluster is only as safe as that."
        );
        let advice = format!(
            "Raise the replication factor to {possible} with `ottla kafka-reassign-partitions {} --execute \
             --reassignment-json-file replicas.json`, after you have saved this as replicas.json: {}",
            snapshot.tool_options,
            reassignment(snapshot, name, topic, possible)
        );
        warn(Kind::InternalTopicReplicas, evidence, advice);
    } else if factor == 1 && possible > 1 {
        let evidence = format!(
            "Topic {name} has replication factor 1. It is offline while its broker is down, and lost with that \
             broker's disk."
        );
        let advice = format!(
            "Raise the replication factor to {possible} with kafka-reassign-partitions. For new topics, set \
             default.replication.factor."
        );
        warn(Kind::SingleReplica, evidence, advice);
    }
    match topic.min_isr {
        Some(min) if min >= factor && min > 1 => {
            let consequence = match min > factor {
                true => {
                    "Older Kafka releases reject all writes with acks=all, and newer ones need every replica for them"
                }
                false => "Writes with acks=all are rejected whenever one of its brokers is down",
            };
            let evidence =
                format!("Topic {name} has min.insync.replicas={min} and replication factor {factor}. {consequence}.");
            let lower = set(&format!("min.insync.replicas={}", factor.saturating_sub(1).max(1)));
            // Count fenced brokers too, because a temporary outage does not justify lower durability.
            let has_brokers = min < broker_count + snapshot.fenced.len();
            let mut advice = match has_brokers && factor < SAFE_FACTOR {
                true => format!(
                    "Raise the replication factor to {} with kafka-reassign-partitions, or run {lower}.",
                    min + 1
                ),
                false => format!("Run {lower}."),
            };
            if factor == 2 {
                advice += " With that setting, a write may be acknowledged with one copy, and be lost with it.";
            }
            warn(Kind::MinIsrTooHigh, evidence, advice);
        }
        Some(1) if factor >= SAFE_FACTOR => {
            let evidence = format!(
                "Topic {name} has {factor} replicas but min.insync.replicas=1. A write with acks=all may be \
                 acknowledged with one copy, and be lost with it."
            );
            warn(Kind::MinIsrTooLow, evidence, format!("Run {}.", set("min.insync.replicas=2")));
        }
        _ => {}
    }
    if topic.allows_unclean_election && factor > 1 {
        let evidence = format!(
            "Topic {name} has unclean.leader.election.enable=true. A replica that is out of sync may become the \
             leader, which loses acknowledged records."
        );
        let advice = format!("Unless availability matters more, run {}.", set("unclean.leader.election.enable=false"));
        warn(Kind::UncleanElection, evidence, advice);
    }
    findings
}

/// Returns a reassignment that keeps every replica, and adds running brokers in turn until there are `factor`.
fn reassignment(snapshot: &Snapshot, name: &str, topic: &Topic, factor: usize) -> Value {
    let mut brokers = snapshot.brokers.keys().copied().cycle();
    let partitions = topic.partitions.iter().filter(|it| it.replicas.len() < factor).map(|partition| {
        let added = brokers.by_ref().filter(|id| !partition.replicas.contains(id));
        let replicas = Vec::from_iter(partition.replicas.iter().copied().chain(added).take(factor));
        json!({"topic": name, "partition": partition.index, "replicas": replicas})
    });
    json!({"version": 1, "partitions": Vec::from_iter(partitions)})
}

/// Reports the internal topics that cannot be created because there are too few brokers. An internal topic is created
/// on first use, and only with its full replication factor.
fn too_few_brokers(snapshot: &Snapshot) -> Vec<Finding> {
    let mut known = BTreeSet::from_iter(snapshot.brokers.keys().chain(&snapshot.fenced));
    known.extend(snapshot.partitions().flat_map(|(_, _, it)| &it.replicas));
    let finding = |severity, topic: &str, users: &str, prefix: &str, factor: fn(&BrokerSettings) -> Option<usize>| {
        let factor = snapshot.broker_settings().filter_map(factor).min().filter(|factor| *factor > known.len())?;
        if !snapshot.visibility.has_all_topics || snapshot.topics.contains_key(topic) {
            return None;
        }
        let count = known.len();
        let min_isr = if topic == TRANSACTIONS_TOPIC { format!(" and {prefix}.min.isr=1") } else { String::new() };
        Some(Finding {
            severity,
            kind: Kind::TooFewBrokers,
            subject: Subject::topic(topic),
            evidence: format!(
                "{prefix}.replication.factor is {factor}, but the cluster has {}. {topic} cannot be created, so \
                 {users} do not work.",
                counted(count, "broker")
            ),
            advice: format!(
                "Start more brokers, or set {prefix}.replication.factor={count}{min_isr} on each broker and restart it."
            ),
        })
    };
    let findings = [
        finding(Severity::Problem, OFFSETS_TOPIC, "consumer groups", "offsets.topic", |it| {
            it.offsets_replication_factor
        }),
        // This is only a warning, because many clusters never use transactions.
        finding(Severity::Warning, TRANSACTIONS_TOPIC, "transactions", "transaction.state.log", |it| {
            it.transactions_replication_factor
        }),
    ];
    findings.into_iter().flatten().collect()
}
