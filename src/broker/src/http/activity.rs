//! `/activity`: what happened to the records. Each call gathers the facts of all brokers.
//!
//! Invariant: a reader sees only the topics and groups that it may describe. It sees a client id only if it may
//! describe the client's group or the cluster.

use super::diagnoses::gather;
use super::{HttpResult, Rejection, User};
use ottla_diagnostics::Coverage;
use ottla_diagnostics::activity::{Facts, Scope, Visible, summarize};
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::handlers::observations::Part;
use ottla_server::node::Node;
use serde_json::json;
use std::sync::Arc;

/// Responds to a GET.
pub(super) async fn get(node: &Arc<Node>, user: &User, query: &str) -> HttpResult {
    let (mut since, mut topic) = (None, None);
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match (&*name, value) {
            ("since", mark) => {
                let invalid =
                    |_| Rejection::bad(format!("since is {mark:?}, but must be a mark from POST /control/mark"));
                since = Some(mark.parse().map_err(invalid)?);
            }
            ("topic", name) => topic = Some(name),
            (name, _) => return Err(Rejection::bad(format!("unknown parameter {name:?}. Use since or topic"))),
        }
    }
    list(node, user, since, topic.as_deref()).await
}

/// Returns the activity since a mark, or else since startup or the last reset.
pub(super) async fn list(node: &Arc<Node>, user: &User, since: Option<i64>, topic: Option<&str>) -> HttpResult {
    let (nodes, unreached) = gather::<Facts>(node, Part::Activity).await?;
    let coverage = if unreached.is_empty() { Coverage::AllBrokers } else { Coverage::SomeBrokers };
    let scope = Scope { since: since.unwrap_or(0).max(0), coverage };
    let (user, topic) = (user.clone(), topic.map(str::to_owned));
    let may_see = move |what: Visible<'_>| match what {
        Visible::Topic(name) => {
            topic.as_ref().is_none_or(|only| only == name) && user.may(Operation::Describe, Resource::Topic(name))
        }
        Visible::Group(name) => user.may(Operation::Describe, Resource::Group(name)),
        Visible::ClientIds => user.may(Operation::Describe, Resource::Cluster),
        Visible::Clients => topic.is_none() && user.may(Operation::Describe, Resource::Cluster),
    };
    let summarizing = tokio::task::spawn_blocking(move || json!(summarize(&nodes, scope, &may_see)));
    let mut report = summarizing.await.map_err(|_| Rejection::stopping())?;
    report["unreached"] = json!(unreached);
    Ok(report)
}
