//! Derives a client's security settings from a node's `server.properties`, which `add-controller` takes as its
//! `--command-config`. Kafka's tool would speak plaintext to a secured listener until it times out.

use super::voters::listeners;
use crate::properties::Properties;
use ottla_config::SecurityProtocol;
use ottla_config::value::parse_host_port;

/// Adds the settings with which the node itself would connect to the bootstrap address. A file that has a
/// `security.protocol` is already a client's, and stays as it is.
pub(super) fn add_to(config: &mut Properties) {
    let Some(listener) = bootstrap_listener(config).filter(|_| !config.contains_key("security.protocol")) else {
        return;
    };
    let Some(protocol) = protocol_of(config, &listener) else { return };
    let prefix = format!("listener.name.{}.", listener.to_lowercase());
    lift(config, &prefix);
    let mechanism_key = match controller_listeners(config).any(|name| name == listener) {
        true => "sasl.mechanism.controller.protocol",
        false => "sasl.mechanism.inter.broker.protocol",
    };
    if let Some(mechanism) = config.get(mechanism_key).map(|name| name.trim().to_owned()) {
        lift(config, &format!("{prefix}{}.", mechanism.to_lowercase()));
        config.insert("sasl.mechanism".to_owned(), mechanism);
    }
    config.insert("security.protocol".to_owned(), protocol);
}

/// Returns the node's listener with the port of the bootstrap address. Controllers on one machine have different ports,
/// and use the first of `controller.listener.names`.
fn bootstrap_listener(config: &Properties) -> Option<String> {
    let controllers = config.get("bootstrap.controllers");
    let (_, port) = parse_host_port(controllers.or(config.get("bootstrap.servers"))?.split(',').next()?.trim())?;
    let port = port.ok()?;
    let own =
        ["advertised.listeners", "listeners"].into_iter().flat_map(|key| listeners(config, key).unwrap_or_default());
    let is_controllers = |listener: &String| controller_listeners(config).any(|name| name == *listener);
    let mut with_port = own.filter(|endpoint| endpoint.port == port).map(|endpoint| endpoint.listener);
    let found = with_port.find(|listener| is_controllers(listener) == controllers.is_some());
    found.or_else(|| controller_listeners(config).next().filter(|_| controllers.is_some()))
}

fn controller_listeners(config: &Properties) -> impl Iterator<Item = String> {
    let names = config.get("controller.listener.names").into_iter().flat_map(|names| names.split(','));
    names.map(|name| name.trim().to_uppercase())
}

/// Returns the name of the listener's protocol, unless that is PLAINTEXT.
fn protocol_of(config: &Properties, listener: &str) -> Option<String> {
    let pairs = config.get("listener.security.protocol.map").into_iter().flat_map(|map| map.split(','));
    let mapped =
        pairs.filter_map(|pair| pair.split_once(':')).find(|(name, _)| name.trim().eq_ignore_ascii_case(listener));
    let name = mapped.map_or(listener, |(_, protocol)| protocol.trim()).to_uppercase();
    (SecurityProtocol::for_name(&name)? != SecurityProtocol::Plaintext).then_some(name)
}

/// Lets the TLS and SASL settings with this prefix replace those without one.
fn lift(config: &mut Properties, prefix: &str) {
    let prefixed = config.iter().filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())));
    let lifted = Vec::from_iter(prefixed.filter(|(key, _)| key.starts_with("ssl.") || key.starts_with("sasl.")));
    config.extend(lifted);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::of_pairs;

    const NODE: &[&str] = &[
        "listeners=OPEN://c:9091,INNER://c:9092,CONTROLLER://c:9093",
        "controller.listener.names=CONTROLLER",
        "listener.security.protocol.map=OPEN:PLAINTEXT, INNER:SASL_PLAINTEXT, CONTROLLER:SASL_SSL",
        "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol=PLAIN",
        "listener.name.controller.scram-sha-512.sasl.jaas.config=scram",
        "listener.name.inner.plain.sasl.jaas.config=plain",
        "ssl.truststore.location=all.pem",
        "listener.name.controller.ssl.truststore.location=controllers.pem",
    ];

    #[test]
    fn the_tool_connects_as_the_node_would() {
        let to_controller = "SASL_SSL SCRAM-SHA-512 scram controllers.pem";
        for (more, expected) in [
            (&["bootstrap.controllers=a:9093,b:9093"][..], to_controller),
            (&["bootstrap.controllers=c:19093"], to_controller),
            (&["bootstrap.servers=a:9092"], "SASL_PLAINTEXT PLAIN plain all.pem"),
            (&["bootstrap.servers=a:9091"], "- - - all.pem"),
            (&["bootstrap.servers=a:19092"], "- - - all.pem"),
            (&["bootstrap.controllers=a:9093", "security.protocol=SSL"], "SSL - - all.pem"),
        ] {
            let mut config = of_pairs(&[NODE, more].concat());
            add_to(&mut config);
            let keys = ["security.protocol", "sasl.mechanism", "sasl.jaas.config", "ssl.truststore.location"];
            assert_eq!(keys.map(|key| config.get(key).map_or("-", String::as_str)).join(" "), expected, "{more:?}");
        }
    }
}
