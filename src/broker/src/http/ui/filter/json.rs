//! Follows a path into JSON text. It builds no tree, which could take thirty times the memory of a record.

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Name(String),
    Index(usize),
}

/// What a path leads to. `true` and `false` are text.
#[derive(Clone, Copy, Debug)]
pub(super) enum Leaf<'a> {
    Null,
    Integer(i128),
    Real(f64),
    Text(&'a str),
    /// An object or an array.
    Nested,
}

/// Returns whether any value at `path` passes the test, or `None` if the text is not JSON. Without an index, a path
/// continues into every element of an array. With `descends`, all nested members are tested too.
pub(super) fn any(text: &str, path: &[Step], descends: bool, test: &dyn Fn(Leaf<'_>) -> bool) -> Option<bool> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let is_found = Walk { path, descends, test }.deserialize(&mut parser).ok()?;
    parser.end().ok().map(|()| is_found)
}

#[derive(Clone, Copy)]
struct Walk<'a> {
    path: &'a [Step],
    descends: bool,
    test: &'a dyn Fn(Leaf<'_>) -> bool,
}

impl Walk<'_> {
    fn matches_leaf(self, leaf: Leaf<'_>) -> bool {
        self.path.is_empty() && (self.test)(leaf)
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E: Error>(self) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Null))
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Text(if flag { "true" } else { "false" })))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Integer(number.into())))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Integer(number.into())))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Real(number)))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<bool, E> {
        Ok(self.matches_leaf(Leaf::Text(text)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        let mut is_found = self.matches_leaf(Leaf::Nested);
        let (wanted, path) = match self.path {
            [Step::Index(index), rest @ ..] => (Some(*index), rest),
            path => (None, path),
        };
        let mut index = 0;
        while let Some(passes) = elements.next_element_seed(Walk { path, ..self })? {
            is_found |= passes && wanted.is_none_or(|wanted| wanted == index);
            index += 1;
        }
        Ok(is_found)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut is_found = self.matches_leaf(Leaf::Nested);
        while let Some(name) = members.next_key::<String>()? {
            if let [Step::Name(wanted), path @ ..] = self.path
                && *wanted == name
            {
                is_found |= members.next_value_seed(Walk { path, ..self })?;
            } else if self.descends && self.path.is_empty() {
                is_found |= members.next_value_seed(self)?;
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(is_found)
    }
}
