//! Parses `.proto` text into a descriptor whose names and options are as they were written.

use prost_types::FileDescriptorProto;

use super::tokens::{is_identifier, is_number, tokens};
use super::{DECLARATIONS_MAX, EDITIONS, NAME_BYTES_MAX, dialect};
use crate::{Invalid, TEXT_BYTES_MAX};

pub(super) fn parse(text: &str) -> Result<FileDescriptorProto, Invalid> {
    let text = text.trim_start_matches('\u{feff}');
    if tokens(text).next() == Some("edition") {
        return Err(Invalid(EDITIONS.into()));
    }
    check_size(text.len())?;
    parse_strictly(text).or_else(|rejection| {
        let Some(rewritten) = dialect::rewritten(text) else { return Err(rejection) };
        let file = parse_strictly(&rewritten).map_err(|why| Invalid(dialect::unmarked(&why.0)))?;
        dialect::restored(file).ok_or(rejection)
    })
}

fn parse_strictly(text: &str) -> Result<FileDescriptorProto, Invalid> {
    check_limits(text)?;
    let text = &with_complete_ranges(text);
    // Confluent's registry gives this name to a schema's own file.
    let mut file = protox_parse::parse("default", text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or(text);
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        Invalid(format!("line {}, column {column}: {:.300}", before.split('\n').count(), error.to_string()))
    })?;
    file.source_code_info = None;
    Ok(file)
}

/// Writes `extensions 5` as `extensions 5 to 5`, because the parser accepts options only after a whole range.
fn with_complete_ranges(text: &str) -> String {
    let mut whole = String::new();
    let mut copied = 0;
    let mut is_in_ranges = false;
    let mut before = ["", ""];
    for token in tokens(text) {
        if is_in_ranges && token == "[" && before[0] != "to" && is_number(before[1]) {
            let at = token.as_ptr().addr() - text.as_ptr().addr();
            whole.extend([&text[copied..at], " to ", before[1]]);
            copied = at;
        }
        is_in_ranges = token == "extensions" || (is_in_ranges && is_of_range(&token));
        before = [before[1], token];
    }
    whole + &text[copied..]
}

fn is_of_range(token: &&str) -> bool {
    matches!(*token, "," | "to" | "max" | "-" | "+") || is_number(token)
}

pub(super) fn check_size(bytes: usize) -> Result<(), Invalid> {
    if bytes > TEXT_BYTES_MAX {
        return Err(Invalid(format!("the schema has more than {TEXT_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// Rejects text for which the parser's memory use would not be linear. The parser copies the name after `extend` for
/// each field, and the options after `extensions` for each range.
pub(crate) fn check_limits(text: &str) -> Result<(), Invalid> {
    check_size(text.len())?;
    if declarations(text) > DECLARATIONS_MAX {
        return Err(Invalid(format!("the schema has more than {DECLARATIONS_MAX} declarations")));
    }
    let mut tokens = tokens(text).peekable();
    let mut copied_bytes = 0usize;
    while let Some(token) = tokens.next() {
        if token == "extend" {
            let name = std::iter::from_fn(|| tokens.next_if(|token| *token == "." || is_identifier(token)));
            if name.map(str::len).sum::<usize>() > NAME_BYTES_MAX + 1 {
                return Err(Invalid(format!("the name after `extend` has more than {NAME_BYTES_MAX} bytes")));
            }
        } else if token == "extensions" {
            let copies = std::iter::from_fn(|| tokens.next_if(is_of_range)).filter(|token| *token == ",").count();
            // Only peek at the list: it may be malformed and hide a statement, which this loop must see.
            if let Some(open) = tokens.peek().filter(|token| copies > 0 && **token == "[") {
                let list = &text[open.as_ptr().addr() - text.as_ptr().addr()..];
                copied_bytes = copied_bytes.saturating_add(copies.saturating_mul(list_bytes(list)));
            }
            if copied_bytes > TEXT_BYTES_MAX {
                return Err(Invalid(format!(
                    "the options of the extension ranges have more than {TEXT_BYTES_MAX} bytes"
                )));
            }
        }
    }
    Ok(())
}

/// Estimates the peak memory of parsing, linking and printing a text. A declaration has its full name, and a number in
/// an option may be expanded to 300 digits.
pub(super) fn memory_bytes(text: &str) -> usize {
    let weight = |token: &str| match token {
        ";" | "," | "{" => 1536,
        _ if is_number(token) && token.contains(['e', 'E']) => 1536,
        _ => 128,
    };
    8 * text.len() + tokens(text).map(weight).sum::<usize>()
}

/// Returns an upper bound for the number of declarations.
pub(super) fn declarations(text: &str) -> usize {
    tokens(text).filter(|token| matches!(*token, ";" | "," | "{")).count()
}

/// Returns the size of the option list with which `text` begins, up to the first `]` outside all braces.
fn list_bytes(text: &str) -> usize {
    let mut braces = 0;
    let inside = tokens(text).take_while(|token| {
        braces += i32::from(*token == "{") - i32::from(*token == "}");
        *token != "]" || braces > 0
    });
    // The parser expands a number such as 1e300 to all its digits.
    inside.map(|token| if is_number(token) { token.len().max(300) } else { token.len() }).sum()
}
