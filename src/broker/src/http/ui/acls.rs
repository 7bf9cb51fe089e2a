//! The UI's read-only list of ACLs, from this node's metadata, as DescribeAcls returns them.

use super::rows::Rows;
use crate::http::{Fields, HttpResult, User};
use ottla_metadata::acl::{Acl, Operation, Resource};
use ottla_server::node::Node;
use serde_json::{Value, json};

pub(super) fn list(node: &Node, user: &User, body: Value) -> HttpResult {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let has_authorizer = node.security.authorization.is_some();
    let image = node.metadata.image_full();
    let is_searched = |it: &Acl<&str>| {
        let codes = [it.permission.name(), it.operation.name(), it.resource_type.name(), it.pattern_type.name()];
        [it.principal, it.name, it.host].iter().chain(&codes).any(|text| rows.matches(text))
    };
    // The metadata may keep ACLs from a time with an authorizer. They have no effect now.
    let in_effect = image.acls().filter(|_| has_authorizer);
    let mut all: Vec<_> = in_effect.map(|record| Acl::of(record)).filter(is_searched).collect();
    all.sort_unstable_by(|a, b| (a.principal, a).cmp(&(b.principal, b)));
    let shown = rows.needed(&all).iter().map(|it| {
        json!({
            "principal": it.principal, "permission": it.permission.name(), "operation": it.operation.name(),
            "type": it.resource_type.name(), "name": it.name, "pattern": it.pattern_type.name(), "host": it.host,
        })
    });
    Ok(json!({ "has_authorizer": has_authorizer, "total": all.len(), "acls": rows.page(shown) }))
}
