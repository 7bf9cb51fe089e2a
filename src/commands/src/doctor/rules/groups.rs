//! Rules for groups that make no progress, keep rebalancing, or have members without partitions.

use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{GroupView, Member, Offsets, Snapshot};
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use std::collections::BTreeSet;
use std::time::Duration;

/// The lag that still counts as caught up. A consumer that has read every record may not have committed past the final
/// transaction marker.
pub(crate) const MARKER_LAG: i64 = 1;
/// The default of `max.poll.interval.ms`. A healthy consumer may spend up to this long on one batch.
const BATCH_TIME_MAX: Duration = Duration::from_secs(300);
/// How long a Kafka Streams or Kafka Connect group must be watched before it can count as stuck. This exceeds their
/// default commit intervals.
pub(crate) const FRAMEWORK_COMMIT_TIME: Duration = Duration::from_secs(65);
/// The lowest number of rebalances that is reported. A single rebalance is normal, because every consumer restart
/// causes one.
const REBALANCES_MIN: usize = 2;

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let findings = snapshot.groups.iter().flat_map(|(group, views)| {
        let stuck = stuck(snapshot, group, views).filter(|_| !may_commit_later(snapshot, views));
        [rebalancing(snapshot, group, views), stuck, idle(group, views)]
    });
    findings.flatten().collect()
}

/// Returns the Kafka Streams and Kafka Connect groups that look stuck, but were watched for less than their commit
/// interval may be.
pub(crate) fn undecided_groups(snapshot: &Snapshot) -> Vec<&str> {
    let groups = snapshot.groups.iter().filter(|(_, views)| may_commit_later(snapshot, views));
    groups.filter(|(group, views)| stuck(snapshot, group, views).is_some()).map(|(group, _)| group.as_str()).collect()
}

pub(crate) fn has_candidates(snapshot: &Snapshot) -> bool {
    snapshot.groups.iter().any(|(group, views)| {
        let committed = snapshot.first.committed.get(group);
        // Treat a missing offset as 0, because a group that rebalances in a loop may never have committed.
        let lags = |partition| {
            let offset = committed.and_then(|it| it.get(partition)).copied().unwrap_or(0);
            snapshot.first.offsets.get(partition).is_some_and(|it| lag(offset, it) > MARKER_LAG)
        };
        views.iter().any(|view| is_rebalancing(view) || view.members.iter().flat_map(assignment).any(lags))
    })
}

pub(crate) fn has_members(snapshot: &Snapshot, group: &str) -> bool {
    snapshot.groups.get(group).and_then(|views| views.last()).is_some_and(|view| !view.members.is_empty())
}

fn rebalancing(snapshot: &Snapshot, group: &str, views: &[GroupView]) -> Option<Finding> {
    let ([_, .., last], seconds) = (views, snapshot.interval.as_secs()) else { return None };
    let began = views.windows(2).filter(|pair| is_stable(&pair[0]) && !is_unchanged(&pair[0], &pair[1])).count();
    let has_only_grown = last.members.len() > views[0].members.len()
        && views.windows(2).all(|pair| member_ids(&pair[0]).is_subset(&member_ids(&pair[1])));
    let (severity, evidence) = if views.iter().all(is_rebalancing) {
        (
            severity(snapshot),
            format!(
                "Group {group} was rebalancing each time it was seen in {seconds} s, last in the state {}.",
                last.state
            ),
        )
    } else if began >= REBALANCES_MIN && !has_only_grown {
        (Severity::Warning, format!("Group {group} began at least {began} rebalances in {seconds} s."))
    } else {
        return None;
    };
    let advice = "That is normal during a deployment. Otherwise look for consumers that crash, or that take longer \
                  than max.poll.interval.ms for a batch: raise that, or lower max.poll.records. The coordinator's \
                  log has the reason for each rebalance.";
    Some(Finding {
        severity,
        kind: Kind::RebalancingGroup,
        subject: Subject::group(group),
        evidence,
        advice: advice.to_owned(),
    })
}

