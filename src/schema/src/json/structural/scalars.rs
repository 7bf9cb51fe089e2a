//! Confluent's rules for strings, numbers, `const` and `enum`, and for the bounds that all types have.

use std::collections::HashSet;

use super::outline::{Outline, items};
use super::{Comparison, Flow};
use crate::json::clipped;
use crate::json::node::steps;
use crate::json_text::{Json, Keys};

/// A keyword with a minimum or a maximum, and the rules for adding it and for making it narrower.
pub(super) type Bound = (&'static str, &'static str, &'static str);

const LENGTHS: [Bound; 2] = [
    ("maxLength", "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"),
    ("minLength", "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"),
];
const RANGE: [Bound; 3] = [
    ("maximum", "MAXIMUM_ADDED", "MAXIMUM_DECREASED"),
    ("minimum", "MINIMUM_ADDED", "MINIMUM_INCREASED"),
    ("exclusiveMinimum", "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"),
];
const EXCLUSIVE_MAXIMUM: Bound = ("exclusiveMaximum", "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED");

/// Returns whether a document has a keyword with which one of the rules below can fail.
pub(super) fn may_fail(json: &Json) -> bool {
    match json {
        Json::Array(items) => items.iter().any(may_fail),
        Json::Object(members) => members.iter().any(|(keyword, value)| match (keyword.as_str(), value) {
            ("const", Json::Null) | ("exclusiveMaximum", Json::Number(_)) => true,
            ("multipleOf", Json::Number(_)) => number(Some(value)).is_some_and(|divisor| divisor < 1.0),
            _ => may_fail(value),
        }),
        _ => false,
    }
}

pub(super) fn number(json: Option<&Json>) -> Option<f64> {
    json?.as_number()?.parse().ok()
}

impl Comparison<'_, '_> {
    pub(super) fn bounds(&mut self, bounds: &[Bound], reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        bounds.iter().try_for_each(|&bound| self.bound(bound, number(reader.get(bound.0)), number(writer.get(bound.0))))
    }

    pub(super) fn bound(&mut self, (keyword, added, narrowed): Bound, read: Option<f64>, written: Option<f64>) -> Flow {
        let Some(read) = read else { return Ok(()) };
        self.work.spend(1)?;
        let is_narrower = |written: f64| if narrowed.ends_with("DECREASED") { read < written } else { read > written };
        match written {
            None => self.added(added, keyword),
            Some(written) if is_narrower(written) => self.reject(narrowed, &format!("/{keyword}"), || {
                format!("the reader's `{keyword}` is {read}, and the writer's is {written}")
            }),
            Some(_) => Ok(()),
        }
    }

    pub(super) fn added(&mut self, rule: &'static str, keyword: &str) -> Flow {
        self.reject(rule, &format!("/{keyword}"), || format!("the reader has `{keyword}`, and the writer does not"))
    }

    fn changed(&mut self, rule: &'static str, keyword: &str, read: &Json, written: &Json) -> Flow {
        self.reject(rule, &format!("/{keyword}"), || {
            let [read, written] = [read, written].map(|value| clipped(&value.print(Keys::AsWritten)));
            format!("the reader's `{keyword}` is {read}, and the writer's is {written}")
        })
    }

    /// Returns a value as text. Numbers keep their spelling, because 1 and 1.0 are different values to Confluent.
    fn printed(&mut self, value: &Json) -> Result<String, super::Stop> {
        let text = value.print(Keys::Sorted);
        self.work.spend(steps(&text))?;
        Ok(text)
    }

    pub(super) fn strings(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        self.bounds(&LENGTHS, reader, writer)?;
        match (reader.get("pattern"), writer.get("pattern")) {
            (Some(_), None) => self.added("PATTERN_ADDED", "pattern"),
            (Some(read), Some(written)) if self.printed(read)? != self.printed(written)? => {
                self.changed("PATTERN_CHANGED", "pattern", read, written)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn numbers(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        self.bounds(&RANGE, reader, writer)?;
        self.exclusive_maximum(reader, writer)?;
        self.multiple_of(reader, writer)?;
        if reader.is_integer && !writer.is_integer {
            return self
                .reject("TYPE_NARROWED", "", || "the reader has an integer, and the writer a number".to_owned());
        }
        Ok(())
    }

    /// Unless the bound is raised or unchanged, Confluent compares the writer's with the reader's `maximum`.
    fn exclusive_maximum(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        let (read, written) = (reader.get(EXCLUSIVE_MAXIMUM.0), writer.get(EXCLUSIVE_MAXIMUM.0));
        match (number(read), number(written), number(reader.get("maximum"))) {
            (Some(new), Some(old), None) if new <= old && read != written => self.fail(
                "/exclusiveMaximum",
                "if `exclusiveMaximum` is lower or spelled differently in the reader, and the reader has no `maximum`",
            ),
            (Some(new), Some(old), Some(maximum)) if new <= old && read != written && maximum < old => {
                self.reject(EXCLUSIVE_MAXIMUM.2, "/exclusiveMaximum", || {
                    format!("the reader's `exclusiveMaximum` is {new}, and the writer's is {old}")
                })
            }
            (new, None, _) => self.bound(EXCLUSIVE_MAXIMUM, new, None),
            _ => Ok(()),
        }
    }

    /// Confluent drops the fractions of both numbers before it divides them.
    fn multiple_of(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        let Some(read) = reader.get("multipleOf") else { return Ok(()) };
        let Some(written) = writer.get("multipleOf") else { return self.added("MULTIPLE_OF_ADDED", "multipleOf") };
        let [new, old] = [read, written].map(|value| number(Some(value)).unwrap_or_default() as u64);
        if read == written {
            Ok(())
        } else if old == 0 {
            self.fail("/multipleOf", "if the writer's `multipleOf` is below 1, and the reader has another one")
        } else if new % old == 0 {
            self.changed("MULTIPLE_OF_EXPANDED", "multipleOf", read, written)
        } else if old % new != 0 {
            self.changed("MULTIPLE_OF_CHANGED", "multipleOf", read, written)
        } else {
            Ok(())
        }
    }

    pub(super) fn constants(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        match (reader.get("const"), writer.get("const")) {
            (_, Some(Json::Null)) => {
                self.fail("/const", "if the writer has `\"const\":null`, and the reader has a `const`")
            }
            (Some(read), Some(written)) if self.printed(read)? != self.printed(written)? => {
                self.changed("ENUM_ARRAY_CHANGED", "const", read, written)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn enumerations(&mut self, reader: &Outline<'_>, writer: &Outline<'_>) -> Flow {
        let mut values = |side: &Outline<'_>| -> Result<HashSet<_>, _> {
            items(side.get("enum")).iter().map(|value| self.printed(value)).collect()
        };
        let (read, written) = (values(reader)?, values(writer)?);
        let Some(missing) = written.difference(&read).min() else { return Ok(()) };
        let rule = if read.is_subset(&written) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
        self.reject(rule, "/enum", || {
            format!("the writer's `enum` has {}, and the reader's does not", clipped(missing))
        })
    }
}
