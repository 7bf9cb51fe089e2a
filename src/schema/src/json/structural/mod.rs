//! The verdict of Confluent Schema Registry 8.3 on two JSON Schemas.
//!
//! Confluent compares the two structures keyword by keyword. So it rejects some harmless changes, accepts some harmful
//! ones, and fails with an internal error on a few. The suite `confluent-verdicts` checks the agreement.
//! `outline` groups the keywords, and `combinations`, `scalars`, `objects`, `arrays` and `rest` hold the rules.
//! `spellings` finds the schemas that Confluent cannot parse.
//!
//! - Harmless but rejected: `const` becomes `enum`, `"minLength":0` is added, or a list of types becomes a `oneOf`.
//! - Harmful but accepted: `required` gets a name that is not in `properties`, or `patternProperties`, `propertyNames`
//!   or `if` changes.
//! - Confluent's 500, which is a 409 here: the old schema has `"const":null`, a `multipleOf` below 1 changes, or
//!   `exclusiveMaximum` is lowered. It is not imitated for some combinations with `dependencies`, and can be missed
//!   between the branches of a very large union.

mod arrays;
mod combinations;
mod matching;
mod objects;
mod outline;
mod rest;
mod scalars;
pub(super) mod spellings;

use std::rc::Rc;

use ottla_java::pattern::Searches;

use self::outline::{Class, Outline, Outlines, Scope};
use super::Schema;
use super::compile::{self, Draft, Links};
use crate::json_text::Json;
use crate::memory::Memory;
use crate::{DIFFERENCES_MAX, Difference, Invalid, Work};

/// Bounds the stack. Each `$ref` on the way lets a comparison go deeper than a document.
const LEVELS_MAX: usize = 200;
/// The rule for a change that Confluent cannot judge.
const COMPARISON_FAILS: &str = "COMPARISON_FAILS";

type Side<'a> = Rc<Outline<'a>>;
type Flow = Result<(), Stop>;

/// Why a comparison ends early.
enum Stop {
    /// A trial has found a difference.
    Differs,
    /// Confluent would fail here, whatever the other differences are.
    Fails(Box<Difference>),
    Invalid(Invalid),
}

impl From<Invalid> for Stop {
    fn from(why: Invalid) -> Stop {
        Stop::Invalid(why)
    }
}

pub(super) fn differences(
    reader: &Schema,
    writer: &Schema,
    is_lenient: bool,
    work: &mut Work,
) -> Result<Vec<Difference>, Invalid> {
    let mut memory = Memory::default();
    let mut links = Links::new();
    for schema in [reader, writer] {
        work.spend(schema.text_bytes / 32)?;
        links.extend(compile::links(&schema.document, &schema.references, &mut memory)?);
    }
    let mut outlines = Outlines::new(links, memory);
    let mut root = |schema| outlines.of(schema, Scope::root(draft_of(schema)), work);
    let (read, written) = (root(&reader.document)?, root(&writer.document)?);
    let mut comparison = Comparison {
        outlines,
        searches: Searches::default(),
        work,
        is_lenient,
        is_exhaustive: false,
        open: Vec::new(),
        levels: 0,
        path: "#".to_owned(),
        trial: None,
        found: Vec::new(),
    };
    let mut flow = comparison.compare(&read, &written);
    let mut documents = [reader, writer].into_iter().flat_map(Schema::documents);
    if flow.is_ok() && comparison.found.is_empty() && documents.any(scalars::may_fail) {
        flow = comparison.search_for_failure(&read, &written);
    }
    match flow {
        Ok(()) | Err(Stop::Differs) => Ok(comparison.found),
        Err(Stop::Fails(difference)) => Ok(vec![*difference]),
        Err(Stop::Invalid(why)) => Err(why),
    }
}

/// Returns the draft by which Confluent reads a schema and its references.
pub(super) fn draft_of(root: &Json) -> Draft {
    let uri = outline::entries(Some(root)).and_then(|members| members.get("$schema")?.as_str());
    let is_unnumbered = uri.is_some_and(|uri| uri.trim_end_matches('#').ends_with("://json-schema.org/schema"));
    Draft::of(root).unwrap_or(if is_unnumbered { Draft::Four } else { Draft::Seven })
}

struct Comparison<'a, 'w> {
    outlines: Outlines<'a>,
    searches: Searches,
    work: &'w mut Work,
    is_lenient: bool,
    /// Whether every pair of branches is compared to its end, as Confluent does.
    is_exhaustive: bool,
    /// The writer's outlines that are being compared. Meeting one of them again ends a cycle.
    open: Vec<*const Outline<'a>>,
    levels: usize,
    path: String,
    /// During a trial, whether it has found no difference so far.
    trial: Option<bool>,
    found: Vec<Difference>,
}

