//! JSON Schema, drafts 4 to 2020-12. A schema that names no draft is read as draft 7.
//!
//! A reader is compatible if it accepts all that the writer accepts. Where that cannot be decided, it is not.
//! Three of Confluent's rules allow more, and are followed except under `not`:
//! - A property that has a default may become required.
//! - A string and a number stand for each other if both have `"connect.type":"bytes"`.
//! - The reader's `oneOf` is treated as `anyOf`, although it rejects a value that matches two branches.
//!
//! `compile` turns the documents into a graph of `node`s, on which `compare` and `validate` work.
//! `structural` gives Confluent's verdict instead, for the registry's clients.
//! Compatibility checks ignore `format` and the `content…` keywords.

mod arrays;
mod compare;
mod compile;
mod connect;
mod keywords;
mod node;
mod objects;
mod pattern;
mod proof;
mod resolve;
mod rewrite;
mod scalars;
mod structural;
#[cfg(test)]
mod tests;
mod unevaluated;
mod unions;
mod validate;
mod vocabulary;

use std::str::Utf8Error;
use std::sync::{Mutex, OnceLock, PoisonError};

use ottla_java::pattern::Searches;

use self::compare::Policy;
use self::node::Graph;
pub use self::rewrite::{rewrite, rewrite_connect};
pub use self::vocabulary::{Symbols, Vocabulary};
use crate::json_text::{self, Dialect, Json, Keys};
use crate::memory::Memory;
use crate::{
    DECODED_BYTES_MAX, Decimal, DecodedText, Difference, Extent, HARMLESS, Invalid, Language, Referenced,
    TEXT_BYTES_MAX, Work,
};

#[derive(Debug)]
pub struct Schema {
    document: Json,
    references: Vec<(String, Json)>,
    /// The size of the schema's text and its references' texts.
    text_bytes: usize,
    graph: Graph,
    /// The keyword and the text of all documents, if a dynamic reference has several possible targets.
    dynamic: Option<(&'static str, String)>,
    /// The compiled patterns, or `None` until their syntax has been checked for the first record.
    searches: Mutex<Option<Searches>>,
    vocabulary: OnceLock<Box<Vocabulary>>,
    _memory: Memory,
}

impl Language for Schema {
    fn parse(text: &str, references: &[Referenced<'_>]) -> Result<Schema, Invalid> {
        let all_bytes = text.len() + references.iter().map(|reference| reference.text.len()).sum::<usize>();
        if text.len() > TEXT_BYTES_MAX {
            return Err(Invalid(format!("the schema has {} bytes; at most {TEXT_BYTES_MAX} are allowed", text.len())));
        }
        if all_bytes > 16 * TEXT_BYTES_MAX {
            let most = 16 * TEXT_BYTES_MAX;
            return Err(Invalid(format!(
                "the schema and its references have {all_bytes} bytes; at most {most} are allowed"
            )));
        }
        let mut values = 0;
        let mut memory = Memory::for_json(text)?;
        let document = read_schema(text, "the schema", &mut values)?;
        // Printing lengthens some numbers, and the stored form must stay within the limit to be parsed again.
        if document.print(Keys::AsWritten).len() > TEXT_BYTES_MAX {
            return Err(Invalid(format!("in its stored form the schema has more than {TEXT_BYTES_MAX} bytes")));
        }
        let mut others = Vec::new();
        for Referenced { name, text } in references {
            let what = format!("the reference {}", quoted(name));
            memory.add_json(text)?;
            others.push(((*name).to_owned(), read_schema(text, &what, &mut values)?));
        }
        let (graph, dynamic) = compile::compile(&document, &others, &mut memory)?;
        let dynamic = dynamic.map(|keyword| {
            let others = others.iter().map(|(name, other)| format!("{name:?}{}", other.print(Keys::Sorted)));
            (keyword, document.print(Keys::Sorted) + &others.collect::<String>())
        });
        Ok(Schema {
            document,
            references: others,
            text_bytes: all_bytes,
            graph,
            dynamic,
            searches: Mutex::default(),
            vocabulary: OnceLock::new(),
            _memory: memory,
        })
    }

    fn stored(&self, normalizes: bool) -> String {
        self.document.print(if normalizes { Keys::Sorted } else { Keys::AsWritten })
    }

    fn differences(&self, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        self.compare(writer, Policy::Strict, work)
    }

    fn decode(&self, payload: &[u8]) -> Result<String, Invalid> {
        self.decode_to(payload, Extent::ALL).map(|decoded| decoded.text)
    }
}

impl Schema {
    /// Like [`Language::decode`], for a part of the record or with a lower limit.
    pub fn decode_to(&self, payload: &[u8], extent: Extent) -> Result<DecodedText, Invalid> {
        let bytes_max = if let Extent::Complete(bytes) = extent { bytes } else { DECODED_BYTES_MAX };
        if payload.len() > bytes_max {
            return Err(Invalid(format!("the record has more than {bytes_max} bytes")));
        }
        let not_text = |error: Utf8Error| Invalid(format!("the record is not UTF-8 at byte {}", error.valid_up_to()));
        let text = str::from_utf8(payload).map_err(not_text)?;
        let mut memory = Memory::default();
        memory.add_buffer(text.len())?;
        json_text::check(text, "the record", drop)?;
        let text = text.trim();
        let text = text[..text.floor_char_boundary(extent.bytes_max())].to_owned();
        Ok(DecodedText { text, inexact: None, _memory: memory })
    }

