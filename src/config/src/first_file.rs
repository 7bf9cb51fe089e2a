//! Finds the settings that an incomplete properties file needs, so that one edit gives a node that starts.
//!
//! A file replaces the built-in values, so a first file is missing several settings that depend on each other. They are
//! chosen to fit what is already set.

use super::def::{Default, Scope};
use super::layers::{SAMPLE, Settings};
use super::listeners::{host_and_port, map_entries};
use super::table;
use super::value::{list_entries, parse_host_port};

const ROLES: &str = "process.roles";
const NODE_ID: &str = "node.id";
const CONTROLLER_NAMES: &str = "controller.listener.names";
const LISTENERS: &str = "listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";
const VOTERS: &str = "controller.quorum.voters";
const SERVERS: &str = "controller.quorum.bootstrap.servers";
const CONTROLLER_PORT: u16 = 9093;

/// The settings that give a node its place in a cluster. Most rules over several settings use one of them.
pub(super) const STRUCTURAL: [&str; 7] = [ROLES, NODE_ID, "broker.id", CONTROLLER_NAMES, LISTENERS, VOTERS, SERVERS];

/// The settings to add to an incomplete file.
#[derive(Debug)]
pub(super) struct Completion {
    /// The required settings that are not set.
    pub missing: Vec<&'static str>,
    /// Suggested values for the missing settings, and for the settings that must change with them.
    pub settings: Vec<(&'static str, String)>,
    /// Whether the node is a cluster by itself. Otherwise the values are only examples.
    pub is_single_node: bool,
}

/// Returns `None` if there is no file, or if no required setting is missing.
pub(super) fn completion(set: &Settings) -> Option<Completion> {
    let list = |key: &str| set.get(key).map(|setting| list_entries(&setting.value)).unwrap_or_default();
    let is_set = |key: &str| set.get(key).is_some();
    let quorum = if list(VOTERS).is_empty() { list(SERVERS) } else { list(VOTERS) };
    let roles = if is_set(ROLES) { list(ROLES) } else { vec!["broker".to_owned(), "controller".to_owned()] };
    let [is_broker, is_controller] = ["broker", "controller"].map(|role| roles.iter().any(|own| own == role));
    let required = [
        (ROLES, is_set(ROLES)),
        (NODE_ID, is_set(NODE_ID) || is_set("broker.id")),
        (CONTROLLER_NAMES, is_set(CONTROLLER_NAMES)),
        (LISTENERS, is_set(LISTENERS) || !is_controller),
        (SERVERS, !quorum.is_empty()),
    ];
    let missing: Vec<&str> = required.into_iter().filter(|(_, is_set)| !is_set).map(|(key, _)| key).collect();
    if !set.has_file || missing.is_empty() {
        return None;
    }

    let name = list(CONTROLLER_NAMES).first().map_or_else(|| "CONTROLLER".to_owned(), |name| name.to_uppercase());
    let sole_controller = quorum.first().filter(|_| quorum.len() == 1 && is_controller);
    let sole_id = sole_controller.and_then(|voter| voter.split_once('@')).map(|(id, _)| id);
    let mut listeners = match (is_set(LISTENERS), is_broker) {
        (false, true) => client_listeners(&list("advertised.listeners"), &name),
        _ => list(LISTENERS),
    };
    let own_address = listeners.iter().find(|uri| name_of(uri) == name).and_then(|uri| address_of(uri));
    let has_listener = listeners.iter().any(|uri| name_of(uri) == name);
    let address = own_address
        .or_else(|| address_of(sole_controller?.rsplit('@').next()?))
        .unwrap_or_else(|| format!("localhost:{}", free_port(&listeners)));
    if is_controller && !has_listener {
        listeners.push(format!("{name}://{address}"));
    }

    let candidates = [
        (ROLES, roles.join(",")),
        (NODE_ID, sole_id.unwrap_or("1").to_owned()),
        (CONTROLLER_NAMES, name.clone()),
        (SERVERS, if is_controller { address } else { format!("CONTROLLER-HOST:{CONTROLLER_PORT}") }),
    ];
    let mut settings: Vec<_> = candidates.into_iter().filter(|(key, _)| missing.contains(key)).collect();
    if is_controller && listeners != list(LISTENERS) {
        settings.push((LISTENERS, listeners.join(",")));
    }
    settings.extend(protocol_map(set, &listeners, &name).map(|map| (PROTOCOLS, map)));
    let is_single_node = is_broker && is_controller && quorum.len() <= 1;
    if is_single_node {
        // With Kafka's defaults the node would start, but groups and transactions would wait for three brokers.
        let is_of_replicas = |key: &str| key.ends_with(".replication.factor") || key.ends_with(".min.isr");
        let unset = SAMPLE.iter().filter(|(key, _)| is_of_replicas(key) && !is_set(key));
        settings.extend(unset.map(|(key, value)| (*key, (*value).to_owned())));
    }
    Some(Completion { missing, settings, is_single_node })
}

/// Returns a wildcard listener for each advertised client listener, or the built-in listener if none is advertised.
fn client_listeners(advertised: &[String], controller: &str) -> Vec<String> {
    let of_clients = advertised.iter().filter(|uri| name_of(uri) != controller);
    let bound: Vec<_> = of_clients.filter_map(|uri| Some(format!("{}://:{}", name_of(uri), port_of(uri)?))).collect();
    if bound.is_empty() { vec!["PLAINTEXT://localhost:9092".to_owned()] } else { bound }
}

/// Returns the protocol map with an entry added for the controller listener, or `None` if no entry has to be added.
fn protocol_map(set: &Settings, listeners: &[String], controller: &str) -> Option<String> {
    // Kafka assumes PLAINTEXT for a controller's listener only if no listener is secured.
    let is_secured = |uri: &String| ["SSL", "SASL_SSL", "SASL_PLAINTEXT"].contains(&&*name_of(uri));
    let map = match (set.get(PROTOCOLS), table::find(Scope::Broker, PROTOCOLS)?.default) {
        (Some(setting), _) => setting.value.as_str(),
        (None, Default::Text(map)) if listeners.iter().any(is_secured) => map,
        (None, _) => return None,
    };
    let mut entries = map_entries(map);
    if entries.iter().any(|entry| name_of(entry) == controller) {
        return None;
    }
    entries.push(format!("{controller}:PLAINTEXT"));
    Some(entries.join(","))
}

fn name_of(uri: &str) -> String {
    uri.split(':').next().unwrap_or_default().trim().to_uppercase()
}

fn port_of(uri: &str) -> Option<u16> {
    parse_host_port(uri)?.1.ok()
}

/// The `HOST:PORT` at which a node reaches its own listener.
fn address_of(uri: &str) -> Option<String> {
    let (host, port) = parse_host_port(uri)?;
    let host = if ["", "0.0.0.0", "::"].contains(&&*host) { "localhost" } else { &host };
    Some(host_and_port(host, port.ok()?))
}

fn free_port(listeners: &[String]) -> u16 {
    let is_free = |port: &u16| listeners.iter().all(|uri| port_of(uri) != Some(*port));
    (CONTROLLER_PORT..=u16::MAX).find(is_free).unwrap_or(CONTROLLER_PORT)
}
