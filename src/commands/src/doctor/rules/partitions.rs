//! Rules for partitions that have no leader, or too few replicas in sync. A partition gets only its worst finding.
//!
//! A failed disk affects many partitions in the same way, so those that miss the same failed replicas share a finding.

use super::offline::{Outage, outage};
use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{Leader, Partition, Snapshot, Topic};
use crate::doctor::text::option;
use crate::words::some_of;
use ottla_client::TopicPartition;
use ottla_kafka_tools::jdk::join;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut alike = BTreeMap::<_, Vec<Finding>>::new();
    for (name, topic, partition) in snapshot.partitions() {
        let name = TopicPartition::new(name, partition.index);
        let outages = Outages::of(snapshot, &name, partition);
        let finding = match partition.leader {
            Leader::Offline => Some(offline(snapshot, name, partition, &outages)),
            Leader::Broker(_) | Leader::Unlisted => out_of_sync(snapshot, name, topic, partition, &outages),
        };
        match finding {
            Some(finding) if outages.has_failure() => {
                alike.entry((finding.kind.clone(), outages)).or_default().push(finding);
            }
            finding => findings.extend(finding),
        }
    }
    findings.extend(alike.into_iter().filter_map(|((_, outages), alike)| merge(alike, &outages)));
    findings
}

/// The brokers whose replicas a partition is missing, by cause. Each list is sorted.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Outages {
    down: Vec<i32>,
    directory: Vec<i32>,
    replica: Vec<i32>,
    withheld: Vec<i32>,
    /// Whether the partition has no leader, but a replica that an unclean election could choose.
    has_unclean_candidate: bool,
}

impl Outages {
    fn of(snapshot: &Snapshot, name: &TopicPartition, partition: &Partition) -> Outages {
        let is_leaderless = partition.leader == Leader::Offline;
        // The last member stays in the ISR of a partition without a leader.
        let missing = partition.replicas.iter().copied().filter(|id| is_leaderless || !partition.isr.contains(id));
        let mut outages = Outages::default();
        for id in BTreeSet::from_iter(missing) {
            match outage(snapshot, name, partition, id) {
                Some(Outage::BrokerDown) => outages.down.push(id),
                Some(Outage::Directory) => outages.directory.push(id),
                Some(Outage::Replica) => outages.replica.push(id),
                Some(Outage::Withheld) => outages.withheld.push(id),
                None => outages.has_unclean_candidate = is_leaderless,
            }
        }
        outages
    }

    /// Whether a replica has failed on a running broker.
    fn has_failure(&self) -> bool {
        !self.directory.is_empty() || !self.replica.is_empty()
    }

    /// Returns the advice for these replicas, if there are any.
    fn remedy(&self) -> Option<String> {
        let steps = [
            (&self.down, "Start", "."),
            (&self.directory, "Repair the offline log directory of", "."),
            (&self.replica, "Bring the offline replicas of", " back, as offline-replica advises."),
            (&self.withheld, "Look in the log of", " for a full or hung disk, or an incomplete replica."),
        ];
        let needed = steps.into_iter().filter(|(ids, ..)| !ids.is_empty());
        let steps = Vec::from_iter(needed.map(|(ids, before, after)| format!("{before} {}{after}", brokers(ids))));
        (!steps.is_empty()).then(|| steps.join(" "))
    }
}

fn offline(snapshot: &Snapshot, name: TopicPartition, partition: &Partition, outages: &Outages) -> Finding {
    let mut advice = outages.remedy().unwrap_or_else(|| {
        "Its brokers are running. Look for this partition in the log of the active controller.".into()
    });
    if outages.has_unclean_candidate {
        advice += &format!(
            " As a last resort, `ottla kafka-leader-election {} --election-type unclean {} --partition \
             {}` elects a replica that is out of sync, which loses records.",
            snapshot.tool_options,
            option("--topic", &name.topic),
            name.partition
        );
    }
    let evidence = format!(
        "{name} has no leader, so it cannot be written or read. Its replicas are on {}.",
        brokers(&partition.replicas)
    );
    Finding {
        severity: Severity::Problem,
        kind: Kind::OfflinePartition,
        subject: Subject::partitions(vec![name]),
        evidence,
        advice,
    }
}

fn out_of_sync(
    snapshot: &Snapshot,
    name: TopicPartition,
    topic: &Topic,
    partition: &Partition,
    outages: &Outages,
) -> Option<Finding> {
    let Partition { replicas, isr, .. } = partition;
    let adding = snapshot.reassignments.as_ref().and_then(|all| all.get(&name)).map_or(&[][..], Vec::as_slice);
    let wanted = replicas.len().saturating_sub(adding.len());
    // Brokers cap min.insync.replicas at the number of replicas.
    let min_isr = topic.min_isr.filter(|min| isr.len() < replicas.len().min(*min));
    if min_isr.is_none() && isr.len() >= wanted {
        return None;
    }
    let missing = Vec::from_iter(replicas.iter().copied().filter(|id| !isr.contains(id)));
    let remedy = outages.remedy();
    let counts = format!("{name} has {} of {} replicas in sync", isr.len(), replicas.len());
    let (severity, kind, evidence) = match min_isr {
        Some(min) => (
            Severity::Problem,
            Kind::UnderMinIsr,
            format!("{counts}, and min.insync.replicas is {min}, so writes with acks=all are rejected."),
        ),
        None if remedy.is_none() && snapshot.reassignments.is_none() => {
            (Severity::Warning, Kind::UnderReplicated, format!("{counts}. A running reassignment would explain that."))
        }
        None => {
            (Severity::Problem, Kind::UnderReplicated, format!("{counts}, so it survives fewer failures than planned."))
        }
    };
    let advice = remedy.unwrap_or_else(|| {
        format!(
            "After a restart, replicas catch up by themselves. Otherwise check the log, the disk and the network of \
             {}, and any replication throttle.",
            brokers(&missing)
        )
    });
    Some(Finding { severity, kind, subject: Subject::partitions(vec![name]), evidence, advice })
}

/// Combines findings of one kind that have the same `outages`.
fn merge(alike: Vec<Finding>, outages: &Outages) -> Option<Finding> {
    let partitions = Vec::from_iter(alike.iter().flat_map(|it| it.subject.partitions.iter().cloned()));
    let mut merged = alike.into_iter().next()?;
    if partitions.len() > 1 {
        let condition = match merged.kind {
            Kind::OfflinePartition => "have no leader, so they cannot be written or read",
            Kind::UnderMinIsr => {
                "have fewer replicas in sync than min.insync.replicas, so writes with acks=all are rejected"
            }
            _ => "have a replica out of sync, so they survive fewer failures than planned",
        };
        merged.evidence = format!("{} partitions {condition}: {}.", partitions.len(), some_of(&partitions));
        if outages.has_unclean_candidate {
            merged.advice += " Each of the other partitions needs the same command.";
        }
        merged.subject = Subject::partitions(partitions);
    }
    Some(merged)
}

fn brokers(ids: &[i32]) -> String {
    let mut sorted = ids.to_vec();
    sorted.sort_unstable();
    format!("{} {}", if ids.len() == 1 { "broker" } else { "brokers" }, join(sorted, ", "))
}
