//! Finds masked values in one string or in binary data, in time that is linear in its length. Pure.

use super::evidence::Clue;
use super::kind::{Hint, Kind, WORD_BYTES_MIN, is_id};
use super::originals::{COMPARED_BYTES_MAX, Originals};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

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
        self.in_lower_case(text);
        if text.bytes().any(|byte| matches!(byte, b'\\' | b'%' | b'\'' | b'+')) {
            let plain = unescaped(text.as_bytes());
            if plain != text.as_bytes() {
                self.in_lower_case(&String::from_utf8_lossy(&plain));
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

    /// Most texts are short and ASCII, and need no allocation.
    fn in_lower_case(&mut self, text: &str) {
        match [0u8; 64].get_mut(..text.len()).filter(|_| text.is_ascii()) {
            Some(lower) => {
                lower.iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte.to_ascii_lowercase());
                self.between_boundaries(lower);
            }
            None => self.between_boundaries(text.to_lowercase().as_bytes()),
        }
    }

    /// A match may not begin or end inside a word: `ann@example.com` is not in `joann@example.com`.
    fn between_boundaries(&mut self, text: &[u8]) {
        let is_boundary = |at: usize| {
            at == 0 || at == text.len() || !text[at - 1].is_ascii_alphanumeric() || !text[at].is_ascii_alphanumeric()
        };
        for start in (0..text.len().saturating_sub(WORD_BYTES_MIN - 1)).filter(|start| is_boundary(*start)) {
            for length in self.originals.lengths(&text[start..]) {
                let end = start + length;
                if length == COMPARED_BYTES_MAX || is_boundary(end) {
                    let is_alone =
                        matches!((text[..start].last(), text.get(end)), (None, None) | (Some(b'\''), Some(b'\'')));
                    match self.originals.get(&text[start..end]) {
                        Some((Kind::Unique | Kind::Phrase, _)) => (self.found)(Clue::Certain),
                        Some((Kind::Word, hash)) if is_alone => (self.found)(Clue::Word(hash)),
                        Some((Kind::Id, hash)) => (self.found)(Clue::Id { hash, digits: length as u32 }),
                        _ => {}
                    }
                    if is_id(&text[start..end]) {
                        self.originals.neighbours(&text[start..end]).for_each(|it| (self.found)(Clue::Neighbour(it)));
                    }
                }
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
