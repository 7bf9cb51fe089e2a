//! Writes the records of one topic to its files, of which one is open at a time.

use super::directory::{Directory, OpenFile};
use super::error::{CopyError, Result};
use super::limits::{FILE_BYTES_MAX, SEED_BYTES_MAX};
use super::line::Line;
use super::masking::Masking;
use super::progress::note;
use super::schemas::{Framing, Resolved, Side};
use crate::console::schemas::Schema;
use crate::words::counted;
use ottla_client::Error;
use ottla_client::consumer::ConsumerRecord;
use ottla_schema::Language;

/// The size at which a new file starts. Hosts of Git repositories commonly reject files above 100 MB.
const ROLL_BYTES: usize = 64 << 20;

/// The state that all topics share.
pub struct Output {
    pub masking: Option<Masking>,
    pub dir: Directory,
    pub records: usize,
    /// The size of all records, as the loader counts it.
    pub seed_bytes: u64,
}

pub struct TopicWriter<'a> {
    pub output: &'a mut Output,
    stem: String,
    file: Option<OpenFile>,
    buffer: Vec<u8>,
    written: Written,
}

#[derive(Default)]
pub struct Written {
    pub files: Vec<String>,
    pub records: usize,
    pub record_bytes_max: usize,
    /// The number of records that seem to have a schema which is not in the copy.
    pub without_schema: usize,
    /// The number of records with a header name that is not UTF-8.
    altered: usize,
}

impl<'a> TopicWriter<'a> {
    pub fn new(output: &'a mut Output, topic: &str) -> TopicWriter<'a> {
        TopicWriter {
            stem: output.dir.stem("topics", topic),
            output,
            file: None,
            buffer: Vec::new(),
            written: Written::default(),
        }
    }

    pub fn write(&mut self, record: &ConsumerRecord<'_>, resolved: Option<&Resolved>) -> Result<()> {
        let mut is_schema_missing = false;
        let schemas = Side::BOTH.map(|side| {
            let framing = side.framing(&record.fields)?;
            let schema = resolved.and_then(|it| it.get(&(side, framing.id))?.as_ref());
            is_schema_missing |= schema.is_none() && framing.is_plausible();
            Some((schema?, framing))
        });
        let mut payloads = [record.fields.key, record.fields.value];
        let mut headers = Vec::from_iter(record.fields.headers());
        let masked = self.output.masking.as_mut().map(|it| it.record(record, schemas, &headers)).transpose()?;
        if let Some(masked) = &masked {
            payloads = [masked.key.as_deref(), masked.value.as_deref()];
            headers = headers.iter().zip(&masked.headers).map(|((name, _), value)| (*name, value.as_deref())).collect();
        }
        self.written.without_schema += usize::from(is_schema_missing);
        self.written.altered += usize::from(headers.iter().any(|(key, _)| str::from_utf8(key).is_err()));
        let line = Line {
            partition: record.partition.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            timestamp_type: record.timestamp_type,
            payloads,
            decoded: std::array::from_fn(|side| decode(schemas[side]?, payloads[side]?)),
            headers: &headers,
        };
        let bytes = line.seed_bytes();
        self.written.record_bytes_max = self.written.record_bytes_max.max(bytes);
        self.written.records += 1;
        self.output.records += 1;
        self.output.seed_bytes += bytes as u64;
        if self.output.seed_bytes > SEED_BYTES_MAX {
            return Err(CopyError::SeedFull { topic: record.partition.topic.clone() });
        }
        self.buffer.clear();
        line.write(&mut self.buffer).map_err(Error::from)?;
        if self.buffer.len() > FILE_BYTES_MAX {
            return Err(CopyError::RecordTooLarge { partition: record.partition.clone(), offset: record.offset });
        }
        self.append_buffer()
    }

    fn append_buffer(&mut self) -> Result<()> {
        self.file.take_if(|file| file.bytes + self.buffer.len() > ROLL_BYTES).map_or(Ok(()), OpenFile::close)?;
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let name = format!("{}-{}.jsonl", self.stem, self.written.files.len());
                let file = self.output.dir.open(&name)?;
                self.written.files.push(name);
                self.file.insert(file)
            }
        };
        file.append(&self.buffer)
    }

    pub fn finish(self, topic: &str) -> Result<Written> {
        self.file.map_or(Ok(()), OpenFile::close)?;
        if self.written.altered > 0 {
            note(&format!(
                "Topic {topic} has {} with a header name that is not UTF-8. The invalid bytes were replaced.",
                counted(self.written.altered, "record")
            ));
        }
        Ok(self.written)
    }
}

/// Decodes a key or value for human readers. One that does not match its schema is still copied: it may be the bug.
fn decode((schema, framing): (&Schema, Framing<'_>), bytes: &[u8]) -> Option<String> {
    let body = bytes.get(framing.prefix_bytes..)?;
    match schema {
        Schema::Avro(schema) => schema.decode(body).ok(),
        Schema::Protobuf(schema) => schema.decode(&[framing.indexes, body].concat()).ok(),
        Schema::Json(schema) => schema.decode(body).ok(),
    }
}
