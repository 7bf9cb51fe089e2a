//! Reads the schemas of a seed, and registers them in a temporary in-memory registry. This dry run applies the
//! registry's own rules before anything is written.

use super::calls::{self, Registered};
use ottla_registry::call::Reply;
use ottla_registry::errors::Code;
use ottla_registry::machine::{Registry, RegistryConfig};
use ottla_registry::names;
use ottla_registry::parsed::Parsed;
use ottla_registry::settings::CompatibilityLevel;
use ottla_seed_files::error::{LoadError, SchemaError};
use ottla_seed_files::fields::{OF_REFERENCE, OF_SCHEMA};
use ottla_seed_files::records::Encoder;
use ottla_seed_files::text;
use ottla_seed_files::yaml::{Fields, Value, hint};
use ottla_server::testing::state::seeds::{Import, Schema};
use std::collections::BTreeSet;
use std::path::Path;

const TYPES: [&str; 3] = ["AVRO", "PROTOBUF", "JSON"];

#[derive(Debug)]
pub(super) struct Schemas {
    pub declared: Vec<Schema>,
    /// The indexes of the declared schemas with `normalize: true`.
    pub normalized: BTreeSet<usize>,
    registered: Vec<Option<Registered>>,
    registry: Registry,
}

impl Schemas {
    pub(super) fn new(default_level: CompatibilityLevel) -> Schemas {
        let registry = Registry::new(RegistryConfig { default_level, ..RegistryConfig::default() });
        Schemas { declared: Vec::new(), normalized: BTreeSet::new(), registered: Vec::new(), registry }
    }

    /// Parses and validates a schema declaration. File names are relative to `dir`, the seed's directory.
    pub(super) fn add(&mut self, value: &Value, dir: &Path) -> Result<(), LoadError> {
        let fields = value.fields("a schema", &OF_SCHEMA)?;
        let subject = fields.required("subject")?.text("subject")?.to_owned();
        let (text, extension) = match (fields.get("schema"), fields.get("file")) {
            (Some(schema), None) => (schema.scalar().map_or_else(|| schema.json(), |it| Ok(it.to_owned()))?, None),
            (None, Some(path)) => {
                let file = text::read(&dir.join(path.text("file")?), Some(&path.place))?;
                (file.text, Some(file.extension))
            }
            _ => return Err(fields.place.error(SchemaError::NotOneSource)),
        };
        let schema_type = match (fields.get("type"), extension.as_deref()) {
            (Some(given), _) => {
                let known =
                    TYPES.into_iter().find(|known| given.scalar().is_some_and(|it| it.eq_ignore_ascii_case(known)));
                known.ok_or_else(|| given.invalid("type", "AVRO, PROTOBUF or JSON"))?
            }
            (None, Some("proto")) => "PROTOBUF",
            (None, Some("json")) => "JSON",
            (None, _) => "AVRO",
        };
        let references =
            fields.items("references")?.iter().map(|it| self.reference(&subject, it)).collect::<Result<_, _>>()?;
        let compatibility = fields.get("compatibility").map(level).transpose()?;
        let place = fields.place.to_string();
        let schema = Schema {
            subject,
            place,
            schema_type: schema_type.to_owned(),
            text,
            references,
            compatibility,
            metadata: fields.object("metadata")?.map(Into::into),
            rule_set: fields.object("rule_set")?.map(Into::into),
            import: import(fields)?,
        };
        let normalizes = fields.flag("normalize")?;
        let registered =
            calls::rehearse(&mut self.registry, &schema, normalizes, &self.registered).map_err(|reply| {
                let is_guessed = fields.get("type").is_none() && reply.status == 422 && !is_conflict(&reply);
                calls::rejection(&schema, &reply, is_guessed.then_some(schema_type))
            })?;
        self.normalized.extend(normalizes.then_some(self.declared.len()));
        self.registered.push(registered);
        self.declared.push(schema);
        Ok(())
    }

