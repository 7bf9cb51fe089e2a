//! Requests with strings that are not UTF-8. Kafka reads them with U+FFFD in place of invalid bytes. The decoders
//! reject them, so such a body is rewritten first.
//!
//! A string can grow to three times its size. [`audit`] only measures the growth, so that the caller can reserve the
//! memory before [`Audited::repaired`] allocates it. A valid body is not copied.

use crate::api::PEER;
use crate::audit::{AuditError, Found, STRING_MAX, walk_request};
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::Sink;
use std::ops::Range;

const REPLACEMENT: &str = "\u{fffd}";

/// A request's body that has passed the audit.
#[derive(Debug)]
pub struct Audited {
    api_key: i16,
    version: i16,
    body: Bytes,
    needs_repair: bool,
    /// An upper bound of the heap that the decoded request takes beside the frame, with the copy that a repair makes.
    pub decoded_bytes: usize,
}

/// As [`crate::audit::audit_request`], but also checks the strings. A string that would exceed the protocol's limit
/// after repair is rejected: no response and no record could hold it.
pub fn audit(api_key: i16, version: i16, body: Bytes) -> Result<Audited, AuditError> {
    if api_key == PEER {
        return Ok(Audited { api_key, version, needs_repair: false, decoded_bytes: body.len(), body });
    }
    let mut repaired_bytes = 0;
    let mut too_long = None;
    let mut check_text = |offset, value: Range<usize>| {
        if !is_utf8(&body[value.clone()]) {
            let length = repaired_length(&body[value]);
            // The string's length and the sizes of the tags around it may need more bytes too.
            repaired_bytes += length + 8;
            if length as i64 > STRING_MAX {
                too_long = Some(AuditError::BadLength { offset, length: length as i64 });
            }
        }
    };
    let mut decoded_bytes = walk_request(
        api_key,
        version,
        &body,
        #[inline(always)]
        |found| {
            if let Found::Text { offset, value } = found {
                check_text(offset, value);
            }
        },
    )?;
    let needs_repair = repaired_bytes > 0;
    if needs_repair {
        decoded_bytes += body.len() + repaired_bytes;
    }
    too_long.map_or(Ok(Audited { api_key, version, body, needs_repair, decoded_bytes }), Err)
}

impl Audited {
    /// The body, with all its strings in UTF-8.
    pub fn repaired(self) -> Bytes {
        if self.needs_repair { self.rewritten() } else { self.body }
    }

    #[cold]
    fn rewritten(&self) -> Bytes {
        let is_flexible = crate::api::Api::of(self.api_key).is_some_and(|api| api.is_flexible(self.version));
        let mut writer = Writer { body: &self.body, copied: 0, out: BytesMut::new(), open_tags: Vec::new() };
        // The same walk has succeeded in the audit.
        let _ = walk_request(self.api_key, self.version, &self.body, |found| match found {
            Found::Text { offset, value } if !is_utf8(&self.body[value.clone()]) => {
                writer.replace_text(offset, value, is_flexible);
            }
            Found::Tag { offset, value } => writer.open_tag(offset, value),
            _ => {}
        });
        writer.copy_until(self.body.len());
        writer.out.freeze()
    }
}

/// Copies a body, and gives each tagged field the size that its value has afterwards.
struct Writer<'a> {
    body: &'a [u8],
    /// What is before this position of `body` has been written or replaced.
    copied: usize,
    out: BytesMut,
    /// For each tagged field that encloses `copied`: where it ends in `body`, and the output that precedes its size.
    open_tags: Vec<(usize, BytesMut)>,
}

impl Writer<'_> {
    fn replace_text(&mut self, offset: usize, value: Range<usize>, is_flexible: bool) {
        self.copy_until(offset);
        self.copied = value.end;
        let text = &self.body[value];
        match is_flexible {
            true => self.out.put_uvarint(repaired_length(text) as u32 + 1),
            false => self.out.put_i16(repaired_length(text) as i16),
        }
        pieces(text).for_each(|piece| self.out.put_slice(piece.as_bytes()));
    }

    fn open_tag(&mut self, offset: usize, value: Range<usize>) {
        self.copy_until(offset);
        self.copied = value.start;
        self.open_tags.push((value.end, std::mem::take(&mut self.out)));
    }

    fn copy_until(&mut self, position: usize) {
        while let Some((end, before)) = self.open_tags.pop_if(|(end, _)| *end <= position) {
            self.out.put_slice(&self.body[self.copied..end]);
            self.copied = end;
            let value = std::mem::replace(&mut self.out, before);
            self.out.put_uvarint(value.len() as u32);
            self.out.put_slice(&value);
        }
        self.out.put_slice(&self.body[self.copied..position]);
        self.copied = position;
    }
}

