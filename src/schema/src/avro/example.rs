//! Generates a template record in the JSON format that `readable` parses.

use super::logical::LogicalType;
use super::types::{Id, Kind, Primitive, Types};
use crate::json_text;

/// Beyond these limits, the template has `null` placeholders that the user must replace.
const DEPTH_MAX: usize = 8;
const BYTES_MAX: usize = 16 << 10;

pub(super) fn record(types: &Types, root: Id) -> String {
    let mut out = String::new();
    value(types, root, &mut Vec::new(), &mut out);
    out
}

/// Writes a template value of type `id`. `outer` lists the enclosing records, which stops recursive types.
fn value(types: &Types, id: Id, outer: &mut Vec<Id>, out: &mut String) {
    let this = &types[id];
    let is_cut = |id: &Id| outer.contains(id) || outer.len() > DEPTH_MAX || out.len() > BYTES_MAX;
    match (&this.kind, this.logical) {
        _ if is_cut(&id) => out.push_str("null"),
        (_, Some(LogicalType::Uuid)) => out.push_str("\"00000000-0000-0000-0000-000000000000\""),
        (_, Some(logical)) if let Some(text) = logical.number_text(0).or_else(|| logical.bytes_text(&[0])) => {
            json_text::quote(&text, out);
        }
        (Kind::Union(branches), _) => {
            match branches.iter().find(|id| types[**id].full_name() != "null" && !is_cut(id)) {
                Some(branch) => value(types, *branch, outer, out),
                None => out.push_str("null"),
            }
        }
        (Kind::Record { fields, .. }, _) => {
            outer.push(id);
            out.push('{');
            for (name, field) in fields {
                if out.len() <= BYTES_MAX {
                    json_text::key(name, out);
                    value(types, field.type_id, outer, out);
                }
            }
            out.push('}');
            outer.pop();
        }
        (Kind::Array(_), _) => out.push_str("[]"),
        (Kind::Map(_), _) => out.push_str("{}"),
        (Kind::Enum { symbols, .. }, _) => json_text::quote(symbols.first().map_or("", String::as_str), out),
        (Kind::Fixed(size), _) => json_text::quote(&"\0".repeat(BYTES_MAX.min(*size)), out),
        (Kind::Primitive(Primitive::Null) | Kind::Pending(_), _) => out.push_str("null"),
        (Kind::Primitive(Primitive::Boolean), _) => out.push_str("false"),
        (Kind::Primitive(Primitive::Bytes | Primitive::String), _) => out.push_str("\"\""),
        (Kind::Primitive(_), _) => out.push('0'),
    }
}
