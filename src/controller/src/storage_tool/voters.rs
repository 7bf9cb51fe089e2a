//! Parses `--initial-controllers`, a comma-separated list of `id@host:port:directory` (`DynamicVoters`,
//! `DynamicVoter`).

use super::{Rejected, reject};
use crate::raft::voters::{Voter, VoterSet};
use ottla_base::ids::{Uuid, uuid_from_text};
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicVoter {
    pub node_id: i32,
    pub host: String,
    pub port: u16,
    pub directory_id: Uuid,
}

/// The initial voters, by node id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DynamicVoters(pub BTreeMap<i32, DynamicVoter>);

impl DynamicVoters {
    pub fn parse(text: &str) -> Result<DynamicVoters, Rejected> {
        let parts = text.trim().split(',').filter(|part| !part.is_empty());
        let parsed: Vec<DynamicVoter> = parts.map(DynamicVoter::parse).collect::<Result<_, _>>()?;
        if parsed.is_empty() {
            return reject("No voters given.");
        }
        let mut voters = BTreeMap::new();
        for voter in parsed {
            let id = voter.node_id;
            if voters.insert(id, voter).is_some() {
                return reject(format!("Node id {id} was specified more than once."));
            }
        }
        Ok(DynamicVoters(voters))
    }

    /// Returns the voters of a standalone controller.
    pub fn standalone(node_id: i32, host: Option<&str>, port: u16, directory_id: Uuid) -> DynamicVoters {
        let host = host.unwrap_or("localhost").to_owned();
        DynamicVoters([(node_id, DynamicVoter { node_id, host, port, directory_id })].into())
    }

    /// Converts the voters to their form in the log.
    pub(crate) fn to_voter_set(&self, listener: &str) -> VoterSet {
        VoterSet::new(self.0.values().map(|voter| Voter {
            id: voter.node_id,
            directory_id: voter.directory_id,
            endpoints: vec![(listener.to_uppercase(), host_string(&voter.host), voter.port)],
            kraft_versions: (0, 1),
        }))
    }
}

impl DynamicVoter {
    fn parse(text: &str) -> Result<DynamicVoter, Rejected> {
        let text = text.trim();
        let Some((id, rest)) = text.split_once('@') else {
            return reject("No @ found in dynamic voter string.");
        };
        if id.is_empty() {
            return reject("Invalid @ at beginning of dynamic voter string.");
        }
        let Ok(node_id) = id.parse::<i32>() else {
            return reject("Failed to parse node id in dynamic voter string.");
        };
        if node_id < 0 {
            return reject(format!("Invalid negative node id {node_id} in dynamic voter string."));
        }
        if rest.is_empty() {
            return reject("No hostname found after node id.");
        }
        let (host, rest) = if let Some(bracketed) = rest.strip_prefix('[') {
            match bracketed.split_once(']') {
                Some(found) => found,
                None => return reject("Hostname began with left bracket, but no right bracket was found."),
            }
        } else {
            match rest.find(':') {
                Some(at) => rest.split_at(at),
                None => return reject("No colon following hostname could be found."),
            }
        };
        let Some(rest) = rest.strip_prefix(':') else {
            return reject("Port section must start with a colon.");
        };
        let Some((port, directory)) = rest.split_once(':') else {
            return reject("No colon following port could be found.");
        };
        let Ok(port) = port.parse::<i32>() else {
            return reject("Failed to parse port in dynamic voter string.");
        };
        let Ok(port) = u16::try_from(port) else {
            return reject(format!("Invalid port {port} in dynamic voter string."));
        };
        let Some(directory_id) = uuid_from_text(directory) else {
            return reject("Failed to parse directory ID in dynamic voter string.");
        };
        Ok(DynamicVoter { node_id, host: host.to_owned(), port, directory_id })
    }
}

/// Formats `host` like Java's `InetSocketAddress.getHostString`, which expands IPv6 addresses and treats an empty name
/// as `localhost`.
fn host_string(host: &str) -> String {
    if host.is_empty() {
        return "localhost".to_owned();
    }
    match host.parse::<Ipv6Addr>() {
        Ok(address) => match address.to_ipv4_mapped() {
            Some(v4) => v4.to_string(),
            None => address.segments().map(|segment| format!("{segment:x}")).join(":"),
        },
        Err(_) => host.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_written_as_java_writes_them() {
        assert_eq!(host_string("::1"), "0:0:0:0:0:0:0:1");
        assert_eq!(host_string("::ffff:10.0.0.1"), "10.0.0.1");
        assert_eq!(host_string("example.com"), "example.com");
    }
}
