//! A schema as Confluent's registry sees it: each subschema has exactly one class, and keywords of several classes
//! form an implicit `allOf`. Its two parsers, for drafts up to 7 and for later ones, group keywords differently.
//!
//! An outline is built when the comparison reaches it, and borrows its keywords from the document.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use ottla_java::{hash_order, string_hash};

use crate::json::compile::{Draft, Links};
use crate::json_text::{Json, Keys, Members};
use crate::memory::Memory;
use crate::{Invalid, Work};

/// The memory of an outline with its keywords, and of its entry in the cache.
const OUTLINE_BYTES: usize = 2 * size_of::<Outline<'_>>() + 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Class {
    Anything,
    Nothing,
    Null,
    Boolean,
    String,
    Number,
    Array,
    Object,
    Const,
    Enum,
    Not,
    Condition,
    Reference,
    AllOf,
    AnyOf,
    OneOf,
}

impl Class {
    fn of_type(name: &str) -> Class {
        match name {
            "null" => Class::Null,
            "boolean" => Class::Boolean,
            "string" => Class::String,
            "number" | "integer" => Class::Number,
            "array" => Class::Array,
            "object" => Class::Object,
            _ => Class::Anything,
        }
    }

    /// Returns the class that a keyword other than `type` belongs to.
    fn of_keyword(keyword: &str, draft: Draft) -> Option<Class> {
        let is_recent = draft > Draft::Seven;
        Some(match keyword {
            "minLength" | "maxLength" | "pattern" => Class::String,
            "format" if !is_recent => Class::String,
            "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => Class::Number,
            "items" | "minItems" | "maxItems" | "uniqueItems" => Class::Array,
            "additionalItems" if !is_recent => Class::Array,
            "contains" if draft > Draft::Four => Class::Array,
            "prefixItems" | "unevaluatedItems" if is_recent => Class::Array,
            "properties" | "patternProperties" | "additionalProperties" | "required" => Class::Object,
            "minProperties" | "maxProperties" => Class::Object,
            "dependencies" if !is_recent => Class::Object,
            "propertyNames" if draft > Draft::Four => Class::Object,
            "dependentRequired" | "dependentSchemas" | "unevaluatedProperties" if is_recent => Class::Object,
            "const" if draft > Draft::Four => Class::Const,
            "enum" => Class::Enum,
            "not" => Class::Not,
            "if" if draft > Draft::Six => Class::Condition,
            "then" | "else" if draft == Draft::Seven => Class::Condition,
            "$ref" => Class::Reference,
            "$dynamicRef" if is_recent => Class::Reference,
            "allOf" => Class::AllOf,
            "anyOf" => Class::AnyOf,
            "oneOf" => Class::OneOf,
            _ => return None,
        })
    }

    pub(crate) fn is_combination(self) -> bool {
        matches!(self, Class::AllOf | Class::AnyOf | Class::OneOf)
    }
}

/// The keywords without a class that the parser of the recent drafts knows.
const ANNOTATIONS: &str = "$anchor $defs $dynamicAnchor $id $schema $vocabulary default deprecated description else \
                           format maxContains minContains readOnly then title type writeOnly";

/// What a subschema inherits from the schema that contains it.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    pub draft: Draft,
    /// The target of the last `$ref` on the way. Confluent has a separate copy of each target, so a schema that
    /// refers to itself is compared twice.
    target: *const Json,
    is_in_reference: bool,
}

impl Scope {
    pub(super) fn root(draft: Draft) -> Scope {
        Scope { draft, target: std::ptr::null(), is_in_reference: false }
    }

    pub(super) fn is_recent(self) -> bool {
        self.draft > Draft::Seven
    }
}

#[derive(Clone)]
pub(super) struct Outline<'a> {
    pub class: Class,
    pub scope: Scope,
    pub is_integer: bool,
    /// Whether this combination stands for a list of types, or for keywords of several classes.
    pub is_implicit: bool,
    pub members: Vec<Rc<Outline<'a>>>,
    /// The indexes of the members that repeat no earlier one.
    pub distinct: Vec<usize>,
    source: &'a Json,
    keywords: Vec<&'a str>,
    /// Whether this outline stands for all of `source`, and so has its annotations.
    is_complete: bool,
}

