//! Checks that the schema ids in the records mean the same in the target's registry. It only reads.

use super::backup::Schema;
use super::error::{Result, SchemaError};
use super::options::{Allow, Options};
use super::target::Target;
use ottla_client::{Error, Properties};
use ottla_kafka_tools::console::schemas::registry::{Registry, in_context_of};
use ottla_record::schema_id::{SchemaId, Side};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) async fn check(
    options: &Options,
    properties: &Properties,
    all: &[Schema],
    targets: &[Target],
) -> Result<()> {
    let must_check = !options.allow.contains(&Allow::UncheckedSchemas);
    let mut used = BTreeSet::new();
    for Target { topic, summary, .. } in targets {
        let name = topic.name.clone();
        if must_check && summary.without_schema > 0 {
            return Err(SchemaError::NotCopied { topic: name, records: summary.without_schema }.into());
        }
        if must_check && options.schema_registry.is_none() && !summary.schema_ids.is_empty() {
            return Err(SchemaError::NoRegistry { topic: name }.into());
        }
        used.extend(summary.schema_ids.iter().filter_map(|&(side, id)| Some((id, meant(all, &name, side, id)?))));
    }
    let Some(url) = &options.schema_registry else { return Ok(()) };
    let registry = Registry::at(url, ottla_client::settings::resolved(properties)?);
    let registry = registry.map_err(|why| Error::kafka(format!("Cannot use --schema-registry: {}", why.message)))?;
    for (id, index) in used {
        let subject = all[index].subject.clone();
        let (text, context) = (id.to_string(), in_context_of(&subject, ""));
        let scope = (!context.is_empty()).then_some(("subject", context.as_str()));
        let found = match id {
            SchemaId::Number(_) => get(&registry, &["schemas", "ids", &text], scope.as_slice()).await?,
            SchemaId::Guid(_) => get(&registry, &["schemas", "guids", &text], &[]).await?,
        };
        if found.is_null() {
            return Err(SchemaError::Missing { id: text, subject }.into());
        } else if !is_same(&registry, all, index, found).await? {
            return Err(SchemaError::Differs { id: text, subject }.into());
        }
    }
    Ok(())
}

/// Returns the schema that an id names in a topic. Each context has its own ids, so the topic's subject is preferred,
/// and then the default context.
fn meant(all: &[Schema], topic: &str, side: Side, id: SchemaId) -> Option<usize> {
    let has_id = |it: &Schema| id == SchemaId::Number(it.id) || Some(id) == it.guid.map(SchemaId::Guid);
    let rank = |Schema { subject, .. }: &Schema| {
        (*subject != in_context_of(subject, &side.subject(topic)), !in_context_of(subject, "").is_empty())
    };
    (0..all.len()).filter(|index| has_id(&all[*index])).min_by_key(|index| rank(&all[*index]))
}

/// Compares a schema and its references with the registry's. A reference may have another subject and version there.
async fn is_same(registry: &Registry, all: &[Schema], index: usize, found: Value) -> Result<bool> {
    let (mut pending, mut seen) = (vec![(index, all[index].subject.clone(), found)], BTreeSet::new());
    while let Some((index, parent, found)) = pending.pop() {
        let references = found["references"].as_array().map_or(&[][..], Vec::as_slice);
        if !has_same_text(&all[index], &found) || references.len() != all[index].references.len() {
            return Ok(false);
        }
        for (name, target) in &all[index].references {
            let reference = references.iter().find(|it| it["name"] == name.as_str());
            let Some((subject, version)) = reference.and_then(|it| it["subject"].as_str().zip(it["version"].as_i64()))
            else {
                return Ok(false);
            };
            let subject = in_context_of(&parent, subject);
            if seen.insert((*target, subject.clone(), version)) {
                let path = ["subjects", &subject, "versions", &version.to_string()];
                let found = get(registry, &path, &[("deleted", "true")]).await?;
                pending.push((*target, subject, found));
            }
        }
    }
    Ok(true)
}

/// Registries differ in white space, and in the order of JSON's keys.
pub(super) fn has_same_text(schema: &Schema, found: &Value) -> bool {
    let Some(text) = found["schema"].as_str() else { return false };
    let is_equal = match (serde_json::from_str::<Value>(&schema.text), serde_json::from_str::<Value>(text)) {
        (Ok(own), Ok(other)) => own == other,
        _ => schema.text.split_whitespace().eq(text.split_whitespace()),
    };
    is_equal && found["schemaType"].as_str().unwrap_or("AVRO") == schema.schema_type
}

/// Returns null if the registry has no such item.
async fn get(registry: &Registry, path: &[&str], query: &[(&str, &str)]) -> Result<Value> {
    match registry.get(path, query).await {
        Ok(response) => Ok(response),
        Err(failure) if failure.is_schema_error => Ok(Value::Null),
        Err(failure) => {
            let (what, why) = (path.join("/"), failure.thrown.message);
            Err(Error::kafka(format!("Cannot read /{what} from the schema registry: {why}")).into())
        }
    }
}
