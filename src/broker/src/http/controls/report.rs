//! `/control/report`: the failure report as text, which the test packages print.
//!
//! `text` is the complete report. `problems` omits the record activity and the dead letters, which a test may have
//! intended, so it is empty if nothing went wrong.
//! `/control/report/MARK` limits the report as `/control/requests/MARK` does. Warnings need a report directory.

use super::nodes::Nodes;
use super::records::dead_letters;
use super::requests;
use crate::http::ui::Allowances;
use crate::http::{HttpResult, Rejection, User};
use ottla_server::node::Node;
use ottla_server::telemetry::lines::LINES;
use ottla_server::telemetry::report::{Section, last_warnings};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;

pub(super) async fn render(
    own: &Arc<Node>,
    nodes: &mut Nodes,
    user: &User,
    allowances: &Allowances,
    mark: Option<&str>,
    dir: Option<PathBuf>,
) -> HttpResult {
    let parts = requests::list(own, nodes, user, mark).await?;
    let dead_letters = Box::pin(dead_letters::describe(own, user, allowances, &parts["activity"])).await;
    let reading = tokio::task::spawn_blocking(move || {
        // The last warnings of this node may still be in the log's queue.
        LINES.finish();
        dir.as_deref().map(last_warnings).unwrap_or_default()
    });
    let warnings = reading.await.map_err(|_| Rejection::stopping())?;
    let entries = |name: &str| parts[name].as_array().into_iter().flatten().map(text_of);
    let diagnoses = Section::Diagnoses.render(entries("diagnoses"));
    let activity =
        Section::DeadLetters.render(dead_letters) + &Section::Activity.render(text_of(&parts["activity"]).lines());
    let rest = [
        Section::Warnings.render(warnings),
        Section::FailedRequests.render(entries("failed")),
        Section::Chaos.render(text_of(&parts["chaos"]).lines()),
    ]
    .concat();
    Ok(json!({ "text": format!("{diagnoses}{activity}{rest}"), "problems": format!("{diagnoses}{rest}") }))
}

fn text_of(part: &Value) -> &str {
    part["text"].as_str().unwrap_or_default()
}
