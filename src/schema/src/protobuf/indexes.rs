//! Message indexes: the positions by which a record names its message.
//!
//! There are two ways to count. protoc, and so every descriptor, also counts the message that a `map<…>` field or a
//! group implies. Java's client counts only the `message` blocks of the text. They disagree where an implied message
//! comes before a block, and such a text is called ambiguous here.
//!
//! So a map entry that came written out, or in a descriptor, stays written out if another message follows it.

use std::collections::HashSet;

use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::options::is_map_entry;
use super::pool::{Label, Message, Pool, Type};
use super::values;
use super::wire::{self, Raw};
use crate::Invalid;

/// What a text declares that bears on the positions of its messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Positions {
    /// The text has a `map<…>` field or a group.
    pub has_implied: bool,
    /// An implied message comes before a block.
    pub is_ambiguous: bool,
    /// A written-out map entry comes before another message.
    pub has_leading_entry: bool,
}

impl Positions {
    /// `file` must come from the text parser.
    pub fn of(file: &FileDescriptorProto) -> Positions {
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

/// Whether the parser made this message for a `map<…>` field. A written option is uninterpreted instead.
pub fn is_implied_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| options.map_entry())
}

/// Marks the entries that were `map<…>` in the text as implied again, which encoding has lost.
pub fn restore_implied(decoded: &mut [DescriptorProto], as_written: &[DescriptorProto]) {
    for (message, written) in decoded.iter_mut().zip(as_written) {
        if is_implied_entry(written) {
            message.options.clone_from(&written.options);
        }
        restore_implied(&mut message.nested_type, &written.nested_type);
    }
}

/// Gives each message the position that it has if map entries are not counted.
pub fn move_entries_last(messages: &mut [DescriptorProto]) {
    messages.sort_by_key(is_map_entry);
    messages.iter_mut().for_each(|message| move_entries_last(&mut message.nested_type));
}

/// Reads a record's indexes, and returns the message that they name, or both if the record does not tell which count
/// its writer has used. The indexes are a count and as many positions, as zigzag varints. A count of 0 is short for the
/// first message.
pub fn messages<'a>(pool: &'a Pool, payload: &mut &[u8]) -> Result<(&'a Message, Option<&'a Message>), Invalid> {
    let mut next = || match wire::varint(payload).map(wire::from_zigzag).map(usize::try_from) {
        Ok(Ok(number)) => Ok(number),
        _ => Err(Invalid("the record does not begin with the indexes of its message".into())),
    };
    let pick = |among: &[usize], index: usize| {
        let lacking = || Invalid(format!("the record names message {index}, where the schema has {}", among.len()));
        among.get(index).map(|&position| &pool.messages[position]).ok_or_else(lacking)
    };
    let count = next()?;
    let mut by_protoc = pick(&pool.file.messages, if count == 0 { 0 } else { next()? });
    let mut by_java = Some(by_protoc.clone()?);
    for _ in 1..count {
        let index = next()?;
        by_protoc = by_protoc.and_then(|outer| pick(&outer.nested, index));
        by_java = by_java.and_then(|outer| {
            let nested = outer.nested.iter().map(|&position| &pool.messages[position]);
            nested.filter(|message| !message.is_implied_entry).nth(index)
        });
        if by_java.is_none() {
            by_protoc.clone()?;
        }
    }
    Ok(match (by_protoc, by_java) {
        (by_protoc, None) => (by_protoc?, None),
        (Ok(one), Some(other)) if one.name != other.name && !one.is_map_entry => {
            match (declares_all(one, payload), declares_all(other, payload)) {
                (true, false) => (one, None),
                (false, true) => (other, None),
                _ => (one, Some(other)),
            }
        }
        (_, Some(message)) => (message, None),
    })
}

/// Whether each field of the record is one of the message's, with its wire type.
fn declares_all(message: &Message, mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        let Ok((number, raw)) = wire::field(&mut bytes) else { return false };
        let Some(field) = message.fields.get(&number) else { return false };
        let is_packed = field.label == Label::Repeated && field.is_number() && matches!(raw, Raw::Bytes(_));
        if !is_packed && raw.wire_type() != values::wire_type(field) {
            return false;
        }
    }
    true
}
