//! Reads a text file in UTF-8 or UTF-16, with or without a byte order mark, and with any line endings.

use super::error::{Cause, LoadError, SyntaxError};
use std::fmt;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

pub const FILE_BYTES_MAX: u64 = 256 << 20;

/// A line of a file.
#[derive(Clone, Debug)]
pub struct Place {
    pub file: Rc<str>,
    pub line: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}", self.file, self.line)
    }
}

impl Place {
    /// Returns an error that names this line.
    pub fn error(&self, cause: impl Into<Cause>) -> LoadError {
        LoadError::at(self, cause)
    }

    pub fn plus_lines(&self, lines: usize) -> Place {
        Place { file: Rc::clone(&self.file), line: self.line + lines }
    }
}

#[derive(Debug)]
pub struct File {
    /// The first line.
    pub start: Place,
    /// The file name extension, in lower case.
    pub extension: String,
    /// The content, with line endings normalized to `\n`.
    pub text: String,
}

/// Reads and decodes a file. `named_at` is the line of the seed that refers to it, or `None` for the seed itself.
pub fn read(path: &Path, named_at: Option<&Place>) -> Result<File, LoadError> {
    let unreadable = |source| match named_at {
        Some(place) => place.error(Cause::Unreadable { path: path.to_owned(), source }),
        None => LoadError::Unreadable { path: path.to_owned(), source },
    };
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(unreadable)? as u64 > FILE_BYTES_MAX {
        let reason = format!("it has more than {} MiB", FILE_BYTES_MAX >> 20);
        return Err(unreadable(io::Error::new(io::ErrorKind::FileTooLarge, reason)));
    }
    let start = Place { file: path.display().to_string().into(), line: 1 };
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let text = decode(bytes, &start)?;
    Ok(File { start, extension, text })
}

fn decode(bytes: Vec<u8>, start: &Place) -> Result<String, LoadError> {
    let after = |text: &str| start.plus_lines(with_line_feeds(text.to_owned()).matches('\n').count());
    let decoded = match bytes[..] {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(&bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(&bytes, u16::from_be_bytes),
        _ => String::from_utf8(bytes).map_err(|error| {
            ValidPrefix(String::from_utf8_lossy(&error.as_bytes()[..error.utf8_error().valid_up_to()]).into())
        }),
    };
    let mut text = decoded.map_err(|ValidPrefix(text)| after(&text).error(SyntaxError::Encoding))?;
    // Some Windows programs end a file with Ctrl-Z.
    text.truncate(text.trim_end_matches('\x1a').len());
    text.drain(..text.len() - text.trim_start_matches('\u{feff}').len());
    // The YAML parser would take a zero byte for the end of the file.
    match text.bytes().position(|byte| byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r' | b'\x0c')) {
        Some(at) => {
            let code = text.as_bytes()[at];
            Err(after(&text[..at]).error(SyntaxError::ControlCharacter { code }))
        }
        None => Ok(with_line_feeds(text)),
    }
}

/// The text that precedes an encoding error, from which its line is computed.
struct ValidPrefix(String);

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, ValidPrefix> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for letter in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match letter {
            Ok(letter) => text.push(letter),
            Err(_) => return Err(ValidPrefix(text)),
        }
    }
    if rest.is_empty() { Ok(text) } else { Err(ValidPrefix(text)) }
}

fn with_line_feeds(text: String) -> String {
    if text.contains('\r') { text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n") } else { text }
}
