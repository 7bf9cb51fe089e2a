//! JSON text, read and printed. `serde_json` would round numbers to 64 bits, and so change what a schema says.

use std::fmt::Write;

use indexmap::IndexMap;

use super::number;
use crate::DEPTH_MAX;

/// Of a schema with its references. It bounds their memory.
const VALUES_MAX: usize = 1_000_000;

pub(crate) type Members = IndexMap<String, Json>;

#[derive(Debug)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    /// In the stored form.
    Number(String),
    String(String),
    Array(Vec<Json>),
    Object(Box<Members>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Keys {
    AsWritten,
    Sorted,
    /// Sorted, and with one spelling for each number: equal values have equal texts.
    Canonical,
}

/// `values` counts what was read. An error continues a sentence whose subject is the text.
pub(crate) fn read(text: &str, values: &mut usize) -> Result<Json, String> {
    Reader { text, at: 0, kept: Some(values) }.whole()
}

/// As [`read`], but ignores what follows an object, as Confluent's registry does with a schema.
pub(super) fn read_schema(text: &str, values: &mut usize) -> Result<Json, String> {
    let mut reader = Reader { text, at: 0, kept: Some(values) };
    if reader.peek() == Some(b'{') { reader.value(0) } else { reader.whole() }
}

/// Checks that `text` is one JSON value, without keeping it.
pub(super) fn check(text: &str) -> Result<(), String> {
    Reader { text, at: 0, kept: None }.whole().map(drop)
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// `None` if the text is only checked.
    kept: Option<&'a mut usize>,
}

impl Reader<'_> {
    fn whole(mut self) -> Result<Json, String> {
        let value = self.value(0)?;
        match self.peek() {
            None => Ok(value),
            Some(_) => Err(self.expected("the end")),
        }
    }

    fn value(&mut self, depth: usize) -> Result<Json, String> {
        if let Some(values) = &mut self.kept {
            **values += 1;
            if **values > VALUES_MAX {
                return Err(format!("has more than {VALUES_MAX} JSON values, those of references included"));
            }
        }
        match self.peek() {
            Some(b'[' | b'{') if depth == DEPTH_MAX => {
                Err(format!("is nested more than {DEPTH_MAX} deep {}", self.place()))
            }
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            Some(b'"') => self.string().map(Json::String),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.takes("null") => Ok(Json::Null),
            _ if self.takes("true") => Ok(Json::Bool(true)),
            _ if self.takes("false") => Ok(Json::Bool(false)),
            _ => Err(self.expected("a value")),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json, String> {
        let mut items = Vec::new();
        let mut goes_on = self.opens("]");
        while goes_on {
            let item = self.value(depth)?;
            if self.kept.is_some() {
                items.push(item);
            }
            goes_on = self.goes_on("]")?;
        }
        Ok(Json::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Json, String> {
        let mut members = Box::<Members>::default();
        let mut goes_on = self.opens("}");
        while goes_on {
            if self.peek() != Some(b'"') {
                return Err(self.expected("a name in double quotes"));
            }
            let name = self.string()?;
            self.peek();
            if !self.takes(":") {
                return Err(self.expected("':'"));
            }
            let value = self.value(depth)?;
            if self.kept.is_some() {
                members.insert(name, value);
            }
            goes_on = self.goes_on("}")?;
        }
        Ok(Json::Object(members))
    }

    /// Passes the opening bracket, and says whether something stands before `end`.
    fn opens(&mut self, end: &str) -> bool {
        self.at += 1;
        self.peek();
        !self.takes(end)
    }

    fn goes_on(&mut self, end: &str) -> Result<bool, String> {
        self.peek();
        let goes_on = self.takes(",");
        if goes_on || self.takes(end) { Ok(goes_on) } else { Err(self.expected(&format!("',' or '{end}'"))) }
    }

    fn string(&mut self) -> Result<String, String> {
        let mut end = self.at + 1;
        loop {
            match self.text.as_bytes().get(end) {
                Some(b'"') => break,
                Some(b'\\') => end += 2,
                Some(_) => end += 1,
                None => return Err(self.expected("a string that ends")),
            }
        }
        let string = serde_json::from_str(&self.text[self.at..=end])
            .map_err(|_| self.expected("a string without control characters or wrong escapes"))?;
        self.at = end + 1;
        Ok(string)
    }

    fn number(&mut self) -> Result<Json, String> {
        let start = self.at;
        self.takes("-");
        let has_digits = (self.takes("0") || self.takes_digits())
            && (!self.takes(".") || self.takes_digits())
            && (!(self.takes("e") || self.takes("E")) || {
                let _has_sign = self.takes("+") || self.takes("-");
                self.takes_digits()
            });
        if !has_digits {
            return Err(self.expected("a digit"));
        }
        if self.kept.is_none() {
            return Ok(Json::Null);
        }
        let too_long = || {
            format!(
                "has a number with more than {} digits, or too large an exponent, {}",
                number::DIGITS_MAX,
                self.place()
            )
        };
        number::stored(&self.text[start..self.at]).map(Json::Number).ok_or_else(too_long)
    }

    fn takes_digits(&mut self) -> bool {
        let digits = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.at += digits;
        digits > 0
    }

    fn takes(&mut self, word: &str) -> bool {
        let is_there = self.rest().starts_with(word.as_bytes());
        self.at += if is_there { word.len() } else { 0 };
        is_there
    }

    /// Passes white space.
    fn peek(&mut self) -> Option<u8> {
        self.at += self.rest().iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.rest().first().copied()
    }

    fn rest(&self) -> &[u8] {
        &self.text.as_bytes()[self.at..]
    }

    fn expected(&self, what: &str) -> String {
        format!("is not JSON: expected {what} {}", self.place())
    }

    fn place(&self) -> String {
        let before = &self.text[..self.at];
        let column = before.chars().rev().take_while(|&letter| letter != '\n').count() + 1;
        format!("at line {}, column {column}", before.matches('\n').count() + 1)
    }
}

impl Json {
    /// Without spaces. Escapes, and the order of sorted keys, are Java's: an id belongs to the very bytes.
    pub fn print(&self, keys: Keys) -> String {
        let mut out = String::new();
        self.print_to(keys, &mut out);
        out
    }

    fn print_to(&self, keys: Keys, out: &mut String) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Json::Number(text) if keys == Keys::Canonical => out.push_str(&number::Decimal::of(text).to_string()),
            Json::Number(text) => out.push_str(text),
            Json::String(text) => print_string(text, out),
            Json::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    item.print_to(keys, out);
                }
                out.push(']');
            }
            Json::Object(members) => {
                let mut members: Vec<_> = members.iter().collect();
                if keys != Keys::AsWritten {
                    members.sort_by(|(one, _), (other, _)| one.encode_utf16().cmp(other.encode_utf16()));
                }
                out.push('{');
                for (index, (name, value)) in members.into_iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    print_string(name, out);
                    out.push(':');
                    value.print_to(keys, out);
                }
                out.push('}');
            }
        }
    }
}

fn print_string(text: &str, out: &mut String) {
    out.push('"');
    for letter in text.chars() {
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
