//! `redpanda start`: reads Redpanda's configuration files, chooses the data directory, and runs a node.

use super::command_line::CommandLine;
use super::error::Error;
use super::node::{Inputs, Node};
use super::settings::{DEFAULT_FILE, Settings};
use crate::image::{variable, warn};
use ottla_broker::boot::{Options, run_command};
use ottla_broker::http::{pandaproxy, schema_registry};
use ottla_os::file::is_lasting_mount;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

const DATA_DIRECTORY: &str = "/var/lib/redpanda/data";
/// The default of the image's scripts. A joining broker must know the id before it formats its directory.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";
const READY_LINE: &str = "Ottla is ready. For tools that wait for Redpanda's log: Started Kafka API server. Successfully started Redpanda!\n";

pub(super) fn run(line: &CommandLine) -> Result<ExitCode, Error> {
    let mut environment = crate::environment::variables();
    let settings = read_files(line)?;
    let mut node = Node::new(Inputs { line, environment: &environment, settings, is_local })?;
    if let Some(directory) = data_directory(node.data_directory)? {
        check_volume_is_used(&directory)?;
        node.overrides.push(format!("log.dirs={directory}"));
    }
    node.warnings.iter().for_each(|warning| warn(warning));
    if let Err(error) = std::fs::write(super::ADDRESS_FILE, &node.local_address) {
        warn(&format!("Cannot write {}: {error}. Other rpk commands will need --brokers.", super::ADDRESS_FILE));
    }
    if variable("CLUSTER_ID").is_none() {
        environment.push(("CLUSTER_ID".to_owned(), DEFAULT_CLUSTER_ID.to_owned()));
    }
    environment.push((ottla_config::layers::DEVELOPMENT_VARIABLE.to_owned(), true.to_string()));
    let mut registries = variable(schema_registry::VARIABLE).map_or(node.schema_registries, |it| vec![it]).into_iter();
    let options = Options {
        overrides: node.overrides,
        environment,
        admin_listener: variable(crate::environment::ADMIN_LISTENER_VARIABLE).or(Some(node.admin_listener)),
        schema_registry: registries.next(),
        extra_schema_registries: registries.collect(),
        ..Options::default()
    };
    let on_ready = || announce(&node.http_proxies);
    Ok(crate::serve::run_by(options.into(), |options| run_command(options, None, &on_ready)))
}

/// Opens the port and prints the phrases for which Testcontainers' Redpanda modules wait.
fn announce(http_proxies: &[String]) {
    for error in http_proxies.iter().filter_map(|address| pandaproxy::open(address).err()) {
        warn(&format!("{error}. The node runs without this port. If a tool waits for it, change --pandaproxy-addr."));
    }
    // This bypasses the log, so that no log level can hide it. The node does not depend on its output being read.
    let _ = std::io::stdout().write_all(READY_LINE.as_bytes());
}

/// Returns whether `host` refers to this container. A service's name usually differs from the container's host name,
/// but resolves to an address that can be bound.
pub(super) fn is_local(host: &str) -> bool {
    ottla_os::host::is_local(host) || std::net::UdpSocket::bind((host, 0)).is_ok()
}

fn read_files(line: &CommandLine) -> Result<Settings, Error> {
    let file = line.values(&["--config"]).pop().unwrap_or(DEFAULT_FILE);
    let path = Path::new(file);
    if file != DEFAULT_FILE && !path.exists() {
        return Err(Error::unreadable(file, "the file does not exist"));
    }
    let mut settings = Settings::default();
    settings.read_file(&path.with_file_name(".bootstrap.yaml"))?;
    settings.read_file(path)?;
    Ok(settings)
}

/// Returns the configured or mounted directory. With `None`, the node uses the image's own volume.
fn data_directory(configured: Option<String>) -> Result<Option<String>, Error> {
    // Ignore Redpanda's default directory unless it is mounted. It is not a volume in this image, so its data would be
    // removed with the container.
    let configured = configured.filter(|directory| Path::new(directory) != Path::new(DATA_DIRECTORY));
    let is_mounted = is_lasting_mount(DATA_DIRECTORY) || is_lasting_mount("/var/lib/redpanda");
    match variable("KAFKA_LOG_DIRS").or(configured).or_else(|| is_mounted.then(|| DATA_DIRECTORY.to_owned())) {
        Some(directory) if Path::new(&directory).join("redpanda").exists() => Err(Error::RedpandaData(directory)),
        directory => Ok(directory),
    }
}

/// Rejects new directories if the image's volume has a node's data.
fn check_volume_is_used(directories: &str) -> Result<(), Error> {
    let has_data = |directory: &str| Path::new(directory.trim()).join("meta.properties").exists();
    match variable(ottla_config::VOLUME_VARIABLE) {
        Some(volume) if has_data(&volume) && !directories.split(',').any(has_data) => {
            Err(Error::UnusedVolume { volume, directory: directories.to_owned() })
        }
        _ => Ok(()),
    }
}
