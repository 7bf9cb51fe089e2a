//! Finds the broker that a command refers to. Ottla does not serve Redpanda's Admin API, so a command that names only
//! an admin address goes to a Kafka port of the same host.

use super::address::Address;
use super::command_line::CommandLine;
use super::connection::{describe_broker, wait_for_metadata};
use super::error::Error;
use super::security;
use super::settings::{DEFAULT_FILE, Settings};
use super::start::is_local;
use crate::image::{bootstrap, read_state, variable};
use ottla_config::keys;
use ottla_server::node::redpanda;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const COMMON_FLAGS: &str =
    "--brokers --api-urls --hosts -v --verbose -X brokers admin.hosts registry.hosts tls.enabled";
const ADMIN_PORT: u16 = 9644;
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

enum Target {
    Brokers(Vec<Address>),
    AdminHosts(Vec<Address>),
}

/// Validates the command's flags and the client configuration, and returns the bootstrap servers.
pub(super) fn servers(line: &CommandLine, own_flags: &str) -> Result<String, Error> {
    Ok(Target::new(line, own_flags)?.servers())
}

/// As [`servers`], for commands that would do damage in the wrong cluster. It waits for the cluster, and returns a
/// single broker, so that a command reads its own changes.
pub(super) fn one_server(line: &CommandLine, own_flags: &str) -> Result<String, Error> {
    let target = Target::new(line, own_flags)?;
    let servers = target.servers();
    let Target::AdminHosts(hosts) = target else {
        wait_for_metadata(&servers)?;
        let responds = |server: &&str| bootstrap::metadata(server, PROBE_TIMEOUT).is_ok();
        return Ok(servers.split(',').find(responds).unwrap_or(&servers).to_owned());
    };
    // A different admin port suggests that another cluster has the usual ports.
    if hosts.iter().all(|it| it.port == ADMIN_PORT) {
        wait_for_metadata(&servers)?;
        if let Some(server) = hosts.iter().find_map(only_redpanda_node) {
            return Ok(server);
        }
    }
    Err(Error::UnknownKafkaPort(join(hosts)))
}

impl Target {
    fn new(line: &CommandLine, own_flags: &str) -> Result<Target, Error> {
        line.allow_only(&[own_flags, COMMON_FLAGS])?;
        security::check_environment(&crate::environment::variables())?;
        let mut settings = Settings::default();
        settings.read_file(Path::new(DEFAULT_FILE))?;
        let given = line
            .list(&["--brokers", "brokers"])
            .or_else(|| variable("RPK_BROKERS"))
            .or_else(|| variable("REDPANDA_BROKERS"));
        let default = read_state(super::ADDRESS_FILE).or_else(|| settings.take("rpk.kafka_api.brokers.0"));
        let list = given.as_deref().or(default.as_deref());
        let mut brokers = plaintext("--brokers", list.unwrap_or("localhost"), 9092)?;

        // Redpanda's rpk sends `cluster config` to the admin address, whichever brokers are configured.
        let uses_admin = list.is_none() || line.words.starts_with(&["cluster", "config"]);
        let admin = line.list(&["--api-urls", "--hosts", "admin.hosts"]).or_else(|| variable("RPK_ADMIN_HOSTS"));
        let Some(admin) = admin.filter(|_| uses_admin) else { return Ok(Target::Brokers(brokers)) };
        let hosts = plaintext("admin.hosts", &admin, ADMIN_PORT)?;
        let is_same_node = |broker: &Address, admin: &Address| {
            (given.is_some() || (default.is_some() && admin.port == ADMIN_PORT))
                && (broker.host == admin.host || (is_local(&broker.host) && is_local(&admin.host)))
        };
        brokers.retain(|broker| hosts.iter().any(|admin| is_same_node(broker, admin)));
        Ok(if brokers.is_empty() { Target::AdminHosts(hosts) } else { Target::Brokers(brokers) })
    }

    fn servers(&self) -> String {
        match self {
            Target::Brokers(brokers) => join(brokers.iter().cloned()),
            Target::AdminHosts(hosts) => join(hosts.iter().flat_map(common_ports)),
        }
    }
}

/// Returns a Kafka address on the host of `admin`, if exactly one node of `redpanda start` responds there.
fn only_redpanda_node(admin: &Address) -> Option<String> {
    let identify = |address: &Address| {
        let server = address.to_string();
        let configs = describe_broker(&server, &bootstrap::metadata(&server, PROBE_TIMEOUT).ok()?).ok()?;
        let value = |name: &str| configs.iter().find(|it| it.name.as_str() == name)?.value.as_deref();
        // Clusters of this image share a default cluster id, so only their addresses tell them apart.
        let identity = value(keys::ADVERTISED_LISTENERS.name)?.to_owned();
        (value(keys::CONTROLLER_LISTENER_NAMES.name)? == redpanda::CONTROLLER_LISTENER).then_some((identity, server))
    };
    let mut servers = BTreeMap::from_iter(common_ports(admin).iter().filter_map(identify)).into_values();
    servers.next().filter(|_| servers.next().is_none())
}

fn common_ports(admin: &Address) -> Vec<Address> {
    bootstrap::COMMON_PORTS.map(|port| Address { port, ..admin.clone() }).into()
}

/// Parses a list of addresses, and rejects those with a secure scheme.
fn plaintext(source: &str, list: &str, default_port: u16) -> Result<Vec<Address>, Error> {
    let addresses = Address::parse_list(source, list, default_port)?;
    match addresses.iter().find(|it| it.name == "HTTPS" || security::names_secure_protocol(&it.name)) {
        Some(address) => Err(Error::Security(format!("{}://{}", address.name, address.host))),
        None => Ok(addresses),
    }
}

fn join(addresses: impl IntoIterator<Item = Address>) -> String {
    Vec::from_iter(addresses.into_iter().map(|it| it.to_string())).join(",")
}
