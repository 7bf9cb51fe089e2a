//! Reads the keywords that hold no subschema. The error for an invalid value says what is allowed.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::compile::Draft;
use super::node::{Bound, Constant, Constraints, Counts, Kinds};
use super::{clipped, pattern};
use crate::decimal::Decimal;
use crate::json_text::{Json, Keys, Members};

/// An error message to which the location in the schema has not been added yet.
pub(super) struct KeywordError(pub String);

pub(super) fn invalid_value(keyword: &str, value: &Json, allowed: &str) -> KeywordError {
    KeywordError(format!("`{keyword}` is {}, and must be {allowed}", clipped(&value.print(Keys::AsWritten))))
}

#[derive(Clone, Copy)]
pub(super) struct Keywords<'a> {
    pub members: &'a Members,
    pub draft: Draft,
}

impl<'a> Keywords<'a> {
    /// Returns a keyword's value. A keyword that this draft does not define is ignored, whatever its value.
    pub(super) fn get(self, keyword: &str) -> Option<&'a Json> {
        let value = self.members.get(keyword)?;
        let is_known = match keyword {
            "id" => self.draft == Draft::Four,
            "$id" | "const" | "contains" | "propertyNames" => self.draft >= Draft::Six,
            "if" | "then" | "else" => self.draft >= Draft::Seven,
            "$anchor" | "dependentRequired" | "dependentSchemas" | "minContains" | "maxContains" => {
                self.draft >= Draft::Year2019
            }
            "unevaluatedItems" | "unevaluatedProperties" => self.draft >= Draft::Year2019,
            "$recursiveRef" | "$recursiveAnchor" => self.draft == Draft::Year2019,
            "$dynamicRef" | "$dynamicAnchor" | "prefixItems" => self.draft == Draft::Year2020,
            "dependencies" => self.draft < Draft::Year2019,
            _ => true,
        };
        is_known.then_some(value)
    }

    fn read<T>(
        self,
        keyword: &str,
        allowed: &str,
        read: impl Fn(&'a Json) -> Option<T>,
    ) -> Result<Option<T>, KeywordError> {
        self.get(keyword).map(|value| read(value).ok_or_else(|| invalid_value(keyword, value, allowed))).transpose()
    }

    pub(super) fn string(self, keyword: &str) -> Result<Option<&'a str>, KeywordError> {
        self.read(keyword, "a string", Json::as_str)
    }

    pub(super) fn flag(self, keyword: &str) -> Result<bool, KeywordError> {
        let flag =
            self.read(keyword, "true or false", |value| if let Json::Bool(flag) = value { Some(*flag) } else { None });
        Ok(flag? == Some(true))
    }

    pub(super) fn array(self, keyword: &str) -> Result<Option<&'a [Json]>, KeywordError> {
        self.read(keyword, "an array", |value| if let Json::Array(items) = value { Some(&items[..]) } else { None })
    }

    pub(super) fn entries(
        self,
        keyword: &str,
    ) -> Result<impl Iterator<Item = (&'a String, &'a Json)> + use<'a>, KeywordError> {
        let members = self
            .read(keyword, "an object", |value| if let Json::Object(members) = value { Some(members) } else { None });
        Ok(members?.into_iter().flat_map(|members| members.iter()))
    }

    pub(super) fn limits(self) -> Result<Constraints, KeywordError> {
        for keyword in ["title", "description", "format"] {
            self.string(keyword)?;
        }
        let types = "one of object, array, string, number, integer, boolean and null, or an array of them";
        let positive = |value| number(value).filter(|number| *number > Decimal::default());
        let expression = |value: &Json| value.as_str().filter(|text| pattern::is_balanced(text)).map(str::to_owned);
        let mut limits = Constraints {
            kinds: self.read("type", types, kinds)?.unwrap_or_default(),
            values: self.array("enum")?.map(|values| values.iter().map(Constant::of).collect()),
            minimum: self.bound("minimum", "exclusiveMinimum", Ordering::Greater)?,
            maximum: self.bound("maximum", "exclusiveMaximum", Ordering::Less)?,
            multiple_of: self.read("multipleOf", "a number above 0", positive)?,
            length: self.counts("minLength", "maxLength", 0)?,
            pattern: self.read("pattern", "a regular expression", expression)?,
            items: self.counts("minItems", "maxItems", 0)?,
            contained: self.counts("minContains", "maxContains", self.get("contains").is_some().into())?,
            has_unique_items: self.flag("uniqueItems")?,
            properties: self.counts("minProperties", "maxProperties", 0)?,
            required: self.read("required", "an array of names", names)?.unwrap_or_default(),
            dependent_required: Default::default(),
        };
        if let Some(only) = self.get("const").map(Constant::of) {
            let is_listed = limits.values.as_ref().is_none_or(|values| values.contains(&only));
            limits.values = Some(is_listed.then_some(only).into_iter().collect());
        }
        let keyword = if self.draft < Draft::Year2019 { "dependencies" } else { "dependentRequired" };
        for (name, value) in self.entries(keyword)? {
            if keyword == "dependentRequired" || matches!(value, Json::Array(_)) {
                let needed = names(value).ok_or_else(|| {
                    invalid_value(&format!("{keyword}/{}", clipped(name)), value, "an array of names")
                })?;
                limits.dependent_required.insert(name.clone(), needed);
            }
        }
        Ok(limits)
    }

    /// Returns the narrower of the two keywords. `inwards` is how a narrower bound compares with a wider one.
    fn bound(self, keyword: &str, exclusive: &str, inwards: Ordering) -> Result<Option<Bound>, KeywordError> {
        let value = self.read(keyword, "a number", number)?;
        // Draft 4's boolean form is unambiguous, so it is also accepted in schemas that declare no draft.
        if self.draft == Draft::Four
            || (self.draft == Draft::Seven && matches!(self.get(exclusive), Some(Json::Bool(_))))
        {
            let is_exclusive = self.flag(exclusive)?;
            return Ok(value.map(|value| Bound { value, is_exclusive }));
        }
        Ok(match (value, self.read(exclusive, "a number", number)?) {
            (Some(value), other) if other.as_ref().is_none_or(|other| value.cmp(other) == inwards) => {
                Some(Bound { value, is_exclusive: false })
            }
            (_, other) => other.map(|value| Bound { value, is_exclusive: true }),
        })
    }

    fn counts(self, min: &str, max: &str, min_default: u64) -> Result<Counts, KeywordError> {
        let count = |keyword| self.read(keyword, "a non-negative integer", |value| number(value)?.count());
        Ok(Counts { min: count(min)?.unwrap_or(min_default), max: count(max)? })
    }
}

fn number(value: &Json) -> Option<Decimal> {
    value.as_number().map(Decimal::of)
}

fn names(value: &Json) -> Option<BTreeSet<String>> {
    let Json::Array(items) = value else { return None };
    items.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}

fn kinds(value: &Json) -> Option<Kinds> {
    let named =
        |value: &Json| Kinds::NAMED.iter().find(|(name, _)| Some(*name) == value.as_str()).map(|(_, kinds)| *kinds);
    match value {
        Json::Array(items) if !items.is_empty() => {
            items.iter().try_fold(Kinds::NONE, |all, item| Some(all.or(named(item)?)))
        }
        _ => named(value),
    }
}
