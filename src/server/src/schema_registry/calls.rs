//! Routes a schema registry call to the leader of `_schemas`, which handles it.
//!
//! Invariants
//! - Reads also go to the leader, so every node sees a change that one node has acknowledged. While no leader responds,
//!   a node serves the committed ids from its own replica, because those never change.
//! - A leader that may have been replaced counts as no leader. Its shard decides that, as for every coordinator.
//! - A deletion is sent again only if it is certain that it was not carried out.
//! - No change is written while another registry serves the topic: both would give the same next id.
//!
//! Between nodes a call travels as HTTP's method, target and body, in Ottla's own API on broker listeners. So it has
//! the TLS and authentication that brokers have anyway, and the leader needs no registry port.

use super::others::other_registry;
use crate::node::Node;
use crate::testing::state::controls::Controls;
use ottla_base::errors::KafkaError;
use ottla_metadata::audit::Requester;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use ottla_registry::TOPIC;
use ottla_registry::call::{Call, REPLY_BYTES_MAX, Reply, Sender};
use ottla_registry::errors::{Code, Error};
use ottla_registry::request::{Request, Route};
use std::sync::Arc;
use std::time::Duration;

/// The timeout of a call. It exceeds the time that the controller takes to replace a frozen leader.
pub const TIME_MAX: Duration = Duration::from_secs(15);
const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_millis(100);
/// How long a call by id waits for a leader before the node reads its own replica.
const LOCAL_READ_DELAY: Duration = Duration::from_secs(1);

enum Attempt {
    Responded(Reply),
    /// The call is retried. This error is returned if the deadline passes.
    Retry(Error),
}

/// Handles a schema registry call. `sender` is `None` for a call that has come to this node's own port.
pub async fn respond(node: &Arc<Node>, call: &Call, sender: Option<Sender>) -> Reply {
    respond_for(None, node, call, sender).await
}

/// Like [`respond`], with the client that the audit log names.
pub async fn respond_for(requester: Option<Requester>, node: &Arc<Node>, call: &Call, sender: Option<Sender>) -> Reply {
    // A broker that forwards a client's call has already paused it for any reset in progress.
    let controls = node.testing.controls.as_ref().filter(|_| sender != Some(Sender::Broker));
    let reply = respond_when_released(node, call, requester, sender, controls).await;
    // `ottla schema-registry` keeps no state, so its broker reports its clients' calls.
    if sender == Some(Sender::Port) {
        node.note_registry_call(call, &reply);
    }
    if sender != Some(Sender::Broker) && call.method == "PUT" && reply.status == 200 {
        warn_of_ignored_level(node, call);
    }
    reply
}

fn warn_of_ignored_level(node: &Node, call: &Call) {
    let what = "The schema registry has ignored compatibilityLevel in a PUT to /config";
    if Request::of(call).is_ok_and(|request| request.has_ignored_level())
        && node.rejections.admit_warning(None, "compatibilityLevel", what)
    {
        tracing::warn!("{what}, as Confluent's does. The level is unchanged. Name the field compatibility instead.");
    }
}

/// Handles the node's own call, even while a reset has paused client requests.
pub async fn respond_at_once(node: &Arc<Node>, call: &Call) -> Reply {
    respond_when_released(node, call, None, None, None).await
}

async fn respond_when_released(
    node: &Arc<Node>,
    call: &Call,
    requester: Option<Requester>,
    sender: Option<Sender>,
    controls: Option<&Controls>,
) -> Reply {
    let mut request = match Request::of(call) {
        Ok(request) if matches!(request.route, Route::Fixed(_) | Route::ClusterId | Route::ServerVersion) => {
            return node.schemas.empty().decide(&request).reply;
        }
        Ok(request) => request,
        Err(error) => return error.into(),
    };
    request.requester = requester;
    let begin = Instant::now();
    let mut backoff = BACKOFF_MIN;
    loop {
        if let Some(controls) = controls {
            controls.released().await;
        }
        let error = match Box::pin(attempt(node, call, request.clone(), sender)).await {
            Attempt::Responded(reply) => {
                node.schemas.drop_local_copy();
                return reply;
            }
            Attempt::Retry(error) => error,
        };
        if request.is_for_unchanging_data()
            && (node.metadata.lease().is_none() || Instant::now() >= begin + LOCAL_READ_DELAY)
            && let Ok(replica) = node.find_replica(TOPIC, 0)
            && let Ok(Some(reply)) = time::timeout(TIME_MAX, node.schemas.read_locally(replica, request.clone())).await
        {
            return reply;
        } else if sender == Some(Sender::Broker) {
            // Let the forwarding broker retry, because it may know the new leader by now.
            return Code::NoLeader.says(error.message).into();
        } else if Instant::now() >= begin + TIME_MAX {
            return error.into();
        }
        time::sleep(backoff).await;
        backoff = BACKOFF_MAX.min(2 * backoff);
    }
}

fn no_leader(why: impl std::fmt::Display) -> Attempt {
    Attempt::Retry(Code::NoLeader.says(format!("The leader of {TOPIC} is not available: {why}")))
}

