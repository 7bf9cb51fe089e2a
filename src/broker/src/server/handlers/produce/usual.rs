//! The short way of a [`UsualProduce`] whose batch is taken: no decoded request, no future.
//!
//! Invariant: it gives up before it has changed or counted anything, and the request then goes the long way. So it decides no error.
//! A batch that is refused, or takes long to validate, is looked at once more there.

use super::{Outcome, concluded, entering, find_topic, record_quota, respond};
use crate::replica::replica::Replica;
use crate::replica::validation::validate_at_once;
use crate::server::context::RequestContext;
use crate::server::handlers::text;
use crate::server::registry::{HandlerFuture, Reply};
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use kafka_protocol::protocol::StrBytes;
use ottla_base::ids::is_internal_topic;
use ottla_core::acl::{Operation, Resource};
use ottla_core::log::TxnCheck;
use ottla_core::partition::AppendResult;
use ottla_protocol::usual_produce::{Acknowledgement, UsualProduce};
use ottla_record::batch::validate::{check_request, peek_transactional};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Its batch is in the partition's inbox.
#[derive(Debug)]
pub struct Entered {
    context: RequestContext,
    request: UsualProduce,
    replica: Arc<Replica>,
    size: BatchSize,
    result: oneshot::Receiver<AppendResult>,
}

/// Gives the context back for the long way.
pub fn enter(context: RequestContext, request: UsualProduce) -> Result<Entered, RequestContext> {
    match append(&context, &request) {
        Some((replica, size, result)) => Ok(Entered { context, request, replica, size, result }),
        None => Err(context),
    }
}

fn append(
    context: &RequestContext,
    request: &UsualProduce,
) -> Option<(Arc<Replica>, BatchSize, oneshot::Receiver<AppendResult>)> {
    let (node, version, records) = (context.node(), context.version(), &request.records);
    let image = node.metadata.image();
    let topic = find_topic(&image, &request.topic_name, request.topic_id)?;
    let replica = node.replicas.get(topic.id, request.index)?;
    let is_plain = (-1..=1).contains(&request.acks)
        && topic.partition(request.index).is_some()
        && replica.is_leader()
        && !is_internal_topic(&topic.name)
        && matches!(peek_transactional(records), Ok(false))
        && check_request(records, version).is_ok()
        && context.may(Operation::Write, Resource::Topic(&topic.name));
    if !is_plain {
        return None;
    }
    let validated =
        validate_at_once(&replica, &replica.settings(), records, version, context.received.wall_ms)?.ok()?;
    let (work, size, result) = entering(validated, TxnCheck::None, request.acks, context.frame_bytes);
    if let Some(work) = context.connection.cork.hold(&replica, work) {
        replica.enter_append(work).is_none().then(|| replica.append_entered())?;
    }
    replica.meters.mark(TopicMeter::TotalProduceRequests, 1);
    Some((replica, size, result))
}

impl Entered {
    /// The acknowledgement, if that is there by now. Whatever else becomes of the batch is awaited and answered the long way.
    pub fn answer(self) -> Result<Reply, HandlerFuture> {
        let Entered { mut context, request, replica, size, mut result } = self;
        let outcome = match result.try_recv() {
            Ok(Ok(info)) => {
                replica.meters.appended(size);
                let told = Acknowledgement {
                    base_offset: info.first_offset,
                    log_append_time_ms: info.log_append_time,
                    log_start_offset: info.log_start_offset,
                    throttle_time_ms: record_quota(&context),
                };
                return Ok(match request.acks {
                    0 => Reply::Nothing,
                    _ => context
                        .reply_with(|out, version| request.acknowledge(version, told, out).map_err(|e| e.to_string())),
                });
            }
            Ok(failed) => Outcome::Done(concluded(&context, request.index, &replica, size, Some(failed))),
            Err(_) => Outcome::Appending { index: request.index, replica, size, result },
        };
        // As slices they would keep the frame, whose memory is best used again as soon as it is written.
        let copy = |slice: &StrBytes| text(slice.as_str().to_owned());
        context.header.client_id = context.header.client_id.as_ref().map(copy);
        let topics = vec![(copy(&request.topic_name).into(), request.topic_id, vec![outcome])];
        Err(Box::pin(respond(context, request.acks, request.timeout_ms, topics)))
    }
}
