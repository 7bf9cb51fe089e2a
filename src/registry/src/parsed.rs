//! A schema in any of the three languages, parsed together with its references.

use crate::content::{AVRO, Content, Reference, hash};
use crate::errors::{Code, Error, Result};
use crate::names;
use crate::state::State;
use ottla_base::work_memory::{self, Denied};
use ottla_schema::protobuf::confluent::Normalization;
use ottla_schema::{
    DecodedText, Difference, Extent, Invalid, Language, Referenced, TEXT_BYTES_MAX, Work, avro, json, protobuf,
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The most schemas that one schema may refer to, directly or not.
const REFERENCES_MAX: usize = 1000;
const REFERENCED_BYTES_MAX: usize = 16 * TEXT_BYTES_MAX;
/// Parsing this many bytes of a stored schema counts as one step of a comparison.
const BYTES_PER_STEP: usize = 8;

#[derive(Debug)]
pub enum Parsed {
    Avro(avro::Schema),
    Protobuf(Box<protobuf::Schema>),
    Json(json::Schema),
}

/// The rules by which schemas are found and compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    /// The verdict of Confluent's registry, which clients get.
    Confluent,
    /// Only the meaning counts. This applies to seeds, which describe existing data, and to the lookup of versions that
    /// are not [exact](crate::records::Stored::is_exact).
    Semantic,
}

/// The key that a look-up compares when the texts differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The hash of [`Language::identity`].
    pub hash: [u8; 16],
    /// Whether clients disagree on the message indexes of this Protobuf text.
    pub is_ambiguous: bool,
}

macro_rules! each {
    ($parsed:expr, $schema:ident => $then:expr) => {
        match $parsed {
            Parsed::Avro($schema) => $then,
            Parsed::Protobuf($schema) => $then,
            Parsed::Json($schema) => $then,
        }
    };
}

