//! What `ottla run` shows after a failed command: the brokers' last warnings and failed requests.
//!
//! Both are read from the logs. This needs neither an admin listener nor authentication, and also covers killed nodes.

use ottla_server::telemetry::failed_requests::{
    CAUSE_START, CauseText, Digest, KIND_END, LOGGER, RESOLVED_START, Repeated, SUCCESS_START, Successes, is_overcome,
};
use ottla_server::telemetry::report::{Section, WARNINGS_MAX, is_warning, keep_last, split_line};
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};

pub(super) const LOG_VARIABLE: &str = "OTTLA_LOG";
/// The most lines for one API and error. A suite that deletes each test's topic repeats a failure under many names.
const ALIKE_MAX: usize = 3;
/// Ends the kind of a failure that chaos has injected.
const CHAOS_MARK: &str = " (chaos)";

/// Returns the value of [`LOG_VARIABLE`] with which the brokers log failed requests. The user's entries win.
pub(super) fn log_levels() -> String {
    format!("{LOGGER}=debug,{}", std::env::var(LOG_VARIABLE).unwrap_or_default())
}

/// Returns the current time in the log's format, which sorts chronologically.
pub(super) fn now() -> String {
    ottla_base::clock::log_time(chrono::Utc::now()).to_string()
}

/// Calls `each` with every line of a log, with its line break.
pub(super) fn read_lines(log: impl Read, mut each: impl FnMut(&[u8])) {
    let mut log = BufReader::new(log);
    let mut line = Vec::new();
    while log.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
        each(&line);
        line.clear();
    }
}

/// The warnings and failed requests collected from one log.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Names the node before each message, if there are several nodes.
    prefix: String,
    /// Lines after this time are ignored, because they concern the shutdown and not the command.
    pub until: Option<String>,
    /// The timestamp and message of each warning.
    warnings: VecDeque<(String, String)>,
    /// The failed requests, with their causes.
    failed: Digest<(String, Option<CauseText>), String>,
    successes: Successes<String>,
}

impl Findings {
    pub(super) fn of_node(id: u16) -> Findings {
        Findings { prefix: format!("node {id}: "), ..Findings::default() }
    }

    pub(super) fn note(&mut self, line: &[u8]) {
        let line = String::from_utf8_lossy(line);
        let Some((time, text)) = split_line(&line) else { return };
        if self.until.as_deref().is_some_and(|until| time > until) {
            return;
        }
        let failure = || text.strip_prefix("DEBUG ")?.strip_suffix(')')?.strip_suffix(LOGGER)?.strip_suffix(" (");
        if is_warning(text) {
            keep_last(&mut self.warnings, (time.to_owned(), format!("{}{text}", self.prefix)));
        } else if let Some(success) = failure().and_then(|text| text.strip_prefix(SUCCESS_START)) {
            self.successes.insert(success.to_owned(), time.to_owned());
        } else if let Some(failure) = failure() {
            let kind = failure.split_once(KIND_END).map_or(failure, |(kind, _)| kind).to_owned();
            let (head, cause) =
                failure.split_once(CAUSE_START).map_or((failure, None), |(head, cause)| (head, Some(cause)));
            if let Some(resolved) = head.strip_prefix(RESOLVED_START) {
                return self.failed.remove(|(listed, _)| listed.strip_prefix(&self.prefix) == Some(resolved));
            }
            self.failed.add(Repeated {
                kind,
                what: (format!("{}{head}", self.prefix), cause.map(|cause| CauseText(cause.to_owned()))),
                count: 1,
                last: time.to_owned(),
            });
        }
    }
}

