//! Translates the flags, variables and settings of `redpanda start` into a node's configuration. It does no I/O.
//!
//! The first seed, or a node without seeds, becomes the cluster's only controller and listens on Redpanda's RPC
//! address. Other nodes join it as brokers.

use super::address::Address;
use super::command_line::CommandLine;
use super::error::Error;
use super::security;
use super::settings::Settings;
use ottla_config::layers::environment_setting;

const CONTROLLER: &str = ottla_server::node::redpanda::CONTROLLER_LISTENER;
const FLAGS: &str = "--kafka-addr --advertise-kafka-addr --schema-registry-addr --rpc-addr --advertise-rpc-addr \
    --pandaproxy-addr --node-id --seeds -s --set --config";
/// These flags mostly tune Redpanda's runtime and its log. They have no effect.
const IGNORED_FLAGS: &str = "--mode --smp --memory --reserve-memory --overprovisioned --check --tune --lock-memory \
    --unsafe-bypass-fsync --default-log-level --logger-log-level --advertise-pandaproxy-addr --cpuset --hugepages \
    --thread-affinity --mbind --num-io-queues --max-io-requests --io-properties --io-properties-file --well-known-io \
    --reactor-backend --kernel-page-cache --max-networking-io-control-blocks --blocked-reactor-notify-ms \
    --install-dir --timeout -v --verbose";
/// Redpanda's settings, each with the Kafka property that has the same meaning.
pub(super) const PROPERTIES: [(&str, &str); 17] = [
    ("auto_create_topics_enabled", "auto.create.topics.enable"),
    ("default_topic_partitions", "num.partitions"),
    ("default_topic_replications", "default.replication.factor"),
    ("delete_retention_ms", "log.retention.ms"),
    ("group_initial_rebalance_delay", "group.initial.rebalance.delay.ms"),
    ("group_max_session_timeout_ms", "group.max.session.timeout.ms"),
    ("group_min_session_timeout_ms", "group.min.session.timeout.ms"),
    ("group_topic_partitions", "offsets.topic.num.partitions"),
    ("kafka_batch_max_bytes", "message.max.bytes"),
    ("kafka_request_max_bytes", "socket.request.max.bytes"),
    ("log_cleanup_policy", "log.cleanup.policy"),
    ("log_message_timestamp_type", "log.message.timestamp.type"),
    ("log_retention_ms", "log.retention.ms"),
    ("log_segment_ms", "log.roll.ms"),
    ("log_segment_size", "log.segment.bytes"),
    ("rack", "broker.rack"),
    ("retention_bytes", "log.retention.bytes"),
];

/// The three ways to set a list of addresses, in order of precedence, and its default port.
struct Source {
    flags: &'static [&'static str],
    variable: &'static str,
    setting: &'static str,
    port: u16,
}

const fn source(flags: &'static [&'static str], variable: &'static str, setting: &'static str, port: u16) -> Source {
    Source { flags, variable, setting, port }
}

const KAFKA: Source = source(&["--kafka-addr"], "REDPANDA_KAFKA_ADDRESS", "kafka_api", 9092);
const ADVERTISED_KAFKA: Source =
    source(&["--advertise-kafka-addr"], "REDPANDA_ADVERTISE_KAFKA_ADDRESS", "advertised_kafka_api", 9092);
const RPC: Source = source(&["--rpc-addr"], "REDPANDA_RPC_ADDRESS", "rpc_server", 33145);
const ADVERTISED_RPC: Source =
    source(&["--advertise-rpc-addr"], "REDPANDA_ADVERTISE_RPC_ADDRESS", "advertised_rpc_api", 33145);
const SEEDS: Source = source(&["--seeds", "-s"], "REDPANDA_SEEDS", "seed_servers", 33145);
const REGISTRY: Source = source(
    &["--schema-registry-addr"],
    "REDPANDA_SCHEMA_REGISTRY_ADDRESS",
    "schema_registry.schema_registry_api",
    8081,
);
const PROXY: Source = source(&["--pandaproxy-addr"], "REDPANDA_PANDAPROXY_ADDRESS", "pandaproxy.pandaproxy_api", 8082);
const ADMIN: Source = source(&[], "", "admin", 9644);

