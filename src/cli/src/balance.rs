//! The options of `ottla balance`. The command is in [`ottla_tools::balance`].

use clap::{Args, value_parser};
use ottla_tools::balance::{self, Options, Policy};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Exit codes:
  0         the plan is complete; with --execute it is carried out
  1, 2      a failure; wrong options
  3         a drain cannot be complete, a disk is too full, or a move was given up
  4         a later run has taken over
  130, 143  Ctrl-C; SIGTERM. Running moves are cancelled, and the throttles removed";

/// Brokers average a rate over seconds and never split a fetch, so they cannot enforce a lower throttle.
const RATE_MIN: u64 = 1024;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct BalanceArguments {
    /// Brokers of the cluster, separated by commas.
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: String,

    /// Properties of the admin client, as for Kafka's tools.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,

    /// Moves all replicas off this broker, which may be dead. Repeatable.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = value_parser!(i32).range(0..))]
    drain: Vec<i32>,

    /// With --drain, also balances the remaining brokers. By default a drain moves no other replicas.
    #[arg(long, requires = "drain")]
    rebalance: bool,

    /// With --drain, moves a replica even if its partition then spans fewer racks.
    #[arg(long, requires = "drain")]
    allow_fewer_racks: bool,

    /// Carries the plan out, and returns when that is done. Without it, nothing is changed.
    #[arg(long)]
    execute: bool,

    /// Writes the plan there, as kafka-reassign-partitions reads it.
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<PathBuf>,

    /// Bytes per second that a broker sends, and receives, for the copies. K, M and G are powers of 1024.
    #[arg(long, value_name = "RATE", default_value = "50M", value_parser = rate)]
    throttle: u64,

    /// Copies as fast as the brokers can.
    #[arg(long, conflicts_with = "throttle")]
    no_throttle: bool,

    /// How many partitions are copied at a time.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..=1000))]
    max_moves: u16,

    /// How many of them are copied from or to one broker.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u16).range(1..=1000))]
    max_moves_per_broker: u16,

    /// No copy is planned that fills a broker's disks above this. By default 80, and more for small logs on a volume
    /// that other files have filled.
    #[arg(long, value_name = "PERCENT", value_parser = value_parser!(u8).range(1..=100))]
    max_disk_percent: Option<u8>,

    /// A move that stands still for so long is given up.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u32).range(1..))]
    stall_timeout: u32,
}

pub fn run(given: BalanceArguments) -> ExitCode {
    let options = Options {
        bootstrap_server: given.bootstrap_server,
        command_config: given.command_config,
        drain: given.drain.into_iter().collect(),
        execute: given.execute,
        json_file: given.reassignment_json_file,
        throttle: (!given.no_throttle).then_some(given.throttle),
        moves_max: given.max_moves.into(),
        moves_per_broker_max: given.max_moves_per_broker.into(),
        disk_percent_max: given.max_disk_percent,
        stall_timeout: Duration::from_secs(given.stall_timeout.into()),
    };
    balance::run_with(&options, Policy { rebalance: given.rebalance, allow_fewer_racks: given.allow_fewer_racks })
}

pub fn rate(text: &str) -> Result<u64, &'static str> {
    let units = [(['K', 'k'], 1 << 10), (['M', 'm'], 1 << 20), (['G', 'g'], 1 << 30)];
    let with_unit = units.into_iter().find_map(|(letters, unit)| Some((text.strip_suffix(letters)?, unit)));
    let (digits, unit) = with_unit.unwrap_or((text, 1));
    let rate = digits.parse::<i64>().ok().and_then(|number| u64::try_from(number.checked_mul(unit)?).ok());
    rate.filter(|rate| *rate >= RATE_MIN)
        .ok_or("allowed are bytes per second from 1K on, such as 1000000 or 50M; --no-throttle sets no limit")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_an_optional_unit() {
        assert_eq!(["1024", "2k", "50M", "1G"].map(rate), [1024, 2048, 50 << 20, 1 << 30].map(Ok));
        for wrong in ["", "0", "1023", "-5M", "M", "1.5M", "10MB", "9223372036854775807K"] {
            assert!(rate(wrong).is_err(), "{wrong}");
        }
    }
}
