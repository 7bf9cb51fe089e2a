//! Decides claims that rest on each other, also in circles. It knows nothing of schemas.
//!
//! A goal holds until something that it rests on fails, which is right for recursive schemas because documents are
//! finite. Each goal is looked at once, and from a queue: recursion takes no stack. An alternative is only tried when
//! the one before it has failed.

use std::collections::HashMap;
use std::hash::Hash;

use crate::{Invalid, Work};

/// What a claim costs that is kept. It bounds the memory of a comparison.
pub(super) const CLAIM_STEPS: usize = 8;

pub(super) enum Claim<'a, Goal, Reason> {
    Goal(Goal),
    All(Vec<Self>),
    /// If all fail, the first one says why.
    Any(Box<dyn Iterator<Item = Self> + 'a>),
    /// If it fails, the reason stands in place of its own.
    Else(Box<Self>, Reason),
    /// If it fails, the reason stands before its own.
    Within(Box<Self>, Reason),
}

impl<'a, Goal: 'a, Reason: 'a> Claim<'a, Goal, Reason> {
    pub fn holds() -> Self {
        Claim::All(Vec::new())
    }

    pub fn fails(reason: Reason) -> Self {
        Claim::any([]).or_else(reason)
    }

    pub fn any(claims: impl IntoIterator<Item = Self, IntoIter: 'a>) -> Self {
        Claim::Any(Box::new(claims.into_iter()))
    }

    pub fn or_else(self, reason: Reason) -> Self {
        Claim::Else(Box::new(self), reason)
    }
}

struct Vertex<'a, Goal, Reason> {
    has_failed: bool,
    reason: Option<Reason>,
    hides_reasons: bool,
    alternatives: Option<Box<dyn Iterator<Item = Claim<'a, Goal, Reason>> + 'a>>,
    rests_on: Vec<usize>,
    supports: Vec<usize>,
}

struct Proof<'a, Goal, Reason> {
    vertices: Vec<Vertex<'a, Goal, Reason>>,
    goals: HashMap<Goal, usize>,
    unopened: Vec<(usize, Goal)>,
    /// A vertex for each time that something has failed which it rests on.
    shaken: Vec<usize>,
}

/// `None` if the goal holds; otherwise the first `reasons_max` different reasons. `open` says what a goal rests on.
pub(super) fn refute<'a, Goal: Clone + Eq + Hash, Reason: PartialEq>(
    goal: Goal,
    reasons_max: usize,
    work: &mut Work,
    mut open: impl FnMut(&Goal, &mut Work) -> Result<Claim<'a, Goal, Reason>, Invalid>,
) -> Result<Option<Vec<Reason>>, Invalid> {
    let mut proof = Proof { vertices: Vec::new(), goals: HashMap::new(), unopened: Vec::new(), shaken: Vec::new() };
    let root = proof.vertex();
    proof.rest(root, Claim::Goal(goal), work)?;
    loop {
        let outcome = if let Some(id) = proof.shaken.pop() {
            proof.shake(id, work)
        } else if let Some((id, goal)) = proof.unopened.pop() {
            open(&goal, work).and_then(|claim| proof.rest(id, claim, work))
        } else {
            break;
        };
        match outcome {
            // The verdict stands, and the work only went into further reasons.
            Err(_) if proof.vertices[root].has_failed => break,
            outcome => outcome?,
        }
    }
    Ok(proof.vertices[root].has_failed.then(|| proof.reasons(root, reasons_max)))
}

impl<'a, Goal: Clone + Eq + Hash, Reason: PartialEq> Proof<'a, Goal, Reason> {
    /// Lets a vertex rest on a claim. It recurses as deep as claims are written in the code.
    fn rest(&mut self, upper: usize, claim: Claim<'a, Goal, Reason>, work: &mut Work) -> Result<(), Invalid> {
        let hides_reasons = matches!(claim, Claim::Else(..));
        let id = match claim {
            Claim::All(claims) if self.vertices[upper].alternatives.is_none() => {
                return claims.into_iter().try_for_each(|claim| self.rest(upper, claim, work));
            }
            Claim::All(_) => {
                let id = self.vertex();
                self.rest(id, claim, work)?;
                id
            }
            Claim::Goal(goal) => self.goals.get(&goal).copied().unwrap_or_else(|| {
                let id = self.vertex();
                self.goals.insert(goal.clone(), id);
                self.unopened.push((id, goal));
                id
            }),
            Claim::Any(alternatives) => {
                let id = self.vertex();
                self.vertices[id].alternatives = Some(alternatives);
                self.shaken.push(id);
                id
            }
            Claim::Else(claim, reason) | Claim::Within(claim, reason) => {
                let id = self.vertex();
                self.vertices[id].reason = Some(reason);
                self.vertices[id].hides_reasons = hides_reasons;
                self.rest(id, *claim, work)?;
                id
            }
        };
        self.vertices[upper].rests_on.push(id);
        if self.vertices[id].has_failed {
            self.shaken.push(upper);
        } else {
            self.vertices[id].supports.push(upper);
        }
        work.spend(CLAIM_STEPS)
    }

    fn shake(&mut self, id: usize, work: &mut Work) -> Result<(), Invalid> {
        let vertex = &mut self.vertices[id];
        if let Some(next) = vertex.alternatives.as_mut().and_then(Iterator::next) {
            return self.rest(id, next, work);
        }
        vertex.has_failed = true;
        self.shaken.append(&mut vertex.supports);
        Ok(())
    }

    fn vertex(&mut self) -> usize {
        let (rests_on, supports) = (Vec::new(), Vec::new());
        self.vertices.push(Vertex {
            has_failed: false,
            reason: None,
            hides_reasons: false,
            alternatives: None,
            rests_on,
            supports,
        });
        self.vertices.len() - 1
    }

    fn reasons(mut self, root: usize, reasons_max: usize) -> Vec<Reason> {
        let (mut open, mut reasons) = (vec![root], Vec::new());
        while let Some(id) = open.pop().filter(|_| reasons.len() < reasons_max) {
            let vertex = &mut self.vertices[id];
            if !std::mem::take(&mut vertex.has_failed) {
                continue;
            }
            reasons.extend(vertex.reason.take().filter(|reason| !reasons.contains(reason)));
            if !vertex.hides_reasons {
                let telling = if vertex.alternatives.is_some() { 1 } else { usize::MAX };
                open.extend(vertex.rests_on.iter().take(telling).rev());
            }
        }
        reasons
    }
}
