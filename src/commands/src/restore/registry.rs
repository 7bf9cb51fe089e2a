//! Reads from the target's schema registry, and compares its schemas with those of the copy.

use super::backup::Schema;
use super::error::Result;
use crate::copy::is_same_text;
use ottla_client::{Error, Properties};
use ottla_kafka_tools::console::schemas::registry::{self, in_context_of};
use ottla_security::http::Method;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) const CONCURRENT_REQUESTS: usize = 16;
pub(super) const DELETED: (&str, &str) = ("deleted", "true");

pub(super) struct Registry<'a> {
    pub client: registry::Registry,
    /// The schemas of the copy, to which an index refers.
    pub schemas: &'a [Schema],
}

impl<'a> Registry<'a> {
    pub(super) fn at(url: &str, properties: &Properties, schemas: &'a [Schema]) -> Result<Registry<'a>> {
        let client = registry::Registry::at(url, ottla_client::settings::resolved(properties)?);
        let client = client.map_err(|why| Error::kafka(format!("Cannot use --schema-registry: {}", why.message)))?;
        Ok(Registry { client, schemas })
    }

    /// Returns null if the registry has no such item.
    pub(super) async fn get(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value> {
        match self.client.get(path, query).await {
            Ok(response) => Ok(response),
            Err(failure) if failure.is_schema_error => Ok(Value::Null),
            Err(failure) => {
                let (what, why) = (path.join("/"), failure.thrown.message);
                Err(Error::kafka(format!("Cannot read /{what} from the schema registry: {why}")).into())
            }
        }
    }

    /// Returns what a deserializer gets for the id of a schema.
    pub(super) async fn get_by_id(&self, index: usize) -> Result<Value> {
        self.get_of_id(index, &[], &[]).await
    }

    /// Whether the id is taken in the schema's own context. A request for it may also search the others.
    pub(super) async fn is_id_taken(&self, index: usize) -> Result<bool> {
        let (places, own) = (self.get_of_id(index, &["versions"], &[DELETED]).await?, &self.schemas[index].subject);
        let subjects = Vec::from_iter(places.as_array().into_iter().flatten().filter_map(|it| it["subject"].as_str()));
        Ok(subjects.is_empty() || subjects.iter().any(|it| in_context_of(it, "") == in_context_of(own, "")))
    }

    async fn get_of_id(&self, index: usize, aspect: &[&str], query: &[(&str, &str)]) -> Result<Value> {
        let (id, context) = (self.schemas[index].id.to_string(), in_context_of(&self.schemas[index].subject, ""));
        let scope = (!context.is_empty()).then_some(("subject", context.as_str()));
        self.get(&[&["schemas", "ids", &id], aspect].concat(), &[query, scope.as_slice()].concat()).await
    }

    /// Formats a schema for a lookup or a registration.
    pub(super) fn body(&self, index: usize) -> Value {
        let Schema { schema_type, text, references, metadata, rule_set, .. } = &self.schemas[index];
        let references = references.iter().map(|(name, target)| {
            let Schema { subject, version, .. } = &self.schemas[*target];
            json!({ "name": name, "subject": subject, "version": version })
        });
        let mut body = json!({ "schemaType": schema_type, "schema": text, "references": Vec::from_iter(references) });
        for (name, value) in [("metadata", metadata), ("ruleSet", rule_set)] {
            if let Some(value) = value {
                body[name] = value.clone();
            }
        }
        body
    }

    /// A registry may store an imported schema in its own layout, and then only its lookup can tell that it is the same.
    async fn is_looked_up(&self, index: usize, found: &Value) -> bool {
        let (Schema { subject, id, .. }, body) = (&self.schemas[index], self.body(index));
        let looked_up = self.client.call(Method::POST, &["subjects", subject], &[DELETED], Some(&body)).await;
        looked_up.is_ok_and(|it| it["id"] == *id && it["schema"] == found["schema"])
    }

    /// Compares a schema and its references with the registry's. A reference may have another subject and version there.
    pub(super) async fn is_same(&self, index: usize, found: Value) -> Result<bool> {
        let all = self.schemas;
        let (mut pending, mut seen) = (vec![(index, all[index].subject.clone(), found)], BTreeSet::new());
        while let Some((index, parent, found)) = pending.pop() {
            let references = found["references"].as_array().map_or(&[][..], Vec::as_slice);
            let has_text = has_same_text(&all[index], &found) || self.is_looked_up(index, &found).await;
            if !has_text || references.len() != all[index].references.len() {
                return Ok(false);
            }
            for (name, target) in &all[index].references {
                let reference = references.iter().find(|it| it["name"] == name.as_str());
                let Some((subject, version)) =
                    reference.and_then(|it| it["subject"].as_str().zip(it["version"].as_i64()))
                else {
                    return Ok(false);
                };
                let subject = in_context_of(&parent, subject);
                if seen.insert((*target, subject.clone(), version)) {
                    let found = self.get(&["subjects", &subject, "versions", &version.to_string()], &[DELETED]).await?;
                    pending.push((*target, subject, found));
                }
            }
        }
        Ok(true)
    }
}

pub(super) fn has_same_text(schema: &Schema, found: &Value) -> bool {
    // Registries spell a rule set differently, but without one a deserializer would not decrypt or migrate.
    found["schema"].as_str().is_some_and(|text| is_same_text(&schema.text, text))
        && (schema.rule_set.is_none() || !found["ruleSet"].is_null())
        && found["schemaType"].as_str().unwrap_or("AVRO") == schema.schema_type
}