#[inline]
fn is_utf8(text: &[u8]) -> bool {
    text.is_ascii() || std::str::from_utf8(text).is_ok()
}

fn repaired_length(text: &[u8]) -> usize {
    pieces(text).map(str::len).sum()
}

/// The text that Java decodes from `bytes`, in pieces.
pub(crate) fn pieces(mut bytes: &[u8]) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let chunk = bytes.utf8_chunks().next()?;
        let (piece, taken) = match bytes {
            // Java replaces an encoded surrogate as a whole, and Rust byte by byte.
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => (REPLACEMENT, 3),
            [0xed, 0xa0..=0xbf, ..] => (REPLACEMENT, 2),
            _ if chunk.valid().is_empty() => (REPLACEMENT, chunk.invalid().len()),
            _ => (chunk.valid(), chunk.valid().len()),
        };
        bytes = &bytes[taken..];
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::fetch_request::{FetchTopic, ReplicaState};
    use crate::messages::{FetchRequest, TopicName};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    const FETCH: i16 = 1;

    /// The expected texts were printed by Java's `new String(bytes, UTF_8)`, with `?` for U+FFFD.
    #[test]
    fn bytes_are_replaced_as_java_replaces_them() {
        for (bytes, expected) in [
            (&b"\x0a\xc8\x1e\xff"[..], "\x0a?\x1e?"),
            (b"\xed\xa0\xbd\xed\xb8\x80", "??"),
            (b"\xed\xa0", "?"),
            (b"\xed\xa0\xc3\xa4", "?ä"),
            (b"\xe2\x82A", "?A"),
            (b"\xe0\x80\x80", "???"),
            (b"\xf0\x9f\x98", "?"),
            (b"\xf4\x90\x80\x80", "????"),
            (b"\xc0\x80", "??"),
        ] {
            assert_eq!(pieces(bytes).collect::<String>(), expected.replace('?', REPLACEMENT), "{bytes:x?}");
        }
    }

    /// A Fetch with `text` in an array, at the top level and, from version 12 on, in a tagged field before another one.
    fn fetch(version: i16, text: &str) -> Bytes {
        let text = StrBytes::from_string(text.to_owned());
        let topic = FetchTopic::default().with_topic(TopicName(text.clone()));
        let mut request = FetchRequest::default().with_rack_id(text.clone());
        request.topics = vec![topic; if version < 13 { 2 } else { 0 }];
        request.cluster_id = (version >= 12).then_some(text);
        if version >= 15 {
            request.replica_state = ReplicaState::default().with_replica_epoch(7);
        }
        let mut body = BytesMut::new();
        request.encode(&mut body, version).unwrap();
        body.freeze()
    }

    /// Returns `body` with each `~` replaced by 0xfe, which is invalid UTF-8.
    fn with_invalid_utf8(body: &[u8]) -> Bytes {
        body.iter().map(|byte| if *byte == b'~' { 0xfe } else { *byte }).collect()
    }

    #[test]
    fn lengths_and_sizes_of_tags_grow_with_their_strings() {
        for version in [11, 12, 15] {
            for count in [1, 50, 10_922] {
                let body = with_invalid_utf8(&fetch(version, &format!("a{}", "~".repeat(count))));
                let expected = fetch(version, &format!("a{}", REPLACEMENT.repeat(count)));
                let audited = audit(FETCH, version, body).unwrap();
                assert!(audited.decoded_bytes > expected.len());
                assert!(audited.repaired() == expected, "version {version}, {count} bytes");
            }
        }
    }

    #[test]
    fn a_string_that_would_grow_beyond_the_limit_is_rejected() {
        let rejection = audit(FETCH, 11, with_invalid_utf8(&fetch(11, &"~".repeat(10_923)))).unwrap_err();
        assert!(matches!(rejection, AuditError::BadLength { length: 32_769, .. }), "{rejection}");
    }

    #[test]
    fn a_valid_body_is_not_copied() {
        let body = fetch(12, "größe");
        let audited = audit(FETCH, 12, body.clone()).unwrap();
        assert_eq!(Ok(audited.decoded_bytes), crate::audit::audit_request(FETCH, 12, &body));
        assert_eq!(audited.repaired().as_ptr(), body.as_ptr());
    }
}
