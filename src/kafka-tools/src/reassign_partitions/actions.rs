//! `--list`, `--execute`, `--verify` and `--cancel`.

use super::current::{self, Unknown};
use super::plan::{Assignment, Plan};
use super::throttles::{self, Rates};
use super::{moves, plural, terse};
use crate::failure::{Exception, Outcome, executed};
use crate::jdk;
use crate::jdk::hash_set;
use crate::jopt::Options;
use crate::operations::{command_failed, live_nodes};
use ottla_base::errors::codes;
use ottla_client::admin::reassignments::{Reassignment, ReplicationFactor};
use ottla_client::{Client, Error, TopicPartition};
use std::time::Duration;

pub(super) async fn list(client: &Client) -> Outcome {
    let ongoing = client.list_reassignments().await.map_err(executed)?;
    outln!(
        "{}",
        if ongoing.is_empty() { "No partition reassignments found." } else { "Current partition reassignments:" }
    );
    for (partition, Reassignment { replicas, adding, removing }) in ongoing {
        let parts = [("replicas", replicas), ("adding", adding), ("removing", removing)];
        let parts = parts
            .iter()
            .filter(|(_, ids)| !ids.is_empty())
            .map(|(name, ids)| format!("{name}: {}.", jdk::join(ids, ",")));
        outln!("{partition}: {}", jdk::join(parts, " "));
    }
    Ok(())
}

pub(super) async fn execute(client: &Client, options: &Options, plan: &Plan) -> Outcome {
    let (rates, timeout) = (Rates::of(options)?, timeout(options)?);
    plan.check()?;
    let ongoing = client.list_reassignments().await.map_err(executed)?;
    if !ongoing.is_empty() && !options.has("additional") {
        return Err(terse(
            "Cannot execute because there is an existing partition assignment.  Use --additional to override this and \
             create a new partition assignment in addition to the existing one. The --additional flag can also be \
             used to change the throttle by resubmitting the current reassignment.",
        ));
    }
    let before = print_rollback_plan(client, plan).await?;
    rates.set(client, plan, &before, &ongoing).await?;
    let stays = options.has("disallow-replication-factor-change");
    let factor = if stays { ReplicationFactor::Stays } else { ReplicationFactor::MayChange };
    let targets: Vec<_> = plan.assignment.iter().map(|(partition, brokers)| (partition, Some(&brokers[..]))).collect();
    let failures = alter(client, &targets, factor).await;
    if !failures.is_empty() {
        return Err(terse(&format!("Error reassigning partition(s):\n{}", failures.join("\n"))));
    }
    let names = jdk::join(plan.assignment.keys(), ",");
    outln!("Successfully started partition reassignment{} for {names}", plural(targets.len()));
    moves::start(client, plan.dirs.clone(), timeout).await
}

fn timeout(options: &Options) -> Result<Duration, Exception> {
    Ok(Duration::from_millis(options.number::<i64>("timeout")?.and_then(|ms| ms.try_into().ok()).unwrap_or(0)))
}

/// Checks that the plan's brokers and partitions exist. Prints and returns their current assignment.
async fn print_rollback_plan(client: &Client, plan: &Plan) -> Result<Assignment, Exception> {
    let live = live_nodes(client).await?;
    if let Some(id) = plan.brokers().into_iter().find(|id| live.iter().all(|node| node.id != *id)) {
        return Err(command_failed(format!("Unknown broker id {id}")));
    }
    let mut before = current::assignment(client, &plan.topics(), Unknown::Failure).await?;
    before.retain(|partition, _| plan.assignment.contains_key(partition));
    let missing = hash_set(plan.assignment.keys().filter(|it| !before.contains_key(it)).cloned().collect());
    if !missing.is_empty() {
        let message = format!("Unable to find partition: {}", jdk::join(missing, ", "));
        return Err(executed(Error::with(codes::UNKNOWN_TOPIC_OR_PARTITION, message)));
    }
    outln!("Current partition replica assignment\n\n{}\n", current::as_plan(client, &before, &live).await?);
    outln!("Save this to use as the --reassignment-json-file option during rollback");
    Ok(before)
}

/// Starts or cancels reassignments, and returns an error line for each partition that fails.
async fn alter(
    client: &Client,
    targets: &[(&TopicPartition, Option<&[i32]>)],
    factor: ReplicationFactor,
) -> Vec<String> {
    let result = client.alter_reassignments(targets, factor).await;
    let failure = |partition| result.as_ref().map_or_else(Some, |failures| failures.get(partition));
    targets.iter().filter_map(|&(partition, _)| Some(format!("{partition}: {}", failure(partition)?.message))).collect()
}

pub(super) async fn verify(client: &Client, options: &Options, plan: &Plan) -> Outcome {
    let ongoing = client.list_reassignments().await.map_err(executed)?;
    let assignment = current::assignment(client, &plan.topics(), Unknown::Empty).await?;
    outln!("Status of partition reassignment:");
    for (partition, target) in &plan.assignment {
        match assignment.get(partition).map_or(&[][..], Vec::as_slice) {
            _ if ongoing.contains_key(partition) => {
                outln!("Reassignment of partition {partition} is still in progress.")
            }
            brokers if brokers == target => outln!("Reassignment of partition {partition} is completed."),
            brokers => outln!(
                "There is no active reassignment of partition {partition}, but replica set is {} rather than {}.",
                jdk::join(brokers, ","),
                jdk::join(target, ",")
            ),
        }
    }
    let have_moved = moves::verify(client, &plan.dirs).await?;
    // Keep the brokers' throttles while reassignments of other plans are running.
    if have_moved && ongoing.is_empty() && !options.has("preserve-throttles") {
        throttles::clear(client, plan).await?;
    }
    Ok(())
}

pub(super) async fn cancel(client: &Client, options: &Options, plan: &Plan) -> Outcome {
    let timeout = timeout(options)?;
    let mut active = client.list_reassignments().await.map_err(executed)?;
    active.retain(|partition, it| plan.assignment.contains_key(partition) && it.adding.len() + it.removing.len() > 0);
    if active.is_empty() {
        outln!("None of the specified partition reassignments are active.");
    } else {
        let targets: Vec<_> = active.keys().map(|partition| (partition, None)).collect();
        let failures = alter(client, &targets, ReplicationFactor::MayChange).await;
        if !failures.is_empty() {
            let (s, lines) = (plural(failures.len()), failures.join("\n"));
            return Err(terse(&format!("Error cancelling partition reassignment{s} for:\n{lines}")));
        }
        outln!(
            "Successfully cancelled partition reassignment{} for: {}",
            plural(active.len()),
            jdk::join(active.keys(), ",")
        );
    }
    moves::cancel(client, &plan.dirs, timeout).await?;
    if !options.has("preserve-throttles") {
        throttles::clear(client, plan).await?;
    }
    Ok(())
}
