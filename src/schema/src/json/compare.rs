//! JSON Schema compatibility: whether a reader accepts every value that a writer does. This module defines the goals
//! that `proof` decides, and `scalars`, `objects`, `arrays` and `unions` hold the rules.
//!
//! The reader is checked one node at a time. The writer is a set of nodes that all apply, so ignoring one of them can
//! only turn "compatible" into "incompatible".

use std::rc::Rc;

use super::node::{ANYTHING, Constant, Counts, Graph, Id, Kinds, NOTHING, Node, ROOT, steps};
use super::pattern::Patterns;
use super::proof;
use crate::{DIFFERENCES_MAX, Difference, Invalid, Work};

/// The rule for a keyword that Confluent has no rule for, or whose change cannot be judged.
pub(super) const KEYWORD_CHANGED: &str = "KEYWORD_CHANGED";

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Policy {
    Lenient,
    Strict,
    /// Strict without Confluent's exceptions, which would work the wrong way round under `not`.
    Exact,
}

pub(super) type Claim<'a> = proof::Claim<'a, Goal<'a>, Reason>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Goal<'a> {
    pub question: Question,
    pub reader: Id,
    pub writer: Writer<'a>,
    pub policy: Policy,
    /// Whether reader and writer have swapped roles. Under `not`, the writer must accept what the reader accepts.
    pub is_swapped: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Question {
    /// Does the reader, with its parts, accept every value that the writer does?
    Accepts,
    /// Does the reader accept them if its parts are ignored?
    AcceptsItself,
    /// Is the reader equal to this node of the writer, except for annotations?
    IsSame(Id),
}

/// The values that all these nodes accept and that are of these kinds.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Writer<'a> {
    /// The nodes that all apply, as returned by `Graph::flatten`.
    pub nodes: Rc<[Id]>,
    pub kinds: Kinds,
    /// Narrows the set to this one value.
    pub value: Option<&'a Constant>,
    /// The index of this branch in the writer's union. The reader's branch at that index is tried first.
    pub branch: usize,
    pub is_in_one_of: bool,
}

impl Writer<'_> {
    fn of(nodes: Vec<Id>) -> Self {
        Writer { nodes: nodes.into(), kinds: Kinds::ALL, value: None, branch: 0, is_in_one_of: false }
    }

    /// Returns the cost of looking up a goal with this writer.
    pub(super) fn steps(&self) -> usize {
        self.nodes.len() + self.value.map_or(0, Constant::steps)
    }
}

#[derive(PartialEq)]
pub(super) struct Reason {
    rule: &'static str,
    /// The reader's node. `pointer` is relative to it.
    node: Id,
    pointer: String,
    text: String,
}

pub(super) fn differences(
    reader: &Graph,
    writer: &Graph,
    policy: Policy,
    work: &mut Work,
) -> Result<Vec<Difference>, Invalid> {
    let whole = Writer::of(writer.flatten([ROOT], work)?);
    let goal = Goal { question: Question::Accepts, reader: ROOT, writer: whole, policy, is_swapped: false };
    let mut patterns = Patterns::default();
    let reasons = proof::refute(goal, DIFFERENCES_MAX, work, |goal, work| {
        let (readers, writers) = if goal.is_swapped { (writer, reader) } else { (reader, writer) };
        let reader = &readers.nodes[goal.reader];
        let writer = goal.writer.nodes.iter().map(|&id| &writers.nodes[id]).collect();
        let goal = goal.clone();
        let patterns = &mut patterns;
        Pair { readers, writers, reader, writer, values: None, goal, claims: Vec::new(), patterns, work }.open()
    })?;
    let Some(mut reasons) = reasons else { return Ok(Vec::new()) };
    if reasons.is_empty() {
        let text = "the reader does not accept all that the writer does".to_owned();
        reasons.push(Reason { rule: KEYWORD_CHANGED, node: ROOT, pointer: String::new(), text });
    }
    let described = |Reason { rule, node, pointer, text }| {
        let path = reader.path(node) + &pointer;
        Difference { rule, text: format!("at {path}, {text}"), path }
    };
    Ok(reasons.into_iter().map(described).collect())
}

