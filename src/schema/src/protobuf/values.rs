//! The values of one encoded message, by its type: what a runtime would hold after parsing it.

use std::collections::BTreeMap;

use super::pool::{Field, Label, Message, Type};
use super::wire::{self, Raw};
use crate::memory::Memory;
use crate::{Invalid, Work, zigzag};

/// The values by field number. A singular field has one value, except that a message has the parts to be merged.
pub(super) type Values<'a> = BTreeMap<i32, Vec<Raw<'a>>>;

/// The memory of a value in a growing list, and of a field's entry with its shortest list.
const VALUE_BYTES: usize = 2 * size_of::<Raw<'_>>();
const FIELD_BYTES: usize = 4 * VALUE_BYTES;

/// Parses a message's fields. Unknown fields and fields with the wrong wire type are skipped.
pub(super) fn read<'a>(
    message: &Message,
    parts: &[Raw<'a>],
    work: &mut Work,
    memory: &mut Memory,
) -> Result<Values<'a>, Invalid> {
    let mut values = Values::new();
    let mut chosen = BTreeMap::new();
    let mut spend =
        |steps| work.spend(steps).map_err(|_| Invalid(format!("there are more than {} values", Work::STEPS_MAX)));
    for part in parts {
        let (Raw::Bytes(mut bytes) | Raw::Group(mut bytes)) = *part else { continue };
        while !bytes.is_empty() {
            let (number, raw) = wire::field(&mut bytes)?;
            // A group has no length, so it is walked once for each group around it.
            spend(if let Raw::Group(inside) = raw { 1 + inside.len() / 16 } else { 1 })?;
            let Some(field) = message.fields.get(&number) else { continue };
            let is_repeated = field.label == Label::Repeated;
            if raw.wire_type() == wire_type(field) {
                if let Some(other) = field.oneof.and_then(|oneof| chosen.insert(oneof, number))
                    && other != number
                {
                    values.remove(&other);
                }
                let held = values.entry(number).or_default();
                if !is_repeated && !field.is_message() {
                    held.clear();
                }
                memory.add(if held.capacity() == 0 { FIELD_BYTES } else { VALUE_BYTES })?;
                held.push(raw);
            } else if let Raw::Bytes(mut packed) = raw {
                while is_repeated && field.is_number() && !packed.is_empty() {
                    spend(1)?;
                    memory.add(VALUE_BYTES)?;
                    values.entry(number).or_default().push(wire::value(&mut packed, wire_type(field))?);
                }
            }
        }
    }
    Ok(values)
}

/// Whether [`read`] skips a field of these parts.
pub(super) fn skips_any(message: &Message, parts: &[Raw<'_>]) -> bool {
    parts.iter().any(|part| {
        let (Raw::Bytes(bytes) | Raw::Group(bytes)) = *part else { return false };
        wire::fields(bytes).any(|(number, raw)| !message.fields.get(&number).is_some_and(|field| fits(field, raw)))
    })
}

/// Whether the value has the field's wire type, or is a packed list of such values.
pub(super) fn fits(field: &Field, raw: Raw<'_>) -> bool {
    let is_packed = field.label == Label::Repeated && field.is_number() && matches!(raw, Raw::Bytes(_));
    is_packed || raw.wire_type() == wire_type(field)
}

pub(crate) fn wire_type(field: &Field) -> u64 {
    match field.kind {
        Type::Double | Type::Fixed64 | Type::Sfixed64 => wire::FIXED64,
        Type::Float | Type::Fixed32 | Type::Sfixed32 => wire::FIXED32,
        Type::String | Type::Bytes | Type::Message => wire::BYTES,
        Type::Group => wire::GROUP,
        _ => wire::VARINT,
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Scalar<'a> {
    Integer(i128),
    Bool(bool),
    Float(f32),
    Double(f64),
    Bytes(&'a [u8]),
}

/// Interprets a raw value. A missing one is the type's zero.
pub(super) fn scalar<'a>(kind: Type, raw: Option<&Raw<'a>>) -> Scalar<'a> {
    let (bits, bytes): (u64, &[u8]) = match raw.copied() {
        Some(Raw::Varint(bits) | Raw::Fixed64(bits)) => (bits, &[]),
        Some(Raw::Fixed32(bits)) => (bits.into(), &[]),
        Some(Raw::Bytes(bytes) | Raw::Group(bytes)) => (0, bytes),
        None => (0, &[]),
    };
    match kind {
        Type::Int32 | Type::Sfixed32 | Type::Enum => Scalar::Integer((bits as i32).into()),
        Type::Int64 | Type::Sfixed64 => Scalar::Integer((bits as i64).into()),
        Type::Uint32 | Type::Fixed32 => Scalar::Integer((bits as u32).into()),
        Type::Uint64 | Type::Fixed64 => Scalar::Integer(bits.into()),
        Type::Sint32 => Scalar::Integer(zigzag::decode((bits as u32).into()).into()),
        Type::Sint64 => Scalar::Integer(zigzag::decode(bits).into()),
        Type::Bool => Scalar::Bool(bits != 0),
        Type::Float => Scalar::Float(f32::from_bits(bits as u32)),
        Type::Double => Scalar::Double(f64::from_bits(bits)),
        Type::String | Type::Bytes | Type::Message | Type::Group => Scalar::Bytes(bytes),
    }
}

impl Scalar<'_> {
    pub(super) fn is_zero(self) -> bool {
        match self {
            Scalar::Integer(number) => number == 0,
            Scalar::Bool(truth) => !truth,
            Scalar::Float(number) => number.to_bits() == 0,
            Scalar::Double(number) => number.to_bits() == 0,
            Scalar::Bytes(bytes) => bytes.is_empty(),
        }
    }
}
