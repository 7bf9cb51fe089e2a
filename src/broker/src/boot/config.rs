//! Reads the configuration of a node: the file, variables, overrides and `config.providers`.

mod jvm;

pub(super) use self::jvm::log4j_file_beside;
use super::default_dir::{DefaultDir, Kind};
use super::error::{StartError, failed};
use super::options::Options;
use ottla_config::explain::{Explained, explain};
use ottla_config::layers::{DEVELOPMENT_VARIABLE, parse_switch};
use ottla_config::notices::Notice;
use ottla_config::providers::{self, Machine, Places};
use ottla_config::strict::{self, Strictness};
use ottla_config::{BrokerConfig, Origin, Settings, Sources, VOLUME_VARIABLE, keys};
use ottla_os::host;
use ottla_security::JavaOptions;
use ottla_security::kubernetes::{Kubernetes, RetryPolicy};
use ottla_server::limits::connection_limits::ConnectionLimits;
use ottla_server::limits::waits::{WAIT_MS_MIN_VARIABLE, Waits};
use ottla_server::node::config::NodeConfig;
use ottla_server::remote::RemoteLogManager;
use ottla_store::Store;
use std::path::Path;
use tracing::{info, warn};

/// Loads the node's configuration. Rejects unsupported settings, and logs the warnings.
pub(super) fn load_config(options: &Options, ephemeral_dir: Option<&Path>) -> Result<NodeConfig, StartError> {
    let broker = read_config(options, ephemeral_dir)?;
    broker.check_supported().map_err(failed)?;
    for notice in notices(&broker, options) {
        match notice {
            Notice::Warning(text) => warn!(target: "kafka.server.KafkaConfig", "{text}"),
            Notice::Remark(text) => info!(target: "kafka.server.KafkaConfig", "{text}"),
        }
    }
    Ok(NodeConfig { waits: waits(options)?, ..NodeConfig::new(broker) })
}

/// The warnings and remarks about the settings, and about the options for a JVM.
pub(super) fn notices(config: &BrokerConfig, options: &Options) -> Vec<Notice> {
    let mut notices = config.notices();
    notices.extend(jvm::warnings(options).into_iter().map(Notice::Warning));
    notices
}

fn strictness(options: &Options) -> Result<Strictness, StartError> {
    let value = options.variable(strict::VARIABLE).unwrap_or_default();
    let release = options.as_version.map(|release| release.name);
    Ok(match options.strict || parse_switch(strict::VARIABLE, value).map_err(failed)? {
        true => Strictness::strict(release),
        false => Strictness::of_release(release),
    })
}

fn waits(options: &Options) -> Result<Waits, StartError> {
    let Some(value) = options.variable(WAIT_MS_MIN_VARIABLE) else { return Ok(Waits::default()) };
    let invalid =
        |_| failed(format!("{WAIT_MS_MIN_VARIABLE} is {value:?}, but must be a number from 0 to {}", u16::MAX));
    let min_ms = value.parse().map_err(invalid)?;
    info!(
        target: "kafka.server.KafkaConfig",
        "{WAIT_MS_MIN_VARIABLE} is set, so a request waits at least {min_ms} ms for unfinished work before it fails. This is meant for tests."
    );
    Ok(Waits::at_least(min_ms))
}

/// Returns every value that a node with these options would use, and the warnings that it would log.
pub fn explain_config(options: &Options) -> Result<(Vec<Explained>, Vec<String>), StartError> {
    let mut config = read_config(options, None)?;
    super::memory_limit::detect(&mut config, options)?;
    let rejected =
        config.check_supported().err().map(|error| format!("a node with this configuration cannot start: {error}"));
    Ok((
        explain(&config),
        rejected.into_iter().chain(notices(&config, options).iter().map(ToString::to_string)).collect(),
    ))
}

/// Returns the configuration for these options, even if a node could not start with it.
pub fn configuration(options: &Options) -> Result<BrokerConfig, StartError> {
    // Kafka's `kafka-storage` reports only the first error, and scripts compare its output.
    if options.ignores_variables {
        return BrokerConfig::new(read_settings(options, None, RetryPolicy::Startup)?).map_err(failed);
    }
    read_config(options, None)
}

fn read_config(options: &Options, ephemeral_dir: Option<&Path>) -> Result<BrokerConfig, StartError> {
    BrokerConfig::with_all_problems(read_settings(options, ephemeral_dir, RetryPolicy::Startup)?).map_err(failed)
}

