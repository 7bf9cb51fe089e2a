//! Compares a field with the value of a condition, in the type that both have: as numbers with all their digits, as
//! times, or else as text.

use super::json::Leaf;
use chrono::{DateTime, NaiveTime, Utc};
use ottla_base::typed_time;
use ottla_registry::Decimal;
use serde::de::IgnoredAny;
use std::cmp::Ordering;

#[derive(Debug)]
pub(super) struct Literal {
    text: String,
    number: Option<Decimal>,
    /// Whether the text is a valid JSON number. `007` and `+4930123` are not, so they never equal a number.
    is_json_number: bool,
    typed: Option<Typed>,
}

/// A value that JSON spells as a string, but whose spelling does not give its order.
#[derive(Debug)]
enum Typed {
    /// A decimal, or a 64-bit integer of Protobuf.
    Number(Decimal),
    /// Without a zone it is in UTC, and a date is its midnight.
    Time(DateTime<Utc>),
    TimeOfDay(NaiveTime),
    /// In seconds, as Protobuf writes it: `1.500s`.
    Duration(Decimal),
}

impl Literal {
    pub(super) fn new(text: String) -> Literal {
        let number = Decimal::parse(text.trim_ascii());
        Literal { is_json_number: number.is_some() && is_json(&text), number, typed: Typed::parse(&text), text }
    }

    pub(super) fn equals(&self, leaf: Leaf<'_>) -> bool {
        let is_same = || self.order_of(leaf) == Some(Ordering::Equal);
        match (leaf, &self.typed) {
            // A string of digits may be an id or a version, in which every zero counts.
            (Leaf::Text(text), None | Some(Typed::Number(_))) => self.text == text,
            (Leaf::Text(_), _) => is_same(),
            _ => self.is_json_number && is_same(),
        }
    }

    /// Returns how the leaf compares to this literal, or `None` if their types differ.
    pub(super) fn order_of(&self, leaf: Leaf<'_>) -> Option<Ordering> {
        Some(match (leaf, &self.typed) {
            (Leaf::Null | Leaf::Nested, _) => return None,
            (Leaf::Number(digits), _) => Decimal::parse(digits)?.cmp(self.number.as_ref()?),
            (Leaf::Text(text), None) => text.cmp(self.text.as_str()),
            (Leaf::Text("Infinity"), Some(Typed::Number(_))) => Ordering::Greater,
            (Leaf::Text("-Infinity"), Some(Typed::Number(_))) => Ordering::Less,
            (Leaf::Text(text), Some(Typed::Number(literal))) => number(text)?.cmp(literal),
            (Leaf::Text(text), Some(Typed::Time(literal))) => typed_time::utc_by_default(text)?.cmp(literal),
            (Leaf::Text(text), Some(Typed::TimeOfDay(literal))) => time_of_day(text)?.cmp(literal),
            (Leaf::Text(text), Some(Typed::Duration(literal))) => duration(text)?.cmp(literal),
        })
    }
}

impl Typed {
    fn parse(text: &str) -> Option<Typed> {
        number(text)
            .map(Typed::Number)
            .or_else(|| typed_time::utc_by_default(text).map(Typed::Time))
            .or_else(|| time_of_day(text).map(Typed::TimeOfDay))
            .or_else(|| duration(text).map(Typed::Duration))
    }
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Reads a number of any length. With an exponent beyond that of a double, the text is more likely a hexadecimal id.
fn number(text: &str) -> Option<Decimal> {
    let is_plain = || !text.contains(['e', 'E']) && is_json(text);
    let is_machine_number = || text.parse::<i128>().is_ok() || serde_json::from_str::<f64>(text).is_ok();
    Decimal::parse(text.trim_ascii()).filter(|_| is_plain() || is_machine_number())
}

/// chrono alone would also read a score such as `2:1`.
fn time_of_day(text: &str) -> Option<NaiveTime> {
    text.parse().ok().filter(|_| text.len() >= "9:30".len())
}

fn duration(text: &str) -> Option<Decimal> {
    text.strip_suffix('s').filter(|seconds| !seconds.contains(['e', 'E'])).and_then(Decimal::parse)
}
