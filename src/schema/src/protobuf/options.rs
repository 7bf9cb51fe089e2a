//! Converts options between their text form (`UninterpretedOption`) and the fields of `FieldOptions` and the like.
//!
//! An option that no import declares, or whose value does not fit, is not an error: it stays in the text, and is left
//! out of the descriptor. Nothing that a registry decides depends on it.

use std::fmt::Debug;

use prost_types::uninterpreted_option::NamePart;
use prost_types::{DescriptorProto, UninterpretedOption};

use super::constant::Constant;
use super::pool::{Field, Kind, Label, Message, Pool, Type};
use super::values::{self, Scalar};
use super::wire::{self, Raw};
use super::{NAME_BYTES_MAX, NESTING_MAX, well_known};
use crate::memory::Memory;
use crate::{Invalid, Work};

/// Returns the options of any declaration.
macro_rules! written {
    ($declared:expr) => {
        $declared.options.as_ref().map_or(&[][..], |options| &options.uninterpreted_option[..])
    };
}
pub(super) use written;

fn is_set(options: &[UninterpretedOption], name: &str) -> bool {
    options.iter().any(|option| {
        option.identifier_value() == "true"
            && matches!(&option.name[..], [only] if !only.is_extension && only.name_part == name)
    })
}

/// Returns whether the message is a map entry. Java's serializer declares these explicitly, with `option map_entry`.
pub(crate) fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| options.map_entry()) || is_set(written!(message), "map_entry")
}

/// Returns the field's `packed` option, if it is set.
pub(crate) fn is_packed(field: &prost_types::FieldDescriptorProto) -> Option<bool> {
    let is_named = |option: &&UninterpretedOption| matches!(&option.name[..], [only] if !only.is_extension && only.name_part == "packed");
    let as_written = written!(field).iter().find(is_named).map(|option| option.identifier_value() == "true");
    as_written.or(field.options.as_ref().and_then(|options| options.packed))
}

/// Returns the shortest text that parses to this `f32` or `f64`.
pub(crate) fn float(number: &dyn Debug) -> String {
    let text = format!("{number:?}").to_ascii_lowercase();
    text.strip_suffix(".0").filter(|whole| *whole != "-0").unwrap_or(&text).into()
}

/// Encodes an option, or returns `None` if it is undeclared or its value does not fit. `holder` is the full name of the
/// options message, and extension names are resolved in `scope`.
pub(super) fn encode(pool: &Pool, holder: &str, scope: &str, option: &UninterpretedOption) -> Option<Vec<u8>> {
    let is_custom = option.name.first()?.is_extension;
    let pool = if is_custom { pool } else { well_known::descriptors() };
    let mut message = pool.message(holder)?;
    let mut path = Vec::new();
    for part in Some(&option.name).filter(|parts| parts.len() <= NESTING_MAX)? {
        if let Some(&(_, outer)) = path.last() {
            message = inner_message(pool, outer)?;
        }
        let name = &part.name_part;
        let number =
            if part.is_extension { extension(pool, message, scope, name)? } else { *message.numbers.get(name)? };
        path.push((number, message.fields.get(&number)?));
    }
    let (number, field) = path.pop()?;
    let mut bytes = Vec::new();
    put(&mut bytes, pool, number, field, &Constant::of(option)?)?;
    for (number, field) in path.into_iter().rev() {
        let inside = std::mem::take(&mut bytes);
        put_message(&mut bytes, number, field, &inside);
    }
    Some(bytes)
}

fn inner_message<'a>(pool: &'a Pool, field: &Field) -> Option<&'a Message> {
    field.is_message().then(|| &pool.messages[field.target])
}

fn extension(pool: &Pool, message: &Message, scope: &str, name: &str) -> Option<i32> {
    let name = Some(name).filter(|name| name.len() <= NAME_BYTES_MAX + 1)?;
    match pool.resolve(scope, name, |kind| matches!(kind, Kind::Extension(..)))? {
        Kind::Extension(extended, number) if pool.messages[extended].name == message.name => Some(number),
        _ => None,
    }
}

fn put(out: &mut Vec<u8>, pool: &Pool, number: i32, field: &Field, constant: &Constant) -> Option<()> {
    match constant {
        Constant::List(items) if field.label == Label::Repeated => {
            items.iter().try_for_each(|item| put(out, pool, number, field, item))?;
        }
        Constant::Fields(fields) => {
            let message = inner_message(pool, field)?;
            let mut inside = Vec::new();
            for (name, value) in fields {
                // In text, a group is named by its type. Its field has that name in lower case.
                let number = *message.numbers.get(name).or_else(|| message.numbers.get(&name.to_ascii_lowercase()))?;
                put(&mut inside, pool, number, message.fields.get(&number)?, value)?;
            }
            put_message(out, number, field, &inside);
        }
        Constant::Text(bytes) if matches!(field.kind, Type::String | Type::Bytes) => {
            wire::put(out, number, Raw::Bytes(bytes));
        }
        Constant::Word(word) => wire::put(out, number, encoded_word(pool, field, word)?),
        _ => return None,
    }
    Some(())
}

fn put_message(out: &mut Vec<u8>, number: i32, field: &Field, inside: &[u8]) {
    wire::put(out, number, if field.kind == Type::Group { Raw::Group(inside) } else { Raw::Bytes(inside) });
}

