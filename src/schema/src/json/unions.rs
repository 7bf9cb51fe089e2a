//! `anyOf` and `oneOf`: each branch of the writer needs a branch of the reader that accepts it.

use super::compare::{Claim, Goal, Pair, Policy, Question, Writer};
use super::node::{Kinds, Union};
use crate::Invalid;

impl<'a> Pair<'a, '_> {
    /// Returns, for each union of the writer, the claim that the reader accepts all its branches. One claim suffices.
    pub(crate) fn writer_unions(&mut self) -> Result<Vec<(&'a Union, Claim<'a>)>, Invalid> {
        let mut claims = Vec::new();
        for union in self.of_writer(|node| node.union.as_ref()) {
            let mut cases = Vec::new();
            for (branch, &id) in union.branches.iter().enumerate() {
                let is_in_one_of = self.goal.writer.is_in_one_of || union.keyword == "oneOf";
                let writer = Writer { branch, is_in_one_of, ..self.writer_with([id])? };
                cases.push(self.case(writer));
            }
            claims.push((union, Claim::All(cases)));
        }
        Ok(claims)
    }

    pub(crate) fn reader_union(&mut self, union: &'a Union) -> Result<Claim<'a>, Invalid> {
        let keyword = union.keyword;
        let may_overlap = keyword == "oneOf" && self.may_overlap(union)?;
        if may_overlap && self.goal.policy == Policy::Exact {
            return Ok(self.is_unchanged());
        }
        let mut alternatives = Vec::new();
        for (written, claim) in self.writer_unions()? {
            let count = union.branches.len();
            let written_count = written.branches.len();
            let was_any_of = written.keyword == "anyOf" && written_count > 1 && !self.goal.writer.is_in_one_of;
            alternatives.push(if may_overlap && was_any_of {
                let text = "the reader has `oneOf` for the writer's `anyOf`, and rejects what two branches accept";
                Claim::fails(self.reason("COMBINED_TYPE_CHANGED", "", text))
            } else if count < written_count {
                let text = format!("the reader's `{keyword}` has {count} of the writer's {written_count} branches");
                claim.or_else(self.reason("SUM_TYPE_NARROWED", "", text))
            } else {
                claim
            });
        }
        if alternatives.len() > 1 || (alternatives.len() == 1 && self.goal.policy == Policy::Exact) {
            // A branch of the reader may need all the writer's unions together, or an unchanged `oneOf` as a whole.
            alternatives.push(self.some_branch(union)?);
        }
        if !alternatives.is_empty() {
            return Ok(Claim::any(alternatives));
        }
        let writer = self.goal.writer.clone();
        if writer.kinds.each().count() > 1 {
            return Ok(Claim::All(
                writer.kinds.each().map(|kinds| self.case(Writer { kinds, ..writer.clone() })).collect(),
            ));
        }
        alternatives.push(self.some_branch(union)?);
        if let Some(values) = self.values.as_ref().filter(|values| values.len() > 1) {
            self.work.spend(values.len().saturating_mul(writer.steps()))?;
            let case = |(branch, &value)| self.case(Writer { value: Some(value), branch, ..writer.clone() });
            alternatives.push(Claim::All(values.iter().enumerate().map(case).collect()));
        }
        let text =
            format!("no branch of the reader's `{keyword}` accepts all that the writer allows as {}", writer.kinds);
        Ok(Claim::Within(Box::new(Claim::any(alternatives)), self.reason("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "", text)))
    }

    /// Claims that the same node of the reader accepts a subset of the writer's values.
    fn case(&self, writer: Writer<'a>) -> Claim<'a> {
        Claim::Goal(Goal { question: Question::AcceptsItself, writer, ..self.goal })
    }

    fn some_branch(&mut self, union: &'a Union) -> Result<Claim<'a>, Invalid> {
        let count = union.branches.len();
        let mut first = self.goal.writer.branch % count;
        // The first branch that is tried gives the reasons, so it should be of the writer's kind.
        for _ in 0..count {
            if self.kinds(self.readers, [union.branches[first]])?.meets(self.goal.writer.kinds) {
                break;
            }
            first = (first + 1) % count;
        }
        // Search outwards, because added or removed branches shift the matching one by only a few places.
        let places =
            (0..count).map(move |turn| if turn % 2 == 1 { first + turn.div_ceil(2) } else { first + count - turn / 2 });
        let goal = Goal { question: Question::Accepts, ..self.goal.clone() };
        Ok(Claim::any(
            places.map(move |place| Claim::Goal(Goal { reader: union.branches[place % count], ..goal.clone() })),
        ))
    }

    fn may_overlap(&mut self, union: &Union) -> Result<bool, Invalid> {
        let mut seen = Kinds::NONE;
        for &branch in &union.branches {
            let kinds = self.kinds(self.readers, [branch])?;
            if kinds.meets(seen) {
                return Ok(true);
            }
            seen = seen.or(kinds);
        }
        Ok(false)
    }
}
