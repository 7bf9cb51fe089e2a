//! What the features for tests read or change in a decoded request and its response. An API has at most one adapter.

use super::observations::{Observation, observe};
use crate::request::context::{Racing, RequestContext};
use crate::testing::chaos::heartbeat_interval_ms;
use kafka_protocol::protocol::Request;
use ottla_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, ListOffsetsRequest, ListOffsetsResponse,
    MetadataRequest, MetadataResponse, ProduceRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use ottla_protocol::unread_age;
use std::any::Any;
use std::collections::BTreeMap;

/// The part of an adapter that runs on the handler's response.
pub(crate) type OnResponse = Box<dyn FnOnce(&RequestContext, &mut dyn Any) + Send>;

/// Shows a decoded request to its API's adapter. The types are erased, so that the other APIs need no empty adapters.
#[inline]
pub(crate) fn adapt(context: &RequestContext, request: &dyn Any) -> Option<OnResponse> {
    let node = context.node();
    let has_features = node.testing.observer.is_some() || node.testing.controls.is_some();
    if has_features { run_adapter(context, request) } else { None }
}

fn run_adapter(context: &RequestContext, request: &dyn Any) -> Option<OnResponse> {
    match context.header.api_key {
        ProduceRequest::KEY => produce(context, typed(request.downcast_ref())?),
        ListOffsetsRequest::KEY => list_offsets(typed(request.downcast_ref())?),
        MetadataRequest::KEY => then(|context, response: &mut MetadataResponse| {
            if response.error_code == 0 {
                observe(context, || Observation::GotMetadata(response));
            }
        }),
        ConsumerGroupHeartbeatRequest::KEY => then(|context, it: &mut ConsumerGroupHeartbeatResponse| {
            it.heartbeat_interval_ms = heartbeat_interval_ms(context, it.heartbeat_interval_ms);
        }),
        StreamsGroupHeartbeatRequest::KEY => then(|context, it: &mut StreamsGroupHeartbeatResponse| {
            it.heartbeat_interval_ms = heartbeat_interval_ms(context, it.heartbeat_interval_ms);
        }),
        _ => None,
    }
}

fn produce(context: &RequestContext, request: &ProduceRequest) -> Option<OnResponse> {
    let topics = request.topic_data.iter().map(|topic| (topic.name.as_str(), topic.topic_id));
    Racing::of(context)?.before_produce(request.acks, topics);
    None
}

fn list_offsets(request: &ListOffsetsRequest) -> Option<OnResponse> {
    let request = request.clone();
    then(move |context, response: &mut ListOffsetsResponse| {
        for (asked, topic) in request.topics.iter().filter(|it| !it.partitions.is_empty()).zip(&response.topics) {
            // A query for the age of unread records returns no offset from which a client would read.
            let lookups = asked.partitions.iter().filter(|it| unread_age::offset_of(it).is_none());
            let timestamps = lookups.map(|it| (it.partition_index, it.timestamp));
            let timestamps = BTreeMap::from_iter(timestamps);
            for found in topic.partitions.iter().filter(|it| it.error_code == 0 && it.offset >= 0) {
                let (index, offset) = (found.partition_index, found.offset);
                let Some(&timestamp) = timestamps.get(&index) else { continue };
                observe(context, || Observation::OffsetListed { topic: &topic.name, index, timestamp, offset });
            }
        }
    })
}

fn then<R: Any>(adapter: impl FnOnce(&RequestContext, &mut R) + Send + 'static) -> Option<OnResponse> {
    Some(Box::new(|context, response| {
        if let Some(response) = typed(response.downcast_mut()) {
            adapter(context, response);
        }
    }))
}

fn typed<T>(message: Option<T>) -> Option<T> {
    debug_assert!(message.is_some(), "the adapter and the handler of an API use different types");
    message
}
