//! `unreachable-address`, and the diagnoses that rejections give.

use super::merge::{Case, ClientIds};
use super::words::{capitalized, counted};
use crate::diagnosis::{Diagnosis, Id, Subject};
use crate::observations::{AddressLookups, Observations};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// How long a client must keep requesting metadata to count as retrying. A program that only lists metadata finishes
/// sooner.
const RETRYING_MS_MIN: i64 = 1_000;

pub(super) fn rejections(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    let mut found = BTreeMap::<_, Case>::new();
    for (key @ (id, subject, _), it) in nodes.iter().flat_map(|node| node.rejections.iter()) {
        let count = found.get(key).map_or(0, |earlier| earlier.diagnosis.count) + it.count;
        let who = match it.client.id.is_empty() {
            true => "a client".to_owned(),
            false => ids.name(&it.client),
        };
        let place = match subject.topics.first() {
            Some(topic) => format!("for topic {topic:?}"),
            None => format!("at {}", it.client.address),
        };
        let evidence = format!("The broker rejected {} of {who} {place}: {}.", counted(count, "request"), it.fact);
        let cause = match id {
            _ if subject.topics.is_empty() => place,
            // Each full directory needs attention.
            Id::DiskFull => it.fact.clone(),
            _ => String::new(),
        };
        let (subject, advice) = (subject.clone(), it.advice.clone());
        let diagnosis = Diagnosis { id: *id, subject, count, time_ms: it.time_ms, evidence, advice };
        found.insert(key, Case::new(ids.id(&it.client), diagnosis).with_cause(cause));
    }
    found.into_values().collect()
}

pub(crate) fn unreachable_addresses(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    if nodes.iter().any(|node| node.address_users.is_partial) {
        return Vec::new();
    }
    let mut found = BTreeMap::new();
    for node in nodes {
        for ((client, listener), it) in node.address_lookups.iter() {
            let user = (client.address, listener.clone());
            let addresses = addresses_of(node, &it.advertised.0);
            if it.last_ms - it.first_ms < RETRYING_MS_MIN
                || nodes.iter().any(|node| node.address_users.get(&user).is_some())
                || is_reached(it, addresses.as_deref())
            {
                continue;
            }
            let (host, port) = &it.advertised;
            let advertised = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
            let unresolved = match addresses.is_some_and(|addresses| addresses.is_empty()) {
                true => format!(" The name {host} does not resolve on the broker's machine either."),
                false => String::new(),
            };
            let evidence = format!(
                "{} at {} reached broker {} at {}, and was given the advertised address {advertised} in {}. No \
                 client at that address has produced or fetched.{unresolved}",
                capitalized(ids.name(client)),
                client.address,
                node.node_id,
                it.reached,
                counted(it.count, "Metadata response")
            );
            let advice = format!(
                "Unless the client only lists metadata, it cannot reach {advertised}. Set the entry {listener} of \
                 advertised.listeners to a host and port that it can reach."
            );
            let (id, subject) = (Id::UnreachableAddress, Subject::default());
            let diagnosis = Diagnosis { id, subject, count: it.count, time_ms: it.last_ms, evidence, advice };
            found.insert(
                user,
                Case::new(ids.id(client), diagnosis).with_cause(format!("{listener} {}", client.address)),
            );
        }
    }
    found.into_values().collect()
}

/// Returns the IP addresses of `host`, or `None` if the name has not been resolved yet.
fn addresses_of(node: &Observations, host: &str) -> Option<Vec<IpAddr>> {
    match host.parse() {
        Ok(address) => Some(vec![address]),
        Err(_) if host == "localhost" => Some(vec![Ipv4Addr::LOCALHOST.into()]),
        Err(_) => node.hosts.get(&host.to_owned()).cloned(),
    }
}

/// Whether the advertised address is known to work: the client has connected to that address and port. All loopback
/// addresses count as equal.
fn is_reached(lookups: &AddressLookups, advertised: Option<&[IpAddr]>) -> bool {
    let reached = lookups.reached.ip();
    let is_same = |address: &IpAddr| *address == reached || address.is_loopback() && reached.is_loopback();
    lookups.advertised.1 == lookups.reached.port() && advertised.is_some_and(|all| all.iter().any(is_same))
}
