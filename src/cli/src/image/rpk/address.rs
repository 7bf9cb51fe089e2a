//! Redpanda's listener addresses: `[NAME://]HOST[:PORT][|AUTHENTICATION]`.

use super::error::Error;
use ottla_config::address::host_with_optional_port;
use ottla_config::host_and_port;
use std::fmt;

#[derive(Clone, Debug)]
pub(super) struct Address {
    /// The listener's name in upper case, or `PLAINTEXT` if it has none.
    pub name: String,
    pub host: String,
    pub port: u16,
}

impl Address {
    pub(super) fn wildcard(port: u16) -> Address {
        Address { name: "PLAINTEXT".to_owned(), host: "0.0.0.0".to_owned(), port }
    }

    /// Parses a comma-separated list. `source` names the flag or setting in errors.
    pub(super) fn parse_list(source: &str, list: &str, default_port: u16) -> Result<Vec<Address>, Error> {
        let entries = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        entries.map(|entry| Address::parse(source, entry, default_port)).collect()
    }

    fn parse(source: &str, text: &str, default_port: u16) -> Result<Address, Error> {
        let invalid = || Error::invalid(source, text, "[NAME://]HOST[:PORT]");
        let (rest, authentication) = text.split_once('|').unwrap_or((text, "none"));
        if authentication != "none" {
            return Err(Error::Security(format!("{source} {text}")));
        }
        let (name, rest) = rest.split_once("://").unwrap_or(("", rest));
        let (host, port) = host_with_optional_port(rest).ok_or_else(invalid)?;
        let mut address = Address::wildcard(port.unwrap_or(default_port));
        if !name.is_empty() {
            address.name = name.to_uppercase();
        }
        if !host.is_empty() {
            address.host = host;
        }
        Ok(address)
    }

    /// Replaces a wildcard host, to which clients cannot connect, with `localhost`.
    pub(super) fn connectable(&self) -> Address {
        let host = if ["0.0.0.0", "::"].contains(&self.host.as_str()) { "localhost" } else { &self.host };
        Address { host: host.to_owned(), ..self.clone() }
    }
}

/// Formats `HOST:PORT`, without the name.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&host_and_port(&self.host, self.port))
    }
}
