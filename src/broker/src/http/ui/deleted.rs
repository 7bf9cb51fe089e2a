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

fn row(listed: &Listed) -> Value {
    let Listed { deletion, partitions, bytes, partitions_without_log, partitions_gone, .. } = listed;
    json!({
        "name": deletion.name, "id": uuid_to_text(deletion.id), "partitions": partitions,
        "size": (!listed.is_size_hidden).then_some(bytes), "without_log": partitions_without_log, "gone": partitions_gone,
        "is_tiered": listed.is_tiered, "may_undelete": listed.may_undelete, "deleted_ms": deletion.deleted_ms,
        "expires_ms": (!listed.is_gone()).then_some(deletion.expires_ms), "deleted_by": deletion.deleted_by,
        "retention": listed.retention,
    })
}
