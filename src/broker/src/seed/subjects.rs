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
    let image = node.metadata.image_full();
    let mut changed = Vec::new();
    for (subject, Declaration { last_schema: schema, note: declared, latest_id }) in
        declarations(schemas, ids, checksums)
    {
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

/// What all the schemas of one subject declare together.
struct Declaration<'a> {
    /// An error message names its place in the seed.
    last_schema: &'a Schema,
    /// The compatibility level, and the checksum of the last version that is not deleted.
    note: SubjectNote,
    /// The schema id of that version.
    latest_id: Option<i32>,
}

fn declarations<'a>(schemas: &'a [Schema], ids: &[i32], checksums: &[u32]) -> BTreeMap<&'a str, Declaration<'a>> {
    let mut subjects = BTreeMap::new();
    for ((schema, id), checksum) in schemas.iter().zip(ids).zip(checksums) {
        let empty = Declaration { last_schema: schema, note: SubjectNote::default(), latest_id: None };
        let declaration = subjects.entry(&*schema.subject).or_insert(empty);
        declaration.last_schema = schema;
        if schema.compatibility.is_some() {
            declaration.note.compatibility.clone_from(&schema.compatibility);
        }
        if schema.import.is_none_or(|import| !import.is_deleted) {
            declaration.note.latest = Some(*checksum);
            declaration.latest_id = Some(*id);
        }
    }
    subjects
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
