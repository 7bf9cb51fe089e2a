//! The rules for types, enums, numbers and strings. A reader's constraint is met if the writer has one that is as
//! narrow, or if all values that the writer enumerates meet it.

use std::cmp::Ordering;

use super::compare::{Pair, Policy};
use super::node::{Bound, Constant, Constraints, Counts, Kinds, steps};
use super::quoted;
use crate::Invalid;
use crate::decimal::Decimal;

const LENGTH: (&str, [&str; 4]) =
    ("Length", ["MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED", "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"]);

/// For an inclusive and an exclusive bound: the keyword, and the rules for one that is added and one that is narrowed.
type BoundNames = [[&'static str; 3]; 2];
const MINIMUM: BoundNames = [
    ["minimum", "MINIMUM_ADDED", "MINIMUM_INCREASED"],
    ["exclusiveMinimum", "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"],
];
const MAXIMUM: BoundNames = [
    ["maximum", "MAXIMUM_ADDED", "MAXIMUM_DECREASED"],
    ["exclusiveMaximum", "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"],
];

impl<'a> Pair<'a, '_> {
    pub(crate) fn scalars(&mut self) -> Result<(), Invalid> {
        let read = self.reader.limits.kinds;
        let written = self.goal.writer.kinds;
        // Connect's converter reads a decimal both from base64 and from a number, whatever `decimal.format` says.
        let is_decimal = self.goal.policy != Policy::Exact
            && self.reader.is_connect_bytes
            && self.writer.iter().any(|node| node.is_connect_bytes)
            && !read.meets(written)
            && read.or(written).without(Kinds::STRING.or(Kinds::NUMBER)) == Kinds::NONE;
        if written.without(read) != Kinds::NONE && !is_decimal {
            let rule = if read.meets(written) { "TYPE_NARROWED" } else { "TYPE_CHANGED" };
            self.reject(rule, "", format!("the reader accepts {read}, and the writer allows {written}"));
        }
        self.enumeration();
        if read.and(written).meets(Kinds::NUMBER) {
            self.bound(MINIMUM, Ordering::Greater, |limits| limits.minimum.as_ref());
            self.bound(MAXIMUM, Ordering::Less, |limits| limits.maximum.as_ref());
            self.multiple()?;
        }
        if read.and(written).meets(Kinds::STRING) {
            self.length();
            self.pattern()?;
        }
        Ok(())
    }

    fn enumeration(&mut self) {
        const FEW: [&Constant; 3] = [&Constant::Null, &Constant::Bool(false), &Constant::Bool(true)];
        let Some(read) = &self.reader.limits.values else { return };
        let kinds = self.goal.writer.kinds;
        if self.values.is_none() && kinds.without(Kinds::NULL.or(Kinds::BOOLEAN)) != Kinds::NONE {
            let text = format!("the reader has an `enum` or a `const`, and the writer allows {kinds} without one");
            return self.reject("ENUM_ARRAY_NARROWED", "/enum", text);
        }
        let written = self.values.as_deref().unwrap_or(&FEW).iter().filter(|value| value.kind().meets(kinds));
        let (kept, lost): (Vec<&Constant>, Vec<&Constant>) = written.partition(|value| read.contains(value));
        if let Some(first) = lost.first() {
            let rule = if kept.len() == read.len() { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
            let more = if lost.len() > 1 { format!(" and {} more", lost.len() - 1) } else { String::new() };
            self.reject(rule, "/enum", format!("the reader is missing the writer's value {first}{more}"));
        }
    }

    /// Compares a minimum or maximum. `inwards` is the ordering of a narrower bound relative to a wider one.
    fn bound(&mut self, names: BoundNames, inwards: Ordering, of: fn(&Constraints) -> Option<&Bound>) {
        let Some(read) = of(&self.reader.limits) else { return };
        let is_within = |value: &Decimal, is_exclusive: bool| {
            value.cmp(&read.value) == inwards || (*value == read.value && (is_exclusive || !read.is_exclusive))
        };
        let written = self.of_writer(|node| of(&node.limits));
        if written.iter().any(|bound| is_within(&bound.value, bound.is_exclusive))
            || self.all_numbers(|value| is_within(value, false))
        {
            return;
        }
        let [keyword, added, narrowed] = names[usize::from(read.is_exclusive)];
        let rule = if written.iter().any(|bound| bound.is_exclusive == read.is_exclusive) { narrowed } else { added };
        let written = written.first().map_or("none".to_owned(), |bound| {
            format!("the `{}` {}", names[usize::from(bound.is_exclusive)][0], bound.value)
        });
        let text = format!("the reader's `{keyword}` is {}, and the writer has {written}", read.value);
        self.reject(rule, format!("/{keyword}"), text);
    }

    fn multiple(&mut self) -> Result<(), Invalid> {
        let Some(read) = &self.reader.limits.multiple_of else { return Ok(()) };
        let written = self.of_writer(|node| node.limits.multiple_of.as_ref());
        self.work.spend(written.iter().map(|step| step.steps() * read.steps()).sum())?;
        let are_integers = !self.goal.writer.kinds.meets(Kinds::FRACTION);
        if written.iter().any(|step| step.is_multiple_of(read))
            || (are_integers && Decimal::of("1").is_multiple_of(read))
            || self.all_numbers(|value| value.is_multiple_of(read))
        {
            return Ok(());
        }
        let (rule, written) = match written.first() {
            None => ("MULTIPLE_OF_ADDED", "none".to_owned()),
            Some(step) if read.is_multiple_of(step) => ("MULTIPLE_OF_EXPANDED", step.to_string()),
            Some(step) => ("MULTIPLE_OF_CHANGED", step.to_string()),
        };
        self.reject(rule, "/multipleOf", format!("the reader's `multipleOf` is {read}, and the writer has {written}"));
        Ok(())
    }

    fn all_numbers(&self, is_met: impl Fn(&Decimal) -> bool) -> bool {
        let is_met = |value: &&Constant| if let Constant::Number(number) = value { is_met(number) } else { true };
        self.values.as_ref().is_some_and(|values| values.iter().all(is_met))
    }

    fn length(&mut self) {
        let lengths: Vec<u64> =
            self.strings().unwrap_or_default().iter().map(|text| text.chars().count() as u64).collect();
        let listed = Counts { min: lengths.iter().copied().min().unwrap_or(0), max: lengths.iter().copied().max() };
        self.counts(LENGTH, self.reader.limits.length, self.writer_counts(|node| node.limits.length).and(listed));
    }

    fn pattern(&mut self) -> Result<(), Invalid> {
        let Some(read) = &self.reader.limits.pattern else { return Ok(()) };
        let written = self.of_writer(|node| node.limits.pattern.as_ref());
        self.work.spend(steps(read) * written.len())?;
        if written.contains(&read) {
            return Ok(());
        }
        let strings = self.strings();
        let mut all_match = strings.is_some();
        for text in strings.unwrap_or_default() {
            all_match = all_match && self.patterns.matches(read, text, self.work)? == Some(true);
        }
        if !all_match {
            let (rule, written) =
                written.first().map_or(("PATTERN_ADDED", "none".to_owned()), |text| ("PATTERN_CHANGED", quoted(text)));
            let text = format!("the reader's `pattern` is {}, and the writer has {written}", quoted(read));
            self.reject(rule, "/pattern", text);
        }
        Ok(())
    }

    fn strings(&self) -> Option<Vec<&'a str>> {
        let string =
            |value: &&'a Constant| if let Constant::String(text) = *value { Some(text.as_str()) } else { None };
        Some(self.values.as_ref()?.iter().filter_map(string).collect())
    }
}
