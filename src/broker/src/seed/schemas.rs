//! Reads the schemas of a seed, and rehearses their registration in a registry of its own. So the rules are the
//! registry's, and nothing is written before all of them are met.

use super::calls::{self, Registered};
use super::text;
use super::yaml::{Fields, Value, hint};
use crate::node::declared::Schema;
use ottla_registry::machine::{Registry, RegistryConfig};
use ottla_registry::parsed::Parsed;
use ottla_registry::settings::CompatibilityLevel;
use std::path::Path;

const FIELDS: [&str; 6] = ["subject", "schema", "file", "type", "references", "compatibility"];
const TYPES: [&str; 3] = ["AVRO", "PROTOBUF", "JSON"];

#[derive(Debug)]
pub struct Schemas {
    pub declared: Vec<Schema>,
    registered: Vec<Option<Registered>>,
    registry: Registry,
}

/// The schema of a topic's keys, or of its values.
#[derive(Debug)]
pub struct Encoder {
    /// An index into [`Schemas::declared`].
    pub index: usize,
    pub subject: String,
    parsed: Parsed,
    message: Option<String>,
}

impl Schemas {
    pub fn new(default_level: CompatibilityLevel) -> Schemas {
        let registry = Registry::new(RegistryConfig { default_level, ..RegistryConfig::default() });
        Schemas { declared: Vec::new(), registered: Vec::new(), registry }
    }

    /// `dir` is the seed's directory.
    pub fn add(&mut self, value: &Value, dir: &Path) -> Result<(), String> {
        let fields = value.fields("a schema", &FIELDS)?;
        let subject = fields.required("subject")?.text("subject")?.to_owned();
        let (text, extension) = match (fields.get("schema"), fields.get("file")) {
            (Some(schema), None) => (schema.scalar().map_or_else(|| schema.json(), |it| Ok(it.to_owned()))?, None),
            (None, Some(path)) => {
                let file = text::read(&dir.join(path.text("file")?), Some(&path.place))?;
                (file.text, Some(file.extension))
            }
            _ => return Err(fields.place.says("a schema needs either the field schema or the field file")),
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
        let references = fields.items("references")?.iter().map(|it| self.reference(it)).collect::<Result<_, _>>()?;
        let compatibility = fields.get("compatibility").map(level).transpose()?;
        let place = fields.place.to_string();
        let schema = Schema { subject, place, schema_type: schema_type.to_owned(), text, references, compatibility };
        let registered = calls::rehearse(&mut self.registry, &schema, &self.registered).map_err(|reply| {
            let guess = format!(" (without the field type, it is taken for {schema_type})");
            let is_guessed = fields.get("type").is_none() && reply.status == 422;
            calls::refusal(&schema, &reply) + if is_guessed { &guess } else { "" }
        })?;
        self.registered.push(registered);
        self.declared.push(schema);
        Ok(())
    }

    fn reference(&self, value: &Value) -> Result<(String, usize), String> {
        let fields = value.fields("a reference", &["name", "subject", "version"])?;
        let name = fields.required("name")?.text("name")?.to_owned();
        let subject = fields.required("subject")?.text("subject")?;
        let version = fields.get("version").map(|it| it.number("version", 1, i32::MAX)).transpose()?;
        let index = self.find(subject, version).ok_or_else(|| {
            let version = version.map(|version| format!("version {version} of ")).unwrap_or_default();
            fields.place.says(format_args!("{version}the subject {subject:?} must stand further up in the seed"))
        })?;
        Ok((name, index))
    }

    /// Without a version, finds the subject's last schema.
    fn find(&self, subject: &str, version: Option<i32>) -> Option<usize> {
        let is_meant = |it: &Registered| it.subject == subject && version.is_none_or(|version| version == it.version);
        self.registered.iter().rposition(|it| it.as_ref().is_some_and(is_meant))
    }

    /// Returns the schema of a topic's `side`, which is `key` or `value`, if it has one.
    pub fn encoder(&mut self, topic: &str, fields: Fields<'_>, side: &str) -> Result<Option<Encoder>, String> {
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
            return Err(needing.place.says(format_args!("the seed has no schema for the subject {subject:?}{hint}")));
        };
        let answer = self.registry.rehearse(&registered.read()).json();
        let parsed = Parsed::of_answer(&answer).map_err(|why| format!("{}: {why}", self.declared[index].place))?;
        let message = match (message, &parsed) {
            (None, _) => None,
            (Some(given), Parsed::Protobuf(schema)) => {
                let name = given.text(&message_field)?;
                schema.message_name(Some(name)).map_err(|why| given.place.says(why))?;
                Some(name.to_owned())
            }
            (Some(given), _) => return Err(given.place.says(format_args!("{message_field} needs a Protobuf schema"))),
        };
        Ok(Some(Encoder { index, subject, parsed, message }))
    }
}

fn level(value: &Value) -> Result<String, String> {
    let text = value.text("compatibility")?.to_uppercase();
    CompatibilityLevel::parse(&text)
        .map_err(|allowed| value.place.says(format_args!("compatibility is {text:?}: {allowed}")))?;
    Ok(text)
}

impl Encoder {
    /// Returns the bytes after the schema id, or `None` for Avro's null.
    pub fn encode(&self, json: &str) -> Result<Option<Vec<u8>>, String> {
        self.parsed.encode_readable(self.message.as_deref(), json).map_err(|why| why.to_string())
    }
}
