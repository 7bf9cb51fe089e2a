//! Finds the schema id of a key or value in Confluent's wire format: the byte 0 and a number, or the byte 1 and a GUID.
//!
//! The id is in a header, or else at the start of the key or value. As in Confluent's deserializers for Java, only the
//! last header of that name counts, and the start is read only if that header is missing or null.

use crate::batch::RecordView;
use ottla_base::ids::Uuid;
use std::fmt;

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Side {
    Key,
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    Number(i32),
    Guid(Uuid),
}

/// A key or value that names its schema. A decoder reads `indexes` and then `payload`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framing<'a> {
    pub id: SchemaId,
    /// The length of the id at the start of the key or value. It is 0 if the id is in a header.
    pub prefix_bytes: usize,
    /// Protobuf's message indexes, if they follow the id in a header. After a prefix they are part of the payload,
    /// because only the schema tells whether there are any.
    pub indexes: &'a [u8],
    /// The key or value without its prefix.
    pub payload: &'a [u8],
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Key, Side::Value];

    /// Returns `None` if this side is null, or has no schema id.
    pub fn framing<'a>(self, record: &RecordView<'a>) -> Option<Framing<'a>> {
        self.framing_in(self.of(record)?, record.headers())
    }

    /// Like [`Side::framing`], for this side's bytes and the headers of a record that is not in a batch.
    pub fn framing_in<'a>(
        self,
        bytes: &'a [u8],
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Framing<'a>> {
        match headers.filter(|(name, _)| *name == self.header().as_bytes()).last() {
            Some((_, Some(header))) => {
                let (id, indexes) = SchemaId::split(header)?;
                Some(Framing { id, prefix_bytes: 0, indexes, payload: bytes })
            }
            _ => {
                let (id, payload) = SchemaId::split(bytes)?;
                Some(Framing { id, prefix_bytes: bytes.len() - payload.len(), indexes: &[], payload })
            }
        }
    }

    pub fn of<'a>(self, record: &RecordView<'a>) -> Option<&'a [u8]> {
        match self {
            Side::Key => record.key,
            Side::Value => record.value,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Side::Key => "key",
            Side::Value => "value",
        }
    }

    /// Returns the header in which a serializer may put the id, in place of a prefix.
    pub fn header(self) -> &'static str {
        match self {
            Side::Key => "__key_schema_id",
            Side::Value => "__value_schema_id",
        }
    }

    /// Returns the subject under the default name strategy.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{self}")
    }
}

impl SchemaId {
    /// Returns the id at the start of `bytes`, and the bytes after it.
    pub(crate) fn split(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
        match bytes.split_first()? {
            (0, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Number(i32::from_be_bytes(*id)), rest)),
            (1, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Guid(Uuid::from_bytes(*id)), rest)),
            _ => None,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) => write!(f, "{number}"),
            SchemaId::Guid(guid) => write!(f, "{guid}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFIXED: &[u8] = b"\0\0\0\0\x2ax";

    fn with_headers(ids: &[Option<&'static [u8]>]) -> Option<Framing<'static>> {
        let of_key = (Side::Key.header().as_bytes(), Some(&b"\0\0\0\0\x09"[..]));
        Side::Value.framing_in(PREFIXED, ids.iter().map(|id| (Side::Value.header().as_bytes(), *id)).chain([of_key]))
    }

    #[test]
    fn an_id_is_a_number_or_a_guid() {
        assert_eq!(SchemaId::split(PREFIXED), Some((SchemaId::Number(42), &b"x"[..])));
        assert_eq!(SchemaId::split(&[1; 17]), Some((SchemaId::Guid(Uuid::from_bytes([1; 16])), &[][..])));
        for bytes in [&b""[..], b"\0\0\0\x01", &[1; 16], b"plain text"] {
            assert_eq!(SchemaId::split(bytes), None);
        }
    }

    #[test]
    fn the_last_header_counts_and_the_prefix_only_if_that_is_missing_or_null() {
        let (first, last) = (Some(&b"\0\0\0\0\x01"[..]), Some(&b"\0\0\0\0\x02\x02\x04"[..]));
        let in_header = Framing { id: SchemaId::Number(2), prefix_bytes: 0, indexes: &[2, 4], payload: PREFIXED };
        let in_prefix = Framing { id: SchemaId::Number(42), prefix_bytes: 5, indexes: &[], payload: b"x" };
        assert_eq!(with_headers(&[first, last]), Some(in_header));
        assert_eq!([with_headers(&[]), with_headers(&[first, None])], [Some(in_prefix); 2]);
        assert_eq!(with_headers(&[first, Some(b"no id")]), None);
    }
}
