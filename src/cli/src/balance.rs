//! The options of `ottla balance`. The command is in [`ottla_commands::balance`].

use crate::connection::Connection;
use clap::{Args, value_parser};
use ottla_commands::balance::{self, Options, Policy};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const AFTER_HELP: &str = "\
Exit codes:
  0         The plan is complete, and with --execute it has been applied
  1         An error occurred
  2         The options are invalid
  3         A drain is incomplete, a disk is too full, or a move was abandoned
  4         A later run has taken over
  130, 143  Ctrl-C or SIGTERM cancelled the moves and removed the throttles";

/// Brokers average a rate over seconds and never split a fetch, so they cannot enforce a lower throttle.
const RATE_MIN: u64 = 1024;

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct BalanceArguments {
    #[command(flatten)]
    connection: Connection,

    /// Move all replicas off this broker.
    ///
    /// The broker may be down. Can be repeated.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = value_parser!(i32).range(0..))]
    #[arg(help_heading = "Plan")]
    drain: Vec<i32>,

    /// With --drain, also balance other brokers.
    ///
    /// By default, a drain moves no other replicas.
    #[arg(long, requires = "drain", help_heading = "Plan")]
    rebalance: bool,

    /// With --drain, accept fewer racks.
    ///
    /// A replica is moved even if its partition then spans fewer racks.
    #[arg(long, requires = "drain", help_heading = "Plan")]
    allow_fewer_racks: bool,

    /// Execute the plan, and wait for it.
    ///
    /// Without this option, nothing is changed.
    #[arg(long, help_heading = "Execution")]
    execute: bool,

    /// Write the plan in the format of kafka-reassign-partitions.
    #[arg(long, value_name = "FILE", help_heading = "Plan")]
    reassignment_json_file: Option<PathBuf>,

    /// Limit the bytes per second.
    ///
    /// The limit applies to what each broker sends, and to what it receives, for the copies. K, M and G are powers of
    /// 1024.
    #[arg(long, value_name = "RATE", default_value = "50M", value_parser = rate, help_heading = "Execution")]
    throttle: u64,

    /// Copy without a rate limit.
    #[arg(long, conflicts_with = "throttle", help_heading = "Execution")]
    no_throttle: bool,

    /// Limit the concurrent moves in the cluster.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..=1000))]
    #[arg(help_heading = "Execution")]
    max_moves: u16,

    /// Limit the concurrent moves from or to one broker.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u16).range(1..=1000))]
    #[arg(help_heading = "Execution")]
    max_moves_per_broker: u16,

    /// Plan no copy that raises a broker's disk usage above this limit.
    ///
    /// The default is 80, or more for small logs on a volume that other files have filled.
    #[arg(long, value_name = "PERCENT", value_parser = value_parser!(u8).range(1..=100), help_heading = "Plan")]
    max_disk_percent: Option<u8>,

    /// Abandon a move that makes no progress for this long.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u32).range(1..))]
    #[arg(help_heading = "Execution")]
    stall_timeout: u32,
}

pub(crate) fn run(given: BalanceArguments) -> ExitCode {
    let options = Options {
        bootstrap_server: given.connection.bootstrap_server("balance"),
        command_config: given.connection.command_config,
        drain: given.drain.into_iter().collect(),
        execute: given.execute,
        json_file: given.reassignment_json_file,
        throttle: (!given.no_throttle).then_some(given.throttle),
        moves_max: given.max_moves.into(),
        moves_per_broker_max: given.max_moves_per_broker.into(),
        disk_percent_max: given.max_disk_percent,
        stall_timeout: Duration::from_secs(given.stall_timeout.into()),
    };
    balance::run(&options, Policy { rebalance: given.rebalance, allow_fewer_racks: given.allow_fewer_racks })
}

pub(crate) fn rate(text: &str) -> Result<u64, &'static str> {
    let units = [(['K', 'k'], 1 << 10), (['M', 'm'], 1 << 20), (['G', 'g'], 1 << 30)];
    let with_unit = units.into_iter().find_map(|(letters, unit)| Some((text.strip_suffix(letters)?, unit)));
    let (digits, unit) = with_unit.unwrap_or((text, 1));
    let rate = digits.parse::<i64>().ok().and_then(|number| u64::try_from(number.checked_mul(unit)?).ok());
    rate.filter(|rate| *rate >= RATE_MIN)
        .ok_or("expected at least 1K bytes per second, such as 1000000 or 50M; use --no-throttle for no limit")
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
