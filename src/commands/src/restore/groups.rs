//! Sets the offsets of the copy's groups in the restored topics. `scan` has translated them.

use super::backup::Group;
use super::error::{RestoreError, Result};
use super::log::retried;
use super::target::{State, Target};
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_base::errors::codes;
use ottla_client::{Client, Committed, Error, Member, TopicPartition};
use std::collections::BTreeMap;

const CONCURRENT_REQUESTS: usize = 32;
/// The states of a group without members.
const IDLE: [&str; 2] = ["Empty", "Dead"];

type Offsets = BTreeMap<TopicPartition, Committed>;

/// Fails if the offsets of a group could not be set. A coordinator accepts them only from members while it has any.
pub(super) async fn check(client: &Client, targets: &[Target]) -> Result<()> {
    let all = offsets(targets);
    if all.is_empty() {
        return Ok(());
    }
    let probes = stream::iter(&all).map(|(group, offsets)| probe(client, group, offsets));
    probes.buffered(CONCURRENT_REQUESTS).try_collect::<()>().await?;
    // Unlike a description, the list has the groups of every type. `READ` on a group has made it visible.
    let listed = retried(client, async || client.list_groups(&[], &[]).await).await;
    let listed = listed.map_err(|cause| Error::kafka("Cannot list the groups").caused_by(cause))?;
    let mut live = Vec::new();
    for found in listed {
        let is_share = found.is_share_group();
        if all.contains_key(&Group { name: found.id.clone(), is_share: !is_share }) {
            return Err(RestoreError::GroupType { group: found.id, is_share: !is_share });
        }
        let has_members = !found.state.is_empty() && !IDLE.iter().any(|it| found.state.eq_ignore_ascii_case(it));
        if has_members && all.contains_key(&Group { name: found.id.clone(), is_share }) {
            live.push(found.id);
        }
    }
    live.sort();
    if live.is_empty() { Ok(()) } else { Err(RestoreError::LiveGroups { groups: live }) }
}

/// Checks the permission with a commit for a partition that cannot exist, which changes nothing. No other request tells
/// for a group that does not exist yet.
async fn probe(client: &Client, group: &Group, offsets: &Offsets) -> Result<()> {
    let nowhere = offsets.iter().take(1).map(|(name, it)| (TopicPartition::new(&name.topic, i32::MAX), it.clone()));
    let failures = client.commit_offsets(&group.name, &Member::default(), &nowhere.collect()).await;
    let mut failures = failures.map_err(|cause| failed(group, cause))?.into_values();
    if let Some(cause) = failures.find(|it| it.code == codes::GROUP_AUTHORIZATION_FAILED) {
        return Err(failed(group, cause));
    }
    match group.is_share {
        true => committed(client, group).await.map(drop),
        false => Ok(()),
    }
}

/// Returns the number of groups. Existing offsets are replaced, because a consumer that has started during the restore
/// may have skipped records. They stay if something else has ended the hold, because consumers may then have moved on.
pub(super) async fn commit(client: &Client, targets: &[Target]) -> Result<usize> {
    let released = Vec::from_iter(targets.iter().filter(|it| it.state == State::Complete).map(|it| it.name.as_str()));
    let commits = stream::iter(offsets(targets)).map(async |(group, mut offsets)| {
        if !released.is_empty() {
            let current = committed(client, group).await?;
            offsets.retain(|name, _| !(current.contains(name) && released.contains(&name.topic.as_str())));
        }
        let failures = match group.is_share {
            _ if offsets.is_empty() => return Ok(0),
            true => {
                let starts = offsets.into_iter().map(|(name, it)| (name, it.offset)).collect();
                client.alter_share_offsets(&group.name, &starts).await
            }
            false => client.commit_offsets(&group.name, &Member::default(), &offsets).await,
        };
        let failure = failures.map_or_else(Some, |failures| failures.into_values().next());
        failure.map_or(Ok(1), |cause| Err(failed(group, cause)))
    });
    commits.buffered(CONCURRENT_REQUESTS).try_fold(0, async |sum, count| Ok(sum + count)).await
}

/// Returns the partitions in which the group has an offset.
async fn committed(client: &Client, group: &Group) -> Result<Vec<TopicPartition>> {
    let partitions = if group.is_share {
        let offsets = client.share_offsets(&group.name).await;
        offsets.map(|all| all.into_iter().filter(|(_, it)| it.start_offset.is_some()).map(|it| it.0).collect())
    } else {
        client.committed_offsets(&group.name, None).await.map(|all| all.into_keys().collect())
    };
    match partitions {
        Err(cause) if cause.code == codes::GROUP_ID_NOT_FOUND => Ok(Vec::new()),
        partitions => partitions.map_err(|cause| failed(group, cause)),
    }
}

fn offsets(targets: &[Target]) -> BTreeMap<&Group, Offsets> {
    let mut all: BTreeMap<&Group, Offsets> = BTreeMap::new();
    for Target { name, summary, .. } in targets {
        for (group, offsets) in &summary.groups {
            let named = offsets.iter().map(|(index, it)| (TopicPartition::new(name, *index as i32), it.clone()));
            all.entry(group).or_default().extend(named);
        }
    }
    all
}

fn failed(Group { name, is_share }: &Group, cause: Error) -> RestoreError {
    match cause.code {
        codes::UNKNOWN_MEMBER_ID
        | codes::ILLEGAL_GENERATION
        | codes::REBALANCE_IN_PROGRESS
        | codes::NON_EMPTY_GROUP => RestoreError::LiveGroups { groups: vec![name.clone()] },
        codes::UNSUPPORTED_VERSION if *is_share => RestoreError::NoShareGroups { group: name.clone() },
        codes::GROUP_AUTHORIZATION_FAILED => RestoreError::DeniedGroup { group: name.clone() },
        _ if *is_share && cause.is_retriable() => RestoreError::ShareGroup { group: name.clone(), cause },
        _ => RestoreError::of_request(cause, "set the offsets of", "READ", format!("group {name} or its topics")),
    }
}
