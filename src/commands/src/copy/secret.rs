//! Reads the secret of `--mask-key-file`, which is either text or binary.
//!
//! Invariant: the same text gives the same secret however it was saved, and a binary key is used as it is. Nothing else
//! checks a secret, so a misread one would silently give other pseudonyms.

use ottla_base::text;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const BYTES_MAX: u64 = 64 << 10;

pub(super) fn read_secret(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {BYTES_MAX} bytes")));
    }
    secret_of(&bytes)
}

fn secret_of(file: &[u8]) -> io::Result<Vec<u8>> {
    let decoded = text::decode(file);
    let secret = match &decoded {
        Ok(text) if is_written(text, file) => text.as_bytes(),
        Err(error) if is_padded_ascii(file) => return Err((*error).into()),
        _ => file,
    };
    // An editor may add or convert the final line break, which must not change the pseudonyms.
    Ok(secret.trim_ascii_end().to_vec())
}

/// Random bytes that begin like the mark of UTF-16 are often valid in it, but nearly all are then beyond the alphabets.
fn is_written(text: &str, file: &[u8]) -> bool {
    let is_mostly_alphabetic = 2 * text.chars().filter(|it| *it < '\u{2000}').count() > text.chars().count();
    text.chars().all(|it| !it.is_control() || it.is_ascii_whitespace())
        && (str::from_utf8(file).is_ok() || text.ends_with('\n') || is_mostly_alphabetic)
}

/// Whether the file is text in an encoding that [`text::decode`] rejects: nearly every second byte is zero, and most
/// of the others are printable.
fn is_padded_ascii(file: &[u8]) -> bool {
    let zeros = file.iter().filter(|byte| **byte == 0).count();
    let printable = file.iter().filter(|byte| byte.is_ascii_graphic()).count();
    5 * zeros >= 2 * file.len() && 2 * printable > file.len() - zeros
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn text_is_the_same_secret_with_any_mark_and_line_ending() {
        for (secret, ending) in [("5f1c0a9e7b3d4268", ""), ("пароль для копий", ""), ("秘密の合言葉", "\r\n")]
        {
            let marked = format!("\u{feff}{secret}{ending}");
            let utf16 = [u16::to_le_bytes, u16::to_be_bytes].map(|unit| utf16(&marked, unit));
            for file in [format!("{secret}\n").as_bytes(), marked.as_bytes(), &utf16[0], &utf16[1]] {
                assert_eq!(secret_of(file).unwrap(), secret.as_bytes(), "{file:?}");
            }
        }
    }

    #[test]
    fn a_binary_key_is_unchanged_even_if_it_begins_like_a_mark() {
        let random = b"\x8b\x41\x07\x9c\x55\xe1\x3a\x12\xc4\x70\x2d\xb9\x66\x5e\x91\xa3";
        assert!(text::decode(&[b"\xff\xfe", &random[..]].concat()).is_ok());
        for start in [&b""[..], b"\0", b"\xff\xfe", b"\xfe\xff", b"\xef\xbb\xbf"] {
            for rest in [random, &[0x80; 16], &[0; 16]] {
                let key = [start, rest].concat();
                assert_eq!(secret_of(&key).unwrap(), key);
            }
        }
    }

    #[test]
    fn utf16_without_a_mark_is_rejected() {
        let error = secret_of(&utf16("5f1c0a9e7b3d4268\r\n", u16::to_le_bytes)).unwrap_err();
        assert!(error.to_string().contains("UTF-16 without a byte-order mark"), "{error}");
    }
}