impl<'a> Comparison<'a, '_> {
    /// Confluent also fails on a pair of branches that the verdict does not depend on. There are quadratically many,
    /// so the search gets an eighth of the remaining steps, and gives up when they are spent.
    fn search_for_failure(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let kept = self.work.0 / 8 * 7;
        self.work.0 -= kept;
        self.is_exhaustive = true;
        let flow = self.compare(reader, writer);
        self.work.0 += kept;
        if let Err(Stop::Fails(_)) = flow { flow } else { Ok(()) }
    }

    fn compare(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        self.work.spend(1 + self.open.len() / 32)?;
        if self.levels == LEVELS_MAX {
            return Err(Invalid(format!("its subschemas and references are nested more than {LEVELS_MAX} deep")).into());
        }
        let reader = self.outlines.follow(reader, self.work)?;
        let writer = self.outlines.follow(writer, self.work)?;
        self.levels += 1;
        let flow = if reader.class == writer.class || (reader.class.is_combination() && writer.class.is_combination()) {
            self.same_class(&reader, &writer)
        } else {
            self.other_class(&reader, &writer)
        };
        self.levels -= 1;
        flow
    }

    fn same_class(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        if self.open.contains(&Rc::as_ptr(writer)) {
            return Ok(());
        }
        self.open.push(Rc::as_ptr(writer));
        let flow = match writer.class {
            Class::String => self.strings(reader, writer),
            Class::Number => self.numbers(reader, writer),
            Class::Const => self.constants(reader, writer),
            Class::Enum => self.enumerations(reader, writer),
            Class::Array => self.arrays(reader, writer),
            Class::Object => self.objects(reader, writer),
            Class::Not => self.negations(reader, writer),
            Class::AllOf | Class::AnyOf | Class::OneOf => self.combinations(reader, writer),
            Class::Anything | Class::Nothing | Class::Null | Class::Boolean | Class::Condition | Class::Reference => {
                Ok(())
            }
        };
        self.open.pop();
        flow
    }

    fn other_class(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let is_bytes = |side: &Side<'a>| side.annotation("connect.type").and_then(Json::as_str) == Some("bytes");
        if self.matches_a_member(reader, writer)?
            || writer.class == Class::Nothing
            || reader.class == Class::Anything
            || (is_bytes(reader) && is_bytes(writer))
        {
            return Ok(());
        }
        self.reject("TYPE_CHANGED", "", || format!("the reader has {}, and the writer {}", kind(reader), kind(writer)))
    }

    /// Compares two subschemas at `step` from the current place.
    fn within(&mut self, step: &str, reader: &Side<'a>, writer: &Side<'a>) -> Flow {
        let length = self.path.len();
        self.path.push_str(step);
        let flow = self.compare(reader, writer);
        self.path.truncate(length);
        flow
    }

    /// Returns whether two subschemas are compatible, without reporting their differences.
    fn try_pair(&mut self, reader: &Side<'a>, writer: &Side<'a>) -> Result<bool, Stop> {
        let outer = self.trial.replace(true);
        let flow = self.compare(reader, writer);
        let is_compatible = std::mem::replace(&mut self.trial, outer) == Some(true);
        match flow {
            Ok(()) | Err(Stop::Differs) => Ok(is_compatible),
            Err(stop) => Err(stop),
        }
    }

    fn child(&mut self, parent: &Outline<'a>, json: &'a Json) -> Result<Side<'a>, Stop> {
        Ok(self.outlines.of(json, parent.scope, self.work)?)
    }

    fn reject(&mut self, rule: &'static str, step: &str, text: impl FnOnce() -> String) -> Flow {
        if let Some(is_compatible) = &mut self.trial {
            *is_compatible = false;
            return if self.is_exhaustive { Ok(()) } else { Err(Stop::Differs) };
        }
        if self.found.len() < DIFFERENCES_MAX {
            self.found.push(self.difference(rule, step, &text()));
        }
        Ok(())
    }

    /// Rejects a change that the policy LENIENT allows.
    fn reject_unless_lenient(&mut self, rule: &'static str, step: &str, text: impl FnOnce() -> String) -> Flow {
        if self.is_lenient { Ok(()) } else { self.reject(rule, step, text) }
    }

    fn fail(&self, step: &str, cause: &str) -> Flow {
        let text = format!("Confluent's registry fails with status 500 {cause}");
        Err(Stop::Fails(Box::new(self.difference(COMPARISON_FAILS, step, &text))))
    }

    fn difference(&self, rule: &'static str, step: &str, text: &str) -> Difference {
        let path = format!("{}{step}", self.path);
        Difference { rule, text: format!("at {path}, {text}"), path }
    }
}

/// Names an outline's class for a message.
fn kind(outline: &Outline<'_>) -> String {
    let name = match outline.class {
        Class::AllOf if outline.is_implicit => {
            let parts = Vec::from_iter(outline.members.iter().map(|part| kind(part)));
            return format!("an implicit `allOf` ({})", parts.join(", "));
        }
        Class::AnyOf if outline.is_implicit => "a list of types",
        Class::Number if outline.is_integer => "an integer",
        Class::Anything => "a schema for any value",
        Class::Nothing => "the schema `false`",
        Class::Null => "null",
        Class::Boolean => "a boolean",
        Class::String => "a string",
        Class::Number => "a number",
        Class::Array => "an array",
        Class::Object => "an object",
        Class::Const => "a `const`",
        Class::Enum => "an `enum`",
        Class::Not => "a `not`",
        Class::Condition => "an `if`",
        Class::Reference => "a `$ref`",
        Class::AllOf => "an `allOf`",
        Class::AnyOf => "an `anyOf`",
        Class::OneOf => "a `oneOf`",
    };
    name.to_owned()
}