fn encoded_word(pool: &Pool, field: &Field, word: &str) -> Option<Raw<'static>> {
    let number = match (field.kind, word) {
        (Type::Float, _) => return Some(Raw::Fixed32(word.parse::<f32>().ok()?.to_bits())),
        (Type::Double, _) => return Some(Raw::Fixed64(word.parse::<f64>().ok()?.to_bits())),
        (Type::Bool, "true" | "True" | "t" | "1") => return Some(Raw::Varint(1)),
        (Type::Bool, "false" | "False" | "f" | "0") => return Some(Raw::Varint(0)),
        (Type::Enum, _) if let Some(&number) = pool.enums[field.target].numbers.get(word) => number.into(),
        _ => word.parse::<i128>().ok()?,
    };
    let raw = match values::wire_type(field) {
        wire::FIXED32 => Raw::Fixed32(number as u32),
        wire::FIXED64 => Raw::Fixed64(number as u64),
        _ if matches!(field.kind, Type::Sint32 | Type::Sint64) => Raw::Varint((number << 1 ^ number >> 127) as u64),
        _ => Raw::Varint(number as u64),
    };
    matches!(values::scalar(field.kind, Some(&raw)), Scalar::Integer(kept) if kept == number).then_some(raw)
}

/// Decodes the standard options and those that `pool` declares, in the order of their numbers.
pub(super) fn decode(
    pool: &Pool,
    holder: &str,
    bytes: &[u8],
    work: &mut Work,
) -> Result<Vec<UninterpretedOption>, Invalid> {
    let mut options = Vec::new();
    for (pool, is_extension) in [(well_known::descriptors(), false), (pool, true)] {
        let Some(message) = pool.message(holder) else { continue };
        for (number, raws) in values::read(message, &[Raw::Bytes(bytes)], work, &mut Memory::default())? {
            let field = &message.fields[&number];
            if field.name.starts_with('[') != is_extension || number == super::descriptor::UNINTERPRETED {
                continue;
            }
            let name_part = field.name.trim_matches(['[', ']']);
            for constant in constants(pool, field, &raws, 0, work)? {
                let name = vec![NamePart { name_part: name_part.into(), is_extension }];
                options.push(UninterpretedOption { name, ..uninterpreted(constant) });
            }
        }
    }
    Ok(options)
}

fn constants(
    pool: &Pool,
    field: &Field,
    raws: &[Raw<'_>],
    depth: usize,
    work: &mut Work,
) -> Result<Vec<Constant>, Invalid> {
    let mut constants = Vec::new();
    for parts in raws.chunks(if field.label == Label::Repeated { 1 } else { raws.len().max(1) }) {
        let constant = match inner_message(pool, field) {
            Some(message) => message_constant(pool, message, parts, depth, work)?,
            None => scalar_constant(pool, field, values::scalar(field.kind, parts.last())),
        };
        // Charge for the names, because two bytes of a descriptor can expand to a long name.
        let name_bytes = field.name.len() + if let Constant::Word(word) = &constant { word.len() } else { 0 };
        work.spend(20 + name_bytes).map_err(|_| Invalid("the options are too large".into()))?;
        constants.push(constant);
    }
    Ok(constants)
}

fn message_constant(
    pool: &Pool,
    message: &Message,
    parts: &[Raw<'_>],
    depth: usize,
    work: &mut Work,
) -> Result<Constant, Invalid> {
    if depth == NESTING_MAX {
        return Err(Invalid(format!("the value of an option is nested more than {NESTING_MAX} deep")));
    }
    let mut fields = Vec::new();
    for (number, raws) in values::read(message, parts, work, &mut Memory::default())? {
        let field = &message.fields[&number];
        let is_repeated = field.label == Label::Repeated;
        if !is_repeated && !field.has_presence && values::scalar(field.kind, raws.last()).is_zero() {
            continue;
        }
        let name = match inner_message(pool, field) {
            Some(group) if field.kind == Type::Group && !field.name.starts_with('[') => group.name.rsplit('.').next(),
            _ => None,
        };
        let mut items = constants(pool, field, &raws, depth + 1, work)?;
        let value = if is_repeated { Some(Constant::List(items)) } else { items.pop() };
        fields.extend(value.map(|value| (name.unwrap_or(&field.name).to_string(), value)));
    }
    Ok(Constant::Fields(fields))
}

fn scalar_constant(pool: &Pool, field: &Field, scalar: Scalar<'_>) -> Constant {
    Constant::Word(match scalar {
        Scalar::Bytes(bytes) => return Constant::Text(bytes.into()),
        Scalar::Integer(number) => {
            let name = (field.kind == Type::Enum).then(|| pool.enums[field.target].names.get(&(number as i32)));
            name.flatten().cloned().unwrap_or_else(|| number.to_string())
        }
        Scalar::Bool(truth) => truth.to_string(),
        Scalar::Float(number) => float(&number),
        Scalar::Double(number) => float(&number),
    })
}

pub(crate) fn uninterpreted(constant: Constant) -> UninterpretedOption {
    let mut option = UninterpretedOption::default();
    match constant {
        Constant::Text(bytes) => option.string_value = Some(bytes),
        Constant::Word(word) if super::tokens::is_identifier(&word) => option.identifier_value = Some(word),
        Constant::Word(word) => {
            option.positive_int_value = word.parse().ok();
            option.negative_int_value = word.parse().ok().filter(|number| *number < 0);
            option.double_value = word.parse().ok();
        }
        Constant::List(_) | Constant::Fields(_) => {
            let mut text = String::new();
            constant.print(&mut text, 0);
            option.aggregate_value = Some(text[1..text.len() - 1].into());
        }
    }
    option
}
