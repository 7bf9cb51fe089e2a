//! The JSON parser and printer of all three languages.
//!
//! `serde_json::Value` would change a schema's stored form, and so its id: it rounds numbers to 64 bits, may misparse a
//! double by one bit, rejects comments, and prints numbers and escapes differently from Java.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::Write;

use indexmap::IndexMap;

use crate::decimal::{self, Decimal};
use crate::{DEPTH_MAX, Invalid};

/// Bounds the memory of a text, or of a schema with its references, in the strict dialect.
const VALUES_MAX: usize = 1_000_000;
/// An Avro record inside a record takes three levels of JSON, and the innermost one may have a default.
const AVRO_DEPTH_MAX: usize = 4 * DEPTH_MAX;
/// Above this value, a double cannot represent every integer.
const EXACT_MAX: f64 = (1u64 << 53) as f64;

/// The members of an object. A repeated key keeps its first position and its last value.
pub(crate) type Members = IndexMap<String, Json>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    /// The number as it is printed. Avro's NaN and infinities include their quotes.
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Box<Members>),
}

/// The JSON syntax to accept. The dialects also differ in their limits and in some error messages.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Dialect {
    /// Jackson as Avro uses it: comments are allowed, and a number with a fraction or an exponent is a double.
    Avro,
    /// RFC 8259, for JSON Schema and Protobuf. A number keeps all its digits, as Java's `BigDecimal` does.
    Strict,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Keys {
    AsWritten,
    Sorted,
    /// Sorted, and with one spelling for each number: equal values have equal texts.
    Canonical,
}

/// Parses one JSON value. An error begins with `what`, such as "the record".
pub(crate) fn parse(text: &str, what: &str, dialect: Dialect) -> Result<Json, Invalid> {
    Parser::new(text, what, dialect).document()
}

/// Parses a JSON Schema. As in Confluent's registry, text after an object is ignored. `values` counts across calls.
pub(crate) fn parse_schema(text: &str, what: &str, values: &mut usize) -> Result<Json, Invalid> {
    let mut parser = Parser { values: *values, ..Parser::new(text, what, Dialect::Strict) };
    let schema = if parser.peek() == Some(b'{') { parser.value(0) } else { parser.document() };
    *values = parser.values;
    schema
}

/// Returns a text that is the same for equal JSON values, or `None` if `text` is not JSON. No number is rounded.
pub fn canonical_json(text: &str) -> Option<String> {
    parse(text, "the text", Dialect::Strict).ok().map(|json| json.print(Keys::Canonical))
}

/// A bracket, a string with its quotes, or a literal.
#[derive(Clone, Copy)]
pub(crate) struct Token<'a> {
    pub text: &'a str,
    /// Whether it is a string without escapes.
    pub is_plain: bool,
}

/// Checks that `text` is one JSON value, without building it, and passes its tokens to `each`.
pub(crate) fn check<'a>(text: &'a str, what: &'a str, each: impl FnMut(Token<'a>)) -> Result<(), Invalid> {
    let mut parser = Parser::new(text, what, Dialect::Strict);
    parser.tokens(each)?;
    parser.end()
}

/// Like [`check`], but returns the tokens.
pub(crate) fn tokens<'a>(text: &'a str, what: &'a str) -> Result<Vec<Token<'a>>, Invalid> {
    let mut tokens = Vec::with_capacity((text.len() / 4).min(256));
    check(text, what, |token| tokens.push(token)).map(|()| tokens)
}

