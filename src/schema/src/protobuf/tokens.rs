//! A tokenizer for `.proto` text. It serves the limits that must hold before the parser runs, and the text between the
//! braces of an option, which the parser does not interpret.

use std::fmt::Write;

/// Returns the tokens without comments. A string keeps its quotes, and a dotted name comes in parts.
pub(super) fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            text = text.trim_start();
            let end = match text.as_bytes() {
                [] => return None,
                [b'/', b'/', ..] | [b'#', ..] => text.find('\n'),
                [b'/', b'*', ..] => text[2..].find("*/").map(|at| at + 4),
                _ => break,
            };
            text = &text[end.unwrap_or(text.len())..];
        }
        let (token, rest) = text.split_at(length(text));
        text = rest;
        Some(token)
    })
}

fn length(text: &str) -> usize {
    let end = match text.as_bytes()[0] {
        quote @ (b'"' | b'\'') => {
            let mut is_escaped = false;
            let last = text.bytes().skip(1).position(|byte| {
                let ends = byte == b'\n' || (byte == quote && !is_escaped);
                is_escaped = byte == b'\\' && !is_escaped;
                ends
            });
            last.map(|at| at + 2)
        }
        b'0'..=b'9' => {
            let is_of_number = |pair: &[u8]| is_of_word(pair[1]) || matches!(pair, [_, b'.'] | [b'e', b'-']);
            text.as_bytes().windows(2).position(|pair| !is_of_number(pair)).map(|at| at + 1)
        }
        first if is_of_word(first) => text.bytes().position(|byte| !is_of_word(byte)),
        _ => text.chars().next().map(char::len_utf8),
    };
    end.unwrap_or(text.len())
}

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

pub(super) fn is_identifier(text: &str) -> bool {
    text.bytes().next().is_some_and(|first| !first.is_ascii_digit()) && text.bytes().all(is_of_word)
}

pub(super) fn is_number(token: &str) -> bool {
    token.starts_with(|first: char| first.is_ascii_digit())
}

pub(crate) fn is_dotted_name(text: &str) -> bool {
    text.split('.').all(is_identifier)
}

/// Returns whether `text` is a valid part of a package name. Unlike protoc, Confluent's parser and Java's runtime
/// accept `-` and a leading digit.
pub(crate) fn is_package_part(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| is_of_word(byte) || byte == b'-')
}

/// Returns a string literal in which valid UTF-8 is not escaped.
pub(super) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '"' | '\\' | '\0'..='\x1f' | '\x7f' => text += &escaped(&[letter as u8]),
                _ => text.push(letter),
            }
        }
        text += &escaped(chunk.invalid());
    }
    text + "\""
}

/// Applies C's escapes, as a descriptor does to the default of a `bytes` field.
pub(super) fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for &byte in bytes {
        _ = match byte {
            b'\n' | b'\r' | b'\t' | b' '..=b'~' => write!(text, "{}", byte.escape_ascii()),
            _ => write!(text, "\\{byte:03o}"),
        };
    }
    text
}

pub(super) fn unescaped(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some((plain, escape)) = rest.split_once('\\') {
        bytes.extend(plain.bytes());
        let number = |start: usize, radix: u32, digits_max: usize| {
            let digits = escape[start..].chars().take(digits_max).take_while(|digit| digit.is_digit(radix)).count();
            Some((u8::from_str_radix(&escape[start..start + digits], radix).ok()?, start + digits))
        };
        let (byte, length) = match escape.bytes().next()? {
            b'0'..=b'7' => number(0, 8, 3)?,
            b'x' | b'X' => number(1, 16, 2)?,
            sign => (b"\x07\x08\x0c\n\r\t\x0b\\'\"?"[b"abfnrtv\\'\"?".iter().position(|&known| known == sign)?], 1),
        };
        bytes.push(byte);
        rest = &escape[length..];
    }
    bytes.extend(rest.bytes());
    Some(bytes)
}
