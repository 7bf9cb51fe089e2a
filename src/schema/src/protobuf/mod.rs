//! Protobuf (proto2 and proto3), from `.proto` text or from a `FileDescriptorProto` in base64.
//!
//! A descriptor is first printed as text, so every schema takes the same path: `text` parses it, `imports` finds its
//! imports, and `link` resolves its names into a `Pool`. Comparing and decoding use only the pool.
//!
//! Invariant: every printed form keeps the positions of the messages, because a record names its message by them.
//! `indexes` says how clients count.
//!
//! Editions are not supported, because the parser cannot read them. Comments are not kept.

mod compare;
mod compare_confluent;
pub mod confluent;
mod constant;
mod decode;
mod descriptor;
mod dialect;
mod encode;
mod imports;
mod indexes;
mod link;
mod options;
mod pool;
mod print;
mod rewrite;
mod rules;
mod spelling;
#[cfg(test)]
mod tests;
mod text;
mod tokens;
mod values;
mod well_known;
mod wire;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

pub use self::decode::Style;
use self::descriptor::Unresolved;
use self::indexes::Positions;
use self::pool::Pool;
use self::print::Layout;
use crate::memory::Memory;
use crate::rewrite::{Rewriter, Unreadable};
use crate::{DecodedText, Difference, Extent, Invalid, Language, Referenced, TEXT_BYTES_MAX, Work};

/// The longest full name. Every declaration holds a copy of the enclosing names.
const NAME_BYTES_MAX: usize = 512;
/// The most fields, constants, ranges, options and so on in one file, and in all its references together.
const DECLARATIONS_MAX: usize = 100_000;
/// The deepest nesting of messages, which is protoc's limit, and of the values in an option.
const NESTING_MAX: usize = 31;
/// The peak memory for each byte of a descriptor, in which a declaration may take two bytes.
const BYTES_PER_DESCRIPTOR_BYTE: usize = 160;
const EDITIONS: &str = "Protobuf editions are not supported: the syntax must be \"proto2\" or \"proto3\"";

#[derive(Debug)]
pub struct Schema {
    pool: Pool,
    stored: String,
    normalized: String,
    identity: String,
    descriptor: Vec<u8>,
    positions: Positions,
    is_from_descriptor: bool,
    normalized_for_java: Option<String>,
    _memory: Memory,
}

impl Language for Schema {
    fn parse(text: &str, references: &[Referenced<'_>]) -> Result<Schema, Invalid> {
        text::check_size(text.len())?;
        if references.iter().map(|reference| reference.text.len()).sum::<usize>() > 16 * TEXT_BYTES_MAX {
            return Err(Invalid(format!("the references have more than {} bytes", 16 * TEXT_BYTES_MAX)));
        }
        if references.iter().map(|reference| text::declarations(reference.text)).sum::<usize>() > DECLARATIONS_MAX {
            return Err(Invalid(format!("the references have more than {DECLARATIONS_MAX} declarations")));
        }
        let bytes = as_descriptor(text);
        let memory = reserve_memory(text, bytes.as_deref(), references)?;
        let mut file = bytes.as_ref().map_or_else(|| text::parse(text), |bytes| read(bytes, references))?;
        let as_written = file.clone();
        let positions = Positions::of(&as_written);
        let pool = imports::link(&mut file, references)?;
        let stored = print::file(&as_written, Layout::AsWritten)?;

        // Normalize the options by encoding and decoding them: an option has many spellings but only one encoding.
        let mut canonical = descriptor::read(&descriptor::write(&file, &pool, Unresolved::Keep)?, &pool)?;
        indexes::restore_implied(&mut canonical.message_type, &as_written.message_type);
        let normalized = print::file(&canonical, Layout::Sorted)?;
        let identity = print::file(&canonical, Layout::Identity)?;
        for printed in [&stored, &normalized] {
            text::check_limits(printed).map_err(|why| Invalid(format!("in its stored form, {why}")))?;
        }
        let is_from_descriptor = bytes.is_some();
        let mut normalized_for_java = None;
        if positions.has_leading_entry && !is_from_descriptor {
            indexes::move_entries_last(&mut canonical.message_type);
            normalized_for_java = Some(print::file(&canonical, Layout::Sorted)?);
        }
        imports::retain_loadable(&mut file, &pool);
        let descriptor = descriptor::write(&file, &pool, Unresolved::Drop)?;
        Ok(Schema {
            pool,
            stored,
            normalized,
            identity,
            descriptor,
            positions,
            is_from_descriptor,
            normalized_for_java,
            _memory: memory,
        })
    }

    fn stored(&self, normalizes: bool) -> String {
        if normalizes { &self.normalized } else { &self.stored }.clone()
    }

    fn identity(&self) -> String {
        self.identity.clone()
    }

    fn formatted(&self, format: &str) -> Option<String> {
        format.eq_ignore_ascii_case("serialized").then(|| STANDARD.encode(&self.descriptor))
    }

    fn differences(&self, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        compare::differences(&self.pool, &writer.pool, work)
    }

    fn decode(&self, payload: &[u8]) -> Result<String, Invalid> {
        self.decode_as(payload, Style::Brief)
    }
}

impl Schema {
    /// Like [`Language::differences`], with exactly the verdict of Confluent's registry. The text of a difference says
    /// if the change is harmless.
    pub fn differences_as_confluent(&self, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
        compare_confluent::differences(&self.pool, &writer.pool, work)
    }

