//! The fields that each part of a seed may have.

use crate::error::{LoadError, TopicError};
use crate::yaml::{Fields, Kind, Value};

/// The controller writes at most 10,000 records per request: one for the topic, and one per partition and setting.
pub const PARTITIONS_MAX: i32 = 9_000;

/// Only `ottla restore` reads `source`, here and in a topic.
pub const OF_SEED: [&str; 5] = ["topics", "schemas", "groups", "schema_registry", "source"];
pub const OF_TOPIC: [&str; 15] = [
    "name",
    "partitions",
    "replicas",
    "config",
    "records",
    "records_file",
    "key_subject",
    "value_subject",
    "key_message",
    "value_message",
    "raw",
    "keep_offsets",
    "offsets",
    "record_count",
    "source",
];
pub const OF_SCHEMA: [&str; 13] = [
    "subject",
    "schema",
    "file",
    "type",
    "references",
    "compatibility",
    "normalize",
    "metadata",
    "rule_set",
    "id",
    "version",
    "guid",
    "deleted",
];
pub const OF_REFERENCE: [&str; 3] = ["name", "subject", "version"];
pub const OF_GROUP: [&str; 2] = ["name", "offsets"];
pub const OF_GROUP_OFFSET: [&str; 4] = ["topic", "partition", "offset", "metadata"];

/// Returns the paths in a topic's `records_file`, which is one path or a list.
pub fn records_files(topic: Fields<'_>) -> &[Value<'_>] {
    match topic.get("records_file") {
        Some(Value { kind: Kind::List(paths), .. }) => paths,
        Some(path) => std::slice::from_ref(path),
        None => &[],
    }
}

/// Without `record_count`, lines that are missing from a file would pass for a gap in the offsets.
pub fn check_record_count(topic: Fields<'_>, name: &str, found: usize) -> Result<(), LoadError> {
    let Some(count) = topic.get("record_count") else { return Ok(()) };
    match count.number("record_count", 0, usize::MAX)? {
        declared if declared == found => Ok(()),
        declared => Err(count.place.error(TopicError::RecordCount { name: name.to_owned(), declared, found })),
    }
}
