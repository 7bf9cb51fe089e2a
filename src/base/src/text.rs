//! Turns the bytes of a file that a user wrote into text.
//!
//! A byte-order mark selects UTF-8 or UTF-16, and is removed. Nothing is guessed, and line endings are not changed.
//! Callers read the bytes, because each has its own limits, and add the file's name to an error.

use encoding_rs::{DecoderResult, Encoding, UTF_8};
use std::io;
use thiserror::Error;

/// Why a file is not text. The message never quotes the file, which may hold secrets.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("line {line} {cause}")]
pub struct NotText {
    pub line: usize,
    pub cause: Cause,
}

#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum Cause {
    #[error("is not valid {encoding}: save the file as UTF-8")]
    Malformed { encoding: &'static str },
    #[error(
        "has a NUL byte, so the file is binary, UTF-32, or UTF-16 without a byte-order mark: save it as UTF-8 text"
    )]
    Nul,
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the text of a file, which is UTF-8 unless it has a byte-order mark.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let mut text = String::new();
    let mut decoder = Decoder::default();
    decoder.append(bytes, &mut text)?;
    decoder.finish(&mut text)?;
    Ok(text)
}

/// As [`decode`], but a file without a mark is Latin-1, as Java's properties are.
pub fn decode_or_latin1(bytes: &[u8]) -> Result<String, NotText> {
    match Encoding::for_bom(bytes) {
        Some(_) => decode(bytes),
        None => decode(encoding_rs::mem::decode_latin1(bytes).as_bytes()),
    }
}

/// Does the work of [`decode`] for a file that is read in parts. The line of an error is counted within `text`.
pub struct Decoder(encoding_rs::Decoder);

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder(UTF_8.new_decoder())
    }
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0.encoding().name())
    }
}

impl Decoder {
    /// Appends the next part of the file, which may end within a character, to `text`.
    pub fn append(&mut self, bytes: &[u8], text: &mut String) -> Result<(), NotText> {
        self.convert(bytes, text, false)
    }

    /// Fails if the file ends within a character.
    pub fn finish(mut self, text: &mut String) -> Result<(), NotText> {
        self.convert(&[], text, true)
    }

    fn convert(&mut self, bytes: &[u8], text: &mut String, is_last: bool) -> Result<(), NotText> {
        let start = text.len();
        // The length is unknown only if it overflows, and then no allocation could succeed.
        text.reserve(self.0.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or(usize::MAX));
        let (result, _) = self.0.decode_to_string_without_replacement(bytes, text, is_last);
        let (before, cause) = match memchr::memchr(0, &text.as_bytes()[start..]) {
            Some(at) => (&text[..start + at], Cause::Nul),
            None if result == DecoderResult::InputEmpty => return Ok(()),
            None => (&text[..], Cause::Malformed { encoding: self.0.encoding().name() }),
        };
        Err(NotText { line: 1 + before.matches(['\n', '\r']).count() - before.matches("\r\n").count(), cause })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "client.id=zürich-🚂\r\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn a_mark_selects_the_encoding_however_the_file_is_divided() {
        let marked = format!("\u{feff}{TEXT}");
        for file in [marked.clone().into_bytes(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)] {
            assert_eq!(decode(&file).unwrap(), TEXT);
            assert_eq!(decode_or_latin1(&file).unwrap(), TEXT);
            let (mut decoder, mut text) = (Decoder::default(), String::new());
            file.chunks(1).for_each(|part| decoder.append(part, &mut text).unwrap());
            decoder.finish(&mut text).unwrap();
            assert_eq!(text, TEXT);
        }
    }

    #[test]
    fn without_a_mark_the_caller_chooses_the_encoding() {
        assert_eq!(decode(TEXT.as_bytes()).unwrap(), TEXT);
        assert_eq!(decode_or_latin1(b"\xfc\x80\xc3\xbc").unwrap(), "ü\u{80}Ã¼");
    }

    #[test]
    fn an_error_names_the_line_and_the_cause() {
        for (file, expected) in [
            (&b"a\r\nb\rc\n\xfc"[..], "line 4 is not valid UTF-8"),
            (b"a\xc3", "line 1 is not valid UTF-8"),
            (b"\xff\xfe\n\0b", "line 2 is not valid UTF-16LE"),
            (b"\xfe\xff\xd8\0\0a", "line 1 is not valid UTF-16BE"),
            (&utf16(TEXT, u16::to_le_bytes), "line 1 has a NUL byte"),
            (b"\xff\xfe\0\0a\0\0\0", "line 1 has a NUL byte"),
            (b"\0\0\xfe\xff\0\0\0a", "line 1 has a NUL byte"),
        ] {
            let message = decode(file).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{file:?}: {message}");
        }
        assert_eq!(decode_or_latin1(&utf16(TEXT, u16::to_be_bytes)), Err(NotText { line: 1, cause: Cause::Nul }));
    }
}
