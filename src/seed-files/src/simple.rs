//! Parses a record of a records file in one pass, if it has one of the usual forms. Pure.
//!
//! Invariant: a record that is accepted here means the same to the general reader in `json`. That one gets every other
//! record, so it alone reports errors.

use crate::entry::Header;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use std::borrow::Cow;
use std::mem::take;

const DEPTH_MAX: usize = 32;
/// Duplicate keys are found by comparing all pairs.
const KEYS_MAX: usize = 64;

/// The fields of a record, which are not yet checked against its topic.
#[derive(Debug, Default)]
pub struct Simple<'a> {
    pub key: Option<Data<'a>>,
    pub value: Option<Data<'a>>,
    pub headers: Vec<Header<'a>>,
    pub partition: Option<i64>,
    pub offset: Option<i64>,
    pub timestamp_ms: Option<i64>,
    pub is_log_append_time: Option<bool>,
}

#[derive(Debug)]
pub enum Data<'a> {
    /// The contents of a string.
    Text(Cow<'a, [u8]>),
    /// Any other value, as compact JSON.
    Json(Cow<'a, [u8]>),
    /// Decoded base64, to which no schema applies.
    Bytes(Vec<u8>),
}

impl<'a> Data<'a> {
    pub fn into_bytes(self) -> Cow<'a, [u8]> {
        match self {
            Data::Text(text) | Data::Json(text) => text,
            Data::Bytes(bytes) => bytes.into(),
        }
    }
}

/// A record may have each field once. A key or a value in base64 counts as the same field as the plain one.
#[derive(Clone, Copy)]
enum Field {
    Value,
    Key,
    Headers,
    Partition,
    Offset,
    Timestamp,
    TimestampType,
    Topic,
}

/// A set with one bit for each [`Field`].
#[derive(Default)]
struct Fields(u8);

impl Fields {
    fn contains(&self, field: Field) -> bool {
        self.0 & (1 << field as u8) != 0
    }

    /// Returns whether the field is new.
    fn insert(&mut self, field: Field) -> bool {
        let is_new = !self.contains(field);
        self.0 |= 1 << field as u8;
        is_new
    }
}

/// Its methods return `None` for whatever is invalid or unusual. The buffers are reused between records.
#[derive(Debug, Default)]
pub struct Parser<'a> {
    rest: &'a [u8],
    unescaped: Vec<u8>,
    /// The compact form of the current JSON value, up to `uncopied`. It stays empty if the value is compact already.
    json: Vec<u8>,
    /// Within a JSON value, the text after the last part that its compact form spells differently.
    uncopied: Option<&'a [u8]>,
    /// The keys of the open objects of that value.
    keys: Vec<Cow<'a, [u8]>>,
}

impl<'a> Parser<'a> {
    /// Returns the record with which `text` begins, and its length.
    pub fn record(&mut self, text: &'a str) -> Option<(Simple<'a>, usize)> {
        self.rest = text.as_bytes();
        self.uncopied = None;
        let mut record = Simple::default();
        let mut seen = Fields::default();
        self.items(*b"{}", |this| {
            let field = this.field(&mut record)?;
            seen.insert(field).then_some(())
        })?;
        seen.contains(Field::Value).then_some((record, text.len() - self.rest.len()))
    }

    /// Reads one name and its value into `record`.
    #[inline]
    fn field(&mut self, record: &mut Simple<'a>) -> Option<Field> {
        match &*self.name()? {
            b"value" => self.data().map(|data| record.value = data).and(Some(Field::Value)),
            b"value_base64" => self.base64().map(|data| record.value = Some(data)).and(Some(Field::Value)),
            b"key" => self.data().map(|data| record.key = data).and(Some(Field::Key)),
            b"key_base64" => self.base64().map(|data| record.key = Some(data)).and(Some(Field::Key)),
            b"headers" => self.headers(&mut record.headers).and(Some(Field::Headers)),
            b"partition" => self.integer().map(|index| record.partition = Some(index)).and(Some(Field::Partition)),
            b"offset" => self.integer().map(|offset| record.offset = Some(offset)).and(Some(Field::Offset)),
            b"timestamp" => self.integer().map(|ms| record.timestamp_ms = Some(ms)).and(Some(Field::Timestamp)),
            b"timestamp_type" => {
                record.is_log_append_time = Some(self.timestamp_type()?);
                Some(Field::TimestampType)
            }
            b"topic" => self.string().and(Some(Field::Topic)),
            _ => None,
        }
    }

    /// Returns whether it is `LogAppendTime`.
    fn timestamp_type(&mut self) -> Option<bool> {
        match &*self.string()? {
            b"CreateTime" => Some(false),
            b"LogAppendTime" => Some(true),
            _ => None,
        }
    }

    fn headers(&mut self, headers: &mut Vec<Header<'a>>) -> Option<()> {
        if self.rest.starts_with(b"[") {
            return self.items(*b"[]", |this| this.header().map(|it| headers.push(it)));
        }
        self.items(*b"{}", |this| {
            let (name, value) = (as_text(this.name()?)?, this.data()?.map(Data::into_bytes));
            let is_new = headers.len() < KEYS_MAX && headers.iter().all(|(earlier, _)| *earlier != name);
            is_new.then(|| headers.push((name, value)))
        })
    }

