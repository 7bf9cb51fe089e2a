//! Fetch on a controller's listener: the metadata log, for brokers that follow it without a vote
//! (`KafkaRaftClient.handleFetchRequest`).
//!
//! Behaviour
//! - Only the active controller responds with records, once something of its own term is committed; the others say who
//!   it is. One whose thread is blocked (a full disk, say) may have been replaced, and reports no leader.
//! - What is served is committed: the high watermark is the log's end.
//! - A reader whose offset is not in the log, or who has nothing yet, is sent to the newest snapshot.
//! - Waits up to `max_wait_ms` for something new.
//!
//! Versions
//! - Up to 12 topics have names, and Kafka's controllers know their log by its id only: INVALID_REQUEST.
//! - 17: endpoints of the leader. 18: a reader that knows a lower high watermark is answered at once (KIP-1166).

use super::encode::{Partition, Response, Topic};
use super::respond::encoded;
use crate::quorum::metadata_log::MetadataLogView;
use crate::request::context::RequestContext;
use crate::request::output::Part;
use crate::request::reply::Reply;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, METADATA_TOPIC_ID};
use ottla_controller::raft::served_log::{ObserverFetch, ObserverFetchResult};
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use std::time::Duration;

pub(super) async fn fetch(context: RequestContext, request: FetchRequest) -> Reply {
    let version = context.version();
    if let Err(error) = context.authorize(Operation::ClusterAction, Resource::Cluster) {
        return super::rejected(&context, &request, error);
    }
    let is_ours = request.cluster_id.as_ref().is_none_or(|id| id.as_str() == context.node().cluster_id);
    let asked = request.topics.first().filter(|topic| {
        let is_metadata = version >= 13 && topic.topic_id == METADATA_TOPIC_ID;
        is_metadata && request.topics.len() == 1 && topic.partitions.len() == 1 && topic.partitions[0].partition == 0
    });
    let error = match (is_ours, asked) {
        (false, _) => KafkaError::InconsistentClusterId,
        (_, None) => KafkaError::InvalidRequest,
        _ => KafkaError::None,
    };
    let (Some(asked), Some(own), KafkaError::None) = (asked, context.node().controller.own(), error) else {
        return encoded(&context, &Response { error: error.code(), ..Response::default() });
    };
    let asked = &asked.partitions[0];
    let id = if version >= 15 { request.replica_state.replica_id } else { request.replica_id };
    let mut log = own.log.clone();
    let deadline = time::Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    loop {
        let Some(view) = log.borrow_and_update().clone() else {
            return Reply::Close("the controller has not started yet");
        };
        let now = context.node().clock.now();
        let partition = read(&view, asked, request.max_bytes, now.mono_ms);
        if id.0 >= 0 && partition.error == 0 && partition.diverging_epoch.is_none() {
            let directory_id = asked.replica_directory_id;
            let offset = asked.fetch_offset;
            let end = view.shown.log.log_end_offset;
            own.observers.fetched(view.leader.epoch, id.0, directory_id, offset, end, now);
        }
        let is_empty = partition.error == 0
            && partition.records.is_empty()
            && partition.high_watermark <= asked.high_watermark
            && partition.diverging_epoch.is_none()
            && partition.snapshot_id.is_none();
        if !is_empty || !matches!(time::timeout_at(deadline, log.changed()).await, Ok(Ok(()))) {
            return respond(&context, &view, partition);
        }
    }
}

fn read(view: &MetadataLogView, asked: &FetchPartition, max_bytes: i32, mono_ms: u64) -> Partition {
    let question = ObserverFetch {
        leader_epoch: asked.current_leader_epoch,
        offset: asked.fetch_offset,
        last_epoch: asked.last_fetched_epoch,
        high_watermark: asked.high_watermark,
    };
    let limit = u32::try_from(asked.partition_max_bytes.min(max_bytes)).unwrap_or(0);
    let content = view.shown.read(&question, limit, mono_ms);
    let mut out = Partition::unread(0, content.as_ref().err().map_or(0, |error| error.code()));
    out.log_start_offset = view.shown.log.log_start_offset;
    if let Ok(content) = content {
        out.high_watermark = view.shown.log.log_end_offset;
        out.last_stable_offset = -1;
        match content {
            ObserverFetchResult::Records { records, .. } if records.is_empty() => {}
            ObserverFetchResult::Records { records, .. } => out.records = vec![Part::Bytes(records)],
            ObserverFetchResult::Snapshot(id) => out.snapshot_id = Some((id.end_offset, id.epoch)),
            ObserverFetchResult::Diverging(end) => out.diverging_epoch = Some((end.epoch, end.offset)),
        }
    }
    out.current_leader = Some((view.shown.leader_id_for(question.leader_epoch, mono_ms), view.shown.epoch));
    out
}

fn respond(context: &RequestContext, view: &MetadataLogView, partition: Partition) -> Reply {
    let is_here = |name: &str| context.version() >= 17 && name.eq_ignore_ascii_case(&context.connection.listener);
    let endpoint = view.leader.endpoints.iter().find(|(name, ..)| is_here(name));
    let endpoints = endpoint.map(|(_, host, port)| (view.leader.id, host.clone(), i32::from(*port), None));
    let topic = Topic { name: CLUSTER_METADATA_TOPIC, id: METADATA_TOPIC_ID, partitions: [&partition].into() };
    encoded(
        context,
        &Response { topics: [topic].into(), endpoints: endpoints.into_iter().collect(), ..Response::default() },
    )
}
