//! Formats a record as one line of a seed's records file. Pure.
//!
//! Invariants
//! - The loader restores the exact bytes of the key, the value and the header values.
//! - A line has each of them once, so the loader cannot ignore an edit.

use super::limits::{OVERHEAD_BYTES, PREFIX_BYTES};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use core::fmt::NumBuffer;
use ottla_client::consumer::TimestampType;
use std::io::{self, BufRead, Write};

pub(crate) const POSITION_BYTES_MAX: usize = 64;

/// Starts a line.
pub(crate) fn write_position(partition: i32, offset: i64, out: &mut Vec<u8>) {
    write_number(br#"{"partition":"#, partition.into(), out);
    write_number(br#","offset":"#, offset, out);
}

fn write_number(name: &[u8], number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(name);
    out.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
}

/// Reads a line, and appends it to `out` with a new position.
pub(crate) fn read_moved(lines: &mut impl BufRead, partition: i32, offset: i64, out: &mut Vec<u8>) -> io::Result<()> {
    lines.skip_until(b',')?;
    lines.skip_until(b',')?;
    write_position(partition, offset, out);
    out.push(b',');
    if lines.read_until(b'\n', out)? == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
}

/// The rest of a line, after its position.
pub(crate) struct Line<'a> {
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    /// The key and the value.
    pub payloads: [Option<&'a [u8]>; 2],
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

impl Line<'_> {
    /// Returns what the loader counts towards its limit. This is also an upper bound for a batch with only this record.
    pub(crate) fn seed_bytes(&self) -> usize {
        let payloads = self.payloads.iter().flatten().map(|it| PREFIX_BYTES + it.len());
        let headers = self
            .headers
            .iter()
            .map(|(key, value)| OVERHEAD_BYTES + String::from_utf8_lossy(key).len() + value.map_or(0, <[u8]>::len));
        OVERHEAD_BYTES + payloads.chain(headers).sum::<usize>()
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) -> io::Result<()> {
        write_number(br#","timestamp":"#, self.timestamp, out);
        if self.timestamp_type == TimestampType::LogAppendTime {
            out.extend(br#","timestamp_type":"LogAppendTime""#);
        }
        for (name, payload) in ["key", "value"].into_iter().zip(self.payloads) {
            field(name, payload, out)?;
        }
        for (index, (key, value)) in self.headers.iter().enumerate() {
            out.extend(if index == 0 { r#","headers":[{"key":"# } else { r#"},{"key":"# }.as_bytes());
            serde_json::to_writer(&mut *out, &String::from_utf8_lossy(key))?;
            field("value", *value, out)?;
        }
        out.write_all(if self.headers.is_empty() { b"}\n" } else { b"}]}\n" })
    }
}

fn field(name: &str, bytes: Option<&[u8]>, out: &mut Vec<u8>) -> io::Result<()> {
    out.extend(b",\"");
    out.extend(name.as_bytes());
    let Some(bytes) = bytes else { return out.write_all(b"\":null") };
    let name_end = out.len();
    out.extend(b"\":\"");
    if str::from_utf8(bytes).is_err() || !escape(bytes, out) {
        out.truncate(name_end);
        out.extend(b"_base64\":\"");
        out.extend(STANDARD.encode(bytes).as_bytes());
    }
    out.write_all(b"\"")
}

/// Appends text with JSON's escapes. Returns false if it has a control character other than a tab or a line ending.
///
/// JSON has a quote every few bytes, so this has no branch for them. serde_json needs several times as long.
fn escape(text: &[u8], out: &mut Vec<u8>) -> bool {
    /// For each byte: two bytes to write, how many of them count, and whether it is rejected.
    const ESCAPES: [[u8; 4]; 256] = {
        let (mut escapes, mut index) = ([[0; 4]; 256], 0);
        while index < escapes.len() {
            escapes[index] = match index as u8 {
                byte @ (b'"' | b'\\') => [b'\\', byte, 2, 0],
                b'\t' => [b'\\', b't', 2, 0],
                b'\n' => [b'\\', b'n', 2, 0],
                b'\r' => [b'\\', b'r', 2, 0],
                byte => [byte, 0, 1, byte.is_ascii_control() as u8],
            };
            index += 1;
        }
        escapes
    };
    // The index is a byte, so no write needs a bounds check.
    let mut escaped = [0; u8::MAX as usize + 2];
    for piece in text.chunks(96) {
        // Without an early exit, the compiler checks many bytes at once.
        if !piece.iter().fold(false, |has, byte| has | byte.is_ascii_control() | (*byte == b'"') | (*byte == b'\\')) {
            out.extend_from_slice(piece);
            continue;
        }
        let (mut end, mut rejected) = (0_u8, 0);
        for byte in piece {
            let [first, second, count, is_rejected] = ESCAPES[usize::from(*byte)];
            escaped[usize::from(end)..][..2].copy_from_slice(&[first, second]);
            (end, rejected) = (end + count, rejected | is_rejected);
        }
        if rejected != 0 {
            return false;
        }
        out.extend_from_slice(&escaped[..usize::from(end)]);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_files::simple::{Data, Parser};

    #[test]
    fn every_character_at_every_position_is_escaped_as_by_serde_json() {
        for (letter, before) in ('\0'..='\u{ff}').flat_map(|it| (0..18).chain([95, 96, 4095]).map(move |at| (it, at))) {
            for after in ["", "\"", "# é\\\\\"\"]and more"] {
                let (text, mut out) = (format!("{}{letter}{after}", " ".repeat(before)), Vec::new());
                field("v", Some(text.as_bytes()), &mut out).unwrap();
                let expected = if letter.is_ascii_control() && !"\t\n\r".contains(letter) {
                    format!(r#","v_base64":"{}""#, STANDARD.encode(text))
                } else {
                    format!(r#","v":{}"#, serde_json::Value::from(text))
                };
                assert_eq!(String::from_utf8(out).unwrap(), expected);
            }
        }
    }

    #[test]
    fn the_search_reads_back_every_line() {
        let (quotes, bytes) = ("\"".repeat(500), Vec::from_iter(0..=u8::MAX));
        let payloads = [None, Some(&b""[..]), Some(quotes.as_bytes()), Some("é\\\n".as_bytes()), Some(&bytes)];
        for (timestamp, payload) in [i64::MIN, -1, 0, 1, i64::MAX].into_iter().zip(payloads) {
            let (timestamp_type, headers) = (TimestampType::LogAppendTime, &[(&bytes[..128], payload); 100]);
            let mut out = Vec::new();
            write_position(i32::MAX, i64::MAX, &mut out);
            Line { timestamp, timestamp_type, payloads: [payload; 2], headers }.write(&mut out).unwrap();
            let (read, length) = Parser::default().record(str::from_utf8(&out).unwrap()).unwrap();
            assert_eq!((length, read.offset, read.timestamp_ms), (out.len(), Some(i64::MAX), Some(timestamp)));
            assert_eq!(Vec::from_iter(read.headers.iter().map(|(name, it)| (name.as_bytes(), it.as_deref()))), headers);
            assert!([read.key, read.value].into_iter().all(|it| it.map(Data::into_bytes).as_deref() == payload));
        }
    }

    #[test]
    fn text_is_readable_and_other_bytes_are_base64() {
        let line = Line {
            timestamp: -1,
            timestamp_type: TimestampType::CreateTime,
            payloads: [Some(b"a\"\n"), Some(b"\0\0\0\x01")],
            headers: &[(b"h", None), (b"h", Some(b"")), (b"", Some(b"\xff"))],
        };
        let mut out = Vec::new();
        write_position(1, 7, &mut out);
        line.write(&mut out).unwrap();
        let expected = concat!(
            r#"{"partition":1,"offset":7,"timestamp":-1,"key":"a\"\n","value_base64":"AAAAAQ==","#,
            r#""headers":[{"key":"h","value":null},{"key":"h","value":""},"#,
            r#"{"key":"","value_base64":"/w=="}]}"#,
            "\n"
        );
        assert_eq!(String::from_utf8(out).unwrap(), expected);
        assert_eq!(line.seed_bytes(), 420);
        let mut moved = Vec::new();
        read_moved(&mut expected.repeat(2).as_bytes(), 12, 0, &mut moved).unwrap();
        assert_eq!(moved, expected.replace(r#"1,"offset":7"#, r#"12,"offset":0"#).as_bytes());
    }
}
