//! The UI's list of the deleted topics that can be brought back.

use super::rows::Rows;
use crate::as_user;
use crate::http::{Fields, HttpResult, Rejection, User};
use hyper::StatusCode;
use ottla_base::ids::uuid_to_text;
use ottla_metadata::requests::undelete::{Listed, UndeleteRequest, UndeleteResponse};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let unavailable = |why: String| {
        Rejection::new(StatusCode::SERVICE_UNAVAILABLE, format!("The deleted topics cannot be listed: {why}"))
    };
    let response = as_user::undelete(node, user.caller(), UndeleteRequest::List).await;
    let UndeleteResponse::Listed(mut all) = response.map_err(|error| unavailable(error.to_string()))? else {
        return Err(unavailable("the response is of another kind".to_owned()));
    };
    all.retain(|it| rows.matches(&it.deletion.name));
    let low_on_space = BTreeSet::from_iter(all.iter().flat_map(|it| &it.brokers_low_on_space));
    let topics = rows.page(rows.needed(&all).iter().map(row));
    Ok(json!({ "total": all.len(), "topics": topics, "low_on_space": low_on_space }))
}

fn row(Listed { deletion, partitions, bytes, partitions_without_log, .. }: &Listed) -> Value {
    json!({
        "name": deletion.name, "id": uuid_to_text(deletion.id), "partitions": partitions, "size": bytes,
        "without_log": partitions_without_log, "deleted_ms": deletion.deleted_ms, "expires_ms": deletion.expires_ms,
        "deleted_by": deletion.deleted_by,
    })
}
