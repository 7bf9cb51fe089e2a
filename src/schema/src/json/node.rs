//! A schema as a graph, in which the drafts no longer differ and references are resolved.
//!
//! Invariant: every cycle passes through a property or an item.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;

use super::structural::spellings::Unportable;
use super::{clipped, quoted};
use crate::decimal::Decimal;
use crate::json_text::{Json, Keys};
use crate::{Invalid, Work};

pub(super) type Id = usize;

/// The schema `true`, in every graph.
pub(super) const ANYTHING: Id = 0;
/// The schema `false`, in every graph.
pub(super) const NOTHING: Id = 1;
pub(super) const ROOT: Id = 2;

#[derive(Debug, Default)]
pub(super) struct Graph {
    pub nodes: Vec<Node>,
    /// Each node's parent, and the JSON pointer from there. Whole paths would take quadratic memory.
    pub places: Vec<(Option<Id>, String)>,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub limits: Constraints,
    pub has_default: bool,
    /// The default as JSON text. This and `format` are kept only up to draft 7, and only `validate` reads them.
    pub default: Option<String>,
    pub format: Option<String>,
    /// Whether the schema has `"connect.type":"bytes"`, as Kafka Connect's decimals do.
    pub is_connect_bytes: bool,
    /// Why Confluent's registry cannot parse this subschema.
    pub unportable: Option<Unportable>,
    /// The subschemas for the same value: `$ref`, `allOf`, and a node for each of `anyOf` and `oneOf`.
    pub parts: Vec<Id>,
    /// The branches of `anyOf` or `oneOf`. A node with a union has no other keywords.
    pub union: Option<Union>,
    pub not: Option<Id>,
    /// `if`, `then` and `else`.
    pub condition: Option<[Id; 3]>,
    pub properties: BTreeMap<String, Id>,
    pub pattern_properties: BTreeMap<String, Id>,
    pub additional_properties: Option<Id>,
    pub property_names: Option<Id>,
    pub dependent_schemas: BTreeMap<String, Id>,
    pub tuple: Vec<Id>,
    /// The schema of the items after the tuple.
    pub items: Option<Id>,
    pub contains: Option<Id>,
    /// The `unevaluated…` keywords remain only where they cannot be rewritten with the other keywords.
    pub unevaluated_properties: Option<Id>,
    pub unevaluated_items: Option<Id>,
}

#[derive(Debug)]
pub(super) struct Union {
    /// `anyOf` or `oneOf`.
    pub keyword: &'static str,
    pub branches: Vec<Id>,
}