    /// Returns the full names of the messages that this file declares, nested ones too.
    pub fn message_names(&self) -> impl Iterator<Item = &str> {
        let own = self.pool.messages.iter().filter(|message| message.file == self.pool.file.index);
        own.filter(|message| !message.is_map_entry).map(|message| message.name.as_str())
    }

    /// Returns the field names of all top-level messages.
    pub fn top_level_fields(&self) -> impl Iterator<Item = &str> {
        let fields = self.pool.file.messages.iter().flat_map(|position| self.pool.messages[*position].fields.values());
        fields.map(|field| field.name.as_str())
    }

    /// Whether Java's client and protoc give different message indexes to a message of the stored text.
    pub fn is_ambiguous(&self) -> bool {
        self.positions.is_ambiguous
    }

    /// Returns whether a lookup of this schema may match a stored text with ambiguous message indexes. That is allowed
    /// for text with `map<…>`, which may be Java's reprint of the stored text. A client that sends a descriptor or
    /// explicit map entries derives its indexes from what it sent.
    pub fn may_find_ambiguous(&self) -> bool {
        self.positions.has_implied && !self.is_from_descriptor
    }

    /// Java's serializer sends text with the map entries written out, and does not count them if it asks for
    /// normalization. Returns the normalized text with those positions, if they differ from this schema's.
    pub fn normalized_for_java(&self) -> Option<&str> {
        self.normalized_for_java.as_deref()
    }

    /// Converts Protobuf's JSON mapping to the bytes after the schema id. The default message is the first one.
    pub fn encode(&self, message: Option<&str>, json: &str) -> Result<Vec<u8>, Invalid> {
        encode::record(&self.pool, message, json, encode::Form::Mapping)
    }

    /// Like [`Schema::encode`], but a `Timestamp` may have any form that a person types, a well-known type
    /// may be a plain message, and `@type` may name the message.
    pub fn encode_readable(&self, message: Option<&str>, json: &str) -> Result<Vec<u8>, Invalid> {
        encode::record(&self.pool, message, json, encode::Form::Readable)
    }

    /// Replaces the values that `rewriter` selects in the bytes after the schema id. If the id is in a header,
    /// `header_indexes` are the message indexes that follow it there. Otherwise they are empty.
    pub fn rewrite(
        &self,
        header_indexes: &[u8],
        payload: &[u8],
        rewriter: &mut dyn Rewriter,
    ) -> Result<Vec<u8>, Unreadable> {
        rewrite::record(&self.pool, header_indexes, payload, rewriter)
    }

    pub fn decode_as(&self, payload: &[u8], style: Style) -> Result<String, Invalid> {
        self.decode_to(payload, style, Extent::ALL).map(|decoded| decoded.text)
    }

    /// Like [`Schema::decode_as`], for a part of the record or with a lower limit.
    pub fn decode_to(&self, payload: &[u8], style: Style, extent: Extent) -> Result<DecodedText, Invalid> {
        decode::record(&self.pool, payload, style, extent)
    }

    /// Returns the full names of the outermost messages.
    pub fn messages(&self) -> impl Iterator<Item = &str> {
        let all = self.pool.file.messages.iter().map(|position| &self.pool.messages[*position]);
        all.filter(|message| !message.is_group).map(|message| message.name.as_str())
    }

    /// Returns the full name of the message that the indexes at the beginning of `payload` name.
    pub fn message_of(&self, mut payload: &[u8]) -> Option<&str> {
        indexes::messages(&self.pool, &mut payload).ok()?.first().map(|message| message.name.as_str())
    }

    /// Like [`Schema::message_of`], but `None` for the first message, and for one that `@type` cannot select.
    pub fn later_message_of(&self, mut payload: &[u8]) -> Option<&str> {
        let message = *indexes::messages(&self.pool, &mut payload).ok()?.first()?;
        decode::first_instead_of(&self.pool, message).map(|_| message.name.as_str())
    }

    /// Returns the full name of the message that [`Schema::encode`] writes.
    pub fn message_name(&self, message: Option<&str>) -> Result<&str, Invalid> {
        encode::find(&self.pool, message).map(|(_, message)| message.name.as_str())
    }
}

/// Reserves the memory for parsing, linking and printing `text`, or the `descriptor` that it encodes.
fn reserve_memory(text: &str, descriptor: Option<&[u8]>, references: &[Referenced<'_>]) -> Result<Memory, Invalid> {
    let mut memory = Memory::default();
    memory.add(descriptor.map_or_else(|| text::memory_bytes(text), |it| it.len() * BYTES_PER_DESCRIPTOR_BYTE))?;
    memory.add(references.iter().map(|reference| text::memory_bytes(reference.text)).sum())?;
    Ok(memory)
}

fn read(bytes: &[u8], references: &[Referenced<'_>]) -> Result<prost_types::FileDescriptorProto, Invalid> {
    // A file may declare the options that it uses, so they can only be read once it is linked.
    let pool = imports::link(&mut descriptor::read(bytes, &Pool::default())?, references)?;
    let mut file = descriptor::read(bytes, &pool)?;
    if file == Default::default() {
        return Err(Invalid("the schema is neither .proto text nor a FileDescriptorProto in base64".into()));
    }
    imports::link(&mut file, references)?;
    text::parse(&print::file(&file, Layout::Canonical)?)
}

/// Decodes `text` if it is a descriptor in base64. A `.proto` declaration has a `;` or a `{`, so it is never base64.
fn as_descriptor(text: &str) -> Option<Vec<u8>> {
    let digits = text.trim().trim_end_matches('=');
    STANDARD_NO_PAD.decode(digits).ok().filter(|bytes| !bytes.is_empty() && !digits.starts_with("//"))
}
