//! Reads user-written text files: properties, JSON, CSV and argument files.
//!
//! Windows editors add a byte-order mark, and PowerShell's `>` writes UTF-16. Such files are converted to plain UTF-8.
//! Kafka's tools reject them, or treat the mark as part of the first word.

use std::io;

use crate::failure::Exception;
use crate::properties;

/// Reads a file, removes any byte-order mark, and converts UTF-16 to UTF-8. Other content is unchanged.
pub(crate) fn bytes(path: &str) -> Result<Vec<u8>, Exception> {
    normalize_encoding(properties::read(path)?).map_err(|why| Exception::of_file(path, &io::Error::other(why)))
}

/// Reads a file as text, with the errors of Kafka's `Utils.readFileAsString`.
pub(crate) fn read(path: &str) -> Result<String, Exception> {
    let unreadable =
        |cause| Exception::new("java.io.IOException", format!("Unable to read file {path}")).caused_by(cause);
    Ok(String::from_utf8_lossy(&bytes(path).map_err(unreadable)?).into_owned())
}

fn normalize_encoding(bytes: Vec<u8>) -> Result<Vec<u8>, &'static str> {
    match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err("the file is UTF-32: save it as UTF-8"),
        [0xef, 0xbb, 0xbf, rest @ ..] => Ok(rest.to_vec()),
        [0xff, 0xfe, rest @ ..] => of_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => of_utf16(rest, u16::from_be_bytes),
        // Detect UTF-16 without a byte-order mark: these files start with ASCII, and no other text has zero bytes.
        [1..=0x7f, 0, 1..=0x7f, 0, ..] => of_utf16(&bytes, u16::from_le_bytes),
        [0, 1..=0x7f, 0, 1..=0x7f, ..] => of_utf16(&bytes, u16::from_be_bytes),
        _ => Ok(bytes),
    }
}

fn of_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>, &'static str> {
    const BROKEN: &str = "the file begins as UTF-16, but not all of it is: save it as UTF-8";
    let (pairs, []) = bytes.as_chunks() else { return Err(BROKEN) };
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.map(String::into_bytes).map_err(|_| BROKEN)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "client.id=zürich-🚂\r\n";

    #[test]
    fn byte_order_marks_and_utf16_are_converted_to_plain_utf8() {
        for text in [TEXT.to_owned(), format!("\u{feff}{TEXT}")] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
            for file in [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(normalize_encoding(file.clone()), Ok(TEXT.into()), "{file:?}");
            }
        }
    }

    #[test]
    fn latin_1_is_left_to_the_reader_of_properties() {
        assert_eq!(normalize_encoding(b"a=\xfc".to_vec()), Ok(b"a=\xfc".to_vec()));
    }

    #[test]
    fn an_undecodable_file_is_rejected_with_its_encoding() {
        for (file, cause) in
            [(&b"\xff\xfea\0b"[..], "UTF-16"), (b"\xff\xfe\0\xd8", "UTF-16"), (b"\xff\xfe\0\0", "UTF-32")]
        {
            assert!(normalize_encoding(file.to_vec()).unwrap_err().contains(cause), "{file:?}");
        }
    }
}
