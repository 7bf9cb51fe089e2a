//! Checks that a field's default matches its type, by the rules of Java's `Schema.Parser`. A reader with an invalid
//! default cannot read records in which the field is missing.

use super::types::{Id, Kind, Primitive, Types};
use super::{excerpt, quoted};
use crate::json_text::Json;
use crate::{DEPTH_MAX, Invalid, Work};

/// Checks the records from `first` on. Those before it belong to references.
pub(super) fn check(types: &Types, first: Id, work: &mut Work) -> Result<(), Invalid> {
    for record in &types[first..] {
        let Kind::Record { fields, .. } = &record.kind else { continue };
        for (name, field) in fields {
            let Some(default) = &field.default else { continue };
            if !fits(types, field.type_id, default, 0, work)? {
                let place = format!("in the field {} of {}", quoted(name), quoted(record.full_name()));
                let kind = quoted(types[field.type_id].full_name());
                return Err(Invalid(format!(
                    "{place}, the default {} is not a valid value of type {kind}",
                    excerpt(default)
                )));
            }
        }
    }
    Ok(())
}

fn fits(types: &Types, id: Id, value: &Json, depth: usize, work: &mut Work) -> Result<bool, Invalid> {
    work.spend(1)?;
    if depth > 2 * DEPTH_MAX {
        return Err(Invalid(format!("a default is nested more than {DEPTH_MAX} levels deep")));
    }
    let parts: Vec<(Id, &Json)> = match (&types[id].kind, value) {
        (Kind::Primitive(primitive), _) => return Ok(fits_primitive(*primitive, value)),
        (Kind::Enum { .. } | Kind::Fixed(_), Json::String(_)) => return Ok(true),
        (Kind::Union(branches), _) => {
            for &branch in branches {
                if fits(types, branch, value, depth + 1, work)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        (Kind::Array(inner), Json::Array(items)) => items.iter().map(|item| (*inner, item)).collect(),
        (Kind::Map(inner), Json::Object(members)) => members.values().map(|member| (*inner, member)).collect(),
        (Kind::Record { fields, .. }, Json::Object(members)) => {
            work.spend(fields.len())?;
            // A field that is left out has its own default, which is checked with its record.
            if fields.iter().any(|(name, field)| field.default.is_none() && !members.contains_key(name)) {
                return Ok(false);
            }
            fields.iter().filter_map(|(name, field)| Some((field.type_id, members.get(name)?))).collect()
        }
        _ => return Ok(false),
    };
    work.spend(parts.len() / 8)?;
    for (id, part) in parts {
        if !fits(types, id, part, depth + 1, work)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn fits_primitive(primitive: Primitive, value: &Json) -> bool {
    match (primitive, value) {
        (Primitive::Null, Json::Null) | (Primitive::Boolean, Json::Bool(_)) => true,
        (Primitive::Int, Json::Number(text)) => text.parse::<i32>().is_ok(),
        (Primitive::Long, Json::Number(text)) => text.parse::<i64>().is_ok(),
        (Primitive::Float | Primitive::Double, Json::Number(_)) => true,
        (Primitive::Bytes | Primitive::String, Json::String(_)) => true,
        _ => false,
    }
}
