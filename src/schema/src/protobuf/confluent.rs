//! The text that Confluent's registry 8.3 stores and compares.
//!
//! Confluent finds a schema only by its printed text. That text keeps the spelling of type names, explicit map entries
//! and JSON names, and the order of imports and options. Ottla's own stored form loses some of this, so the registry
//! stores a text that keeps it.
//!
//! Invariant: as in every printed form, the messages keep their positions, although Confluent's printer can move them.
//!
//! Not imitated: Confluent also compares the spelling of numbers, and how `extensions` and `extend` are divided into
//! statements.

use prost_types::{DescriptorProto, FieldDescriptorProto, UninterpretedOption};

use super::constant::Constant;
use super::descriptor::{self, Unresolved};
use super::indexes::{self, Positions};
use super::pool::Pool;
use super::print::{self, Layout};
use super::spelling::Spelling;
use super::{as_descriptor, imports, options, reserve_memory, text};
use crate::{Invalid, Referenced};

/// The standard options that Confluent reads from a descriptor, in the order in which it prints them.
const STANDARD_OPTIONS: &str = "no_standard_descriptor_accessor allow_alias ctype packed jstype java_package \
    java_outer_classname java_multiple_files java_generate_equals_and_hash java_string_check_utf8 optimize_for \
    go_package cc_generic_services java_generic_services py_generic_services deprecated cc_enable_arenas \
    objc_class_prefix csharp_namespace swift_prefix php_class_prefix php_namespace php_metadata_namespace ruby_package \
    map_entry debug_redact retention targets idempotency_level declaration verification";

/// The source of a request for normalization. A client that asks for it may count Protobuf's messages differently.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Normalization {
    None,
    BySetting,
    ByClient,
}

/// Returns the text to store for a text or a descriptor. Precondition: `sent` is a valid schema.
pub fn stored(sent: &str, references: &[Referenced<'_>], normalization: Normalization) -> Result<String, Invalid> {
    let bytes = as_descriptor(sent);
    let _memory = reserve_memory(sent, bytes.as_deref(), references)?;
    let printed = bytes.map(|bytes| text_of_descriptor(&bytes, references)).transpose()?;
    let text = printed.as_deref().unwrap_or(sent);
    let written = text::parse(text)?;
    if normalization == Normalization::None {
        return print::spelled(&written, Layout::AsWritten, &Spelling::of(text, written.package()));
    }
    let mut file = written.clone();
    let pool = imports::link(&mut file, references)?;
    restore_json_names(&mut file.message_type, &written.message_type);
    restore_json_names_of(&mut file.extension, &written.extension);
    let mut file = descriptor::read(&descriptor::write(&file, &pool, Unresolved::Keep)?, &pool)?;
    indexes::restore_implied(&mut file.message_type, &written.message_type);
    // See `Schema::normalized_for_java`.
    if normalization == Normalization::ByClient && printed.is_none() && Positions::of(&written).has_leading_entry {
        indexes::move_entries_last(&mut file.message_type);
    }
    print::spelled(&file, Layout::ConfluentSorted, &Spelling { omits_syntax: true, ..Spelling::default() })
}

/// Returns a text that is equal for two stored texts if Confluent prints them alike. Precondition: `stored` is a valid
/// schema.
pub fn identity(stored: &str) -> Result<String, Invalid> {
    if as_descriptor(stored).is_some() {
        return Ok(stored.to_owned());
    }
    let _memory = reserve_memory(stored, None, &[])?;
    let file = text::parse(stored)?;
    print::spelled(&file, Layout::ConfluentIdentity, &Spelling::of(stored, file.package()))
}

fn text_of_descriptor(bytes: &[u8], references: &[Referenced<'_>]) -> Result<String, Invalid> {
    let pool = imports::link(&mut descriptor::read(bytes, &Pool::default())?, references)?;
    let file = descriptor::read_with(bytes, &pool, known_options)?;
    let spelling = Spelling { omits_syntax: file.syntax().is_empty(), ..Spelling::default() };
    print::spelled(&file, Layout::AsWritten, &spelling)
}

/// Returns the options that Confluent finds in a descriptor. Of the custom options, it knows only its own.
fn known_options(all: Vec<UninterpretedOption>) -> Vec<UninterpretedOption> {
    let ranked = all.into_iter().filter_map(|option| match option.name.first()? {
        name if name.is_extension && name.name_part.starts_with("confluent.") => Some((usize::MAX, meta(option)?)),
        name if name.is_extension => None,
        name => Some((STANDARD_OPTIONS.split(' ').position(|known| known == name.name_part)?, option)),
    });
    let mut ranked = Vec::from_iter(ranked);
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, option)| option).collect()
}

/// Adapts an option of `confluent/meta.proto`. Confluent omits an empty one, and prints the value of a decimal's
/// parameter before its key.
fn meta(option: UninterpretedOption) -> Option<UninterpretedOption> {
    let Some(Constant::Fields(mut fields)) = Constant::of(&option) else { return Some(option) };
    for (name, value) in &mut fields {
        let ("params", Constant::List(params)) = (name.as_str(), value) else { continue };
        for param in params {
            if let Constant::Fields(pair) = param
                && let [(_, Constant::Text(key)), _] = &pair[..]
                && matches!(&key[..], b"precision" | b"scale")
            {
                pair.reverse();
            }
        }
    }
    let is_set = !fields.is_empty();
    is_set.then(|| UninterpretedOption { name: option.name, ..options::uninterpreted(Constant::Fields(fields)) })
}

/// Removes the JSON names that linking has added.
fn restore_json_names(linked: &mut [DescriptorProto], written: &[DescriptorProto]) {
    for (message, written) in linked.iter_mut().zip(written) {
        restore_json_names_of(&mut message.field, &written.field);
        restore_json_names_of(&mut message.extension, &written.extension);
        restore_json_names(&mut message.nested_type, &written.nested_type);
    }
}

fn restore_json_names_of(linked: &mut [FieldDescriptorProto], written: &[FieldDescriptorProto]) {
    linked.iter_mut().zip(written).for_each(|(field, written)| field.json_name.clone_from(&written.json_name));
}
