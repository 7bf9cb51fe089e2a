//! Parses one line of JSON Lines. The YAML parser is too slow for large files, and serde_json's values keep neither the
//! spelling of numbers nor duplicate keys. So serde_json validates the line, and this file splits it into values.

use super::error::{LoadError, SyntaxError};
use super::text::Place;
use super::yaml::{self, Entry, Kind, Value};
use std::collections::BTreeSet;
use std::rc::Rc;

/// Parses a line. The top-level fields that are named in `ignored` are left out, and may contain any JSON.
pub(super) fn parse(line: &str, place: &Place, ignored: &[&str]) -> Result<Value, LoadError> {
    yaml::check_json(line, place)?;
    Reader { line, position: 0, place, ignored }.value(0)
}

/// A cursor in valid JSON.
struct Reader<'a> {
    line: &'a str,
    position: usize,
    place: &'a Place,
    ignored: &'a [&'a str],
}

impl<'a> Reader<'a> {
    /// Skips separators, and returns the text from the next token on.
    fn rest(&mut self) -> &'a str {
        let rest = self.line[self.position..].trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        self.position = self.line.len() - rest.len();
        rest
    }

    /// Returns the next bracket, brace, quoted string, number or literal.
    fn token(&mut self) -> &'a str {
        let rest = self.rest();
        let bytes = rest.as_bytes();
        let length = match bytes.first() {
            Some(b'{' | b'}' | b'[' | b']') => 1,
            Some(b'"') => {
                let mut at = 1;
                while at < bytes.len() && bytes[at] != b'"' {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                bytes.len().min(at + 1)
            }
            _ => rest.find([' ', '\t', '\r', '\n', ',', '}', ']']).unwrap_or(rest.len()),
        };
        self.position += length;
        &rest[..length]
    }

    /// Consumes the end of a list or an object, if that comes next.
    fn take_end(&mut self) -> bool {
        let is_end = matches!(self.rest().as_bytes().first(), None | Some(b'}' | b']'));
        if is_end {
            self.token();
        }
        is_end
    }

    fn value(&mut self, depth: usize) -> Result<Value, LoadError> {
        yaml::check_depth(depth, self.place)?;
        let kind = match self.token() {
            "{" => Kind::Map(self.entries(depth)?.into()),
            "[" => {
                let mut items = Vec::new();
                while !self.take_end() {
                    items.push(self.value(depth + 1)?);
                }
                Kind::List(items.into())
            }
            quoted if quoted.starts_with('"') => Kind::Text(self.unquote(quoted)?),
            plain => Kind::Plain(plain.into()),
        };
        Ok(Value { place: self.place.clone(), kind })
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, LoadError> {
        let mut entries = Vec::new();
        let mut keys = BTreeSet::new();
        while !self.take_end() {
            let quoted = self.token();
            let key = self.unquote(quoted)?;
            if !keys.insert(Rc::clone(&key)) {
                return Err(self.place.error(SyntaxError::DuplicateKey { key: yaml::shown(&key) }));
            } else if depth == 0 && self.ignored.contains(&&*key) {
                self.skip_value();
            } else {
                entries.push(Entry { key, place: self.place.clone(), value: self.value(depth + 1)? });
            }
        }
        Ok(entries)
    }

    fn skip_value(&mut self) {
        let mut open = 0_isize;
        loop {
            match self.token() {
                "{" | "[" => open += 1,
                "}" | "]" | "" => open -= 1,
                _ => {}
            }
            if open <= 0 {
                return;
            }
        }
    }

    /// Decodes the token that was just read. The validation has not checked that its surrogates are paired.
    fn unquote(&self, quoted: &str) -> Result<Rc<str>, LoadError> {
        if !quoted.contains('\\') {
            return Ok(quoted.trim_matches('"').into());
        }
        serde_json::from_str::<String>(quoted).map(Rc::from).map_err(|error| {
            let column = self.position - quoted.len() + error.column();
            self.place.error(SyntaxError::Json { reason: "a UTF-16 surrogate is not paired".to_owned(), column })
        })
    }
}
