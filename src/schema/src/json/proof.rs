//! Decides claims that depend on each other, also in cycles. This module knows nothing of schemas.
//!
//! A goal holds until one of its dependencies fails, which is right for recursive schemas because documents are finite.
//! Each goal is expanded once, from a queue, so recursion takes no stack. An alternative is only tried when the one
//! before it has failed.

use std::collections::HashMap;
use std::hash::Hash;

use crate::memory::Memory;
use crate::{Invalid, Work};

/// The cost of a stored claim, which bounds the memory of a comparison.
pub(super) const CLAIM_STEPS: usize = 8;
/// The memory of a vertex with its goal and its reason. A step may also add a subschema to a goal.
const VERTEX_BYTES: usize = 256;
const STEP_BYTES: usize = 4;

pub(super) enum Claim<'a, Goal, Reason> {
    Goal(Goal),
    All(Vec<Self>),
    /// Holds if one alternative holds. If all fail, the first one gives the reasons.
    Any(Box<dyn Iterator<Item = Self> + 'a>),
    /// If the inner claim fails, this reason replaces its reasons.
    Else(Box<Self>, Reason),
    /// If the inner claim fails, this reason precedes its reasons.
    Within(Box<Self>, Reason),
}

impl<'a, Goal: 'a, Reason: 'a> Claim<'a, Goal, Reason> {
    pub(super) fn holds() -> Self {
        Claim::All(Vec::new())
    }

    pub(crate) fn fails(reason: Reason) -> Self {
        Claim::any([]).or_else(reason)
    }

    pub(super) fn any(claims: impl IntoIterator<Item = Self, IntoIter: 'a>) -> Self {
        Claim::Any(Box::new(claims.into_iter()))
    }

    pub(super) fn or_else(self, reason: Reason) -> Self {
        Claim::Else(Box::new(self), reason)
    }
}

struct Vertex<'a, Goal, Reason> {
    has_failed: bool,
    reason: Option<Reason>,
    hides_reasons: bool,
    alternatives: Option<Box<dyn Iterator<Item = Claim<'a, Goal, Reason>> + 'a>>,
    dependencies: Vec<usize>,
    dependents: Vec<usize>,
}

struct Proof<'a, Goal, Reason> {
    vertices: Vec<Vertex<'a, Goal, Reason>>,
    goals: HashMap<Goal, usize>,
    unopened: Vec<(usize, Goal)>,
    /// A vertex is added here each time one of its dependencies fails.
    to_recheck: Vec<usize>,
}

/// Returns `None` if the goal holds, or else the first `reasons_max` distinct reasons. `open` expands a goal.
pub(super) fn refute<'a, Goal: Clone + Eq + Hash, Reason: PartialEq>(
    goal: Goal,
    reasons_max: usize,
    work: &mut Work,
    mut open: impl FnMut(&Goal, &mut Work) -> Result<Claim<'a, Goal, Reason>, Invalid>,
) -> Result<Option<Vec<Reason>>, Invalid> {
    let mut proof = Proof { vertices: Vec::new(), goals: HashMap::new(), unopened: Vec::new(), to_recheck: Vec::new() };
    let root = proof.vertex();
    proof.depend(root, Claim::Goal(goal), work)?;
    let mut memory = Memory::default();
    loop {
        memory.add_buffer(proof.vertices.len() * VERTEX_BYTES + work.spent() as usize * STEP_BYTES)?;
        let outcome = if let Some(id) = proof.to_recheck.pop() {
            proof.recheck(id, work)
        } else if let Some((id, goal)) = proof.unopened.pop() {
            open(&goal, work).and_then(|claim| proof.depend(id, claim, work))
        } else {
            break;
        };
        match outcome {
            // The verdict is known, and the budget ran out only in the search for more reasons.
            Err(_) if proof.vertices[root].has_failed => break,
            outcome => outcome?,
        }
    }
    Ok(proof.vertices[root].has_failed.then(|| proof.reasons(root, reasons_max)))
}

impl<'a, Goal: Clone + Eq + Hash, Reason: PartialEq> Proof<'a, Goal, Reason> {
    /// Makes `upper` depend on a claim. The recursion is only as deep as claims are nested in the code.
    fn depend(&mut self, upper: usize, claim: Claim<'a, Goal, Reason>, work: &mut Work) -> Result<(), Invalid> {
        let hides_reasons = matches!(claim, Claim::Else(..));
        let id = match claim {
            Claim::All(claims) if self.vertices[upper].alternatives.is_none() => {
                return claims.into_iter().try_for_each(|claim| self.depend(upper, claim, work));
            }
            Claim::All(_) => {
                let id = self.vertex();
                self.depend(id, claim, work)?;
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
                self.to_recheck.push(id);
                id
            }
            Claim::Else(claim, reason) | Claim::Within(claim, reason) => {
                let id = self.vertex();
                self.vertices[id].reason = Some(reason);
                self.vertices[id].hides_reasons = hides_reasons;
                self.depend(id, *claim, work)?;
                id
            }
        };
        self.vertices[upper].dependencies.push(id);
        if self.vertices[id].has_failed {
            self.to_recheck.push(upper);
        } else {
            self.vertices[id].dependents.push(upper);
        }
        work.spend(CLAIM_STEPS)
    }

    fn recheck(&mut self, id: usize, work: &mut Work) -> Result<(), Invalid> {
        let vertex = &mut self.vertices[id];
        if let Some(next) = vertex.alternatives.as_mut().and_then(Iterator::next) {
            return self.depend(id, next, work);
        }
        vertex.has_failed = true;
        self.to_recheck.append(&mut vertex.dependents);
        Ok(())
    }

    fn vertex(&mut self) -> usize {
        self.vertices.push(Vertex {
            has_failed: false,
            reason: None,
            hides_reasons: false,
            alternatives: None,
            dependencies: Vec::new(),
            dependents: Vec::new(),
        });
        self.vertices.len() - 1
    }

    fn reasons(mut self, root: usize, reasons_max: usize) -> Vec<Reason> {
        let mut open = vec![root];
        let mut reasons = Vec::new();
        while let Some(id) = open.pop().filter(|_| reasons.len() < reasons_max) {
            let vertex = &mut self.vertices[id];
            if !std::mem::take(&mut vertex.has_failed) {
                continue;
            }
            reasons.extend(vertex.reason.take().filter(|reason| !reasons.contains(reason)));
            if !vertex.hides_reasons {
                let telling = if vertex.alternatives.is_some() { 1 } else { usize::MAX };
                open.extend(vertex.dependencies.iter().take(telling).rev());
            }
        }
        reasons
    }
}
