//! A forwarded schema registry call (Ottla's own API on a broker listener; never advertised).
//!
//! Behaviour
//! - The caller needs CLUSTER_ACTION, or READ and WRITE on `_schemas`, with which any client could do the same. A node
//!   that passes a call on has authorized its user.
//! - A call from a broker is not forwarded again. A call from `ottla schema-registry` is forwarded to the leader.
//! - A body that begins with the tag of `delegated`, `lost_offsets`, `observations` or `seeded_batches` is no such call,
//!   and is handled there. So is one with the tag of `undelete`, `kept_logs` or `chaos::histories`.

use super::{delegated, kept_logs, lost_offsets, observations, permissions, seeded_batches, undelete};
use crate::request::context::{Api, Forwarding, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use crate::schema_registry::calls;
use crate::testing::chaos::histories;
use bytes::Bytes;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::api::PEER;
use ottla_registry::TOPIC;
use ottla_registry::call::{Call, Sender};
use ottla_registry::errors::Code;

/// This API is not in the registry of APIs, whose entries are advertised.
pub(crate) static API: Api = Api {
    key: PEER,
    name: "SchemaCall",
    min: 0,
    max: 0,
    advertised_min: 0,
    rights: permissions!(ClusterAction Cluster, Alter Cluster, Read Topic, Write Topic),
    forwarding: Forwarding::Never,
    handle,
};

fn handle(context: RequestContext, body: Bytes) -> HandlerFuture {
    if body.first() == Some(&delegated::TAG) {
        return Box::pin(delegated::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&ottla_protocol::lost_offsets::TAG) {
        return Box::pin(lost_offsets::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&ottla_metadata::requests::undelete::TAG) {
        return Box::pin(undelete::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&ottla_metadata::requests::undelete::KEPT_LOGS_TAG) {
        return Box::pin(kept_logs::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&observations::TAG) {
        return Box::pin(observations::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&histories::TAG) {
        return Box::pin(histories::handle(context, body.slice(1..)));
    }
    if body.first() == Some(&seeded_batches::TAG) {
        return Box::pin(seeded_batches::handle(context, body.slice(1..)));
    }
    Box::pin(async move {
        let Some((sender, mut call)) = Call::decode(&body) else {
            return Reply::Close("it is not a schema registry call");
        };
        let may = |operation| context.authorize(operation, Resource::Topic(TOPIC)).is_ok();
        let is_node = context.may(Operation::ClusterAction, Resource::Cluster);
        let reply = if is_node || may(Operation::Read) && may(Operation::Write) {
            // Only a broker may name another user, and without an authorizer only the listener tells it from a client.
            // `ottla schema-registry` has no users, so its own is logged.
            let is_broker = is_node && sender == Sender::Broker && context.connection.is_inter_broker();
            let requester = if is_broker { call.take_requester() } else { context.requester() };
            calls::respond_for(requester, context.node(), &call, Some(sender)).await
        } else {
            Code::Forbidden
                .says(format!("To forward calls, a Kafka user needs READ and WRITE on the topic {TOPIC}"))
                .into()
        };
        context.reply_with(|out, _| {
            reply.encode(out);
            Ok(())
        })
    })
}
