//! `--delete`, with or without the internal topics.

use std::collections::BTreeMap;

use ottla_client::admin::streams_groups::TopologyNodes;
use ottla_client::{Client, Error};

use super::{TYPE, all, internal_topics};
use crate::failure::{Outcome, executed};
use crate::groups::delete::Deletion;
use crate::groups::print_error;
use crate::jdk;
use crate::jopt::Options;

pub(super) async fn groups(client: &Client, options: &Options, groups: Vec<String>) -> Outcome {
    let mut deletion = Deletion::default();
    let groups = deletion.admit(groups, &all(client).await?, TYPE, |group| {
        let message = format!("Group '{group}' does not exist or is not a streams group.");
        Error::new("java.lang.IllegalArgumentException", message)
    });
    // Read the topology first, because it is deleted with the group.
    let mut topics_of =
        internal_topics_of(client, if options.has("delete-all-internal-topics") { &groups } else { &[] }).await;
    deletion.delete(client, groups).await;
    let (mut cleared, mut failures) = (Vec::new(), Vec::new());
    for (group, topics) in deletion.deleted.iter().filter_map(|group| topics_of.remove_entry(group)) {
        let failed = internal_topics::delete(client, topics).await;
        failed.iter().for_each(|(topic, _)| outln!("Failed to delete internal topic: {topic}"));
        match failed.first() {
            Some((_, error)) => failures
                .push(format!("* Internal topics of the streams group '{group}' could not be deleted due to: {error}")),
            None => cleared.push(group),
        }
    }
    deletion.print("streams", &quoted(&deletion.deleted), ".");
    if !failures.is_empty() {
        outln!("Deletion of some associated internal topics failed:\n{}", failures.join("\n"));
    } else if !cleared.is_empty() {
        outln!("Deletion of associated internal topics of the streams groups ({}) was successful.", quoted(&cleared));
    }
    Ok(())
}

/// Returns the internal topics of each group that has any. The result is empty if any group cannot be described.
async fn internal_topics_of(client: &Client, groups: &[String]) -> BTreeMap<String, Vec<String>> {
    let mut topics_of = BTreeMap::new();
    for group in groups {
        match client.describe_streams_group(group, TopologyNodes::Without).await {
            Ok(it) => drop(topics_of.insert(group.clone(), internal_topics::of_group(group, &it.subtopologies))),
            Err(error) => {
                print_error(format_args!("Retrieving internal topics failed due to {error}"));
                err!("{}", executed(error).trace());
                return BTreeMap::new();
            }
        }
    }
    topics_of.retain(|_, topics| !topics.is_empty());
    topics_of
}

fn quoted(groups: &[String]) -> String {
    format!("'{}'", jdk::join(groups, "', '"))
}
