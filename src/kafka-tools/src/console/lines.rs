//! Splits standard input into lines like Java's `BufferedReader`: at `\n`, `\r` or `\r\n`.
//!
//! Reads run on the blocking pool, so that batches are sent while the tool waits for input.

use ottla_base::text::{Decoder, NotText};
use std::io::{self, BufRead};
use std::ops::Range;

/// Bounds the buffer for input without line breaks. It exceeds a broker's default maximum request size.
const LINE_BYTES_MAX: usize = 128 << 20;

#[derive(Default)]
pub(super) struct Lines {
    buffer: Vec<u8>,
    /// The position of the next line in `buffer`.
    start: usize,
    /// How many bytes after `start` are known to contain no line break.
    searched: usize,
    follows_return: bool,
    is_at_end: bool,
    /// Without it, the lines are the bytes of the input.
    decoder: Option<Decoder>,
    /// How many lines have been returned.
    count: usize,
}

impl Lines {
    /// For input that a user has saved as text, which may have a byte-order mark.
    pub(super) fn of_text() -> Lines {
        Lines { decoder: Some(Decoder::default()), ..Lines::default() }
    }

    pub(super) async fn next(&mut self) -> io::Result<Option<&[u8]>> {
        loop {
            let line = self.split_line();
            if line.is_some() || self.is_at_end {
                return Ok(line.map(|line| &self.buffer[line]));
            }
            if self.searched > LINE_BYTES_MAX {
                return Err(io::Error::other(format!("A line is longer than {LINE_BYTES_MAX} bytes.")));
            }
            self.add(&tokio::task::spawn_blocking(read_some).await??)?;
        }
    }

    /// Appends input. An empty slice marks the end of the input.
    fn add(&mut self, bytes: &[u8]) -> Result<(), NotText> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        self.is_at_end = bytes.is_empty();
        let Some(decoder) = &mut self.decoder else {
            self.buffer.extend_from_slice(bytes);
            return Ok(());
        };
        let mut text = String::new();
        let decoded =
            if self.is_at_end { std::mem::take(decoder).finish(&mut text) } else { decoder.append(bytes, &mut text) };
        self.buffer.extend_from_slice(text.as_bytes());
        let counted_lines = self.count - usize::from(self.follows_return && text.starts_with('\n'));
        decoded.map_err(|error| NotText { line: counted_lines + error.line, ..error })
    }

    fn split_line(&mut self) -> Option<Range<usize>> {
        let first = *self.buffer.get(self.start)?;
        self.start += usize::from(std::mem::take(&mut self.follows_return) && first == b'\n');
        let (start, rest) = (self.start, &self.buffer[self.start..]);
        let length = match rest[self.searched..].iter().position(|byte| matches!(byte, b'\n' | b'\r')) {
            Some(at) => self.searched + at,
            None if self.is_at_end && !rest.is_empty() => rest.len(),
            None => {
                self.searched = rest.len();
                return None;
            }
        };
        (self.start, self.searched, self.follows_return) = (start + length + 1, 0, rest.get(length) == Some(&b'\r'));
        self.count += 1;
        Some(start..start + length)
    }
}

fn read_some() -> io::Result<Vec<u8>> {
    Ok(io::BufReader::with_capacity(64 << 10, io::stdin()).fill_buf()?.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_the_same_however_the_input_arrives() {
        for input in ["a\r\n\nbb\r\rc\nlast", "a\n\r\nbb\n\nc\rlast\r\n"] {
            for size in 1..=input.len() {
                let (mut lines, mut seen) = (Lines::default(), Vec::new());
                for piece in input.as_bytes().chunks(size).chain([&[][..]]) {
                    lines.add(piece).unwrap();
                    while let Some(line) = lines.split_line() {
                        seen.push(String::from_utf8(lines.buffer[line].to_vec()).unwrap());
                    }
                }
                assert_eq!(seen, ["a", "", "bb", "", "c", "last"], "{input:?} in pieces of {size}");
            }
        }
    }

    #[test]
    fn text_follows_its_mark_and_an_error_names_its_line() {
        let input = b"\xff\xfea\0\r\0\n\0\xfc\0\r\0\n\0\0\0";
        let (mut lines, mut seen) = (Lines::of_text(), Vec::new());
        for piece in input[..12].chunks(1) {
            lines.add(piece).unwrap();
            seen.extend(lines.split_line().map(|line| lines.buffer[line].to_vec()));
        }
        assert_eq!(seen, ["a", "ü"].map(str::as_bytes));
        assert_eq!(lines.add(&input[12..]).unwrap_err().line, 3);
    }
}
