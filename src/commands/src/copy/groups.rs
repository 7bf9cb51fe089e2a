//! Reads the committed offsets of groups, and fits them to the copied slices.

use super::error::{CopyError, Result};
use super::omission::Omission;
use super::options::GroupPattern;
use super::plan::Topic;
use super::progress::note;
use crate::own_command::with_causes;
use crate::words::some_of;
use futures_util::{StreamExt, stream};
use ottla_base::errors::codes;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_client::admin::acls::Operation;
use ottla_client::admin::groups::GroupListing;
use ottla_client::{Backoff, Client, Committed, Error, To, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const CONCURRENT_REQUESTS: usize = 32;

type Offsets = BTreeMap<TopicPartition, Committed>;
pub(super) type Groups = BTreeMap<String, Offsets>;

/// The groups that have offsets in the copied partitions.
#[derive(Default)]
pub(super) struct Found {
    /// Those of `--group`, which a seeded broker has too.
    pub seeded: Groups,
    /// The other consumer and streams groups, which only `ottla restore` reads.
    pub others: Groups,
    /// The start offsets of share groups.
    pub shared: Groups,
    /// Whether the source is known to have no further ones.
    pub has_all: bool,
}

/// A masked copy has only the groups of `patterns`, because their names and metadata stay readable.
pub(super) async fn read(
    client: &Client,
    patterns: &[GroupPattern],
    is_masked: bool,
    topics: &[Topic],
    omissions: &mut Vec<Omission>,
) -> Result<Found> {
    let mut found = Found::default();
    // Whether each is a share group.
    let mut wanted = BTreeMap::new();
    if !is_masked || !patterns.iter().all(GroupPattern::is_name) {
        let mut listed = Vec::new();
        match list(client, &mut listed).await {
            Ok(()) => found.has_all = !is_masked && sees_all(client).await,
            Err(cause) => omissions.push(Omission::UnlistedGroups { why: with_causes(&cause) }),
        }
        wanted.extend(listed.into_iter().map(|it| (it.id.clone(), it.is_share_group())));
    }
    // The list hides a group that the user may not describe, but a request for it tells.
    for pattern in patterns.iter().filter(|it| it.is_name()) {
        wanted.entry(pattern.text.clone()).or_insert(false);
    }
    let selected = topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.is_selected);
    let copied = BTreeSet::from_iter(selected.map(|it| &it.name));
    let mut requests = Vec::new();
    for (name, is_share) in wanted {
        let mut is_named = false;
        for pattern in patterns {
            is_named |= pattern.matches(&name)?;
        }
        requests.extend((is_named || !is_masked).then_some((name, is_share, is_named)));
    }
    let mut responses = stream::iter(requests)
        .map(|it| async move { (offsets(client, &it.0, it.1).await, it) })
        .buffered(CONCURRENT_REQUESTS);
    let mut denied = Vec::new();
    while let Some((offsets, (name, is_share, is_named))) = responses.next().await {
        let mut offsets = match offsets {
            Ok(offsets) => offsets,
            // The group was deleted after the listing.
            Err(cause) if cause.code == codes::GROUP_ID_NOT_FOUND => continue,
            Err(cause) if cause.code == codes::GROUP_AUTHORIZATION_FAILED => {
                denied.push(name);
                continue;
            }
            Err(cause) => return Err(CopyError::of_request(cause, "DESCRIBE", format!("group {name}"))),
        };
        offsets.retain(|partition, _| copied.contains(partition));
        match (is_share, is_named) {
            _ if offsets.is_empty() => None,
            // Moving the records to their masked keys' partitions would leave a start offset without a meaning.
            (true, _) if is_masked => None,
            (true, _) => found.shared.insert(name, offsets),
            (false, true) => found.seeded.insert(name, offsets),
            (false, false) => found.others.insert(name, offsets),
        };
    }
    for pattern in patterns {
        let mut names = found.seeded.keys().chain(&denied);
        if !names.any(|it| pattern.matches(it).unwrap_or_default()) {
            note(&format!("No group of --group {} has committed offsets in these partitions.", pattern.text));
        }
    }
    found.has_all &= denied.is_empty();
    omissions.extend((!denied.is_empty()).then_some(Omission::DeniedGroups { groups: denied }));
    Ok(found)
}

/// Each broker lists only the groups that it coordinates at that moment. So the list is complete only if every
/// partition of the offsets topic has had one leader throughout. Without the permission to see that, it is assumed.
/// After a failure, `listed` has the groups that were found.
async fn list(client: &Client, listed: &mut Vec<GroupListing>) -> ottla_client::Result<()> {
    let coordinators = async || {
        let mut described = client.describe_topics(&[CONSUMER_OFFSETS_TOPIC.to_owned()]).await?;
        let partitions = described.pop_first().and_then(|(_, it)| it.ok()).map(|it| it.partitions);
        Ok::<_, Error>(Vec::from_iter(partitions.iter().flatten().map(|it| it.leader)))
    };
    let (mut backoff, deadline) = (Backoff::new(client.config()), client.deadline());
    loop {
        let before = coordinators().await?;
        let cause = match client.list_groups(&[], &[]).await.map(|groups| *listed = groups) {
            Ok(()) if !before.contains(&None) && before == coordinators().await? => return Ok(()),
            Ok(()) => Error::of(codes::COORDINATOR_NOT_AVAILABLE),
            Err(cause) => cause,
        };
        if !cause.is_retriable() || !backoff.wait(deadline).await {
            return Err(cause);
        }
        client.doubt(To::Any);
    }
}

async fn sees_all(client: &Client) -> bool {
    // Brokers before Kafka 2.8 cannot tell.
    let sees_all = client.authorized_on_cluster().await.is_ok_and(|it| it.allows(Operation::Describe));
    if !sees_all {
        note("Without the permission DESCRIBE on the cluster, the copy has only the groups that you may describe.");
    }
    sees_all
}

async fn offsets(client: &Client, group: &str, is_share: bool) -> ottla_client::Result<Offsets> {
    if !is_share {
        return client.committed_offsets(group, None).await;
    }
    let mut offsets = Offsets::new();
    for (partition, result) in client.share_offset_results(group).await? {
        let start = result?.start_offset.map(|offset| Committed { offset, leader_epoch: -1, metadata: String::new() });
        offsets.extend(start.map(|it| (partition, it)));
    }
    Ok(offsets)
}

/// The metadata is free text of an application, so it can hold anything.
pub(crate) fn drop_metadata(groups: &mut Groups) {
    groups.values_mut().flat_map(BTreeMap::values_mut).for_each(|it| it.metadata.clear());
}

/// Moves each offset into its slice. Otherwise a consumer would fall back to `auto.offset.reset`.
pub(crate) fn clamp(groups: &mut Groups, topics: &[Topic]) {
    for (name, offsets) in groups {
        let mut moved = Vec::new();
        for partition in topics.iter().flat_map(|topic| &topic.partitions) {
            let Some(Committed { offset, .. }) = offsets.get_mut(&partition.name) else { continue };
            let clamped = (*offset).clamp(partition.slice.start, partition.slice.end);
            if clamped != *offset {
                moved.push(format!("{} from {offset} to {clamped}", partition.name));
                *offset = clamped;
            }
        }
        if !moved.is_empty() {
            note(&format!(
                "Group {name} has offsets outside the copied records. They were moved: {}.",
                some_of(&moved)
            ));
        }
    }
}