/// Reads the configuration of a running node again, as its files have it now.
pub(super) fn reread_config(options: &Options, ephemeral_dir: Option<&Path>) -> Option<BrokerConfig> {
    // A pipe has been read to its end, and opening it again could block forever.
    if options.properties.as_ref().is_some_and(|path| !path.is_file()) {
        return None;
    }
    let settings = read_settings(options, ephemeral_dir, RetryPolicy::Running);
    let config = settings.and_then(|settings| BrokerConfig::new(settings).map_err(failed));
    config.inspect_err(|error| tracing::debug!("cannot read the configuration again: {}", error.message)).ok()
}

fn read_settings(
    options: &Options,
    ephemeral_dir: Option<&Path>,
    retries: RetryPolicy,
) -> Result<Settings, StartError> {
    let content = match &options.properties {
        Some(path) => Some(std::fs::read(path).map_err(|e| failed(format!("{} cannot be read: {e}", path.display())))?),
        None => None,
    };
    let mut overrides = options.overrides.clone();
    if let Some(dir) = ephemeral_dir {
        overrides.push(format!("log.dirs={}", dir.display()));
        overrides.push(format!("metadata.log.dir={}", dir.display()));
    }
    // Only a node that uses the default directory depends on it.
    let default_dir = (options.properties.is_none() && ephemeral_dir.is_none())
        .then(|| DefaultDir::find(Kind::Node, options.variable(VOLUME_VARIABLE)));
    let is_read = |(name, _): &&(String, String)| !options.ignores_variables || name == DEVELOPMENT_VARIABLE;
    let mut settings = Settings::load(Sources {
        file: options.properties.clone().zip(content.as_deref()),
        environment: options.environment.iter().filter(is_read).cloned().collect(),
        overrides,
        port: options.port,
        default_log_dir: default_dir.iter().flatten().map(|dir| dir.path().display().to_string()).collect(),
    })
    .map_err(failed)?
    .with_strictness(strictness(options)?);
    if let Some(Err(error)) = default_dir.filter(|_| uses_default_dir(&settings)) {
        return Err(failed(error));
    }
    let machine = Machine(&options.environment);
    let java = JavaOptions::of(|name| machine.variable(name));
    providers::resolve(&mut settings, &Kubernetes::new(&machine, &java, retries)).map_err(failed)?;
    Ok(settings)
}

pub(super) fn uses_default_dir(settings: &Settings) -> bool {
    settings.origin(keys::LOG_DIRS.name) == &Origin::Sample
}

/// Returns whether this node is its cluster's only controller.
pub(super) fn is_sole_controller(config: &NodeConfig) -> bool {
    config.roles.controller
        && match &config.quorum.voters[..] {
            [] => is_quorum_of_one(config),
            voters => voters.iter().all(|voter| voter.node_id == config.node_id),
        }
}

/// Returns whether `controller.quorum.bootstrap.servers` proves that this controller is the only one. Nothing else
/// distinguishes a new node from one that has lost its disk, which must not start a divergent metadata log.
pub(super) fn is_quorum_of_one(config: &NodeConfig) -> bool {
    let is_own = |(server, port): &(String, u16)| {
        config.controller_listeners().chain(&config.advertised_controller_listeners).any(|own| {
            // For port 0 the system picks a port, so it matches any port.
            (own.port == *port || own.port == 0)
                && (host::is_local(server) || own.host.as_ref().is_some_and(|host| host.eq_ignore_ascii_case(server)))
        })
    };
    match &config.quorum.bootstrap_servers[..] {
        [] => true,
        [server] => !config.quorum.auto_join && is_own(server),
        _ => false,
    }
}

/// Returns the connection limits. Rejects a host that cannot be resolved.
pub(super) fn connection_limits(config: &BrokerConfig) -> Result<ConnectionLimits, StartError> {
    let (limits, unknown_hosts) = ConnectionLimits::of(config);
    match unknown_hosts.first() {
        Some(host) => Err(failed(format!("max.connections.per.ip.overrides: {host} cannot be resolved"))),
        None => Ok(limits),
    }
}

