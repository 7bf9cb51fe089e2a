//! Decodes a record with its schema, and writes the same JSON as Kafka's converters. One table-driven decoder is much
//! smaller than generated code for each record type.
//!
//! Invariant: the schema bounds the recursion depth, and every length is checked against the remaining bytes.

use crate::jdk;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_base::ids::uuid_to_text;
use ottla_base::wire::{Reader, Source, WireError};
use ottla_java::double_text;

/// The names of the transaction states, indexed by id.
const TRANSACTION_STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

#[derive(Debug)]
pub(crate) struct Schema {
    pub latest: i16,
    flexible_from: Option<i16>,
    fields: &'static [Field],
}

#[derive(Debug)]
pub(crate) struct Field {
    name: &'static str,
    since: i16,
    until: i16,
    kind: Kind,
    is_array: bool,
    tag: Option<u8>,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    Struct(&'static [Field]),
    NullableStruct(&'static [Field]),
    /// A string that says whether the members of a group are consumers.
    ProtocolType,
    /// Bytes that, in a consumer group, contain a version followed by a message with this schema.
    OfConsumer(&'static Schema),
    /// A state id that is printed as its name.
    TransactionState,
}

impl Field {
    pub(crate) const fn new(name: &'static str, since: i16, until: i16, kind: Kind) -> Field {
        Field { name, since, until, kind, is_array: false, tag: None }
    }

    pub(crate) const fn array(self) -> Field {
        Field { is_array: true, ..self }
    }

    pub(crate) const fn tagged(self, tag: u8) -> Field {
        Field { tag: Some(tag), ..self }
    }
}

impl Schema {
    pub(crate) const fn new(latest: i16, flexible_from: Option<i16>, fields: &'static [Field]) -> Schema {
        Schema { latest, flexible_from, fields }
    }

    /// Decodes a record to JSON. An unknown version is read as the nearest known one.
    pub(crate) fn json(&self, reader: &mut Reader<'_>, version: i16) -> Result<String, WireError> {
        self.walk(version).object(reader, self.fields)
    }

    /// Like [`Self::json`], but also decodes consumer subscriptions and assignments.
    pub(crate) fn explained_json(&self, reader: &mut Reader<'_>, version: i16) -> Result<String, WireError> {
        Walk { decodes_consumer_protocol: true, ..self.walk(version) }.object(reader, self.fields)
    }

    fn walk(&self, version: i16) -> Walk {
        let version = version.clamp(0, self.latest);
        let is_flexible = self.flexible_from.is_some_and(|from| version >= from);
        Walk { version, is_flexible, decodes_consumer_protocol: false, is_consumer_group: false }
    }
}

struct Walk {
    version: i16,
    is_flexible: bool,
    decodes_consumer_protocol: bool,
    is_consumer_group: bool,
}

impl Walk {
    /// Decodes a struct to a JSON object. Tagged fields are encoded last, but appear in schema order in the JSON.
    fn object(&mut self, reader: &mut Reader<'_>, fields: &[Field]) -> Result<String, WireError> {
        let (version, mut members) = (self.version, Vec::new());
        for field in fields.iter().filter(|field| (field.since..=field.until).contains(&version)) {
            let value = if field.tag.is_none() { Some(self.field(reader, field)?) } else { None };
            members.push((field, value));
        }
        if self.is_flexible {
            reader.get_tags(|tag, reader| {
                let known = members.iter_mut().find(|(field, _)| field.tag.map(u32::from) == Some(tag));
                let Some((field, value)) = known else { return Ok(false) };
                *value = Some(self.field(reader, field)?);
                Ok(true)
            })?;
        }
        let members = members.into_iter().filter_map(|(field, value)| Some(format!("\"{}\":{}", field.name, value?)));
        Ok(format!("{{{}}}", jdk::join(members, ",")))
    }

    fn field(&mut self, reader: &mut Reader<'_>, field: &Field) -> Result<String, WireError> {
        if !field.is_array {
            return self.value(reader, field);
        }
        let elements = reader.get_nullable_vec(self.is_flexible, |reader| self.value(reader, field))?;
        Ok(or_null(elements.map(|elements| format!("[{}]", elements.join(",")))))
    }

    fn value(&mut self, reader: &mut Reader<'_>, field: &Field) -> Result<String, WireError> {
        Ok(match field.kind {
            Kind::Bool => reader.get_bool()?.to_string(),
            Kind::Int16 => reader.get_i16()?.to_string(),
            Kind::Uint16 => reader.get_u16()?.to_string(),
            Kind::Int32 => reader.get_i32()?.to_string(),
            Kind::Int64 => reader.get_i64()?.to_string(),
            Kind::Float64 => double(reader.get_f64()?),
            Kind::Uuid => quoted(&uuid_to_text(reader.get_uuid()?)),
            Kind::String => or_null(reader.get_nullable_text(self.is_flexible)?.as_deref().map(quoted)),
            Kind::Bytes => or_null(reader.get_nullable_blob(self.is_flexible)?.as_deref().map(binary)),
            Kind::Struct(fields) => self.object(reader, fields)?,
            Kind::NullableStruct(fields) => or_null(match field.tag {
                Some(_) => reader.get_tagged_struct(|reader| self.object(reader, fields))?,
                None => reader.get_nullable_struct(|reader| self.object(reader, fields))?,
            }),
            Kind::ProtocolType => {
                let name = reader.get_text(self.is_flexible)?;
                self.is_consumer_group = name == "consumer";
                quoted(&name)
            }
            Kind::OfConsumer(schema) => {
                let bytes = reader.get_blob(self.is_flexible)?;
                self.embedded(schema, &bytes).unwrap_or_else(|| binary(&bytes))
            }
            Kind::TransactionState => {
                let id = reader.get_i8()?;
                quoted(TRANSACTION_STATES.get(id as usize).copied().unwrap_or(&id.to_string()))
            }
            Kind::Int8 => reader.get_i8()?.to_string(),
        })
    }

    fn embedded(&self, schema: &Schema, bytes: &[u8]) -> Option<String> {
        let mut reader = Reader::new(bytes);
        let version = reader.get_i16().ok().filter(|_| self.decodes_consumer_protocol && self.is_consumer_group)?;
        schema.json(&mut reader, version).ok()
    }
}

fn or_null(json: Option<String>) -> String {
    json.unwrap_or_else(|| "null".to_owned())
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn binary(bytes: &[u8]) -> String {
    quoted(&STANDARD.encode(bytes))
}

fn double(value: f64) -> String {
    if value.is_finite() { double_text(value) } else { quoted(&double_text(value)) }
}
