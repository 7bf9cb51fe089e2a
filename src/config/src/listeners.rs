//! Listeners: the URIs of `listeners` and `advertised.listeners`, the protocol map, and the rules about ports and names
//! (`SocketServerConfigs.listenerListToEndPoints`, `AbstractKafkaConfig.validate`).

use super::value::ConfigError;
use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

/// Formats an address for `--bootstrap-server`: an IPv6 host stands in brackets.
pub fn host_and_port(host: &str, port: impl fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The encryption and authentication that a listener uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SecurityProtocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl SecurityProtocol {
    /// Kafka's name.
    pub const fn name(self) -> &'static str {
        match self {
            SecurityProtocol::Plaintext => "PLAINTEXT",
            SecurityProtocol::Ssl => "SSL",
            SecurityProtocol::SaslPlaintext => "SASL_PLAINTEXT",
            SecurityProtocol::SaslSsl => "SASL_SSL",
        }
    }

    pub const fn has_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    pub const fn has_sasl(self) -> bool {
        matches!(self, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// `SecurityProtocol.forName`, in any case.
    pub fn for_name(name: &str) -> Option<SecurityProtocol> {
        use SecurityProtocol::*;
        [Plaintext, Ssl, SaslPlaintext, SaslSsl].into_iter().find(|p| p.name() == name.to_uppercase())
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One listener, bound or advertised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name, in upper case as Kafka normalises it.
    pub listener: String,
    pub protocol: SecurityProtocol,
    /// `None`: every interface (bound), or this machine's own name (advertised).
    pub host: Option<String>,
    /// The port; 0 lets the system choose.
    pub port: u16,
}

/// Names of listeners to their protocols.
pub type ProtocolMap = BTreeMap<String, SecurityProtocol>;

/// Whether two listeners may share a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ports {
    /// Bound listeners need distinct ports, unless one has an IPv4 and the other an IPv6 address.
    Distinct,
    /// Advertised listeners may share a port.
    Any,
}

#[derive(Debug, thiserror::Error)]
enum ListenerError<'a> {
    #[error("Unable to parse {uri} to a broker endpoint")]
    Malformed { uri: &'a str },
    #[error("No security protocol defined for listener {listener}")]
    NoProtocol { listener: String },
    #[error("port out of range: {port}")]
    PortOutOfRange { port: &'a str },
    #[error("Each listener must have a different name, listeners: {}", ottla_java::list_text(*.uris))]
    SameName { uris: &'a [String] },
    #[error("Each listener must have a different port, listeners: {}", ottla_java::list_text(*.uris))]
    SamePort { uris: &'a [String] },
    #[error(
        "If you have two listeners on the same port then one needs to be IPv4 and the other IPv6, listeners: {}, \
         port: {port}",
        ottla_java::list_text(*.uris)
    )]
    NotDualStack { uris: &'a [String], port: u16 },
    #[error(
        "Each listener must have a different port unless exactly one listener has an IPv4 address and the other IPv6 \
         address, listeners: {}, port: {port}",
        ottla_java::list_text(*.uris)
    )]
    NotTwoAddresses { uris: &'a [String], port: u16 },
}

/// Parses a list of listener URIs.
pub fn parse_listeners(uris: &[String], protocols: &ProtocolMap, ports: Ports) -> Result<Vec<Endpoint>, ConfigError> {
    let parsed: Result<Vec<_>, _> = uris.iter().map(|uri| parse_listener(uri, protocols)).collect();
    parsed.and_then(|endpoints| check(&endpoints, uris, ports).map(|()| endpoints)).map_err(|reason| {
        let list = uris.join(",");
        let shown = super::secrets::shown_address(&list);
        if shown != list {
            // The reason may quote any part of a secret, which can contain commas or end up in a listener's name.
            return ConfigError(format!(
                "Error creating broker listeners: Unable to parse {shown} to a broker endpoint"
            ));
        }
        ConfigError(format!("Error creating broker listeners from '{}': {reason}", ottla_java::list_text(uris)))
    })
}

fn parse_listener<'a>(uri: &'a str, protocols: &ProtocolMap) -> Result<Endpoint, ListenerError<'a>> {
    let [name, host, port] = split_uri(uri).ok_or(ListenerError::Malformed { uri })?;
    let listener = name.to_uppercase();
    let host = Some(host.to_owned()).filter(|host| !host.is_empty());
    let Some(&protocol) = protocols.get(&listener) else { return Err(ListenerError::NoProtocol { listener }) };
    // Kafka accepts any integer here and fails when it binds. Report an invalid port during validation instead.
    let port = port.parse().map_err(|_| ListenerError::PortOutOfRange { port })?;
    Ok(Endpoint { listener, protocol, host, port })
}

/// Splits `name://host:port` as Kafka's pattern does. Compiling that pattern would take a tenth of a node's startup.
fn split_uri(uri: &str) -> Option<[&str; 3]> {
    let (name, address) = uri.rsplit_once("://")?;
    let (host, port) = address.strip_prefix('[').unwrap_or(address).rsplit_once(':')?;
    let host = host.strip_suffix(']').unwrap_or(host);
    let digits = port.strip_prefix('-').unwrap_or(port);
    let is_host = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-%._:".contains(&byte));
    let is_port = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_host && is_port && !name.contains('\n')).then_some([name, host, port])
}