    fn reference(&self, referrer: &str, value: &Value) -> Result<(String, usize), LoadError> {
        let fields = value.fields("a reference", &OF_REFERENCE)?;
        let name = fields.required("name")?.text("name")?.to_owned();
        let subject = fields.required("subject")?.text("subject")?;
        let version = fields.get("version").map(|it| it.number("version", 1, i32::MAX)).transpose()?;
        let in_context = self.find(&names::within(names::context_of(referrer), subject), version);
        let index = in_context.or_else(|| self.find(subject, version)).ok_or_else(|| {
            fields.place.error(SchemaError::UnresolvedReference { subject: subject.to_owned(), version })
        })?;
        Ok((name, index))
    }

    /// Returns the index of a subject's version among the declared schemas. Without a version, it finds the last one
    /// that is not deleted.
    fn find(&self, subject: &str, version: Option<i32>) -> Option<usize> {
        self.declared.iter().zip(&self.registered).rposition(|(schema, registered)| {
            let is_live = schema.import.is_none_or(|import| !import.is_deleted);
            let is_version = |it: &Registered| version.map_or(is_live, |version| version == it.version);
            registered.as_ref().is_some_and(|it| it.subject == subject && is_version(it))
        })
    }

    /// Returns the schema of a topic's `side`, which is `key` or `value`, if it has one.
    pub(super) fn encoder(
        &mut self,
        topic: &str,
        fields: Fields<'_>,
        side: &str,
    ) -> Result<Option<Encoder>, LoadError> {
        if fields.flag("raw")? {
            let names = ["key_subject", "value_subject", "key_message", "value_message"];
            return fields.reject(&names, "a topic without `raw: true`").map(|()| None);
        }
        let (subject_field, message_field) = (format!("{side}_subject"), format!("{side}_message"));
        let named = fields.get(&subject_field);
        let subject = match named {
            Some(named) => named.text(&subject_field)?.to_owned(),
            None => format!("{topic}-{side}"),
        };
        let message = fields.get(&message_field);
        let found = self.find(&subject, None).and_then(|index| Some((index, self.registered[index].as_ref()?)));
        let Some((index, registered)) = found else {
            let Some(needing) = named.or(message) else { return Ok(None) };
            let hint = hint(&subject, self.declared.iter().map(|it| &*it.subject));
            return Err(needing.place.error(SchemaError::UnknownSubject { subject, hint }));
        };
        let response = self.registry.rehearse(&registered.read()).json();
        let parsed = Parsed::of_response(&response)
            .map_err(|why| LoadError::at(&self.declared[index].place, SchemaError::Unparsable(why)))?;
        let message = match (message, &parsed) {
            (None, _) => None,
            (Some(given), Parsed::Protobuf(schema)) => {
                let name = given.text(&message_field)?;
                schema.message_name(Some(name)).map_err(|why| given.place.error(SchemaError::UnknownMessage(why)))?;
                Some(name.to_owned())
            }
            (Some(given), _) => return Err(given.place.error(SchemaError::NotProtobuf { field: message_field })),
        };
        let encode = Box::new(move |json: &str| parsed.encode_readable(message.as_deref(), json));
        Ok(Some(Encoder { index, subject, encode }))
    }
}

/// Whether the registry has rejected a schema's id or version, and not its text.
fn is_conflict(reply: &Reply) -> bool {
    [Code::NotPermitted, Code::IdDoesNotMatch].into_iter().any(|code| reply.json()["error_code"] == code as u32)
}

fn import(fields: Fields<'_>) -> Result<Option<Import>, LoadError> {
    let Some(id) = fields.get("id") else {
        return fields.reject(&["version", "guid", "deleted"], "the field id").map(|()| None);
    };
    let guid = |value: &Value| value.text("guid")?.parse().map_err(|_| value.invalid("guid", "a UUID"));
    Ok(Some(Import {
        id: id.number("id", 1, i32::MAX)?,
        version: fields.get("version").map(|it| it.number("version", 1, i32::MAX)).transpose()?,
        guid: fields.get("guid").map(guid).transpose()?,
        is_deleted: fields.flag("deleted")?,
    }))
}

fn level(value: &Value) -> Result<String, LoadError> {
    let text = value.text("compatibility")?.to_uppercase();
    CompatibilityLevel::parse(&text)
        .map_err(|allowed| value.place.error(SchemaError::InvalidLevel { text: text.clone(), allowed }))?;
    Ok(text)
}
