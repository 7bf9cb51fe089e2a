//! Builds the registry requests for a declared schema, both for a dry run and for the cluster's registry.

use ottla_registry::call::{Call, Reply};
use ottla_registry::machine::Registry;
use ottla_registry::request::{NORMALIZE_FIELD, SEED_METHOD};
use ottla_seed_files::error::{LoadError, SchemaError};
use ottla_server::testing::state::seeds::Schema;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

/// The id and version that a registry has assigned to a schema.
#[derive(Clone, Debug)]
pub(super) struct Registered {
    pub subject: String,
    pub id: i32,
    pub version: i32,
}

impl Registered {
    /// Reads the reply to a registration or a look-up.
    pub(super) fn of(schema: &Schema, reply: &Reply) -> Option<Registered> {
        let response = reply.json();
        let number = |field: &str| i32::try_from(response[field].as_i64()?).ok();
        Some(Registered { subject: schema.subject.clone(), id: number("id")?, version: number("version")? })
    }

    /// Builds the request for the schema and its transitive references.
    pub(super) fn read(&self) -> Call {
        Call::get(format!("/schemas/ids/{}?subject={}&withReferenced=true", self.id, encoded(&self.subject)))
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    LookUp,
    CheckCompatibility,
    Register,
}

/// Builds a request that carries the schema. `earlier` holds the schemas that are declared before it. Returns `None` if
/// a referenced schema is not registered.
pub(crate) fn submit(
    purpose: Purpose,
    schema: &Schema,
    normalizes: bool,
    earlier: &[Option<Registered>],
) -> Option<Call> {
    let references = schema.references.iter().map(|(name, index)| {
        let target = earlier.get(*index)?.as_ref()?;
        Some(json!({ "name": name, "subject": target.subject, "version": target.version }))
    });
    let references = references.collect::<Option<Value>>()?;
    let subject = encoded(&schema.subject);
    let mut body = json!({
        "schemaType": schema.schema_type,
        "schema": schema.text,
        "references": references,
        "metadata": schema.metadata,
        "ruleSet": schema.rule_set,
    });
    body[NORMALIZE_FIELD] = normalizes.into();
    if let Some(import) = schema.import {
        body["id"] = import.id.into();
        body["version"] = import.version.into();
        body["guid"] = import.guid.map(|guid| guid.to_string()).into();
        body["deleted"] = import.is_deleted.into();
        body["dryRun"] = (!matches!(purpose, Purpose::Register)).into();
        let target = format!("/subjects/{subject}/versions");
        return Some(Call { method: SEED_METHOD.to_owned(), target, body: body.to_string().into() });
    }
    let target = match purpose {
        Purpose::LookUp => format!("/subjects/{subject}"),
        Purpose::CheckCompatibility => format!("/compatibility/subjects/{subject}/versions?verbose=true"),
        Purpose::Register => format!("/subjects/{subject}/versions"),
    };
    Some(Call { method: "POST".to_owned(), target, body: body.to_string().into() })
}

/// Builds the request that sets the subject's compatibility level, or returns `None` if none is declared.
pub(crate) fn set_compatibility(schema: &Schema) -> Option<Call> {
    Some(set_level(&schema.subject, schema.compatibility.as_ref()?))
}

pub(crate) fn set_level(subject: &str, level: &str) -> Call {
    let body = json!({ "compatibility": level });
    Call { method: "PUT".to_owned(), body: body.to_string().into(), ..read_settings(subject) }
}

pub(crate) fn read_settings(subject: &str) -> Call {
    Call::get(format!("/config/{}", encoded(subject)))
}

pub(crate) fn delete_settings(subject: &str) -> Call {
    Call { method: "DELETE".to_owned(), ..read_settings(subject) }
}

pub(crate) fn read_latest(subject: &str) -> Call {
    Call::get(format!("/subjects/{}/versions/latest", encoded(subject)))
}

/// Performs a dry run: sets the compatibility level and registers the schema in an in-memory registry. The error is the
/// registry's rejection.
pub(crate) fn rehearse(
    registry: &mut Registry,
    schema: &Schema,
    normalizes: bool,
    earlier: &[Option<Registered>],
) -> Result<Option<Registered>, Reply> {
    let mut registered = None;
    for call in set_compatibility(schema).into_iter().chain(submit(Purpose::Register, schema, normalizes, earlier)) {
        let reply = registry.rehearse(&call);
        if reply.status != 200 {
            return Err(reply);
        }
        registered = Registered::of(schema, &reply);
    }
    Ok(registered)
}

/// Converts an error response of the registry.
pub(super) fn rejection(schema: &Schema, reply: &Reply, assumed_type: Option<&'static str>) -> LoadError {
    let reason = reply.json()["message"].as_str().unwrap_or("the registry gave no reason").to_owned();
    LoadError::at(&schema.place, SchemaError::Rejected { subject: schema.subject.clone(), reason, assumed_type })
}

fn encoded(subject: &str) -> String {
    utf8_percent_encode(subject, NON_ALPHANUMERIC).to_string()
}
