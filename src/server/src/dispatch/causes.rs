//! The causes of rejections that no handler has explained, and of closed connections.

use crate::request::context::{Api, ConnectionInfo, RequestContext};
use crate::request::reply::{Reply, body_position};
use crate::telemetry::request_log::Names;
use ottla_base::errors::KafkaError;
use ottla_chaos::Kind;
use ottla_diagnostics::{Cause, Spoken};
use ottla_protocol::audit::error_message;
use ottla_protocol::messages::ApiKey;

pub(crate) fn wrong_protocol(connection: &ConnectionInfo, spoken: Spoken) -> Cause {
    // The mechanisms may have changed since the connection was accepted.
    let current = connection.node.security.of_listener(&connection.listener);
    let sasl = &current.as_ref().unwrap_or(&connection.guard).sasl;
    Cause::WrongProtocol {
        spoken,
        listener: connection.listener.to_string(),
        protocol: connection.guard.protocol.name(),
        mechanisms: sasl.iter().flat_map(|sasl| sasl.mechanisms()).collect(),
    }
}

/// Returns the message that the response has for `error`, unless that is only the error's standard text.
pub(crate) fn in_response(
    api: &Api,
    context: &RequestContext,
    reply: &Reply,
    error: KafkaError,
    names: &Names,
) -> Option<Cause> {
    let Reply::Frame(frame) = reply else { return None };
    let version = context.version();
    let message = error_message(api.key, version, frame.get(body_position(api.key, version)..)?, error.code())?;
    // In some responses the text after an error code is a name.
    let is_name = api.key == ApiKey::Metadata as i16 || names.iter().any(|name| name == message);
    (!is_name && message != error.default_message()).then(|| Cause::stated(message))
}

/// Returns what the error means.
pub(crate) fn of_error(context: &RequestContext, error: KafkaError) -> Cause {
    use KafkaError::*;
    let config = &context.node().config;
    let chaos = context.node().testing.controls.as_ref().and_then(|controls| controls.chaos.as_ref());
    let has_chaos = |kind| chaos.is_some_and(|chaos| chaos.settings.kinds.contains(kind));
    Cause::Stated(match error {
        InvalidTopicException => "a topic's name must have 1 to 249 ASCII letters, digits, '.', '_' and '-'".to_owned(),
        UnknownTopicOrPartition => "the topic or the partition does not exist".to_owned(),
        UnknownTopicId => "no topic has this id. It may have been deleted".to_owned(),
        TopicAuthorizationFailed
        | GroupAuthorizationFailed
        | TransactionalIdAuthorizationFailed
        | ClusterAuthorizationFailed => {
            "no ACL allows it. kafka.authorizer.logger logs the missing permission".to_owned()
        }
        UnknownMemberId | IllegalGeneration if has_chaos(Kind::Evict) => {
            "the group has no such member in this generation. See the chaos report for whether it was evicted"
                .to_owned()
        }
        ProducerFenced | InvalidProducerEpoch if has_chaos(Kind::Fence) => {
            "the producer is fenced. See the chaos report for whether that was injected".to_owned()
        }
        UnknownMemberId | IllegalGeneration => {
            "the group has no such member in this generation. A consumer is removed when it \
             exceeds session.timeout.ms or max.poll.interval.ms"
                .to_owned()
        }
        InconsistentGroupProtocol => {
            "the member's protocol or partition.assignment.strategy has nothing in common with \
             those of the group's other members"
                .to_owned()
        }
        FencedInstanceId => "another member with the same group.instance.id has joined".to_owned(),
        ProducerFenced | InvalidProducerEpoch => "another producer with the same transactional.id has started, or the \
             transaction has exceeded transaction.timeout.ms"
            .to_owned(),
        GroupMaxSizeReached => format!("the group is full: group.max.size is {}", config.groups.size_max),
        OffsetMetadataTooLarge => format!(
            "the metadata of an offset has more bytes than offset.metadata.max.bytes, which is {}",
            config.groups.offset_metadata_bytes_max
        ),
        ListenerNotFound => format!("a partition's leader has no listener {}", context.connection.listener),
        _ => error.default_message().to_owned(),
    })
}
