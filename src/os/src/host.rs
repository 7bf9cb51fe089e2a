//! This machine's names. No resolver is asked, so nothing here waits for a network.

use crate::system::host::{hosts_file, node_name};
use std::net::IpAddr;

/// Returns the host name to advertise when no host is configured. Clients may know the machine by its full name only,
/// as the pods of Kubernetes do. Java gets that from the resolver (`getCanonicalHostName`), Ottla from the hosts file.
pub fn own_name() -> String {
    let name = node_name();
    if name.is_empty() {
        return "localhost".to_owned();
    }
    let hosts = std::fs::read_to_string(hosts_file()).unwrap_or_default();
    canonical_name(&hosts, &name).map_or(name, str::to_owned)
}

/// Returns the canonical name for `name` in a hosts file, which is the first name listed for its address on any line.
fn canonical_name<'a>(hosts: &'a str, name: &str) -> Option<&'a str> {
    let entry = |line: &'a str| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        Some((words.next()?, words.collect::<Vec<_>>()))
    };
    let entries: Vec<(&str, Vec<&str>)> = hosts.lines().filter_map(entry).collect();
    let own = entries.iter().filter(|(_, names)| names.iter().any(|other| other.eq_ignore_ascii_case(name)));
    let first = |(address, names): &(&str, Vec<&'a str>)| {
        let of_address = entries.iter().filter(|(other, _)| other == address).find_map(|(_, names)| names.first());
        // Skip `localhost` names, by which other hosts cannot reach this machine.
        [of_address, names.first()].into_iter().flatten().copied().find(|name| !name.starts_with("localhost"))
    };
    own.clone().find_map(first)
}

/// Whether a host can only be this machine. Names are not resolved, because a name that several machines share would
/// resolve to a local address too.
pub fn is_local(host: &str) -> bool {
    // Also accept the name without its domain, which the resolver would append.
    let own = own_name().to_lowercase();
    let is_own_name =
        || own.strip_prefix(&host.to_lowercase()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    let is_local_address = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    host.is_empty()
        || host.eq_ignore_ascii_case("localhost")
        || host.eq_ignore_ascii_case(&node_name())
        || is_own_name()
        || host.parse().is_ok_and(is_local_address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_name_is_the_first_of_its_address_in_hosts() {
        let pod = "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost\n\
                   10.1.2.3\tkafka-0.kafka-headless.default.svc.cluster.local\tkafka-0\n";
        for (hosts, name, expected) in [
            (pod, "kafka-0", Some("kafka-0.kafka-headless.default.svc.cluster.local")),
            (pod, "kafka-1", None),
            ("172.17.0.2 0a1b2c\n", "0a1b2c", Some("0a1b2c")),
            ("127.0.1.1 box.example.org Box # box\n", "box", Some("box.example.org")),
            ("10.0.0.1 a # box\n", "box", None),
            ("127.0.0.1 localhost box\n", "box", None),
            ("127.0.0.1 localhost\n10.0.0.1 box.example.org\n10.0.0.1 box\n", "box", Some("box.example.org")),
            ("127.0.0.1 localhost\n127.0.0.1 box.example.org box\n", "box", Some("box.example.org")),
            ("10.0.0.1 other\n10.0.0.2 box\n", "box", Some("box")),
            ("", "box", None),
        ] {
            assert_eq!(canonical_name(hosts, name), expected, "{name} in {hosts}");
        }
    }
}
