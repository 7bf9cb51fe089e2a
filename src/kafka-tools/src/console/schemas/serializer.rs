//! Serializes JSON keys and values in Confluent's wire format: a zero byte, a four-byte schema id, and the encoded
//! data.
//!
//! A schema is registered with the first valid record, so a run without records changes nothing.

use ottla_client::Properties;
use ottla_schema::{Invalid, json};
use serde_json::{Map, Value};

use super::registry::{Registry, RegistryError};
use super::settings::{Settings, SubjectStrategy};
use super::{Part, Schema, SchemaType, config_error, serialization_error};
use crate::console::is_true;
use crate::failure::Exception;
use crate::{jdk, properties};

type Bytes = Option<Vec<u8>>;

pub(in crate::console) struct Serializers {
    registry: Registry,
    key: KeySerializer,
    value: Serializer,
}

enum KeySerializer {
    Plain(fn(&str) -> Result<Vec<u8>, Exception>),
    BySchema(Box<Serializer>),
}

impl Serializers {
    pub(crate) async fn new(schema_type: SchemaType, properties: &Properties) -> Result<Serializers, Exception> {
        let settings = Settings::new(properties)?;
        let registry = Registry::new(settings)?;
        let value = Serializer::new(schema_type, Part::Value, settings, &registry).await?;
        let has_keys = settings.get("parse.key").is_some_and(is_true);
        let key = if has_keys && settings.get("key.serializer").is_none() {
            KeySerializer::BySchema(Box::new(Serializer::new(schema_type, Part::Key, settings, &registry).await?))
        } else {
            plain_key(settings)?
        };
        Ok(Serializers { registry, key, value })
    }

    pub(crate) async fn serialize(
        &mut self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<[Bytes; 2], Exception> {
        let key = match (key.map(String::from_utf8_lossy), &mut self.key) {
            (Some(text), KeySerializer::Plain(serialize)) => Some(serialize(&text)?),
            (Some(text), KeySerializer::BySchema(serializer)) => serializer.serialize(&self.registry, &text).await?,
            (None, _) => None,
        };
        let value = match value.map(String::from_utf8_lossy) {
            Some(text) => self.value.serialize(&self.registry, &text).await?,
            None => None,
        };
        Ok([key, value])
    }
}

fn plain_key(settings: Settings<'_>) -> Result<KeySerializer, Exception> {
    const PACKAGE: &str = "org.apache.kafka.common.serialization.";
    let is_utf8 = |encoding: &str| encoding.replace('-', "").eq_ignore_ascii_case("utf8");
    let is_encoding = |key: &&String| key.starts_with("key.serializer.") && key.ends_with(".encoding");
    if let Some(key) = settings.0.keys().filter(is_encoding).find(|key| !settings.get(key).is_none_or(is_utf8)) {
        return Err(settings.invalid(key, "only UTF-8 is implemented"));
    }
    Ok(KeySerializer::Plain(match settings.get("key.serializer").map(|class| class.strip_prefix(PACKAGE)) {
        None | Some(Some("StringSerializer")) => |text| Ok(text.into()),
        Some(Some("ShortSerializer")) => |text| Ok(jdk::number::<i16>(text)?.to_be_bytes().into()),
        Some(Some("IntegerSerializer")) => |text| Ok(jdk::number::<i32>(text)?.to_be_bytes().into()),
        Some(Some("LongSerializer")) => |text| Ok(jdk::number::<i64>(text)?.to_be_bytes().into()),
        _ => {
            let known = format!(
                "it must be {PACKAGE}StringSerializer, ShortSerializer, IntegerSerializer or LongSerializer; a key \
                 with a schema needs none"
            );
            return Err(settings.invalid("key.serializer", &known));
        }
    }))
}

struct Serializer {
    schema_type: SchemaType,
    schema: Schema,
    /// The name of the Protobuf message.
    message: Option<String>,
    /// Whether records are validated against a JSON Schema.
    validates: bool,
    subject: String,
    id: Id,
}

enum Id {
    Known(i32),
    /// The id must still be requested. `entry` is the request body.
    Unknown {
        entry: Value,
        registers: bool,
        normalizes: bool,
    },
}

impl Serializer {
    async fn new(
        schema_type: SchemaType,
        part: Part,
        settings: Settings<'_>,
        registry: &Registry,
    ) -> Result<Serializer, Exception> {
        let registers = settings.flag("auto.register", settings.flag("auto.register.schemas", true)?)?;
        let given = match given_entry(schema_type, part, settings, registry).await? {
            Some(entry) => Some((registry.parse(schema_type, &entry, "").await.map_err(|it| it.thrown)?, entry)),
            None => None,
        };
        let message = match (&given, settings.get(&format!("{part}.schema.full.name"))) {
            (Some((Schema::Protobuf(schema), _)), name) => {
                Some(schema.message_name(name).map_err(|why| schema_type.rejection(why))?.to_owned())
            }
            (_, name) => name.map(str::to_owned),
        };
        let subject = subject(part, settings, given.as_ref().map(|(schema, _)| schema), message.as_deref())?;
        // As in Java, auto-registration takes precedence over the properties that select a registered schema.
        let chosen = if registers { None } else { Chosen::of(schema_type, settings, registry, &subject).await? };
        let (schema, id) = match (chosen, given) {
            (Some(chosen), given) => {
                given.map_or(Ok(()), |(given, _)| chosen.check_reads(&given, settings))?;
                (chosen.schema, Id::Known(chosen.id))
            }
            (None, Some((schema, entry))) => {
                let normalizes = settings.flag("normalize.schemas", false)?;
                let schema = if normalizes { normalized(schema, &entry, registry).await? } else { schema };
                (schema, Id::Unknown { entry, registers, normalizes })
            }
            (None, None) => return Err(no_schema(part)),
        };
        let validates = settings.flag("json.fail.invalid.schema", true)?;
        Ok(Serializer { schema_type, schema, message, validates, subject, id })
    }

