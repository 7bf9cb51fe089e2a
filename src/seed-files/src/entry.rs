//! A declared record that borrows its bytes, and its encoding in a spool. The encoding is never stored beyond the
//! process, but `ottla restore` hashes it, so after a change it could not finish the restore of an earlier release.

use bytes::{Buf, BufMut};
use std::borrow::Cow;

/// The encoding of a missing length, partition or schema.
const ABSENT: u32 = u32::MAX;

pub type Header<'a> = (Cow<'a, str>, Option<Cow<'a, [u8]>>);

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Payload>,
    pub value: Option<Payload>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    pub partition: Option<i32>,
    pub timestamp_ms: Option<i64>,
    /// Set for all records of a topic with `keep_offsets`, and for no others.
    pub offset: Option<i64>,
    pub is_log_append_time: bool,
}

/// A key or a value.
#[derive(Debug, PartialEq, Eq)]
pub struct Payload {
    /// An index into the seed's schemas. That schema's id is put in front of the bytes once it is known.
    pub schema: Option<usize>,
    pub bytes: Vec<u8>,
}

/// The fields are those of [`Record`].
#[derive(Debug, Default)]
pub struct Entry<'a> {
    pub key: Option<Field<'a>>,
    pub value: Option<Field<'a>>,
    pub headers: Vec<Header<'a>>,
    pub partition: Option<i32>,
    pub timestamp_ms: Option<i64>,
    pub offset: Option<i64>,
    pub is_log_append_time: bool,
}

/// A key or a value. The fields are those of [`Payload`].
#[derive(Debug)]
pub struct Field<'a> {
    pub schema: Option<usize>,
    pub bytes: Cow<'a, [u8]>,
}

impl Field<'_> {
    /// Returns the bytes to store, given the id of each declared schema.
    pub fn with_schema_id(&self, schema_ids: &[i32]) -> Cow<'_, [u8]> {
        match self.schema.and_then(|index| schema_ids.get(index)) {
            Some(id) => [&[0][..], &id.to_be_bytes(), &self.bytes].concat().into(),
            None => Cow::Borrowed(&self.bytes),
        }
    }
}

impl<'a> Entry<'a> {
    pub fn to_record(&self) -> Record {
        let payload = |it: &Field<'_>| Payload { schema: it.schema, bytes: it.bytes.to_vec() };
        Record {
            key: self.key.as_ref().map(payload),
            value: self.value.as_ref().map(payload),
            headers: self.headers.iter().map(|(key, it)| (key.to_string(), it.as_deref().map(Vec::from))).collect(),
            partition: self.partition,
            timestamp_ms: self.timestamp_ms,
            offset: self.offset,
            is_log_append_time: self.is_log_append_time,
        }
    }

    /// Returns the headers in the form that a batch builder takes.
    pub fn borrowed_headers(&self) -> Vec<(&str, Option<&[u8]>)> {
        self.headers.iter().map(|(key, value)| (&**key, value.as_deref())).collect()
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u32(self.partition.map_or(ABSENT, i32::cast_unsigned));
        for number in [self.timestamp_ms, self.offset] {
            out.put_u8(number.is_some().into());
            out.put_i64(number.unwrap_or(0));
        }
        out.put_u8(self.is_log_append_time.into());
        for field in [self.key.as_ref(), self.value.as_ref()] {
            out.put_u32(field.and_then(|it| it.schema).map_or(ABSENT, |index| index as u32));
            put_bytes(out, field.map(|it| &*it.bytes));
        }
        out.put_u32(self.headers.len() as u32);
        for (key, value) in &self.headers {
            put_bytes(out, Some(key.as_bytes()));
            put_bytes(out, value.as_deref());
        }
    }

    /// Takes one entry from the front of `input`. This function and those below return `None` for malformed input.
    pub fn decode(input: &mut &'a [u8]) -> Option<Entry<'a>> {
        let partition = take_u32(input)?.map(u32::cast_signed);
        let (timestamp_ms, offset) = (take_i64(input)?, take_i64(input)?);
        let is_log_append_time = input.try_get_u8().ok()? != 0;
        let (key, value) = (take_field(input)?, take_field(input)?);
        let count = take_u32(input)?? as usize;
        let mut headers = Vec::with_capacity(count.min(input.len()));
        for _ in 0..count {
            let key = str::from_utf8(take_bytes(input)??).ok()?;
            headers.push((key.into(), take_bytes(input)?.map(Cow::Borrowed)));
        }
        Some(Entry { key, value, headers, partition, timestamp_ms, offset, is_log_append_time })
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    out.put_u32(bytes.map_or(ABSENT, |it| it.len() as u32));
    out.extend_from_slice(bytes.unwrap_or_default());
}

fn take_u32(input: &mut &[u8]) -> Option<Option<u32>> {
    input.try_get_u32().ok().map(|number| (number != ABSENT).then_some(number))
}

fn take_i64(input: &mut &[u8]) -> Option<Option<i64>> {
    let (is_present, number) = (input.try_get_u8().ok()? != 0, input.try_get_i64().ok()?);
    Some(is_present.then_some(number))
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Some(length) = take_u32(input)? else { return Some(None) };
    input.split_off(..length as usize).map(Some)
}

fn take_field<'a>(input: &mut &'a [u8]) -> Option<Option<Field<'a>>> {
    let schema = take_u32(input)?.map(|index| index as usize);
    Some(take_bytes(input)?.map(|bytes| Field { schema, bytes: bytes.into() }))
}
