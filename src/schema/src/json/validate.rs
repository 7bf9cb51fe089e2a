//! Validates a value against a schema's graph, and can fill in defaults for missing properties.
//!
//! Patterns are Java's, and `format` and `default` count up to draft 7 only, as in Confluent's Java serializers.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::net::{Ipv4Addr, Ipv6Addr};

use chrono::DateTime;
use ottla_java::pattern::{SearchError, Searches};

use super::node::{Bound, Constant, Constraints, Counts, Graph, Id, Kinds, Node, ROOT, Union, steps};
use super::{clipped, quoted};
use crate::decimal::Decimal;
use crate::json_text::{self, Dialect, Json, Keys, Members};
use crate::memory::Memory;
use crate::{DEPTH_MAX, Invalid, Work};

/// The depth to which subschemas may apply inside each other. Each `$ref`, `allOf` and branch adds a level.
const APPLIED_MAX: usize = 3 * DEPTH_MAX;
const PATTERNS_MAX: usize = 1000;
/// Applying a subschema may add a position to a growing list of those that were evaluated.
const APPLIED_BYTES: usize = 2 * size_of::<usize>();

/// Checks the syntax of all patterns of a schema. A pattern is compiled only when a record needs it.
pub(super) fn check_patterns(graph: &Graph) -> Result<(), Invalid> {
    let texts = graph.nodes.iter().flat_map(|node| node.limits.pattern.iter().chain(node.pattern_properties.keys()));
    let texts: HashSet<&String> = texts.collect();
    if texts.len() > PATTERNS_MAX {
        return Err(Invalid(format!("records cannot be checked by a schema with more than {PATTERNS_MAX} patterns")));
    }
    texts.into_iter().try_for_each(|text| Searches::check(text).map_err(|error| unusable(text, &error)))
}

fn unusable(pattern: &str, error: &SearchError) -> Invalid {
    Invalid(match error {
        SearchError::TooManySteps(why) => why.to_string(),
        _ => format!("the schema's pattern {} cannot be used: {error}", quoted(pattern)),
    })
}

/// What happens to a missing property that has a default.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Defaults {
    Omitted,
    /// Defaults are added, unless they would make the value invalid.
    Added,
}

/// Returns a valid value as compact text.
pub(super) fn record(
    graph: &Graph,
    searches: &mut Searches,
    mut value: Json,
    memory: Memory,
    defaults: Defaults,
) -> Result<String, Invalid> {
    let mut checker = Checker { graph, searches, work: Work::default(), memory };
    checker.check(ROOT, &value, 0)?;
    let as_given = value.print(Keys::AsWritten);
    if defaults == Defaults::Added && checker.fill(ROOT, &mut value, 0)? && checker.fits(ROOT, &value, 0)?.is_some() {
        return Ok(value.print(Keys::AsWritten));
    }
    Ok(as_given)
}

enum Failure {
    /// The path from the invalid value up to the record's root, and the reason.
    Violation(Vec<String>, String),
    /// No verdict could be reached.
    Limit(String),
}

impl Failure {
    fn within(mut self, step: impl ToString) -> Failure {
        if let Failure::Violation(steps, _) = &mut self {
            steps.push(clipped(&step.to_string()));
        }
        self
    }
}

impl From<Invalid> for Failure {
    fn from(limit: Invalid) -> Failure {
        Failure::Limit(limit.0)
    }
}

impl From<Failure> for Invalid {
    fn from(stop: Failure) -> Invalid {
        Invalid(match stop {
            Failure::Violation(steps, why) => {
                format!("at #{}: {why}", String::from_iter(steps.iter().rev().map(|step| format!("/{step}"))))
            }
            Failure::Limit(why) => why,
        })
    }
}

fn violation<T>(why: String) -> Result<T, Failure> {
    Err(Failure::Violation(Vec::new(), why))
}

/// The positions of the members or items that were evaluated.
type Checked = Result<Vec<usize>, Failure>;

struct Checker<'a> {
    graph: &'a Graph,
    searches: &'a mut Searches,
    work: Work,
    memory: Memory,
}

