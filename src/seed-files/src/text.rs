//! Reads the files of a seed, completely or in parts, and names their lines in errors.

use crate::error::{Cause, LoadError, SyntaxError};
use ottla_base::text::Decoder;
use std::fmt;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

/// The limit for what must be in memory at once: one record of a stream of JSON objects, or all of any other file.
pub const FILE_BYTES_MAX: u64 = 256 << 20;
const READ_BYTES_MIN: u64 = 128 << 10;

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

/// A file, or consecutive lines of it.
#[derive(Debug)]
pub struct File {
    /// The first line.
    pub start: Place,
    /// The file name extension, in lower case.
    pub extension: String,
    pub text: String,
}

/// Reads a whole file. `named_at` is the line of the seed that refers to it, or `None` for the seed itself.
pub fn read(path: &Path, named_at: Option<&Place>) -> Result<File, LoadError> {
    let mut reader = Reader::open(path, named_at)?;
    reader.read_all()?;
    Ok(reader.part)
}

/// Reads a file as text in parts. It never seeks, so the file may be a pipe.
#[derive(Debug)]
pub struct Reader<'a> {
    path: &'a Path,
    named_at: Option<&'a Place>,
    /// `None` after the end of the file.
    source: Option<(std::fs::File, Decoder)>,
    /// What was read so far. The caller may remove text from its start.
    pub part: File,
}

impl<'a> Reader<'a> {
    /// Reads at least the first character that is not white space.
    pub fn open(path: &'a Path, named_at: Option<&'a Place>) -> Result<Reader<'a>, LoadError> {
        let start = Place { file: path.display().to_string().into(), line: 1 };
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        let mut reader = Reader { path, named_at, source: None, part: File { start, extension, text: String::new() } };
        let file = std::fs::File::open(path).map_err(|error| reader.unreadable(error))?;
        reader.source = Some((file, Decoder::default()));
        while !reader.is_at_end() && reader.part.text.trim_start().is_empty() {
            reader.read_more("it")?;
        }
        Ok(reader)
    }

    pub fn is_at_end(&self) -> bool {
        self.source.is_none()
    }

    /// Reads the rest of the file, and normalizes its line endings to `\n`.
    pub fn read_all(&mut self) -> Result<(), LoadError> {
        while !self.is_at_end() {
            self.read_more("it")?;
        }
        if self.part.text.contains('\r') {
            self.part.text = self.part.text.replace("\r\n", "\n").replace('\r', "\n");
        }
        Ok(())
    }

    /// Doubles the part, so that parsing it again after each call takes linear time. `what` names it in an error.
    pub fn read_more(&mut self, what: &str) -> Result<(), LoadError> {
        let Some((file, mut decoder)) = self.source.take() else { return Ok(()) };
        let held_bytes = self.part.text.len() as u64;
        let Some(free_bytes) = FILE_BYTES_MAX.checked_sub(held_bytes) else {
            let reason = format!("{what} has more than {} MiB", FILE_BYTES_MAX >> 20);
            return Err(self.unreadable(io::Error::new(io::ErrorKind::FileTooLarge, reason)));
        };
        let wanted_bytes = held_bytes.max(READ_BYTES_MIN).min(free_bytes + 1);
        let mut bytes = Vec::with_capacity(READ_BYTES_MIN as usize);
        (&file).take(wanted_bytes).read_to_end(&mut bytes).map_err(|error| self.unreadable(error))?;
        let mut decoded = decoder.append(&bytes, &mut self.part.text);
        if bytes.len() as u64 == wanted_bytes {
            self.source = Some((file, decoder));
        } else {
            decoded = decoded.and_then(|()| decoder.finish(&mut self.part.text));
        }
        decoded.map_err(|error| self.part.start.plus_lines(error.line - 1).error(SyntaxError::Encoding(error.cause)))
    }

    fn unreadable(&self, source: io::Error) -> LoadError {
        let path = self.path.to_owned();
        match self.named_at {
            Some(place) => place.error(Cause::Unreadable { path, source }),
            None => LoadError::Unreadable { path, source },
        }
    }
}
