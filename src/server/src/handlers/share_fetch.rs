//! ShareFetch (key 78), versions 1–2.
//!
//! Behaviour
//! - Acknowledgements that come with it are taken first. It then waits up to `max_wait_ms` for records that nobody holds.
//! - Permissions are checked at every fetch, also for the partitions that only its session names.
//! - A member that exceeds its quota gets its records, and then has to wait. Kafka withholds them, locked and
//!   counted as delivered.
//! Versions
//! - 2: `share.acquire.mode` (KIP-1206), renewing locks (KIP-1222).

mod encode;
mod gather;

use super::permissions;
use super::share_acknowledge::{Acknowledgements, acknowledgement, authorized_member, begin, leader};
use crate::request::context::{Api, Forwarding, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use crate::share::partitions;
use bytes::Bytes;
use encode::{Partition, Response};
use gather::{Asked, gather};
use kafka_protocol::protocol::{Decodable, Request};
use ottla_base::errors::KafkaError;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::ShareFetchRequest;
use ottla_replication::share_partition::AcquireRequest;
use ottla_replication::share_partition::sessions::{CLOSE_EPOCH, OPEN_EPOCH, PartitionId};
use std::sync::Arc;
use std::time::Duration;

pub const API: Api = Api {
    key: ShareFetchRequest::KEY,
    name: "ShareFetch",
    min: 1,
    max: 2,
    advertised_min: 1,
    rights: permissions!(Read Group, Read Topic),
    forwarding: Forwarding::Never,
    handle,
};

/// `share.acquire.mode`.
const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;

fn handle(context: RequestContext, mut body: Bytes) -> HandlerFuture {
    let request = ShareFetchRequest::decode(&mut body, context.version());
    Box::pin(async move {
        let Ok(request) = request else { return Reply::Close("ShareFetch cannot be decoded") };
        let response = fetch(&context, request).await.unwrap_or_else(|error| Response { error, ..Response::default() });
        let of_partitions = response.topics.values().flat_map(|topic| topic.values()).map(|partition| partition.error);
        let errors = of_partitions.chain([response.error]).map(KafkaError::code);
        context.count_errors(API.name, errors);
        context.reply_in_parts(|frame, _| response.encode(frame).map_err(|error| error.to_string()))
    })
}

async fn fetch(context: &RequestContext, mut request: ShareFetchRequest) -> Result<Response, KafkaError> {
    let node = context.node();
    let epoch = request.share_session_epoch;
    let member = authorized_member(context, request.group_id.as_deref(), request.member_id.as_ref())?;
    release_frame(&mut request);
    let mut acknowledgements = Acknowledgements::new();
    let mut named = Vec::new();
    for topic in request.topics {
        for partition in topic.partitions {
            let batches = partition.acknowledgement_batches.into_iter();
            let batches = batches.map(|it| acknowledgement(it.first_offset, it.last_offset, it.acknowledge_types));
            named.push((topic.topic_id, partition.partition_index));
            acknowledgements.insert((topic.topic_id, partition.partition_index), batches.collect());
        }
    }
    if acknowledgements.values().all(Vec::is_empty) {
        acknowledgements.clear();
    }
    let limits = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
    if request.is_renew_ack && limits != [0; 4] || epoch == OPEN_EPOCH && !acknowledgements.is_empty() {
        return Err(KafkaError::InvalidRequest);
    }
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten: Vec<PartitionId> =
        forgotten.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).collect();
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let turn = (epoch, context.connection.share_id());
    let (entering, opened) = {
        let mut sessions = node.shares.sessions.lock();
        (sessions.entering(&member, epoch, &named), sessions.fetch(&member, turn, &named, &forgotten))
    };
    if opened == Err(KafkaError::ShareSessionLimitReached) {
        // Delay the error, or the client would retry immediately.
        time::sleep_until(deadline).await;
    }
    let ids = opened?;
    let settings = partitions::settings(node, &member.group_id);
    partitions::on_entered(node, &member.group_id, &entering, &settings);
    let acknowledged = begin(context, &member, acknowledgements, request.is_renew_ack, &settings);
    if !ids.is_empty() && ![BATCH_OPTIMIZED, RECORD_LIMIT].contains(&request.share_acquire_mode) {
        return Err(KafkaError::UnknownServerError);
    }
    let quota_bytes = node.quotas.fetch.max_in_window(context.client());
    let max_bytes = request.max_bytes.min(node.config.fetch_max_bytes).min(quota_bytes as i32);
    let asked = Asked {
        member: &member,
        turn,
        wanted: AcquireRequest {
            member_id: Arc::clone(&member.member_id),
            max_records: request.max_records.into(),
            batch_size: request.batch_size.into(),
            is_strict: request.share_acquire_mode == RECORD_LIMIT,
        },
        min_bytes: u64::try_from(request.min_bytes.min(max_bytes)).unwrap_or(0),
        max_bytes: u64::try_from(max_bytes).unwrap_or(0),
        deadline,
        settings: &settings,
    };
    let mut found = if request.is_renew_ack { Vec::new() } else { gather(context, &asked, &ids).await };
    if epoch > OPEN_EPOCH {
        let mut sessions = node.shares.sessions.lock();
        if !sessions.is_current(&member, turn) {
            return Err(KafkaError::InvalidShareSessionEpoch);
        }
        found.retain(|(id, it)| {
            sessions.must_include(&member, *id, !it.acquired.is_empty(), it.error != KafkaError::None)
        });
    }
    let mut response = Response { lock_ms: settings.lock_ms, ..Response::default() };
    let mut bytes = 0;
    for (id, partition) in found {
        let leader = leader(context, id, partition.error, &mut response.endpoints);
        bytes += partition.size();
        *response.partition(id) = Partition { leader, ..partition };
    }
    for (id, acknowledged) in acknowledged {
        let error = acknowledged.decided().await.err();
        response.partition(id).acknowledge_error = error;
    }
    if epoch == CLOSE_EPOCH {
        partitions::close_session(node, &member);
    }
    if node.quotas.fetch.is_enabled() {
        response.throttle_ms = node.quotas.fetch.record(context.client(), bytes as f64);
        context.throttle(response.throttle_ms);
    }
    Ok(response)
}

/// Drops the slices of the frame, which must not stay allocated during the wait. Those in `topics` go with that list.
fn release_frame(request: &mut ShareFetchRequest) {
    request.group_id = None;
    request.member_id = None;
    request.unknown_tagged_fields.clear();
    request.forgotten_topics_data.iter_mut().for_each(|topic| topic.unknown_tagged_fields.clear());
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BytesMut;
    use kafka_protocol::protocol::Encodable;
    use ottla_protocol::messages::share_fetch_request::ForgottenTopic;

    #[test]
    fn a_waiting_request_keeps_no_slice_of_its_frame() {
        const UNKNOWN_TAG: i32 = 99;
        let padding = Bytes::from_static(b"padding");
        let forgotten = ForgottenTopic::default().with_unknown_tagged_field(UNKNOWN_TAG, padding.clone());
        let sent = ShareFetchRequest::default()
            .with_group_id(Some(ottla_client::text("group").into()))
            .with_member_id(Some(ottla_client::text("member")))
            .with_forgotten_topics_data(vec![forgotten])
            .with_unknown_tagged_field(UNKNOWN_TAG, padding);
        let mut frame = BytesMut::new();
        sent.encode(&mut frame, API.max).unwrap();
        let frame = frame.freeze();

        let mut request = ShareFetchRequest::decode(&mut frame.clone(), API.max).unwrap();
        assert!(!frame.is_unique());
        release_frame(&mut request);
        assert!(frame.is_unique());
    }
}