/// Returns the tiered storage backend, if one is configured. Fails if one of its settings is not supported.
pub(super) fn remote_store(
    config: &NodeConfig,
    environment: &[(String, String)],
) -> Result<Option<Store>, ottla_config::ConfigError> {
    Store::of(config, environment)?.map(|store| RemoteLogManager::check(config).map(|()| store)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strict_option_takes_precedence_over_the_variable() {
        let is_strict = |strict, value: &str| {
            let environment = vec![(strict::VARIABLE.into(), value.into())];
            strictness(&Options { environment, strict, ..Options::default() }).ok().map(Strictness::is_strict)
        };
        let values = ["", "0", "1", "invalid"];
        assert_eq!(values.map(|value| is_strict(true, value)), [Some(true); 4]);
        assert_eq!(values.map(|value| is_strict(false, value)), [Some(false), Some(false), Some(true), None]);
    }

    #[test]
    fn a_variable_raises_the_waits_and_never_lowers_them() {
        let with = |value: &str| {
            let environment = vec![(WAIT_MS_MIN_VARIABLE.to_owned(), value.to_owned())];
            let waits =
                load_config(&Options { environment, ..Options::default() }, None).map_err(|it| it.message)?.waits;
            Ok::<_, String>([waits.markers_min, waits.topic_creation, waits.metadata_apply].map(|it| it.as_millis()))
        };
        assert_eq!(with(""), Ok([0, 2_000, 5_000]));
        assert_eq!(with("3000"), Ok([3_000, 3_000, 5_000]));
        assert_eq!(with("3s").unwrap_err(), r#"OTTLA_TEST_WAIT_MS_MIN is "3s", but must be a number from 0 to 65535"#);
    }

    #[test]
    fn a_controller_is_alone_only_if_the_one_server_is_itself() {
        let listeners = |controller: &str| format!("listeners=PLAINTEXT://:9092,CONTROLLER://{controller}");
        let own = host::own_name();
        for (controller, servers, more, alone) in [
            (":9093", "localhost:9093", "", true),
            (":9093", "127.0.0.1:9093", "", true),
            (":9093", "[::1]:9093", "", true),
            (":9093", "0.0.0.0:9093", "", true),
            (":9093", &*format!("{own}:9093"), "", true),
            ("127.0.0.1:0", "127.0.0.1:0", "", true),
            ("10.0.0.1:9093", "10.0.0.1:9093", "", true),
            (":9093", "Kafka-0.example:9093", "advertised.listeners=CONTROLLER://kafka-0.example:9093", true),
            (":9093", "kafka-0.example:9093", "", false),
            (":9093", "localhost:9094", "", false),
            (":9093", "10.0.0.1:9093", "", false),
            (":9093", "localhost:9093,localhost:9094", "", false),
            (":9093", "localhost:9093", "controller.quorum.auto.join.enable=true", false),
        ] {
            let mut overrides = vec![
                listeners(controller),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("controller.quorum.bootstrap.servers={servers}"),
            ];
            overrides.extend((!more.is_empty()).then(|| more.replace("=CONTROLLER", "=PLAINTEXT://h:9092,CONTROLLER")));
            let config = load_config(&Options { overrides, ..Options::default() }, None).unwrap();
            assert_eq!(is_quorum_of_one(&config), alone, "{controller} {servers} {more}");
        }
    }

    #[test]
    fn the_system_sizes_the_buffers_of_sockets_unless_they_are_set() {
        let sizes = |overrides| {
            let config = load_config(&Options { overrides, ..Options::default() }, None).unwrap();
            (config.send_buffer_bytes, config.receive_buffer_bytes)
        };
        assert_eq!(sizes(vec![]), (None, None));
        assert_eq!(sizes(vec!["socket.receive.buffer.bytes=102400".to_owned()]), (None, Some(102_400)));
    }

    #[test]
    fn settings_reach_the_components_that_use_them() {
        let overrides = [
            "socket.send.buffer.bytes=1000",
            "socket.receive.buffer.bytes=-1",
            "socket.listen.backlog.size=7",
            "offsets.retention.minutes=3",
            "offsets.retention.check.interval.ms=4",
            "offset.metadata.max.bytes=5",
            "offsets.commit.timeout.ms=6",
            "offsets.load.buffer.size=8",
            "initial.broker.registration.timeout.ms=9",
            "controller.quorum.election.timeout.ms=4000",
        ];
        let options =
            Options { overrides: overrides.iter().map(|text| (*text).to_owned()).collect(), ..Options::default() };
        let config = load_config(&options, None).unwrap();
        assert_eq!((config.send_buffer_bytes, config.receive_buffer_bytes), (Some(1000), None));
        assert_eq!(config.listen_backlog, 7);
        let groups = ottla_server::shards::groups::group_config(&config);
        assert_eq!((groups.offsets_retention_ms, groups.offsets_retention_check_interval_ms), (180_000, 4));
        assert_eq!(groups.offset_metadata_max_bytes, 5);
        assert_eq!((config.groups.offsets_commit_timeout_ms, config.groups.offsets_load_buffer_bytes), (6, 8));
        assert_eq!(config.controller.initial_registration_timeout_ms, 9);
        assert_eq!(config.quorum.election_timeout_ms, Some(4000));
    }
}