fn check<'a>(endpoints: &[Endpoint], uris: &'a [String], ports: Ports) -> Result<(), ListenerError<'a>> {
    for (i, endpoint) in endpoints.iter().enumerate() {
        if endpoints[..i].iter().any(|other| other.listener == endpoint.listener) {
            return Err(ListenerError::SameName { uris });
        }
    }
    if ports == Ports::Any {
        return Ok(());
    }
    let mut by_port: BTreeMap<u16, Vec<&Endpoint>> = BTreeMap::new();
    for endpoint in endpoints.iter().filter(|e| e.port != 0) {
        by_port.entry(endpoint.port).or_default().push(endpoint);
    }
    for (port, sharing) in by_port.into_iter().filter(|(_, sharing)| sharing.len() > 1) {
        let v4 = sharing.iter().filter(|e| is_ip::<Ipv4Addr>(e)).count();
        let v6 = sharing.iter().filter(|e| is_ip::<Ipv6Addr>(e)).count();
        let named = sharing.len() - v4 - v6;
        if named > 1 {
            return Err(ListenerError::SamePort { uris });
        }
        if v4 + v6 == 2 && (v4 != 1 || named > 0) {
            return Err(ListenerError::NotDualStack { uris, port });
        }
        if v4 + v6 != 2 && v4 + v6 > 0 {
            return Err(ListenerError::NotTwoAddresses { uris, port });
        }
    }
    Ok(())
}

fn is_ip<A: std::str::FromStr>(endpoint: &Endpoint) -> bool {
    endpoint.host.as_ref().is_some_and(|host| host.parse::<A>().is_ok())
}

/// `Csv.parseCsvMap`: `name:value` pairs between commas.
pub(crate) fn parse_csv_map(key: &str, text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    map_entries(text)
        .into_iter()
        .map(|pair| match pair.rsplit_once(':') {
            Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
            None => Err(ConfigError(format!(
                "Error parsing configuration property '{key}': {pair} is not of the form name:value"
            ))),
        })
        .collect()
}

/// Splits a map at its commas. Unlike a list, it may end in commas, because Java's `split` drops empty parts at the end.
pub(super) fn map_entries(text: &str) -> Vec<String> {
    let mut entries = super::value::list_entries(text);
    while entries.pop_if(|entry| entry.is_empty()).is_some() {}
    entries
}

/// What follows `listener.name.<listener>.`.
pub(super) fn listener_suffix(name: &str) -> Option<&str> {
    name.strip_prefix("listener.name.")?.split_once('.').map(|(_, rest)| rest)
}

/// Keys that can be changed dynamically only for one listener (`SslConfigs.RECONFIGURABLE_CONFIGS`).
pub(super) const PER_LISTENER_ONLY: &[&str] = &[
    "ssl.keystore.type",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.truststore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.truststore.certificates",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uri_is_split_as_by_kafkas_pattern() {
        let pattern = regex::Regex::new(r"^(.*)://\[?([0-9a-zA-Z\-%._:]*)\]?:(-?[0-9]+)$").unwrap();
        for name in ["", "://", "é://", "A://b://", "A\n://", "A:/"] {
            for host in ["", "a-B_1.c", "[::1%e]", "::1", "[a", "a]", "[]", "[[a]", "a]]", "a b", "/", "é"] {
                for port in ["", ":", ":0", ":99999", ":-1", ":-", ":--1", ":+1", ":1a", ":1\n"] {
                    let uri = format!("{name}{host}{port}");
                    assert_eq!(split_uri(&uri), pattern.captures(&uri).map(|it| it.extract::<3>().1), "{uri:?}");
                }
            }
        }
    }

    #[test]
    fn a_map_may_have_empty_entries_only_at_its_end() {
        for text in ["a:1,b:2", "a:1,b:2,", "a:1 , b:2 , ,,"] {
            let pairs = [("a", "1"), ("b", "2")].map(|(name, value)| (name.to_owned(), value.to_owned()));
            assert_eq!(parse_csv_map("key", text).unwrap(), pairs, "{text}");
        }
        for text in ["", ",", ", ,"] {
            assert!(parse_csv_map("key", text).unwrap().is_empty(), "{text}");
        }
        for text in [",a:1", "a:1,,b:2", "a:1,,b:2,"] {
            assert!(parse_csv_map("key", text).unwrap_err().0.ends_with("is not of the form name:value"), "{text}");
        }
    }

    #[test]
    fn the_error_for_a_malformed_listener_hides_logins_and_joined_secrets() {
        let protocols = ProtocolMap::from([("A".to_owned(), SecurityProtocol::Plaintext)]);
        for (list, shown) in [
            ("A://user:private@h:1", "A://[hidden]@h:1"),
            ("A://user:private,private@h:1", "A://[hidden]@h:1"),
            ("A://h:1 ssl.key.password=private", "A://h:1 ssl.key.password=[hidden]"),
            ("A://h:1 key.passphrase=private,private", "A://h:1 key.passphrase=[hidden]"),
            ("A://h:1 ssl.key.password=private B://h:2", "A://h:1 ssl.key.password=[hidden]"),
            ("A://user:private@h:1 B://h:2", "A://[hidden]@h:1 B://h:2"),
            ("A://h:1,A://h", "A://h"),
        ] {
            let uris = Vec::from_iter(list.split(',').map(str::to_owned));
            let ConfigError(message) = parse_listeners(&uris, &protocols, Ports::Any).unwrap_err();
            assert!(message.ends_with(&format!("Unable to parse {shown} to a broker endpoint")), "{message}");
            assert!(!message.contains("private"), "{message}");
        }
    }
}