struct Parser<'a> {
    text: &'a str,
    what: &'a str,
    dialect: Dialect,
    at: usize,
    values: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, what: &'a str, dialect: Dialect) -> Parser<'a> {
        Parser { text, what, dialect, at: 0, values: 0 }
    }

    fn document(&mut self) -> Result<Json, Invalid> {
        let value = self.value(0)?;
        self.end().map(|()| value)
    }

    fn end(&mut self) -> Result<(), Invalid> {
        // After the value, Avro accepts control characters but no comment.
        let (is_blank, end): (fn(&u8) -> bool, _) = match self.dialect {
            Dialect::Avro => (|byte| *byte <= b' ', "the end of the text"),
            Dialect::Strict => (is_whitespace, "the end"),
        };
        self.skip_while(is_blank);
        if self.rest().is_empty() { Ok(()) } else { Err(self.expected(end)) }
    }

    /// Reads one value. A loop is twice as fast as the recursion of `value`, and every masked record passes here.
    #[inline]
    fn tokens(&mut self, mut each: impl FnMut(Token<'a>)) -> Result<(), Invalid> {
        const { assert!(DEPTH_MAX <= u128::BITS as usize) };
        // Each open bracket has a bit, which is set for an object. The lowest is the innermost.
        let (mut objects, mut depth) = (0u128, 0);
        loop {
            let first = self.peek();
            let start = self.at;
            let (mut is_plain, mut is_opened) = (false, false);
            match first {
                Some(b'[' | b'{') if depth == DEPTH_MAX => return Err(self.too_deep()),
                Some(bracket @ (b'[' | b'{')) => {
                    (objects, depth, is_opened) = (objects << 1 | u128::from(bracket == b'{'), depth + 1, true);
                    self.at += 1;
                }
                Some(b'"') => is_plain = self.skip_string()?,
                Some(b'-' | b'0'..=b'9') => _ = self.skip_number()?,
                _ => _ = self.literal()?,
            }
            each(Token { text: &self.text[start..self.at], is_plain });
            loop {
                if depth == 0 {
                    return Ok(());
                }
                let end = if objects & 1 == 1 { "}" } else { "]" };
                match self.peek() {
                    Some(byte) if byte == end.as_bytes()[0] => self.at += 1,
                    _ if is_opened => break,
                    Some(b',') => break self.at += 1,
                    _ => return Err(self.expected(&format!("',' or '{end}'"))),
                }
                each(Token { text: &self.text[self.at - 1..self.at], is_plain: false });
                (objects, depth, is_opened) = (objects >> 1, depth - 1, false);
            }
            if objects & 1 == 1 {
                each(self.key()?);
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Json, Invalid> {
        let first = self.peek();
        self.count_value(first, depth)?;
        match first {
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            Some(b'"') => self.string().map(|token| Json::String(token.unquoted().into_owned())),
            _ if self.dialect == Dialect::Avro => self.avro_literal(),
            _ => self.literal(),
        }
    }

    /// Enforces the limits. This function is not inlined, so that its locals stay out of the recursion's stack frames.
    #[inline(never)]
    fn count_value(&mut self, first: Option<u8>, depth: usize) -> Result<(), Invalid> {
        self.values += 1;
        let what = self.what;
        Err(Invalid(match self.dialect {
            Dialect::Avro if depth > AVRO_DEPTH_MAX => {
                format!("{what}'s JSON is nested more than {AVRO_DEPTH_MAX} levels deep")
            }
            Dialect::Strict if self.values > VALUES_MAX => {
                format!("{what} has more than {VALUES_MAX} JSON values, those of references included")
            }
            Dialect::Strict if depth == DEPTH_MAX && matches!(first, Some(b'[' | b'{')) => return Err(self.too_deep()),
            _ => return Ok(()),
        }))
    }

    fn too_deep(&self) -> Invalid {
        Invalid(format!("{} is nested more than {DEPTH_MAX} deep {}", self.what, self.position()))
    }

    fn array(&mut self, depth: usize) -> Result<Json, Invalid> {
        let mut items = Vec::new();
        let mut has_next = self.has_first("]");
        while has_next {
            items.push(self.value(depth)?);
            has_next = self.has_next("]")?;
        }
        Ok(Json::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Json, Invalid> {
        let mut members = Box::<Members>::default();
        let mut has_next = self.has_first("}");
        while has_next {
            members.insert(self.key()?.unquoted().into_owned(), self.value(depth)?);
            has_next = self.has_next("}")?;
        }
        Ok(Json::Object(members))
    }

    /// Consumes the opening bracket, and also `end` if the array or object is empty.
    #[inline]
    fn has_first(&mut self, end: &str) -> bool {
        self.at += 1;
        self.peek();
        !self.eat(end)
    }

    /// Consumes a comma or `end`.
    #[inline]
    fn has_next(&mut self, end: &str) -> Result<bool, Invalid> {
        self.peek();
        let has_next = self.eat(",");
        if has_next || self.eat(end) { Ok(has_next) } else { Err(self.expected(&format!("',' or '{end}'"))) }
    }

    #[inline(always)]
    fn key(&mut self) -> Result<Token<'a>, Invalid> {
        if self.peek() != Some(b'"') {
            return Err(self.expected_string("a name in double quotes"));
        }
        let key = self.string()?;
        self.peek();
        if self.eat(":") { Ok(key) } else { Err(self.expected("':'")) }
    }

    #[inline(always)]
    fn string(&mut self) -> Result<Token<'a>, Invalid> {
        let start = self.at;
        let is_plain = self.skip_string()?;
        Ok(Token { text: &self.text[start..self.at], is_plain })
    }

    /// Checks a string, and returns whether it has no escapes.
    #[inline(always)]
    fn skip_string(&mut self) -> Result<bool, Invalid> {
        let (mut end, mut is_plain) = (self.at + 1, true);
        loop {
            end += plain_bytes(self.text.as_bytes().get(end..).unwrap_or_default());
            match self.text.as_bytes().get(end) {
                Some(b'"') => break,
                Some(b'\\') => (end, is_plain) = (end + 2, false),
                Some(_) => (end, is_plain) = (end + 1, false),
                None => return Err(self.expected_string("a string that ends")),
            }
        }
        if !is_plain && unescaped(&self.text[self.at..=end]).is_none() {
            return Err(self.expected_string("a string without control characters or wrong escapes"));
        }
        self.at = end + 1;
        Ok(is_plain)
    }

    /// Reads a literal as one word, so that an error points to the word's start.
    fn avro_literal(&mut self) -> Result<Json, Invalid> {
        let start = self.at;
        let literal = self.literal().ok();
        let is_cut = self.skip_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte));
        literal.filter(|_| !is_cut).ok_or_else(|| {
            self.at = start;
            self.expected("a value")
        })
    }

    fn literal(&mut self) -> Result<Json, Invalid> {
        match self.rest().first().copied() {
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.eat("null") => Ok(Json::Null),
            _ if self.eat("true") => Ok(Json::Bool(true)),
            _ if self.eat("false") => Ok(Json::Bool(false)),
            _ => Err(self.expected("a value")),
        }
    }

    /// Checks a number, and returns whether it has neither a fraction nor an exponent.
    #[inline]
    fn skip_number(&mut self) -> Result<bool, Invalid> {
        self.eat("-");
        if !self.eat("0") {
            self.digits()?;
        }
        let integer_end = self.at;
        if self.eat(".") {
            self.digits()?;
        }
        if self.eat("e") || self.eat("E") {
            let _has_sign = self.eat("+") || self.eat("-");
            self.digits()?;
        }
        Ok(self.at == integer_end)
    }

    fn number(&mut self) -> Result<Json, Invalid> {
        let start = self.at;
        let is_integer = self.skip_number()?;
        let text = &self.text[start..self.at];
        match self.dialect {
            Dialect::Avro if !is_integer => Ok(Json::double(text.parse().unwrap_or(f64::NAN))),
            Dialect::Avro => Ok(Json::Number(if text == "-0" { "0" } else { text }.to_owned())),
            Dialect::Strict => decimal::stored(text).map(Json::Number).ok_or_else(|| {
                let excess = format!("more than {} digits, or too large an exponent", decimal::DIGITS_MAX);
                Invalid(format!("{} has a number with {excess}, {}", self.what, self.position()))
            }),
        }
    }

    fn digits(&mut self) -> Result<(), Invalid> {
        if self.skip_while(u8::is_ascii_digit) { Ok(()) } else { Err(self.expected("a digit")) }
    }

    /// Consumes `word` if it comes next.
    #[inline]
    fn eat(&mut self, word: &str) -> bool {
        let is_next = self.rest().starts_with(word.as_bytes());
        self.at += if is_next { word.len() } else { 0 };
        is_next
    }

    /// Skips the matching bytes, and returns whether there were any.
    fn skip_while(&mut self, matches: impl Fn(&u8) -> bool) -> bool {
        let count = self.rest().iter().take_while(|byte| matches(byte)).count();
        self.at += count;
        count > 0
    }

    /// Skips white space and Avro's comments, and returns the next byte. A comment that does not end is not skipped.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        match self.text.as_bytes().get(self.at) {
            Some(&byte) if byte > b' ' && byte != b'/' => Some(byte),
            _ => self.peek_after_blanks(),
        }
    }

    fn peek_after_blanks(&mut self) -> Option<u8> {
        self.skip_while(is_whitespace);
        if self.dialect == Dialect::Avro {
            self.skip_comments();
        }
        self.rest().first().copied()
    }

    fn skip_comments(&mut self) {
        loop {
            let comment = match self.text[self.at..].split_at_checked(2) {
                Some(("//", rest)) => rest.split_once(['\n', '\r']),
                Some(("/*", rest)) => rest.split_once("*/"),
                _ => None,
            };
            let Some((_, rest)) = comment else { return };
            self.at = self.text.len() - rest.len();
            self.skip_while(is_whitespace);
        }
    }

    fn rest(&self) -> &[u8] {
        &self.text.as_bytes()[self.at..]
    }

    fn expected_string(&self, strict: &str) -> Invalid {
        self.expected(if self.dialect == Dialect::Avro { "a well-formed string in double quotes" } else { strict })
    }

    fn expected(&self, token: &str) -> Invalid {
        Invalid(format!("{} is not JSON: expected {token} {}", self.what, self.position()))
    }

    fn position(&self) -> String {
        let before = &self.text[..self.at];
        let column = before.chars().rev().take_while(|&letter| letter != '\n').count() + 1;
        format!("at line {}, column {column}", before.matches('\n').count() + 1)
    }
}

