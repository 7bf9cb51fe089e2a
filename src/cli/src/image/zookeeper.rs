//! Finds the broker that a tool's `--zookeeper` option refers to. The tools never contact ZooKeeper.
//!
//! Most such commands run in an init container that has no broker. There the address comes from an earlier
//! `cub kafka-ready`, or from the naming convention of compose files: `zookeeper-a` belongs to `kafka-a`.
//! A file may have several clusters, so a command that can destroy data needs an exact match.

use super::{bootstrap, read_state, variable};
use ottla_broker::boot::{Options, configuration};
use ottla_config::address::host_with_optional_port;
use ottla_config::{SecurityProtocol, host_and_port};
use std::time::{Duration, Instant};

const SERVER_VARIABLE: &str = "OTTLA_BOOTSTRAP_SERVER";
/// The image's `zookeeper-mode` writes its process id and its properties file here.
const ZOOKEEPER_MODE_FILE: &str = "/dev/shm/ottla.zookeeper-mode";
/// The image's `cub kafka-ready` writes the address that it waited for here.
const AWAITED_FILE: &str = "/dev/shm/ottla.awaited-broker";
const ZOOKEEPER_NAMES: [&str; 3] = ["zookeeper", "zoo", "zk"];
const ZOOKEEPER_PORT: u16 = 2181;
const BROKER_NAMES: [&str; 2] = ["kafka", "broker"];
/// How long to search for the broker, which may start later than an init container.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

#[derive(Debug, thiserror::Error)]
#[error(
    "Cannot find the broker for --zookeeper {0}: Ottla does not use ZooKeeper. Use --bootstrap-server HOST:PORT \
     instead, or set OTTLA_BOOTSTRAP_SERVER=HOST:PORT in this container."
)]
pub(crate) struct NoBroker(String);

/// Returns a bootstrap address for the ZooKeeper connection string `connect`.
pub(super) fn find_broker(connect: &str, is_destructive: bool) -> Result<String, NoBroker> {
    if let Some(address) = variable(SERVER_VARIABLE) {
        return Ok(address);
    }
    let own_connect = variable("KAFKA_ZOOKEEPER_CONNECT").or_else(|| variable("KAFKA_CFG_ZOOKEEPER_CONNECT"));
    let is_candidate = |broker: &String| may_belong(connect, broker, is_destructive);
    let mut services = broker_services(first_host(connect));
    services.retain(is_candidate);
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    loop {
        let found = match (own_broker(), &own_connect) {
            (Some(broker), Some(own)) if is_same_zookeeper(connect, own) => Some(broker),
            // A search by name could lead back to this broker, which is known to be the wrong one.
            (Some(_), Some(_)) => return Err(NoBroker(connect.to_owned())),
            (own, _) => own
                .or_else(|| read_state(AWAITED_FILE))
                .filter(is_candidate)
                .or_else(|| services.iter().find_map(|service| probe(service))),
        };
        match found {
            Some(address) => return Ok(address),
            None if services.is_empty() || Instant::now() >= deadline => return Err(NoBroker(connect.to_owned())),
            None => std::thread::sleep(RETRY_BACKOFF),
        }
    }
}

fn own_broker() -> Option<String> {
    let Some(state) = read_state(ZOOKEEPER_MODE_FILE) else {
        // In a schema registry's container, the ready file contains the registry's URL.
        return read_state(&variable(crate::environment::READY_FILE_VARIABLE)?)
            .filter(|address| !address.starts_with("http://"));
    };
    let properties = Some(state.split_once(' ')?.1.into());
    let options = Options {
        properties,
        environment: crate::environment::variables(),
        ignores_variables: true,
        ..Options::default()
    };
    let config = configuration(&options).ok()?;
    // Commands written for ZooKeeper carry no credentials. Unlike a published port, the inter-broker listener is
    // reachable from inside the container.
    let listeners = config.advertised_listeners.iter();
    let best = listeners
        .min_by_key(|it| (it.protocol != SecurityProtocol::Plaintext, it.listener != config.inter_broker_listener))?;
    Some(host_and_port(best.host.as_deref().unwrap_or("localhost"), best.port))
}

/// Returns the address of a listener of `service` that this container can use.
fn probe(service: &str) -> Option<String> {
    // The final dot disables DNS search domains, which could lead to a broker outside the compose network.
    let host = if is_loopback(service) { service.to_owned() } else { format!("{service}.") };
    let is_usable = |port: &u16| {
        let metadata = bootstrap::metadata(&format!("{host}:{port}"), PROBE_TIMEOUT);
        metadata.is_ok_and(|it| it.brokers.iter().any(|broker| is_loopback(service) || !is_loopback(&broker.host)))
    };
    bootstrap::COMMON_PORTS.into_iter().find(is_usable).map(|port| format!("{host}:{port}"))
}

/// Returns the likely service names of the broker. Nothing is derived from a domain name or a remote IP address.
fn broker_services(zookeeper: &str) -> Vec<String> {
    match split_name(zookeeper, &ZOOKEEPER_NAMES) {
        Some((prefix, suffix)) => BROKER_NAMES.map(|name| format!("{prefix}{name}{suffix}")).into(),
        None if is_loopback(zookeeper) => vec![zookeeper.to_owned()],
        None => Vec::new(),
    }
}

