//! Reads the tools' JSON files, with the error messages of Kafka's `DecodeJson`.

use crate::failure::Exception;
use crate::operations::operation_failed;
use crate::text_file;
use ottla_client::TopicPartition;
use serde_json::{Deserializer, Value};

const MAPPING_EXCEPTION: &str = "com.fasterxml.jackson.databind.JsonMappingException";

/// Parses the first JSON value and, like Jackson, ignores the rest.
pub(crate) fn parse(text: &str) -> Result<Value, Exception> {
    let rejected = |message: String| Exception::new("com.fasterxml.jackson.core.JsonParseException", message);
    match Deserializer::from_str(text).into_iter().next() {
        Some(value) => value.map_err(|error| rejected(error.to_string())),
        None => Err(rejected("The input string shouldn't be empty".to_owned())),
    }
}

/// Reads a file of version 1, for the tools that report invalid JSON without details.
pub(crate) fn document(path: &str) -> Result<Value, Exception> {
    versioned(parse(&text_file::read(path)?).map_err(|_| operation_failed("The input string is not a valid JSON"))?)
}

/// Rejects any version other than 1.
pub(crate) fn versioned(document: Value) -> Result<Value, Exception> {
    match optional(&document, "version")?.map_or(Ok(1), integer)? {
        1 => Ok(document),
        other => Err(operation_failed(format!("Not supported version field value {other}"))),
    }
}

pub(crate) fn optional<'a>(object: &'a Value, name: &str) -> Result<Option<&'a Value>, Exception> {
    Ok(object.as_object().ok_or_else(|| expected("JSON object", object))?.get(name))
}

pub(crate) fn field<'a>(object: &'a Value, name: &str) -> Result<&'a Value, Exception> {
    optional(object, name)?.ok_or_else(|| Exception::new(MAPPING_EXCEPTION, format!("No such field exists: `{name}`")))
}

/// Returns the elements of the array field `name`, if the object has that field.
pub(crate) fn entries<'a>(object: &'a Value, name: &str) -> Result<Option<&'a [Value]>, Exception> {
    let Some(value) = optional(object, name)? else { return Ok(None) };
    Ok(Some(value.as_array().ok_or_else(|| expected("JSON array", value))?))
}

pub(crate) fn list<T>(value: &Value, element: fn(&Value) -> Result<T, Exception>) -> Result<Vec<T>, Exception> {
    value.as_array().ok_or_else(|| expected("`JSON array` value", value))?.iter().map(element).collect()
}

pub(crate) fn integer(value: &Value) -> Result<i32, Exception> {
    value.as_i64().and_then(|long| long.try_into().ok()).ok_or_else(|| expected("`Integer` value", value))
}

pub(crate) fn long(value: &Value) -> Result<i64, Exception> {
    value.as_i64().ok_or_else(|| expected("`Long` value", value))
}

pub(crate) fn string(value: &Value) -> Result<String, Exception> {
    value.as_str().map(str::to_owned).ok_or_else(|| expected("`String` value", value))
}

/// Parses `{"topic": …, "partition": …}`.
pub(crate) fn partition(object: &Value) -> Result<TopicPartition, Exception> {
    Ok(TopicPartition { topic: string(field(object, "topic")?)?, partition: integer(field(object, "partition")?)? })
}

fn expected(what: &str, value: &Value) -> Exception {
    Exception::new(MAPPING_EXCEPTION, format!("Expected {what}, received {value}"))
}