impl Parsed {
    fn new(schema_type: &str, text: &str, references: &[Referenced<'_>]) -> Result<Parsed, Invalid> {
        match schema_type {
            AVRO => avro::Schema::parse(text, references).map(Parsed::Avro),
            "PROTOBUF" => protobuf::Schema::parse(text, references).map(Box::new).map(Parsed::Protobuf),
            "JSON" => json::Schema::parse(text, references).map(Parsed::Json),
            _ => Err(Invalid(format!("schemaType is {schema_type:?}, but must be AVRO, PROTOBUF or JSON"))),
        }
    }

    pub(crate) fn of(content: &Content, state: &State, work: &mut Work) -> Result<Parsed> {
        Parsed::within_memory(content, state, work)?.map_err(without_memory)
    }

    /// As [`Parsed::of`], but returns a denial of memory as it is.
    pub(crate) fn within_memory(
        content: &Content,
        state: &State,
        work: &mut Work,
    ) -> Result<std::result::Result<Parsed, Denied>> {
        let references = referenced(content, state)?;
        let bytes = content.text.len() + references.iter().map(|it| it.text.len()).sum::<usize>();
        work.spend(bytes / BYTES_PER_STEP).map_err(over_budget)?;
        let parsed = work_memory::for_request(|| Parsed::new(&content.schema_type, &content.text, &references));
        parsed.map_or_else(|denied| Ok(Err(denied)), |parsed| parsed.map(Ok).map_err(invalid))
    }

    /// Returns the schema that a client means if it has asked for normalization itself. See
    /// [`protobuf::Schema::normalized_for_java`].
    pub(crate) fn for_normalizing_client(self, content: &Content, state: &State, work: &mut Work) -> Result<Parsed> {
        match &self {
            Parsed::Protobuf(schema) if let Some(text) = schema.normalized_for_java() => {
                Parsed::of(&Content { text: text.to_owned(), ..content.clone() }, state, work)
            }
            _ => Ok(self),
        }
    }

    /// Returns the text that Confluent's registry stores for a valid Protobuf schema.
    pub(crate) fn protobuf_as_confluent(
        content: &Content,
        state: &State,
        normalization: Normalization,
    ) -> Result<String> {
        let references = referenced(content, state)?;
        let print = || protobuf::confluent::stored(&content.text, &references, normalization);
        work_memory::for_request(print).map_err(without_memory)?.map_err(invalid)
    }

    /// Returns a hash that is equal for two stored texts if Confluent's registry takes them for the same schema. `text`
    /// is a stored form of this schema.
    pub(crate) fn identity_as_confluent(&self, text: &str) -> Result<[u8; 16]> {
        let print = || match self {
            Parsed::Avro(schema) => schema.identity_as_confluent(),
            Parsed::Protobuf(_) => protobuf::confluent::identity(text),
            Parsed::Json(schema) => Ok(schema.identity()),
        };
        Ok(hash(&work_memory::for_request(print).map_err(without_memory)?.map_err(invalid)?))
    }

    /// Rejects an Avro default that does not match its type. Only new versions must pass this.
    pub(crate) fn check_defaults(&self) -> Result<()> {
        let Parsed::Avro(schema) = self else { return Ok(()) };
        schema.check_defaults().map_err(invalid)
    }

    /// Rejects what Ottla can parse, but Confluent's registry cannot.
    pub(crate) fn check_as_confluent(&self) -> Result<()> {
        match self {
            Parsed::Avro(schema) => schema.check_names().map_err(invalid),
            Parsed::Json(schema) => schema.check_as_confluent().map_err(invalid),
            Parsed::Protobuf(_) => Ok(()),
        }
    }

    /// Parses the reply to a request for a schema with `withReferenced=true`.
    pub fn of_response(response: &Value) -> Result<Parsed, Invalid> {
        fn text<'a>(value: &'a Value, field: &str) -> &'a str {
            value[field].as_str().unwrap_or_default()
        }
        let references = response["referenced"].as_array().into_iter().flatten();
        let references: Vec<_> =
            references.map(|it| Referenced { name: text(it, "name"), text: text(it, "schema") }).collect();
        Parsed::new(text(response, "schemaType"), text(response, "schema"), &references)
    }

    pub(crate) fn stored(&self, normalizes: bool) -> String {
        each!(self, schema => schema.stored(normalizes))
    }

    pub(crate) fn identity(&self) -> Identity {
        let is_ambiguous = matches!(self, Parsed::Protobuf(schema) if schema.is_ambiguous());
        Identity { hash: hash(&each!(self, schema => schema.identity())), is_ambiguous }
    }

    pub(crate) fn top_level_fields(&self) -> BTreeSet<&str> {
        each!(self, schema => schema.top_level_fields().collect())
    }

    pub(crate) fn may_find_ambiguous(&self) -> bool {
        matches!(self, Parsed::Protobuf(schema) if schema.may_find_ambiguous())
    }

    pub(crate) fn formatted(&self, format: &str) -> Option<String> {
        each!(self, schema => schema.formatted(format))
    }

    /// Decodes `extent` of a record. Protobuf fields at their default values are included, unless that exceeds a limit.
    pub fn decode_to(&self, payload: &[u8], extent: Extent) -> Result<DecodedText, Invalid> {
        match self {
            Parsed::Avro(schema) => schema.decode_to(payload, extent),
            Parsed::Json(schema) => schema.decode_to(payload, extent),
            Parsed::Protobuf(schema) => {
                let decode = |style| schema.decode_to(payload, style, extent);
                decode(protobuf::Style::Readable).or_else(|_| decode(protobuf::Style::Brief))
            }
        }
    }

    /// Decodes a record in the second spelling that a filter accepts, if it has one: Protobuf with the field names of the
    /// `.proto` file, and Avro without the names of branches and with decimals as numbers.
    pub fn decode_for_filters(&self, payload: &[u8]) -> Option<DecodedText> {
        match self {
            Parsed::Avro(schema) if schema.differs_for_filters() => {
                schema.decode_as(payload, avro::Style::ForFilters).ok()
            }
            Parsed::Protobuf(schema) => {
                schema.decode_to(payload, protobuf::Style::DefaultsWithFieldNames, Extent::ALL).ok()
            }
            _ => None,
        }
    }

    /// Decodes a record without the names of Avro's branches or of its Protobuf message, if it may have any.
    pub fn decode_unnamed(&self, payload: &[u8]) -> Option<DecodedText> {
        match self {
            Parsed::Avro(schema) if schema.differs_for_filters() => {
                schema.decode_as(payload, avro::Style::Unnamed).ok()
            }
            Parsed::Protobuf(schema) if schema.later_message_of(payload).is_some() => {
                schema.decode_to(payload, protobuf::Style::Defaults, Extent::ALL).ok()
            }
            _ => None,
        }
    }

    /// Encodes readable JSON. `message` selects the Protobuf message type, and defaults to the first. Returns
    /// `None` for Avro's null.
    pub fn encode_readable(&self, message: Option<&str>, json: &str) -> Result<Option<Vec<u8>>, Invalid> {
        match self {
            Parsed::Avro(schema) => schema.encode_readable(json),
            Parsed::Protobuf(schema) => schema.encode_readable(message, json).map(Some),
            Parsed::Json(schema) => schema.encode_as_given(json).map(|text| Some(text.into_bytes())),
        }
    }

    /// Returns a JSON template for a new record.
    pub fn example(&self, message: Option<&str>) -> String {
        let example = match self {
            Parsed::Avro(schema) => Ok(schema.example()),
            Parsed::Protobuf(schema) => {
                schema.encode(message, "{}").and_then(|empty| schema.decode_as(&empty, protobuf::Style::Java))
            }
            Parsed::Json(schema) => schema.encode("{}"),
        };
        example.unwrap_or_else(|_| "{}".to_owned())
    }

    /// Returns the outermost messages of a Protobuf schema.
    pub fn messages(&self) -> Vec<String> {
        let Parsed::Protobuf(schema) = self else { return Vec::new() };
        schema.messages().map(str::to_owned).collect()
    }

    /// Returns the Protobuf message of a record, from the first bytes after its schema id.
    pub fn message_of(&self, payload: &[u8]) -> Option<String> {
        let Parsed::Protobuf(schema) = self else { return None };
        schema.message_of(payload).map(str::to_owned)
    }

    /// Returns the reasons why this schema cannot read data of `writer`.
    pub(crate) fn differences(
        &self,
        writer: &Parsed,
        is_lenient: bool,
        rules: Rules,
        work: &mut Work,
    ) -> Result<Vec<Difference>> {
        let as_confluent = rules == Rules::Confluent;
        let compare = || match (self, writer) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.differences(writer, work),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) if as_confluent => {
                reader.differences_as_confluent(writer, work)
            }
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.differences(writer, work),
            (Parsed::Json(reader), Parsed::Json(writer)) if as_confluent => {
                reader.differences_as_confluent(writer, is_lenient, work)
            }
            (Parsed::Json(reader), Parsed::Json(writer)) if is_lenient => reader.lenient_differences(writer, work),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.differences(writer, work),
            _ => {
                let text = "the reader and the writer have different schema types".to_owned();
                Ok(vec![Difference { rule: "SCHEMA_TYPE_CHANGED", path: "/".to_owned(), text }])
            }
        };
        work_memory::for_request(compare).map_err(without_memory)?.map_err(over_budget)
    }
}

