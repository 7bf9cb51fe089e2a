//! Messages between Ottla's nodes (Ottla's own API, on controller listeners only; never advertised).
//!
//! Behaviour
//! - The caller needs CLUSTER_ACTION. A broker has authorized its client before it asks here.
//! - Messages of raft go to the controller's thread and are not answered.
//! - Questions are answered by this node's controller, the active one or not: the caller looks for the active one.

use crate::quorum::peers::FromPeer;
use crate::request::context::{Api, Forwarding, Permissions, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use bytes::Bytes;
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
    rights: Permissions::Cluster(Operation::ClusterAction, |_, _, _| Reply::Close("it needs CLUSTER_ACTION")),
    forwarding: Forwarding::Never,
    handle,
};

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
        Ok(FromPeer::Question(question)) => Box::pin(async move {
            let response = controller.respond(question).await.unwrap_or(ControllerResponse::NoController);
            context.reply_with(|out, _| response.encode(out))
        }),
        Err(error) => {
            tracing::debug!(%error, "a peer's request cannot be read");
            Box::pin(std::future::ready(Reply::Close("a peer's request cannot be read")))
        }
    }
}
