//! JSON as Jackson reads and writes it for Avro.
//!
//! `serde_json::Value` would change a schema's stored form: it rounds integers above 64 bits, may miss a double by one
//! bit, refuses comments, and writes numbers and escapes in another way.

use std::fmt::Write;

use indexmap::IndexMap;

use crate::{DEPTH_MAX, Invalid};

/// A record inside a record takes three levels of JSON, and a default may stand in the innermost one.
const LEVELS_MAX: usize = 4 * DEPTH_MAX;

pub type Object = IndexMap<String, Json>;

#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    /// `null`, `true`, `false` or a number, as Java prints it.
    Literal(String),
    /// A number that Java prints in quotes.
    NotFinite(&'static str),
    String(String),
    Array(Vec<Json>),
    Object(Box<Object>),
}

impl Json {
    pub fn read(text: &str) -> Result<Json, Invalid> {
        let mut reader = Reader { text, rest: text };
        let value = reader.value(0)?;
        reader.rest = reader.rest.trim_start_matches(|c| c <= ' ');
        if reader.rest.is_empty() { Ok(value) } else { Err(reader.expected("the end of the text")) }
    }

    /// As `Double.toString` has it.
    pub fn double(value: f64) -> Json {
        if value.is_nan() {
            return Json::NotFinite("NaN");
        }
        if value.is_infinite() {
            return Json::NotFinite(if value > 0.0 { "Infinity" } else { "-Infinity" });
        }
        if value == 0.0 || (1e-3..1e7).contains(&value.abs()) {
            return Json::Literal(format!("{value:?}"));
        }
        let shortest = format!("{value:E}");
        Json::Literal(if shortest.contains('.') { shortest } else { format!("{value:.1E}") })
    }

    /// With the digits that a float needs, not those of the double that is equal to it.
    pub fn float(value: f32) -> Json {
        Json::double(format!("{value:e}").parse().unwrap_or(f64::NAN))
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub fn as_int(&self) -> Option<i32> {
        if let Json::Literal(text) = self { text.parse().ok() } else { None }
    }

    pub fn write(&self, out: &mut String) {
        match self {
            Json::Literal(text) => out.push_str(text),
            Json::NotFinite(word) => quote(word, out),
            Json::String(text) => quote(text, out),
            Json::Array(items) => {
                out.push('[');
                for item in items {
                    separate(out);
                    item.write(out);
                }
                out.push(']');
            }
            Json::Object(members) => {
                out.push('{');
                for (name, value) in members.iter() {
                    key(name, out);
                    value.write(out);
                }
                out.push('}');
            }
        }
    }

    /// For an error message.
    pub fn shown(&self) -> String {
        let mut text = String::new();
        self.write(&mut text);
        cut(&text)
    }
}

/// A comma, unless this is the first item of an array or object.
pub fn separate(out: &mut String) {
    if !out.ends_with(['[', '{']) {
        out.push(',');
    }
}

/// What stands before the value of an object's member.
pub fn key(name: &str, out: &mut String) {
    separate(out);
    quote(name, out);
    out.push(':');
}

pub fn quote(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            ..' ' => _ = write!(out, "\\u{:04X}", c as u32),
            _ => out.push(c),
        }
    }
    out.push('"');
}

/// A name for an error message: quoted, and of bounded length.
pub fn shown(name: &str) -> String {
    format!("'{}'", cut(name))
}

fn cut(text: &str) -> String {
    text.char_indices().nth(200).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
}

impl Reader<'_> {
    fn value(&mut self, level: usize) -> Result<Json, Invalid> {
        if level > LEVELS_MAX {
            return Err(Invalid(format!("the schema's JSON is nested more than {LEVELS_MAX} levels deep")));
        }
        if self.takes('[') {
            self.array(level)
        } else if self.takes('{') {
            self.object(level)
        } else if self.rest.starts_with('"') {
            self.string().map(Json::String)
        } else {
            self.literal()
        }
    }

    fn array(&mut self, level: usize) -> Result<Json, Invalid> {
        let mut items = Vec::new();
        while !self.takes(']') {
            if !items.is_empty() && !self.takes(',') {
                return Err(self.expected("',' or ']'"));
            }
            items.push(self.value(level + 1)?);
        }
        Ok(Json::Array(items))
    }

    /// Of a key that is there twice, the first place and the last value count.
    fn object(&mut self, level: usize) -> Result<Json, Invalid> {
        let mut members = Box::<Object>::default();
        while !self.takes('}') {
            let key = self.key(members.is_empty())?;
            members.insert(key, self.value(level + 1)?);
        }
        Ok(Json::Object(members))
    }

    fn key(&mut self, is_first: bool) -> Result<String, Invalid> {
        if !is_first && !self.takes(',') {
            return Err(self.expected("',' or '}'"));
        }
        self.skip_blanks();
        let key = self.string()?;
        if self.takes(':') { Ok(key) } else { Err(self.expected("':'")) }
    }

    fn string(&mut self) -> Result<String, Invalid> {
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        match self.rest.starts_with('"').then(|| strings.next()) {
            Some(Some(Ok(text))) => {
                self.rest = &self.rest[strings.byte_offset()..];
                Ok(text)
            }
            _ => Err(self.expected("a well-formed string in double quotes")),
        }
    }

    fn literal(&mut self) -> Result<Json, Invalid> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let value = match word {
            "null" | "true" | "false" => Some(Json::Literal(word.to_owned())),
            _ => number(word),
        };
        let value = value.ok_or_else(|| self.expected("a value"))?;
        self.rest = rest;
        Ok(value)
    }

    fn takes(&mut self, sign: char) -> bool {
        self.skip_blanks();
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn skip_blanks(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
            let comment = match self.rest.split_at_checked(2) {
                Some(("//", rest)) => rest.split_once(['\n', '\r']),
                Some(("/*", rest)) => rest.split_once("*/"),
                _ => None,
            };
            let Some((_, rest)) = comment else { return };
            self.rest = rest;
        }
    }

    fn expected(&self, what: &str) -> Invalid {
        let before = &self.text[..self.text.len() - self.rest.len()];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|&c| c != '\n').count() + 1;
        Invalid(format!("the schema is not JSON: expected {what} at line {line}, column {column}"))
    }
}

fn number(word: &str) -> Option<Json> {
    let unsigned = word.strip_prefix('-').unwrap_or(word);
    let (whole, tail) = unsigned.split_at(unsigned.bytes().take_while(u8::is_ascii_digit).count());
    let has_bare_point = tail.strip_prefix('.').is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()));
    if whole.is_empty() || (whole.len() > 1 && whole.starts_with('0')) || has_bare_point {
        return None;
    }
    match (whole, tail) {
        ("0", "") => Some(Json::Literal("0".to_owned())),
        (_, "") => Some(Json::Literal(word.to_owned())),
        _ => word.parse().ok().map(Json::double),
    }
}
