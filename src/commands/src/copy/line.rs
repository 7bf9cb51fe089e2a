//! Formats a record as one line of a seed's records file. Pure.
//!
//! Invariants
//! - The loader restores the exact bytes of the key, the value and the header values.
//! - A line has each of them once, so the loader cannot ignore an edit.

use super::limits::{OVERHEAD_BYTES, PREFIX_BYTES};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_client::consumer::TimestampType;
use std::io::{self, BufRead, Write};

pub(crate) const POSITION_BYTES_MAX: usize = 64;
/// How much text is escaped at once. Twice as much space is reserved for it.
const ESCAPE_BYTES: usize = 4096;

/// Starts a line.
pub(crate) fn write_position(partition: i32, offset: i64, out: &mut Vec<u8>) -> io::Result<()> {
    write!(out, r#"{{"partition":{partition},"offset":{offset}"#)
}

/// Reads a line, and appends it to `out` with a new position.
pub(crate) fn read_moved(lines: &mut impl BufRead, partition: i32, offset: i64, out: &mut Vec<u8>) -> io::Result<()> {
    lines.skip_until(b',')?;
    lines.skip_until(b',')?;
    write_position(partition, offset, out)?;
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
        write!(out, r#","timestamp":{}"#, self.timestamp)?;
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
    if str::from_utf8(bytes).is_err() || !bytes.chunks(ESCAPE_BYTES).all(|text| escape(text, out)) {
        out.truncate(name_end);
        out.extend(b"_base64\":\"");
        out.extend(STANDARD.encode(bytes).as_bytes());
    }
    out.write_all(b"\"")
}

/// Appends text with JSON's escapes. Returns false if it has a control character other than a tab or a line ending.
///
/// This takes eight bytes at a time. serde_json takes one, and needs three to seven times as long.
fn escape(mut text: &[u8], out: &mut Vec<u8>) -> bool {
    let mut end = out.len();
    out.resize(end + 2 * text.len(), 0);
    let space = out.as_mut_slice();
    loop {
        while let (Some(word), Some(target)) = (text.first_chunk(), space[end..].first_chunk_mut()) {
            *target = *word;
            let special = special_bytes(u64::from_le_bytes(*word));
            if special != 0 {
                let plain = special.trailing_zeros() as usize / 8;
                (text, end) = (&text[plain..], end + plain);
                break;
            }
            (text, end) = (&text[8..], end + 8);
        }
        let [byte, rest @ ..] = text else { break };
        let (first, second, count) = match *byte {
            b'"' | b'\\' => (b'\\', *byte, 2),
            b'\t' => (b'\\', b't', 2),
            b'\n' => (b'\\', b'n', 2),
            b'\r' => (b'\\', b'r', 2),
            ..b' ' | 127 => return false,
            _ => (*byte, 0, 1),
        };
        (space[end], space[end + 1]) = (first, second);
        (text, end) = (rest, end + count);
    }
    out.truncate(end);
    true
}

/// Sets a bit in the lowest byte that is a control character, a quote or a backslash, and none in the bytes below it.
fn special_bytes(word: u64) -> u64 {
    const ONES: u64 = u64::MAX / 255;
    // A subtraction sets the high bit of an ASCII byte only if it underflows.
    let equal = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
    (word.wrapping_sub(ONES * 0x20) | equal(b'"') | equal(b'\\') | equal(127)) & !word & (ONES * 0x80)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_character_at_every_position_is_escaped_as_by_serde_json() {
        for (letter, before) in ('\0'..='\u{ff}').flat_map(|it| (0..18).chain([4095]).map(move |at| (it, at))) {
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
    fn text_is_readable_and_other_bytes_are_base64() {
        let line = Line {
            timestamp: -1,
            timestamp_type: TimestampType::CreateTime,
            payloads: [Some(b"a\"\n"), Some(b"\0\0\0\x01")],
            headers: &[(b"h", None), (b"h", Some(b"")), (b"", Some(b"\xff"))],
        };
        let mut out = Vec::new();
        write_position(1, 7, &mut out).unwrap();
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
