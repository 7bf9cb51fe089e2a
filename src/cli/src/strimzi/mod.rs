//! `ottla strimzi` runs a node in a pod of Strimzi's operator. The image's `/opt/kafka/kafka_run.sh` executes it.

mod log4j;

use clap::Args;
use ottla_broker::boot::{Pod, run_command};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Debug, Args)]
pub(crate) struct PodArguments {
    /// The directory with the operator's files: server.config, cluster.id, metadata.version and log4j2.properties.
    #[arg(value_name = "DIR")]
    config_dir: PathBuf,

    /// Serve /v1/broker-state at this address. The default is 0.0.0.0:8443.
    #[arg(long, value_name = "HOST:PORT")]
    agent_listener: Option<String>,

    /// Serve metrics at this address, if the Kafka resource enables them. The default is 0.0.0.0:9404.
    #[arg(long, value_name = "HOST:PORT")]
    metrics_listener: Option<String>,

    /// Write the reason for a failure to this file, if it exists. `kubectl describe` shows it.
    #[arg(long, value_name = "PATH")]
    termination_log: Option<PathBuf>,
}

pub(crate) fn run(arguments: PodArguments) -> ExitCode {
    let PodArguments { config_dir, agent_listener, metrics_listener, termination_log } = arguments;
    let agent_listener = agent_listener.unwrap_or_else(|| "0.0.0.0:8443".to_owned());
    let metrics_listener = metrics_listener.unwrap_or_else(|| "0.0.0.0:9404".to_owned());
    let pod = Pod { config_dir, agent_listener, metrics_listener };
    crate::serve::run_by(crate::configuration::script_options().into(), |options| {
        if std::env::var_os("OTTLA_LOG").is_none_or(|levels| levels.is_empty()) {
            log4j::follow(pod.config_dir.join("log4j2.properties"));
        }
        run_command(options, Some(&pod), &|| ()).inspect_err(|error| {
            if let Some(mut file) = termination_log.and_then(|path| OpenOptions::new().write(true).open(path).ok()) {
                // A failed write is harmless, because the error is also logged.
                let _ = writeln!(file, "{error}");
            }
        })
    })
}