/// Handles a call that may have been carried out: only a repeatable one is retried.
fn in_doubt(call: &Call, error: Error) -> Attempt {
    if call.is_repeatable() { Attempt::Retry(error) } else { Attempt::Responded(error.into()) }
}

async fn attempt(node: &Arc<Node>, call: &Call, mut request: Request, sender: Option<Sender>) -> Attempt {
    let image = node.metadata.image_full();
    let Some(topic) = image.topic(TOPIC) else { return without_topic(node, request).await };
    let leader = topic.partition(0).map_or(-1, |partition| partition.leader);
    if leader < 0 {
        return no_leader("it has none");
    } else if leader != node.id && sender == Some(Sender::Broker) {
        return no_leader("it has moved");
    } else if leader != node.id {
        return forward(node, leader, &call.with_requester(request.requester.as_ref())).await;
    }
    let replica = match node.find_replica(TOPIC, 0) {
        Ok(replica) if replica.is_leader() => replica,
        other => return no_leader(other.err().unwrap_or(KafkaError::NotLeaderOrFollower).name()),
    };
    let mut is_unsure = false;
    if request.permission().is_some() {
        let settings = replica.settings();
        request.write_rejection = if topic.partition_count() != 1 {
            Some(format!("{TOPIC} has {} partitions, and needs exactly one", topic.partition_count()))
        } else if !settings.compact || settings.delete {
            Some(format!(
                "{TOPIC} needs cleanup.policy=compact, or retention deletes schemas: set it with kafka-configs"
            ))
        } else {
            let rejection = other_registry(node).await;
            is_unsure = rejection.is_err();
            rejection.unwrap_or_else(|error| Some(error.to_string()))
        };
    }
    let Ok(decided) = time::timeout(TIME_MAX, node.schemas.decide(&replica, request)).await else {
        return Attempt::Responded(
            Code::TimedOut.says("The registry is busy; a change may still take effect later").into(),
        );
    };
    match decided {
        Ok(Ok(reply)) if is_unsure && reply.status == Code::Store.status() => {
            no_leader("not every broker has listed its groups")
        }
        Ok(Ok(reply)) => Attempt::Responded(reply),
        Err(error) | Ok(Err(error @ KafkaError::NotLeaderOrFollower)) => no_leader(error.name()),
        Ok(Err(KafkaError::NotCoordinator)) => {
            in_doubt(call, Code::Store.says(format!("The leader of {TOPIC} has changed during the call")))
        }
        Ok(Err(error)) => Attempt::Responded(not_written(error).into()),
    }
}

fn not_written(error: KafkaError) -> Error {
    match error {
        KafkaError::RequestTimedOut => Code::TimedOut
            .says(format!("The followers of {TOPIC} have not replicated the change; it may still take effect later")),
        KafkaError::RecordListTooLarge | KafkaError::MessageTooLarge => {
            Code::TooLarge.says(format!("The schema is too large for max.message.bytes of {TOPIC}"))
        }
        error => Code::Store.says(format!("{TOPIC} cannot be written: {}", error.name())),
    }
}

/// Handles a call while `_schemas` does not exist. The topic is created for the first change, so a registry that nobody
/// writes to leaves nothing behind.
async fn without_topic(node: &Arc<Node>, mut request: Request) -> Attempt {
    // Catch up with the metadata first, because another node may just have created the topic.
    let applying = async {
        node.metadata.wait_applied(node.controller.last_decided(TIME_MAX / 3).await.ok()?).await.then_some(())
    };
    if time::timeout(TIME_MAX / 3, applying).await != Ok(Some(())) || node.metadata.image().topic(TOPIC).is_some() {
        return no_leader("this node does not have the latest metadata");
    }
    if request.permission().is_some() {
        match other_registry(node).await {
            Ok(rejection) => request.write_rejection = rejection,
            Err(why) => return no_leader(why),
        }
    }
    let empty = node.schemas.empty();
    let Ok(decision) = tokio::task::spawn_blocking(move || empty.decide(&request)).await else {
        return no_leader("the node is shutting down");
    };
    if decision.records.is_empty() {
        return Attempt::Responded(decision.reply);
    }
    match node.ensure_internal_topic(TOPIC).await {
        Ok(()) => no_leader("the topic has just been created"),
        Err(_) => {
            Attempt::Retry(Code::Store.says(format!("{TOPIC} cannot be created; the broker's log has the reason")))
        }
    }
}

async fn forward(node: &Node, leader: i32, call: &Call) -> Attempt {
    let failed = || {
        Code::Forwarding.says(format!("Broker {leader}, the leader of {TOPIC}, does not respond. It must run Ottla"))
    };
    let response = node.admin_brokers.call(leader, PEER, &call.encode(Sender::Broker), 2 * REPLY_BYTES_MAX).await;
    match response.map(Reply::decode) {
        Ok(Some(reply))
            if reply.status == Code::NoLeader.status() && reply.json()["error_code"] == Code::NoLeader as u32 =>
        {
            Attempt::Retry(Code::NoLeader.says(reply.json()["message"].as_str().unwrap_or_default()))
        }
        Ok(Some(reply)) => Attempt::Responded(reply),
        Err(KafkaError::BrokerNotAvailable) => Attempt::Retry(failed()),
        _ => in_doubt(call, failed()),
    }
}