impl<'a> Outline<'a> {
    fn new(class: Class, source: &'a Json, scope: Scope, keywords: Vec<&'a str>) -> Outline<'a> {
        let (members, distinct) = (Vec::new(), Vec::new());
        Outline {
            class,
            scope,
            is_integer: false,
            is_implicit: false,
            members,
            distinct,
            source,
            keywords,
            is_complete: false,
        }
    }

    pub(super) fn get(&self, keyword: &str) -> Option<&'a Json> {
        self.keywords.contains(&keyword).then(|| self.sibling(keyword))?
    }

    pub(crate) fn annotation(&self, keyword: &str) -> Option<&'a Json> {
        self.is_complete.then(|| self.sibling(keyword))?
    }

    /// Returns a keyword of the same JSON object, whichever outline it belongs to.
    pub(super) fn sibling(&self, keyword: &str) -> Option<&'a Json> {
        entries(Some(self.source))?.get(keyword)
    }

    pub(super) fn has_default(&self) -> bool {
        let counts = |value: &Json| !(self.scope.is_recent() && *value == Json::Null);
        self.class != Class::Reference && self.annotation("default").is_some_and(counts)
    }

    fn of_type(name: &Json, source: &'a Json, scope: Scope) -> Outline<'a> {
        let Json::Array(names) = name else {
            let name = name.as_str().unwrap_or_default();
            return Outline {
                is_integer: name == "integer",
                ..Outline::new(Class::of_type(name), source, scope, vec!["type"])
            };
        };
        let names = names.iter().filter(|name| name.as_str().is_some());
        let members = names.map(|name| Rc::new(Outline::of_type(name, source, scope))).collect();
        Outline { is_implicit: true, members, ..Outline::new(Class::AnyOf, source, scope, vec!["type"]) }
    }

    fn lists_type(&self, class: Class) -> bool {
        self.is_implicit && self.members.iter().any(|member| member.class == class)
    }

    /// Returns a text that is equal for members that Confluent counts as one.
    fn identity(&self) -> String {
        let is_printed = |keyword: &str| match self.is_complete {
            true => !(self.scope.is_recent() && keyword == "format"),
            false => self.keywords.contains(&keyword),
        };
        let all = entries(Some(self.source)).into_iter().flatten();
        let printed = all.filter(|(keyword, _)| is_printed(keyword));
        let mut texts =
            Vec::from_iter(printed.map(|(keyword, value)| format!("{keyword:?}{}", value.print(Keys::Sorted))));
        texts.sort_unstable();
        format!("{:?}{}{}", self.class, self.is_integer, texts.concat())
    }

    fn find_distinct(&mut self, work: &mut Work) -> Result<(), Invalid> {
        let mut seen = HashSet::new();
        for (index, member) in self.members.iter().enumerate() {
            let identity = member.identity();
            work.spend(1 + identity.len() / 32 + entries(Some(member.source)).map_or(0, Members::len) / 8)?;
            self.distinct.extend(seen.insert(identity).then_some(index));
        }
        Ok(())
    }
}

pub(super) fn entries(json: Option<&Json>) -> Option<&Members> {
    if let Json::Object(members) = json? { Some(members) } else { None }
}

pub(super) fn items(json: Option<&Json>) -> &[Json] {
    if let Some(Json::Array(items)) = json { items } else { &[] }
}

/// The outlines of both schemas.
pub(super) struct Outlines<'a> {
    links: Links<'a>,
    built: HashMap<(*const Json, *const Json), Rc<Outline<'a>>>,
    memory: Memory,
}