pub(crate) fn invalid(why: impl std::fmt::Display) -> Error {
    Code::InvalidSchema.says(format!("Invalid schema: {why}"))
}

/// The schema itself may be valid, so no verdict on it must be cached.
pub(crate) fn without_memory(denied: Denied) -> Error {
    Code::Unavailable.says(format!("The schema cannot be checked: {denied}"))
}

fn over_budget(why: Invalid) -> Error {
    Code::TooLarge
        .says(format!("The schema is too large to be checked: {why}. Delete old versions, or choose another level"))
}

/// Returns the transitive references: each name once, and each schema after those that it refers to. If a name stands
/// for two versions, the nearer one wins.
pub(crate) fn referenced<'a>(content: &'a Content, state: &'a State) -> Result<Vec<Referenced<'a>>> {
    let references_of = |it: &'a Content| it.references.iter().map(move |reference| (&it.context, reference));
    let mut by_name = BTreeMap::new();
    let mut waiting = VecDeque::from_iter(references_of(content));
    let mut bytes = 0;
    while let Some((context, Reference { name, subject, version })) = waiting.pop_front() {
        if by_name.contains_key(name.as_str()) {
            continue;
        }
        let missing = || {
            let target = format!("version {version} of the subject {subject:?}");
            invalid(format!("the reference {name:?} is to {target}, which does not exist"))
        };
        let found = &*state.at(&names::within(context, subject), *version).ok_or_else(missing)?.content;
        by_name.insert(name.as_str(), found);
        waiting.extend(references_of(found));
        bytes += found.bytes();
        if by_name.len() > REFERENCES_MAX || bytes > REFERENCED_BYTES_MAX {
            return Err(Code::TooLarge.says(format!(
                "A schema may refer to at most {REFERENCES_MAX} others, with {REFERENCED_BYTES_MAX} bytes in total"
            )));
        }
    }
    let mut ordered = Vec::new();
    let mut seen = BTreeSet::new();
    let mut path = vec![(None, content.references.iter())];
    while let Some((own, references)) = path.last_mut() {
        match references.next().and_then(|next| by_name.get_key_value(next.name.as_str())) {
            Some((name, found)) if seen.insert(*name) => {
                path.push((Some(Referenced { name, text: &found.text }), found.references.iter()))
            }
            Some(_) => {}
            None => {
                ordered.extend(*own);
                path.pop();
            }
        }
    }
    Ok(ordered)
}
