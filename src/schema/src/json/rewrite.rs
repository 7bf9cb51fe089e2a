//! Replaces values in JSON text. Spacing, escapes, the spelling of numbers and repeated names are kept.

use std::borrow::Cow;
use std::cell::LazyCell;

use super::connect::Type;
use crate::Invalid;
use crate::json_text::{self, Dialect};
use crate::rewrite::{Rewriter, Unreadable};

const SEPARATORS: [char; 6] = [' ', '\t', '\r', '\n', ',', ':'];

/// Replaces the values that `rewriter` selects. The rewriter is not called unless the whole text is valid JSON.
pub fn rewrite(payload: &[u8], rewriter: &mut dyn Rewriter) -> Result<Vec<u8>, Unreadable> {
    walk(payload, rewriter, false)
}

/// Like [`rewrite`], but in Kafka Connect's envelope, at any depth, the schema stays and gives the payload its types.
pub fn rewrite_connect(payload: &[u8], rewriter: &mut dyn Rewriter) -> Result<Vec<u8>, Unreadable> {
    walk(payload, rewriter, true)
}

fn walk(payload: &[u8], rewriter: &mut dyn Rewriter, finds_envelopes: bool) -> Result<Vec<u8>, Unreadable> {
    let text = str::from_utf8(payload).map_err(|_| Unreadable::NotJson(Invalid("it is not JSON in UTF-8".into())))?;
    json_text::check(text, "it").map_err(Unreadable::NotJson)?;
    let writes = !rewriter.only_reads();
    // Pseudonyms are longer than most values.
    let out = String::with_capacity(if writes { text.len() + text.len().min(1024) } else { 0 });
    let mut walker = Walker { rewriter, finds_envelopes, writes, rest: text, unwritten: text, out };
    walker.value(&Type::Plain)?;
    Ok(if writes { (walker.out + walker.unwritten).into_bytes() } else { Vec::new() })
}

/// Walks text whose syntax and depth have been checked.
struct Walker<'a> {
    rewriter: &'a mut dyn Rewriter,
    finds_envelopes: bool,
    writes: bool,
    rest: &'a str,
    /// The text after the last replacement.
    unwritten: &'a str,
    out: String,
}

impl Walker<'_> {
    fn value(&mut self, kind: &Type) -> Result<(), Unreadable> {
        let mut start = self.rest;
        let token = take_token(&mut self.rest)?;
        if !matches!(token, "{" | "[") {
            return self.scalar(token, kind);
        }
        let described = if token == "{" && self.finds_envelopes { self_described(self.rest, kind) } else { None };
        let kind = described.as_ref().unwrap_or(kind);
        let declared = LazyCell::new(move || schema_type(take_value(&mut start).ok()?.trim_start_matches(SEPARATORS)));
        let mut index = 0;
        while !matches!(self.rest.as_bytes().trim_ascii_start().first(), Some(b'}' | b']')) {
            if token == "[" {
                self.value(kind.item(index))?
            } else {
                self.member(kind, &declared)?
            }
            index += 1;
        }
        take_token(&mut self.rest).map(drop)
    }

    /// If the object is a schema, `declared` is the type that it describes.
    fn member(
        &mut self,
        object: &Type,
        declared: &LazyCell<Option<Type>, impl FnOnce() -> Option<Type>>,
    ) -> Result<(), Unreadable> {
        let quoted = take_token(&mut self.rest)?;
        let name = unquoted(quoted)?;
        let (new, kind) = match object {
            Type::Struct(fields) if fields.contains_key(&*name) => (None, &fields[&*name]),
            Type::Schema | Type::Parameters => (None, object.in_schema(&name)),
            Type::Map(entry) => (self.rewriter.map_key(name.as_bytes())?, entry.item(1)),
            _ => (self.rewriter.name(&name).map(String::into_bytes), &Type::Plain),
        };
        self.write_string(quoted, new);
        // The rewriter must not count a field as selected if it stays as it is.
        if matches!(kind, Type::Structural | Type::Schema | Type::Parameters) {
            return self.value(kind);
        }
        let kind = match kind {
            Type::Annotation if self.rewriter.is_selected() => {
                let is_typed = matches!(object, Type::Schema) && name == "default" && self.rewriter.is_exhaustive();
                return self.value(if is_typed { declared.as_ref().unwrap_or(kind) } else { kind });
            }
            Type::Annotation => &Type::Plain,
            _ => kind,
        };
        match object {
            Type::Map(_) => self.rewriter.enter_entry(&name),
            _ => self.rewriter.enter(&[&name]),
        }
        self.value(kind)?;
        self.rewriter.leave();
        Ok(())
    }

    fn scalar(&mut self, token: &str, kind: &Type) -> Result<(), Unreadable> {
        if kind.is_converted() && token != "null" && self.rewriter.is_selected() {
            self.rewriter.converted(&unquoted(token)?);
        }
        match token {
            _ if matches!(kind, Type::Structural) => {}
            _ if matches!(kind, Type::Annotation)
                && !(self.rewriter.is_exhaustive() && self.rewriter.is_selected()) =>
            {
                self.rewriter.kept(&unquoted(token)?);
            }
            _ if token.starts_with('"') => {
                let new = kind.string(self.rewriter, &unquoted(token)?)?;
                self.write_string(token, new);
            }
            "null" => {}
            _ if !self.rewriter.is_selected() => self.rewriter.skipped(),
            "true" | "false" => self.replace(token, |out| *out += "false"),
            _ => {
                let new = kind.number(self.rewriter, token)?;
                self.replace(token, |out| *out += &new);
            }
        }
        Ok(())
    }

    fn write_string(&mut self, token: &str, new: Option<Vec<u8>>) {
        if let Some(new) = new {
            let new = String::from_utf8(new).unwrap_or_else(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
            self.replace(token, |out| json_text::quote(&new, out));
        }
    }

    /// Replaces the token that was taken last.
    fn replace(&mut self, token: &str, write: impl FnOnce(&mut String)) {
        if self.writes {
            self.out += &self.unwritten[..self.unwritten.len() - self.rest.len() - token.len()];
            self.unwritten = self.rest;
            write(&mut self.out);
        }
    }
}

