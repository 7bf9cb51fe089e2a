//! Rules that compare a group's committed offsets with the start and the end of the logs.
//!
//! Lag alone is no finding: a healthy consumer of a busy topic always has some, and it rises between two commits. The
//! texts count offsets, because compaction and transaction markers make the number of records smaller.

use super::groups::{FRAMEWORK_COMMIT_TIME, MARKER_LAG, assignment, describe, is_unchanged, lag, may_commit_later};
use super::pace::Commits;
use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{GroupView, Offsets, Sample, Snapshot};
use crate::doctor::text::option;
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let findings = groups(snapshot).flat_map(|group| {
        let stopped = group.stopped().filter(|_| !group.may_run_unseen());
        let behind = group.falling_behind().filter(|_| !may_commit_later(snapshot, group.views));
        [group.deleted(), group.past_end(), stopped, behind]
    });
    findings.flatten().collect()
}

/// Returns the groups that look stopped or slow, but whose next commit may show that they are not.
pub(crate) fn undecided_groups(snapshot: &Snapshot) -> impl Iterator<Item = &str> {
    let undecided = groups(snapshot).filter(|group| {
        group.may_run_unseen() && group.stopped().is_some()
            || may_commit_later(group.snapshot, group.views) && group.falling_behind().is_some()
            || group.awaits_commit() && group.falling_behind().is_none()
    });
    undecided.map(|group| group.name)
}

/// Whether a consumer is behind, and its commits so far do not show whether it keeps up.
pub(crate) fn awaits_commit(snapshot: &Snapshot) -> bool {
    groups(snapshot).any(|group| !may_commit_later(snapshot, group.views) && group.awaits_commit())
}

pub(crate) fn has_candidates(Snapshot { first, .. }: &Snapshot) -> bool {
    first.committed.values().flatten().any(|(partition, &committed)| {
        first.offsets.get(partition).is_some_and(|log| {
            lag(committed, log) > MARKER_LAG || !(log.log_start - MARKER_LAG..=log.high_watermark).contains(&committed)
        })
    })
}

struct Group<'a> {
    snapshot: &'a Snapshot,
    name: &'a str,
    views: &'a [GroupView],
    positions: BTreeMap<&'a TopicPartition, Position<'a>>,
}

/// A group's place in one partition, in both samples.
struct Position<'a> {
    partition: &'a TopicPartition,
    committed_before: i64,
    committed: i64,
    log_before: &'a Offsets,
    log: &'a Offsets,
}

impl Position<'_> {
    fn consumed(&self) -> i64 {
        self.committed - self.committed_before
    }

    fn written(&self) -> i64 {
        self.log.high_watermark - self.log_before.high_watermark
    }

    fn lag(&self) -> i64 {
        lag(self.committed, self.log).max(0)
    }

    /// The offsets that were readable in the first sample, and are still not committed in the second.
    fn backlog(&self) -> i64 {
        (lag(self.committed, self.log_before) - MARKER_LAG).max(0)
    }

    /// Uses the earlier log start, so that a consumer has had time to commit what it read just before the deletion.
    fn deleted(&self) -> i64 {
        self.log_before.log_start - self.committed
    }
}

fn groups(snapshot: &Snapshot) -> impl Iterator<Item = Group<'_>> {
    snapshot.first.committed.iter().filter_map(move |(name, before)| {
        let second = snapshot.second.as_ref()?;
        let views = snapshot.groups.get(name).map_or(&[][..], Vec::as_slice);
        // A running group keeps its old offsets for topics that it no longer subscribes to.
        let running = views.last().filter(|view| !view.members.is_empty());
        let assigned = running.map(|view| BTreeSet::from_iter(view.members.iter().flat_map(assignment)));
        let positions = second.committed.get(name)?.iter().filter_map(|(partition, &committed)| {
            let (log_before, log) = (snapshot.first.offsets.get(partition)?, second.offsets.get(partition)?);
            let position =
                Position { partition, committed_before: *before.get(partition)?, committed, log_before, log };
            assigned.as_ref().is_none_or(|it| it.contains(partition)).then_some((partition, position))
        });
        Some(Group { snapshot, name, views, positions: positions.collect() })
    })
}

