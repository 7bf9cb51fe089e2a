//! Reads the batches of a file using only their lengths, so that a batch with an invalid checksum is shown, not
//! skipped.

use crate::failure::{Exception, Failure, Outcome};
use ottla_record::batch::{
    BatchError, BatchHeader, HEADER_SIZE_UP_TO_MAGIC, LENGTH_OFFSET, LOG_OVERHEAD, MAX_DECOMPRESSED_BYTES, RecordView,
    for_each_record,
};
use std::fs::File;

/// The length of an empty message with magic 0.
const LENGTH_MIN: i32 = 14;

#[derive(Debug)]
pub(crate) struct Segment {
    path: String,
    file: File,
    pub size: u64,
}

#[derive(Debug)]
pub(crate) struct Batch {
    pub header: BatchHeader,
    pub bytes: Vec<u8>,
}

impl Segment {
    pub(crate) fn open(path: &str) -> Result<Segment, Exception> {
        let opened = File::open(path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (size, file) = opened.map_err(|error| Exception::of_file(path, &error))?;
        Ok(Segment { path: path.to_owned(), file, size })
    }

    /// Reads the batch at `position`. Returns `None` if the batch extends past `end` or the end of the file.
    pub(crate) fn batch_at(&self, position: u64, end: u64) -> Outcome<Option<Batch>> {
        let left = end.min(self.size).saturating_sub(position);
        if left <= HEADER_SIZE_UP_TO_MAGIC as u64 {
            return Ok(None);
        }
        let mut length = [0; 4];
        self.read(&mut length, position + LENGTH_OFFSET as u64)?;
        let length = i32::from_be_bytes(length);
        if length < LENGTH_MIN {
            let path = &self.path;
            let message = format!(
                "Found record size {length} smaller than minimum record overhead ({LENGTH_MIN}) in file {path}."
            );
            return Err(Exception::kafka("errors.CorruptRecordException", message).into());
        }
        let size = length as usize + LOG_OVERHEAD;
        if size as u64 > left {
            return Ok(None);
        }
        let mut bytes = vec![0; size];
        self.read(&mut bytes, position)?;
        Ok(Some(Batch { header: BatchHeader::parse_stored(&bytes)?, bytes }))
    }

    fn read(&self, into: &mut [u8], position: u64) -> Result<(), Exception> {
        ottla_os::file::read_exact_at(&self.file, into, position)
            .map_err(|error| Exception::of_file(&self.path, &error))
    }
}

impl Batch {
    /// Calls `each` with every record and the header that its offset and timestamp are relative to.
    pub(crate) fn for_each(&self, each: &mut dyn FnMut(&BatchHeader, RecordView<'_>) -> Outcome) -> Outcome {
        for_each_record(&self.bytes, MAX_DECOMPRESSED_BYTES, each)
    }
}

impl From<BatchError> for Failure {
    fn from(error: BatchError) -> Failure {
        invalid_record(&error).into()
    }
}

pub(crate) fn invalid_record(why: &dyn std::fmt::Display) -> Exception {
    Exception::kafka("InvalidRecordException", why.to_string())
}

/// Formats a value like Java's `OptionalLong.toString`.
pub(crate) fn optional_long(value: Option<i64>) -> String {
    value.map_or("OptionalLong.empty".to_owned(), |value| format!("OptionalLong[{value}]"))
}
