//! Messages between Ottla's nodes (Ottla's own API, on controller listeners only; never advertised).
//!
//! Behaviour
//! - The caller needs CLUSTER_ACTION. A broker has authorized its client before it asks here.
//! - Messages of raft go to the controller's thread and are not answered.
//! - Questions are answered by this node's controller, the active one or not: the caller looks for the active one.
//! - Every controller returns its committed users and ACLs to one that is behind (`access::borrowing`).

use crate::quorum::peers::FromPeer;
use crate::quorum::rejected_peers::Rejected;
use crate::request::context::{Api, Forwarding, Permissions, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use bytes::Bytes;
use ottla_base::errors::ApiError;
use ottla_controller::wire::ControllerResponse;
use ottla_metadata::acl::Operation;
use ottla_protocol::api::PEER;

/// This API is not in the registry, whose entries are advertised.
pub(crate) static API: Api = Api {
    key: PEER,
    name: "Peer",
    min: 0,
    max: 0,
    advertised_min: 0,
    rights: Permissions::Cluster(Operation::ClusterAction, deny),
    forwarding: Forwarding::Never,
    handle,
};

fn deny(context: &RequestContext, _: Bytes, _: ApiError) -> Reply {
    if let Some(caller) = context.caller() {
        context.node().controller.rejected_peers().note(caller.address, Rejected::ClusterAction);
    }
    Reply::Close("it needs CLUSTER_ACTION")
}

fn handle(context: RequestContext, body: Bytes) -> HandlerFuture {
    let Some(controller) = context.node().controller.own().map(|own| own.inbox.clone()) else {
        return Box::pin(std::future::ready(Reply::Close("this node is not a controller")));
    };
    match FromPeer::decode(&body, &context.node().cluster_id) {
        Ok(FromPeer::Raft(message)) => {
            controller.raft_metrics().messages_received.mark(1);
            controller.raft_metrics().bytes_received.mark(body.len());
            controller.deliver(message);
            Box::pin(std::future::ready(Reply::Nothing))
        }
        Ok(FromPeer::Question(question, requester)) => Box::pin(async move {
            let response = controller.respond(question, requester).await.unwrap_or(ControllerResponse::NoController);
            context.reply_with(|out, _| response.encode(out))
        }),
        Ok(FromPeer::Access(position)) => {
            let later = context.node().security.lend_access(position);
            Box::pin(std::future::ready(context.reply_with(|out, _| {
                later.map_or(Ok(()), |image| image.encode_access(out)).map_err(|error| error.to_string())
            })))
        }
        Err(error) => {
            tracing::debug!(%error, "a peer's request cannot be read");
            Box::pin(std::future::ready(Reply::Close("a peer's request cannot be read")))
        }
    }
}