/// The state for expanding one goal into claims.
pub(super) struct Pair<'a, 'b> {
    pub readers: &'a Graph,
    pub writers: &'a Graph,
    pub reader: &'a Node,
    pub writer: Vec<&'a Node>,
    /// The values that the writer allows, if it enumerates them.
    pub values: Option<Vec<&'a Constant>>,
    pub goal: Goal<'a>,
    /// The claims that the goal depends on.
    pub claims: Vec<Claim<'a>>,
    pub patterns: &'b mut Patterns<'a>,
    pub work: &'b mut Work,
}

impl<'a> Pair<'a, '_> {
    fn open(mut self) -> Result<Claim<'a>, Invalid> {
        self.work.spend(self.goal.writer.steps())?;
        match self.goal.question {
            Question::IsSame(other) => return self.sameness(other),
            Question::AcceptsItself => {}
            Question::Accepts => {
                let parts = self.readers.flatten([self.goal.reader], self.work)?;
                if parts != [self.goal.reader] {
                    self.work.spend(parts.len().saturating_mul(self.goal.writer.steps()) / 4)?;
                    let part =
                        |reader| Claim::Goal(Goal { question: Question::AcceptsItself, reader, ..self.goal.clone() });
                    return Ok(Claim::All(parts.into_iter().map(part).collect()));
                }
            }
        }
        self.narrow_writer()?;
        if self.goal.writer.kinds == Kinds::NONE {
            return Ok(Claim::holds());
        }
        if let Some(union) = &self.reader.union {
            return self.reader_union(union);
        }
        if self.writer.iter().any(|node| node.union.is_some()) {
            return Ok(Claim::any(self.writer_unions()?.into_iter().map(|(_, claim)| claim)));
        }
        self.scalars()?;
        let kinds = self.goal.writer.kinds.and(self.reader.limits.kinds);
        if kinds.meets(Kinds::OBJECT) {
            self.objects()?;
        }
        if kinds.meets(Kinds::ARRAY) {
            self.arrays()?;
        }
        self.negation()?;
        self.condition()?;
        Ok(Claim::All(self.claims))
    }

    /// Finds the kinds and the values that the writer's nodes have in common.
    fn narrow_writer(&mut self) -> Result<(), Invalid> {
        let kinds = self.writer.iter().fold(self.goal.writer.kinds, |kinds, node| kinds.and(node.limits.kinds));
        let lists: Vec<_> = self.writer.iter().filter_map(|node| node.limits.values.as_ref()).collect();
        self.values = self.goal.writer.value.map(|value| vec![value]).or_else(|| Some(lists.first()?.iter().collect()));
        self.goal.writer.kinds = kinds;
        if let Some(values) = &mut self.values {
            self.work.spend(values.iter().map(|value| value.steps()).sum::<usize>().saturating_mul(1 + lists.len()))?;
            values.retain(|value| value.kind().meets(kinds) && lists.iter().all(|list| list.contains(value)));
            self.goal.writer.kinds = values.iter().fold(Kinds::NONE, |kinds, value| kinds.or(value.kind()));
        }
        Ok(())
    }

    fn sameness(&mut self, other: Id) -> Result<Claim<'a>, Invalid> {
        let other = &self.writers.nodes[other];
        let limits = &self.reader.limits;
        let read = self.reader.links();
        let others = other.links();
        let dependent = limits.dependent_required.iter().flat_map(|(name, needed)| needed.iter().chain([name]));
        let texts = limits.required.iter().chain(dependent).chain(&limits.pattern).map(|text| steps(text));
        let values = limits.values.iter().flatten().map(Constant::steps);
        self.work
            .spend(others.len() + texts.chain(values).chain(read.iter().map(|link| steps(link.1))).sum::<usize>())?;
        if *limits != other.limits
            || !read.iter().map(|link| (link.0, link.1)).eq(others.iter().map(|link| (link.0, link.1)))
        {
            return Ok(Claim::any([]));
        }
        Ok(Claim::All(read.iter().zip(&others).map(|(read, other)| self.is_same(read.2, other.2)).collect()))
    }

    fn negation(&mut self) -> Result<(), Invalid> {
        let Some(rejected) = self.reader.not else { return Ok(()) };
        let nodes = self.readers.flatten([rejected], self.work)?.into();
        let writer = Writer { nodes, ..self.goal.writer };
        // `NOTHING` covers the case in which the reader's `not` excludes none of the writer's values.
        let written: Vec<Id> = self.writer.iter().filter_map(|node| node.not).chain([NOTHING]).collect();
        let (rule, text) = match written.len() {
            1 => (KEYWORD_CHANGED, "the reader has a `not`, and the writer has none"),
            _ => ("NOT_TYPE_EXTENDED", "the reader's `not` may reject more than the writer's"),
        };
        let swapped = Goal {
            question: Question::Accepts,
            reader: NOTHING,
            writer,
            policy: Policy::Exact,
            is_swapped: !self.goal.is_swapped,
        };
        let claim = Claim::any(written.into_iter().map(move |reader| Claim::Goal(Goal { reader, ..swapped.clone() })));
        self.claims.push(claim.or_else(self.reason(rule, "/not", text)));
        Ok(())
    }

    fn condition(&mut self) -> Result<(), Invalid> {
        let Some([test, then, otherwise]) = self.reader.condition else { return Ok(()) };
        let mut alternatives = Vec::new();
        for [written_test, written_then, written_otherwise] in self.of_writer(|node| node.condition) {
            let outcomes = [
                self.accepts_here(then, [written_test, written_then])?,
                self.accepts_here(otherwise, [written_otherwise])?,
            ];
            alternatives.push(Claim::All([self.is_same(test, written_test)].into_iter().chain(outcomes).collect()));
        }
        alternatives.push(Claim::All(vec![self.accepts_here(then, [])?, self.accepts_here(otherwise, [])?]));
        let text = "the reader's `if`, `then` and `else` may reject what the writer allows";
        self.claims.push(Claim::any(alternatives).or_else(self.reason(KEYWORD_CHANGED, "/if", text)));
        Ok(())
    }

    /// Compares `unevaluatedProperties` or `unevaluatedItems`, whose meaning depends on all surrounding keywords.
    pub(crate) fn unevaluated(&mut self, keyword: &str, schema: Option<Id>) -> Result<(), Invalid> {
        let Some(schema) = schema else { return Ok(()) };
        let text = format!("the reader has `{keyword}`, and the writer's schema is not the same");
        let alternatives = [self.accepts(schema, [ANYTHING])?, self.is_unchanged()];
        self.claims.push(Claim::any(alternatives).or_else(self.reason(KEYWORD_CHANGED, format!("/{keyword}"), text)));
        Ok(())
    }

    /// Compares `min…` and `max…`, where `keyword` is the rest of their names. `rules` are for an added minimum, an
    /// increased minimum, an added maximum and a decreased maximum.
    pub(super) fn counts(&mut self, (keyword, rules): (&str, [&'static str; 4]), reader: Counts, writer: Counts) {
        if reader.min > writer.min {
            let text = format!("the reader's `min{keyword}` is {}, and the writer allows {}", reader.min, writer.min);
            self.reject(rules[usize::from(writer.min > 0)], format!("/min{keyword}"), text);
        }
        if let Some(max) = reader.max.filter(|&max| writer.max.is_none_or(|written| written > max)) {
            let written = writer.max.map_or("has none".to_owned(), |written| format!("allows {written}"));
            let text = format!("the reader's `max{keyword}` is {max}, and the writer {written}");
            self.reject(rules[2 + usize::from(writer.max.is_some())], format!("/max{keyword}"), text);
        }
    }

    pub(crate) fn writer_counts(&self, counts: impl Fn(&Node) -> Counts) -> Counts {
        self.writer.iter().fold(Counts::default(), |all, node| all.and(counts(node)))
    }

    pub(crate) fn of_writer<T>(&self, keyword: impl Fn(&'a Node) -> Option<T>) -> Vec<T> {
        self.writer.iter().copied().filter_map(keyword).collect()
    }

    /// Claims, for a property or an item, that the reader's node accepts what these nodes of the writer all accept.
    pub(super) fn accepts(&mut self, reader: Id, writer: impl IntoIterator<Item = Id>) -> Result<Claim<'a>, Invalid> {
        Ok(Claim::Goal(self.inner_goal(reader, writer)?))
    }

    pub(crate) fn inner_goal(&mut self, reader: Id, writer: impl IntoIterator<Item = Id>) -> Result<Goal<'a>, Invalid> {
        // Charge now, because one goal can depend on very many others.
        self.work.spend(proof::CLAIM_STEPS)?;
        let writer = Writer::of(self.writers.flatten(writer, self.work)?);
        Ok(Goal { question: Question::Accepts, reader, writer, ..self.goal })
    }

    /// Claims that the reader's node accepts the current value, given that the writer's nodes in `more` also apply.
    pub(crate) fn accepts_here(
        &mut self,
        reader: Id,
        more: impl IntoIterator<Item = Id>,
    ) -> Result<Claim<'a>, Invalid> {
        Ok(Claim::Goal(self.goal_here(reader, more)?))
    }

    pub(crate) fn goal_here(&mut self, reader: Id, more: impl IntoIterator<Item = Id>) -> Result<Goal<'a>, Invalid> {
        let writer = self.writer_with(more)?;
        Ok(Goal { question: Question::Accepts, reader, writer, ..self.goal })
    }

    /// Returns the writer with `more` nodes and without its unions, whose product would grow exponentially.
    pub(crate) fn writer_with(&mut self, more: impl IntoIterator<Item = Id>) -> Result<Writer<'a>, Invalid> {
        self.work.spend(self.goal.writer.steps())?;
        let mut nodes = self.writers.flatten(more, self.work)?;
        nodes.extend(self.goal.writer.nodes.iter().filter(|&&id| self.writers.nodes[id].union.is_none()));
        nodes.sort_unstable();
        nodes.dedup();
        Ok(Writer { nodes: nodes.into(), ..self.goal.writer })
    }

    pub(super) fn is_same(&self, reader: Id, writer: Id) -> Claim<'a> {
        let unused = Writer::of(Vec::new());
        Claim::Goal(Goal { question: Question::IsSame(writer), reader, writer: unused, ..self.goal })
    }

    /// Claims that the reader's node equals one of the writer's.
    pub(super) fn is_unchanged(&self) -> Claim<'a> {
        Claim::any(self.goal.writer.nodes.iter().map(|&id| self.is_same(self.goal.reader, id)).collect::<Vec<_>>())
    }

    /// Returns the kinds that these nodes may accept together, without looking into unions.
    pub(super) fn kinds(&mut self, graph: &Graph, ids: impl IntoIterator<Item = Id>) -> Result<Kinds, Invalid> {
        let parts = graph.with_parts(ids, self.work)?;
        Ok(parts.into_iter().fold(Kinds::ALL, |kinds, id| kinds.and(graph.nodes[id].limits.kinds)))
    }

    pub(super) fn reject(&mut self, rule: &'static str, pointer: impl Into<String>, text: impl Into<String>) {
        self.claims.push(Claim::fails(self.reason(rule, pointer, text)));
    }

    pub(super) fn reason(&self, rule: &'static str, pointer: impl Into<String>, text: impl Into<String>) -> Reason {
        Reason { rule, node: self.goal.reader, pointer: pointer.into(), text: text.into() }
    }
}
