//! The checks beyond the grammar that Java's runtime needs to load a file, and that records need to be decoded.
//!
//! Rules that only protoc enforces are not checked, because Confluent's registry and Java accept such schemas. Examples
//! are a used reserved number, two fields with one JSON name, and a proto3 enum that does not begin with 0.

use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto};

use super::options;
use super::pool::{Enum, Label, Message, Type, keyword};
use super::tokens::{escaped, is_identifier, unescaped};
use crate::Invalid;

pub(crate) const NUMBER_MAX: i32 = (1 << 29) - 1;

fn violation<T>(place: &str, rule: &str) -> Result<T, Invalid> {
    Err(Invalid(format!("`{place:.600}`: {rule:.600}")))
}

/// Checks a message, and returns its extension ranges.
pub(super) fn message(name: &str, message: &DescriptorProto) -> Result<Vec<(i64, i64)>, Invalid> {
    let extensions = message.extension_range.iter().map(|range| (range.start().into(), range.end().into()));
    let ranges = message.reserved_range.iter().map(|range| (range.start().into(), range.end().into()));
    reserved(name, ranges, &message.reserved_name)?;
    for field in &message.field {
        let own = field.name();
        if field.oneof_index.is_some_and(|index| index as usize >= message.oneof_decl.len()) {
            return violation(name, &format!("the field `{own}` is in a oneof that is not declared"));
        }
    }
    if options::is_map_entry(message) && !is_key_and_value(message) {
        let rule = "the entry of a map has only `key` = 1, which is an integer, bool or string, and `value` = 2";
        return violation(name, rule);
    }
    disjoint(name, extensions.collect())
}

fn is_key_and_value(entry: &DescriptorProto) -> bool {
    let is_plain = |field: &FieldDescriptorProto| field.label() == Label::Optional && field.r#type() != Type::Group;
    let [key, value] = entry.field.as_slice() else { return false };
    (key.name(), key.number(), value.name(), value.number()) == ("key", 1, "value", 2)
        && entry.field.iter().all(is_plain)
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes | Type::Message | Type::Enum)
        && entry.nested_type.len() + entry.enum_type.len() + entry.extension.len() + entry.extension_range.len() == 0
}

pub(crate) fn enumeration(name: &str, declared: &EnumDescriptorProto) -> Result<(), Invalid> {
    if declared.value.is_empty() {
        return violation(name, "an enum needs a constant");
    }
    let ranges = declared.reserved_range.iter().map(|range| (range.start().into(), i64::from(range.end()) + 1));
    reserved(name, ranges, &declared.reserved_name)
}

pub(super) fn extension(name: &str, field: &FieldDescriptorProto, extended: &Message) -> Result<(), Invalid> {
    if !covers(&extended.extension_ranges, field.number()) {
        return violation(name, &format!("`{}` has no extension range with {}", extended.name, field.number()));
    }
    Ok(())
}

/// Checks a field, and makes its default canonical.
pub(super) fn field(place: &str, field: &mut FieldDescriptorProto, constants: Option<&Enum>) -> Result<(), Invalid> {
    if !(1..=NUMBER_MAX).contains(&field.number()) {
        return violation(place, &format!("its number {} is not within 1 to {NUMBER_MAX}", field.number()));
    }
    let Some(default) = &field.default_value else { return Ok(()) };
    let canonical = match field.r#type() {
        Type::String => Some(default.clone()),
        Type::Bytes => unescaped(default).map(|bytes| escaped(&bytes)),
        Type::Bool => default.parse::<bool>().ok().map(|truth| truth.to_string()),
        Type::Float => default.parse::<f32>().ok().map(|number| options::float(&number)),
        Type::Double => default.parse::<f64>().ok().map(|number| options::float(&number)),
        Type::Enum => constants.filter(|known| known.numbers.contains_key(default)).map(|_| default.clone()),
        Type::Message | Type::Group => None,
        _ => default.parse::<i128>().ok().map(|number| number.to_string()),
    };
    if canonical.is_none() {
        return violation(
            place,
            &format!("the default `{default}` is not a valid value for its {}", keyword(field.r#type())),
        );
    }
    field.default_value = canonical;
    Ok(())
}

fn reserved(place: &str, mut ranges: impl Iterator<Item = (i64, i64)>, names: &[String]) -> Result<(), Invalid> {
    if let Some(name) = names.iter().find(|name| !is_identifier(name)) {
        return violation(place, &format!("the reserved \"{name}\" is not a name"));
    }
    ranges.try_for_each(|range| disjoint(place, vec![range]).map(drop))
}

fn disjoint(place: &str, mut ranges: Vec<(i64, i64)>) -> Result<Vec<(i64, i64)>, Invalid> {
    ranges.sort_unstable();
    let mut free = i64::MIN;
    for &(start, end) in &ranges {
        if start < free || end <= start {
            return violation(place, &format!("the range {start} to {} is empty or overlaps another", end - 1));
        }
        free = end;
    }
    Ok(ranges)
}

fn covers(ranges: &[(i64, i64)], number: i32) -> bool {
    let number = i64::from(number);
    ranges.get(ranges.partition_point(|range| range.1 <= number)).is_some_and(|range| range.0 <= number)
}
