//! `/control/chaos`: the faults that `--chaos` has injected on all nodes, and their effects.

use super::nodes::{Nodes, Step};
use super::support::log_time;
use crate::http::{HttpResult, Rejection, User};
use ottla_chaos::{History, Name, Period, Report};
use ottla_coordinator::transaction::TransactionState;
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::node::Node;
use ottla_server::telemetry::request_log::RESOURCE_BYTES_MAX;
use ottla_server::testing::state::chaos::Chaos;
use serde_json::{Value, json};
use std::sync::Arc;

const OPEN_TRANSACTIONS_MAX: usize = 20;

pub(super) fn of(node: &Node) -> Option<&Chaos> {
    node.testing.controls.as_ref()?.chaos.as_ref()
}

pub(super) async fn report(nodes: &mut Nodes, user: &User, period: Period) -> HttpResult {
    let settings = of(&nodes.node).ok_or_else(|| Rejection::missing("the broker runs without --chaos"))?.settings;
    let responses = nodes.all(Step::ChaosHistory).await?.into_iter();
    let histories: Vec<(i32, History)> =
        responses.filter_map(|(id, response)| Some((id, serde_json::from_value(response).ok()?))).collect();
    let may_describe = |name: &Name| {
        let resource = match name {
            Name::Topic(topic) => Resource::Topic(topic),
            Name::Group(group) => Resource::Group(group),
            Name::TransactionalId(id) => Resource::TransactionalId(id),
        };
        user.may(Operation::Describe, resource)
    };
    Ok(json!(Report::new(settings, &histories, period, &may_describe, &log_time)))
}

pub(crate) async fn history_locally(node: &Arc<Node>) -> HttpResult {
    let Some(chaos) = of(node) else { return Ok(Value::Null) };
    // A coordinator that is loading cannot list its transactions. The faults are still worth reporting.
    let open = node.transactions.list(|it| it.state == TransactionState::Ongoing).await.unwrap_or_default();
    let open = open.iter().flatten().map(|(id, ..)| id).filter(|id| id.len() <= RESOURCE_BYTES_MAX);
    let mut history = chaos.recorder.lock().history().clone();
    history.open_transactions = open.take(OPEN_TRANSACTIONS_MAX).map(ToString::to_string).collect();
    Ok(json!(history))
}
