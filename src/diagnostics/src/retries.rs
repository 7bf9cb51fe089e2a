//! Failures that matter only until the client succeeds, such as the error of a topic's auto-creation.
//!
//! Healthy clients get these too, and they would look like the cause of a test's failure. A client is known by its id,
//! because it often retries on another connection.

use std::collections::VecDeque;

/// A full list forgets its oldest failure, which then stays in the report.
const FAILURES_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Topic,
    Group,
    TransactionalId,
    Subject,
}

/// A request that has failed or succeeded. The caller bounds the lengths of its parts.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    pub client_id: &'a str,
    pub api: &'static str,
    pub names: &'a [(Kind, &'a str)],
    /// Whether the request has more names than are listed.
    pub has_more: bool,
}

/// The failures that wait for a success. `T` is the caller's record of one.
#[derive(Debug)]
pub struct Retries<T>(VecDeque<Waiting<T>>);

#[derive(Debug)]
struct Waiting<T> {
    failure: T,
    client_id: String,
    api: &'static str,
    /// The names with which the client has not succeeded yet.
    names: Vec<(Kind, String)>,
}

impl<T> Default for Retries<T> {
    fn default() -> Self {
        Retries(VecDeque::new())
    }
}

impl<T: PartialEq> Retries<T> {
    pub fn on_failure(&mut self, Attempt { client_id, api, names, .. }: Attempt<'_>, failure: T) {
        self.0.retain(|it| it.failure != failure);
        if self.0.len() == FAILURES_MAX {
            self.0.pop_front();
        }
        // The topics of a commit or a transaction can change between attempts, and do not cause these errors.
        let has_owner = names.iter().any(|(kind, _)| *kind != Kind::Topic);
        let names = names.iter().filter(|(kind, _)| !has_owner || *kind != Kind::Topic);
        let names = names.map(|(kind, name)| (*kind, (*name).to_owned())).collect();
        self.0.push_back(Waiting { failure, client_id: client_id.to_owned(), api, names });
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the failures that this success has resolved.
    pub fn on_success(&mut self, Attempt { client_id, api, names, has_more }: Attempt<'_>) -> Vec<T> {
        let mut resolved = Vec::new();
        for at in (0..self.0.len()).rev() {
            let waiting = &mut self.0[at];
            if waiting.client_id == client_id && continues(waiting.api, api) {
                // An unlisted topic counts as a success, because a wrong cause misleads more than a missing one.
                waiting
                    .names
                    .retain(|(kind, name)| !(names.contains(&(*kind, name)) || has_more && *kind == Kind::Topic));
                if waiting.names.is_empty() {
                    resolved.extend(self.0.remove(at).map(|it| it.failure));
                }
            }
        }
        resolved
    }
}

/// Whether success with `api` shows that the client has got past a failure. Other requests, such as a deletion in the
/// cleanup of a failed test, show nothing.
fn continues(failed_api: &str, api: &str) -> bool {
    // A client can also learn of a topic from another node, or from a response in which another topic has failed.
    api == failed_api || failed_api == "Metadata" && matches!(api, "Produce" | "Fetch" | "ListOffsets")
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: (Kind, &str) = (Kind::Topic, "a");
    const B: (Kind, &str) = (Kind::Topic, "b");

    fn attempt<'a>(api: &'static str, names: &'a [(Kind, &'a str)]) -> Attempt<'a> {
        Attempt { client_id: "app", api, names, has_more: false }
    }

    #[test]
    fn a_failure_is_resolved_when_its_client_has_used_all_its_topics() {
        let mut retries = Retries::default();
        (0..2).for_each(|_| retries.on_failure(attempt("Metadata", &[A, B]), 1));
        assert!(retries.on_success(Attempt { client_id: "other", ..attempt("Metadata", &[A, B]) }).is_empty());
        assert!(retries.on_success(attempt("DeleteTopics", &[A, B])).is_empty());
        assert!(retries.on_success(attempt("Metadata", &[A, (Kind::Group, "b")])).is_empty());
        assert_eq!(retries.on_success(attempt("Produce", &[B])), [1]);
        assert!(retries.on_success(attempt("Metadata", &[A, B])).is_empty());
    }

    #[test]
    fn a_success_with_unlisted_topics_resolves_a_failure() {
        let mut retries = Retries::default();
        retries.on_failure(attempt("Metadata", &[B]), 1);
        assert_eq!(retries.on_success(Attempt { has_more: true, ..attempt("Metadata", &[A]) }), [1]);
        assert!(retries.is_empty());
    }

    #[test]
    fn other_failures_need_the_same_request_for_the_same_owner() {
        let [own, other] = ["x", "y"].map(|id| (Kind::TransactionalId, id));
        let mut retries = Retries::default();
        retries.on_failure(attempt("AddPartitionsToTxn", &[own, A]), 1);
        retries.on_failure(attempt("InitProducerId", &[]), 2);
        assert!(retries.on_success(attempt("EndTxn", &[own])).is_empty());
        assert!(retries.on_success(attempt("AddPartitionsToTxn", &[other, A])).is_empty());
        assert_eq!(retries.on_success(attempt("AddPartitionsToTxn", &[own, B])), [1]);
        assert_eq!(retries.on_success(attempt("InitProducerId", &[])), [2]);
    }

    #[test]
    fn the_list_is_bounded() {
        let mut retries = Retries::default();
        (0..2 * FAILURES_MAX).for_each(|number| retries.on_failure(attempt("Metadata", &[A]), number));
        assert_eq!(retries.on_success(attempt("Metadata", &[A])).len(), FAILURES_MAX);
    }
}
