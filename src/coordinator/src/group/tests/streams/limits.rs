//! The bounds that Kafka does not have.

use super::super::fixture::{Fixture, G, version};
use super::topology;
use crate::group::GroupConfig;
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::streams::ConfiguredTopology;
use crate::group::streams::api::{Heartbeat, TaskOffset};
use crate::group::streams::topology::{Subtopology, Topology};
use crate::memory::Memory;
use ottla_base::errors::KafkaError;
use std::sync::Arc;

/// Builds `parts` subtopologies, each of which reads `topics` topics.
fn wide(parts: usize, topics: usize) -> Topology {
    let source_topics: Vec<String> = (0..topics).map(|topic| topic.to_string()).collect();
    let part = Subtopology { source_topics, ..Subtopology::default() };
    let numbered = |number: usize| Subtopology { subtopology_id: number.to_string(), ..part.clone() };
    Topology { epoch: 0, subtopologies: (0..parts).map(numbered).collect() }
}

/// Returns the error of a first join, which must leave no state.
fn rejection(memory_bytes: usize, topology: Topology, offsets: i32) -> Option<KafkaError> {
    let memory = Arc::new(Memory::new(memory_bytes));
    let mut f = Fixture::with(GroupConfig { memory: Arc::clone(&memory), ..GroupConfig::default() });
    let offset = |partition| TaskOffset { subtopology: "0".into(), partition, offset: 0 };
    let request = Heartbeat {
        group_id: G.into(),
        member_id: "m".into(),
        topology: Some(topology),
        owned: [const { Some(Vec::new()) }; 3],
        task_offsets: Some((0..offsets).map(offset).collect()),
        ..Heartbeat::default()
    };
    let response = f.call(GroupRequest::StreamsHeartbeat(version(1), Box::new(request)));
    let GroupResponse::StreamsHeartbeat(response) = response else { panic!("{response:?}") };
    response.err().map(|error| error.error).inspect(|_| assert_eq!((f.log.len(), memory.used()), (0, 0)))
}

#[test]
fn topologies_and_reported_offsets_are_bounded() {
    const AMPLE: usize = 1 << 30;
    assert_eq!(rejection(AMPLE, wide(1_000, 50), 100_000), None);
    assert_eq!(rejection(AMPLE, wide(1_001, 1), 0), Some(KafkaError::StreamsInvalidTopology));
    assert_eq!(rejection(AMPLE, wide(1, 50_001), 0), Some(KafkaError::StreamsInvalidTopology));
    assert_eq!(rejection(AMPLE, topology(), 100_001), Some(KafkaError::InvalidRequest));
    assert_eq!(rejection(50_000, topology(), 100), None);
    assert_eq!(rejection(50_000, topology(), 1_000), Some(KafkaError::GroupMaxSizeReached));
    assert_eq!(rejection(50_000, wide(1, 1_000), 0), Some(KafkaError::GroupMaxSizeReached));
}

#[test]
fn the_partitions_that_a_topology_reads_are_bounded() {
    let error =
        |partitions| ConfiguredTopology::new(&wide(10, 10), &|_| Some(partitions)).err().map(|error| error.error);
    assert_eq!([error(1_000), error(1_001)], [None, Some(KafkaError::StreamsInvalidTopology)]);
}