impl<'a> Checker<'a> {
    fn check(&mut self, id: Id, value: &Json, depth: usize) -> Checked {
        let node = self.enter(id, depth)?;
        self.limits(node, value)?;
        let depth = depth + 1;
        let mut evaluated = match value {
            Json::Object(members) => self.object(node, members, depth)?,
            Json::Array(items) => self.array(node, items, depth)?,
            _ => Vec::new(),
        };
        let is_there = |name: &String| matches!(value, Json::Object(members) if members.contains_key(name));
        self.spend(node.dependent_schemas.len())?;
        let dependent = node.dependent_schemas.iter().filter(|(name, _)| is_there(name)).map(|(_, id)| id);
        for &part in node.parts.iter().chain(dependent) {
            evaluated.extend(self.check(part, value, depth)?);
        }
        if let Some(union) = &node.union {
            evaluated.extend(self.union(union, value, depth)?);
        }
        if let Some(not) = node.not
            && self.fits(not, value, depth)?.is_some()
        {
            return violation("the value matches the schema of `not`".into());
        }
        if let Some([test, then, otherwise]) = node.condition {
            let tested = self.fits(test, value, depth)?;
            evaluated.extend(self.check(if tested.is_some() { then } else { otherwise }, value, depth)?);
            evaluated.extend(tested.into_iter().flatten());
        }
        self.spend(evaluated.len() / 16)?;
        self.unevaluated(node, value, evaluated, depth)
    }

    fn fits(&mut self, id: Id, value: &Json, depth: usize) -> Result<Option<Vec<usize>>, Failure> {
        match self.check(id, value, depth) {
            Err(Failure::Violation(..)) => Ok(None),
            checked => checked.map(Some),
        }
    }

    fn union(&mut self, union: &Union, value: &Json, depth: usize) -> Checked {
        let mut fitting = 0;
        let mut evaluated = Vec::new();
        let mut deepest = (Vec::new(), format!("the value matches no branch of `{}`", union.keyword));
        for &branch in &union.branches {
            match self.check(branch, value, depth) {
                Ok(positions) => {
                    fitting += 1;
                    evaluated.extend(positions);
                }
                // The branch that gets furthest into the value is most likely the one that was meant.
                Err(Failure::Violation(steps, why)) if steps.len() > deepest.0.len() => deepest = (steps, why),
                Err(Failure::Violation(..)) => {}
                Err(limit) => return Err(limit),
            }
        }
        match fitting {
            0 => Err(Failure::Violation(deepest.0, deepest.1)),
            2.. if union.keyword == "oneOf" => violation(format!("the value matches {fitting} branches of `oneOf`")),
            _ => Ok(evaluated),
        }
    }

    fn object(&mut self, node: &Node, members: &Members, depth: usize) -> Checked {
        self.spend(members.len() / 4)?;
        let mut evaluated = Vec::new();
        for (position, (name, member)) in members.iter().enumerate() {
            if let Some(names) = node.property_names {
                self.check(names, &Json::String(name.clone()), depth).map_err(|stop| stop.within(name))?;
            }
            let mut schemas = Vec::from_iter(node.properties.get(name).copied());
            for (pattern, &id) in &node.pattern_properties {
                schemas.extend(self.matches(pattern, name)?.then_some(id));
            }
            if schemas.is_empty() {
                schemas.extend(node.additional_properties);
            }
            for id in schemas {
                self.check(id, member, depth).map_err(|stop| stop.within(name))?;
                evaluated.push(position);
            }
        }
        Ok(evaluated)
    }

    fn array(&mut self, node: &Node, items: &[Json], depth: usize) -> Checked {
        self.spend(items.len() / 16)?;
        let mut evaluated = Vec::new();
        let mut contained = 0;
        for (position, item) in items.iter().enumerate() {
            if let Some(id) = node.tuple.get(position).copied().or(node.items) {
                self.check(id, item, depth).map_err(|stop| stop.within(position))?;
                evaluated.push(position);
            }
            if let Some(id) = node.contains
                && self.fits(id, item, depth)?.is_some()
            {
                contained += 1;
                evaluated.push(position);
            }
        }
        if node.contains.is_some() {
            counted(contained, node.limits.contained, "items that match `contains`")?;
        }
        Ok(evaluated)
    }

