//! Replaces values in JSON text. Spacing, escapes, the spelling of numbers and repeated names are kept.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::connect::{Type, VARIABLE_SCALE_DECIMAL, is_structural, logical_name};
use crate::Invalid;
use crate::json_text::{self, Dialect, Token};
use crate::rewrite::{Rewriter, Unreadable};

/// Replaces the values that `rewriter` selects. The rewriter is not called unless the whole text is valid JSON.
pub fn rewrite(payload: &[u8], rewriter: &mut impl Rewriter) -> Result<Vec<u8>, Unreadable> {
    walk(payload, rewriter, false)
}

/// Like [`rewrite`], but in Kafka Connect's envelope, at any depth, the schema gives the payload its types.
/// A name that is replaced in the payload is replaced in the schema too.
pub fn rewrite_connect(payload: &[u8], rewriter: &mut impl Rewriter) -> Result<Vec<u8>, Unreadable> {
    walk(payload, rewriter, true)
}

fn walk(payload: &[u8], rewriter: &mut impl Rewriter, finds_envelopes: bool) -> Result<Vec<u8>, Unreadable> {
    let text = str::from_utf8(payload).map_err(|_| Unreadable::NotJson(Invalid("it is not JSON in UTF-8".into())))?;
    let tokens = json_text::tokens(text, "it").map_err(Unreadable::NotJson)?;
    let writes = !rewriter.only_reads();
    // Pseudonyms are longer than most values.
    let out = String::with_capacity(if writes { text.len() + text.len().min(1024) } else { 0 });
    let renamed = BTreeMap::new();
    let mut walker = Walker { rewriter, finds_envelopes, writes, text, rest: &tokens, renamed, written: 0, out };
    walker.value(&Type::Plain)?;
    Ok(if writes { (walker.out + &text[walker.written..]).into_bytes() } else { Vec::new() })
}

/// Walks text whose syntax and depth have been checked.
struct Walker<'a, R> {
    rewriter: &'a mut R,
    finds_envelopes: bool,
    writes: bool,
    text: &'a str,
    rest: &'a [Token<'a>],
    /// The replacements of the names in embedded schemas, by the start of their tokens.
    renamed: BTreeMap<usize, String>,
    /// Where the last replaced token ends.
    written: usize,
    out: String,
}

