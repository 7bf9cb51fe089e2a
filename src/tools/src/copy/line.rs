//! Formats a record as one line of a seed's records file. Pure.
//!
//! Invariant: the loader restores the exact bytes of the key, the value and the header values.

use super::limits::{OVERHEAD_BYTES, PREFIX_BYTES};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_client::consumer::TimestampType;
use ottla_schema::json;
use std::io::{self, Write};

pub struct Line<'a> {
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    /// The key and the value.
    pub payloads: [Option<&'a [u8]>; 2],
    /// The key and the value as JSON, if they have a schema.
    pub decoded: [Option<String>; 2],
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

impl Line<'_> {
    /// Returns what the loader counts towards its limit. This is also an upper bound for a batch with only this record.
    pub fn seed_bytes(&self) -> usize {
        let payloads = self.payloads.iter().flatten().map(|it| PREFIX_BYTES + it.len());
        let headers = self
            .headers
            .iter()
            .map(|(key, value)| OVERHEAD_BYTES + String::from_utf8_lossy(key).len() + value.map_or(0, <[u8]>::len));
        OVERHEAD_BYTES + payloads.chain(headers).sum::<usize>()
    }

    pub fn write(&self, out: &mut Vec<u8>) -> io::Result<()> {
        let Line { partition, offset, timestamp, .. } = self;
        write!(out, r#"{{"partition":{partition},"offset":{offset},"timestamp":{timestamp}"#)?;
        if self.timestamp_type == TimestampType::LogAppendTime {
            out.extend(br#","timestamp_type":"LogAppendTime""#);
        }
        for ((name, payload), decoded) in ["key", "value"].into_iter().zip(self.payloads).zip(&self.decoded) {
            field(name, payload, out)?;
            // A record of JSON Schema may have line breaks.
            if let Some(json) = decoded.as_deref().and_then(|text| json::compact(text).ok()) {
                write!(out, r#","{name}_decoded":{json}"#)?;
            }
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
    let is_control = |byte: u8| (byte < b' ' && byte != b'\t' && byte != b'\n' && byte != b'\r') || byte == 127;
    // Unlike `any`, a loop without an early exit can be vectorized.
    let has_control = || bytes.iter().fold(false, |found, byte| found | is_control(*byte));
    if let Some(text) = str::from_utf8(bytes).ok().filter(|_| !has_control()) {
        out.extend(b"\":");
        return Ok(serde_json::to_writer(out, text)?);
    }
    out.extend(b"_base64\":\"");
    out.extend(STANDARD.encode(bytes).as_bytes());
    out.write_all(b"\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_readable_and_other_bytes_are_base64() {
        let line = Line {
            partition: 1,
            offset: 7,
            timestamp: -1,
            timestamp_type: TimestampType::CreateTime,
            payloads: [Some(b"a\"\n"), Some(b"\0\0\0\x01")],
            decoded: [None, Some("{\n\"a\": 1}".to_owned())],
            headers: &[(b"h", None), (b"h", Some(b"")), (b"", Some(b"\xff"))],
        };
        let mut out = Vec::new();
        line.write(&mut out).unwrap();
        let expected = concat!(
            r#"{"partition":1,"offset":7,"timestamp":-1,"key":"a\"\n","value_base64":"AAAAAQ==","#,
            r#""value_decoded":{"a":1},"headers":[{"key":"h","value":null},{"key":"h","value":""},"#,
            r#"{"key":"","value_base64":"/w=="}]}"#,
            "\n"
        );
        assert_eq!(String::from_utf8(out).unwrap(), expected);
        assert_eq!(line.seed_bytes(), 420);
    }
}