    fn unevaluated(&mut self, node: &Node, value: &Json, evaluated: Vec<usize>, depth: usize) -> Checked {
        let (id, all): (Id, Vec<(String, &Json)>) = match (value, node.unevaluated_properties, node.unevaluated_items) {
            (Json::Object(members), Some(id), _) => (id, members.iter().map(|(name, it)| (name.clone(), it)).collect()),
            (Json::Array(items), _, Some(id)) => (id, (0usize..).map(|at| at.to_string()).zip(items).collect()),
            _ => return Ok(evaluated),
        };
        let evaluated: HashSet<usize> = evaluated.into_iter().collect();
        for (_, (step, inner)) in all.iter().enumerate().filter(|(position, _)| !evaluated.contains(position)) {
            self.check(id, inner, depth).map_err(|stop| stop.within(step))?;
        }
        Ok((0..all.len()).collect())
    }

    /// Checks the keywords without subschemas. It is not inlined, to keep its locals out of the recursion's stack
    /// frames.
    #[inline(never)]
    fn limits(&mut self, node: &Node, value: &Json) -> Result<(), Failure> {
        let limits = &node.limits;
        let kind = match value {
            Json::Array(_) => Kinds::ARRAY,
            Json::Object(_) => Kinds::OBJECT,
            Json::String(_) => Kinds::STRING,
            scalar => Constant::of(scalar).kind(),
        };
        if limits.kinds == Kinds::NONE {
            return violation("the schema allows no value here".into());
        }
        if !limits.kinds.meets(kind) {
            return violation(format!("the type is {kind}, and must be {}", limits.kinds));
        }
        if let Some(values) = &limits.values {
            let constant = self.constant(value)?;
            if !values.contains(&constant) {
                return violation(format!("{constant} is not among the values of `enum` or `const`"));
            }
        }
        match value {
            Json::Number(text) => number(limits, &Decimal::of(text)),
            Json::String(text) => self.string(node, text),
            Json::Array(items) => self.items(limits, items),
            Json::Object(members) => self.names(limits, members),
            Json::Null | Json::Bool(_) => Ok(()),
        }
    }

    fn string(&mut self, node: &Node, text: &str) -> Result<(), Failure> {
        self.spend(steps(text))?;
        counted(text.chars().count(), node.limits.length, "characters")?;
        if let Some(pattern) = &node.limits.pattern
            && !self.matches(pattern, text)?
        {
            return violation(format!("{} does not match the pattern {}", quoted(text), quoted(pattern)));
        }
        match node.format.as_deref().filter(|format| !has_format(text, format)) {
            Some(format) => violation(format!("{} does not have the format `{format}`", quoted(text))),
            None => Ok(()),
        }
    }

    fn items(&mut self, limits: &Constraints, items: &[Json]) -> Result<(), Failure> {
        counted(items.len(), limits.items, "items")?;
        let mut seen = HashSet::new();
        for item in if limits.has_unique_items { items } else { &[] } {
            if let Some(twice) = seen.replace(self.constant(item)?) {
                return violation(format!("{twice} appears twice, and the items must be unique"));
            }
        }
        Ok(())
    }

    fn names(&mut self, limits: &Constraints, members: &Members) -> Result<(), Failure> {
        counted(members.len(), limits.properties, "properties")?;
        self.spend(limits.dependent_required.len())?;
        let dependent = limits.dependent_required.iter().filter(|(name, _)| members.contains_key(*name));
        for name in limits.required.iter().chain(dependent.flat_map(|(_, needed)| needed)) {
            self.spend(1)?;
            if !members.contains_key(name) {
                return violation(format!("the required property {} is missing", quoted(name)));
            }
        }
        Ok(())
    }