    async fn serialize(&mut self, registry: &Registry, text: &str) -> Result<Bytes, Exception> {
        // Java reads one value and ignores the rest, so it accepts lines copied from an array with their trailing
        // comma.
        let json = text.trim_end().strip_suffix(',').unwrap_or(text);
        let encoded = match &self.schema {
            Schema::Avro(schema) => schema.encode(json),
            Schema::Protobuf(schema) => schema.encode(self.message.as_deref(), json).map(Some),
            Schema::Json(schema) if self.validates => schema.encode_as_given(json).map(|text| Some(text.into())),
            Schema::Json(_) => json::compact(json).map(|text| Some(text.into())),
        };
        let Some(payload) = encoded.map_err(|why| self.invalid_record(text, why))? else { return Ok(None) };
        let id = self.id(registry).await?;
        Ok(Some([&[0][..], &id.to_be_bytes(), &payload].concat()))
    }

    fn invalid_record(&self, text: &str, why: Invalid) -> Exception {
        let message = match self.schema_type {
            SchemaType::Avro => format!("Error deserializing json {text} to Avro"),
            SchemaType::Protobuf => format!("Error deserializing json {text} to Protobuf"),
            SchemaType::Json => format!("Error serializing JSON message {text}"),
        };
        serialization_error(message).caused_by(self.schema_type.rejection(why))
    }

