//! Finds masked values in one string or in binary data, in time that is linear in its length. Pure.

use super::evidence::Clue;
use super::kind::{Hint, Kind, WORD_BYTES_MIN, is_id, lowercase};
use super::originals::{COMPARED_BYTES_MAX, Originals};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::ops::Range;

const WORD: u8 = 1;
const NOT_BASE64: u8 = 2;
const ESCAPE: u8 = 4;

/// Returns the classes of a byte. A table needs no branch, which random text would make the CPU mispredict.
fn class(byte: u8) -> u8 {
    const CLASSES: [u8; 256] = {
        let (mut classes, mut byte) = ([NOT_BASE64; 256], 0u8);
        while byte.is_ascii() {
            classes[byte as usize] = match byte {
                _ if byte.is_ascii_alphanumeric() => WORD,
                b'+' => ESCAPE,
                b'/' | b'=' => 0,
                b'\\' | b'%' | b'\'' => NOT_BASE64 | ESCAPE,
                _ => NOT_BASE64,
            };
            byte += 1;
        }
        classes
    };
    CLASSES[usize::from(byte)]
}

pub(crate) struct Search<'a> {
    pub originals: &'a Originals,
    pub found: &'a mut dyn FnMut(Clue),
}

impl Search<'_> {
    /// Searches the entire value of a field.
    pub(crate) fn value(&mut self, text: &str) {
        let classes = self.classified_text(text);
        if self.originals.has_words && text.len() < 32 {
            let lower = lowercase(text);
            if Kind::of(text, &lower, Hint::None) == Some(Kind::Word) && self.originals.is_sampled(lower.as_bytes()) {
                (self.found)(Clue::AnyWord);
            }
        }
        // JSON has no other form for bytes.
        if text.len() >= 12
            && text.len().is_multiple_of(4)
            && classes & NOT_BASE64 == 0
            && let Ok(bytes) = STANDARD.decode(text)
        {
            self.binary(&bytes);
        }
    }

    /// Searches a name. The few users of a team recur as often as the symbols of an enum, so common values count too.
    pub(crate) fn name(&mut self, name: &str) {
        self.text(name);
        let may_match = !name.is_ascii() || self.originals.lengths(name.as_bytes()).next().is_some();
        if may_match && let Some(hash) = self.originals.get_common(name.to_lowercase().as_bytes()) {
            (self.found)(Clue::Word(hash));
        }
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.classified_text(text);
    }

    /// Returns the classes of all bytes, unless the text is too short to search.
    #[inline]
    fn classified_text(&mut self, text: &str) -> u8 {
        if text.len() < WORD_BYTES_MIN {
            return 0;
        }
        let classes = match text.is_ascii() {
            true => self.between_boundaries(text.as_bytes()),
            false => self.between_boundaries(text.to_lowercase().as_bytes()) | NOT_BASE64,
        };
        // What looks like an escape may be none, as in `LIKE '%ada@example.com'`, so both readings are searched.
        if classes & ESCAPE != 0 {
            let plain = unescaped(text.as_bytes());
            if plain != text.as_bytes() {
                self.between_boundaries(String::from_utf8_lossy(&plain).to_lowercase().as_bytes());
            }
        }
        classes
    }

    pub(crate) fn binary(&mut self, bytes: &[u8]) {
        if let Ok(int) = bytes.try_into() {
            self.text(&i32::from_be_bytes(int).to_string());
        } else if let Ok(long) = bytes.try_into() {
            self.text(&i64::from_be_bytes(long).to_string());
        } else if let Ok(uuid) = bytes.try_into() {
            let hex = format!("{:032x}", u128::from_be_bytes(uuid));
            self.text(&[&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"));
        }
        // Random bytes have many short pieces of UTF-8. Passing over them needs no branch that the CPU would mispredict.
        let (mut length, mut previous) = (0, 0);
        for (at, byte) in bytes.iter().copied().enumerate() {
            let next = bytes.get(at + 1).copied().unwrap_or(0);
            let is_invalid = (byte >= 0xc0) & (next & 0xc0 != 0x80) | (byte & 0xc0 == 0x80) & (previous < 0x80);
            if length * usize::from(is_invalid) >= WORD_BYTES_MIN {
                self.utf8_in(bytes, at - length..at);
            }
            (length, previous) = ((length + 1) * usize::from(!is_invalid), byte);
        }
        self.utf8_in(bytes, bytes.len() - length..bytes.len());
    }

    #[inline(never)]
    fn utf8_in(&mut self, bytes: &[u8], range: Range<usize>) {
        let mut start = range.start;
        for chunk in bytes[range].utf8_chunks() {
            let text = chunk.valid();
            self.text(text);
            for at in usize::from(start == 0)..text.len().saturating_sub(WORD_BYTES_MIN - 1) {
                self.after_length(bytes[start + at - 1], text.get(at..).unwrap_or_default());
            }
            start += text.len() + chunk.invalid().len();
        }
    }

    /// The bytes around a string in binary data may look like letters, so only its length shows where it ends.
    fn after_length(&mut self, prefix: u8, rest: &str) {
        let is_ascii = rest.as_bytes().first_chunk::<WORD_BYTES_MIN>().is_some_and(|head| head.is_ascii());
        if is_ascii && self.originals.lengths(rest.as_bytes()).next().is_none() {
            return;
        }
        // Avro doubles a length, and MessagePack adds a tag to it.
        for length in [prefix, if prefix < 0x80 { prefix / 2 } else { prefix % 32 }] {
            let found = rest.get(..length.into()).and_then(|text| self.originals.get(text.to_lowercase().as_bytes()));
            if let Some((Kind::Unique | Kind::Phrase, _)) = found {
                (self.found)(Clue::Certain);
            }
        }
    }

    /// A match may not begin inside a word: `ann@example.com` is not in `joann@example.com`. Letters of `text` that are
    /// not ASCII must be in lower case. Returns the classes of all bytes.
    fn between_boundaries(&mut self, text: &[u8]) -> u8 {
        let (mut follows_word, mut classes) = (0, 0);
        for (index, chunk) in text.chunks(64).enumerate() {
            let mut words = 0;
            for class in chunk.iter().rev().map(|byte| class(*byte)) {
                (words, classes) = (words << 1 | u64::from(class & WORD), classes | class);
            }
            let positions = (text.len() - 64 * index).saturating_sub(WORD_BYTES_MIN - 1).min(64) as u32;
            let mut starts = !(words & (words << 1 | follows_word)) & !u64::MAX.unbounded_shl(positions);
            follows_word = words >> 63;
            while starts != 0 {
                let start = 64 * index + starts.trailing_zeros() as usize;
                starts &= starts - 1;
                if self.originals.may_begin(&text[start..]) {
                    self.starting_at(start, text);
                }
            }
        }
        classes
    }

    #[inline(never)]
    fn starting_at(&mut self, start: usize, text: &[u8]) {
        for length in self.originals.lengths(&text[start..]) {
            let end = start + length;
            let is_inside_word = text.get(end).is_some_and(|next| class(text[end - 1]) & class(*next) & WORD != 0);
            if is_inside_word && length != COMPARED_BYTES_MAX {
                continue;
            }
            let lower = text[start..end].to_ascii_lowercase();
            let is_alone = matches!((text[..start].last(), text.get(end)), (None, None) | (Some(b'\''), Some(b'\'')));
            match self.originals.get(&lower) {
                Some((Kind::Unique | Kind::Phrase, _)) => (self.found)(Clue::Certain),
                Some((Kind::Word, hash)) if is_alone => (self.found)(Clue::Word(hash)),
                Some((Kind::Id, hash)) => (self.found)(Clue::Id { hash, digits: length as u32 }),
                _ => {}
            }
            if is_id(&lower) {
                self.originals.neighbours(&lower).for_each(|it| (self.found)(Clue::Neighbour(it)));
            }
        }
    }
}

/// Undoes the escapes of JSON at any depth, of URLs and of SQL.
fn unescaped(mut rest: &[u8]) -> Vec<u8> {
    let hex = |digits: &[u8]| digits.iter().try_fold(0, |sum, it| Some(sum * 16 + char::from(*it).to_digit(16)?));
    let mut out = Vec::with_capacity(rest.len());
    loop {
        let (letter, length) = match *rest {
            [] => return out,
            [b'\\', b'u', a, b, c, d, ..] => hex(&[a, b, c, d]).map_or((None, 1), |it| (char::from_u32(it), 6)),
            [b'\\', b'n', ..] => (Some('\n'), 2),
            [b'\\', b'r', ..] => (Some('\r'), 2),
            [b'\\', b't', ..] => (Some('\t'), 2),
            [b'\\', ..] | [b'\'', b'\'', ..] => (None, 1),
            [b'+', b'A'..=b'Z', ..] => (Some(' '), 1),
            [byte, ..] => {
                let decoded = rest.get(1..3).filter(|_| byte == b'%').and_then(hex);
                out.push(decoded.map_or(byte, |it| it as u8));
                (None, if decoded.is_some() { 3 } else { 1 })
            }
        };
        if let Some(letter) = letter {
            out.extend(letter.encode_utf8(&mut [0; 4]).bytes());
        }
        rest = &rest[length..];
    }
}
