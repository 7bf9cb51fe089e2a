//! `--delete` and `--delete-offsets`.

use ottla_base::errors::codes;
use ottla_client::admin::groups::GroupListing;
use ottla_client::{Client, Error, TopicPartition, error};

use super::print_error;
use super::table::Width::{AtLeast, Fixed};
use super::table::{cell, table};
use crate::failure::{Outcome, executed};
use crate::jdk;

/// The result of `--delete` for each group.
#[derive(Default)]
pub(crate) struct Deletion {
    pub deleted: Vec<String>,
    failures: Vec<(String, Error)>,
}

impl Deletion {
    /// Returns the `groups` that are `listed` as empty, and records the others as failed. The check is needed because
    /// DeleteGroups deletes groups of any type. `kind` must be capitalised.
    pub(crate) fn admit(
        &mut self,
        groups: Vec<String>,
        listed: &[GroupListing],
        kind: &str,
        unlisted: fn(&str) -> Error,
    ) -> Vec<String> {
        let mut admitted = Vec::new();
        for group in groups {
            let rejection = match listed.iter().find(|it| it.id == group).map(|it| it.state.as_str()) {
                Some("Empty") => {
                    admitted.push(group);
                    continue;
                }
                Some("Dead") => Error::new(
                    "java.lang.IllegalStateException",
                    format!("{kind} group '{group}' group state is DEAD."),
                ),
                Some(_) => Error::with(codes::NON_EMPTY_GROUP, format!("{kind} group '{group}' is not EMPTY.")),
                None => unlisted(&group),
            };
            self.failures.push((group, rejection));
        }
        admitted
    }

    pub(crate) async fn delete(&mut self, client: &Client, groups: Vec<String>) {
        for group in groups {
            match client.delete_group(&group).await {
                Ok(()) => self.deleted.push(group),
                Err(error) => self.failures.push((group, error)),
            }
        }
        jdk::hash_order(&mut self.failures, |(group, _)| jdk::string_hash(group));
    }

    /// Formats the deleted groups as `'a', 'b'`.
    pub(crate) fn quoted(&self) -> String {
        jdk::join(self.deleted.iter().map(|group| format!("'{group}'")), ", ")
    }

    /// Prints the result. `deleted` lists the groups in the calling tool's format, and `end` follows it if others
    /// failed.
    pub(crate) fn print(&self, kind: &str, deleted: &str, end: &str) {
        if self.failures.is_empty() {
            return outln!("Deletion of requested {kind} groups ({deleted}) was successful.");
        }
        print_error(format_args!("Deletion of some {kind} groups failed:"));
        for (group, error) in &self.failures {
            outln!("* Group '{group}' could not be deleted due to: {error}");
        }
        if !self.deleted.is_empty() {
            outln!("\nThese {kind} groups were deleted successfully: {deleted}{end}");
        }
    }
}

/// Deletes a consumer or streams group's offsets for these partitions, and for all partitions of these topics.
pub(crate) async fn offsets(
    client: &Client,
    group: &str,
    (mut partitions, topics): (Vec<TopicPartition>, Vec<String>),
) -> Outcome {
    let mut results = Vec::new();
    for (name, topic) in client.describe_topics(&topics).await.map_err(executed)? {
        match topic {
            Ok(topic) => partitions.extend(topic.partitions.iter().map(|it| TopicPartition::new(&name, it.partition))),
            Err(error) => results.push((TopicPartition::new(&name, -1), Some(error))),
        }
    }
    partitions.sort();
    partitions.dedup();
    let failures = client.delete_offsets(group, &partitions).await;
    print_summary(group, failures.as_ref().map_or_else(Some, |failures| failures.values().next()));
    for partition in partitions {
        let failure = failures.as_ref().map_or_else(Some, |failures| failures.get(&partition));
        results.push((partition, failure.cloned()));
    }
    results.sort_by_cached_key(|(it, _)| format!("{}{}", it.topic, it.partition));
    let rows = results.into_iter().map(|(it, failure)| {
        let status = failure.map_or("Successful".to_owned(), |error| format!("Error: {error}"));
        vec![it.topic, cell((it.partition >= 0).then_some(it.partition)), status]
    });
    let columns = [("TOPIC", AtLeast(15)), ("PARTITION", Fixed(10)), ("STATUS", Fixed(15))];
    outln!("\n{}", table(&columns, &Vec::from_iter(rows)));
    Ok(())
}

fn print_summary(group: &str, failure: Option<&Error>) {
    let Some(&Error { code, .. }) = failure else {
        return outln!("Request succeeded for deleting offsets from group {group}.");
    };
    match code {
        codes::INVALID_GROUP_ID
        | codes::GROUP_ID_NOT_FOUND
        | codes::GROUP_AUTHORIZATION_FAILED
        | codes::NON_EMPTY_GROUP => {
            print_error(Error::of(code).message);
        }
        codes::GROUP_SUBSCRIBED_TO_TOPIC | codes::TOPIC_AUTHORIZATION_FAILED | codes::UNKNOWN_TOPIC_OR_PARTITION => {
            print_error("Encountered some partition-level error, see the follow-up details.");
        }
        _ => print_error(format_args!("Encountered some unknown error: {}", error::name_of(code))),
    }
}