    /// Validates a record and returns it as compact text, with defaults for its missing properties.
    pub fn encode(&self, json: &str) -> Result<String, Invalid> {
        self.validated(json, validate::Defaults::Added)
    }

    /// Like [`Schema::encode`], but adds nothing. Every writer uses this: in Confluent's tools, only readers see defaults.
    pub fn encode_as_given(&self, json: &str) -> Result<String, Invalid> {
        self.validated(json, validate::Defaults::Omitted)
    }

    fn validated(&self, json: &str, defaults: validate::Defaults) -> Result<String, Invalid> {
        if let Some((keyword, _)) = &self.dynamic {
            return Err(Invalid(format!("records cannot be checked: a `{keyword}` has several possible targets")));
        }
        let mut searches = self.searches.lock().unwrap_or_else(PoisonError::into_inner);
        if searches.is_none() {
            validate::check_patterns(&self.graph)?;
        }
        let memory = Memory::for_json(json)?;
        validate::record(&self.graph, searches.get_or_insert_default(), read_record(json)?, memory, defaults)
    }

    /// Returns the names in the root schema's `properties`.
    pub fn top_level_fields(&self) -> impl Iterator<Item = &str> {
        self.graph.nodes.get(node::ROOT).into_iter().flat_map(|root| root.properties.keys()).map(String::as_str)
    }

    /// The first call builds the result without reserving memory, so a node must not use it.
    pub fn vocabulary(&self) -> &Vocabulary {
        self.vocabulary.get_or_init(|| Box::new(Vocabulary::of(&self.graph)))
    }

    pub fn title(&self) -> Option<&str> {
        let Json::Object(members) = &self.document else { return None };
        members.get("title")?.as_str()
    }

    /// Like [`Language::differences`], for the policy LENIENT. An open object may get optional properties or be
    /// closed, and a closed one may lose properties.
    pub fn lenient_differences(&self, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        self.compare(writer, Policy::Lenient, work)
    }

    /// Like [`Language::differences`], with exactly the verdict of Confluent's registry.
    pub fn differences_as_confluent(
        &self,
        writer: &Schema,
        is_lenient: bool,
        work: &mut Work,
    ) -> Result<Vec<Difference>, Invalid> {
        let mut found = structural::differences(self, writer, is_lenient, work)?;
        // The hint is optional, so it has a budget of its own and cannot change the verdict.
        let is_harmless = || self.compare(writer, Policy::Exact, &mut Work::default()).is_ok_and(|it| it.is_empty());
        if !found.is_empty() && is_harmless() {
            found.iter_mut().for_each(|difference| difference.text.push_str(HARMLESS));
        }
        Ok(found)
    }

    /// Rejects the spellings that only Ottla understands, and Confluent's registry does not.
    pub fn check_as_confluent(&self) -> Result<(), Invalid> {
        structural::spellings::check(&self.graph, structural::draft_of(&self.document))
    }

    fn documents(&self) -> impl Iterator<Item = &Json> {
        [&self.document].into_iter().chain(self.references.iter().map(|(_, json)| json))
    }

    fn compare(&self, writer: &Schema, policy: Policy, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        let Some((keyword, text)) = self.dynamic.as_ref().or(writer.dynamic.as_ref()) else {
            return compare::differences(&self.graph, &writer.graph, policy, work);
        };
        work.spend(text.len() / 64)?;
        if self.dynamic == writer.dynamic {
            return Ok(Vec::new());
        }
        let text =
            format!("a `{keyword}` has several possible targets, so the reader cannot be compared with the writer");
        Ok(vec![Difference { rule: compare::KEYWORD_CHANGED, path: "#".to_owned(), text }])
    }
}

/// Returns a record as compact text, without validating it.
pub fn compact(json: &str) -> Result<String, Invalid> {
    let _memory = Memory::for_json(json)?;
    Ok(read_record(json)?.print(Keys::AsWritten))
}

fn read_schema(text: &str, what: &str, values: &mut usize) -> Result<Json, Invalid> {
    let mut document = json_text::parse_schema(text, what, values)?;
    remove_signs_of_zeros(&mut document);
    Ok(document)
}

/// Confluent's registry stores numbers as `BigDecimal`, which has no negative zero.
fn remove_signs_of_zeros(json: &mut Json) {
    match json {
        Json::Number(text) if text.starts_with("-0") && Decimal::of(text).digits.is_empty() => _ = text.remove(0),
        Json::Array(items) => items.iter_mut().for_each(remove_signs_of_zeros),
        Json::Object(members) => members.values_mut().for_each(remove_signs_of_zeros),
        _ => {}
    }
}

fn read_record(json: &str) -> Result<Json, Invalid> {
    json_text::parse(json, "the record", Dialect::Strict)
}

/// Shortens a user's text for an error message.
fn clipped(text: &str) -> String {
    match text.char_indices().nth(120) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn quoted(text: &str) -> String {
    format!("'{}'", clipped(text))
}
