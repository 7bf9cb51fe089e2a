//! How the console consumers print a record: the formatters that come with Kafka, and those of `schemas`.

use ottla_client::Properties;
use ottla_client::consumer::{ConsumerRecord, TimestampType};

use super::deserializer::Deserializer;
use super::internal::Internal;
use super::is_true;
use super::schemas::SchemaType;
use super::schemas::formatter::{SchemaFormatter, SchemaKey};
use crate::failure::Exception;

pub(super) enum Formatter {
    Columns(Box<Columns>),
    Internal(Internal),
    Schema(Box<SchemaFormatter>),
    Nothing,
}

impl Formatter {
    pub(super) fn new(class: &str, properties: &Properties) -> Result<Formatter, Exception> {
        if let Some(schema_type) = SchemaType::of_class(class, "Formatter") {
            return Ok(Formatter::Schema(Box::new(SchemaFormatter::new(schema_type, properties)?)));
        }
        match class.strip_prefix("org.apache.kafka.tools.consumer.") {
            // LoggingMessageFormatter also logs each record, but at a level that the tools do not show.
            Some("DefaultMessageFormatter" | "LoggingMessageFormatter") => {
                Ok(Formatter::Columns(Box::new(Columns::new(properties))))
            }
            Some("NoOpMessageFormatter") => Ok(Formatter::Nothing),
            other => other
                .and_then(Internal::of_class)
                .map(Formatter::Internal)
                .ok_or_else(|| Exception::new("java.lang.ClassNotFoundException", class)),
        }
    }

    /// Returns a schema that must be [fetched](Formatter::fetch) before this record can be written.
    pub(crate) fn missing_schema(&self, record: &ConsumerRecord<'_>) -> Option<SchemaKey> {
        if let Formatter::Schema(formatter) = self { formatter.missing_schema(record) } else { None }
    }

    pub(super) async fn fetch(&self, wanted: SchemaKey) -> Result<(), Exception> {
        if let Formatter::Schema(formatter) = self { formatter.fetch(wanted).await } else { Ok(()) }
    }

    pub(super) fn write(&self, record: &ConsumerRecord<'_>, out: &mut Vec<u8>) -> Result<(), Exception> {
        match self {
            Formatter::Columns(columns) => columns.write(record, out),
            Formatter::Internal(internal) => internal.write(record, out),
            Formatter::Schema(formatter) => formatter.write(record, out),
            Formatter::Nothing => Ok(()),
        }
    }
}

enum Column {
    Timestamp,
    Partition,
    Offset,
    Delivery,
    Fixed(&'static str),
    Headers(Deserializer),
    Key(Deserializer),
    Value(Deserializer),
}

/// The equivalent of Kafka's `DefaultMessageFormatter`.
pub(super) struct Columns {
    columns: Vec<Column>,
    key_separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    null_literal: Vec<u8>,
}

impl Columns {
    fn new(properties: &Properties) -> Columns {
        let bytes = |key: &str, default| properties.get(key).map_or(default, String::as_str).as_bytes().to_vec();
        let all = [
            ("print.timestamp", Column::Timestamp),
            ("print.partition", Column::Partition),
            ("print.offset", Column::Offset),
            ("print.delivery", Column::Delivery),
            // Kafka's tools do not pass the leader epoch to their formatter.
            ("print.epoch", Column::Fixed("Epoch:NOT_PRESENT")),
            ("print.headers", Column::Headers(Deserializer::new(properties, "headers"))),
            ("print.key", Column::Key(Deserializer::new(properties, "key"))),
            ("print.value", Column::Value(Deserializer::new(properties, "value"))),
        ];
        let is_printed = |key: &str| properties.get(key).map_or(key == "print.value", |value| is_true(value));
        Columns {
            columns: all.into_iter().filter(|(key, _)| is_printed(key)).map(|(_, column)| column).collect(),
            key_separator: bytes("key.separator", "\t"),
            line_separator: bytes("line.separator", "\n"),
            headers_separator: bytes("headers.separator", ","),
            null_literal: bytes("null.literal", "null"),
        }
    }

    fn write(&self, record: &ConsumerRecord<'_>, out: &mut Vec<u8>) -> Result<(), Exception> {
        for (column, number) in self.columns.iter().zip(1..) {
            match column {
                Column::Timestamp => out.extend(timestamp(record).as_bytes()),
                Column::Partition => out.extend(format!("Partition:{}", record.partition.partition).as_bytes()),
                Column::Offset => out.extend(format!("Offset:{}", record.offset).as_bytes()),
                Column::Delivery => match record.delivery_count {
                    Some(count) => out.extend(format!("Delivery:{count}").as_bytes()),
                    None => out.extend(b"Delivery:NOT_PRESENT"),
                },
                Column::Fixed(text) => out.extend(text.as_bytes()),
                Column::Headers(_) if record.fields.header_count == 0 => out.extend(b"NO_HEADERS"),
                Column::Headers(deserializer) => self.write_headers(record, *deserializer, out)?,
                // As in Kafka, the null literal also goes through the deserializer.
                Column::Key(deserializer) => {
                    deserializer.write(record.fields.key.unwrap_or(&self.null_literal), out)?
                }
                Column::Value(deserializer) => {
                    deserializer.write(record.fields.value.unwrap_or(&self.null_literal), out)?
                }
            }
            out.extend(if number < self.columns.len() { &self.key_separator } else { &self.line_separator });
        }
        Ok(())
    }

    fn write_headers(
        &self,
        record: &ConsumerRecord<'_>,
        deserializer: Deserializer,
        out: &mut Vec<u8>,
    ) -> Result<(), Exception> {
        for (at, (key, value)) in record.fields.headers().enumerate() {
            if at > 0 {
                out.extend(&self.headers_separator);
            }
            out.extend(String::from_utf8_lossy(key).as_bytes());
            out.push(b':');
            deserializer.write(value.unwrap_or(&self.null_literal), out)?;
        }
        Ok(())
    }
}

pub(super) fn timestamp(record: &ConsumerRecord<'_>) -> String {
    match record.timestamp_type {
        TimestampType::CreateTime => format!("CreateTime:{}", record.timestamp),
        TimestampType::LogAppendTime => format!("LogAppendTime:{}", record.timestamp),
    }
}