    /// Adds the defaults of missing properties, recursively. Returns whether any was added.
    fn fill(&mut self, id: Id, value: &mut Json, depth: usize) -> Result<bool, Failure> {
        let node = self.enter(id, depth)?;
        let depth = depth + 1;
        let mut has_added = false;
        let branches = node.union.iter().flat_map(|union| &union.branches);
        for &part in node.parts.iter().chain(branches) {
            if node.union.is_none() || self.fits(part, value, depth)?.is_some() {
                has_added |= self.fill(part, value, depth)?;
            }
        }
        match value {
            Json::Object(members) => {
                for (name, &id) in &node.properties {
                    self.spend(1)?;
                    if let Some(member) = members.get_mut(name) {
                        has_added |= self.fill(id, member, depth)?;
                    } else if let Some(default) = &self.graph.nodes[id].default {
                        self.spend(name.len() + default.len())?;
                        self.memory.add(size_of::<Members>() + 4 * (name.len() + size_of::<Json>()))?;
                        self.memory.add_json(default)?;
                        let default = json_text::parse(default, "the default", Dialect::Strict);
                        members.insert(name.clone(), default.map_err(|why| Failure::Limit(why.0))?);
                        has_added = true;
                    }
                }
            }
            Json::Array(items) => {
                for (position, item) in items.iter_mut().enumerate() {
                    let Some(id) = node.tuple.get(position).copied().or(node.items) else { break };
                    has_added |= self.fill(id, item, depth)?;
                }
            }
            _ => {}
        }
        Ok(has_added)
    }

    fn enter(&mut self, id: Id, depth: usize) -> Result<&'a Node, Failure> {
        if depth > APPLIED_MAX {
            return Err(Failure::Limit(format!("more than {APPLIED_MAX} schemas apply inside each other")));
        }
        self.spend(1)?;
        self.memory.add(APPLIED_BYTES)?;
        Ok(&self.graph.nodes[id])
    }

    fn constant(&mut self, value: &Json) -> Result<Constant, Failure> {
        let constant = Constant::of(value);
        self.spend(constant.steps())?;
        Ok(constant)
    }

    fn matches(&mut self, pattern: &str, text: &str) -> Result<bool, Failure> {
        self.spend(steps(text))?;
        let before = self.work.spent() as usize;
        let mut after = before;
        let is_found = self.searches.is_found(pattern, text, &mut after).map_err(|error| unusable(pattern, &error))?;
        self.spend(after - before)?;
        Ok(is_found)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Failure> {
        let too_much = |_| Failure::Limit(format!("checking the record takes more than {} steps", Work::STEPS_MAX));
        self.work.spend(steps).map_err(too_much)
    }
}

fn number(limits: &Constraints, number: &Decimal) -> Result<(), Failure> {
    let bounds = [(&limits.minimum, Ordering::Less, "minimum"), (&limits.maximum, Ordering::Greater, "maximum")];
    for (bound, outside, name) in bounds {
        let Some(Bound { value, is_exclusive }) = bound else { continue };
        if number.cmp(value) == outside || (*is_exclusive && number == value) {
            let exclusive = if *is_exclusive { "exclusive " } else { "" };
            return violation(format!("{number} is not within the {exclusive}{name} of {value}"));
        }
    }
    match limits.multiple_of.as_ref().filter(|divisor| !number.is_multiple_of(divisor)) {
        Some(divisor) => violation(format!("{number} is not a multiple of {divisor}")),
        None => Ok(()),
    }
}

fn counted(count: usize, allowed: Counts, what: &str) -> Result<(), Failure> {
    match allowed {
        Counts { min, .. } if (count as u64) < min => {
            violation(format!("there are {count} {what}, but the minimum is {min}"))
        }
        Counts { max: Some(max), .. } if count as u64 > max => {
            violation(format!("there are {count} {what}, but the maximum is {max}"))
        }
        _ => Ok(()),
    }
}

/// Checks the keyword `format`. Email addresses and URIs get only a basic check, and an unknown format accepts any
/// text.
fn has_format(text: &str, format: &str) -> bool {
    let is_time = |text: &str| !text.contains(' ') && DateTime::parse_from_rfc3339(text).is_ok();
    match format {
        "date-time" => is_time(text),
        "date" => is_time(&format!("{text}T00:00:00Z")),
        "time" => is_time(&format!("2000-01-01T{text}")),
        "ipv4" => text.parse::<Ipv4Addr>().is_ok(),
        "ipv6" => text.parse::<Ipv6Addr>().is_ok(),
        "email" => text.rsplit_once('@').is_some_and(|(user, host)| !user.is_empty() && !host.is_empty()),
        "uri" => text.find(':').is_some_and(|at| at > 0) && !text.contains(char::is_whitespace),
        _ => true,
    }
}
