//! `/control/requests`: the last failed requests of all nodes, since the last reset.

use super::nodes::{Nodes, Step};
use crate::http::{Answer, User};
use crate::node::controls::Controls;
use crate::telemetry::failed_requests::{Digest, Failure, Repeated};
use chrono::DateTime;
use ottla_metadata::acl::Operation;
use serde_json::{Value, json};

pub async fn list(nodes: &mut Nodes, user: &User) -> Answer {
    let mut all = Vec::new();
    for (node, answer) in nodes.all(Step::FailedRequests).await? {
        let failures: Vec<Repeated<Failure, i64>> = serde_json::from_value(answer).unwrap_or_default();
        for Repeated { kind, mut what, count, last } in failures {
            what.names.retain(|resource| user.may(Operation::Describe, resource));
            all.push(Repeated { kind, what: (node, what), count, last });
        }
    }
    Ok(json!({ "failed": Vec::from_iter(Digest::merged(all).all().iter().map(describe)) }))
}

pub fn list_locally(controls: &Controls) -> Value {
    json!(controls.failed.lock().all())
}

fn describe(entry: &Repeated<(i32, Failure), i64>) -> Value {
    let (node, failure) = &entry.what;
    let time = ottla_base::clock::local(DateTime::from_timestamp_millis(entry.last).unwrap_or_default());
    json!({
        "time_ms": entry.last,
        "node": node,
        "api": failure.api,
        "client_id": failure.client_id,
        "error": failure.error,
        "subject": failure.names,
        "count": entry.count,
        "text": format!("[{}] node {node}: {failure}{}", time.format("%Y-%m-%d %H:%M:%S,%3f"), entry.times()),
    })
}
