//! Reads the committed offsets of groups, and fits them to the copied slices.

use super::error::{CopyError, Result};
use super::omission::{Allowed, Omission};
use super::plan::Topic;
use super::progress::note;
use crate::words::some_of;
use futures_util::{StreamExt, stream};
use ottla_client::{Client, Committed, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const CONCURRENT_REQUESTS: usize = 8;

pub(super) type Groups = BTreeMap<String, BTreeMap<TopicPartition, Committed>>;

pub(super) async fn read(client: &Client, names: &[String], topics: &[Topic], allowed: Allowed<'_>) -> Result<Groups> {
    let selected = topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.is_selected);
    let copied = BTreeSet::from_iter(selected.map(|it| &it.name));
    let mut groups = Groups::new();
    let mut responses = stream::iter(BTreeSet::from_iter(names))
        .map(|name| async move { (name, client.committed_offsets(name, None).await) })
        .buffered(CONCURRENT_REQUESTS);
    while let Some((name, offsets)) = responses.next().await {
        let mut offsets = offsets.map_err(|cause| CopyError::of_request(cause, "DESCRIBE", format!("group {name}")))?;
        offsets.retain(|partition, _| copied.contains(partition));
        if offsets.is_empty() {
            allowed.accept(Omission::NoOffsets { group: name.clone() })?;
        } else {
            groups.insert(name.clone(), offsets);
        }
    }
    Ok(groups)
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
