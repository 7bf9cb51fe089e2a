//! Detects a truncated seed file or schema file of `ottla copy`. For records files, `record_count` does that.

use crate::error::{Cause, LoadError};
use crate::text::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// The name of the seed in a directory that `ottla copy` writes.
pub const COPY_FILE: &str = "seed.yaml";
/// These comments are part of the format of a copy.
pub const FIRST_LINE: &str = "# A copy by `ottla copy`. It is complete only with its last line.";
pub const LAST_LINE: &str = "# End of the copy.";
/// A path and a number follow. The number does not depend on a file's encoding, line endings or indentation.
pub const SIZE_PREFIX: &str = "# Visible ASCII characters in ";

pub fn check(path: &Path, seed: &File) -> Result<(), LoadError> {
    let text = seed.text.as_str();
    let is_truncated = match text.strip_prefix(FIRST_LINE) {
        Some(rest) => !rest.lines().rev().any(|line| line.trim() == LAST_LINE),
        None if text.is_empty() => is_in_copy(path),
        None => FIRST_LINE.starts_with(text),
    };
    if !is_truncated {
        return check_sizes(path, seed);
    }
    let reason = format!(
        "it is truncated, because the line {LAST_LINE:?} of `ottla copy` is missing. Restore the file, or copy again. \
         If you removed the line yourself, add it again"
    );
    Err(LoadError::Unreadable { path: path.to_owned(), source: io::Error::new(ErrorKind::UnexpectedEof, reason) })
}

/// An empty seed is valid, so only the files beside it can show that it was a copy.
fn is_in_copy(path: &Path) -> bool {
    let mut files = path.with_file_name("topics").read_dir().into_iter().flatten().flatten();
    path.ends_with(COPY_FILE) && files.any(|it| it.file_name().to_string_lossy().ends_with("-0.jsonl"))
}

fn check_sizes(seed_path: &Path, seed: &File) -> Result<(), LoadError> {
    for (index, line) in seed.text.lines().enumerate() {
        let Some((name, size)) = line.trim().strip_prefix(SIZE_PREFIX).and_then(|it| it.split_once(": ")) else {
            continue;
        };
        let path = seed_path.with_file_name(name);
        // The comment may have outlived its schema. If not, loading the schema reports an unreadable file.
        let (Ok(size), Ok(file)) = (size.parse::<usize>(), text::read(&path, None)) else { continue };
        let found = file.text.bytes().filter(u8::is_ascii_graphic).count();
        if found < size {
            let reason = format!(
                "it is truncated to {found} of {size} characters. Restore the file. If you edited it, remove this line \
                 of the seed"
            );
            let source = io::Error::new(ErrorKind::UnexpectedEof, reason);
            return Err(seed.start.plus_lines(index).error(Cause::Unreadable { path, source }));
        }
    }
    Ok(())
}
