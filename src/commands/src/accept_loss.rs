//! `ottla accept-loss`: gives up the lost offsets of a partition that no replica can restore, so that readers skip them.
//!
//! It asks every replica what it has lost, shows what would be given up, and asks for confirmation. The leader then
//! gives the offsets up, and the followers repair their logs from it.
//!
//! Invariant: offsets that a running replica can restore are never given up.

use crate::own_command;
use ottla_base::errors::codes;
use ottla_client::{Client, Error, Result, To};
use ottla_kafka_tools::outln;
use ottla_protocol::lost_offsets::{LostOffsetsRequest, LostOffsetsResponse};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

const NAME: &str = "accept-loss";
/// The exit code when the user has not confirmed.
const DECLINED: u8 = 3;
/// How long a broker may take to describe its replica before it counts as unreachable.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for giving up offsets. It is long because the leader rewrites a segment for each range of offsets.
const GIVE_UP_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub topic: String,
    pub partition: i32,
    /// Whether `--yes` was given, which skips the confirmation prompt.
    pub is_confirmed: bool,
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, main(options))
}

async fn main(options: &Options) -> Result<u8> {
    let warn = |_: &str, text: &str| own_command::warn_once(NAME, text);
    let client = own_command::connect(NAME, &options.bootstrap_server, options.command_config.as_deref(), warn).await?;
    let name = format!("{}-{}", options.topic, options.partition);
    let (leader, followers, isr) = replicas_of(&client, options).await?;
    let leading = send_lost_offsets_request(&client, options, leader, &[]).await?;
    if !leading.is_leader {
        return Err(Error::kafka(format!("broker {leader} no longer leads {name}. Run the command again")));
    }
    outln!("Broker {leader} (leader): {}", describe(&leading));
    let (mut following, mut unreachable) = (BTreeMap::new(), Vec::new());
    for id in followers {
        match send_lost_offsets_request(&client, options, id, &[]).await {
            Ok(log) => outln!("Broker {id}: {}", describe(following.entry(id).or_insert(log))),
            Err(error) if isr.contains(&id) => {
                let cause = error.message.trim_end_matches('.');
                let text = format!("broker {id} is in the ISR and may have the records, but cannot be asked ({cause})");
                return Err(Error::kafka(format!("{text}. Run the command again, or stop that broker")));
            }
            Err(error) => {
                outln!("Broker {id}: unknown ({})", error.message.trim_end_matches('.'));
                unreachable.push(id);
            }
        }
    }
    let gone = unrestorable(&leading, following.values());
    if gone.is_empty() {
        // Notify the followers anyway, because an earlier run may have been interrupted before it did so.
        retry_repairs(&client, options, &following).await;
        match following.values().chain([&leading]).all(|log| log.lost.is_empty()) {
            true => outln!("No offsets of {name} are lost."),
            false => outln!("Other replicas have these records, and the repair is automatic. Nothing was changed."),
        }
        return Ok(0);
    }
    print_consequences(&name, &gone, &leading, &unreachable);
    for (id, log) in &following {
        let intact = without(&gone, &without(&gone, &intact_offsets(log)));
        if !intact.is_empty() {
            outln!(
                "- Broker {id} has offsets {} intact, but a compacted log is only copied completely. They are deleted there too: \
                 to keep them, copy its segment files first.",
                list(&intact)
            );
        }
    }
    if !options.is_confirmed && !is_confirmed() {
        outln!("Nothing was changed.");
        return Ok(DECLINED);
    }
    let after = send_lost_offsets_request(&client, options, leader, &gone).await?;
    if !after.is_leader || without(&gone, &after.lost) != gone {
        return Err(Error::kafka(format!("the leader of {name} still has lost offsets. Run the command again")));
    }
    retry_repairs(&client, options, &following).await;
    outln!("Offsets {} of {name} are given up.", list(&gone));
    Ok(0)
}

/// Makes followers request their lost offsets again, which the leader may have given up since they last did.
async fn retry_repairs(client: &Client, options: &Options, following: &BTreeMap<i32, LostOffsetsResponse>) {
    // An empty range gives up nothing, even if the broker has become the leader.
    let nothing = 0..0;
    for id in following.keys() {
        if let Err(error) = send_lost_offsets_request(client, options, *id, std::slice::from_ref(&nothing)).await {
            outln!("Broker {id} was not told to repair its log. Run the command again: {}", error.message);
        }
    }
}

/// Returns the partition's leader, its followers and its ISR.
async fn replicas_of(client: &Client, Options { topic, partition, .. }: &Options) -> Result<(i32, Vec<i32>, Vec<i32>)> {
    let described = client.describe_topics(std::slice::from_ref(topic)).await?.into_values().next();
    let partitions = match described {
        Some(Err(error)) if error.code != codes::UNKNOWN_TOPIC_OR_PARTITION => return Err(error),
        Some(Ok(described)) => described.partitions,
        _ => return Err(Error::kafka(format!("there is no topic {topic}"))),
    };
    let Some(found) = partitions.iter().find(|it| it.partition == *partition) else {
        let last = partitions.len().saturating_sub(1);
        return Err(Error::kafka(format!("{topic} has no partition {partition}, only 0 to {last}")));
    };
    let Some(leader) = found.leader else {
        let advice = "Start its brokers, or elect one with kafka-leader-election --election-type unclean";
        return Err(Error::kafka(format!("{topic}-{partition} has no leader. {advice}")));
    };
    Ok((leader, found.replicas.iter().copied().filter(|id| *id != leader).collect(), found.isr.clone()))
}

