//! The UI's routes under `/api/write/`: the changes, and the queries that prepare their forms.
//!
//! Invariant: every change goes through a [`Writer`], which can be obtained only on a node that allows changes.

mod forms;
mod groups;
mod records;
mod schemas;
mod topics;
mod writer;

use self::writer::{IN_DOUBT, Writer};
use super::allowance::Lease;
use crate::http::{HttpResult, Rejection, User};
use ottla_server::node::Node;
use serde_json::Value;
use std::sync::Arc;

pub(super) async fn respond(
    node: &Arc<Node>,
    user: &User,
    route: &str,
    body: Value,
    lease: &mut Lease<'_>,
) -> HttpResult {
    let writer = &Writer::admit(node, user).await?;
    let name = ["topic", "group", "subject"].iter().find_map(|field| body[field].as_str()).map(str::to_owned);
    let response = run(writer, route, body, lease).await;
    if let Some(rejection) = response.as_ref().err().filter(|rejection| rejection.status == IN_DOUBT) {
        writer.log(&format!("try {route} on {}: {}", name.unwrap_or_default(), rejection.text));
    }
    response
}

async fn run(writer: &Writer<'_>, route: &str, body: Value, lease: &mut Lease<'_>) -> HttpResult {
    match route {
        "may" => forms::permissions(writer, body),
        "settings" => forms::settings(writer, body),
        "create_topic" => topics::create(writer, body).await,
        "configure_topic" => topics::configure(writer, body).await,
        "add_partitions" => topics::add_partitions(writer, body).await,
        "empty_topic" => topics::empty(writer, body).await,
        "preview_deletion" => topics::preview_deletion(writer, body).await,
        "delete_topic" => topics::delete(writer, body).await,
        "undelete_topic" => topics::undelete(writer, body).await,
        "serializer" => records::serializer(writer, body, lease).await,
        "produce" => records::produce(writer, body, lease).await,
        "preview_offsets" => groups::preview(writer, body).await,
        "reset_offsets" => groups::reset(writer, body).await,
        "delete_group" => groups::delete(writer, body).await,
        "check_schema" => schemas::check(writer, body).await,
        "register_schema" => schemas::register(writer, body).await,
        _ => Err(Rejection::missing("the web UI does not support this change")),
    }
}
