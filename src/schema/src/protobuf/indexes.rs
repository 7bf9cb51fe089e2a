//! Message indexes: the positions by which a record names its message.
//!
//! There are two ways to count. protoc, and so every descriptor, also counts the message that a `map<…>` field or a
//! group implies. Java's client counts only the `message` blocks of the text. They disagree where an implied message
//! comes before a block, and such a text is called ambiguous here.
//!
//! To preserve the indexes, a map entry that was declared as an explicit message, in text or in a descriptor, is
//! printed as one if another message follows it.
//!
//! protoc cannot compile such a text, and it is another schema than the one with `map<…>`. A record does not show how
//! it was counted, so the web UI and the console consumer reject an ambiguous one. A proto2 group is not supported as a
//! record's type, because its index may differ in the stored text.

use std::collections::HashSet;

use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::options::is_map_entry;
use super::pool::{Message, Pool, Type};
use super::{values, wire};
use crate::{Invalid, zigzag};

/// Bounds the work for an ambiguous record, which is decoded once for each candidate.
const CANDIDATES_MAX: usize = 16;
const MISSING: &str = "the message indexes after the schema id are missing, so Confluent's deserializers reject the \
                       record too. Use a serializer that writes them; @kafkajs/confluent-schema-registry does not";

/// The declarations of a text that affect the positions of its messages.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Positions {
    /// Whether the text has a `map<…>` field or a group, each of which implies a message.
    pub has_implied: bool,
    /// Whether an implied message precedes a `message` block.
    pub is_ambiguous: bool,
    /// Whether an explicitly declared map entry precedes another message.
    pub has_leading_entry: bool,
}

impl Positions {
    /// Analyzes `file`, which must come from the text parser.
    pub(super) fn of(file: &FileDescriptorProto) -> Positions {
        let mut positions = Positions::default();
        positions.add(&file.message_type, &[], &file.extension);
        positions
    }

    fn add(
        &mut self,
        messages: &[DescriptorProto],
        fields: &[FieldDescriptorProto],
        extensions: &[FieldDescriptorProto],
    ) {
        let groups = fields.iter().chain(extensions).filter(|field| field.r#type() == Type::Group);
        let groups: HashSet<&str> = groups.map(|field| field.type_name()).collect();
        let mut follows_implied = false;
        let mut follows_entry = false;
        for message in messages {
            if is_implied_entry(message) || groups.contains(message.name()) {
                follows_implied = true;
            } else if is_map_entry(message) {
                follows_entry = true;
            } else {
                self.is_ambiguous |= follows_implied;
                self.has_leading_entry |= follows_entry;
            }
            self.add(&message.nested_type, &message.field, &message.extension);
        }
        self.has_implied |= follows_implied;
    }
}

/// Returns whether the parser generated this message for a `map<…>` field. An explicit `option map_entry` does not
/// count, because the parser leaves it uninterpreted.
pub(crate) fn is_implied_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| options.map_entry())
}

/// Marks the map entries that came from `map<…>` fields as implied again. Encoding loses that distinction.
pub(crate) fn restore_implied(decoded: &mut [DescriptorProto], as_written: &[DescriptorProto]) {
    for (message, written) in decoded.iter_mut().zip(as_written) {
        if is_implied_entry(written) {
            message.options.clone_from(&written.options);
        }
        restore_implied(&mut message.nested_type, &written.nested_type);
    }
}

/// Gives each message the position that it has if map entries are not counted.
pub(crate) fn move_entries_last(messages: &mut [DescriptorProto]) {
    messages.sort_by_key(is_map_entry);
    messages.iter_mut().for_each(|message| move_entries_last(&mut message.nested_type));
}

/// Reads a record's message indexes and returns the candidate messages. There is at least one, and there are several if
/// the writer's way of counting cannot be determined. The indexes are a count and that many positions, as zigzag
/// varints. A count of 0 is short for the first message.
pub(super) fn messages<'a>(pool: &'a Pool, payload: &mut &[u8]) -> Result<Vec<&'a Message>, Invalid> {
    let all = *payload;
    read_indexes(pool, payload).map_err(|why| if wire::is_message(all) { Invalid(MISSING.into()) } else { why })
}

fn read_indexes<'a>(pool: &'a Pool, payload: &mut &[u8]) -> Result<Vec<&'a Message>, Invalid> {
    let mut next = || match wire::varint(payload).map(zigzag::decode).map(usize::try_from) {
        Ok(Ok(number)) => Ok(number),
        _ => Err(Invalid("the record does not begin with the indexes of its message".into())),
    };
    let missing = |index: usize, among: &[usize]| {
        Invalid(format!("the record names message {index}, where the schema has {}", among.len()))
    };
    let count = next()?;
    let index = if count == 0 { 0 } else { next()? };
    let mut candidates = bounded(candidates_at(pool, &pool.file.messages, index))?;
    if candidates.is_empty() {
        return Err(missing(index, &pool.file.messages));
    }
    for _ in 1..count {
        let index = next()?;
        let inner = Vec::from_iter(candidates.iter().flat_map(|outer| candidates_at(pool, &outer.nested, index)));
        if inner.is_empty() {
            return Err(missing(index, &candidates[0].nested));
        }
        candidates = bounded(inner)?;
    }
    if candidates.len() > 1 && candidates.iter().any(|message| !contradicts(message, payload)) {
        candidates.retain(|message| !contradicts(message, payload));
    }
    Ok(candidates)
}

fn bounded(candidates: Vec<&Message>) -> Result<Vec<&Message>, Invalid> {
    if candidates.len() > CANDIDATES_MAX {
        return Err(Invalid(format!("the record's indexes may name more than {CANDIDATES_MAX} messages")));
    }
    Ok(candidates)
}

/// Returns the messages of a scope that a writer may mean by `index`. Another registry prints all fields before the
/// messages, so the writer's file may have had any number of the implied messages that precede one in this text.
fn candidates_at<'a>(pool: &'a Pool, scope: &[usize], index: usize) -> Vec<&'a Message> {
    let is_block = |position: &usize| !pool.messages[*position].is_implied_entry && !pool.messages[*position].is_group;
    let blocks = scope.iter().enumerate().filter(|(_, position)| is_block(position));
    // A block's index lies between Java's, which omits all implied messages, and protoc's, which counts them all.
    let within = blocks.take(index.saturating_add(1)).filter(|(by_protoc, _)| index <= *by_protoc);
    let mut found = Vec::from_iter(within.map(|(_, position)| &pool.messages[*position]));
    // An implied message is never a record's root type, but a group may contain one that is.
    if let Some(position) = scope.get(index).filter(|position| !is_block(position))
        && (found.is_empty() || !pool.messages[*position].nested.is_empty())
    {
        found.push(&pool.messages[*position]);
    }
    found
}

/// Whether the record has a field of the message with another wire type. An unknown field proves nothing, because
/// clients keep such fields and write them again.
fn contradicts(message: &Message, bytes: &[u8]) -> bool {
    wire::fields(bytes).any(|(number, raw)| message.fields.get(&number).is_some_and(|field| !values::fits(field, raw)))
}
