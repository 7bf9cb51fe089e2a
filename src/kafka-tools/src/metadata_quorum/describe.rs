//! `describe --status` and `describe --replication`.

use crate::argparse::Given;
use crate::failure::{Exception, Failure, Outcome, executed};
use crate::jdk;
use crate::output::Table;
use ottla_base::ids::uuid_to_text;
use ottla_client::Client;
use ottla_client::admin::cluster::Fenced;
use ottla_client::admin::quorum::{Quorum, QuorumState, ReplicaState};

const NEVER: i64 = -1;

pub(super) async fn run(client: &Client, given: &Given) -> Outcome {
    let rejection = match (given.has("--status"), given.has("--replication")) {
        (true, true) => "Only one of --status or --replication should be specified with describe sub-command",
        (false, false) => "One of --status or --replication must be specified with describe sub-command",
        (true, false) if given.has("--human-readable") => {
            "The option --human-readable is only supported along with --replication"
        }
        (true, false) => {
            let cluster = client.describe_cluster(Fenced::Omit).await.map_err(executed)?;
            return status(cluster.id.as_deref(), &client.describe_quorum().await.map_err(executed)?);
        }
        (false, true) => {
            let quorum = client.describe_quorum().await.map_err(executed)?;
            return replication(
                &quorum.state,
                given.has("--human-readable").then(|| chrono::Utc::now().timestamp_millis()),
            );
        }
    };
    Err(Failure::said(rejection))
}

fn leader(state: &QuorumState) -> Result<&ReplicaState, Exception> {
    let leader = state.current_voters.iter().find(|voter| voter.replica_id == state.leader_id);
    leader.ok_or_else(|| Exception::new("java.util.NoSuchElementException", "No value present"))
}

fn status(cluster_id: Option<&str>, quorum: &Quorum) -> Outcome {
    let state = &quorum.state;
    let leader = leader(state)?;
    let last = state.current_voters.iter().min_by_key(|voter| voter.log_end_offset).unwrap_or(leader);
    let lag_ms = match (leader.last_caught_up_timestamp, last.last_caught_up_timestamp) {
        _ if last.replica_id == leader.replica_id => 0,
        (NEVER, _) | (_, NEVER) => NEVER,
        (of_leader, of_last) => of_leader.wrapping_sub(of_last),
    };
    let nodes = |replicas: &[ReplicaState]| jdk::list(replicas.iter().map(|replica| node(quorum, replica)));
    outln!("ClusterId:              {}", cluster_id.unwrap_or("null"));
    outln!("LeaderId:               {}", state.leader_id.0);
    outln!("LeaderEpoch:            {}", state.leader_epoch);
    outln!("HighWatermark:          {}", state.high_watermark);
    outln!("MaxFollowerLag:         {}", leader.log_end_offset.wrapping_sub(last.log_end_offset));
    outln!("MaxFollowerLagTimeMs:   {lag_ms}");
    outln!("CurrentVoters:          {}", nodes(&state.current_voters));
    outln!("CurrentObservers:       {}", nodes(&state.observers));
    Ok(())
}

fn node(quorum: &Quorum, replica: &ReplicaState) -> String {
    let mut fields = format!("\"id\": {}", replica.replica_id.0);
    if !replica.replica_directory_id.is_nil() {
        fields += &format!(", \"directoryId\": \"{}\"", uuid_to_text(replica.replica_directory_id));
    }
    let own = quorum.endpoints.iter().filter(|(id, _)| *id == replica.replica_id.0);
    let endpoints = jdk::join(own.map(|(_, endpoint)| format!("\"{endpoint}\"")), ", ");
    if !endpoints.is_empty() {
        fields += &format!(", \"endpoints\": [{endpoints}]");
    }
    format!("{{{fields}}}")
}

/// Prints the replication table. If `now_ms` is given, times are shown relative to it.
fn replication(state: &QuorumState, now_ms: Option<i64>) -> Outcome {
    let leader = leader(state)?;
    let followers = state.current_voters.iter().filter(|voter| voter.replica_id != state.leader_id);
    let replicas = std::iter::once((leader, "Leader"))
        .chain(followers.map(|voter| (voter, "Follower")))
        .chain(state.observers.iter().map(|observer| (observer, "Observer")));
    let mut table = Table::new("NodeId DirectoryId LogEndOffset Lag LastFetchTimestamp LastCaughtUpTimestamp Status");
    for (replica, status) in replicas {
        table.row(&[
            &replica.replica_id.0,
            &uuid_to_text(replica.replica_directory_id),
            &replica.log_end_offset,
            &leader.log_end_offset.wrapping_sub(replica.log_end_offset),
            &time("last fetch", replica.last_fetch_timestamp, now_ms)?,
            &time("last caught up", replica.last_caught_up_timestamp, now_ms)?,
            &status,
        ]);
    }
    table.print();
    Ok(())
}

fn time(what: &str, at_ms: i64, now_ms: Option<i64>) -> Result<String, Exception> {
    match now_ms.filter(|_| at_ms != NEVER) {
        None => Ok(at_ms.to_string()),
        Some(now_ms) if (1..=now_ms).contains(&at_ms) => Ok(format!("{} ms ago", now_ms - at_ms)),
        Some(now_ms) => Err(Exception::kafka(
            "KafkaException",
            format!(
                "Error while computing relative time, possible drift in system clock.\n\
                 Current timestamp is {now_ms}, {what} timestamp is {at_ms}"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_readable_time_is_in_the_past_or_never() {
        assert_eq!(time("last fetch", 700, Some(1000)).unwrap(), "300 ms ago");
        assert_eq!(time("last fetch", NEVER, Some(1000)).unwrap(), "-1");
        assert!(time("last fetch", 1001, Some(1000)).unwrap_err().message.ends_with("last fetch timestamp is 1001"));
    }
}