/// Returns whether `connect` names the ZooKeeper that this container's broker was configured with.
fn is_same_zookeeper(connect: &str, own: &str) -> bool {
    let is_own = |(host, port): (String, u16)| {
        servers(own).flatten().any(|(own_host, own_port)| port == own_port && (host == own_host || is_loopback(&host)))
    };
    chroot(connect) == chroot(own) && servers(connect).flatten().any(is_own)
}

/// Judges by the names alone whether `broker` is in the cluster of `connect`.
fn may_belong(connect: &str, broker: &str, is_destructive: bool) -> bool {
    let (zookeeper, broker) = (first_host(connect), first_host(broker));
    if !is_destructive {
        return !are_of_different_clusters(zookeeper, broker);
    }
    // With a chroot or another port, one host may serve several clusters.
    let is_default =
        chroot(connect).is_empty() && servers(connect).all(|it| it.is_some_and(|(_, port)| port == ZOOKEEPER_PORT));
    is_default && broker_services(zookeeper).iter().any(|service| service == broker)
}

/// Returns the host and port of each server in a ZooKeeper connection string, or `None` for an invalid one.
pub(super) fn servers(connect: &str) -> impl Iterator<Item = Option<(String, u16)>> {
    let list = connect.split_once('/').map_or(connect, |(list, _)| list);
    list.split(',')
        .map(|server| host_with_optional_port(server.trim()).map(|(host, port)| (host, port.unwrap_or(ZOOKEEPER_PORT))))
}

pub(super) fn chroot(connect: &str) -> &str {
    connect.split_once('/').map_or("", |(_, path)| path.trim_end_matches('/'))
}

/// Detects a file with several clusters, in which `zookeeper0` does not belong to `kafka1`.
fn are_of_different_clusters(zookeeper: &str, broker: &str) -> bool {
    let label = |host, names| {
        let (prefix, suffix) = split_name(host, names)?;
        let label = [prefix, suffix].concat().replace(['-', '_'], "");
        (!["", "broker", "server", "service"].contains(&label.as_str())).then_some(label)
    };
    label(zookeeper, &ZOOKEEPER_NAMES[..])
        .zip(label(broker, &BROKER_NAMES[..]))
        .is_some_and(|(one, other)| one != other)
}

/// Returns the parts of a service name before and after the first of `names` that it contains.
fn split_name<'a>(host: &'a str, names: &[&str]) -> Option<(&'a str, &'a str)> {
    names.iter().find_map(|name| host.split_once(name)).filter(|_| !host.contains('.'))
}

fn first_host(addresses: &str) -> &str {
    let addresses = addresses.split_once("://").map_or(addresses, |(_, rest)| rest);
    addresses.split([':', ',', '/']).next().unwrap_or_default()
}

fn is_loopback(host: &str) -> bool {
    ["localhost", "127.0.0.1", "::1"].contains(&host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_names_are_derived_only_from_service_names() {
        let services = |connect| broker_services(first_host(connect)).join(" ");
        assert_eq!(services("zookeeper:2181/kafka"), "kafka broker");
        assert_eq!(services("shop-zk1:2181,shop-zk2:2181"), "shop-kafka1 shop-broker1");
        assert_eq!(services("localhost:2181"), "localhost");
        assert_eq!(services("zookeeper.example.com:2181"), "");
    }

    #[test]
    fn the_own_zookeeper_must_match_in_host_port_and_chroot() {
        for connect in ["zk10/a", "zk2:2181/a/", "zk3,zk10:2181/a", "localhost:2181/a"] {
            assert!(is_same_zookeeper(connect, "zk10:2181, zk2:2181/a"), "{connect}");
        }
        for connect in ["", "zk1/a", "zk10", "zk10/b", "zk10:2182/a", "localhost:2182/a", "zk10.example.com/a"] {
            assert!(!is_same_zookeeper(connect, "zk10:2181, zk2:2181/a"), "{connect}");
        }
    }

    #[test]
    fn a_destructive_command_needs_an_exact_name() {
        assert!(may_belong("zookeeper-a:2181", "kafka-a:7092", true));
        for (connect, broker) in [
            ("zookeeper2", "kafka:9092"),
            ("zookeeper", "kafka2:9092"),
            ("zookeeper", "localhost:9092"),
            ("zookeeper/other", "kafka"),
            ("localhost:2182", "localhost"),
            ("zookeeper.example.com", "kafka"),
        ] {
            assert!(may_belong(connect, broker, false) && !may_belong(connect, broker, true), "{connect} {broker}");
        }
    }

    #[test]
    fn only_conflicting_labels_mean_different_clusters() {
        assert!(are_of_different_clusters("zookeeper0", "kafka1"));
        assert!(are_of_different_clusters("source-zookeeper", "target-kafka"));
        for (zookeeper, broker) in
            [("zoo1", "kafka-1"), ("zookeeper", "kafka1"), ("zk-1", "kafka-broker"), ("zk1", "bus")]
        {
            assert!(!are_of_different_clusters(zookeeper, broker), "{zookeeper} {broker}");
        }
    }
}
