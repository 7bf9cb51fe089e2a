//! Reads a text file in UTF-8 or UTF-16, with or without a byte order mark, and with any line endings.

use super::error::{Cause, LoadError, SyntaxError};
use ottla_server::testing::state::seeds::scan;
use std::fmt;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

/// The limit for what must be in memory at once: a line of JSON Lines, or all of any other file.
pub const FILE_BYTES_MAX: u64 = 256 << 20;
/// The size of one read. It is even, so that it ends between two units of UTF-16.
const READ_BYTES: usize = 128 << 10;

/// A line of a file.
#[derive(Clone, Debug)]
pub(super) struct Place {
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
    pub(super) fn error(&self, cause: impl Into<Cause>) -> LoadError {
        LoadError::at(self, cause)
    }

    pub(crate) fn plus_lines(&self, lines: usize) -> Place {
        Place { file: Rc::clone(&self.file), line: self.line + lines }
    }
}

/// A file, or consecutive lines of it.
#[derive(Debug)]
pub(super) struct File {
    /// The first line.
    pub start: Place,
    /// The file name extension, in lower case.
    pub extension: String,
    /// The content, with line endings normalized to `\n`.
    pub text: String,
}

/// Reads and decodes a file. `named_at` is the line of the seed that refers to it, or `None` for the seed itself.
pub(super) fn read(path: &Path, named_at: Option<&Place>) -> Result<File, LoadError> {
    let mut reader = Reader::open(path, named_at)?;
    let first = reader.first_part()?;
    reader.complete(first)
}

/// Reads a file in parts that consist of complete lines. It never seeks, so the file may be a pipe.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    path: &'a Path,
    named_at: Option<&'a Place>,
    /// `None` after the end of the file.
    file: Option<std::fs::File>,
    encoding: Option<Encoding>,
    /// The bytes that were read but not returned yet, and their first line.
    pending: Vec<u8>,
    place: Place,
    read_bytes: u64,
}

impl<'a> Reader<'a> {
    pub(super) fn open(path: &'a Path, named_at: Option<&'a Place>) -> Result<Reader<'a>, LoadError> {
        let place = Place { file: path.display().to_string().into(), line: 1 };
        let mut reader =
            Reader { path, named_at, file: None, encoding: None, pending: Vec::new(), place, read_bytes: 0 };
        reader.file = Some(std::fs::File::open(path).map_err(|error| reader.unreadable(error))?);
        Ok(reader)
    }

    /// Returns the start of the file, including its first line that is not blank.
    pub(crate) fn first_part(&mut self) -> Result<File, LoadError> {
        let mut first = self.read_part()?;
        first.text.drain(..first.text.len() - first.text.trim_start_matches('\u{feff}').len());
        let mut blank_bytes = 0;
        while self.file.is_some() && first.text[blank_bytes..].trim_start().is_empty() {
            blank_bytes = first.text.len();
            self.extend(&mut first)?;
        }
        Ok(first)
    }

    pub(crate) fn next_part(&mut self) -> Result<Option<File>, LoadError> {
        self.file.is_some().then(|| self.read_part()).transpose()
    }

    /// Appends the rest of the file to its first part.
    pub(super) fn complete(mut self, mut first: File) -> Result<File, LoadError> {
        while self.file.is_some() {
            self.extend(&mut first)?;
        }
        Ok(first)
    }

    fn extend(&mut self, first: &mut File) -> Result<(), LoadError> {
        first.text += &self.read_part()?.text;
        self.check_size("it", self.read_bytes)
    }

    fn read_part(&mut self) -> Result<File, LoadError> {
        let end = self.read_lines()?;
        let rest = self.pending.split_off(end);
        let bytes = std::mem::replace(&mut self.pending, rest);
        let start = self.place.clone();
        let text = decode(bytes, self.encoding.unwrap_or(Encoding::Utf8), &start)?;
        self.place.line += text.matches('\n').count();
        let extension = self.path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        Ok(File { start, extension, text })
    }

    /// Reads until a line is complete, and returns the size of the complete lines in `pending`.
    fn read_lines(&mut self) -> Result<usize, LoadError> {
        while let Some(file) = &self.file {
            let searched = self.pending.len();
            self.check_size(format_args!("line {}", self.place.line), searched as u64)?;
            self.pending.reserve(READ_BYTES);
            let read = file.take(READ_BYTES as u64).read_to_end(&mut self.pending);
            let read = read.map_err(|error| self.unreadable(error))?;
            self.read_bytes += read as u64;
            let encoding = *self.encoding.get_or_insert(Encoding::of(&self.pending));
            if read < READ_BYTES {
                self.file = None;
            } else if let Some(end) = encoding.last_line_end(&self.pending[searched..]) {
                return Ok(searched + end);
            }
        }
        Ok(self.pending.len())
    }

    fn check_size(&self, what: impl fmt::Display, bytes: u64) -> Result<(), LoadError> {
        if bytes <= FILE_BYTES_MAX {
            return Ok(());
        }
        let reason = format!("{what} has more than {} MiB", FILE_BYTES_MAX >> 20);
        Err(self.unreadable(io::Error::new(io::ErrorKind::FileTooLarge, reason)))
    }

    fn unreadable(&self, source: io::Error) -> LoadError {
        let path = self.path.to_owned();
        match self.named_at {
            Some(place) => place.error(Cause::Unreadable { path, source }),
            None => LoadError::Unreadable { path, source },
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Encoding {
    Utf8,
    /// The function reads a unit in the file's byte order.
    Utf16(fn([u8; 2]) -> u16),
}

impl Encoding {
    fn of(start: &[u8]) -> Encoding {
        match start {
            // The mark of UTF-32 starts like that of UTF-16. As UTF-8, it gets the error about the file's encoding.
            [0xff, 0xfe, 0, 0, ..] => Encoding::Utf8,
            [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Encoding::Utf16(u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Encoding::Utf16(u16::from_be_bytes),
            _ => Encoding::Utf8,
        }
    }

    /// Returns the position after the last line ending. Trailing carriage returns do not count, because a line feed may
    /// follow them.
    fn last_line_end(self, bytes: &[u8]) -> Option<usize> {
        let (cr, lf) = (u16::from(b'\r'), u16::from(b'\n'));
        let width = if matches!(self, Encoding::Utf8) { 1 } else { 2 };
        let unit = |index: &usize| match self {
            Encoding::Utf8 => u16::from(bytes[*index]),
            Encoding::Utf16(unit) => unit([bytes[2 * index], bytes[2 * index + 1]]),
        };
        let mut candidates = (0..bytes.len() / width).rev().skip_while(|index| unit(index) == cr);
        candidates.find(|index| unit(index) == lf || unit(index) == cr).map(|index| (index + 1) * width)
    }
}

fn decode(bytes: Vec<u8>, encoding: Encoding, start: &Place) -> Result<String, LoadError> {
    let after = |text: &str| start.plus_lines(with_line_feeds(text.to_owned()).matches('\n').count());
    let decoded = match encoding {
        Encoding::Utf16(unit) => utf16(&bytes, unit),
        Encoding::Utf8 => String::from_utf8(bytes).map_err(|error| {
            ValidPrefix(String::from_utf8_lossy(&error.as_bytes()[..error.utf8_error().valid_up_to()]).into())
        }),
    };
    let mut text = decoded.map_err(|ValidPrefix(text)| after(&text).error(SyntaxError::Encoding))?;
    // Some Windows programs end a file with Ctrl-Z.
    text.truncate(text.trim_end_matches('\x1a').len());
    // The YAML parser would take a zero byte for the end of the file.
    match scan::control_character(&text) {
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
