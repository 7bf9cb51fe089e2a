//! `--reset-offsets` and `--delete-offsets`.

use ottla_base::errors::codes;
use ottla_client::admin::streams_groups::TopologyNodes;
use ottla_client::{Client, TopicPartition};
use ottla_protocol::messages::streams_group_describe_response::Subtopology;

use super::internal_topics;
use crate::failure::{Outcome, executed, rethrown};
use crate::groups::partitions::{Offsets, in_hash_order, named};
use crate::groups::reset::{self, Reset, SCENARIOS};
use crate::groups::table::Width::Fixed;
use crate::groups::{self, is_inactive, print_error};
use crate::jopt::Options;

/// Selects topics of a subtopology.
type Topics = fn(&Subtopology) -> Vec<&str>;

pub(super) async fn reset(client: &Client, options: &Options, groups: Vec<String>) -> Outcome {
    let mut plans = Vec::new();
    for group in groups {
        let reset = Reset { client, options, group: &group };
        let plan = match client.describe_streams_group(&group, TopologyNodes::Without).await {
            Ok(described) if is_inactive(&described.group.group_state) => {
                let plan = reset_inactive(reset).await?;
                if options.has("execute") {
                    delete_internal_topics(reset, &described.subtopologies).await;
                }
                plan
            }
            Ok(described) => {
                reset.report_active_group(&described.group.group_state);
                Offsets::new()
            }
            Err(error) if error.code == codes::GROUP_ID_NOT_FOUND => reset_inactive(reset).await?,
            Err(error) => return Err(rethrown(error).into()),
        };
        plans.push((group, plan));
    }
    reset::print_in(options, &plans, [Fixed(30), Fixed(30), Fixed(15)]);
    Ok(())
}

async fn reset_inactive(reset: Reset<'_>) -> Outcome<Offsets> {
    let plan = reset.plan(&SCENARIOS, &scope(reset).await?, committed(reset, read_topics)).await?;
    if reset.options.has("execute") {
        reset.commit(&plan).await?;
    }
    Ok(plan)
}

async fn scope(reset @ Reset { options, group, .. }: Reset<'_>) -> Outcome<Vec<TopicPartition>> {
    if options.has("all-input-topics") {
        return Ok(in_hash_order(&committed(reset, input_topics).await?));
    }
    if options.count(&["input-topic", "from-file"]) == 0 {
        return Err(options.usage("One of the reset scopes should be defined: --all-input-topics, --input-topic."));
    }
    let partitions = reset.named("input-topic").await?;
    reset.check_leaders(&partitions).await?;
    let committed = reset.committed().await?;
    if partitions.iter().all(|partition| committed.contains_key(partition)) {
        return Ok(partitions);
    }
    print_error(format_args!("One or more topics are not part of the group '{group}'."));
    Ok(Vec::new())
}

async fn delete_internal_topics(Reset { client, options, group }: Reset<'_>, subtopologies: &[Subtopology]) {
    let topics = if options.has("delete-all-internal-topics") {
        internal_topics::of_group(group, subtopologies)
    } else {
        options.values("delete-internal-topic").into_iter().map(str::to_owned).collect()
    };
    let Some((_, error)) = internal_topics::delete(client, topics).await.into_iter().next() else { return };
    let failed = format!("Deleting internal topics for group '{group}' failed");
    if error.code == codes::UNKNOWN_TOPIC_OR_PARTITION {
        return print_error(format_args!("{failed} because the topics do not exist."));
    }
    print_error(format_args!("{failed} due to {error}"));
    err!("{}", executed(error).trace());
}

pub(super) async fn delete(client: &Client, options: &Options) -> Outcome {
    let group = options.text("group")?;
    let scope = if options.has("all-input-topics") {
        (committed(Reset { client, options, group }, input_topics).await?.into_keys().collect(), Vec::new())
    } else {
        named(options, "input-topic")?
    };
    groups::delete::offsets(client, group, scope).await
}

/// Returns the group's committed offsets for the selected topics of its topology.
async fn committed(reset: Reset<'_>, topics: Topics) -> Outcome<Offsets> {
    let described = reset.client.describe_streams_group(reset.group, TopologyNodes::Without).await.map_err(rethrown)?;
    let topics = Vec::from_iter(described.subtopologies.iter().flat_map(topics));
    let mut offsets = reset.committed().await?;
    offsets.retain(|partition, _| topics.contains(&partition.topic.as_str()));
    Ok(offsets)
}

/// Returns the topics that come from outside the application.
pub(super) fn input_topics(subtopology: &Subtopology) -> Vec<&str> {
    subtopology.source_topics.iter().map(|name| name.as_str()).collect()
}

/// Returns the topics that a subtopology reads: its input topics and repartition topics.
pub(super) fn read_topics(subtopology: &Subtopology) -> Vec<&str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|it| it.name.as_str());
    input_topics(subtopology).into_iter().chain(repartitioned).collect()
}
