//! The options of `ottla doctor`. The command is in [`ottla_commands::doctor`].

use crate::environment::BOOTSTRAP_SERVERS_VARIABLE;
use crate::help::{self, USAGE_ERROR};
use clap::{Args, ValueEnum, value_parser};
use ottla_commands::doctor::{self, AdminUrl, Failure, Format, Options};
use ottla_config::secrets::shown_address;
use ottla_kafka_tools::{errln, properties};
use std::process::ExitCode;
use std::time::Duration;

const DEFAULT_ADDRESS: &str = "localhost:9092";

const AFTER_HELP: &str = "\
Exit codes:
  0  No problem was found, but there may be warnings
  1  The check could not run, or it found no problem but was incomplete
  2  The options are invalid
  3  A problem was found";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(crate) struct DoctorArguments {
    /// Connect to these brokers.
    ///
    /// Separate the addresses with commas. The default is bootstrap.servers in the --command-config file, then
    /// KAFKA_BOOTSTRAP_SERVERS, and then localhost:9092.
    #[arg(long, value_name = "HOST:PORT", help_heading = help::CONNECTION)]
    bootstrap_server: Option<String>,

    /// Read client properties from this file.
    ///
    /// Use it for TLS and SASL, as with Kafka's tools.
    #[arg(long, value_name = "FILE", help_heading = help::CONNECTION)]
    command_config: Option<String>,

    /// Include an Ottla node's diagnoses.
    ///
    /// Give the admin listener of a node that runs with --diagnoses. They are reported as warnings.
    #[arg(long, value_name = "URL", help_heading = "Report")]
    admin_url: Option<AdminUrl>,

    /// Print all findings as JSON.
    #[arg(long, help_heading = "Report")]
    json: bool,

    /// Accept checks skipped for this cause.
    ///
    /// Give permission, failed, or both with a comma. The checks are still listed, but do not cause exit code 1.
    #[arg(long, value_name = "CAUSE", value_delimiter = ',', hide_possible_values = true, help_heading = "Report")]
    allow_incomplete: Vec<Cause>,

    /// Set the observation time.
    ///
    /// It applies to open transactions, and to groups that lag or rebalance. Consumers commit every 5 seconds by
    /// default.
    #[arg(long, value_name = "SECONDS", default_value_t = 7, value_parser = value_parser!(u64).range(1..=1800))]
    #[arg(help_heading = "Report")]
    interval: u64,

    /// Set the connection timeout.
    ///
    /// A response may take three times as long.
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = value_parser!(u64).range(1..=600))]
    #[arg(help_heading = help::CONNECTION)]
    timeout: u64,
}

/// The values of `cause` in the JSON report that give exit code 1.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Cause {
    Permission,
    Failed,
}

pub(crate) fn run(given: DoctorArguments) -> ExitCode {
    let DoctorArguments { bootstrap_server, command_config, admin_url, json, allow_incomplete, interval, timeout } =
        given;
    let bootstrap_server = match bootstrap_server.map_or_else(|| find_address(command_config.as_deref()), Ok) {
        Ok(address) => address,
        Err(error) => {
            errln!("ottla doctor: {error}");
            return ExitCode::from(USAGE_ERROR);
        }
    };
    let allowed = allow_incomplete.into_iter().map(|cause| match cause {
        Cause::Permission => Failure::Permission,
        Cause::Failed => Failure::Failed,
    });
    let options = Options {
        bootstrap_server,
        command_config,
        admin_url,
        format: if json { Format::Json } else { Format::Text },
        interval: Duration::from_secs(interval),
        timeout: Duration::from_secs(timeout),
        allowed: allowed.collect(),
    };
    doctor::run(&options)
}

/// The check reads the file again, and would find a pipe empty.
#[derive(Debug, thiserror::Error)]
#[error("--bootstrap-server is required if --command-config is not a regular file")]
struct NotRegularFile;

/// Returns the address to use without `--bootstrap-server`, and tells the user where it comes from.
fn find_address(command_config: Option<&str>) -> Result<String, NotRegularFile> {
    if command_config.is_some_and(|path| std::fs::metadata(path).is_ok_and(|it| !it.is_file())) {
        return Err(NotRegularFile);
    }
    // The check reports an unreadable file before it connects.
    let in_file = properties::load_if(command_config).unwrap_or_default().remove("bootstrap.servers");
    let (address, source) =
        choose_address(in_file.as_deref(), std::env::var(BOOTSTRAP_SERVERS_VARIABLE).ok().as_deref());
    errln!("Checking {} ({source}). Use --bootstrap-server for another cluster.", shown_address(&address));
    Ok(address)
}

/// The file's address comes first, so that its credentials are not sent to another cluster.
fn choose_address(in_file: Option<&str>, in_variable: Option<&str>) -> (String, &'static str) {
    let (list, source) = [(in_file, "--command-config"), (in_variable, BOOTSTRAP_SERVERS_VARIABLE)]
        .into_iter()
        .find_map(|(list, source)| Some((list.filter(|it| !it.trim().is_empty())?, source)))
        .unwrap_or((DEFAULT_ADDRESS, "default"));
    // Clients accept spaces around the commas, but the tools' validation does not.
    (Vec::from_iter(list.split(',').map(str::trim)).join(","), source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_comes_from_the_file_then_the_variable_then_the_default() {
        assert_eq!(choose_address(Some("a:1, b:2 "), Some("c:3")).0, "a:1,b:2");
        assert_eq!(choose_address(None, Some("c:3")).0, "c:3");
        assert_eq!(choose_address(Some(""), Some(" ")).0, "localhost:9092");
        assert_eq!(choose_address(None, None).0, "localhost:9092");
    }
}