async fn send_lost_offsets_request(
    client: &Client,
    options: &Options,
    broker: i32,
    give_up: &[Range<i64>],
) -> Result<LostOffsetsResponse> {
    let request =
        LostOffsetsRequest { topic: options.topic.clone(), partition: options.partition, give_up: give_up.to_vec() };
    let request = request.encode().map_err(|error| Error::kafka(error.to_string()))?;
    let timeout = if give_up.is_empty() { DESCRIBE_TIMEOUT } else { GIVE_UP_TIMEOUT };
    let response = client.call("acceptLoss", To::Node(broker)).timeout(timeout).send_own(&request).await;
    let response = response.map_err(|cause| {
        let text = format!("broker {broker} does not respond. It may be stopped, or run Apache Kafka");
        Error::kafka(text).caused_by(cause)
    })?;
    let response = LostOffsetsResponse::decode(&response).map_err(|error| Error::kafka(error.to_string()))?;
    match (response.error_code, response.error_message.as_str()) {
        (codes::NONE, _) => Ok(response),
        (code, "") => Err(Error::of(code)),
        (code, message) => Err(Error::with(code, message)),
    }
}

/// Returns the leader's lost offsets that none of these followers can restore.
fn unrestorable<'a>(
    leader: &LostOffsetsResponse,
    followers: impl Iterator<Item = &'a LostOffsetsResponse>,
) -> Vec<Range<i64>> {
    // A compacted log can be repaired only from a replica that has no lost offsets and is not stale.
    let can_help = |log: &&LostOffsetsResponse| !leader.is_compacted || log.lost.is_empty() && !log.is_stale;
    followers.filter(can_help).fold(leader.lost.clone(), |lost, log| without(&lost, &intact_offsets(log)))
}

fn intact_offsets(log: &LostOffsetsResponse) -> Vec<Range<i64>> {
    without(std::slice::from_ref(&log.offsets), &log.lost)
}

fn without(ranges: &[Range<i64>], removed: &[Range<i64>]) -> Vec<Range<i64>> {
    removed.iter().fold(ranges.to_vec(), |left, cut| {
        let sides = |it: Range<i64>| [it.start..it.end.min(cut.start), it.start.max(cut.end)..it.end];
        left.into_iter().flat_map(sides).filter(|side| !side.is_empty()).collect()
    })
}

fn print_consequences(name: &str, gone: &[Range<i64>], leader: &LostOffsetsResponse, unreachable: &[i32]) {
    let count: i64 = gone.iter().map(|range| range.end - range.start).sum();
    outln!();
    outln!("No running replica can restore offsets {} of {name}: up to {count} records.", list(gone));
    outln!("If you give them up, readers skip them from then on. This cannot be undone.");
    if leader.is_compacted {
        outln!("- The topic is compacted. A key whose last record is among them gets an older value, or none.");
    }
    outln!("- If a transaction marker is among them, its transaction may hang, or its aborted records may be read.");
    for id in unreachable {
        outln!("- Broker {id} was not reached, and may have the records. Start it first if you can.");
    }
}

fn is_confirmed() -> bool {
    outln!("Give up these offsets? Type yes, or use --yes:");
    let mut response = String::new();
    std::io::stdin().read_line(&mut response).is_ok() && ["yes", "y"].contains(&response.trim().to_lowercase().as_str())
}

fn describe(log: &LostOffsetsResponse) -> String {
    let lost = if log.lost.is_empty() { "none".to_owned() } else { list(&log.lost) };
    let stale = if log.is_stale { "; it has to copy the whole log again" } else { "" };
    format!("log start offset {}, log end offset {}, lost offsets: {lost}{stale}", log.offsets.start, log.offsets.end)
}

fn list(ranges: &[Range<i64>]) -> String {
    Vec::from_iter(ranges.iter().map(|range| format!("{} to {}", range.start, range.end - 1))).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(end: i64, lost: &[(i64, i64)]) -> LostOffsetsResponse {
        let lost = lost.iter().map(|(start, end)| *start..*end).collect();
        LostOffsetsResponse { offsets: 0..end, lost, ..LostOffsetsResponse::default() }
    }

    #[test]
    fn only_what_no_running_replica_can_restore_is_given_up() {
        let leader = log(100, &[(10, 20), (50, 60)]);
        let followers = [log(100, &[(15, 30), (50, 60)]), log(55, &[(0, 18)])];
        assert_eq!(unrestorable(&leader, followers.iter()), [15..18, 55..60]);
        assert_eq!(unrestorable(&leader, [log(100, &[])].iter()), []);
    }

    #[test]
    fn a_compacted_log_is_restored_only_by_a_complete_one() {
        let leader = LostOffsetsResponse { is_compacted: true, ..log(100, &[(10, 20), (50, 60)]) };
        let stale = LostOffsetsResponse { is_stale: true, ..log(100, &[]) };
        assert_eq!(unrestorable(&leader, [log(100, &[(70, 71)]), stale].iter()), leader.lost);
        assert_eq!(unrestorable(&leader, [log(100, &[])].iter()), []);
    }
}
