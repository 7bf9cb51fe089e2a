//! Compares two copies of a log by their segment files. It does not open the logs, because recovery would change them.

use ottla_disk::{OpenMode, Storage};
use ottla_record::batch::{BatchHeader, RECORD_BATCH_OVERHEAD};
use std::io;
use std::path::Path;

/// Whether the log in `other` begins with all the bytes of the log in `copy`, wherever their segments were rolled.
pub(super) fn is_prefix(storage: &dyn Storage, copy: &Path, other: &Path) -> io::Result<bool> {
    const CHUNK_BYTES: u64 = 64 << 10;
    let (own_names, other_names) = (segments(storage, copy)?, segments(storage, other)?);
    if own_names.first() != other_names.first() {
        return Ok(false);
    }
    let mut other_names = other_names.iter().peekable();
    let mut other_position = 0;
    for name in own_names {
        let file = storage.open(&copy.join(name), OpenMode::Read)?;
        let (mut position, len) = (0, file.len()?);
        while position < len {
            let Some(other_name) = other_names.peek() else { return Ok(false) };
            let other_file = storage.open(&other.join(other_name), OpenMode::Read)?;
            let bytes = other_file.len()?.saturating_sub(other_position).min(len - position).min(CHUNK_BYTES);
            if bytes == 0 {
                other_names.next();
                other_position = 0;
                continue;
            }
            let (mut chunk, mut other_chunk) = (vec![0; bytes as usize], vec![0; bytes as usize]);
            file.read_exact_at(&mut chunk, position)?;
            other_file.read_exact_at(&mut other_chunk, other_position)?;
            if chunk != other_chunk {
                return Ok(false);
            }
            position += bytes;
            other_position += bytes;
        }
    }
    Ok(true)
}

/// Returns the offset after the last batch whose header can be read in the last segment.
pub(super) fn end_offset(storage: &dyn Storage, dir: &Path) -> io::Result<i64> {
    let Some(name) = segments(storage, dir)?.pop() else { return Ok(0) };
    let file = storage.open(&dir.join(&name), OpenMode::Read)?;
    let mut end = name.split('.').next().and_then(|digits| digits.parse().ok()).unwrap_or(0);
    let (mut position, len) = (0, file.len()?);
    let mut bytes = [0; RECORD_BATCH_OVERHEAD];
    while position + bytes.len() as u64 <= len {
        file.read_exact_at(&mut bytes, position)?;
        let Ok(header) = BatchHeader::parse_stored(&bytes) else { break };
        end = header.next_offset();
        position += header.size_in_bytes() as u64;
    }
    Ok(end)
}

fn segments(storage: &dyn Storage, dir: &Path) -> io::Result<Vec<String>> {
    let names = storage.read_dir(dir)?.into_iter().map(|entry| entry.name);
    Ok(names.filter(|name| name.ends_with(".log") || name.ends_with(".log.swap")).collect())
}