/// Returns the report, which is empty if there were no warnings or failed requests. It omits the failures that a
/// chaos report lists.
pub(super) fn report(logs: &[&Findings], has_chaos_report: bool) -> String {
    let mut warnings: Vec<_> = logs.iter().flat_map(|log| &log.warnings).collect();
    warnings.sort_by(|a, b| a.0.cmp(&b.0));
    let failed = logs.iter().flat_map(|log| {
        log.failed.all().iter().filter(|it| {
            let head = it.what.0.strip_prefix(&log.prefix).unwrap_or_default();
            !logs.iter().any(|other| is_overcome(head, &it.last, &other.successes))
        })
    });
    let failed =
        Digest::merged(failed.filter(|it| !(has_chaos_report && it.kind.ends_with(CHAOS_MARK))).cloned().collect());
    let mut failures = Vec::new();
    for (at, entry) in failed.all().iter().enumerate() {
        let [earlier, later] = [&failed.all()[..at], &failed.all()[at + 1..]]
            .map(|others| others.iter().filter(|it| it.kind == entry.kind).count());
        if later >= ALIKE_MAX {
            continue;
        }
        let (head, cause) = &entry.what;
        let cause = cause.as_ref().map(|cause| format!("{CAUSE_START}{}", cause.0)).unwrap_or_default();
        failures.push(format!("[{}] {head}{cause}{}", entry.last, entry.times()));
        if later == ALIKE_MAX - 1 && earlier > 0 {
            failures.push(format!("  and at least {earlier} earlier with the same request type and error"));
        }
    }
    let last = warnings[warnings.len().saturating_sub(WARNINGS_MAX)..].iter();
    Section::Warnings.render(last.map(|(time, text)| format!("[{time}] {text}")))
        + &Section::FailedRequests.render(failures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logs_of_nodes_are_merged_by_time_up_to_the_end_of_the_command() {
        let failure = "DEBUG Produce failed with INVALID_RECORD: topic \"t\"; cause: N bytes (kafka.request.logger)";
        let [failure, again] = ["9", "10"].map(|size| failure.replace("N bytes", &format!("{size} bytes")));
        let first = format!("[1] WARN The test controls are on (a)\n[2] {failure}\n[4] ERROR late (a)\n[5] {again}\n");
        let second =
            "[1] INFO fine (a)\n[2] DEBUG other (a)\nno line of ours\n[3] WARN early (a)\n[7] WARN stops (a)\n";
        let logs = [(1, &*first), (2, second)].map(|(id, log)| {
            let mut findings = Findings { until: Some("6".into()), ..Findings::of_node(id) };
            read_lines(log.as_bytes(), |line| findings.note(line));
            findings
        });
        let wanted = [
            "ottla: the broker's last warnings:",
            "  [3] node 2: WARN early (a)",
            "  [4] node 1: ERROR late (a)",
            "ottla: the last failed requests:",
            "  [5] node 1: Produce failed with INVALID_RECORD: topic \"t\"; cause: 10 bytes (2 times)",
        ];
        assert_eq!(Vec::from_iter(report(&logs.each_ref(), false).lines()), wanted);
        assert_eq!(report(&[&Findings::default()], false), "");
    }

    #[test]
    fn a_common_failure_does_not_bury_a_rare_one() {
        let mut findings = Findings::default();
        for (time, error) in ["RARE"].into_iter().chain(["COMMON"; 9]).enumerate() {
            findings.note(format!("[{time}] DEBUG Fetch failed with {error}: topic t{time} ({LOGGER})").as_bytes());
        }
        let wanted = [
            "ottla: the last failed requests:",
            "  [0] Fetch failed with RARE: topic t0",
            "  [7] Fetch failed with COMMON: topic t7",
            "    and at least 6 earlier with the same request type and error",
            "  [8] Fetch failed with COMMON: topic t8",
            "  [9] Fetch failed with COMMON: topic t9",
        ];
        assert_eq!(Vec::from_iter(report(&[&findings], false).lines()), wanted);
    }

    #[test]
    fn a_resolved_failure_is_withdrawn_unless_the_command_had_ended() {
        let head = |topic| format!("Metadata failed with UNKNOWN_TOPIC_OR_PARTITION (retriable): topic {topic:?}");
        let mut findings = Findings { until: Some("5".into()), ..Findings::of_node(1) };
        for (topic, resolved_at) in [("retried", 2), ("late", 6)] {
            findings.note(format!("[1] DEBUG {}; cause: why ({LOGGER})", head(topic)).as_bytes());
            findings.note(format!("[{resolved_at}] DEBUG {RESOLVED_START}{} ({LOGGER})", head(topic)).as_bytes());
        }
        let wanted = format!("ottla: the last failed requests:\n  [1] node 1: {}; cause: why\n", head("late"));
        assert_eq!(report(&[&findings], false), wanted);
    }

    #[test]
    fn failures_from_chaos_are_listed_only_without_a_chaos_report() {
        let mut findings = Findings::default();
        findings.note(b"[1] DEBUG Produce lost its connection (chaos): topic t (kafka.request.logger)");
        assert_eq!(report(&[&findings], true), "");
        assert!(report(&[&findings], false).contains("Produce lost its connection"));
    }
}