fn stuck(snapshot: &Snapshot, group: &str, views: &[GroupView]) -> Option<Finding> {
    let (before, after) = (snapshot.first.committed.get(group)?, snapshot.second.as_ref()?.committed.get(group)?);
    let [first, .., last] = views else { return None };
    if !views.iter().all(|view| is_unchanged(first, view)) {
        return None;
    }
    let (mut members, mut partitions, mut places, mut total_lag) = (Vec::new(), Vec::new(), Vec::new(), 0_i64);
    // A busy member may neglect one partition for a while, so only members that commit nothing count as stuck.
    for member in last.members.iter().filter(|it| assignment(it).iter().all(|it| before.get(it) == after.get(it))) {
        let count = partitions.len();
        for partition in assignment(member) {
            if let (Some(&offset), Some(offsets)) = (after.get(partition), snapshot.first.offsets.get(partition))
                && let lag = lag(offset, offsets)
                && lag > MARKER_LAG
                && !snapshot.has_nothing_unread(partition, offset)
            {
                total_lag = total_lag.saturating_add(lag);
                places.push(format!("{partition} at offset {offset}"));
                partitions.push(partition.clone());
            }
        }
        if partitions.len() > count {
            members.push(describe(member));
        }
    }
    (!partitions.is_empty()).then(|| Finding {
        severity: severity(snapshot),
        kind: Kind::StuckGroup,
        subject: Subject { groups: vec![group.to_owned()], ..Subject::partitions(partitions) },
        evidence: format!(
            "Group {group} made no progress in {} s on {}, with a lag of {total_lag}.",
            snapshot.interval.as_secs(),
            some_of(&places)
        ),
        advice: format!(
            "Check whether the consumer is blocked, paused, or fails on that record again and again: {}. If it is \
             only slow to commit, a longer --interval shows that.",
            some_of(&members)
        ),
    })
}

fn idle(group: &str, views: &[GroupView]) -> Option<Finding> {
    // Skip Kafka Streams: its members may have standby tasks, which their partition assignments do not show.
    let view = views.last().filter(|view| is_stable(view) && !is_kafka_streams(view))?;
    let idle = Vec::from_iter(
        view.members.iter().filter(|it| it.assignment.as_ref().is_some_and(Vec::is_empty)).map(describe),
    );
    // The last two descriptions must agree. Between the two rounds of a cooperative rebalance, the group is briefly
    // stable while the new member has no partitions.
    if idle.is_empty() || !views.iter().rev().take(2).all(|earlier| is_unchanged(view, earlier)) {
        return None;
    }
    let partition_count = view.members.iter().map(|it| assignment(it).len()).sum();
    let advice = match partition_count {
        0 => "Check that the topics that it subscribes to exist, and that its user may describe them.",
        _ if partition_count < view.members.len() => {
            "A partition goes to only one member. Unless the others are meant as spares, run fewer consumers, \
             or add partitions with kafka-topics --alter, which changes the partition of keys."
        }
        _ => {
            "There are enough partitions. Check that all members subscribe to the same topics. The range \
             assignor spreads each topic separately, so choose another in partition.assignment.strategy or \
             group.remote.assignor."
        }
    };
    let sizes =
        format!("{} and {}", counted(view.members.len(), "member"), counted(partition_count, "assigned partition"));
    Some(Finding {
        severity: Severity::Warning,
        kind: Kind::IdleMember,
        subject: Subject::group(group),
        evidence: format!("Group {group} has {sizes}. Nothing is assigned to {}.", some_of(&idle)),
        advice: advice.to_owned(),
    })
}

/// Returns how many offsets a consumer at `committed` could still read, whatever its isolation level is.
pub(crate) fn lag(committed: i64, offsets: &Offsets) -> i64 {
    // A consumer that is past the last stable offset reads uncommitted records.
    let end = if committed > offsets.last_stable { offsets.high_watermark } else { offsets.last_stable };
    end.saturating_sub(committed.max(offsets.log_start))
}

fn severity(snapshot: &Snapshot) -> Severity {
    if snapshot.interval >= BATCH_TIME_MAX { Severity::Problem } else { Severity::Warning }
}

pub(crate) fn may_commit_later(snapshot: &Snapshot, views: &[GroupView]) -> bool {
    let is_kafka_connect =
        |view: &GroupView| view.members.iter().any(|it| it.client_id.starts_with("connector-consumer-"));
    snapshot.interval < FRAMEWORK_COMMIT_TIME
        && views.iter().any(|view| is_kafka_streams(view) || is_kafka_connect(view))
}

fn is_kafka_streams(view: &GroupView) -> bool {
    view.assignor == "stream"
}

fn is_stable(view: &GroupView) -> bool {
    view.state == "Stable"
}

fn is_rebalancing(view: &GroupView) -> bool {
    matches!(view.state.as_str(), "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling")
}

/// Whether the group is stable in both views, and no rebalance shows between them.
pub(crate) fn is_unchanged(a: &GroupView, b: &GroupView) -> bool {
    is_stable(a) && is_stable(b) && a.epoch == b.epoch && member_ids(a) == member_ids(b)
}

fn member_ids(view: &GroupView) -> BTreeSet<&str> {
    view.members.iter().map(|it| it.id.as_str()).collect()
}

pub(crate) fn assignment(member: &Member) -> &[TopicPartition] {
    member.assignment.as_deref().unwrap_or_default()
}

pub(super) fn describe(member: &Member) -> String {
    format!("client {} at {}", member.client_id, member.host.trim_start_matches('/'))
}
