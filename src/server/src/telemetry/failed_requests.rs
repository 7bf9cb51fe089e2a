//! The requests that have failed, as a failed test shows them: in `GET /control/requests`, and as lines of the logger
//! [`LOGGER`], which `ottla run` reads.

use super::loggers;
use super::request_log::Names;
use ottla_base::errors::KafkaError;
use ottla_diagnostics::Table;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Logs each failed request at DEBUG.
pub const LOGGER: &str = loggers::REQUESTS;
/// Ends the part of a failure's text that says what kind of failure it is.
pub const KIND_END: &str = ": ";
/// Precedes the cause in a failure's text.
pub const CAUSE_START: &str = "; cause: ";
const CAUSE_CHARS_MAX: usize = 500;
/// Begins a line that withdraws the earlier failures with the text that follows.
pub const RESOLVED_START: &str = "A later request has resolved this: ";
/// Begins a line with a request that has succeeded, and may have overcome a failure on another node.
pub const SUCCESS_START: &str = "This has succeeded: ";
/// Ends the kind of a failure that correct clients get too, and retry.
pub(crate) const RETRIABLE_MARK: &str = " (retriable)";
/// The API name of a call to the schema registry. Its `names` have the topic that a reader must be allowed to describe,
/// and its `reason` has the subject or the id.
pub const REGISTRY_API: &str = "SchemaRegistry";

/// Whether failed requests are logged.
#[inline]
pub(crate) fn are_logged() -> bool {
    loggers::PROCESS.logs_requests()
}

/// Whether the error is a step of the protocol, which healthy clients get too.
pub(crate) fn is_routine(api: &str, error: KafkaError) -> bool {
    use KafkaError::*;
    match error {
        MemberIdRequired | RebalanceInProgress | CoordinatorLoadInProgress | ConcurrentTransactions => true,
        FetchSessionIdNotFound | InvalidFetchSessionEpoch => true,
        // Admin clients try this API first, and then the one for classic groups.
        GroupIdNotFound => api == "ConsumerGroupDescribe",
        // `ottla doctor` asks for an id that does not exist, to see whether the coordinator has loaded.
        TransactionalIdNotFound => api == "DescribeTransactions",
        _ => false,
    }
}

/// Whether the error only sends a client to another broker, or asks it to wait for one. Every failover gives many.
pub(crate) fn is_redirection(error: KafkaError) -> bool {
    use KafkaError::*;
    matches!(
        error,
        NotLeaderOrFollower
            | LeaderNotAvailable
            | ReplicaNotAvailable
            | FencedLeaderEpoch
            | UnknownLeaderEpoch
            | OffsetNotAvailable
            | NotCoordinator
            | NotController
            | UnstableOffsetCommit
    )
}

/// Why something has failed. Two causes that differ only in their numbers are equal, since each retry has another size
/// or time.
#[derive(Clone, Debug, Default, Eq, Serialize, Deserialize)]
pub struct CauseText(pub String);

impl CauseText {
    /// Shortens the text, and escapes its control characters.
    pub(crate) fn of(text: &str) -> CauseText {
        let mut line = String::new();
        for letter in text.chars().take(CAUSE_CHARS_MAX) {
            if letter.is_control() { line.extend(letter.escape_default()) } else { line.push(letter) }
        }
        CauseText(line)
    }

    /// Returns the text with an N for each number.
    pub(crate) fn pattern(&self) -> String {
        let mut is_in_number = false;
        let letters = self.0.chars().filter_map(|letter| match letter.is_ascii_digit() {
            true => (!std::mem::replace(&mut is_in_number, true)).then_some('N'),
            false => {
                is_in_number = false;
                Some(letter)
            }
        });
        letters.collect()
    }
}

impl PartialEq for CauseText {
    fn eq(&self, other: &CauseText) -> bool {
        let is_kept = |byte: &u8| !byte.is_ascii_digit();
        self.0.bytes().filter(is_kept).eq(other.0.bytes().filter(is_kept))
    }
}

/// A failed request, or a connection that the node has closed. Repetitions are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub api: String,
    /// The name of the first error.
    pub error: String,
    /// What has happened, such as "Produce failed with INVALID_RECORD".
    pub kind: String,
    pub names: Names,
    pub client_id: String,
    pub user: Option<String>,
    /// More details, such as why the connection was closed, or where it came from.
    pub reason: Option<String>,
    /// The cause is one line, and may name the resources in `names`.
    pub cause: Option<CauseText>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = if self.api == REGISTRY_API { Vec::new() } else { self.names.words() };
        parts.extend((!self.client_id.is_empty()).then(|| format!("client {:?}", self.client_id)));
        parts.extend(self.user.as_ref().map(|user| format!("user {user:?}")));
        parts.extend(self.reason.clone());
        write!(f, "{}{}{}", self.kind, if parts.is_empty() { "" } else { KIND_END }, parts.join(", "))?;
        self.cause.iter().try_for_each(|cause| write!(f, "{CAUSE_START}{}", cause.0))
    }
}

