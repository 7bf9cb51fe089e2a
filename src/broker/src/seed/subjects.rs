//! Handles the changes to a subject's declaration that add no schema: another compatibility level is applied, and a
//! return to an older version is rejected. While the declaration stays the same, so does whatever clients have changed.

use super::calls;
use super::failure::Failure;
use super::notes::{self, Noted, SubjectNote};
use super::register::{ask, rejected};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::Schema;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

/// All `schemas` must be registered. `ids` and `checksums` have an entry for each of them.
pub(super) async fn update(
    node: &Arc<Node>,
    schemas: &[Schema],
    ids: &[i32],
    checksums: &[u32],
) -> Result<(), Failure> {
    let mut subjects = BTreeMap::<&str, (&Schema, SubjectNote, Option<i32>)>::new();
    for ((schema, id), checksum) in schemas.iter().zip(ids).zip(checksums) {
        let (last, declared, latest_id) =
            subjects.entry(&schema.subject).or_insert((schema, SubjectNote::default(), None));
        *last = schema;
        declared.compatibility = schema.compatibility.clone().or(declared.compatibility.take());
        if schema.import.is_none_or(|import| !import.is_deleted) {
            (declared.latest, *latest_id) = (Some(*checksum), Some(*id));
        }
    }
    let image = node.metadata.image_full();
    let mut changed = Vec::new();
    for (subject, (schema, declared, latest_id)) in subjects {
        let noted = SubjectNote::stored(&image, subject);
        if noted.as_ref() == Some(&declared) {
            continue;
        }
        if noted.as_ref().is_some_and(|noted| noted.latest != declared.latest) {
            check_latest(node, schema, latest_id).await?;
        }
        let noted_level = noted.and_then(|noted| noted.compatibility);
        if noted_level != declared.compatibility {
            change_level(node, schema, noted_level.as_deref(), declared.compatibility.as_deref()).await?;
        }
        changed.push(declared.to_note(subject));
    }
    notes::store(node, changed).await
}

async fn check_latest(node: &Arc<Node>, schema: &Schema, id: Option<i32>) -> Result<(), Failure> {
    let Schema { place, subject, .. } = schema;
    let latest = ask(node, schema, &calls::read_latest(subject)).await?.json();
    if latest["id"] == json!(id) {
        return Ok(());
    }
    Err(Failure::Rejected(format!(
        "{place}: the subject {subject} exists already, and its latest version, {}, is not the last declared one. To \
         apply the declaration, use an empty data directory or --ephemeral, or start without it and delete that \
         version. To keep the version, declare it last.",
        latest["version"]
    )))
}

async fn change_level(node: &Arc<Node>, schema: &Schema, old: Option<&str>, new: Option<&str>) -> Result<(), Failure> {
    let settings = ask(node, schema, &calls::read_settings(&schema.subject)).await?.json();
    let call = match new {
        Some(level) if settings["compatibilityLevel"] != level => calls::set_level(&schema.subject, level),
        // The request removes all settings of the subject, so it must have none but the seed's.
        None if settings == json!({ "compatibilityLevel": old }) => calls::delete_settings(&schema.subject),
        _ => return Ok(()),
    };
    let reply = ask(node, schema, &call).await?;
    if reply.status == 200 { Ok(()) } else { Err(rejected(schema, &reply)) }
}
