//! Sorts the findings, and formats them: as text with a few of each kind, or as JSON with all.
//!
//! Invariant: all output is escaped by `text`, because findings contain names from the cluster.

use super::finding::{Finding, Kind, Severity};
use super::gaps::{Failure, Gap};
use super::snapshot::Snapshot;
use super::text::{printable, printable_json};
use crate::words::{counted, some_of};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// How many findings of one kind the text format shows in full.
const SHOWN_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    NoProblem,
    /// No problem was found, but a part of the check has failed.
    Incomplete,
    Problem,
}

#[derive(Debug)]
pub(crate) struct Report<'a> {
    snapshot: &'a Snapshot,
    findings: Vec<Finding>,
    gaps: Vec<Gap>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, mut findings: Vec<Finding>, gaps: Vec<Gap>) -> Report<'a> {
        findings.sort_by(|a, b| (a.severity, &a.kind).cmp(&(b.severity, &b.kind)));
        Report { snapshot, findings, gaps }
    }

    pub(crate) fn verdict(&self, allowed: &[Failure]) -> Verdict {
        if self.count(Severity::Problem) > 0 {
            Verdict::Problem
        } else if self.gaps.iter().filter_map(|gap| gap.cause.failure()).any(|it| !allowed.contains(&it)) {
            Verdict::Incomplete
        } else {
            Verdict::NoProblem
        }
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings.iter().filter(|it| it.severity == severity).count()
    }

    pub(crate) fn text(&self) -> String {
        let Snapshot { cluster_id, brokers, topics, group_count, .. } = self.snapshot;
        let sizes = [counted(brokers.len(), "broker"), counted(topics.len(), "topic"), counted(*group_count, "group")];
        let mut lines =
            vec![format!("Cluster {}: {}", cluster_id.as_deref().unwrap_or("without an id"), sizes.join(", "))];
        for alike in self.findings.chunk_by(|a, b| (a.severity, &a.kind) == (b.severity, &b.kind)) {
            lines.push(String::new());
            lines.extend(section(alike));
        }
        if !self.gaps.is_empty() {
            lines.extend([String::new(), "NOT CHECKED".to_owned()]);
            let line = |gap: &Gap| format!("  The {} of {}: {}.", gap.check, some_of(&gap.subjects), gap.cause);
            lines.extend(self.gaps.iter().map(line));
        }
        lines.extend([String::new(), self.conclusion()]);
        lines.iter().map(|line| printable(line) + "\n").collect()
    }

    fn conclusion(&self) -> String {
        let found = match (self.count(Severity::Problem), self.count(Severity::Warning)) {
            (0, 0) => "no problems".to_owned(),
            (0, warnings) => format!("no problems and {}", counted(warnings, "warning")),
            (problems, 0) => counted(problems, "problem"),
            (problems, warnings) => format!("{} and {}", counted(problems, "problem"), counted(warnings, "warning")),
        };
        let rest = if self.gaps.is_empty() { "" } else { ", but not everything was checked" };
        format!("Found {found}{rest}.")
    }

    pub(crate) fn json(&self) -> String {
        let report = json!({
            "cluster_id": self.snapshot.cluster_id,
            "problems": self.count(Severity::Problem),
            "warnings": self.count(Severity::Warning),
            "findings": Vec::from_iter(self.findings.iter().map(finding_json)),
            "not_checked": Vec::from_iter(self.gaps.iter().map(gap_json)),
        });
        printable_json(&format!("{report:#}"))
    }
}

/// Formats findings of the same kind and severity. Precondition: there is at least one.
fn section(alike: &[Finding]) -> Vec<String> {
    let Finding { severity, kind, .. } = &alike[0];
    let source = if matches!(kind, Kind::Diagnosis(_)) { ", diagnosed by the broker" } else { "" };
    let count = if alike.len() > 1 { format!(" ({})", alike.len()) } else { String::new() };
    let mut lines = vec![format!("{} {}{source}{count}", severity.name().to_uppercase(), kind.id())];
    let (shown, rest) = alike.split_at(alike.len().min(SHOWN_MAX));
    for same_advice in shown.chunk_by(|a, b| a.advice == b.advice) {
        lines.extend(same_advice.iter().map(|it| format!("  {}", it.evidence)));
        lines.push(format!("    Fix: {}", same_advice[0].advice));
    }
    if !rest.is_empty() {
        let names = Vec::from_iter(rest.iter().filter_map(main_subject).collect::<BTreeSet<_>>());
        let about = if names.is_empty() { String::new() } else { format!(", for {}", some_of(&names)) };
        lines.push(format!("  And {} more{about}. --json lists them all.", rest.len()));
    }
    lines
}

fn main_subject(Finding { subject, .. }: &Finding) -> Option<String> {
    let named = |noun: &str, names: &[String]| names.first().map(|name| format!("{noun} {name}"));
    (subject.brokers.first().map(|id| format!("broker {id}")))
        .or_else(|| named("transactional id", &subject.transactional_ids))
        .or_else(|| named("group", &subject.groups))
        .or_else(|| named("topic", &subject.topics))
}

