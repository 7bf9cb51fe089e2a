//! Decides whether a node formats its own empty directories.
//!
//! An empty directory is either new, or the mount point of a missing volume, or a mistyped path. A node cannot tell
//! these apart, and in the last two cases it would acknowledge records that vanish when the volume is back.

use super::config::{is_quorum_of_one, is_sole_controller};
use super::error::{StartError, failed};
use super::options::Options;
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_config::Origin;
use ottla_os::shell::quoted;
use ottla_server::node::config::NodeConfig;

/// The settings that decide what `ottla format` writes, or whether it accepts the others. None is secret.
const FORMAT_SETTINGS: [&str; 13] = [
    "process.roles",
    "node.id",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "inter.broker.listener.name",
    "security.inter.broker.protocol",
    "controller.listener.names",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
];

/// Fails unless the node may format its directories. The error has the command that formats them.
pub(super) fn check_may_format(config: &NodeConfig, options: &Options, rng: &mut Rng) -> Result<(), StartError> {
    let is_dynamic = config.quorum.voters.is_empty();
    // Only `ottla format` can be given the initial voters of a dynamic quorum with several controllers.
    let needs_voters = config.roles.controller && is_dynamic && !is_quorum_of_one(config);
    // An ephemeral directory is made by the node, so it is no mount point.
    let is_new_by_default = options.ephemeral || (config.settings.is_development() && options.properties.is_none());
    if !needs_voters && (options.variable("CLUSTER_ID").is_some() || (is_new_by_default && is_sole_controller(config)))
    {
        return Ok(());
    }
    let format = |arguments: &str| format!("`{}` as the node's user", command(config, options, arguments));
    let of_cluster = "ID is the cluster's id, which is the same on all of its nodes";
    let advice = if needs_voters {
        format!(
            "If it joins a running cluster, run {}. If the whole cluster is new, replace the last option with -I and \
             the list of its controllers. {of_cluster}.",
            format("-t ID --no-initial-controllers")
        )
    } else if !is_sole_controller(config) {
        format!("If it is new, or has a new disk, run {}, or set CLUSTER_ID=ID. {of_cluster}.", format("-t ID"))
    } else if config.controller_listener_names.is_empty() {
        // `ottla format --standalone` needs a controller listener.
        format!("If it is new, start it once with CLUSTER_ID={}.", uuid_to_text(random_uuid(rng)))
    } else if is_dynamic {
        format!("If it is new, run {}.", format("--standalone"))
    } else {
        format!("If it is new, run {}.", format(&format!("-t {}", uuid_to_text(random_uuid(rng)))))
    };
    Err(failed(format!(
        "No readable meta.properties files found. {} must be formatted before the node starts. If the node has run \
         before, mount its volume or correct log.dirs. {advice}",
        config.log_dirs.join(", ")
    )))
}

/// Returns an `ottla format` command for this node, which also works in a shell without the node's variables.
fn command(config: &NodeConfig, options: &Options, arguments: &str) -> String {
    let file = options.properties.iter().map(|path| format!(" -c {}", quoted(&path.to_string_lossy())));
    let overrides = FORMAT_SETTINGS.iter().filter_map(|key| {
        let setting = config.settings.get(key).filter(|it| !matches!(it.origin, Origin::File { .. }))?;
        Some(format!(" --override {}", quoted(&format!("{key}={}", setting.value))))
    });
    format!("ottla format{} {arguments}", String::from_iter(file.chain(overrides)))
}