impl<'a> Token<'a> {
    /// Returns the content of a string, and the text of any other token.
    #[inline(always)]
    pub(crate) fn unquoted(self) -> Cow<'a, str> {
        match self.is_plain {
            true => self.text[1..self.text.len() - 1].into(),
            false if self.text.starts_with('"') => unescaped(self.text).unwrap_or_default().into(),
            false => self.text.into(),
        }
    }
}

#[inline(never)]
fn unescaped(quoted: &str) -> Option<String> {
    serde_json::from_str(quoted).ok()
}

fn is_whitespace(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

/// Returns the number of bytes before the first quote, backslash or control character. It takes eight at a time.
#[inline(always)]
fn plain_bytes(text: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 255;
    let (words, rest) = text.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        // A subtraction sets the high bit of an ASCII byte only if it underflows.
        let equal = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
        let special = (word.wrapping_sub(ONES * 0x20) | equal(b'"') | equal(b'\\')) & !word & (ONES * 0x80);
        if special != 0 {
            return 8 * index + special.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + rest.iter().take_while(|byte| !matches!(**byte, ..b' ' | b'"' | b'\\')).count()
}

impl Json {
    /// Returns a double as Jackson prints it: by `Double.toString`, and in quotes if it is not finite.
    pub(crate) fn double(value: f64) -> Json {
        Json::Number(if value.is_nan() {
            r#""NaN""#.to_owned()
        } else if value.is_infinite() {
            if value > 0.0 { r#""Infinity""# } else { r#""-Infinity""# }.to_owned()
        } else if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
            format!("{value:?}")
        } else {
            let shortest = format!("{value:E}");
            if shortest.contains('.') { shortest } else { format!("{value:.1E}") }
        })
    }

    /// Returns a float with the digits that it needs, not with those of the double that equals it.
    pub(crate) fn float(value: f32) -> Json {
        Json::double(format!("{value:e}").parse().unwrap_or(f64::NAN))
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub(crate) fn as_number(&self) -> Option<&str> {
        if let Json::Number(text) = self { Some(text) } else { None }
    }

    pub(crate) fn as_int(&self) -> Option<i32> {
        self.as_number()?.parse().ok()
    }

    /// Estimates the memory of a copy.
    pub(crate) fn memory_bytes(&self) -> usize {
        let inside = match self {
            Json::Null | Json::Bool(_) => 0,
            Json::Number(text) | Json::String(text) => text.len(),
            Json::Array(items) => items.iter().map(Json::memory_bytes).sum(),
            Json::Object(members) => members.iter().map(|(name, value)| name.len() + value.memory_bytes()).sum(),
        };
        2 * size_of::<Json>() + inside
    }

    /// Prints without spaces. The escapes and the order of sorted keys are Java's.
    pub(crate) fn print(&self, keys: Keys) -> String {
        let mut out = String::new();
        self.write(keys, &mut out);
        out
    }

    pub(crate) fn write(&self, keys: Keys, out: &mut String) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Json::Number(text) if keys == Keys::Canonical => out.push_str(&Decimal::of(text).to_string()),
            Json::Number(text) => out.push_str(text),
            Json::String(text) => quote(text, out),
            Json::Array(items) => {
                out.push('[');
                for item in items {
                    separate(out);
                    item.write(keys, out);
                }
                out.push(']');
            }
            Json::Object(members) => {
                let mut members = Vec::from_iter(members.iter());
                if keys != Keys::AsWritten {
                    members.sort_by(|(one, _), (other, _)| java_order(one, other));
                }
                out.push('{');
                for (name, value) in members {
                    key(name, out);
                    value.write(keys, out);
                }
                out.push('}');
            }
        }
    }
}

/// Writes a comma, unless the next item is the first of its array or object.
pub(crate) fn separate(out: &mut String) {
    if !out.ends_with(['[', '{']) {
        out.push(',');
    }
}

/// Writes a member's name and colon, preceded by a comma if needed.
pub(crate) fn key(name: &str, out: &mut String) {
    separate(out);
    quote(name, out);
    out.push(':');
}

pub(crate) fn quote(text: &str, out: &mut String) {
    out.push('"');
    let (plain, rest) = text.split_at(plain_bytes(text.as_bytes()));
    out.push_str(plain);
    for letter in rest.chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            ..' ' => _ = write!(out, "\\u{:04X}", u32::from(letter)),
            _ => out.push(letter),
        }
    }
    out.push('"');
}

