//! Text that Confluent's parser accepts and protoc's grammar does not: package names with `-` or a leading digit, which
//! Connect derives from database names, `/*` inside a block comment, and a raw NUL in a string.
//!
//! Such text is rewritten for our parser, with markers in the names, and the markers are taken out of the result.

use prost::Message;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::tokens::{is_identifier, is_number, is_package_part, tokens};

/// Both markers begin with this.
const MARKER: &str = "ZqMark";
/// Marks a part of a package name that is not an identifier.
const START: &str = "ZqMark0";
const HYPHEN: &str = "ZqMark1";

/// Returns `text` in protoc's grammar, with the same line numbers. `None` if there is nothing to rewrite.
pub(crate) fn rewritten(text: &str) -> Option<String> {
    if text.contains(MARKER) {
        return None;
    }
    let start_of = |token: &str| token.as_ptr().addr() - text.as_ptr().addr();
    let is_of_name = |token: &str| matches!(token, "." | "-") || is_identifier(token) || is_number(token);
    let mut out = String::new();
    let mut end = 0;
    let mut previous = "";
    let mut tokens = tokens(text).peekable();
    while let Some(token) = tokens.next() {
        let start = start_of(token);
        push_comments(&mut out, &text[end..start]);
        end = start + token.len();
        if is_of_name(token) {
            while let Some(next) = tokens.next_if(|next| start_of(next) == end && is_of_name(next)) {
                end += next.len();
            }
            push_name(&mut out, &text[start..end], previous);
        } else if token.starts_with(['"', '\'']) {
            out += &token.replace('\0', "\\000");
        } else {
            out += token;
        }
        previous = &text[start..end];
    }
    push_comments(&mut out, &text[end..]);
    (out != text).then_some(out)
}

fn push_comments(out: &mut String, mut between_tokens: &str) {
    while let Some(at) = between_tokens.find('/') {
        let (blanks, comment) = between_tokens.split_at(at);
        out.push_str(blanks);
        if let Some((inside, rest)) = comment.strip_prefix("/*").and_then(|open| open.split_once("*/")) {
            out.extend(["/*", &inside.replace('/', " "), "*/"]);
            between_tokens = rest;
        } else {
            let (line, rest) = comment.split_at(comment.find('\n').unwrap_or(comment.len()));
            out.push_str(line);
            between_tokens = rest;
        }
    }
    out.push_str(between_tokens);
}

/// Appends a dotted name, with markers in the package parts that protoc would reject. The last part is a type name and
/// gets no marker, unless the `previous` token is `package`.
fn push_name(out: &mut String, name: &str, previous: &str) {
    let is_package = previous == "package" && !name.starts_with('.');
    let (scope, own) = match name.rsplit_once('.') {
        _ if is_package => (name, None),
        Some((scope, own)) if is_identifier(own) && name.trim_end_matches(['f', 'F']).parse::<f64>().is_err() => {
            (scope, Some(own))
        }
        _ => return out.push_str(name),
    };
    for (position, part) in scope.split('.').chain(own).enumerate() {
        out.extend((position > 0).then_some('.'));
        if is_package_part(part) && !is_identifier(part) {
            out.extend([START, &part.replace('-', HYPHEN)]);
        } else {
            out.push_str(part);
        }
    }
}

pub(super) fn unmarked(text: &str) -> String {
    text.replace(START, "").replace(HYPHEN, "-")
}

/// Takes the markers out of the file's names. `None` if one stands elsewhere, such as in the name of an option.
pub(crate) fn restored(mut file: FileDescriptorProto) -> Option<FileDescriptorProto> {
    unmark(&mut file.package);
    unmark_declarations(&mut file.message_type, &mut file.extension);
    for method in file.service.iter_mut().flat_map(|service| &mut service.method) {
        unmark(&mut method.input_type);
        unmark(&mut method.output_type);
    }
    let has_marker = file.encode_to_vec().windows(MARKER.len()).any(|bytes| bytes == MARKER.as_bytes());
    (!has_marker).then_some(file)
}

fn unmark_declarations(messages: &mut [DescriptorProto], fields: &mut [FieldDescriptorProto]) {
    for field in fields {
        unmark(&mut field.type_name);
        unmark(&mut field.extendee);
    }
    for message in messages {
        unmark_declarations(&mut message.nested_type, &mut message.field);
        unmark_declarations(&mut [], &mut message.extension);
    }
}

fn unmark(name: &mut Option<String>) {
    *name = name.as_deref().map(unmarked);
}
