//! Protobuf compatibility: messages match by name, and fields by number. The rules are Confluent's, but they follow the
//! data where Confluent's follow the declarations. `compare_confluent` has the latter.
//!
//! Messages from imports are compared where a field leads to them, because the references may differ in version.
//! A field's message type may move to another package if it keeps its name and its fields stay compatible.
//!
//! The rules allow some changes that can lose data: `int64` to `int32`, `bytes` to `string`, a repeated number to one
//! without a label, and an optional string or message to a required one.

use std::collections::{BTreeMap, HashSet};

use super::pool::{Field, Label, Message, Pool, Type, keyword};
use crate::{DIFFERENCES_MAX, Difference, Invalid, Work};

/// The cost of queueing a pair of messages. It bounds memory, because one message may pair with many of the same name.
const PAIR_STEPS: usize = 10;

pub(super) fn differences(reader: &Pool, writer: &Pool, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
    let mut comparison = Comparison::new(reader, writer);
    if !comparison.has_same_package() {
        return Ok(comparison.found);
    }
    work.spend(writer.messages.len())?;
    for message in writer.messages.iter().filter(|message| message.file == writer.file.index && !message.is_map_entry) {
        match reader.message(&message.name) {
            Some(read) => comparison.enqueue(read, message),
            None => {
                let text = format!("the reader is missing the writer's message '{}'", message.name);
                comparison.reject("MESSAGE_REMOVED", &message.name, text);
            }
        }
    }
    comparison.finish(work, |comparison, read, written| {
        comparison.messages(read, written);
        comparison.oneofs(read, written);
        read.oneofs.len() + written.oneofs.len()
    })
}

pub(crate) struct Comparison<'a> {
    pub reader: &'a Pool,
    pub writer: &'a Pool,
    waiting: Vec<(&'a Message, &'a Message)>,
    seen: HashSet<(&'a str, &'a str)>,
    found: Vec<Difference>,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(reader: &'a Pool, writer: &'a Pool) -> Comparison<'a> {
        Comparison { reader, writer, waiting: Vec::new(), seen: HashSet::new(), found: Vec::new() }
    }

    /// Rejects a change of the package.
    pub(crate) fn has_same_package(&mut self) -> bool {
        let read = &self.reader.file.package;
        let written = &self.writer.file.package;
        if read != written {
            let text = format!("the reader's package is '{read}', and the writer's is '{written}'");
            self.reject("PACKAGE_CHANGED", written, text);
        }
        read == written
    }

    /// Calls `compare` for each queued pair of messages. It may queue more, and returns its steps beyond the fields.
    pub(crate) fn finish(
        mut self,
        work: &mut Work,
        compare: fn(&mut Comparison<'a>, &'a Message, &'a Message) -> usize,
    ) -> Result<Vec<Difference>, Invalid> {
        let mut next = 0;
        while let Some(&(read, written)) = self.waiting.get(next).filter(|_| self.found.len() < DIFFERENCES_MAX) {
            work.spend(1 + read.fields.len() + written.fields.len())?;
            let queued = self.waiting.len();
            let steps = compare(&mut self, read, written);
            work.spend(steps + PAIR_STEPS * (self.waiting.len() - queued))?;
            next += 1;
        }
        Ok(self.found)
    }

    pub(crate) fn enqueue(&mut self, read: &'a Message, written: &'a Message) {
        if self.seen.insert((&read.name, &written.name)) {
            self.waiting.push((read, written));
        }
    }

    pub(crate) fn reject(&mut self, rule: &'static str, path: &str, text: String) {
        if self.found.len() < DIFFERENCES_MAX {
            self.found.push(Difference { rule, path: path.into(), text });
        }
    }

    pub(crate) fn reject_field(
        &mut self,
        rule: &'static str,
        message: &Message,
        number: i32,
        field: &Field,
        text: &str,
    ) {
        let path = format!("{}.{}", message.name, field.name);
        self.reject(rule, &path, format!("the field '{path}' (number {number}) {text}"));
    }

    fn messages(&mut self, read: &'a Message, written: &'a Message) {
        for (&number, field) in &read.fields {
            let problem = match written.fields.get(&number) {
                Some(other) => self.types(field, other).or_else(|| labels(field, other)),
                None if field.label == Label::Required => {
                    Some(("REQUIRED_FIELD_ADDED", "is required by the reader, and the writer does not have it".into()))
                }
                None => None,
            };
            if let Some((rule, text)) = problem {
                self.reject_field(rule, read, number, field, &text);
            }
        }
        let oneofs: HashSet<&str> = read.oneofs.iter().map(String::as_str).collect();
        for (&number, field) in written.fields.iter().filter(|(number, _)| !read.fields.contains_key(number)) {
            if field.label == Label::Required {
                let text = "is required by the writer, and the reader does not have it";
                self.reject_field("REQUIRED_FIELD_REMOVED", written, number, field, text);
            } else if let Some(oneof) = oneof_name(written, field).filter(|name| oneofs.contains(name)) {
                let text = format!("is in the writer's oneof '{oneof}', and the reader does not have it");
                self.reject_field("ONEOF_FIELD_REMOVED", written, number, field, &text);
            }
        }
    }

    pub(crate) fn types(&mut self, read: &'a Field, written: &'a Field) -> Option<(&'static str, String)> {
        let rule = match (self.reader.map(read), self.writer.map(written)) {
            (Some(read), Some(written)) => {
                self.elements(read.0, written.0).or_else(|| self.elements(read.1, written.1))
            }
            (None, None) => self.elements(read, written),
            _ => Some("FIELD_KIND_CHANGED"),
        }?;
        let read = type_name(self.reader, read);
        let written = type_name(self.writer, written);
        Some((rule, format!("has the type {read} in the reader, and {written} in the writer")))
    }

    fn elements(&mut self, read: &Field, written: &Field) -> Option<&'static str> {
        if !read.is_message() && !written.is_message() {
            return (family(read.kind) != family(written.kind)).then_some("FIELD_SCALAR_KIND_CHANGED");
        }
        if read.kind != written.kind {
            return Some("FIELD_KIND_CHANGED");
        }
        let read = &self.reader.messages[read.target];
        let written = &self.writer.messages[written.target];
        if read.local_name() != written.local_name() {
            return Some("FIELD_NAMED_TYPE_CHANGED");
        }
        self.enqueue(read, written);
        None
    }

    /// Checks that the writer cannot set two fields of one of the reader's oneofs, which would keep only one value.
    fn oneofs(&mut self, read: &Message, written: &Message) {
        let existing: HashSet<&str> = written.oneofs.iter().map(String::as_str).collect();
        let mut firsts = BTreeMap::new();
        for (&number, field) in &read.fields {
            let (Some(oneof), Some(other)) = (oneof_name(read, field), written.fields.get(&number)) else { continue };
            let source = oneof_name(written, other);
            let (first, first_source) = *firsts.entry(oneof).or_insert((&field.name, source));
            if *first != field.name && (source.is_none() || source != first_source) {
                let rule = if existing.contains(oneof) {
                    "FIELD_MOVED_TO_EXISTING_ONEOF"
                } else {
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                };
                let text = format!("shares the reader's oneof '{oneof}' with '{first}', and the writer may set both");
                self.reject_field(rule, read, number, field, &text);
            }
        }
    }
}

