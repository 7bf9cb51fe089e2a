//! WriteTxnMarkers (key 27), versions 1–2: from transaction coordinators, and from `kafka-transactions abort`.
//!
//! Behaviour
//! - The response is sent when the in-sync replicas have the markers. UNKNOWN_TOPIC_OR_PARTITION where this node has no
//!   replica, and for up to 30 s where the marker may be meant for a deleted topic of the same name.
//! Versions
//! - 2: the transaction version, which says how strictly the epoch is checked (KIP-1228).

use super::{RequestContext, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::entries::Marker;
use ottla_coordinator::runtime::TransactionResult;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::PartitionOf;
use ottla_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use ottla_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use ottla_storage::log::Producer;
use std::collections::BTreeMap;

typed_api!(#[frequent] "WriteTxnMarkers", 1..=2, WriteTxnMarkersRequest, handle; Alter Cluster, ClusterAction Cluster);

/// The maximum number of markers in flight. A request names each in four bytes.
const AT_ONCE: usize = 1024;

async fn handle(context: RequestContext, request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let transactions = &context.node().transactions;
    let mut markers = Vec::new();
    let mut errors = Vec::new();
    let allowed = match context.may(Operation::Alter, Resource::Cluster) {
        true => Ok(()),
        false => context.authorize(Operation::ClusterAction, Resource::Cluster),
    };
    for asked in request.markers.iter().filter(|_| allowed.is_ok()) {
        let marker = Marker {
            producer: Producer { id: asked.producer_id.0, epoch: asked.producer_epoch },
            result: if asked.transaction_result { TransactionResult::Commit } else { TransactionResult::Abort },
            coordinator_epoch: asked.coordinator_epoch,
            transaction_version: asked.transaction_version.into(),
        };
        for topic in &asked.topics {
            for index in &topic.partition_indexes {
                markers.push((marker, topic.name.as_str(), *index));
                if markers.len() == AT_ONCE {
                    errors.extend(transactions.write_markers(&std::mem::take(&mut markers)).await);
                }
            }
        }
    }
    errors.extend(transactions.write_markers(&markers).await);
    if request.markers.iter().any(|marker| !marker.transaction_result) && !is_of_coordinator(&context) {
        log_aborts(&context, &request, &errors);
    }
    let mut codes = errors.into_iter().chain(allowed.err().into_iter().cycle()).map(|error| error.code());
    let partition = |(partition_index, error_code)| {
        WritableTxnMarkerPartitionResult::default().with_partition_index(partition_index).with_error_code(error_code)
    };
    // Kafka's coordinator looks for one entry of each producer.
    let mut results: BTreeMap<i64, Vec<_>> = BTreeMap::new();
    for asked in request.markers {
        for topic in asked.topics.into_iter().filter(|topic| !topic.partition_indexes.is_empty()) {
            let partitions = topic.partition_indexes.into_iter().zip(&mut codes).map(partition).collect();
            results
                .entry(asked.producer_id.0)
                .or_default()
                .push(WritableTxnMarkerTopicResult::default().with_name(topic.name).with_partitions(partitions));
        }
    }
    let markers = results.into_iter().map(|(producer_id, topics)| {
        WritableTxnMarkerResult::default().with_producer_id(producer_id.into()).with_topics(topics)
    });
    WriteTxnMarkersResponse::default().with_markers(markers.collect())
}

/// Whether a broker has sent the request. One of Kafka is known by its client id, `broker-1-txn-marker-sender`.
fn is_of_coordinator(context: &RequestContext) -> bool {
    context.connection.is_of_node()
        || context.client_id().ends_with("-txn-marker-sender") && context.connection.may_act_as_node()
}

/// Writes an operator's aborts to the audit log. `errors` has the result of each partition.
fn log_aborts(context: &RequestContext, request: &WriteTxnMarkersRequest, errors: &[KafkaError]) {
    context.audit(|entry| {
        let mut errors = errors.iter();
        for marker in &request.markers {
            for topic in &marker.topics {
                for (index, error) in topic.partition_indexes.iter().zip(&mut errors) {
                    if error.is_none() && !marker.transaction_result {
                        let producer = marker.producer_id.0;
                        let partition = PartitionOf(&topic.name, *index);
                        entry.add(format_args!("aborted the transaction of producer {producer} in {partition}"));
                    }
                }
            }
        }
    });
}