    fn header(&mut self) -> Option<Header<'a>> {
        self.token(b'{')?;
        self.name().filter(|name| **name == *b"key")?;
        let key = as_text(self.string()?)?;
        self.token(b',')?;
        let value = match &*self.name()? {
            b"value" => self.data()?.map(Data::into_bytes),
            b"value_base64" => Some(self.base64()?.into_bytes()),
            _ => return None,
        };
        self.token(b'}').map(|()| (key, value))
    }

    /// The inner `None` is JSON's null.
    fn data(&mut self) -> Option<Option<Data<'a>>> {
        if self.rest.starts_with(b"\"") {
            return self.string().map(|text| Some(Data::Text(text)));
        }
        self.json.clear();
        self.keys.clear();
        self.uncopied = Some(self.rest);
        self.compact(0)?;
        let end = before(self.uncopied.take()?, self.rest);
        let json = if self.json.is_empty() { Cow::Borrowed(end) } else { [&self.json[..], end].concat().into() };
        Some((*json != *b"null").then_some(Data::Json(json)))
    }

    /// Reads a value, whose compact form is what `Value::json` would write.
    fn compact(&mut self, depth: usize) -> Option<()> {
        match self.rest.first()? {
            b'"' => self.requote().map(drop),
            b'{' if depth < DEPTH_MAX => self.compact_object(depth),
            b'[' if depth < DEPTH_MAX => self.items(*b"[]", |this| this.compact(depth + 1)),
            _ => self.scalar(),
        }
    }

    fn compact_object(&mut self, depth: usize) -> Option<()> {
        let outer_keys = self.keys.len();
        self.items(*b"{}", |this| {
            let key = this.requote()?;
            this.token(b':')?;
            let earlier = &this.keys[outer_keys..];
            if earlier.len() == KEYS_MAX || earlier.contains(&key) {
                return None;
            }
            this.keys.push(key);
            this.compact(depth + 1)
        })?;
        self.keys.truncate(outer_keys);
        Some(())
    }

    /// Reads a string, whose compact form has the escapes that serde_json chooses.
    #[inline]
    fn requote(&mut self) -> Option<Cow<'a, [u8]>> {
        let start = self.rest;
        let text = self.string()?;
        if let Cow::Owned(unescaped) = &text {
            self.omit_since(start);
            serde_json::to_writer(&mut self.json, str::from_utf8(unescaped).ok()?).ok()?;
        }
        Some(text)
    }

    /// Leaves what was read from `start` on out of the compact form of the current JSON value, if there is one.
    fn omit_since(&mut self, start: &[u8]) {
        if let Some(uncopied) = &mut self.uncopied {
            self.json.extend_from_slice(before(uncopied, start));
            *uncopied = self.rest;
        }
    }

    /// Calls `item` at the start of each item between the brackets.
    fn items(&mut self, [open, close]: [u8; 2], mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.token(open)?;
        if self.token(close).is_some() {
            return Some(());
        }
        loop {
            item(self)?;
            if self.token(b',').is_none() {
                return self.token(close);
            }
        }
    }

    /// Reads a key and its colon.
    fn name(&mut self) -> Option<Cow<'a, [u8]>> {
        let name = self.string()?;
        self.token(b':').map(|()| name)
    }

    /// Skips one byte, and the white space around it.
    #[inline]
    fn token(&mut self, byte: u8) -> Option<()> {
        self.skip_space();
        self.rest = self.rest.strip_prefix(&[byte])?;
        self.skip_space();
        Some(())
    }

    #[inline]
    fn skip_space(&mut self) {
        let start = self.rest;
        while let [b' ' | b'\n' | b'\r' | b'\t', rest @ ..] = self.rest {
            self.rest = rest;
        }
        if self.rest.len() < start.len() {
            self.omit_since(start);
        }
    }

    /// Skips a number, a boolean or null.
    fn scalar(&mut self) -> Option<()> {
        match self.rest {
            [b't', b'r', b'u', b'e', rest @ ..]
            | [b'f', b'a', b'l', b's', b'e', rest @ ..]
            | [b'n', b'u', b'l', b'l', rest @ ..] => self.rest = rest,
            _ => {
                self.whole_part()?;
                if let [b'.', rest @ ..] = self.rest {
                    self.rest = skip_digits(rest)?;
                }
                if let [b'e' | b'E', b'+' | b'-', rest @ ..] | [b'e' | b'E', rest @ ..] = self.rest {
                    self.rest = skip_digits(rest)?;
                }
            }
        }
        Some(())
    }

    /// A fraction stays unread, so that the caller does not find its next token.
    fn integer(&mut self) -> Option<i64> {
        let sign = if self.rest.starts_with(b"-") { -1 } else { 1 };
        self.whole_part()?
            .iter()
            .try_fold(0_i64, |sum, digit| sum.checked_mul(10)?.checked_add(sign * i64::from(digit - b'0')))
    }

    /// Skips a sign, and returns the digits after it.
    fn whole_part(&mut self) -> Option<&'a [u8]> {
        let start = self.rest.strip_prefix(b"-").unwrap_or(self.rest);
        self.rest = start.strip_prefix(b"0").or_else(|| skip_digits(start))?;
        Some(before(start, self.rest))
    }

    fn base64(&mut self) -> Option<Data<'a>> {
        decode_base64(&self.string()?).map(Data::Bytes)
    }

    #[inline]
    fn string(&mut self) -> Option<Cow<'a, [u8]>> {
        let text = self.rest.strip_prefix(b"\"")?;
        let mut length = 0;
        while special_bytes(word(&text[length..])) == 0 {
            length += 8;
        }
        length += plain_bytes(word(&text[length..]));
        match text.split_at(length) {
            (plain, [b'"', rest @ ..]) => {
                self.rest = rest;
                Some(plain.into())
            }
            (plain, rest) => self.unescape(plain, rest).map(Cow::Owned),
        }
    }

    /// Reads the `rest` of a string that began with `plain`. Inlining it would make `string` too large to be inlined.
    #[inline(never)]
    fn unescape(&mut self, plain: &[u8], mut rest: &'a [u8]) -> Option<Vec<u8>> {
        let mut out = take(&mut self.unescaped);
        out.clear();
        out.extend_from_slice(plain);
        loop {
            // Copying an entire word and truncating is faster than a copy of variable length.
            let word = word(rest);
            let length = plain_bytes(word);
            out.extend_from_slice(&word.to_le_bytes());
            out.truncate(out.len() - (8 - length));
            rest = match &rest[length..] {
                more if length == 8 => more,
                [b'"', more @ ..] => {
                    self.rest = more;
                    self.unescaped = out;
                    return Some(self.unescaped.clone());
                }
                [b'\\', b'u', more @ ..] => {
                    let (letter, more) = escaped_char(more)?;
                    out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                    more
                }
                [b'\\', letter, more @ ..] => {
                    out.push(escaped_byte(*letter)?);
                    more
                }
                _ => return None,
            };
        }
    }
}