pub(crate) fn oneof_name<'a>(message: &'a Message, field: &Field) -> Option<&'a str> {
    message.oneofs.get(field.oneof?).map(String::as_str)
}

/// Compares the labels of numeric fields, but only if both schemas spell one out.
pub(super) fn labels(read: &Field, written: &Field) -> Option<(&'static str, String)> {
    let has_label = |field: &Field| field.label != Label::Optional || field.has_presence && field.oneof.is_none();
    if read.label == written.label || !read.is_number() || !has_label(read) || !has_label(written) {
        return None;
    }
    let word = |label: Label| label.as_str_name().trim_start_matches("LABEL_").to_ascii_lowercase();
    let text = format!("is {} in the reader, and {} in the writer", word(read.label), word(written.label));
    Some(("FIELD_NUMERIC_LABEL_CHANGED", text))
}

/// Maps types with the same encoding to one representative type.
fn family(kind: Type) -> Type {
    match kind {
        Type::Int64 | Type::Uint32 | Type::Uint64 | Type::Bool | Type::Enum => Type::Int32,
        Type::Sint64 => Type::Sint32,
        Type::Bytes => Type::String,
        Type::Sfixed32 => Type::Fixed32,
        Type::Sfixed64 => Type::Fixed64,
        other => other,
    }
}

fn type_name(pool: &Pool, field: &Field) -> String {
    let element = |field: &Field| match field.kind {
        Type::Message => pool.messages[field.target].name.clone(),
        Type::Group => format!("group {}", pool.messages[field.target].name),
        Type::Enum => pool.enums[field.target].name.clone(),
        kind => keyword(kind),
    };
    pool.map(field).map_or_else(|| element(field), |(key, value)| format!("map<{}, {}>", element(key), element(value)))
}
