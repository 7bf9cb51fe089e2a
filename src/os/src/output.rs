//! Unbuffered standard output and error: their destinations, and whether they still have a reader.

use crate::system::output::{self as system, Output};

/// Writes `bytes`, blocking if necessary. Returns how many bytes were written: all, unless the write has failed.
///
/// Files and pipes get the bytes unchanged. A Windows console shows them as UTF-8, with U+FFFD for invalid sequences.
pub fn write(output: impl Output, bytes: &[u8]) -> usize {
    system::write(output, bytes)
}

pub fn is_pipe(output: impl Output) -> bool {
    system::is_pipe(output)
}

/// Returns the bytes in a pipe that were not read yet. On macOS they are 0 once the reader has gone, and on Windows
/// always. Precondition: [`is_pipe`].
pub fn unread_bytes(output: impl Output) -> u64 {
    system::unread_bytes(output)
}

/// Whether two outputs end in the same terminal, file or pipe.
pub fn is_one_place(one: impl Output, other: impl Output) -> bool {
    system::is_one_place(one, other)
}

/// Whether the other end of a pipe, a socket or a terminal is closed. Windows reports this only for pipes, and first
/// waits for a write that is in progress.
pub fn has_reader_gone(output: impl Output) -> bool {
    system::has_reader_gone(output)
}

/// Blocks until [`has_reader_gone`], which for a file may be for ever. False if the system cannot watch this output.
pub fn wait_until_reader_has_gone(output: impl Output) -> bool {
    system::wait_until_reader_has_gone(output)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::pipe;

    #[test]
    fn outputs_with_the_same_destination_are_detected() {
        let (_reader, writer) = pipe().unwrap();
        let (_, other) = pipe().unwrap();
        assert!(is_one_place(&writer, writer.try_clone().unwrap()));
        assert!(!is_one_place(&writer, &other));
    }

    #[test]
    fn a_pipe_loses_its_reader_and_a_file_does_not() {
        let (reader, writer) = pipe().unwrap();
        assert_eq!(write(&writer, b"abc"), 3);
        assert!(is_pipe(&writer) && !has_reader_gone(&writer));
        drop(reader);
        assert!(wait_until_reader_has_gone(&writer));
        let file = tempfile::tempfile().unwrap();
        assert!(!is_pipe(&file) && !has_reader_gone(&file));
    }
}
