//! What protoc and the runtimes ask of a declaration beyond its grammar. A schema that broke one could not be loaded by
//! the clients that fetch it.

use std::collections::HashSet;

use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto};

use super::options::{self, written};
use super::pool::{Enum, Label, Message, Type, camel_case, keyword};
use super::tokens::{escaped, is_identifier, unescaped};
use crate::Invalid;

pub const NUMBER_MAX: i32 = (1 << 29) - 1;

fn broken<T>(place: &str, rule: &str) -> Result<T, Invalid> {
    Err(Invalid(format!("`{place:.600}`: {rule:.600}")))
}

/// Returns the extension ranges.
pub fn message(name: &str, message: &DescriptorProto, is_proto3: bool) -> Result<Vec<(i64, i64)>, Invalid> {
    let extensions = message.extension_range.iter().map(|range| (range.start().into(), range.end().into()));
    let reserved = message.reserved_range.iter().map(|range| (range.start().into(), range.end().into()));
    let closed = disjoint(name, reserved.chain(extensions.clone()).collect())?;
    if is_proto3 && !message.extension_range.is_empty() {
        return broken(name, "proto3 has no extension ranges");
    }
    let reserved_names = reserved_names(name, &message.reserved_name)?;
    let mut json_names = HashSet::new();
    for field in &message.field {
        let (own, number) = (field.name(), field.number());
        if covers(&closed, number) || reserved_names.contains(own) {
            return broken(name, &format!("the field `{own}` = {number} is reserved, or in a range for extensions"));
        }
        if field.oneof_index.is_some_and(|index| index as usize >= message.oneof_decl.len()) {
            return broken(name, &format!("the field `{own}` is in a oneof that is not declared"));
        }
        if is_proto3 && !json_names.insert(field.json_name.clone().unwrap_or_else(|| camel_case(own))) {
            return broken(name, &format!("the field `{own}` has the JSON name of another one"));
        }
    }
    if options::is_map_entry(message) && !is_key_and_value(message) {
        return broken(
            name,
            "the entry of a map has only `key` = 1, which is an integer, bool or string, and `value` = 2",
        );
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

pub fn enumeration(linked: &Enum, declared: &EnumDescriptorProto) -> Result<(), Invalid> {
    let name = &linked.name;
    if declared.value.is_empty() {
        return broken(name, "an enum needs a constant");
    }
    if linked.is_proto3 && linked.first != 0 {
        return broken(name, &format!("in proto3 the first constant must be 0, not {}", linked.first));
    }
    let ranges = declared.reserved_range.iter().map(|range| (range.start().into(), i64::from(range.end()) + 1));
    let (ranges, names) = (disjoint(name, ranges.collect())?, reserved_names(name, &declared.reserved_name)?);
    let has_aliases = options::is_set(written!(declared), "allow_alias");
    for constant in &declared.value {
        let (own, number) = (constant.name(), constant.number());
        if covers(&ranges, number) || names.contains(own) {
            return broken(name, &format!("the constant `{own}` = {number} is reserved"));
        }
        if !has_aliases && linked.names[&number] != own {
            return broken(
                name,
                &format!("`{own}` repeats the number {number}, which needs `option allow_alias = true`"),
            );
        }
    }
    Ok(())
}

pub fn extension(name: &str, field: &FieldDescriptorProto, extended: &Message, is_proto3: bool) -> Result<(), Invalid> {
    if is_proto3 && !(extended.name.starts_with("google.protobuf.") && extended.name.ends_with("Options")) {
        return broken(name, "proto3 has extensions only to declare options");
    }
    if !covers(&extended.extension_ranges, field.number()) {
        return broken(name, &format!("`{}` has no extension range with {}", extended.name, field.number()));
    }
    Ok(())
}

/// Also gives the default one spelling.
pub fn field(
    place: &str,
    field: &mut FieldDescriptorProto,
    constants: Option<&Enum>,
    is_proto3: bool,
) -> Result<(), Invalid> {
    if !(1..=NUMBER_MAX).contains(&field.number()) || (19_000..20_000).contains(&field.number()) {
        let rule = format!("its number {} is not within 1 to 18999 or 20000 to {NUMBER_MAX}", field.number());
        return broken(place, &rule);
    }
    if let Some(closed) = constants.filter(|constants| is_proto3 && !constants.is_proto3 && field.extendee.is_none()) {
        return broken(place, &format!("a message of proto3 cannot use `{}`, an enum of proto2", closed.name));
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
        return broken(place, &format!("the default `{default}` is no value of its {}", keyword(field.r#type())));
    }
    field.default_value = canonical;
    Ok(())
}

fn reserved_names<'a>(place: &str, names: &'a [String]) -> Result<HashSet<&'a str>, Invalid> {
    match names.iter().find(|name| !is_identifier(name)) {
        Some(name) => broken(place, &format!("the reserved \"{name}\" is not a name")),
        None => Ok(names.iter().map(String::as_str).collect()),
    }
}

fn disjoint(place: &str, mut ranges: Vec<(i64, i64)>) -> Result<Vec<(i64, i64)>, Invalid> {
    ranges.sort_unstable();
    let mut free = i64::MIN;
    for &(start, end) in &ranges {
        if start < free || end <= start {
            return broken(place, &format!("the range {start} to {} is empty or overlaps another", end - 1));
        }
        free = end;
    }
    Ok(ranges)
}

fn covers(ranges: &[(i64, i64)], number: i32) -> bool {
    let number = i64::from(number);
    ranges.get(ranges.partition_point(|range| range.1 <= number)).is_some_and(|range| range.0 <= number)
}
