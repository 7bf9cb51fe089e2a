//! Confluent's rules for objects. It ignores `propertyNames`, and `required` for a name that is not in `properties`.
//! It reads `patternProperties` only for a property that is added or removed.

use std::collections::HashSet;

use super::outline::{Class, Outline, entries, items};
use super::rest::{Rest, RestRules};
use super::scalars::Bound;
use super::{Comparison, Flow, Side, Stop};
use crate::Invalid;
use crate::json::node::{step, steps};
use crate::json::quoted;
use crate::json_text::Json;

const COUNTS: [Bound; 2] = [
    ("maxProperties", "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"),
    ("minProperties", "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"),
];
const ADDITIONAL: RestRules = RestRules {
    keyword: "additionalProperties",
    closed: "ADDITIONAL_PROPERTIES_REMOVED",
    limited: "ADDITIONAL_PROPERTIES_NARROWED",
    is_relaxed: true,
};
const UNEVALUATED: RestRules = RestRules {
    keyword: "unevaluatedProperties",
    closed: "UNEVALUATED_PROPERTIES_REMOVED",
    limited: "UNEVALUATED_PROPERTIES_NARROWED",
    is_relaxed: true,
};

impl<'a> Comparison<'a, '_> {
    pub(super) fn objects(&mut self, reader: &Outline<'a>, writer: &Outline<'a>) -> Flow {
        let (read, written) = (entries(reader.get("properties")), entries(writer.get("properties")));
        let (read_required, written_required) =
            (self.names(reader.get("required"))?, self.names(writer.get("required"))?);
        for (name, json) in read.into_iter().flatten() {
            self.work.spend(steps(name))?;
            let schema = self.child(reader, json)?;
            let is_demanded = read_required.contains(name.as_str()) && !schema.has_default();
            let Some(json) = written.and_then(|written| written.get(name)) else {
                self.added_property(name, &schema, is_demanded, writer)?;
                continue;
            };
            if is_demanded && !written_required.contains(name.as_str()) {
                self.reject("REQUIRED_ATTRIBUTE_ADDED", &step("required", name), || without_default(name))?;
            }
            let old = self.child(writer, json)?;
            self.within(&step("properties", name), &schema, &old)?;
        }
        for (name, json) in written.into_iter().flatten() {
            self.work.spend(steps(name))?;
            if !read.is_some_and(|read| read.contains_key(name)) {
                let schema = self.child(writer, json)?;
                self.removed_property(name, &schema, reader)?;
            }
        }
        self.dependencies(reader, writer)?;
        let read = self.additional(reader, reader.get(ADDITIONAL.keyword))?;
        let written = self.additional(writer, writer.get(ADDITIONAL.keyword))?;
        self.compare_rest(&ADDITIONAL, &read, &written)?;
        self.compare_unevaluated(&UNEVALUATED, reader, writer)?;
        self.bounds(&COUNTS, reader, writer)
    }

    fn added_property(&mut self, name: &str, schema: &Side<'a>, is_demanded: bool, writer: &Outline<'a>) -> Flow {
        let place = step("properties", name);
        match self.rest_for(name, writer)? {
            Rest::Open if schema.class == Class::Anything => return Ok(()),
            Rest::Open if is_demanded => {
                return self.reject("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", &place, || without_default(name));
            }
            Rest::Open => self.reject_unless_lenient("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", &place, || {
                let text = "the writer allows any value for it, having no `additionalProperties: false`";
                format!("the property {} is only in the reader, and {text}", quoted(name))
            })?,
            Rest::Limited(written) => self.within(&place, schema, &written)?,
            Rest::Closed => {}
        }
        if is_demanded {
            self.reject("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", &place, || without_default(name))?;
        }
        Ok(())
    }

    fn removed_property(&mut self, name: &str, schema: &Side<'a>, reader: &Outline<'a>) -> Flow {
        let place = step("properties", name);
        match self.rest_for(name, reader)? {
            Rest::Limited(read) => self.within(&place, &read, schema),
            Rest::Closed if schema.class != Class::Nothing => {
                self.reject_unless_lenient("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", &place, || {
                    let text = "the reader has `additionalProperties: false`, or patterns that do not match it";
                    format!("the property {} is only in the writer, and {text}", quoted(name))
                })
            }
            _ => Ok(()),
        }
    }

    /// Returns what an object allows for a property that it does not name. Any pattern closes it for other names.
    fn rest_for(&mut self, name: &str, object: &Outline<'a>) -> Result<Rest<'a>, Stop> {
        let patterns = entries(object.get("patternProperties")).filter(|patterns| !patterns.is_empty());
        for (pattern, json) in patterns.into_iter().flatten() {
            let before = self.work.spent() as usize;
            let mut after = before;
            let is_found = self.searches.is_found(pattern, name, &mut after);
            self.work.spend(1 + after - before)?;
            if is_found.map_err(|why| Invalid(format!("the pattern {} cannot be used: {why}", quoted(pattern))))? {
                return Ok(Rest::Limited(self.child(object, json)?));
            }
        }
        let rest = match self.additional(object, object.get(ADDITIONAL.keyword))? {
            Rest::Open => self.unevaluated(object, UNEVALUATED.keyword)?,
            rest => rest,
        };
        Ok(if matches!(rest, Rest::Open) && patterns.is_some() { Rest::Closed } else { rest })
    }

    fn dependencies(&mut self, reader: &Outline<'a>, writer: &Outline<'a>) -> Flow {
        const KEYWORDS: [&str; 3] = ["dependencies", "dependentRequired", "dependentSchemas"];
        for (name, read) in KEYWORDS.iter().filter_map(|keyword| entries(reader.get(keyword))).flatten() {
            self.work.spend(steps(name))?;
            let is_list = |json: &Json| matches!(json, Json::Array(_));
            let mut written = KEYWORDS.iter().filter_map(|keyword| entries(writer.get(keyword))?.get(name));
            let written = written.find(|written| is_list(written) == is_list(read));
            let place = step("dependencies", name);
            if is_list(read) {
                self.dependent_names(name, &place, read, written)?;
            } else if let Some(written) = written {
                let (read, written) = (self.child(reader, read)?, self.child(writer, written)?);
                self.within(&place, &read, &written)?;
            } else {
                self.reject("DEPENDENCY_SCHEMA_ADDED", &place, || {
                    format!(
                        "the reader has a schema that depends on the property {}, and the writer has none",
                        quoted(name)
                    )
                })?;
            }
        }
        Ok(())
    }

    fn dependent_names(&mut self, name: &str, place: &str, read: &'a Json, written: Option<&'a Json>) -> Flow {
        let (read, written) = (self.names(Some(read))?, self.names(written)?);
        let Some(other) = read.difference(&written).min() else { return Ok(()) };
        let rule = match written.is_subset(&read) {
            true if written.is_empty() => "DEPENDENCY_ARRAY_ADDED",
            true => "DEPENDENCY_ARRAY_EXTENDED",
            false => "DEPENDENCY_ARRAY_CHANGED",
        };
        self.reject(rule, place, || {
            format!("with the property {} the reader requires {}, and the writer does not", quoted(name), quoted(other))
        })
    }

    fn names(&mut self, list: Option<&'a Json>) -> Result<HashSet<&'a str>, Stop> {
        let names = || items(list).iter().filter_map(Json::as_str);
        self.work.spend(names().map(steps).sum())?;
        Ok(names().collect())
    }
}

fn without_default(name: &str) -> String {
    format!(
        "the reader requires the property {} and has no default for it, and the writer may leave it out",
        quoted(name)
    )
}
