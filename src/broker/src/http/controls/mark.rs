//! `/control/mark`: a point from which `/activity` can count, such as the start of a test.

use super::nodes::{Nodes, Step};
use crate::http::{Fields, HttpResult};
use serde_json::{Value, json};

pub(super) async fn set(nodes: &mut Nodes, body: Value) -> HttpResult {
    Fields::parse(body, &[])?;
    let now_ms = nodes.node.clock.now().wall_ms;
    let mark = nodes.node.testing.observer.as_ref().map_or(now_ms, |observer| observer.activity().next_mark(now_ms));
    nodes.all(Step::Mark { mark }).await?;
    Ok(json!({ "mark": mark }))
}
