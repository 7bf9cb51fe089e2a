//! `/control/requests`: what a failed test shows. It has the last failed requests of all nodes, the diagnoses, the
//! record activity and the faults of chaos, since the last reset.
//!
//! `/control/requests/MARK` limits the activity to a test, and says which faults hit it. The other parts stay complete,
//! because a test often fails from a mistake in its setup.
//!
//! The `api` of a failure is `Connection` for a failed authentication and for a malformed or unsupported request, and
//! `SchemaRegistry` for the registry, whose `error` is its `error_code`. A registry's 404 is dropped when a
//! registration under its subject follows on that node. With an authorizer, its reason is only in the log of
//! `kafka.request.logger`.

use super::chaos;
use super::nodes::{Nodes, Step};
use super::support::log_time;
use crate::http::{HttpResult, Rejection, User, activity, diagnoses};
use ottla_chaos::Period;
use ottla_metadata::acl::Operation;
use ottla_server::node::Node;
use ottla_server::telemetry::failed_requests::{Digest, Failure, REGISTRY_API, Repeated, is_overcome};
use ottla_server::testing::state::controls::Controls;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Marks that are set within one millisecond run slightly ahead of the clock.
const AHEAD_MS_MAX: i64 = 1000;

pub(super) async fn list(own: &Arc<Node>, nodes: &mut Nodes, user: &User, mark: Option<&str>) -> HttpResult {
    let invalid = |_| Rejection::bad("the path must end with a mark from POST /control/mark");
    let mark = mark.map(str::parse::<i64>).transpose().map_err(invalid)?;
    // Run these concurrently, because each may have to wait for an unresponsive node.
    let (of_nodes, diagnosed, activity) =
        tokio::join!(failures(nodes), diagnoses::list(own, user), activity::list(own, user, mark, None));
    let mut all = Vec::new();
    for (node, failures) in of_nodes? {
        for Repeated { kind, mut what, count, last } in failures {
            let named = what.names.iter().count();
            what.names.retain(|resource| user.may(Operation::Describe, resource));
            // Hide the cause and a registry's subject if they could name a resource that the user may not describe.
            if what.names.iter().count() < named || what.names.more && own.security.authorization.is_some() {
                what.cause = None;
                what.reason.take_if(|_| what.api == REGISTRY_API);
            }
            all.push(Repeated { kind, what: (node, what), count, last });
        }
    }
    let failed = Vec::from_iter(Digest::merged(all).all().iter().map(describe));
    let mut response = json!({ "failed": failed, "diagnoses": diagnosed?["diagnoses"], "activity": activity? });
    if chaos::of(own).is_some() {
        response["chaos"] = chaos::report(nodes, user, Period::SinceReset).await?;
    }
    if let Some(mark) = mark {
        prepend_line(&mut response["activity"], "Since this test began:");
        if let Some(report) = response.get_mut("chaos")
            && let Some(line) = faults_since(report, mark, own.clock.now().wall_ms)
        {
            prepend_line(report, &line);
        }
    }
    Ok(response)
}

/// Returns the failures of each node, without those that a client has overcome on another node.
async fn failures(nodes: &mut Nodes) -> HttpResult<Vec<(i32, Vec<Repeated<Failure, i64>>)>> {
    let responses = nodes.all(Step::FailedRequests).await?;
    let mut all: Vec<(i32, Vec<Repeated<Failure, i64>>)> = responses
        .into_iter()
        .map(|(node, response)| (node, serde_json::from_value(response).unwrap_or_default()))
        .collect();
    if all.len() > 1 {
        for (_, response) in nodes.all(Step::Successes).await? {
            let successes = serde_json::from_value(response).unwrap_or_default();
            for (_, failures) in &mut all {
                failures.retain(|it| {
                    !is_overcome(&Failure { cause: None, ..it.what.clone() }.to_string(), &it.last, &successes)
                });
            }
        }
    }
    Ok(all)
}

fn prepend_line(report: &mut Value, line: &str) {
    report["text"] = json!(format!("{line}\n{}", report["text"].as_str().unwrap_or_default()));
}

/// Returns a sentence that names the kinds of fault since the mark, if the report also has earlier faults.
fn faults_since(report: &Value, mark: i64, now_ms: i64) -> Option<String> {
    let faults = report["faults"].as_array()?.iter();
    let faults = Vec::from_iter(faults.filter_map(|it| it["time_ms"].as_i64().zip(it["kind"].as_str())));
    let (first_ms, last_ms) = (faults.first()?.0, faults.last()?.0);
    // Marks and the times of faults never decrease, so they cannot be compared after the clock was set back.
    if first_ms >= mark || last_ms.max(mark) > now_ms.saturating_add(AHEAD_MS_MAX) {
        return None;
    }
    let kinds = BTreeSet::from_iter(faults.iter().filter(|(time_ms, _)| *time_ms >= mark).map(|(_, kind)| *kind));
    let kinds = if kinds.is_empty() { "none".to_owned() } else { Vec::from_iter(kinds).join(", ") };
    Some(format!(
        "Faults since this test began at {}: {kinds}. The report below includes earlier ones.",
        log_time(mark)
    ))
}

pub(crate) fn list_locally(controls: &Controls) -> Value {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_after_the_mark_are_linked_to_a_test() {
        let faults = [(5000, "evict"), (6000, "delay"), (7000, "delay")];
        let report = json!({ "faults": faults.map(|(time_ms, kind)| json!({ "time_ms": time_ms, "kind": kind })) });
        assert!(faults_since(&report, 6000, 8000).unwrap().contains(": delay. "));
        assert!(faults_since(&report, 7001, 8000).unwrap().contains(": none. "));
        assert_eq!(faults_since(&report, 5000, 8000), None, "all faults belong to this test");
        assert_eq!(faults_since(&report, 7001, 2000), None, "the clock was set back");
    }
}