/// The requests of one node that clients retry on any node after an auto-creation, with the time of their last success.
/// Each text has the form of a failure's, with the API as its kind.
pub type Successes<Time> = Table<String, Time, 2_000>;

/// Whether a failure is retriable, and its client has later succeeded with the same request for its names.
pub fn is_overcome<Time: Ord + Clone>(failure: &str, at: &Time, successes: &Successes<Time>) -> bool {
    let (kind, details) = failure.split_once(KIND_END).unwrap_or((failure, ""));
    let mut later = successes.iter().filter(|(_, time)| *time >= at);
    kind.ends_with(RETRIABLE_MARK)
        && later.any(|(success, _)| {
            let (api, given) = success.split_once(KIND_END).unwrap_or((success, ""));
            // A request lists only its first topics, and then an ellipsis.
            let has = |part: &str| given.split(", ").any(|it| it == part || it == "…" && part.starts_with("topic "));
            kind.split(' ').next() == Some(api) && details.split(", ").all(|part| part == "…" || has(part))
        })
}

/// Something that has happened `count` times, and when it last did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeated<T, Time> {
    pub kind: String,
    pub what: T,
    pub count: u64,
    pub last: Time,
}

impl<T, Time> Repeated<T, Time> {
    /// Returns the suffix " (N times)", or an empty string for a single occurrence.
    pub fn times(&self) -> String {
        if self.count > 1 { format!(" ({} times)", self.count) } else { String::new() }
    }
}

/// The last failures, oldest first. A client that retries must not crowd out the one failure that explains a test. So
/// repetitions take one place, and a full digest drops the oldest failure of the kind that it has most of.
#[derive(Debug)]
pub struct Digest<T, Time>(Vec<Repeated<T, Time>>);

impl<T, Time> Default for Digest<T, Time> {
    fn default() -> Self {
        Digest(Vec::new())
    }
}

impl<T: PartialEq, Time> Digest<T, Time> {
    const KEPT: usize = 50;

    pub fn add(&mut self, mut new: Repeated<T, Time>) {
        let kept = &mut self.0;
        if let Some(at) = kept.iter().position(|it| it.what == new.what) {
            new.count = new.count.saturating_add(kept.remove(at).count);
        }
        kept.push(new);
        if kept.len() > Self::KEPT {
            let alike = |at: &usize| kept.iter().filter(|it| it.kind == kept[*at].kind).count();
            // On a tie, `max_by_key` returns the last item, which is the oldest in this reversed order.
            let dropped = (0..kept.len()).rev().max_by_key(alike);
            kept.remove(dropped.unwrap_or(0));
        }
    }

    pub fn remove(&mut self, is_removed: impl Fn(&T) -> bool) {
        self.0.retain(|it| !is_removed(&it.what));
    }

    pub fn all(&self) -> &[Repeated<T, Time>] {
        &self.0
    }

    /// Makes one digest of the entries of several, by their time.
    pub fn merged(mut entries: Vec<Repeated<T, Time>>) -> Self
    where
        Time: Ord,
    {
        entries.sort_by(|a, b| a.last.cmp(&b.last));
        let mut digest = Digest::default();
        entries.into_iter().for_each(|entry| digest.add(entry));
        digest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_success_of_the_same_client_overcomes_a_retriable_error() {
        let failure = r#"Metadata failed with UNKNOWN_TOPIC_OR_PARTITION (retriable): topic "b", client "app""#;
        let check = |failure: &str, success: &str, time| {
            let mut successes = Successes::default();
            successes.insert(success.to_owned(), time);
            is_overcome(failure, &5, &successes)
        };
        let success = r#"Metadata: topic "a", topic "b", client "app""#;
        assert!(check(failure, success, 5) && check(failure, r#"Metadata: topic "a", …, client "app""#, 6));
        assert!(!check(failure, success, 4) && !check(&failure.replace(RETRIABLE_MARK, ""), success, 6));
        for (from, to) in [("app", "other"), ("\"b", "\"c"), ("Metadata", "FindCoordinator")] {
            assert!(!check(failure, &success.replace(from, to), 6), "{to}");
        }
    }

    #[test]
    fn neither_retries_nor_many_clients_crowd_out_a_rare_failure() {
        let mut digest = Digest::default();
        let mut add = |kind: &str, what, last| digest.add(Repeated { kind: kind.into(), what, count: 1, last });
        add("rare", 0, 0);
        (1..200).for_each(|client| add("common", client, client));
        (200..300).for_each(|time| add("retried", -1, time));
        let kept: Vec<_> = digest.all().iter().map(|it| (it.what, it.count, it.last)).collect();
        assert_eq!((kept.len(), kept[0], kept[1], kept[49]), (50, (0, 1, 0), (152, 1, 152), (-1, 100, 299)));
    }
}
