//! Avro schemas, as Avro's Java library 1.12 reads, prints and compares them. `scripts/compat avro-oracle` checks that.
//!
//! Parsing does not check whether a field's default fits its type, because older registries have stored such schemas.
//! [`Schema::check_defaults`] does that for new ones. Only [`Schema::check_names`] looks at the characters of a
//! namespace.

mod compare;
mod decode;
mod defaults;
mod encode;
mod encode_error;
mod example;
mod logical;
mod parse;
mod print;
mod readable;
mod rewrite;
#[cfg(test)]
mod tests;
mod types;

use std::collections::HashSet;

pub use self::decode::Style;
use self::logical::{ExtraDigits, LogicalType};
use self::parse::Parser;
use self::print::Form;
use self::types::{Id, Types};
use crate::json_text::{Json, Keys};
use crate::memory::Memory;
use crate::rewrite::{Rewriter, Unreadable};
use crate::{DecodedText, Difference, Extent, Invalid, Language, Referenced, TEXT_BYTES_MAX, Work};

#[derive(Debug)]
pub struct Schema {
    types: Types,
    root: Id,
    /// The id of the schema's first own type. Lower ids belong to the references.
    first_own: Id,
    stored: String,
    /// The normalized text, if it differs from `stored`.
    normalized: Option<String>,
    /// The text with the referenced types written out, if it differs from `stored`.
    resolved: Option<String>,
    /// Whether a record may read differently in [`Style::ForFilters`] than in [`Style::Readable`].
    differs_for_filters: bool,
    _memory: Memory,
}

impl Language for Schema {
    fn parse(text: &str, references: &[Referenced<'_>]) -> Result<Schema, Invalid> {
        let bytes = text.len() + references.iter().map(|reference| reference.text.len()).sum::<usize>();
        if bytes > 16 * TEXT_BYTES_MAX {
            let allowed = 16 * TEXT_BYTES_MAX;
            return Err(Invalid(format!("the schema and its references have {bytes} bytes; {allowed} are allowed")));
        }
        // Java's printer loses a little, such as the empty namespace of an alias. A schema must mean the same before
        // and after it is stored, so the stored form is parsed again.
        let (mut types, mut root, mut first_own, mut by_name, mut memory) = read(text, references)?;
        let mut stored = print::text(&types, root, by_name.clone(), Form::AsWritten)?;
        if stored != text {
            drop(types);
            drop(memory);
            let again = read(&stored, references);
            (types, root, first_own, by_name, memory) =
                again.map_err(|why| Invalid(format!("in the form that is stored, {why}")))?;
            stored = print::text(&types, root, by_name.clone(), Form::AsWritten)?;
        }
        memory.add(stored.len())?;
        let if_other = |text: String| (text != stored).then_some(text);
        let resolved = match references {
            [] => None,
            _ => if_other(print::text(&types, root, HashSet::new(), Form::AsWritten)?),
        };
        memory.add(resolved.as_ref().map_or(0, String::len))?;
        let normalized = print::text(&types, root, by_name, Form::Normalized)?;
        check_size(&normalized).map_err(|why| Invalid(format!("in the normalized form, {why}")))?;
        let differs_for_filters = types.iter().any(|it| match &it.kind {
            types::Kind::Union(all) => all.iter().filter(|id| types[**id].full_name() != "null").count() > 1,
            _ => matches!(it.logical, Some(LogicalType::Decimal { .. })),
        });
        let normalized = if_other(normalized);
        Ok(Schema { normalized, resolved, differs_for_filters, types, root, first_own, stored, _memory: memory })
    }

    fn stored(&self, normalizes: bool) -> String {
        self.normalized.as_ref().filter(|_| normalizes).unwrap_or(&self.stored).clone()
    }

    fn identity(&self) -> String {
        // Java's equality ignores the order of attributes, so use the normalized form, which sorts them.
        let sorted = print::text(&self.types, self.root, HashSet::new(), Form::Normalized);
        sorted.unwrap_or_else(|_| self.resolved().to_owned())
    }

    fn formatted(&self, format: &str) -> Option<String> {
        format.eq_ignore_ascii_case("resolved").then(|| self.resolved().to_owned())
    }

    fn differences(&self, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        compare::differences(self, writer, work)
    }

    fn decode(&self, payload: &[u8]) -> Result<String, Invalid> {
        self.decode_to(payload, Extent::ALL).map(|decoded| decoded.text)
    }
}

impl Schema {
    /// Like [`Language::decode`], for a part of the record or with a lower limit.
    pub fn decode_to(&self, payload: &[u8], extent: Extent) -> Result<DecodedText, Invalid> {
        decode::record(&self.types, self.root, payload, Style::Readable, extent)
    }

    /// Like [`Language::decode`], in any style.
    pub fn decode_as(&self, payload: &[u8], style: Style) -> Result<DecodedText, Invalid> {
        decode::record(&self.types, self.root, payload, style, Extent::ALL)
    }

    pub fn differs_for_filters(&self) -> bool {
        self.differs_for_filters
    }

