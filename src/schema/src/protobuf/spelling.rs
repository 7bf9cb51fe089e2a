//! The details of a `.proto` text that its descriptor loses, but that Confluent's registry keeps and compares.

use std::collections::HashMap;

use super::pool::joined;
use super::tokens::{is_number, tokens};

/// The default has a `syntax` line, and one `reserved` statement for each value.
#[derive(Debug, Default)]
pub(super) struct Spelling {
    /// Whether the `syntax` line of a proto2 file is left out.
    pub omits_syntax: bool,
    /// The `reserved` statements, by the full name of their message or enum.
    pub reserved: HashMap<String, Vec<Reserved>>,
}

/// A `reserved` statement, with the number of its values.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reserved {
    Ranges(usize),
    Names(usize),
}

impl Spelling {
    /// Precondition: `text` is a valid schema, which bounds the length of its names.
    pub(super) fn of(text: &str, package: &str) -> Spelling {
        let text = text.trim_start_matches('\u{feff}');
        let mut spelling = Spelling { omits_syntax: tokens(text).next() != Some("syntax"), ..Spelling::default() };
        // `None` stands for braces that cannot hold a message, such as those of an option's value.
        let mut scopes = vec![Some(package.to_owned())];
        let mut statement = Vec::new();
        for token in tokens(text) {
            let scope = scopes.last().and_then(Option::as_deref);
            match (token, &statement[..]) {
                ("{", ["message" | "enum", name] | ["group", name, "=", ..] | [_, "group", name, "=", ..]) => {
                    scopes.push(scope.map(|scope| joined(scope, name)));
                }
                ("{", ["oneof" | "extend", ..]) => scopes.push(scope.map(str::to_owned)),
                ("{", _) => scopes.push(None),
                ("}", _) => drop(scopes.pop()),
                (";", ["reserved", values @ ..]) => {
                    if let Some((scope, reserved)) = scope.zip(Reserved::of(values)) {
                        spelling.reserved.entry(scope.to_owned()).or_default().push(reserved);
                    }
                }
                (";", _) => {}
                _ => {
                    statement.push(token);
                    continue;
                }
            }
            statement.clear();
        }
        spelling
    }
}

impl Reserved {
    /// Reads the tokens after the word `reserved`. Returns `None` if that word is the name of a type or a constant.
    fn of(values: &[&str]) -> Option<Reserved> {
        let count = 1 + values.iter().filter(|token| **token == ",").count();
        match *values.first()? {
            first if first.starts_with(['"', '\'']) => Some(Reserved::Names(count)),
            first if first == "-" || is_number(first) => Some(Reserved::Ranges(count)),
            _ => None,
        }
    }
}
