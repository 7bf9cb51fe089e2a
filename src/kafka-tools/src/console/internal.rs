//! Formats records of the internal topics as JSON, like `CoordinatorRecordMessageFormatter`. As in Kafka, there is no
//! separator between records.

use std::ops::RangeInclusive;

use ottla_base::wire::{Reader, Source, WireError, check_version};
use ottla_client::consumer::{ConsumerRecord, RecordView};

use crate::dump_log::generated::{GROUP, SHARE, TRANSACTION};
use crate::dump_log::schema::Schema;
use crate::failure::Exception;

pub(super) struct Internal {
    /// Each record type with the schemas of its key and value.
    schemas: &'static [(i16, Schema, Schema)],
    /// The record types to print. Others are skipped.
    types: RangeInclusive<i16>,
}

impl Internal {
    /// Returns the formatter for a Java class. `class` is relative to the package `org.apache.kafka.tools.consumer`.
    pub(crate) fn of_class(class: &str) -> Option<Internal> {
        let (schemas, types) = match class {
            "OffsetsMessageFormatter" => (GROUP, 0..=1),
            "GroupMetadataMessageFormatter" => (GROUP, 2..=2),
            "ShareGroupMessageFormatter" => (GROUP, 10..=15),
            "TransactionLogMessageFormatter" => (TRANSACTION, 0..=i16::MAX),
            "group.share.ShareGroupStateMessageFormatter" => (SHARE, 0..=i16::MAX),
            _ => return None,
        };
        Some(Internal { schemas, types })
    }

    pub(super) fn write(&self, record: &ConsumerRecord<'_>, out: &mut Vec<u8>) -> Result<(), Exception> {
        let unreadable =
            |why| Exception::runtime(format!("Could not read record at offset {} due to: {why}", record.offset));
        out.extend(self.json(&record.fields).map_err(unreadable)?.unwrap_or_default().as_bytes());
        Ok(())
    }

    fn json(&self, fields: &RecordView<'_>) -> Result<Option<String>, WireError> {
        let Some(mut key) = fields.key.map(Reader::new) else { return Ok(None) };
        let kind = key.get_i16()?;
        let schemas = self.schemas.iter().find(|(known, ..)| *known == kind && self.types.contains(known));
        let Some((_, of_key, of_value)) = schemas else { return Ok(None) };
        let value = match fields.value.map(Reader::new) {
            Some(mut value) => {
                let version = value.get_i16()?;
                check_version("the value", version, 0, of_value.latest)?;
                format!(r#"{{"version":{version},"data":{}}}"#, of_value.json(&mut value, version)?)
            }
            None => "null".to_owned(),
        };
        Ok(Some(format!(r#"{{"key":{{"type":{kind},"data":{}}},"value":{value}}}"#, of_key.json(&mut key, 0)?)))
    }
}
