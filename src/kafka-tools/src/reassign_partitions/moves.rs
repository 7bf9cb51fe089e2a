//! Moves of replicas between the log directories of their brokers.

use super::current::{ReplicaDirs, replica_dirs};
use super::plan::{Dirs, Replica};
use super::{plural, terse};
use crate::failure::{Outcome, executed};
use crate::jdk;
use crate::operations::command_failed;
use ottla_base::errors::codes;
use ottla_client::Client;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(100);

/// Starts the moves. A broker rejects a move until the reassignment has created its replica, so requests are retried.
pub(super) async fn start(client: &Client, mut pending: Dirs, timeout: Duration) -> Outcome {
    let begin = Instant::now();
    loop {
        for (replica, dir) in std::mem::take(&mut pending) {
            let Replica { broker, partition } = &replica;
            match client.alter_replica_log_dir(*broker, partition, &dir).await {
                Ok(()) => outln!(
                    "Successfully started moving log directory to {dir} for replica {partition} with broker {broker} "
                ),
                Err(error) if error.code == codes::REPLICA_NOT_AVAILABLE => drop(pending.insert(replica, dir)),
                Err(error) => {
                    return Err(command_failed(format!("Failed to alter dir for {replica}"))
                        .caused_by(executed(error))
                        .into());
                }
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        if begin.elapsed() >= timeout {
            let (s, names) = (plural(pending.len()), jdk::join(pending.keys(), ","));
            return Err(terse(&format!("Timed out before log directory move{s} could be started for: {names}")));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Prints the state of each move. Returns true if all replicas exist and none is moving.
pub(super) async fn verify(client: &Client, targets: &Dirs) -> Outcome<bool> {
    let replica_dirs = replica_dirs(client, targets.keys().cloned().collect()).await?;
    outln!("{}", jdk::join(targets.iter().map(|(replica, target)| state(replica, target, &replica_dirs)), "\n"));
    Ok(targets
        .keys()
        .all(|replica| replica_dirs.current.contains_key(replica) && !replica_dirs.future.contains_key(replica)))
}

fn state(replica: &Replica, target: &str, replica_dirs: &ReplicaDirs) -> String {
    let Replica { broker, partition } = replica;
    match (replica_dirs.current.get(replica), replica_dirs.future.get(replica)) {
        (None, _) => format!(
            "Partition {partition} is not found in any live log dir on broker {broker}. There is likely an offline log \
             directory on the broker."
        ),
        (Some(dir), None) if dir == target => format!("Reassignment of replica {replica} completed successfully."),
        (Some(dir), None) => {
            format!("Partition {partition} on broker {broker} is not being moved from log dir {dir} to {target}.")
        }
        (_, Some(dir)) if dir == target => format!("Reassignment of replica {replica} is still in progress."),
        (_, Some(dir)) => {
            format!("Partition {partition} on broker {broker} is being moved to log dir {dir} instead of {target}.")
        }
    }
}

/// Cancels each move by reassigning the replica to its current directory.
pub(super) async fn cancel(client: &Client, targets: &Dirs, timeout: Duration) -> Outcome {
    let ReplicaDirs { mut current, future } = replica_dirs(client, targets.keys().cloned().collect()).await?;
    current.retain(|replica, _| targets.contains_key(replica) && future.contains_key(replica));
    if current.is_empty() {
        // Kafka prints no newline here.
        out!("None of the specified partition moves are active.");
    }
    start(client, current, timeout).await
}
