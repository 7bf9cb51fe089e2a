//! Prints records like Confluent's formatters: as JSON, decoded with the schema whose id the record carries.
//!
//! Formatting never blocks. The printer calls [`SchemaFormatter::missing_schema`] first, and fetches that schema
//! between two polls.

use std::collections::HashMap;

use ottla_client::Properties;
use ottla_client::consumer::ConsumerRecord;
use ottla_record::schema_id::{Framing, SchemaId};
use ottla_schema::protobuf::Style;
use ottla_schema::{Invalid, json};
use parking_lot::Mutex;

use super::registry::{Registry, RegistryError};
use super::settings::{Settings, SubjectStrategy};
use super::{Part, Schema, SchemaType, config_error, serialization_error};
use crate::console::deserializer::Deserializer;
use crate::console::formatter::timestamp;
use crate::console::is_true;
use crate::failure::Exception;

const SCHEMAS_MAX: usize = 1000;

pub(in crate::console) struct SchemaFormatter {
    schema_type: SchemaType,
    properties: Properties,
    registry: Registry,
    /// The parts of a record that are decoded with a schema.
    parts: Vec<(Part, SubjectStrategy)>,
    key_deserializer: Option<Deserializer>,
    headers_deserializer: Option<Deserializer>,
    validates: bool,
    /// A cache of schemas, which also remembers failed lookups.
    schemas: Mutex<HashMap<SchemaKey, Result<Schema, Exception>>>,
}

/// Identifies the schema of a record.
#[derive(PartialEq, Eq, Hash)]
pub(in crate::console) struct SchemaKey {
    id: SchemaId,
    /// The subject selects the registry context in which the id is looked up.
    subject: Option<String>,
}

impl SchemaFormatter {
    pub(crate) fn new(schema_type: SchemaType, properties: &Properties) -> Result<SchemaFormatter, Exception> {
        let settings = Settings::new(properties)?;
        settings.only("use.latest.version", "false")?;
        let deserializer = |part| {
            let failure = |why: Exception| config_error(format!("Error initializing {part}.deserializer: {why}"));
            Deserializer::find(properties, part).map_err(failure)
        };
        let own = schema_type.pick(["KafkaAvro", "protobuf.KafkaProtobuf", "json.KafkaJsonSchema"]);
        let own = format!("io.confluent.kafka.serializers.{own}Deserializer");
        let key_deserializer = if settings.get("key.deserializer") == Some(&own) { None } else { deserializer("key")? };
        let mut parts = vec![(Part::Value, settings.subject_strategy(Part::Value)?)];
        if key_deserializer.is_none() && settings.get("print.key").is_some_and(is_true) {
            parts.push((Part::Key, settings.subject_strategy(Part::Key)?));
        }
        Ok(SchemaFormatter {
            schema_type,
            properties: properties.clone(),
            registry: Registry::new(settings)?,
            parts,
            key_deserializer,
            headers_deserializer: deserializer("headers")?,
            validates: settings.flag("json.fail.invalid.schema", true)?,
            schemas: Mutex::default(),
        })
    }

    /// Returns a schema that must be fetched before this record can be written.
    pub(crate) fn missing_schema(&self, record: &ConsumerRecord<'_>) -> Option<SchemaKey> {
        let mut named = self.parts.iter().filter_map(|(part, _)| self.unframed(record, *part)?.ok());
        named.find(|(wanted, _)| !self.schemas.lock().contains_key(wanted)).map(|(wanted, _)| wanted)
    }

    /// Fetches a schema into the cache. Fails only if the registry is unavailable, which must not cause records to be
    /// skipped. Other errors are cached, and reported for each affected record.
    pub(crate) async fn fetch(&self, wanted: SchemaKey) -> Result<(), Exception> {
        let message = format!("Error retrieving {} schema for id {}", self.schema_type.language(), wanted.id);
        let schema = match self.load(&wanted).await {
            Err(failed) if !failed.is_schema_error => return Err(failed.during(message)),
            loaded => loaded.map_err(|failed| failed.during(message)),
        };
        let mut schemas = self.schemas.lock();
        if schemas.len() == SCHEMAS_MAX {
            schemas.clear();
        }
        schemas.insert(wanted, schema);
        Ok(())
    }

    async fn load(&self, SchemaKey { id, subject }: &SchemaKey) -> Result<Schema, RegistryError> {
        let by = if let SchemaId::Number(_) = id { "ids" } else { "guids" };
        let query = subject.as_deref().map(|subject| ("subject", subject));
        let entry = self.registry.get(&["schemas", by, &id.to_string()], query.as_slice()).await?;
        self.registry.parse(self.schema_type, &entry, "").await
    }