#[derive(Debug, Default)]
pub(super) struct Node {
    /// Kafka properties, as `key=value`.
    pub overrides: Vec<String>,
    /// The address at which tools in this container reach the broker.
    pub local_address: String,
    pub schema_registries: Vec<String>,
    pub http_proxies: Vec<String>,
    pub admin_listener: String,
    pub data_directory: Option<String>,
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Inputs<'a> {
    pub line: &'a CommandLine<'a>,
    pub environment: &'a [(String, String)],
    /// The settings from files.
    pub settings: Settings,
    /// Returns whether a host name refers to this container.
    pub is_local: fn(&str) -> bool,
}

impl Node {
    pub(super) fn new(mut inputs: Inputs) -> Result<Node, Error> {
        inputs.check()?;
        inputs.line.values(&["--set"]).into_iter().try_for_each(|pair| inputs.settings.set(pair))?;
        let mut node = Node {
            schema_registries: inputs.listeners(&REGISTRY)?.iter().map(Address::to_string).collect(),
            http_proxies: inputs.addresses(&PROXY)?.iter().map(Address::to_string).collect(),
            admin_listener: inputs.listeners(&ADMIN)?[0].to_string(),
            data_directory: inputs.settings.take("data_directory"),
            ..Node::default()
        };
        let rpc = Address { name: CONTROLLER.to_owned(), ..inputs.listeners(&RPC)?.remove(0) };
        let advertised_rpc = inputs.addresses(&ADVERTISED_RPC)?.first().unwrap_or(&rpc).connectable();
        let mut listeners = inputs.listeners(&KAFKA)?;
        node.advertise(&listeners, &inputs.addresses(&ADVERTISED_KAFKA)?, &advertised_rpc.host)?;

        let is_local = inputs.is_local;
        let is_own = |seed: &Address| {
            seed.port == advertised_rpc.port && (seed.host == advertised_rpc.host || is_local(&seed.host))
        };
        let seeds = inputs.addresses(&SEEDS)?;
        node.replicate_internal_topics(1 + seeds.iter().filter(|seed| !is_own(seed)).count(), inputs.environment);
        let first_seed = seeds.into_iter().next();
        let id = inputs.node_id()?;
        if let Some(controller) = first_seed.filter(|seed| !is_own(seed)) {
            node.warnings.push(format!(
                "The first seed, {controller}, is the only controller. This cluster is not fault tolerant."
            ));
            node.set("process.roles", "broker");
            node.set("node.id", id.map_or_else(|| derived_id(&advertised_rpc.host), Ok)?);
            node.set("controller.quorum.bootstrap.servers", controller);
        } else {
            let id = id.unwrap_or(0);
            node.set("process.roles", "broker,controller");
            node.set("node.id", id);
            node.set("controller.quorum.voters", format!("{id}@{advertised_rpc}"));
            listeners.push(rpc);
        }
        node.set("controller.listener.names", CONTROLLER);
        node.set("listeners", listener_list(&listeners));

        if !node.http_proxies.is_empty() {
            node.warnings
                .push("Ottla has no HTTP proxy (Pandaproxy), so requests to its port fail with 501.".to_owned());
        }
        node.translate_settings(inputs.settings);
        Ok(node)
    }

    /// Sets the properties that follow from the client listeners, of which there is at least one.
    fn advertise(&mut self, listeners: &[Address], given: &[Address], rpc_host: &str) -> Result<(), Error> {
        let mut advertised: Vec<Address> = listeners.iter().map(Address::connectable).collect();
        self.local_address = advertised[0].to_string();
        let is_single = listeners.len() == 1 && given.len() == 1;
        for address in given {
            let unknown = || Error::invalid("--advertise-kafka-addr", &address.name, "a listener name of --kafka-addr");
            let entry = advertised.iter_mut().find(|it| is_single || it.name == address.name).ok_or_else(unknown)?;
            *entry = Address { name: entry.name.clone(), ..address.connectable() };
        }
        // In Redpanda a name selects no protocol, but whoever has chosen this one expects it to.
        if let Some(secure) = listeners.iter().chain(given).find(|it| security::names_secure_protocol(&it.name)) {
            return Err(Error::Security(format!("The listener name {}", secure.name)));
        }
        // Other nodes can reach the RPC host, so they can also reach a listener that advertises it.
        let inter_broker = advertised.iter().find(|it| it.host == rpc_host && rpc_host != "localhost");
        let names = listeners.iter().map(|it| it.name.as_str()).chain([CONTROLLER]);
        self.set(
            "listener.security.protocol.map",
            Vec::from_iter(names.map(|name| format!("{name}:PLAINTEXT"))).join(","),
        );
        self.set("inter.broker.listener.name", &inter_broker.unwrap_or(&advertised[0]).name);
        self.set("advertised.listeners", listener_list(&advertised));
        Ok(())
    }

