//! The value of an option as a tree, with its parser and printer.

use std::iter::Peekable;

use indexmap::IndexMap;
use prost_types::UninterpretedOption;

use super::tokens::{is_dotted_name, is_identifier, is_number, quoted, tokens, unescaped};
use super::{NESTING_MAX, options};

#[derive(Debug)]
pub(super) enum Constant {
    /// A number or a name, with its sign.
    Word(String),
    Text(Vec<u8>),
    List(Vec<Constant>),
    /// The fields of a message value. An extension's name includes its brackets.
    Fields(Vec<(String, Constant)>),
}

impl Constant {
    pub(super) fn of(option: &UninterpretedOption) -> Option<Constant> {
        if let Some(inside) = &option.aggregate_value {
            return fields(&mut tokens(inside).peekable(), None, 1);
        }
        if let Some(bytes) = &option.string_value {
            return Some(Constant::Text(bytes.clone()));
        }
        let name = option.identifier_value.clone().filter(|name| is_dotted_name(name));
        let word = name
            .or(option.positive_int_value.map(|number| number.to_string()))
            .or(option.negative_int_value.map(|number| number.to_string()))
            .or(option.double_value.map(|number| options::float(&number)));
        word.map(Constant::Word)
    }

    /// Returns the value as Java's client reprints it. Java takes an escaped byte for a Latin-1 character, and gathers
    /// the values of a repeated name in a list.
    pub(crate) fn reprinted(self) -> Constant {
        match self {
            Constant::Word(_) => self,
            Constant::Text(bytes) => {
                let mut text = String::new();
                for chunk in bytes.utf8_chunks() {
                    text += chunk.valid();
                    text.extend(chunk.invalid().iter().copied().map(char::from));
                }
                Constant::Text(text.into_bytes())
            }
            Constant::List(items) => Constant::List(items.into_iter().map(Constant::reprinted).collect()),
            Constant::Fields(fields) => {
                Constant::Fields(gathered(fields.into_iter().map(|(name, value)| (name, value.reprinted()))))
            }
        }
    }

    /// Replaces each field's list of one value by that value.
    pub(crate) fn without_single_lists(self) -> Constant {
        let field = |(name, value)| match value {
            Constant::List(mut items) if items.len() == 1 => (name, items.remove(0).without_single_lists()),
            value => (name, Constant::without_single_lists(value)),
        };
        match self {
            Constant::Word(_) | Constant::Text(_) => self,
            Constant::List(items) => Constant::List(items.into_iter().map(Constant::without_single_lists).collect()),
            Constant::Fields(fields) => Constant::Fields(fields.into_iter().map(field).collect()),
        }
    }

    /// Sorts the fields by name, and drops empty lists.
    pub(super) fn sorted(self) -> Constant {
        match self {
            Constant::Word(_) | Constant::Text(_) => self,
            Constant::List(items) => Constant::List(items.into_iter().map(Constant::sorted).collect()),
            Constant::Fields(fields) => {
                let mut fields = gathered(fields.into_iter().map(|(name, value)| (name, value.sorted())));
                fields.retain(|(_, value)| !matches!(value, Constant::List(items) if items.is_empty()));
                fields.sort_by(|one, other| one.0.cmp(&other.0));
                Constant::Fields(fields)
            }
        }
    }

    /// Appends the value to `out`. `indent` is the indentation of the line in which the value begins.
    pub(super) fn print(&self, out: &mut String, indent: usize) {
        let (brackets, items): (_, Vec<_>) = match self {
            // Outside braces the parser rejects `-inf`, so print a number that overflows to it.
            Constant::Word(word) if word == "-inf" => return out.push_str("-1e999"),
            Constant::Word(word) => return out.push_str(word),
            Constant::Text(bytes) => return out.push_str(&quoted(bytes)),
            Constant::List(items) => (["[", "]"], items.iter().map(|item| (None, item)).collect()),
            Constant::Fields(fields) => (["{", "}"], fields.iter().map(|(name, value)| (Some(name), value)).collect()),
        };
        *out += brackets[0];
        for (position, (name, value)) in items.iter().enumerate() {
            *out += if position == 0 { "\n" } else { ",\n" };
            *out += &"  ".repeat(indent + 1);
            out.extend(name.iter().flat_map(|name| [name, ": "]));
            value.print(out, indent + 1);
        }
        if !items.is_empty() {
            out.extend(["\n", &"  ".repeat(indent)]);
        }
        *out += brackets[1];
    }
}

/// Gathers the values of a repeated name in a list.
fn gathered(fields: impl Iterator<Item = (String, Constant)>) -> Vec<(String, Constant)> {
    let into_items = |value| if let Constant::List(items) = value { items } else { vec![value] };
    let mut values: IndexMap<String, Constant> = IndexMap::new();
    for (name, value) in fields {
        let Some(earlier) = values.get_mut(&name) else {
            values.insert(name, value);
            continue;
        };
        let mut items = into_items(std::mem::replace(earlier, Constant::List(Vec::new())));
        items.extend(into_items(value));
        *earlier = Constant::List(items);
    }
    values.into_iter().collect()
}

fn fields<'a>(
    tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
    end: Option<&str>,
    depth: usize,
) -> Option<Constant> {
    let mut fields = Vec::new();
    loop {
        let name = match tokens.next() {
            token if token == end => return Some(Constant::Fields(fields)),
            Some("[") => {
                let name: String = tokens.by_ref().take_while(|token| *token != "]").collect();
                name.split('/').all(is_dotted_name).then(|| format!("[{name}]"))?
            }
            token => token.filter(|name| is_identifier(name))?.to_string(),
        };
        tokens.next_if_eq(&":");
        fields.push((name, value(tokens, depth)?));
        tokens.next_if(|token| matches!(*token, "," | ";"));
    }
}

fn value<'a>(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, depth: usize) -> Option<Constant> {
    let is_word = |token: &&str| is_identifier(token) || is_number(token);
    match tokens.next()? {
        "{" if depth < NESTING_MAX => fields(tokens, Some("}"), depth + 1),
        "<" if depth < NESTING_MAX => fields(tokens, Some(">"), depth + 1),
        "[" if depth < NESTING_MAX => {
            let mut items = Vec::new();
            while tokens.next_if_eq(&"]").is_none() {
                items.push(value(tokens, depth + 1)?);
                tokens.next_if_eq(&",");
            }
            Some(Constant::List(items))
        }
        "-" => Some(Constant::Word(format!("-{}", tokens.next_if(is_word)?))),
        word if is_word(&word) => Some(Constant::Word(word.into())),
        first => {
            let mut bytes = Vec::new();
            for part in
                std::iter::once(first).chain(std::iter::from_fn(|| tokens.next_if(|next| next.starts_with('"'))))
            {
                bytes.extend(unescaped(part.strip_prefix('"')?.strip_suffix('"')?)?);
            }
            Some(Constant::Text(bytes))
        }
    }
}
