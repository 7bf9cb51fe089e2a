//! `--reset-offsets` and `--delete-offsets`.

use std::collections::BTreeSet;

use ottla_base::errors::codes;
use ottla_client::{Client, Error};

use super::options::SCENARIOS;
use crate::failure::{Failure, Outcome};
use crate::groups::partitions::Offsets;
use crate::groups::reset::{self, Reset};
use crate::groups::table::Width::{AtLeast, Fixed};
use crate::groups::table::table;
use crate::groups::{is_inactive, print_error};
use crate::jdk;
use crate::jopt::Options;

pub(super) async fn reset(client: &Client, options: &Options) -> Outcome {
    let group = options.text("group")?;
    match client.describe_share_group(group).await {
        Ok(described) if !is_inactive(&described.state) => {
            return Err(Failure::said(format!("Share group '{group}' is not empty.")));
        }
        Err(error) if error.code != codes::GROUP_ID_NOT_FOUND => return Err(Failure::said(error.message)),
        _ => {}
    }
    let reset = Reset { client, options, group };
    let partitions = if options.has("topic") {
        reset.named("topic").await?
    } else {
        jdk::hash_set(client.share_offsets(group).await?.into_keys().collect())
    };
    reset.check_leaders(&partitions).await?;
    let plan = reset.plan(&SCENARIOS, &partitions, start_offsets(client, group)).await?;
    if options.has("execute") {
        alter(client, group, &plan).await?;
    }
    reset::print(options, (!plan.is_empty()).then(|| (group.to_owned(), plan)).as_slice());
    Ok(())
}

async fn start_offsets(client: &Client, group: &str) -> Outcome<Offsets> {
    let offsets = client.share_offsets(group).await?.into_iter();
    Ok(offsets.filter_map(|(partition, it)| Some((partition, it.start_offset?))).collect())
}

async fn alter(client: &Client, group: &str, plan: &Offsets) -> Outcome {
    let rejected = client.alter_share_offsets(group, plan).await?;
    let partitions = jdk::hash_set(rejected.keys().cloned().collect());
    let Some(first) = partitions.first().map(|partition| &rejected[partition]) else { return Ok(()) };
    let message = format!(
        "{} Failed altering group offsets for the following partitions: {}",
        first.message,
        jdk::list(&partitions)
    );
    Err(Error::with(first.code, message.trim_start()).into())
}

pub(super) async fn delete(client: &Client, options: &Options) -> Outcome {
    let topics = jdk::hash_set(options.values("topic").into_iter().map(str::to_owned).collect());
    let failures = client.delete_share_offsets(options.text("group")?, &topics).await;
    let failure = |topic: &String| failures.as_ref().map_or_else(Some, |failures| failures.get(topic));
    if let Some(error) = topics.iter().find_map(failure) {
        match error.code {
            codes::INVALID_GROUP_ID
            | codes::GROUP_ID_NOT_FOUND
            | codes::GROUP_AUTHORIZATION_FAILED
            | codes::NON_EMPTY_GROUP => print_error(&error.message),
            codes::TOPIC_AUTHORIZATION_FAILED | codes::UNKNOWN_TOPIC_OR_PARTITION => {}
            _ => print_error(format_args!("Encounter some unknown error: {error}")),
        }
    }
    let rows = BTreeSet::from_iter(&topics).into_iter().map(|topic| {
        vec![topic.clone(), failure(topic).map_or("Successful".to_owned(), |error| format!("Error: {}", error.message))]
    });
    outln!("\n{}", table(&[("TOPIC", AtLeast(15)), ("STATUS", Fixed(0))], &Vec::from_iter(rows)));
    Ok(())
}
