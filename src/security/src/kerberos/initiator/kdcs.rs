//! Sends a request to one of a realm's KDCs, with blocking I/O.
//!
//! As in Java, a request uses UDP unless it exceeds `udp_preference_limit`, and is repeated over TCP if the reply is
//! too big. As in MIT's library, TCP is also tried when UDP fails, and all KDCs are tried with a short timeout before
//! any gets the full `kdc_timeout`. The endpoint that last responded is preferred for a while.

use super::error::TicketError;
use super::{dns, sockets};
use crate::kerberos::asn1::Asn1;
use crate::kerberos::config::Config;
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::messages::{AsRep, KrbError, TgsRep};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

const PORT: u16 = 88;
/// The timeout of the first attempt. Each further attempt gets four times as long.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the endpoint that last responded is tried first. The configured order then applies again, because a
/// fallback KDC may be a replica that is missing new keys.
pub(crate) const PREFERRED_MS: u64 = 60_000;

pub(crate) struct Kdcs {
    config: Config,
    looks_up: bool,
    /// The preferred endpoint of each realm, and the time when it became preferred.
    last_good: BTreeMap<String, (Endpoint, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Endpoint {
    host: String,
    port: u16,
    transport: Transport,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Udp,
    Tcp,
}

impl Kdcs {
    pub(crate) fn new(config: Config) -> crate::Result<Kdcs> {
        Ok(Kdcs { looks_up: config.looks_up_kdcs()?, config, last_good: BTreeMap::new() })
    }

    pub(crate) fn ask(
        &mut self,
        realm: &str,
        request: &[u8],
        mono_ms: impl Fn() -> u64,
    ) -> Result<Vec<u8>, TicketError> {
        let timeout = self.config.kdc_timeout(realm)?;
        let tries = self.config.kdc_tries(realm)?;
        let fits_udp = request.len() <= self.config.udp_bytes_max(realm)?;
        let mut endpoints = self.endpoints(realm)?;
        endpoints.retain(|endpoint| fits_udp || endpoint.transport == Transport::Tcp);
        self.last_good.retain(|_, (_, since_ms)| mono_ms() < *since_ms + PREFERRED_MS);
        let preferred = self.last_good.get(realm).map(|(endpoint, _)| endpoint.clone());
        endpoints.sort_by_key(|endpoint| preferred.as_ref() != Some(endpoint));
        let mut failures = BTreeMap::new();
        for number in 1..=tries {
            let short = FIRST_TIMEOUT.saturating_mul(4_u32.saturating_pow(number - 1));
            let limit = if number == tries { timeout } else { timeout.min(short) };
            for endpoint in std::mem::take(&mut endpoints) {
                let error = match endpoint.ask(request, limit) {
                    Ok(reply) => {
                        if preferred.as_ref() != Some(&endpoint) {
                            self.last_good.insert(realm.to_owned(), (endpoint, mono_ms()));
                        }
                        return Ok(reply);
                    }
                    Err(error) => error,
                };
                failures.insert(format!("{}:{}", endpoint.host.escape_debug(), endpoint.port), error.to_string());
                if error.kind() == ErrorKind::TimedOut {
                    endpoints.push(endpoint);
                }
            }
            if endpoints.is_empty() {
                break;
            }
        }
        let failures: Vec<String> = failures.iter().map(|(kdc, why)| format!("{kdc}: {why}")).collect();
        Err(TicketError::Unreachable { realm: realm.into(), failures })
    }

    fn endpoints(&self, realm: &str) -> Result<Vec<Endpoint>, TicketError> {
        let listed = self.config.kdcs(realm);
        let mut found: Vec<(String, u16)> = listed.iter().filter_map(|kdc| host_and_port(kdc)).collect();
        if listed.is_empty() && self.looks_up {
            found = dns::kdcs(realm, &ottla_os::resolver::name_servers(), dns::TIMEOUT);
        }
        if found.is_empty() {
            let why = match listed.first() {
                Some(kdc) => format!("kdc = {kdc} is not a host and port, and proxies are not supported"),
                None if self.looks_up => "DNS gives no SRV record for it".into(),
                None => "dns_lookup_kdc is off".into(),
            };
            return Err(TicketError::NoKdc { realm: realm.into(), why, file: self.config.source().into() });
        }
        let both = |(host, port): (String, u16)| {
            [Transport::Udp, Transport::Tcp].map(|transport| Endpoint { host: host.clone(), port, transport })
        };
        Ok(found.into_iter().flat_map(both).collect())
    }
}

impl Endpoint {
    /// Tries each address of the host. If all fail and any has timed out, the error is a timeout.
    fn ask(&self, request: &[u8], limit: Duration) -> io::Result<Vec<u8>> {
        let mut failure = io::Error::from(ErrorKind::AddrNotAvailable);
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            match ask_at(address, self.transport, request, limit) {
                Ok(reply) => return Ok(reply),
                Err(error) if failure.kind() != ErrorKind::TimedOut => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }
}

fn ask_at(address: SocketAddr, transport: Transport, request: &[u8], limit: Duration) -> io::Result<Vec<u8>> {
    let reply = match transport {
        Transport::Udp => sockets::over_udp(address, request, limit)?,
        Transport::Tcp => sockets::over_tcp::<4>(address, request, limit)?,
    };
    match KrbError::decode(&reply).map(|error| error.error_code) {
        Some(ErrorCode::RESPONSE_TOO_BIG) if transport == Transport::Udp => {
            ask_at(address, Transport::Tcp, request, limit)
        }
        Some(code @ ErrorCode::SVC_UNAVAILABLE) => Err(io::Error::other(code.to_string())),
        None if AsRep::decode(&reply).is_none() && TgsRep::decode(&reply).is_none() => {
            Err(io::Error::other("its reply is not Kerberos"))
        }
        _ => Ok(reply),
    }
}

/// Splits the address of a KDC, which is `HOST[:PORT]` or, as in Java, a bare IPv6 address. Heimdal's prefixes `tcp/`
/// and `udp/` are ignored.
pub(super) fn host_and_port(kdc: &str) -> Option<(String, u16)> {
    let kdc = kdc.strip_prefix("tcp/").or(kdc.strip_prefix("udp/")).unwrap_or(kdc);
    if kdc.parse::<Ipv6Addr>().is_ok() {
        return Some((kdc.to_owned(), PORT));
    }
    ottla_config::address::host_with_optional_port(kdc).map(|(host, port)| (host, port.unwrap_or(PORT)))
}
