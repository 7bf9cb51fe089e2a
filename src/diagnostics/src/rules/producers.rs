//! `mixed-partitioners` and `unsafe-producer`.
//!
//! The keys of a connection's first 64 batches for each topic are checked against murmur2 (Java, franz-go, KafkaJS),
//! CRC-32 (librdkafka) and FNV-1a (Sarama).
//!
//! Missing idempotence is reported only for franz-go and Java 3.2 or later, where it is the default. Short-lived
//! producers are reported if 20 of them each write one record within 30 seconds. Without idempotence, connections that
//! are open together count as one producer, because kafka-go keeps such a pool.

use super::merge::{Case, ClientIds, stem};
use super::words::{capitalized, counted, seconds};
use crate::diagnosis::{Diagnosis, Id, Subject};
use crate::event::Partitioner;
use crate::observations::{Keys, Observations, Risk, SHORT_LIVED_MIN};
use std::collections::BTreeMap;

/// With this many bits of evidence, explicit partitions match a partitioner by chance once in 65,536 cases.
const CERTAIN_BITS: f64 = 16.0;
/// The most connections with the same partitioners that are compared. Those with the most keys are taken.
const COMPARED_MAX: usize = 4;

pub(crate) fn mixed_partitioners(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    let mut topics = BTreeMap::<_, BTreeMap<_, Vec<&Keys>>>::new();
    for ((topic_id, _), keys) in nodes.iter().flat_map(|node| node.keys.iter()) {
        if !keys.partitioners.is_empty() {
            topics
                .entry((topic_id, keys.partition_count))
                .or_default()
                .entry(&keys.partitioners)
                .or_default()
                .push(keys);
        }
    }
    let diagnose = |kinds: BTreeMap<_, Vec<&Keys>>| {
        let writers = Vec::from_iter(kinds.into_values().flat_map(|mut alike| {
            alike.sort_by_key(|keys| std::cmp::Reverse(keys.partitions.len()));
            alike.into_iter().take(COMPARED_MAX)
        }));
        let pairs = writers.iter().enumerate().flat_map(|(at, a)| writers[at + 1..].iter().map(move |b| (*a, *b)));
        pairs.filter_map(|(a, b)| compare(a, b, ids)).max_by_key(|case| case.diagnosis.count)
    };
    topics.into_values().filter_map(diagnose).collect()
}

fn compare(a: &Keys, b: &Keys, ids: ClientIds) -> Option<Case> {
    if a.partitioners.iter().any(|it| b.partitioners.contains(it)) {
        return None;
    }
    let split =
        a.partitions.iter().filter(|(hash, index)| b.partitions.get(hash).is_some_and(|it| it != *index)).count();
    let is_certain = |keys: &Keys| keys.partitions.len() as f64 * (keys.partition_count as f64).log2() >= CERTAIN_BITS;
    // Require different libraries or several keys. Otherwise a test that sends one key to each partition, with a new
    // producer each time, would look like mixed partitioners.
    let is_likely = a.client.software != b.client.software || a.partitions.len().min(b.partitions.len()) >= 3;
    let fact = match split {
        1.. if is_likely => {
            format!("{} went to two different partitions of topic {:?}.", counted(split, "key"), a.topic)
        }
        _ if is_certain(a) && is_certain(b) => format!("Two producers partition topic {:?} differently.", a.topic),
        _ => return None,
    };
    let of =
        |keys: &Keys| format!("{} match {}", ids.name(&keys.client), keys.partitioners.first().map_or("", name_of));
    let diagnosis = Diagnosis {
        id: Id::MixedPartitioners,
        subject: Subject::default().topic(&a.topic),
        count: split.max(1) as u64,
        time_ms: a.time_ms.max(b.time_ms),
        evidence: format!("{fact} The partitions of {}, and those of {}.", of(a), of(b)),
        advice:
            "The records of one key lose their order, and compaction and joins miss them. Use one partitioner in all \
                 producers: partitioner=murmur2_random makes librdkafka agree with Java."
                .to_owned(),
    };
    Some(Case::new(ids.id(&a.client), diagnosis).with_cause(stem(&of(b))))
}

fn name_of(partitioner: &Partitioner) -> &'static str {
    match partitioner {
        Partitioner::Murmur2 => "murmur2 (the default of Java, franz-go and KafkaJS)",
        Partitioner::Crc32 => "CRC-32 (the default of librdkafka)",
        Partitioner::Fnv1a => "FNV-1a (the default of Sarama)",
    }
}

pub(crate) fn unsafe_settings(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    let mut found = BTreeMap::<_, Case>::new();
    for ((topic, risk, client), time_ms) in nodes.iter().flat_map(|node| node.unsafe_producers.iter()) {
        let (how, advice) = match risk {
            Risk::NoAcks => ("with acks=0", "It never learns that a record was rejected or lost. Set acks=all."),
            Risk::LeaderAcks => ("with acks=1", "Acknowledged records are lost if the leader fails. Set acks=all."),
            Risk::NotIdempotent => (
                "without idempotence",
                "A retry can write a record twice, or out of order. Set enable.idempotence=true.",
            ),
        };
        let diagnosis = Diagnosis {
            id: Id::UnsafeProducer,
            subject: Subject::default().topic(topic),
            count: 0,
            time_ms: *time_ms,
            evidence: format!("{} writes to topic {topic:?} {how}.", capitalized(ids.name(client))),
            advice: advice.to_owned(),
        };
        let case = Case::new(ids.id(client), diagnosis).with_cause(how);
        let diagnosis = &mut found.entry((topic, risk, ids.id(client))).or_insert(case).diagnosis;
        (diagnosis.count, diagnosis.time_ms) = (diagnosis.count + 1, diagnosis.time_ms.max(*time_ms));
    }
    found.into_values().collect()
}

pub(super) fn short_lived(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    let all = nodes.iter().flat_map(|node| node.short_lived.iter()).filter(|(_, it)| it.count >= SHORT_LIVED_MIN);
    let cases = BTreeMap::from_iter(all).into_iter().map(|((topic, _), it)| {
        let diagnosis = Diagnosis {
            id: Id::UnsafeProducer,
            subject: Subject::default().topic(topic),
            count: it.count,
            time_ms: it.time_ms,
            evidence: format!(
                "Within {}, {} connections each wrote one record to topic {topic:?} and closed, first that of {}.",
                seconds((it.time_ms - it.first_ms).max(1_000)),
                it.count,
                ids.name(&it.client)
            ),
            advice: "A new producer for each record cannot batch, and the broker keeps the state of each idempotent \
                     one for a day. Create one producer, and reuse it."
                .to_owned(),
        };
        Case::new(ids.id(&it.client), diagnosis)
    });
    cases.collect()
}