    /// Writes the complete line or nothing. Precondition: [`Self::missing_schema`] returns `None`.
    pub(crate) fn write(&self, record: &ConsumerRecord<'_>, out: &mut Vec<u8>) -> Result<(), Exception> {
        let mut columns = Vec::new();
        if self.is_on("print.timestamp") {
            columns.push(timestamp(record).into_bytes());
        }
        if self.is_on("print.partition") {
            columns.push(format!("Partition:{}", record.partition.partition).into_bytes());
        }
        if self.is_on("print.offset") {
            columns.push(format!("Offset:{}", record.offset).into_bytes());
        }
        if self.is_on("print.headers") {
            columns.push(self.headers(record)?);
        }
        if self.is_on("print.key") {
            columns.push(match self.key_deserializer {
                Some(deserializer) => self.plain(Some(deserializer), record.fields.key)?,
                None => self.by_schema(record, Part::Key)?,
            });
        }
        columns.push(self.by_schema(record, Part::Value)?);
        out.extend(columns.join(self.text("key.separator", "\t")));
        out.extend(self.text("line.separator", "\n"));
        Ok(())
    }

    fn headers(&self, record: &ConsumerRecord<'_>) -> Result<Vec<u8>, Exception> {
        let mut headers = Vec::new();
        for (key, value) in record.fields.headers() {
            headers.push([key, b":", &self.plain(self.headers_deserializer, value)?].concat());
        }
        Ok(if headers.is_empty() { b"NO_HEADERS".into() } else { headers.join(self.text("headers.separator", ",")) })
    }

    /// Formats a key or header value that has no schema. As in Confluent's formatters, a header without a deserializer
    /// is printed as null.
    fn plain(&self, deserializer: Option<Deserializer>, bytes: Option<&[u8]>) -> Result<Vec<u8>, Exception> {
        let mut out = Vec::new();
        match deserializer.zip(bytes) {
            Some((deserializer, bytes)) => deserializer.write(bytes, &mut out)?,
            None => out.extend(self.text("null.literal", "null")),
        }
        Ok(out)
    }

    fn by_schema(&self, record: &ConsumerRecord<'_>, part: Part) -> Result<Vec<u8>, Exception> {
        let null = self.text("null.literal", "null");
        let (text, id) = match self.unframed(record, part).transpose()? {
            Some((wanted, pieces)) => (self.decode(&wanted, &pieces.concat())?.into(), wanted.id.to_string().into()),
            None => (null.to_vec(), if part == Part::Key { null.to_vec() } else { b"null".to_vec() }),
        };
        Ok(if self.is_on("print.schema.ids") { [text, id].join(self.text("schema.id.separator", "\t")) } else { text })
    }

    fn decode(&self, wanted: &SchemaKey, payload: &[u8]) -> Result<String, Exception> {
        let schemas = self.schemas.lock();
        let unknown = || Exception::illegal_state(format!("The schema {} was not fetched", wanted.id));
        let decoded = match schemas.get(wanted).ok_or_else(unknown)?.as_ref().map_err(Exception::clone)? {
            Schema::Avro(schema) => schema.decode_as_java(payload),
            Schema::Protobuf(schema) if self.is_on("preserve.json.field.name") => {
                schema.decode_as(payload, Style::JavaWithFieldNames)
            }
            Schema::Protobuf(schema) => schema.decode_as(payload, Style::Java),
            Schema::Json(schema) => match str::from_utf8(payload) {
                Ok(text) if self.validates => schema.encode(text),
                Ok(text) => json::compact(text),
                Err(_) => Err(Invalid("the record is not UTF-8".to_owned())),
            },
        };
        decoded.map_err(|why| {
            let message = format!("Error deserializing {} message for id {}", self.schema_type.language(), wanted.id);
            serialization_error(message).caused_by(self.schema_type.rejection(why))
        })
    }

    /// Returns the schema id and the payload in two pieces, or `None` if the part is null. If the id is in a header,
    /// the first piece is the rest of that header, which has Protobuf's message indexes.
    fn unframed<'r>(
        &self,
        record: &ConsumerRecord<'r>,
        part: Part,
    ) -> Option<Result<(SchemaKey, [&'r [u8]; 2]), Exception>> {
        part.of(&record.fields)?;
        let Some(Framing { id, indexes, payload, .. }) = part.framing(&record.fields) else {
            return Some(Err(serialization_error("Unknown magic byte!")));
        };
        let is_by_topic = matches!(id, SchemaId::Number(_)) && self.parts.contains(&(part, SubjectStrategy::Topic));
        let subject = is_by_topic.then(|| part.subject(&record.partition.topic));
        Some(Ok((SchemaKey { id, subject }, [indexes, payload])))
    }

    fn is_on(&self, key: &str) -> bool {
        self.properties.get(key).is_some_and(|value| is_true(value))
    }

    fn text<'a>(&'a self, key: &str, default: &'a str) -> &'a [u8] {
        self.properties.get(key).map_or(default, String::as_str).as_bytes()
    }
}