impl<'a> Outlines<'a> {
    pub(super) fn new(links: Links<'a>, memory: Memory) -> Outlines<'a> {
        Outlines { links, built: HashMap::new(), memory }
    }

    pub(super) fn of(&mut self, json: &'a Json, scope: Scope, work: &mut Work) -> Result<Rc<Outline<'a>>, Invalid> {
        let key = (std::ptr::from_ref(json), scope.target);
        if let Some(outline) = self.built.get(&key) {
            return Ok(outline.clone());
        }
        let outline = Rc::new(Outline { is_complete: true, ..self.build(json, scope, work)? });
        self.built.insert(key, outline.clone());
        Ok(outline)
    }

    /// Follows one `$ref`. Confluent does not follow a second one that the target consists of.
    pub(super) fn follow(&mut self, outline: &Rc<Outline<'a>>, work: &mut Work) -> Result<Rc<Outline<'a>>, Invalid> {
        let link = self.links.get(&std::ptr::from_ref(outline.source)).filter(|_| outline.class == Class::Reference);
        let Some(&link) = link else { return Ok(outline.clone()) };
        self.of(
            link.target,
            Scope { target: link.target, is_in_reference: link.is_in_reference, ..outline.scope },
            work,
        )
    }

    fn build(&mut self, json: &'a Json, scope: Scope, work: &mut Work) -> Result<Outline<'a>, Invalid> {
        let new = |class| Outline::new(class, json, scope, Vec::new());
        self.memory.add(OUTLINE_BYTES)?;
        let Some(members) = entries(Some(json)) else {
            return Ok(new(if *json == Json::Bool(false) { Class::Nothing } else { Class::Anything }));
        };
        if !scope.is_recent() && members.contains_key("$ref") {
            return Ok(new(Class::Reference));
        }
        work.spend(1 + members.len())?;
        let mut parts = Vec::new();
        let mut is_wrapped = false;
        for (keyword, value) in in_parser_order(members, scope) {
            let part = match Class::of_keyword(keyword, scope.draft) {
                Some(class) => {
                    let branches = if class.is_combination() { self.branches(value, scope, work)? } else { Vec::new() };
                    Outline { members: branches, keywords: vec![keyword], ..new(class) }
                }
                None if keyword == "type" => Outline::of_type(value, json, scope),
                None => {
                    is_wrapped |= keyword == "format" || (keyword.ends_with("Only") && *value == Json::Bool(true));
                    continue;
                }
            };
            self.memory.add(OUTLINE_BYTES * (1 + if part.is_implicit { part.members.len() } else { 0 }))?;
            let may_join_types = !scope.is_recent() || (!is_wrapped && parts.len() == 1);
            add_part(&mut parts, part, may_join_types);
        }
        for part in &mut parts {
            part.find_distinct(work)?;
        }
        if parts.len() > 1 {
            let distinct = (0..parts.len()).collect();
            let members = parts.into_iter().map(Rc::new).collect();
            return Ok(Outline { is_implicit: true, members, distinct, ..new(Class::AllOf) });
        }
        let mut only = parts.pop().unwrap_or_else(|| new(Class::Anything));
        // Confluent stores these three keywords with the unknown ones and the definitions, which then replace them.
        let is_unknown = |keyword: &String| {
            Class::of_keyword(keyword, scope.draft).is_none() && !ANNOTATIONS.split(' ').any(|known| known == keyword)
        };
        let has_definitions = entries(members.get("$defs")).is_some_and(|definitions| !definitions.is_empty());
        if scope.is_recent() && (has_definitions || members.keys().any(is_unknown)) {
            only.keywords
                .retain(|keyword| !["contains", "unevaluatedItems", "unevaluatedProperties"].contains(keyword));
        }
        Ok(only)
    }

    /// In the recent drafts, each part of a branch becomes a branch of its own, even in a union.
    fn branches(&mut self, list: &'a Json, scope: Scope, work: &mut Work) -> Result<Vec<Rc<Outline<'a>>>, Invalid> {
        let mut branches = Vec::new();
        for json in items(Some(list)) {
            let branch = self.of(json, scope, work)?;
            if scope.is_recent() && branch.is_implicit && branch.class == Class::AllOf {
                branches.extend(branch.members.iter().cloned());
            } else {
                branches.push(branch);
            }
        }
        Ok(branches)
    }
}

/// Returns the keywords in the order in which Confluent groups them. For the recent drafts, that is Java's hash order.
fn in_parser_order(members: &Members, scope: Scope) -> Vec<(&str, &Json)> {
    let mut keywords = Vec::from_iter(members.iter().map(|(keyword, value)| (keyword.as_str(), value)));
    if !scope.is_recent() {
        keywords.sort_by_key(|(keyword, _)| *keyword != "type");
        return keywords;
    }
    if !scope.is_in_reference {
        hash_order(&mut keywords, |(keyword, _)| string_hash(keyword));
    }
    let last = ["properties", "patternProperties", "unevaluatedItems", "unevaluatedProperties"];
    keywords.retain(|(keyword, value)| {
        !last[..2].contains(keyword) || entries(Some(value)).is_some_and(|it| !it.is_empty())
    });
    keywords.sort_by_key(|(keyword, _)| last.iter().position(|other| other == keyword));
    keywords
}

/// Adds a keyword to the part of its class, or to that class in a list of types, or as a new part.
fn add_part<'a>(parts: &mut Vec<Outline<'a>>, mut part: Outline<'a>, may_join_types: bool) {
    if let Some(first) = parts.first_mut().filter(|_| may_join_types) {
        if part.lists_type(first.class) {
            std::mem::swap(first, &mut part);
        }
        if first.lists_type(part.class) {
            first.keywords.extend(&part.keywords);
            let alike = first.members.iter_mut().filter(|member| member.class == part.class);
            for member in alike.take(if part.scope.is_recent() { 1 } else { usize::MAX }) {
                Rc::make_mut(member).keywords.extend(&part.keywords);
            }
            return;
        }
    }
    match parts.iter_mut().find(|other| other.class == part.class && !part.class.is_combination()) {
        Some(other) => {
            other.keywords.extend(part.keywords);
            other.is_integer |= part.is_integer;
        }
        None => parts.push(part),
    }
}