impl Group<'_> {
    fn deleted(&self) -> Option<Finding> {
        let is_only_compacted = |topic: &str| self.snapshot.topics.get(topic).is_some_and(|it| it.is_only_compacted);
        let found = self.select(|it| it.deleted() > MARKER_LAG && !is_only_compacted(&it.partition.topic))?;
        let evidence = format!(
            "Records were deleted before group {} committed them, {} in total: {}.",
            self.name,
            counted(sum(&found, Position::deleted), "offset"),
            list(&found, |it| format!(" (committed {}, log starts at {})", it.committed, it.log_before.log_start))
        );
        let advice = "Its consumers continue where auto.offset.reset says, and `latest` skips the remaining records \
                      too. Raise retention.ms or retention.bytes, so that records outlast the longest outage or lag.";
        Some(self.warning(Kind::UnreadRecordsDeleted, &found, evidence, advice.to_owned() + &self.how_to_delete()))
    }

    fn past_end(&self) -> Option<Finding> {
        // Only the earlier commit was read before the end of the log, so a newer one may rightly be higher.
        let found = self.select(|it| it.consumed() == 0 && it.committed > it.log.high_watermark)?;
        let evidence = format!(
            "Group {} has committed offsets past the end of the log, so it can skip new records: {}.",
            self.name,
            list(&found, |it| format!(" (committed {}, log ends at {})", it.committed, it.log.high_watermark))
        );
        let advice = "The log was truncated, or the offsets are wrong or come from another cluster. Stop the \
                      consumers, and correct the offsets with kafka-consumer-groups --reset-offsets.";
        Some(self.warning(Kind::OffsetPastEnd, &found, evidence, advice.to_owned()))
    }

    fn stopped(&self) -> Option<Finding> {
        if !self.is_empty() || self.positions.values().any(|it| it.consumed() != 0) {
            return None;
        }
        let found = self
            .select(|it| it.backlog() > 0 && !self.snapshot.has_nothing_unread(it.partition, it.committed))
            .filter(|found| sum(found, Position::written) > 0)?;
        let evidence = format!(
            "Group {} has no members and committed nothing in {} s, while {} grew by {}. Its lag there is {}.",
            self.name,
            self.snapshot.interval.as_secs(),
            list(&found, |_| String::new()),
            counted(sum(&found, Position::written), "offset"),
            sum(&found, Position::lag)
        );
        let advice = "Unless it runs or commits only from time to time, start its consumers before retention deletes \
                      the records.";
        Some(self.warning(Kind::StoppedGroup, &found, evidence, advice.to_owned() + &self.how_to_delete()))
    }

    fn falling_behind(&self) -> Option<Finding> {
        let (mut consumers, mut found, mut paces) = (Vec::new(), Vec::new(), Vec::new());
        for (consumer, positions) in self.consumers() {
            // The polls cannot tell a lag from records that an open transaction holds back.
            if positions.iter().any(|it| it.lag() > MARKER_LAG)
                && let Some(pace) = self.commits(&positions).too_slow(self.snapshot.interval)
            {
                consumers.push(consumer);
                found.extend(positions);
                paces.push(pace);
            }
        }
        consumers.dedup();
        let evidence = format!(
            "Group {} is falling behind on {}. In {:.0} s between commits it advanced by {}, while producers added {}. \
             Its lag there is {}.",
            self.name,
            list(&found, |_| String::new()),
            paces.iter().map(|it| it.duration).max()?.as_secs_f64(),
            counted(paces.iter().map(|it| it.consumed).fold(0, i64::saturating_add), "offset"),
            paces.iter().map(|it| it.written_min).fold(0, i64::saturating_add),
            sum(&found, Position::lag)
        );
        let advice = format!(
            "Speed up the processing in {}, or spread it over more consumers and partitions. If this is only a burst \
             of records, a longer --interval shows that.",
            some_of(&consumers)
        );
        Some(self.warning(Kind::LaggingGroup, &found, evidence, advice))
    }

    fn awaits_commit(&self) -> bool {
        self.consumers().iter().any(|(_, positions)| self.commits(positions).needs_another(self.snapshot.interval))
    }

    fn commits(&self, positions: &[&Position<'_>]) -> Commits {
        Commits::of(&self.snapshot.polls, self.name, &Vec::from_iter(positions.iter().map(|it| it.partition)))
    }

    /// Returns each consumer's description and positions, unless a rebalance has interrupted them. The partitions of a
    /// member are judged together, because it may neglect one while it catches up on another. Without members, each
    /// partition may have its own consumer, which commits at other times than the others.
    fn consumers(&self) -> Vec<(String, Vec<&Position<'_>>)> {
        if self.is_empty() {
            return self.positions.values().map(|it| ("its consumers".to_owned(), vec![it])).collect();
        }
        let last = self.views.last().filter(|last| self.views.iter().all(|view| is_unchanged(last, view)));
        let consumers = last.into_iter().flat_map(|view| &view.members).map(|member| {
            (describe(member), assignment(member).iter().filter_map(|it| self.positions.get(it)).collect())
        });
        consumers.collect()
    }

    /// Whether the group is known to have had no members. An old broker reveals that only in a description.
    fn is_empty(&self) -> bool {
        let is_listed_as_empty = |sample: &Sample| sample.empty_groups.contains(self.name);
        match self.views {
            [] => is_listed_as_empty(&self.snapshot.first) && self.snapshot.second.iter().all(is_listed_as_empty),
            views => views.iter().all(|view| view.members.is_empty()),
        }
    }

    /// Flink, for example, assigns partitions itself and commits only at its checkpoints.
    fn may_run_unseen(&self) -> bool {
        self.snapshot.interval < FRAMEWORK_COMMIT_TIME && self.snapshot.simple_groups.contains(self.name)
    }

    fn how_to_delete(&self) -> String {
        if !self.is_empty() {
            return String::new();
        }
        let (options, group) = (&self.snapshot.tool_options, option("--group", self.name));
        format!(
            " If the group is no longer used, delete it with `ottla kafka-consumer-groups {options} --delete {group}`."
        )
    }

    /// Returns the matching positions, if there are any.
    fn select(&self, matches: impl Fn(&Position<'_>) -> bool) -> Option<Vec<&Position<'_>>> {
        Some(Vec::from_iter(self.positions.values().filter(|it| matches(it)))).filter(|found| !found.is_empty())
    }

    fn warning(&self, kind: Kind, positions: &[&Position<'_>], evidence: String, advice: String) -> Finding {
        let partitions = positions.iter().map(|it| it.partition.clone()).collect();
        let subject = Subject { groups: vec![self.name.to_owned()], ..Subject::partitions(partitions) };
        Finding { severity: Severity::Warning, kind, subject, evidence, advice }
    }
}

fn sum<'a>(positions: &[&Position<'a>], value: impl Fn(&Position<'a>) -> i64) -> i64 {
    positions.iter().map(|it| value(it)).fold(0, i64::saturating_add)
}

fn list(positions: &[&Position<'_>], detail: impl Fn(&Position<'_>) -> String) -> String {
    some_of(&Vec::from_iter(positions.iter().map(|it| format!("{}{}", it.partition, detail(it)))))
}