/// Padding is optional.
pub(crate) fn decode_base64(text: &[u8]) -> Option<Vec<u8>> {
    let length = text.iter().rposition(|byte| *byte != b'=').map_or(0, |last| last + 1);
    STANDARD_NO_PAD.decode(&text[..length]).ok()
}

pub(crate) fn as_text(bytes: Cow<'_, [u8]>) -> Option<Cow<'_, str>> {
    match bytes {
        Cow::Borrowed(bytes) => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::Owned),
    }
}

/// Returns what precedes `rest`, with which `text` ends.
fn before<'a>(text: &'a [u8], rest: &[u8]) -> &'a [u8] {
    &text[..text.len() - rest.len()]
}

/// Skips at least one digit.
fn skip_digits(text: &[u8]) -> Option<&[u8]> {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (count > 0).then(|| &text[count..])
}

fn escaped_byte(letter: u8) -> Option<u8> {
    match letter {
        b'"' | b'\\' | b'/' => Some(letter),
        b'n' => Some(b'\n'),
        b'r' => Some(b'\r'),
        b't' => Some(b'\t'),
        b'b' => Some(8),
        b'f' => Some(12),
        _ => None,
    }
}

/// Reads what follows `\u`: four digits, and a second escape if those are half of a surrogate pair.
fn escaped_char(text: &[u8]) -> Option<(char, &[u8])> {
    let (first, rest) = code_unit(text)?;
    if let Some(letter) = char::from_u32(first.into()) {
        return Some((letter, rest));
    }
    let (second, rest) = code_unit(rest.strip_prefix(b"\\u")?)?;
    Some((char::decode_utf16([first, second]).next()?.ok()?, rest))
}

fn code_unit(text: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = text.split_first_chunk::<4>()?;
    let unit = digits.iter().try_fold(0, |sum, digit| Some(sum * 16 + char::from(*digit).to_digit(16)?))?;
    Some((unit as u16, rest))
}

/// Returns the first eight bytes. Missing ones are zero, which no string may contain.
fn word(text: &[u8]) -> u64 {
    match text.first_chunk() {
        Some(bytes) => u64::from_le_bytes(*bytes),
        None => text.iter().rev().fold(0, |word, byte| (word << 8) | u64::from(*byte)),
    }
}

/// Counts the bytes before the first special one.
fn plain_bytes(word: u64) -> usize {
    special_bytes(word).trailing_zeros() as usize / 8
}

/// Sets a bit in the lowest byte that is below a space, a quote or a backslash, and none in the bytes below it.
fn special_bytes(word: u64) -> u64 {
    const ONES: u64 = u64::MAX / 255;
    // A subtraction sets the high bit of an ASCII byte only if it underflows.
    let equal = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
    (word.wrapping_sub(ONES * 0x20) | equal(b'"') | equal(b'\\')) & !word & (ONES * 0x80)
}
