//! Parses the broker's JSON without rounding a number.
//!
//! serde_json does that only with features that would also change how the user's own code parses JSON.

use serde_json::{Deserializer, Map, Value};

const DEPTH_MAX: usize = 256;

/// A number that neither a 64-bit integer nor an `f64` can hold becomes a string. Precondition: `json` is valid.
pub(crate) fn parse(mut json: &str) -> Result<Value, String> {
    value(&mut json, 0).ok_or_else(|| format!("its JSON is invalid, or has more than {DEPTH_MAX} levels"))
}

fn value(rest: &mut &str, depth: usize) -> Option<Value> {
    if depth > DEPTH_MAX {
        None
    } else if take(rest, '{') {
        let mut fields = Map::new();
        while !take(rest, '}') {
            fields.insert(string(rest)?, value(rest, depth + 1)?);
        }
        Some(fields.into())
    } else if take(rest, '[') {
        let mut items = Vec::new();
        while !take(rest, ']') {
            items.push(value(rest, depth + 1)?);
        }
        Some(items.into())
    } else if rest.starts_with('"') {
        string(rest).map(Value::String)
    } else {
        let end = rest.find(|it: char| it.is_whitespace() || ",]}".contains(it)).unwrap_or(rest.len());
        let (token, after) = rest.split_at(end);
        *rest = after;
        literal(token)
    }
}

/// Skips separators, and then `bracket` if it is next.
fn take(rest: &mut &str, bracket: char) -> bool {
    *rest = rest.trim_start_matches(|it: char| it.is_whitespace() || it == ',' || it == ':');
    rest.strip_prefix(bracket).map(|after| *rest = after).is_some()
}

fn string(rest: &mut &str) -> Option<String> {
    let mut strings = Deserializer::from_str(rest).into_iter();
    let text = strings.next()?.ok()?;
    *rest = &rest[strings.byte_offset()..];
    Some(text)
}

fn literal(token: &str) -> Option<Value> {
    let Ok(float) = token.parse::<f64>() else { return token.parse().ok() };
    let is_integer = !token.contains(['.', 'e', 'E']);
    let number = if is_integer {
        token.parse::<i64>().map(Value::from).or_else(|_| token.parse::<u64>().map(Value::from)).ok()
    } else {
        (significant_digits(token) == significant_digits(&format!("{float:e}"))).then(|| float.into())
    };
    Some(number.unwrap_or_else(|| token.into()))
}

fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
}
