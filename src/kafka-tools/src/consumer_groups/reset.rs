//! `--reset-offsets`: makes a plan for each group without members, and with `--execute` commits it.

use ottla_base::errors::codes;
use ottla_client::{Client, TopicPartition};

use crate::failure::{Outcome, rethrown};
use crate::groups::is_inactive;
use crate::groups::partitions::{Offsets, in_hash_order};
use crate::groups::reset::{self, Reset, SCENARIOS};
use crate::jopt::Options;

pub(super) async fn offsets(client: &Client, options: &Options, groups: Vec<String>) -> Outcome {
    let mut plans = Vec::new();
    for group in groups {
        let plan = run(Reset { client, options, group: &group }).await?;
        plans.push((group, plan));
    }
    reset::print(options, &plans);
    Ok(())
}

async fn run(reset: Reset<'_>) -> Outcome<Offsets> {
    match reset.client.describe_consumer_group(reset.group).await.map(|described| described.state) {
        Ok(state) if !is_inactive(&state) => {
            reset.report_active_group(&state);
            return Ok(Offsets::new());
        }
        Err(error) if error.code != codes::GROUP_ID_NOT_FOUND => return Err(rethrown(error).into()),
        _ => {}
    }
    let partitions = scope(reset).await?;
    reset.check_leaders(&partitions).await?;
    let plan = reset.plan(&SCENARIOS, &partitions, reset.committed()).await?;
    if reset.options.has("execute") {
        reset.commit(&plan).await?;
    }
    Ok(plan)
}

async fn scope(reset @ Reset { options, .. }: Reset<'_>) -> Outcome<Vec<TopicPartition>> {
    if options.has("all-topics") {
        return Ok(in_hash_order(&reset.committed().await?));
    }
    if options.count(&["topic", "from-file"]) == 0 {
        return Err(options.usage("One of the reset scopes should be defined: --all-topics, --topic."));
    }
    reset.named("topic").await
}