/// Compares like Java's `String.compareTo`.
pub(crate) fn java_order(one: &str, other: &str) -> Ordering {
    one.encode_utf16().cmp(other.encode_utf16())
}

/// Parses an integer, which may also be written like `1.0` or `1e3`.
pub(crate) fn integer<T: TryFrom<i128>>(text: &str) -> Option<T> {
    let whole = || text.parse::<f64>().ok().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    T::try_from(text.parse().ok().or_else(|| whole().map(|number| number as i128))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checking_and_parsing_agree_on_every_short_text() {
        let pieces =
            ["{", "}", "[", "]", ",", ":", " ", r#""a""#, r#""\n""#, r#""\x""#, "\"", "-1.5", "0", "nul", "true"];
        let mut texts = vec![String::new()];
        for length in 1..=4 {
            let shorter = texts.split_off(texts.len() - pieces.len().pow(length - 1));
            texts.extend(shorter.iter().cloned());
            texts.extend(shorter.iter().flat_map(|text| pieces.map(|piece| format!("{text}{piece}"))));
        }
        let nested = [DEPTH_MAX, DEPTH_MAX + 1].map(|depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth)));
        for text in texts.iter().flat_map(|it| [it.clone(), format!(r#"[{{"k":{it}}},[]]"#)]).chain(nested) {
            let mut tokens = String::new();
            let checked = check(&text, "it", |token| tokens += token.text);
            assert_eq!(checked, parse(&text, "it", Dialect::Strict).map(drop), "{text}");
            assert!(
                checked.is_err() || tokens.replace([',', ':', ' '], "") == text.replace([',', ':', ' '], ""),
                "{text}"
            );
        }
    }

    #[test]
    fn plain_text_ends_at_the_first_special_byte() {
        for (byte, at) in (0..=255u8).flat_map(|byte| (0..20).map(move |at| (byte, at))) {
            let mut text = [b'#'; 20];
            text[at] = byte;
            let is_special = byte < b' ' || byte == b'"' || byte == b'\\';
            assert_eq!(plain_bytes(&text), if is_special { at } else { text.len() }, "{byte} at {at}");
        }
    }
}