/// The keywords that hold no subschema.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Constraints {
    pub kinds: Kinds,
    /// The values that `enum` and `const` allow.
    pub values: Option<BTreeSet<Constant>>,
    pub minimum: Option<Bound>,
    pub maximum: Option<Bound>,
    pub multiple_of: Option<Decimal>,
    pub length: Counts,
    pub pattern: Option<String>,
    pub items: Counts,
    pub contained: Counts,
    pub has_unique_items: bool,
    pub properties: Counts,
    pub required: BTreeSet<String>,
    pub dependent_required: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Bound {
    pub value: Decimal,
    pub is_exclusive: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Counts {
    pub min: u64,
    pub max: Option<u64>,
}

impl Counts {
    /// Returns the intersection.
    pub(super) fn and(self, other: Counts) -> Counts {
        Counts { min: self.min.max(other.min), max: self.max.into_iter().chain(other.max).min() }
    }
}

impl Graph {
    /// Returns `ids` and their transitive parts in ascending order, without the nodes that constrain nothing.
    pub(super) fn flatten(&self, ids: impl IntoIterator<Item = Id>, work: &mut Work) -> Result<Vec<Id>, Invalid> {
        let mut found = self.with_parts(ids, work)?;
        found.retain(|&id| self.nodes[id].constrains());
        found.sort_unstable();
        Ok(found)
    }

    pub(crate) fn with_parts(&self, ids: impl IntoIterator<Item = Id>, work: &mut Work) -> Result<Vec<Id>, Invalid> {
        let mut open: Vec<Id> = ids.into_iter().collect();
        let mut seen = HashSet::new();
        let mut found = Vec::new();
        while let Some(id) = open.pop() {
            work.spend(1)?;
            if seen.insert(id) {
                found.push(id);
                open.extend(&self.nodes[id].parts);
            }
        }
        Ok(found)
    }

    /// Returns a path such as `#/properties/name`. In a referenced schema it begins with the reference's name.
    pub(super) fn path(&self, id: Id) -> String {
        let way = std::iter::successors(Some(id), |&id| self.places[id].0).take(2 * crate::DEPTH_MAX);
        let mut steps: Vec<&str> = way.map(|id| self.places[id].1.as_str()).collect();
        steps.reverse();
        steps.concat()
    }
}

/// Returns the JSON pointer to `name` under `keyword`.
pub(super) fn step(keyword: &str, name: &str) -> String {
    format!("/{keyword}/{}", clipped(name).replace('~', "~0").replace('/', "~1"))
}

impl Node {
    pub(super) fn nothing() -> Node {
        Node { limits: Constraints { kinds: Kinds::NONE, ..Constraints::default() }, ..Node::default() }
    }

    /// Whether the node constrains values by other means than its parts.
    fn constrains(&self) -> bool {
        self.limits != Constraints::default()
            || self.union.is_some()
            || self.condition.is_some()
            || !(self.tuple.is_empty() && self.maps().iter().all(|(_, map)| map.is_empty()))
            || self.singles().iter().any(|(_, id)| id.is_some())
    }

    /// Returns the subschemas that may apply to the same value.
    pub(crate) fn in_place(&self) -> impl Iterator<Item = Id> {
        let branches = self.union.iter().flat_map(|union| &union.branches);
        let conditional = self.condition.iter().flatten().chain(self.dependent_schemas.values());
        self.parts.iter().chain(branches).chain(&self.not).chain(conditional).copied()
    }

    /// Returns all subschemas, each with its keyword and name.
    pub(super) fn links(&self) -> Vec<(&'static str, &str, Id)> {
        let union = self.union.as_ref().map_or(("", &[][..]), |union| (union.keyword, &union.branches));
        let condition = self.condition.as_ref().map_or(&[][..], |ids| ids);
        let lists = [("allOf", &self.parts[..]), union, ("if", condition), ("prefixItems", &self.tuple)];
        let listed = lists.into_iter().flat_map(|(keyword, ids)| ids.iter().map(move |&id| (keyword, "", id)));
        let named = self
            .maps()
            .into_iter()
            .flat_map(|(keyword, map)| map.iter().map(move |(name, &id)| (keyword, &name[..], id)));
        let single = self.singles().into_iter().filter_map(|(keyword, id)| Some((keyword, "", id?)));
        listed.chain(named).chain(single).collect()
    }

    fn maps(&self) -> [(&'static str, &BTreeMap<String, Id>); 3] {
        [
            ("properties", &self.properties),
            ("patternProperties", &self.pattern_properties),
            ("dependentSchemas", &self.dependent_schemas),
        ]
    }

    fn singles(&self) -> [(&'static str, Option<Id>); 7] {
        [
            ("not", self.not),
            ("additionalProperties", self.additional_properties),
            ("propertyNames", self.property_names),
            ("items", self.items),
            ("contains", self.contains),
            ("unevaluatedProperties", self.unevaluated_properties),
            ("unevaluatedItems", self.unevaluated_items),
        ]
    }
}

/// Returns the cost of looking a text up.
pub(super) fn steps(text: &str) -> usize {
    1 + text.len() / 64
}

/// A set of JSON types, in which integers and non-integer numbers are separate types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Kinds(u8);

impl Kinds {
    pub(super) const NONE: Kinds = Kinds(0);
    pub(crate) const NULL: Kinds = Kinds(1);
    pub(crate) const BOOLEAN: Kinds = Kinds(2);
    pub(crate) const INTEGER: Kinds = Kinds(4);
    pub(crate) const FRACTION: Kinds = Kinds(8);
    pub(crate) const NUMBER: Kinds = Kinds(4 | 8);
    pub(crate) const STRING: Kinds = Kinds(16);
    pub(crate) const ARRAY: Kinds = Kinds(32);
    pub(crate) const OBJECT: Kinds = Kinds(64);
    pub(super) const ALL: Kinds = Kinds(127);
    pub(crate) const NAMED: [(&str, Kinds); 7] = [
        ("object", Kinds::OBJECT),
        ("array", Kinds::ARRAY),
        ("string", Kinds::STRING),
        ("number", Kinds::NUMBER),
        ("integer", Kinds::INTEGER),
        ("boolean", Kinds::BOOLEAN),
        ("null", Kinds::NULL),
    ];

    pub(super) fn and(self, other: Kinds) -> Kinds {
        Kinds(self.0 & other.0)
    }

    pub(super) fn or(self, other: Kinds) -> Kinds {
        Kinds(self.0 | other.0)
    }

    pub(super) fn without(self, other: Kinds) -> Kinds {
        Kinds(self.0 & !other.0)
    }

    pub(crate) fn meets(self, other: Kinds) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn each(self) -> impl Iterator<Item = Kinds> {
        (0..7).map(|bit| Kinds(1 << bit)).filter(move |kind| kind.meets(self))
    }
}

impl Default for Kinds {
    fn default() -> Kinds {
        Kinds::ALL
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = if self.meets(Kinds::FRACTION) { "integer" } else { "number" };
        let names = Kinds::NAMED.iter().filter(|(name, kinds)| kinds.meets(*self) && *name != numbers);
        match *self {
            Kinds::ALL => out.write_str("any type"),
            Kinds::NONE => out.write_str("nothing"),
            _ => out.write_str(&names.map(|(name, _)| *name).collect::<Vec<_>>().join(" or ")),
        }
    }
}

/// A value of `enum` or `const`. Arrays and objects are in their canonical text.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Constant {
    Null,
    Bool(bool),
    Number(Decimal),
    String(String),
    Array(String),
    Object(String),
}

impl Constant {
    pub(super) fn of(value: &Json) -> Constant {
        match value {
            Json::Null => Constant::Null,
            Json::Bool(value) => Constant::Bool(*value),
            Json::Number(text) => Constant::Number(Decimal::of(text)),
            Json::String(text) => Constant::String(text.clone()),
            Json::Array(_) => Constant::Array(value.print(Keys::Canonical)),
            Json::Object(_) => Constant::Object(value.print(Keys::Canonical)),
        }
    }

    pub(super) fn kind(&self) -> Kinds {
        match self {
            Constant::Null => Kinds::NULL,
            Constant::Bool(_) => Kinds::BOOLEAN,
            Constant::Number(number) if number.is_integer() => Kinds::INTEGER,
            Constant::Number(_) => Kinds::FRACTION,
            Constant::String(_) => Kinds::STRING,
            Constant::Array(_) => Kinds::ARRAY,
            Constant::Object(_) => Kinds::OBJECT,
        }
    }

    pub(super) fn steps(&self) -> usize {
        match self {
            Constant::Null | Constant::Bool(_) => 1,
            Constant::Number(number) => number.steps(),
            Constant::String(text) | Constant::Array(text) | Constant::Object(text) => steps(text),
        }
    }
}

impl fmt::Display for Constant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Constant::Null => out.write_str("null"),
            Constant::Bool(value) => write!(out, "{value}"),
            Constant::Number(number) => write!(out, "{number}"),
            Constant::String(text) => out.write_str(&quoted(text)),
            Constant::Array(text) | Constant::Object(text) => out.write_str(&clipped(text)),
        }
    }
}
