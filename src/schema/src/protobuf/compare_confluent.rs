//! Protobuf compatibility with exactly the verdict of Confluent's registry 8.3.
//!
//! Confluent compares the declarations of two texts, where `compare` asks what happens to the data. So it rejects some
//! harmless changes:
//! - A field leaves a oneof that stays.
//! - A message moves into an import, or an imported message loses a nested one that no field uses.
//!
//! It also accepts some harmful ones:
//! - It compares neither the type nor the label of a field that enters a oneof, or leaves one that is removed.
//! - It lets two oneofs be merged, and it does not look at groups and extensions.

use std::collections::{BTreeMap, HashMap};

use super::compare::{self, Comparison, labels, oneof_name};
use super::pool::{Field, Label, Message, Pool, Type};
use crate::{Difference, HARMLESS, Invalid, Work};

pub(super) fn differences(reader: &Pool, writer: &Pool, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
    let mut comparison = Comparison::new(reader, writer);
    if comparison.has_same_package() {
        work.spend(reader.file.messages.len() + writer.file.messages.len())?;
        declared_messages(&mut comparison, &reader.file.messages, &writer.file.messages);
    }
    let mut found = comparison.finish(work, |comparison, read, written| {
        let (read_fields, written_fields) = (Fields::of(read), Fields::of(written));
        oneofs(comparison, &read_fields, &written_fields);
        plain_fields(comparison, &read_fields, &written_fields);
        declared_messages(comparison, &read.nested, &written.nested);
        read.nested.len() + written.nested.len()
    })?;
    if !found.is_empty() && compare::differences(reader, writer, work)?.is_empty() {
        found.iter_mut().for_each(|difference| difference.text += HARMLESS);
    }
    Ok(found)
}

/// The fields of a message that Confluent compares, by number.
struct Fields<'a> {
    message: &'a Message,
    plain: BTreeMap<i32, &'a Field>,
    oneofs: BTreeMap<&'a str, BTreeMap<i32, &'a Field>>,
}

impl<'a> Fields<'a> {
    fn of(message: &'a Message) -> Fields<'a> {
        let mut fields = Fields { message, plain: BTreeMap::new(), oneofs: BTreeMap::new() };
        for (&number, field) in &message.fields {
            let holder = match oneof_name(message, field) {
                Some(name) => fields.oneofs.entry(name).or_default(),
                None => &mut fields.plain,
            };
            if is_compared(field) {
                holder.insert(number, field);
            }
        }
        fields
    }

    fn is_in_oneof(&self, number: i32) -> bool {
        self.message.fields.get(&number).is_some_and(|field| field.oneof.is_some() && is_compared(field))
    }
}

fn is_compared(field: &Field) -> bool {
    field.kind != Type::Group && !field.name.starts_with('[')
}

/// Pairs the `message` blocks of two scopes by name.
fn declared_messages(comparison: &mut Comparison<'_>, read: &[usize], written: &[usize]) {
    fn blocks<'a>(pool: &'a Pool, scope: &[usize]) -> impl Iterator<Item = (&'a str, &'a Message)> {
        let messages = scope.iter().map(|position| &pool.messages[*position]);
        let blocks = messages.filter(|message| !message.is_implied_entry && !message.is_group);
        blocks.map(|message| (message.name.rsplit('.').next().unwrap_or_default(), message))
    }
    let read: HashMap<&str, &Message> = blocks(comparison.reader, read).collect();
    for (name, message) in blocks(comparison.writer, written) {
        match read.get(name) {
            Some(read) => comparison.enqueue(read, message),
            None if message.is_map_entry => {}
            None => {
                let text = format!("the reader does not declare the writer's message '{}' in its file", message.name);
                comparison.reject("MESSAGE_REMOVED", &message.name, text);
            }
        }
    }
}

fn oneofs<'a>(comparison: &mut Comparison<'a>, read: &Fields<'a>, written: &Fields<'a>) {
    for (name, members) in &read.oneofs {
        let mut moved = members.iter().filter(|(number, _)| written.plain.contains_key(number));
        let problem = match (moved.next(), moved.next()) {
            (_, Some(second)) => Some((second, "MULTIPLE_FIELDS_MOVED_TO_ONEOF", "outside all oneofs")),
            (Some(only), None) if members.keys().any(|number| written.is_in_oneof(*number)) => {
                Some((only, "FIELD_MOVED_TO_EXISTING_ONEOF", "in a oneof"))
            }
            _ => None,
        };
        if let Some(((&number, field), rule, place)) = problem {
            let text = format!("moves to the reader's oneof '{name}', another field of which the writer has {place}");
            comparison.reject_field(rule, read.message, number, field, &text);
        }
        for (&number, other) in written.oneofs.get(name).into_iter().flatten() {
            let Some(field) = members.get(&number) else {
                let text = format!("is in the writer's oneof '{name}', and not in the reader's");
                comparison.reject_field("ONEOF_FIELD_REMOVED", written.message, number, other, &text);
                continue;
            };
            if let Some((rule, text)) = comparison.types(field, other) {
                comparison.reject_field(rule, read.message, number, field, &text);
            }
        }
    }
}

fn plain_fields<'a>(comparison: &mut Comparison<'a>, read: &Fields<'a>, written: &Fields<'a>) {
    for (&number, field) in &read.plain {
        let problem = match written.plain.get(&number) {
            Some(other) => comparison.types(field, other).or_else(|| labels(field, other)),
            None if field.label == Label::Required => {
                let text = "is required by the reader, and the writer does not have it outside a oneof";
                Some(("REQUIRED_FIELD_ADDED", text.into()))
            }
            None => None,
        };
        if let Some((rule, text)) = problem {
            comparison.reject_field(rule, read.message, number, field, &text);
        }
    }
    for (&number, field) in &written.plain {
        if field.label == Label::Required && !read.plain.contains_key(&number) && !read.is_in_oneof(number) {
            let text = "is required by the writer, and the reader does not have it";
            comparison.reject_field("REQUIRED_FIELD_REMOVED", written.message, number, field, text);
        }
    }
}