/// Returns the type of an object in which one member describes the other. `members` follows the opening brace.
fn self_described(members: &str, kind: &Type) -> Option<Type> {
    match kind {
        Type::Plain => {
            let payload = schema_type(one_of_two(members, "schema", "payload")?)?;
            Some(Type::pair([("schema", Type::Schema), ("payload", payload)]))
        }
        Type::VariableScaleDecimal => {
            let scale = one_of_two(members, "scale", "value")?.parse().ok()?;
            Some(Type::pair([("scale", Type::Structural), ("value", Type::Decimal { scale })]))
        }
        _ => None,
    }
}

fn schema_type(schema: &str) -> Option<Type> {
    Type::parse(&json_text::parse(schema, "it", Dialect::Strict).ok()?)
}

/// Returns the text of the member `wanted`, if the object has exactly that and `other`, in either order.
fn one_of_two<'a>(mut members: &'a str, wanted: &str, other: &str) -> Option<&'a str> {
    let mut values = [None; 2];
    for _ in 0..2 {
        let name = take_token(&mut members).ok()?.strip_prefix('"')?.strip_suffix('"')?;
        let index = [wanted, other].iter().position(|it| *it == name)?;
        values[index] = Some(take_value(&mut members).ok()?.trim_start_matches(SEPARATORS));
    }
    values[0].filter(|_| values[1].is_some() && take_token(&mut members) == Ok("}"))
}

/// Takes an entire value, with the separators before it.
fn take_value<'a>(text: &mut &'a str) -> Result<&'a str, Unreadable> {
    let (start, mut depth) = (*text, 0);
    loop {
        match take_token(text)? {
            "{" | "[" => depth += 1,
            "}" | "]" => depth -= 1,
            _ => {}
        }
        if depth <= 0 {
            return Ok(&start[..start.len() - text.len()]);
        }
    }
}

/// Skips separators, and takes the bracket, string or literal after them.
#[inline]
fn take_token<'a>(text: &mut &'a str) -> Result<&'a str, Unreadable> {
    let is_separator = |byte: u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | b',' | b':');
    let rest = &text[text.bytes().take_while(|byte| is_separator(*byte)).count()..];
    let bytes = rest.as_bytes();
    let length = match bytes.first().ok_or(Unreadable::Malformed)? {
        b'{' | b'}' | b'[' | b']' => 1,
        b'"' => {
            let mut end = 1;
            loop {
                end += json_text::plain_bytes(bytes.get(end..).unwrap_or_default());
                match bytes.get(end) {
                    Some(b'"') | None => break end + 1,
                    Some(byte) => end += if *byte == b'\\' { 2 } else { 1 },
                }
            }
        }
        _ => rest.bytes().take_while(|byte| !is_separator(*byte) && !matches!(byte, b'}' | b']')).count(),
    };
    let (token, rest) = rest.split_at_checked(length).ok_or(Unreadable::Malformed)?;
    *text = rest;
    Ok(token)
}

#[inline]
fn unquoted(token: &str) -> Result<Cow<'_, str>, Unreadable> {
    let Some(inner) = token.strip_prefix('"').and_then(|it| it.strip_suffix('"')) else { return Ok(token.into()) };
    if json_text::plain_bytes(inner.as_bytes()) == inner.len() {
        return Ok(inner.into());
    }
    serde_json::from_str(token).map(Cow::Owned).map_err(|_| Unreadable::Malformed)
}
