//! Sets the offsets of the copy's groups in the restored topics. `scan` has translated them.

use super::error::{RestoreError, Result};
use super::target::{State, Target};
use ottla_base::errors::codes;
use ottla_client::{Client, Committed, Error, Member, TopicPartition};
use std::collections::BTreeMap;

/// Fails if a group has members, because a coordinator then accepts commits only from those.
pub(super) async fn check(client: &Client, targets: &[Target]) -> Result<()> {
    for group in offsets(targets).into_keys() {
        match client.describe_consumer_group(group).await {
            Ok(described) if !described.members.is_empty() => return Err(live(group)),
            Err(cause) if cause.code != codes::GROUP_ID_NOT_FOUND => {
                return Err(RestoreError::of_request(cause, "describe", "DESCRIBE", format!("group {group}")));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the number of groups. Existing offsets are replaced, because a consumer that has started during the restore
/// may have skipped records. They stay if something else has ended the hold, because consumers may then have moved on.
pub(super) async fn commit(client: &Client, targets: &[Target]) -> Result<usize> {
    let released = Vec::from_iter(targets.iter().filter(|it| it.state == State::Complete).map(|it| it.name.as_str()));
    let mut all = offsets(targets);
    for (group, offsets) in &mut all {
        let failed = |cause: Error| match cause.code {
            codes::UNKNOWN_MEMBER_ID | codes::ILLEGAL_GENERATION | codes::REBALANCE_IN_PROGRESS => live(group),
            _ => RestoreError::of_request(cause, "set the offsets of", "READ", format!("group {group} or its topics")),
        };
        if !released.is_empty() {
            let current = client.committed_offsets(group, None).await.map_err(failed)?;
            offsets.retain(|name, _| !(current.contains_key(name) && released.contains(&name.topic.as_str())));
        }
        if offsets.is_empty() {
            continue;
        }
        let failures = client.commit_offsets(group, &Member::default(), offsets).await.map_err(failed)?;
        failures.into_values().next().map_or(Ok(()), |cause| Err(failed(cause)))?;
    }
    Ok(all.values().filter(|offsets| !offsets.is_empty()).count())
}

fn offsets(targets: &[Target]) -> BTreeMap<&str, BTreeMap<TopicPartition, Committed>> {
    let mut all: BTreeMap<&str, BTreeMap<_, _>> = BTreeMap::new();
    for Target { name, summary, .. } in targets {
        for (group, offsets) in &summary.groups {
            let named = offsets.iter().map(|(index, it)| (TopicPartition::new(name, *index as i32), it.clone()));
            all.entry(group).or_default().extend(named);
        }
    }
    all
}

fn live(group: &str) -> RestoreError {
    RestoreError::LiveGroup { group: group.to_owned() }
}