impl<'a, R: Rewriter> Walker<'a, R> {
    #[inline(always)]
    fn take(&mut self) -> Result<Token<'a>, Unreadable> {
        self.rest.split_off_first().copied().ok_or(Unreadable::Malformed)
    }

    #[inline(always)]
    fn value(&mut self, kind: &Type) -> Result<(), Unreadable> {
        let start = self.rest;
        match self.take()? {
            // Most values are strings without a type.
            token if token.is_plain && matches!(kind, Type::Plain) => {
                let new = self.rewriter.utf8(&token.unquoted())?;
                self.write_string(token.text, new);
                Ok(())
            }
            Token { text: bracket @ ("{" | "["), .. } => self.container(bracket, start, kind),
            token => self.scalar(token, kind),
        }
    }

    /// `start` begins with `token`, the opening bracket.
    fn container(&mut self, token: &str, mut start: &'a [Token<'a>], kind: &Type) -> Result<(), Unreadable> {
        let text = self.text;
        let described = if token == "{" && self.finds_envelopes { self.self_described(kind) } else { None };
        let kind = described.as_ref().unwrap_or(kind);
        let declared = LazyCell::new(move || schema_type(text, take_value(&mut start)?));
        let mut index = 0;
        while !matches!(self.rest.first(), Some(Token { text: "}" | "]", .. })) {
            if token == "[" {
                self.value(kind.item(index))?
            } else {
                self.member(kind, &declared)?
            }
            index += 1;
        }
        self.take().map(drop)
    }

    /// Returns the type of the object that has just begun, if one of its members describes the other.
    fn self_described(&mut self, kind: &Type) -> Option<Type> {
        match kind {
            Type::Plain => {
                let mut schema = one_of_two(self.rest, "schema", "payload")?;
                let payload = schema_type(self.text, schema)?;
                if self.writes {
                    self.rewriter.enter(&["payload"]);
                    self.rename_in_schema(&mut schema, &[]);
                    self.rewriter.leave();
                }
                Some(Type::pair([("schema", Type::Schema), ("payload", payload)]))
            }
            Type::VariableScaleDecimal => {
                let scale = one_of_two(self.rest, "scale", "value")?.first()?.text.parse().ok()?;
                Some(Type::pair([("scale", Type::Structural), ("value", Type::Decimal { scale })]))
            }
            _ => None,
        }
    }

    /// Takes a schema, or a list of them, from `tokens`, and fills `renamed`. The rewriter gets each name at its path
    /// in the payload, so that it decides as it does there. `fixed` are names of fields that belong to the format.
    fn rename_in_schema(&mut self, tokens: &mut &'a [Token<'a>], fixed: &[&str]) -> Option<()> {
        match tokens.split_off_first()?.text {
            "{" => {}
            "[" => {
                while tokens.first()?.text != "]" {
                    self.rename_in_schema(tokens, fixed)?;
                }
                return tokens.split_off_first().map(drop);
            }
            _ => return Some(()),
        }
        // Connect writes a field's name after its inner schemas, so those have to wait.
        let (mut field, mut inner) = (None, Vec::new());
        let mut fixed_inside: &[&str] = &[];
        while let Some(member) = tokens.split_off_first().filter(|it| it.text != "}") {
            let (member, value) = (member.unquoted(), take_value(tokens)?);
            match (&*member, value) {
                ("field", [name]) if fixed.contains(&&*name.unquoted()) => {}
                ("field", [name]) => {
                    self.rename(name);
                    field = Some(name);
                }
                ("name", [name]) if name.unquoted() == VARIABLE_SCALE_DECIMAL => fixed_inside = &["scale", "value"],
                ("name", [name]) if logical_name(&name.unquoted()).is_some() => {}
                ("name" | "fields" | "items" | "keys" | "values", _) => inner.push((member == "name", value)),
                ("parameters", _) if self.rewriter.is_exhaustive() => {
                    let allowed = value.windows(2).filter(|pair| pair[0].unquoted() == "allowed");
                    inner.extend(allowed.map(|pair| (true, &pair[1..])));
                }
                _ => {}
            }
        }
        let field = field.filter(|_| !inner.is_empty());
        field.inspect(|name| self.rewriter.enter(&[&name.unquoted()]));
        for (is_name, mut value) in inner {
            match value {
                [name] if is_name => self.rename(name),
                _ => _ = self.rename_in_schema(&mut value, fixed_inside),
            }
        }
        field.inspect(|_| self.rewriter.leave());
        Some(())
    }

    fn rename(&mut self, name: &Token<'_>) {
        if name.text.starts_with('"')
            && let Some(new) = self.rewriter.name(&name.unquoted())
        {
            self.renamed.insert(start_of(name.text, self.text), new);
        }
    }

    /// If the object is a schema, `declared` is the type that it describes.
    #[inline(always)]
    fn member(
        &mut self,
        object: &Type,
        declared: &LazyCell<Option<Type>, impl FnOnce() -> Option<Type>>,
    ) -> Result<(), Unreadable> {
        let quoted = self.take()?;
        let name = quoted.unquoted();
        let (new, kind) = match object {
            Type::Pair(members) => (None, &members[usize::from(name != members[0].0)].1),
            Type::Struct(fields) => {
                (self.rewriter.name(&name).map(String::into_bytes), fields.get(&*name).unwrap_or(&Type::Plain))
            }
            Type::Schema | Type::Parameters => match (object, object.in_schema(&name)) {
                (_, kind @ Type::Plain) | (Type::Parameters, kind @ Type::Annotation) => {
                    (self.rewriter.name(&name).map(String::into_bytes), kind)
                }
                (_, kind) => (None, kind),
            },
            Type::Map(entry) => (self.rewriter.map_key(name.as_bytes())?, entry.item(1)),
            _ => (self.rewriter.name(&name).map(String::into_bytes), &Type::Plain),
        };
        self.write_string(quoted.text, new);
        // The rewriter must not count a field as selected if it stays as it is.
        if matches!(kind, Type::Structural | Type::Keyword | Type::Name | Type::Schema | Type::Parameters) {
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

    fn scalar(&mut self, scalar: Token<'_>, kind: &Type) -> Result<(), Unreadable> {
        let token = scalar.text;
        if kind.is_converted() && token != "null" && self.rewriter.is_selected() {
            self.rewriter.converted(&scalar.unquoted());
        }
        match token {
            _ if matches!(kind, Type::Structural) && is_structural(&scalar.unquoted()) => {}
            _ if matches!(kind, Type::Keyword) => {}
            _ if matches!(kind, Type::Name) && token.starts_with('"') => {
                let new = self.renamed.remove(&start_of(token, self.text));
                self.write_string(token, new.map(String::into_bytes));
            }
            _ if matches!(kind, Type::Annotation)
                && !(self.rewriter.is_exhaustive() && self.rewriter.is_selected()) =>
            {
                self.rewriter.kept(&scalar.unquoted());
            }
            _ if token.starts_with('"') => {
                let new = kind.string(self.rewriter, &scalar.unquoted())?;
                self.write_string(token, new);
            }
            "null" => {}
            _ if !self.rewriter.is_selected() => self.rewriter.skipped(),
            "true" | "false" => self.replace(token, |out| *out += "false"),
            _ if !self.writes && matches!(kind, Type::Plain) && !token.bytes().any(|it| matches!(it, b'e' | b'E')) => {
                self.rewriter.read_number(token);
            }
            _ => {
                let new = kind.number(self.rewriter, token)?;
                self.replace(token, |out| *out += &new);
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn write_string(&mut self, token: &str, new: Option<Vec<u8>>) {
        if let Some(new) = new {
            let new = String::from_utf8(new).unwrap_or_else(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
            self.replace(token, |out| json_text::quote(&new, out));
        }
    }

    fn replace(&mut self, token: &str, write: impl FnOnce(&mut String)) {
        if self.writes {
            let start = start_of(token, self.text);
            self.out += &self.text[self.written..start];
            self.written = start + token.len();
            write(&mut self.out);
        }
    }
}

fn schema_type(text: &str, schema: &[Token<'_>]) -> Option<Type> {
    let (first, last) = (schema.first()?.text, schema.last()?.text);
    let schema = &text[start_of(first, text)..start_of(last, text) + last.len()];
    Type::parse(&json_text::parse(schema, "it", Dialect::Strict).ok()?)
}

/// Returns the tokens of the member `wanted`, if the object has exactly that and `other`, in either order.
fn one_of_two<'t, 'a>(mut members: &'t [Token<'a>], wanted: &str, other: &str) -> Option<&'t [Token<'a>]> {
    let mut values = [None; 2];
    for _ in 0..2 {
        let name = members.split_off_first().filter(|it| it.is_plain)?.unquoted();
        let index = [wanted, other].iter().position(|it| *it == name)?;
        values[index] = take_value(&mut members);
    }
    values[0].filter(|_| values[1].is_some() && members.first().is_some_and(|it| it.text == "}"))
}

fn take_value<'t, 'a>(tokens: &mut &'t [Token<'a>]) -> Option<&'t [Token<'a>]> {
    let mut depth = 0;
    let last = tokens.iter().position(|token| {
        depth += i32::from(matches!(token.text, "{" | "[")) - i32::from(matches!(token.text, "}" | "]"));
        depth <= 0
    })?;
    tokens.split_off(..=last)
}

/// Returns where a token begins in the text that it is a part of.
fn start_of(token: &str, text: &str) -> usize {
    token.as_ptr().addr() - text.as_ptr().addr()
}
