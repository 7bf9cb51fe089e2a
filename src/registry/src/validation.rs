//! What a broker needs to validate records: the schema ids in a batch, and the names of a schema's records.
//!
//! The broker asks the registry through its REST routes. As in Confluent's broker, the data after an id is not decoded.

use crate::parsed::Parsed;
use ottla_base::ids::Uuid;
use ottla_base::json::values_in;
use ottla_base::work_memory::Reservation;
use ottla_config::schema_validation::{SchemaValidation, SubjectNameStrategy};
use ottla_record::batch::{BatchError, BatchHeader, RecordStream, RecordView, records};
use ottla_record::compression::CompressionType;
use ottla_record::schema_id::{self, Side};
use serde_json::Value;
use std::fmt;

/// About the memory of one parsed JSON value.
const PARSED_VALUE_BYTES: usize = 128;

/// The part of a record that has a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Field {
    Key,
    Value,
}

impl Field {
    pub fn name(self) -> &'static str {
        self.side().name()
    }

    /// Returns the header in which a serializer may put the id, in place of a prefix.
    pub fn header(self) -> &'static str {
        self.side().header()
    }

    fn side(self) -> Side {
        match self {
            Field::Key => Side::Key,
            Field::Value => Side::Value,
        }
    }

    /// Returns the subject name strategy for this field, or `None` if the topic does not validate this field.
    pub fn strategy(self, validation: &SchemaValidation) -> Option<SubjectNameStrategy> {
        match self {
            Field::Key => validation.key,
            Field::Value => validation.value,
        }
    }
}

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    Id(i32),
    Guid(Uuid),
}

impl SchemaId {
    pub(crate) fn of(id: schema_id::SchemaId) -> SchemaId {
        match id {
            schema_id::SchemaId::Number(id) => SchemaId::Id(id),
            schema_id::SchemaId::Guid(guid) => SchemaId::Guid(guid),
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => write!(f, "schema id {id}"),
            SchemaId::Guid(guid) => write!(f, "schema GUID {guid}"),
        }
    }
}

/// Calls `each` with the record's index for every validated key and value that is not null. The id is `None` where the
/// field has none. At most `decompressed_bytes_max` bytes are decompressed.
pub fn for_each_id(
    header: &BatchHeader,
    payload: &[u8],
    validation: &SchemaValidation,
    decompressed_bytes_max: usize,
    mut each: impl FnMut(i32, Field, Option<SchemaId>),
) -> Result<(), BatchError> {
    let mut index = 0;
    let mut visit = |record: RecordView<'_>| {
        for field in [Field::Key, Field::Value] {
            if field.side().of(&record).is_some() && field.strategy(validation).is_some() {
                each(index, field, field.side().framing(&record).map(|framing| SchemaId::of(framing.id)));
            }
        }
        index += 1;
    };
    if header.compression()? == CompressionType::None {
        return records(header, payload).try_for_each(|record| record.map(&mut visit));
    }
    let mut stream = RecordStream::of_payload(header, payload, decompressed_bytes_max)?;
    while let Some(record) = stream.next_record() {
        visit(record?);
    }
    Ok(())
}

/// Returns the names that serializers give to a schema's records: the full name in Avro, the `title` in JSON Schema,
/// and each message's full name in Protobuf. `response` must come from a request with `withReferenced=true`.
pub fn record_names(response: &Value) -> Vec<String> {
    let mut memory = Reservation::default();
    let mut document = || {
        let text = response["schema"].as_str()?;
        memory.grow_to(text.len() + values_in(text.as_bytes()) * PARSED_VALUE_BYTES).ok()?;
        serde_json::from_str::<Value>(text).ok()
    };
    match response["schemaType"].as_str() {
        Some("PROTOBUF") => match Parsed::of_response(response) {
            Ok(Parsed::Protobuf(schema)) => schema.message_names().map(str::to_owned).collect(),
            _ => Vec::new(),
        },
        Some("JSON") => document().and_then(|schema| Some(schema["title"].as_str()?.to_owned())).into_iter().collect(),
        _ => document().as_ref().and_then(avro_name).into_iter().collect(),
    }
}

fn avro_name(schema: &Value) -> Option<String> {
    let name = schema.as_str().or(schema["name"].as_str())?;
    Some(match schema["namespace"].as_str() {
        Some(namespace) if !namespace.is_empty() && !name.contains('.') => format!("{namespace}.{name}"),
        _ => name.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn records_have_the_names_that_serializers_give_them() {
        let names = |kind: &str, schema: &str| record_names(&json!({ "schemaType": kind, "schema": schema }));
        assert_eq!(names("AVRO", r#"{"type":"record","name":"A","namespace":"n","fields":[]}"#), ["n.A"]);
        assert_eq!(names("AVRO", r#"{"type":"record","name":"m.A","namespace":"n","fields":[]}"#), ["m.A"]);
        assert!(names("AVRO", r#"["null","string"]"#).is_empty());
        assert_eq!(names("JSON", r#"{"title":"An order"}"#), ["An order"]);
        assert!(names("JSON", "true").is_empty());
        let file = r#"syntax = "proto3"; package p; import "google/protobuf/empty.proto";
            message A { message B {} map<string, google.protobuf.Empty> m = 1; } message C {}"#;
        let mut messages = names("PROTOBUF", file);
        messages.sort();
        assert_eq!(messages, ["p.A", "p.A.B", "p.C"]);
    }
}
