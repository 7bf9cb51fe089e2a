//! Finds masked values in one string or in binary data, in time that is linear in its length. Pure.

use super::evidence::Clue;
use super::kind::{Hint, Kind, WORD_BYTES_MIN, is_id};
use super::originals::{COMPARED_BYTES_MAX, Originals};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

const WORD: u8 = 1;
const BASE64: u8 = 2;
const ESCAPE: u8 = 4;
const NOT_ASCII: u8 = 8;

/// Returns the classes of a byte. A table needs no branch, which random text would make the CPU mispredict.
fn class(byte: u8) -> u8 {
    const CLASSES: [u8; 256] = {
        let (mut classes, mut byte) = ([NOT_ASCII; 256], 0u8);
        while byte.is_ascii() {
            classes[byte as usize] = match byte {
                _ if byte.is_ascii_alphanumeric() => WORD | BASE64,
                b'+' => BASE64 | ESCAPE,
                b'/' | b'=' => BASE64,
                b'\\' | b'%' | b'\'' => ESCAPE,
                _ => 0,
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
        self.text(text);
        if self.originals.has_words && text.len() < 32 {
            let lower = text.to_lowercase();
            if Kind::of(text, &lower, Hint::None) == Some(Kind::Word) && self.originals.is_sampled(lower.as_bytes()) {
                (self.found)(Clue::AnyWord);
            }
        }
        // JSON has no other form for bytes.
        if text.len() >= 12
            && text.len().is_multiple_of(4)
            && text.bytes().all(|byte| class(byte) & BASE64 != 0)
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
        if text.len() < WORD_BYTES_MIN {
            return;
        }
        // What looks like an escape may be none, as in `LIKE '%ada@example.com'`, so both readings are searched.
        let classes = text.bytes().fold(0, |classes, byte| classes | class(byte));
        match classes & NOT_ASCII {
            0 => self.between_boundaries(text.as_bytes()),
            _ => self.between_boundaries(text.to_lowercase().as_bytes()),
        }
        if classes & ESCAPE != 0 {
            let plain = unescaped(text.as_bytes());
            if plain != text.as_bytes() {
                self.between_boundaries(String::from_utf8_lossy(&plain).to_lowercase().as_bytes());
            }
        }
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
        let mut start = 0;
        for chunk in bytes.utf8_chunks() {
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
    /// not ASCII must be in lower case.
    fn between_boundaries(&mut self, text: &[u8]) {
        let mut follows_word = 0;
        for (index, chunk) in text[..text.len().saturating_sub(WORD_BYTES_MIN - 1)].chunks(64).enumerate() {
            let words = chunk.iter().rev().fold(0, |bits, byte| bits << 1 | u64::from(class(*byte) & WORD));
            let mut starts = !(words & (words << 1 | follows_word)) & u64::MAX >> (64 - chunk.len());
            follows_word = words >> 63;
            while starts != 0 {
                let start = 64 * index + starts.trailing_zeros() as usize;
                starts &= starts - 1;
                if self.originals.may_begin(&text[start..]) {
                    self.starting_at(start, text);
                }
            }
        }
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