    /// Like [`Language::identity`], but equal only for schemas that Confluent's registry takes for the same.
    pub fn identity_as_confluent(&self) -> Result<String, Invalid> {
        print::text(&self.types, self.root, HashSet::new(), Form::Sorted)
    }

    /// Rejects a field whose default does not match its type. The references are not checked.
    pub fn check_defaults(&self) -> Result<(), Invalid> {
        defaults::check(&self.types, self.first_own, &mut Work::default())
    }

    /// Rejects names, namespace parts and symbols that break the specification, as Java's strict name validator does.
    pub fn check_names(&self) -> Result<(), Invalid> {
        let check = |name: &str| {
            let is_allowed = |c: char| c == '_' || c.is_ascii_alphanumeric();
            if name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_allowed) {
                return Ok(());
            }
            let rule = "must begin with a letter or '_', and have only ASCII letters, digits and '_'";
            Err(Invalid(format!("the name or namespace part {} {rule}", quoted(name))))
        };
        self.types.iter().try_for_each(|it| {
            it.named.iter().flat_map(|named| named.name.full().split('.')).try_for_each(check)?;
            match &it.kind {
                types::Kind::Record { fields, .. } => fields.keys().map(String::as_str).try_for_each(check),
                types::Kind::Enum { symbols, .. } => symbols.iter().map(String::as_str).try_for_each(check),
                _ => Ok(()),
            }
        })
    }

    fn resolved(&self) -> &str {
        self.resolved.as_ref().unwrap_or(&self.stored)
    }

    /// Converts Avro's JSON encoding to the bytes after the schema id. Returns `None` for a null, which has no bytes.
    pub fn encode(&self, json: &str) -> Result<Option<Vec<u8>>, Invalid> {
        encode::record(&self.types, self.root, json)
    }

    /// Like [`Schema::encode`], for the JSON that [`Language::decode`] prints. Fields with a default may be left out.
    pub fn encode_readable(&self, json: &str) -> Result<Option<Vec<u8>>, Invalid> {
        readable::record(&self.types, self.root, json, ExtraDigits::Reject)
    }

    /// Like [`Schema::encode_readable`], but truncates a time to the precision of its type, as serializers do.
    pub fn encode_truncating_times(&self, json: &str) -> Result<Option<Vec<u8>>, Invalid> {
        readable::record(&self.types, self.root, json, ExtraDigits::Truncate)
    }

    /// Replaces the values that `rewriter` selects in the bytes after the schema id.
    pub fn rewrite(&self, payload: &[u8], rewriter: &mut impl Rewriter) -> Result<Vec<u8>, Unreadable> {
        rewrite::record(&self.types, self.root, payload, rewriter)
    }

    /// Returns a template record for [`Schema::encode_readable`].
    pub fn example(&self) -> String {
        example::record(&self.types, self.root)
    }

    /// Decodes a record to Avro's JSON encoding, as Confluent's console consumer prints it.
    pub fn decode_as_java(&self, payload: &[u8]) -> Result<String, Invalid> {
        self.decode_as(payload, Style::Java).map(|decoded| decoded.text)
    }

    /// Returns the field names, if the schema is a record.
    pub fn top_level_fields(&self) -> impl Iterator<Item = &str> {
        let names = match &self.types[self.root].kind {
            types::Kind::Record { fields, .. } => Some(fields.keys()),
            _ => None,
        };
        names.into_iter().flatten().map(String::as_str)
    }

    /// Returns the full name, if the schema is a record.
    pub fn record_name(&self) -> Option<&str> {
        let root = &self.types[self.root];
        matches!(root.kind, types::Kind::Record { .. }).then(|| root.full_name())
    }
}

/// Returns all types, the root and the first type of `text`, the full names of the references' roots, and the memory.
fn read(text: &str, references: &[Referenced<'_>]) -> Result<(Types, Id, Id, HashSet<String>, Memory), Invalid> {
    check_size(text)?;
    let mut parser = Parser::default();
    let mut roots = Vec::new();
    for reference in references {
        let root = parser.add(reference.text);
        roots.push(root.map_err(|why| Invalid(format!("in the reference {}: {why}", quoted(reference.name))))?);
    }
    let first_own = parser.next_id();
    let root = parser.add(text)?;
    let (types, memory) = parser.finish();
    let names = roots.iter().filter_map(|&root| types[root].named.as_ref()).map(|named| named.name.full().to_owned());
    let names = names.collect();
    Ok((types, root, first_own, names, memory))
}

fn check_size(text: &str) -> Result<(), Invalid> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Invalid(format!("the schema has {} bytes; {TEXT_BYTES_MAX} are allowed", text.len())));
    }
    Ok(())
}

/// Quotes and shortens a name for an error message.
fn quoted(name: &str) -> String {
    format!("'{}'", clipped(name))
}

/// Prints and shortens a value for an error message.
fn excerpt(value: &Json) -> String {
    clipped(&value.print(Keys::AsWritten))
}

fn clipped(text: &str) -> String {
    text.char_indices().nth(200).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}