fn finding_json(Finding { severity, kind, subject, evidence, advice }: &Finding) -> Value {
    let partitions = subject.partitions.iter().map(|it| json!({"topic": it.topic, "partition": it.partition}));
    json!({
        "id": kind.id(),
        "severity": severity.name(),
        "source": if matches!(kind, Kind::Diagnosis(_)) { "broker" } else { "doctor" },
        "subject": {
            "brokers": subject.brokers,
            "topics": subject.topics,
            "partitions": Vec::from_iter(partitions),
            "groups": subject.groups,
            "transactional_ids": subject.transactional_ids,
        },
        "evidence": evidence,
        "advice": advice,
    })
}

fn gap_json(Gap { check, subjects, cause }: &Gap) -> Value {
    json!({"check": check, "subjects": subjects, "cause": cause.id(), "reason": cause.to_string()})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::finding::Subject;
    use crate::doctor::gaps::Cause;
    use crate::doctor::permission::Permission;

    fn finding(severity: Severity, kind: Kind, topic: &str) -> Finding {
        Finding {
            severity,
            kind,
            subject: Subject::topic(topic),
            evidence: format!("Of {topic}."),
            advice: "Do it.".into(),
        }
    }

    fn gap(cause: Cause) -> Gap {
        Gap { check: "settings", subjects: vec!["topic a".into()], cause }
    }

    #[test]
    fn the_worst_comes_first_and_only_json_has_all_of_a_kind() {
        let mut findings = vec![finding(Severity::Warning, Kind::IdleMember, "x\x1b[2J")];
        findings.extend((0..5000).map(|n| finding(Severity::Problem, Kind::OfflinePartition, &format!("t{}", n % 5))));
        let snapshot = Snapshot { cluster_id: Some("c".into()), ..Snapshot::default() };
        let report = Report::new(&snapshot, findings, vec![gap(Cause::Permission(Permission::ReadTopic))]);
        let expected = [
            "Cluster c: 0 brokers, 0 topics, 0 groups",
            "",
            "PROBLEM offline-partition (5000)",
            "  Of t0.",
            "  Of t1.",
            "  Of t2.",
            "    Fix: Do it.",
            "  And 4997 more, for topic t0, topic t1, topic t2 and 2 more. --json lists them all.",
            "",
            "WARNING idle-member",
            r"  Of x\u{1b}[2J.",
            "    Fix: Do it.",
            "",
            "NOT CHECKED",
            "  The settings of topic a: the user is missing the permission Read on the topic.",
            "",
            "Found 5000 problems and 1 warning, but not everything was checked.",
        ];
        assert_eq!(Vec::from_iter(report.text().lines()), expected);
        let json: Value = serde_json::from_str(&report.json()).unwrap();
        assert_eq!(json["findings"].as_array().unwrap().len(), 5001);
        assert_eq!(json["findings"][5000]["subject"]["topics"][0], "x\x1b[2J");
        assert_eq!(json["not_checked"][0]["cause"], "permission");
    }

    #[test]
    fn a_failed_check_is_not_healthy() {
        let cases = [
            (Severity::Warning, None, Verdict::NoProblem),
            (Severity::Warning, Some(Cause::Unsupported("DescribeProducers".into())), Verdict::NoProblem),
            (Severity::Warning, Some(Cause::Permission(Permission::ReadTopic)), Verdict::Incomplete),
            (Severity::Warning, Some(Cause::Withheld), Verdict::NoProblem),
            (Severity::Warning, Some(Cause::Failed("no response".into())), Verdict::Incomplete),
            (Severity::Problem, Some(Cause::Permission(Permission::ReadTopic)), Verdict::Problem),
        ];
        for (severity, cause, expected) in cases {
            let (snapshot, gaps) = (Snapshot::default(), Vec::from_iter(cause.map(gap)));
            let report = Report::new(&snapshot, vec![finding(severity, Kind::DiskFilling, "t")], gaps);
            assert_eq!(report.verdict(&[]), expected, "{report:?}");
        }
    }

    #[test]
    fn allowing_a_cause_excuses_neither_other_causes_nor_problems() {
        let (snapshot, both) = (Snapshot::default(), [Failure::Permission, Failure::Failed]);
        let gaps = vec![gap(Cause::Permission(Permission::ReadTopic)), gap(Cause::Failed("no response".into()))];
        let report = Report::new(&snapshot, Vec::new(), gaps.clone());
        let verdicts = [&both[..1], &both[1..], &both[..]].map(|allowed| report.verdict(allowed));
        assert_eq!(verdicts, [Verdict::Incomplete, Verdict::Incomplete, Verdict::NoProblem]);
        let problem = finding(Severity::Problem, Kind::DiskFilling, "t");
        assert_eq!(Report::new(&snapshot, vec![problem], gaps).verdict(&both), Verdict::Problem);
    }
}