    async fn id(&mut self, registry: &Registry) -> Result<i32, Exception> {
        let (entry, registers, normalizes) = match &self.id {
            Id::Known(id) => return Ok(*id),
            Id::Unknown { entry, registers, normalizes } => (entry, *registers, normalizes.to_string()),
        };
        let path = ["subjects", &self.subject, "versions"];
        let (path, doing) = if registers { (&path[..], "registering") } else { (&path[..2], "retrieving") };
        let response = registry.post(path, &[("normalize", &normalizes)], entry).await.map_err(|failed| {
            let language = self.schema_type.language();
            failed.during(format!("Error {doing} {language} schema under the subject {}", self.subject))
        })?;
        reject_rules(&response)?;
        let id = id_in(&response)?;
        self.id = Id::Known(id);
        Ok(id)
    }
}

/// Returns the schema as the registry stores it after normalization. Records must use that form, because normalization
/// changes the index of a Protobuf message that follows an explicitly declared map entry type.
async fn normalized(schema: Schema, entry: &Value, registry: &Registry) -> Result<Schema, Exception> {
    let Schema::Protobuf(given) = &schema else { return Ok(schema) };
    let Some(text) = given.normalized_for_java().map(Value::from) else { return Ok(schema) };
    let mut entry = entry.clone();
    entry["schema"] = text;
    registry.parse(SchemaType::Protobuf, &entry, "").await.map_err(|it| it.thrown)
}

/// Returns the schema that the properties specify, as a request body.
async fn given_entry(
    schema_type: SchemaType,
    part: Part,
    settings: Settings<'_>,
    registry: &Registry,
) -> Result<Option<Value>, Exception> {
    let mut entry = Map::from_iter([("schemaType".to_owned(), schema_type.name().into())]);
    if let Some(id) = settings.number::<i32>(&format!("{part}.schema.id"))? {
        let found = registry.get(&["schemas", "ids", &id.to_string()], &[]).await;
        let found = found.map_err(|failed| failed.during(format!("Error retrieving schema for id {id}")))?;
        reject_rules(&found)?;
        entry["schemaType"] = found["schemaType"].as_str().unwrap_or("AVRO").into();
        let kept = ["schema", "references", "metadata"];
        entry.extend(kept.into_iter().filter_map(|name| Some((name.to_owned(), found.get(name)?.clone()))));
        return Ok(Some(entry.into()));
    }
    let text = match (settings.get(&format!("{part}.schema")), settings.get(&format!("{part}.schema.file"))) {
        (Some(text), _) => text.to_owned(),
        (None, Some(path)) => {
            let unreadable = |cause| config_error(format!("Error reading schema from {path}")).caused_by(cause);
            let bytes = properties::read(path).map_err(unreadable)?;
            ottla_base::text::decode(&bytes).map_err(|error| config_error(format!("{path}: {error}")))?
        }
        (None, None) => return Ok(None),
    };
    entry.insert("schema".to_owned(), text.into());
    for (name, key) in [("references", format!("{part}.refs")), ("metadata", format!("{part}.metadata"))] {
        let Some(text) = settings.get(&key) else { continue };
        let value = serde_json::from_str(text)
            .map_err(|why| settings.invalid(&key, &format!("it is not valid JSON: {why}")))?;
        entry.insert(name.to_owned(), value);
    }
    Ok(Some(entry.into()))
}

fn subject(
    part: Part,
    settings: Settings<'_>,
    schema: Option<&Schema>,
    message: Option<&str>,
) -> Result<String, Exception> {
    let topic = settings.get("topic").unwrap_or_default();
    let record = || {
        let name = match schema.ok_or_else(|| no_schema(part))? {
            Schema::Avro(schema) => schema.record_name(),
            Schema::Protobuf(_) => message,
            Schema::Json(schema) => schema.title(),
        };
        let why = format!("the {part}'s schema has to be a record, or a JSON Schema with a title");
        name.ok_or_else(|| settings.invalid(&format!("{part}.subject.name.strategy"), &why))
    };
    Ok(match settings.subject_strategy(part)? {
        SubjectStrategy::Topic => format!("{topic}-{part}"),
        SubjectStrategy::Record => record()?.to_owned(),
        SubjectStrategy::TopicAndRecord => format!("{topic}-{}", record()?),
    })
}

/// A registered schema that is used in place of the given one.
struct Chosen {
    id: i32,
    schema: Schema,
    /// The property that controls the compatibility check between the two schemas.
    strictness: &'static str,
}

impl Chosen {
    async fn of(
        schema_type: SchemaType,
        settings: Settings<'_>,
        registry: &Registry,
        subject: &str,
    ) -> Result<Option<Chosen>, Exception> {
        let id = settings.number::<i32>("use.schema.id")?.filter(|id| *id >= 0);
        let (found, what, strictness) = match id {
            Some(id) => {
                let found = registry.get(&["schemas", "ids", &id.to_string()], &[("subject", subject)]).await;
                (found, format!("schema ID {id}"), "id.compatibility.strict")
            }
            None if settings.flag("use.latest.version", false)? => {
                let found = registry.get(&["subjects", subject, "versions", "latest"], &[]).await;
                (found, format!("latest version of {subject}"), "latest.compatibility.strict")
            }
            None => return Ok(None),
        };
        let failure = |failed: RegistryError| failed.during(format!("Error retrieving {what}"));
        let found = found.map_err(failure)?;
        reject_rules(&found)?;
        let schema = registry.parse(schema_type, &found, subject).await.map_err(failure)?;
        Ok(Some(Chosen { id: id.map_or_else(|| id_in(&found), Ok)?, schema, strictness }))
    }

    fn check_reads(&self, given: &Schema, settings: Settings<'_>) -> Result<(), Exception> {
        let Chosen { id, schema, strictness } = self;
        if !settings.flag(strictness, true)? {
            return Ok(());
        }
        match schema.difference(given) {
            Ok(None) => Ok(()),
            Ok(Some(why)) | Err(Invalid(why)) => Err(serialization_error(format!(
                "Incompatible schema: the schema {id} cannot read the given one: {why}. Set {strictness}=false to \
                 disable this check"
            ))),
        }
    }
}

/// Rejects schemas with rules. A rule may encrypt a field, so ignoring it could leak a secret.
fn reject_rules(entry: &Value) -> Result<(), Exception> {
    let lists = ["domainRules", "encodingRules"].into_iter().filter_map(|kind| entry["ruleSet"][kind].as_array());
    match lists.flatten().find(|rule| rule["disabled"] != true && rule["mode"] != "READ") {
        Some(rule) => {
            Err(serialization_error(format!("The schema has the rule {}, and rules are not run", rule["name"])))
        }
        None => Ok(()),
    }
}

fn id_in(response: &Value) -> Result<i32, Exception> {
    let id = response["id"].as_i64().and_then(|id| id.try_into().ok());
    id.ok_or_else(|| serialization_error("The registry's response has no id"))
}

fn no_schema(part: Part) -> Exception {
    config_error(format!(
        "Must provide the {part} schema in either {part}.schema, {part}.schema.id, or {part}.schema.file"
    ))
}
