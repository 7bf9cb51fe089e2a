//! A checksum for Kafka's text checkpoints, which have none.
//!
//! It is a CRC-32C of everything before it, written as 32 spaces (0) and tabs (1) at the end of the last line. Kafka
//! and earlier releases ignore white space there, and drop it when they rewrite the file. So the entries stay exactly
//! Kafka's, and a checksum is never stale: a separate file could be neither replaced atomically with its checkpoint,
//! nor distinguished from one that another program has outdated.

/// The shortest run of spaces and tabs that counts as a checksum. A shorter run is taken for an editor's white space.
const BLANKS_MIN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checksum {
    /// Kafka or an earlier release wrote the file, or it has no entries.
    Absent,
    Matches,
    Differs,
}

impl Checksum {
    pub(crate) fn of(text: &str) -> Checksum {
        let text = text.strip_suffix('\n').unwrap_or(text);
        let (content, found) = text.split_at(text.trim_end_matches([' ', '\t']).len());
        // A corrupt checksum must not be mistaken for a missing one.
        let is_blank = |run: &[u8]| run.iter().all(|byte| b" \t".contains(byte));
        match found {
            _ if found.chars().eq(blanks(content)) => Checksum::Matches,
            _ if text.as_bytes().windows(BLANKS_MIN).rev().take(u32::BITS as usize).any(is_blank) => Checksum::Differs,
            _ => Checksum::Absent,
        }
    }
}

/// Adds the checksum to a checkpoint. A checkpoint without entries is left unchanged, because Kafka allows no white
/// space after the count.
pub(crate) fn with_checksum(checkpoint: &str) -> String {
    const HEADER_LINES: usize = 2;
    if checkpoint.lines().nth(HEADER_LINES).is_none() {
        return checkpoint.to_owned();
    }
    let content = checkpoint.trim_end();
    content.chars().chain(blanks(content)).chain(['\n']).collect()
}

fn blanks(content: &str) -> impl Iterator<Item = char> + use<> {
    let crc = crc32c::crc32c(content.as_bytes());
    (0..u32::BITS).rev().map(move |bit| if crc >> bit & 1 == 0 { ' ' } else { '\t' })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dirs::checkpoints::{parse, read};
    use ottla_disk::{SimStorage, Storage};
    use std::path::Path;

    const TEXT: &str = "0\n2\na 0 1000\nb 1 5000\n";

    #[test]
    fn every_flipped_bit_is_noticed() {
        let written = with_checksum(TEXT);
        assert_eq!(Checksum::of(&written), Checksum::Matches);
        for bit in 0..8 * written.len() {
            let mut bytes = written.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let read = parse(&String::from_utf8_lossy(&bytes), Path::new(""));
            assert!(read.is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_truncated_file_is_not_taken_for_one_without_a_checksum() {
        let (disk, dir, written) = (SimStorage::new(), Path::new("/"), with_checksum(TEXT));
        for length in 0..written.len() - 1 {
            disk.write_atomically(&dir.join("file"), &written.as_bytes()[..length]).unwrap();
            assert!(read(&disk, dir, "file").unwrap_or_default().is_empty(), "{length} bytes");
        }
    }

    #[test]
    fn the_words_of_the_file_stay_the_same() {
        assert!(with_checksum(TEXT).lines().map(str::trim_end).eq(TEXT.lines()));
        assert_eq!(with_checksum("0\n0\n"), "0\n0\n");
        assert_eq!([TEXT, "0\n1\na 0 1 \n"].map(Checksum::of), [Checksum::Absent; 2]);
    }
}