    /// Gives the internal topics a replica on each node that this one knows of, up to Kafka's default of three.
    fn replicate_internal_topics(&mut self, known_nodes: usize, environment: &[(String, String)]) {
        let replicas = known_nodes.min(3);
        let min_isr = if replicas == 3 { 2 } else { 1 };
        for (property, value) in [
            ("offsets.topic.replication.factor", replicas),
            ("transaction.state.log.replication.factor", replicas),
            ("transaction.state.log.min.isr", min_isr),
            ("share.coordinator.state.topic.replication.factor", replicas),
            ("share.coordinator.state.topic.min.isr", min_isr),
        ] {
            // An override would take precedence over the user's variable.
            if !environment.iter().any(|(name, _)| environment_setting(name).is_some_and(|key| key == property)) {
                self.set(property, value);
            }
        }
    }

    fn translate_settings(&mut self, mut settings: Settings) {
        for (setting, property) in PROPERTIES {
            if let Some(value) = settings.take(setting) {
                self.set(property, value);
            }
        }
        let ignored = settings.remaining();
        if !ignored.is_empty() {
            self.warnings.push(format!("These Redpanda settings have no effect: {}.", ignored.join(", ")));
        }
    }

    fn set(&mut self, property: &str, value: impl std::fmt::Display) {
        self.overrides.push(format!("{property}={value}"));
    }
}

impl Inputs<'_> {
    fn check(&self) -> Result<(), Error> {
        self.line.allow_only(&[FLAGS, IGNORED_FLAGS])?;
        for (name, value) in self.environment {
            // The plaintext listeners would override such a variable, or leave it without effect.
            let sets_listeners = name.ends_with("_LISTENERS") || name.ends_with("_PROTOCOL_MAP");
            let is_secure = (sets_listeners && security::names_secure_protocol(value))
                || (!value.is_empty() && (name.contains("_SASL_") || name.contains("_SSL_")))
                || value.contains("java.security.auth.login.config=");
            if name.starts_with("KAFKA_") && is_secure {
                return Err(Error::Security(name.clone()));
            }
        }
        security::check_environment(self.environment)
    }

    fn addresses(&mut self, source: &Source) -> Result<Vec<Address>, Error> {
        let setting = self.settings.take_addresses(source.setting);
        let variable = self.environment.iter().find(|(name, value)| name == source.variable && !value.is_empty());
        match (self.line.list(source.flags), variable) {
            (Some(list), _) => Address::parse_list(source.flags[0], &list, source.port),
            (None, Some((name, list))) => Address::parse_list(name, list, source.port),
            (None, None) => Address::parse_list(source.setting, &setting, source.port),
        }
    }

    /// Returns the configured addresses, or else the default port on every interface. The result is never empty.
    fn listeners(&mut self, source: &Source) -> Result<Vec<Address>, Error> {
        let given = self.addresses(source)?;
        Ok(if given.is_empty() { vec![Address::wildcard(source.port)] } else { given })
    }

    fn node_id(&mut self) -> Result<Option<i32>, Error> {
        let parse = |text: String| text.parse().map_err(|_| Error::invalid("node_id", &text, "an integer"));
        let setting = self.settings.take("node_id").map(parse).transpose()?;
        Ok(self.line.number(&["--node-id"])?.or(setting).filter(|id| *id >= 0))
    }
}

/// Derives a node id from the number in a host name such as `redpanda-2`, which is the same after a restart. Redpanda
/// assigns ids to joining nodes, but Kafka does not.
fn derived_id(host: &str) -> Result<i32, Error> {
    let number = host.rsplit(|c: char| !c.is_ascii_digit()).find(|digits| !digits.is_empty());
    let expected = "a host name with a number above 0, such as redpanda-1, unless --node-id is given";
    number
        .and_then(|it| it.parse().ok())
        .filter(|id| *id > 0)
        .ok_or_else(|| Error::invalid("--advertise-rpc-addr", host, expected))
}

fn listener_list(addresses: &[Address]) -> String {
    Vec::from_iter(addresses.iter().map(|address| format!("{}://{address}", address.name))).join(",")
}

#[cfg(test)]
mod tests;
