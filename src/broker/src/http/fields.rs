//! Reads the fields of a JSON body. An error names the field, its value and what is allowed.

use crate::http::{HttpResult, Rejection};
use serde_json::{Map, Value};
use std::ops::RangeInclusive;

/// How many characters of a value an error message quotes.
const SHOWN_CHARS_MAX: usize = 100;
/// The limit of strings in Kafka's protocol.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// The fields of a JSON object. A field that is `null` counts as absent.
#[derive(Debug)]
pub(super) struct Fields(Map<String, Value>);

impl Fields {
    pub(super) fn parse(body: Value, allowed: &[&str]) -> HttpResult<Fields> {
        let Value::Object(mut fields) = body else { return Err(invalid("the body", &body, "a JSON object")) };
        if let Some(name) = fields.keys().find(|name| !allowed.contains(&name.as_str())) {
            return Err(unknown("field", name, allowed));
        }
        fields.retain(|_, value| !value.is_null());
        Ok(Fields(fields))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    pub(crate) fn to_json(&self) -> Value {
        Value::Object(self.0.clone())
    }

    pub(super) fn read<'a, T>(
        &'a self,
        name: &str,
        read: impl Fn(&'a Value) -> Option<T>,
        allowed: &str,
    ) -> HttpResult<Option<T>> {
        self.get(name).map(|value| read(value).ok_or_else(|| invalid(name, value, allowed))).transpose()
    }

    /// Reads a string of any length.
    pub(super) fn text(&self, name: &str) -> HttpResult<Option<&str>> {
        self.read(name, Value::as_str, "a string")
    }

    pub(super) fn name(&self, name: &str) -> HttpResult<Option<&str>> {
        let allowed = format!("a string of at most {NAME_BYTES_MAX} bytes");
        self.read(name, |value| value.as_str().filter(|text| text.len() <= NAME_BYTES_MAX), &allowed)
    }

    pub(crate) fn required_name(&self, name: &str) -> HttpResult<&str> {
        self.name(name)?.ok_or_else(|| missing_field(name))
    }

    pub(super) fn number(&self, name: &str, range: RangeInclusive<i64>) -> HttpResult<Option<i64>> {
        // JavaScript and Python write some whole numbers as 1e3 or 1000.0.
        let integer =
            |value: &Value| value.as_i64().or(value.as_f64().filter(|it| it.fract() == 0.0).map(|it| it as i64));
        let allowed = format!("a whole number from {} to {}", range.start(), range.end());
        self.read(name, |value| integer(value).filter(|number| range.contains(number)), &allowed)
    }

    pub(crate) fn required_number(&self, name: &str, range: RangeInclusive<i64>) -> HttpResult<i64> {
        self.number(name, range)?.ok_or_else(|| missing_field(name))
    }

    /// Reads a partition index or an id.
    pub(super) fn index(&self, name: &str) -> HttpResult<Option<i32>> {
        Ok(self.number(name, 0..=i32::MAX.into())?.map(|number| number as i32))
    }

    pub(crate) fn required_index(&self, name: &str) -> HttpResult<i32> {
        self.index(name)?.ok_or_else(|| missing_field(name))
    }

    pub(super) fn flag(&self, name: &str) -> HttpResult<bool> {
        Ok(self.read(name, Value::as_bool, "true or false")?.unwrap_or(false))
    }
}

fn missing_field(name: &str) -> Rejection {
    Rejection::bad(format!("the field {name} is required"))
}

pub(super) fn invalid(name: &str, value: &Value, allowed: &str) -> Rejection {
    Rejection::bad(format!("{name} is {}, but must be {allowed}", shown(value)))
}

/// Rejects a name that is not in `allowed`, and suggests the most similar one.
pub(super) fn unknown(kind: &str, name: &str, allowed: &[&str]) -> Rejection {
    let hint = nearest(name, allowed).map(|known| format!(" (did you mean {known}?)")).unwrap_or_default();
    let allowed = if allowed.is_empty() { "none".to_owned() } else { allowed.join(", ") };
    Rejection::bad(format!("the {kind} {} is not known{hint}; expected one of: {allowed}", shown(&name.into())))
}

/// Returns the most similar name, if `typed` could be a misspelling of it.
pub(super) fn nearest<'a>(typed: &str, names: &[&'a str]) -> Option<&'a str> {
    let nearest = names.iter().map(|known| (distance(typed, known), *known)).min();
    nearest.filter(|(distance, known)| *distance <= 1 + known.len() / 4).map(|(_, known)| known)
}

/// Returns the edit distance, ignoring case.
pub(super) fn distance(typed: &str, known: &str) -> usize {
    let start = |name: &str| String::from_iter(name.chars().take(SHOWN_CHARS_MAX)).to_lowercase();
    strsim::levenshtein(&start(typed), &start(known))
}

/// Formats a value as JSON, truncated to [`SHOWN_CHARS_MAX`].
pub(super) fn shown(value: &Value) -> String {
    shortened(&value.to_string())
}

pub(super) fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
