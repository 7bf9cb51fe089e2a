//! The rules for objects. A content model is open if it allows any additional property, closed if none, and partly
//! open if patterns or a schema say which.

use std::collections::BTreeSet;

use super::compare::{Claim, KEYWORD_CHANGED, Pair, Policy};
use super::node::{ANYTHING, Counts, Id, Kinds, NOTHING, Node, step, steps};
use super::{pattern, quoted};
use crate::Invalid;

const PROPERTIES: (&str, [&str; 4]) = (
    "Properties",
    ["MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED", "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"],
);

impl<'a> Pair<'a, '_> {
    pub(super) fn objects(&mut self) -> Result<(), Invalid> {
        let reader = self.reader;
        let mut names: BTreeSet<&'a String> = reader.properties.keys().collect();
        if reader.additional_properties.is_some() || !reader.pattern_properties.is_empty() {
            names.extend(self.writer.iter().flat_map(|node| node.properties.keys()));
            self.work
                .spend(self.writer.iter().flat_map(|node| node.properties.keys()).map(|name| steps(name)).sum())?;
        }
        for name in names {
            self.property(name)?;
        }
        for (pattern, &schema) in &reader.pattern_properties {
            self.pattern_property(pattern, schema)?;
        }
        if let Some(schema) = reader.additional_properties
            && !self.may_limit(schema, |node| node.additional_properties)?
        {
            self.additional_properties(schema)?;
        }
        for name in &reader.limits.required {
            self.required(name)?;
        }
        let required = self.writer_counts(|node| Counts { min: node.limits.required.len() as u64, max: None });
        let written = self.writer_counts(|node| node.limits.properties).and(required);
        self.counts(PROPERTIES, reader.limits.properties, written);
        self.dependencies()?;
        self.property_names()?;
        match reader.unevaluated_properties {
            Some(schema) if self.may_limit(schema, |node| node.unevaluated_properties)? => Ok(()),
            schema => self.unevaluated("unevaluatedProperties", schema),
        }
    }

    /// Returns whether the policy LENIENT allows this schema for the properties that the reader does not name: it may
    /// forbid them, or limit those that the writer does not limit with `keyword`.
    fn may_limit(&mut self, schema: Id, keyword: impl Fn(&Node) -> Option<Id>) -> Result<bool, Invalid> {
        if self.goal.policy != Policy::Lenient {
            return Ok(false);
        }
        let is_open = self.writers.flatten(self.of_writer(keyword), self.work)?.is_empty();
        Ok(is_open || self.kinds(self.readers, [schema])? == Kinds::NONE)
    }

    /// Compares a property that the reader or the writer names.
    fn property(&mut self, name: &'a str) -> Result<(), Invalid> {
        let reader = self.reader;
        let named = reader.properties.get(name).copied();
        let is_written = self.writer_has(name, |node| node.properties.contains_key(name))?;
        let is_lenient = self.goal.policy == Policy::Lenient;
        if is_lenient && !is_written && self.is_open_for(name)? {
            return Ok(());
        }
        let mut claims = Vec::new();
        let mut is_additional = named.is_none();
        for (pattern, &schema) in &reader.pattern_properties {
            let matches = self.patterns.matches(pattern, name, self.work)?;
            is_additional &= matches != Some(true);
            if matches != Some(false) {
                let written = self.writer_schemas(name, |other| (other == pattern).then_some(true))?;
                claims.push(self.accepts(schema, written)?);
            }
        }
        let additional = reader.additional_properties.filter(|_| is_additional);
        if let Some(schema) = additional
            && !(is_lenient && self.kinds(self.readers, [schema])? == Kinds::NONE)
        {
            let written =
                self.writer_schemas(name, |other| reader.pattern_properties.contains_key(other).then_some(false))?;
            claims.push(self.accepts(schema, written)?);
        }
        if let Some(schema) = named {
            let written = self.writer_schemas(name, |_| None)?;
            claims.push(self.accepts(schema, written)?);
        }
        let (rule, text) = match (named, is_written) {
            (Some(_), true) => {
                self.claims.extend(claims);
                return Ok(());
            }
            (Some(_), false) if self.is_open_for(name)? => (
                "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                "is only in the reader, and the writer allows any value for it, having no `additionalProperties: false`",
            ),
            (Some(_), false) => (
                "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "is only in the reader, and accepts less than the writer allows for properties that it does not name",
            ),
            (None, _) if self.kinds(self.readers, additional)? == Kinds::NONE => (
                "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                "is only in the writer, and the reader accepts no additional properties",
            ),
            (None, _) => (
                "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "is only in the writer, and allows more than the reader accepts for properties that it does not name",
            ),
        };
        let reason = self.reason(rule, step("properties", name), format!("the property {} {text}", quoted(name)));
        self.claims.push(Claim::All(claims).or_else(reason));
        Ok(())
    }

    /// Returns the writer's schemas that certainly apply to a property. `assumed` may supply the result for a pattern
    /// that cannot be evaluated.
    fn writer_schemas(&mut self, name: &str, assumed: impl Fn(&str) -> Option<bool>) -> Result<Vec<Id>, Invalid> {
        self.work.spend(steps(name) * self.writer.len())?;
        let mut schemas = Vec::new();
        for node in &self.writer {
            let named = node.properties.get(name);
            let mut is_additional = named.is_none();
            schemas.extend(named);
            for (pattern, schema) in &node.pattern_properties {
                let matches = self.patterns.matches(pattern, name, self.work)?.or_else(|| assumed(pattern));
                is_additional &= matches == Some(false);
                schemas.extend((matches == Some(true)).then_some(schema));
            }
            schemas.extend(node.additional_properties.filter(|_| is_additional));
        }
        Ok(schemas)
    }

    fn is_open_for(&mut self, name: &str) -> Result<bool, Invalid> {
        let written = self.writer_schemas(name, |_| None)?;
        Ok(self.writers.flatten(written, self.work)?.is_empty())
    }

    fn writer_has(&mut self, name: &str, has: impl Fn(&Node) -> bool) -> Result<bool, Invalid> {
        self.work.spend(steps(name) * (1 + self.writer.len()))?;
        Ok(self.writer.iter().any(|node| has(node)))
    }

    fn pattern_property(&mut self, pattern: &str, schema: Id) -> Result<(), Invalid> {
        let claim = if self.writer_has(pattern, |node| node.pattern_properties.contains_key(pattern))? {
            self.accepts(schema, self.of_writer(|node| node.pattern_properties.get(pattern).copied()))?
        } else {
            let text = format!(
                "the reader's `patternProperties` has {}, which may reject what the writer allows",
                quoted(pattern)
            );
            let claim = self.unnamed(schema, steps(pattern), |other| !pattern::are_disjoint(pattern, other))?;
            claim.or_else(self.reason(KEYWORD_CHANGED, step("patternProperties", pattern), text))
        };
        self.claims.push(claim);
        Ok(())
    }

    fn additional_properties(&mut self, schema: Id) -> Result<(), Invalid> {
        let reader = self.reader;
        let claim = self.unnamed(schema, 1, |other| !reader.pattern_properties.contains_key(other))?;
        let pointer = "/additionalProperties";
        let claim = if self.kinds(self.readers, [schema])? == Kinds::NONE {
            let text = "the reader accepts no additional properties, and the writer allows some";
            claim.or_else(self.reason("ADDITIONAL_PROPERTIES_REMOVED", pointer, text))
        } else {
            let text = "the reader accepts less for additional properties than the writer allows";
            Claim::Within(Box::new(claim), self.reason("ADDITIONAL_PROPERTIES_NARROWED", pointer, text))
        };
        self.claims.push(claim);
        Ok(())
    }

    /// Claims that `schema` accepts what the writer allows for properties that neither side names. `may_match` says
    /// which of the writer's patterns such a name may match, at a cost of `steps_per_match`.
    fn unnamed(
        &mut self,
        schema: Id,
        steps_per_match: usize,
        may_match: impl Fn(&str) -> bool,
    ) -> Result<Claim<'a>, Invalid> {
        let mut alternatives = Vec::new();
        for (patterns, additional) in
            self.of_writer(|node| Some((&node.pattern_properties, node.additional_properties?)))
        {
            let mut claims = vec![self.accepts(schema, [additional])?];
            for (pattern, &written) in patterns {
                self.work.spend(steps_per_match + steps(pattern))?;
                if may_match(pattern) {
                    claims.push(self.accepts(schema, [written])?);
                }
            }
            alternatives.push(Claim::All(claims));
        }
        if alternatives.is_empty() { self.accepts(schema, [ANYTHING]) } else { Ok(Claim::any(alternatives)) }
    }

    fn required(&mut self, name: &str) -> Result<(), Invalid> {
        if self.writer_has(name, |node| node.limits.required.contains(name))? {
            return Ok(());
        }
        let read = self.readers.with_parts(self.reader.properties.get(name).copied(), self.work)?;
        if self.goal.policy != Policy::Exact && read.iter().any(|&id| self.readers.nodes[id].has_default) {
            return Ok(());
        }
        let is_new = !read.is_empty() && !self.writer_has(name, |node| node.properties.contains_key(name))?;
        let (rule, pointer) = if is_new && !self.is_open_for(name)? {
            ("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", step("properties", name))
        } else {
            ("REQUIRED_ATTRIBUTE_ADDED", step("required", name))
        };
        let text = format!(
            "the reader requires the property {} and has no default for it, and the writer may leave it out",
            quoted(name)
        );
        self.reject(rule, pointer, text);
        Ok(())
    }

    fn dependencies(&mut self) -> Result<(), Invalid> {
        let reader = self.reader;
        for (name, needed) in &reader.limits.dependent_required {
            self.work.spend(steps(name) * (1 + self.writer.len()))?;
            let written = self.of_writer(|node| node.limits.dependent_required.get(name));
            for other in needed {
                if self.writer_has(other, |node| node.limits.required.contains(other))?
                    || written.iter().any(|names| names.contains(other))
                {
                    continue;
                }
                let rule = match written.first() {
                    None => "DEPENDENCY_ARRAY_ADDED",
                    Some(names) if names.len() < needed.len() => "DEPENDENCY_ARRAY_EXTENDED",
                    Some(_) => "DEPENDENCY_ARRAY_CHANGED",
                };
                let text = format!(
                    "with the property {} the reader requires {}, and the writer does not",
                    quoted(name),
                    quoted(other)
                );
                let claim = self.is_never_written(name)?;
                self.claims.push(claim.or_else(self.reason(rule, step("dependencies", name), text)));
            }
        }
        for (name, &schema) in &reader.dependent_schemas {
            let written = self.of_writer(|node| node.dependent_schemas.get(name).copied());
            let mut goal = self.goal_here(schema, written.iter().copied())?;
            goal.writer.kinds = Kinds::OBJECT;
            let mut claim = Claim::any([Claim::Goal(goal), self.is_never_written(name)?]);
            if written.is_empty() {
                let text = format!(
                    "the reader has a schema that depends on the property {}, and the writer has none",
                    quoted(name)
                );
                claim = claim.or_else(self.reason("DEPENDENCY_SCHEMA_ADDED", step("dependencies", name), text));
            }
            self.claims.push(claim);
        }
        Ok(())
    }

    fn is_never_written(&mut self, name: &str) -> Result<Claim<'a>, Invalid> {
        let written = self.writer_schemas(name, |_| None)?;
        self.accepts(NOTHING, written)
    }

    fn property_names(&mut self) -> Result<(), Invalid> {
        let Some(schema) = self.reader.property_names else { return Ok(()) };
        let mut goal = self.inner_goal(schema, self.of_writer(|node| node.property_names))?;
        goal.writer.kinds = Kinds::STRING;
        let text = "the reader's `propertyNames` may reject a name that the writer allows";
        self.claims.push(Claim::Goal(goal).or_else(self.reason(KEYWORD_CHANGED, "/propertyNames", text)));
        Ok(())
    }
}
