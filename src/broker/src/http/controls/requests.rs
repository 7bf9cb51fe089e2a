//! `/control/requests`: the last failed requests of all nodes, the diagnoses and the faults of chaos, since the last reset.

use super::chaos;
use super::nodes::{Nodes, Step};
use super::support::log_time;
use crate::http::{Answer, User, diagnoses};
use crate::node::Node;
use crate::node::controls::Controls;
use crate::telemetry::failed_requests::{Digest, Failure, Repeated};
use ottla_chaos::Period;
use ottla_metadata::acl::Operation;
use serde_json::{Value, json};
use std::sync::Arc;

pub async fn list(own: &Arc<Node>, nodes: &mut Nodes, user: &User) -> Answer {
    // Run both concurrently, because each may have to wait for an unresponsive node.
    let (of_nodes, diagnosed) = tokio::join!(nodes.all(Step::FailedRequests), diagnoses::list(own, user));
    let mut all = Vec::new();
    for (node, answer) in of_nodes? {
        let failures: Vec<Repeated<Failure, i64>> = serde_json::from_value(answer).unwrap_or_default();
        for Repeated { kind, mut what, count, last } in failures {
            let named = what.names.iter().count();
            what.names.retain(|resource| user.may(Operation::Describe, resource));
            // Hide the cause if it could name a resource that the user may not describe.
            if what.names.iter().count() < named || what.names.more && own.security.authorization.is_some() {
                what.cause = None;
            }
            all.push(Repeated { kind, what: (node, what), count, last });
        }
    }
    let failed = Vec::from_iter(Digest::merged(all).all().iter().map(describe));
    let mut answer = json!({ "failed": failed, "diagnoses": diagnosed?["diagnoses"] });
    if chaos::of(own).is_some() {
        answer["chaos"] = chaos::report(nodes, user, Period::SinceReset).await?;
    }
    Ok(answer)
}

pub fn list_locally(controls: &Controls) -> Value {
    json!(controls.failed.lock().all())
}

fn describe(entry: &Repeated<(i32, Failure), i64>) -> Value {
    let (node, failure) = &entry.what;
    json!({
        "time_ms": entry.last,
        "node": node,
        "api": failure.api,
        "client_id": failure.client_id,
        "error": failure.error,
        "subject": failure.names,
        "cause": failure.cause,
        "count": entry.count,
        "text": format!("[{}] node {node}: {failure}{}", log_time(entry.last), entry.times()),
    })
}
