//! TLS 1.2 and 1.3 with rustls, configured by Kafka's `ssl.` settings.
//!
//! - Stores: `stores` reads `jks`, `pkcs12` and `pem`, with `pbe` for decryption and `der` for ASN.1. `identities`
//!   chooses a key.
//! - Peers: `trust` calls `path` to validate a chain, with `algorithms`, `constraints` and `policies`. `certificate`
//!   and `name` parse it, and `rules` maps its subject to a user.
//! - Key exchange: `p521` adds a group that rustls does not provide.
//!
//! The formats of stores are read here, with ciphers from libraries: the crates for JKS and PKCS12 add about seventy
//! dependencies, and read no encrypted PEM keys. AWS-LC checks signatures, also for rustls, because ring does not
//! support P-521, ECDSA with SHA-512, and some RSA keys and signatures. It needs a C compiler, but neither CMake nor
//! Apple's SDK.

mod algorithms;
mod certificate;
mod constraints;
mod der;
mod identities;
mod jks;
mod name;
mod p521;
mod path;
mod pbe;
mod pem;
mod pkcs12;
mod policies;
mod rules;
mod stores;
#[cfg(test)]
pub(crate) mod tests;
mod trust;

pub(crate) use stores::StoreCache;

use crate::{Keys, Result};
use certificate::{Certificate, Role};
use identities::Identities;
use ottla_config::{ConfigError, SecurityProtocol};
use path::Requirements;
use rules::Rules;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, PeerIncompatible, PeerMisbehaved, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion,
};
use std::io;
use std::sync::Arc;
use trust::Trust;

/// The TLS configuration of a listener.
#[derive(Debug)]
pub struct Server {
    config: Arc<ServerConfig>,
    identities: Arc<Identities>,
    /// The verifier of client certificates, or `None` if they are not requested.
    clients: Option<Arc<Trust>>,
    rules: Rules,
}

/// The TLS configuration of outgoing connections.
#[derive(Debug)]
pub struct Client {
    config: Arc<ClientConfig>,
    identities: Arc<Identities>,
    servers: Arc<Trust>,
    /// Whether the server's certificate must name its host.
    pub(crate) checks_names: bool,
}

impl Server {
    pub fn new(keys: &Keys, protocol: SecurityProtocol) -> Result<Server> {
        const AUTH: &str = "ssl.client.auth";
        const RULES: &str = "ssl.principal.mapping.rules";
        let identities = Arc::new(Identities(stores::identities_preloading_trust(keys)?));
        if identities.0.is_empty() {
            return Err(ConfigError("TLS needs a key: set ssl.keystore.location, or ssl.keystore.key".into()));
        }
        // KIP-684: a SASL listener uses only the listener-prefixed setting.
        let wanted = if protocol.has_sasl() { keys.own(AUTH) } else { keys.get(AUTH) };
        let clients = match wanted.unwrap_or("none").to_lowercase().as_str() {
            "none" => stores::check_trust_store(keys).map(|()| None)?,
            wanted @ ("requested" | "required") => {
                let trusted = stores::trusted_for_clients(keys)?;
                stores::warn_of_unusable(&trusted);
                Some(Arc::new(Trust::new(&trusted, wanted == "required")))
            }
            _ => return Err(keys.invalid(AUTH, "it must be one of required, requested and none")),
        };
        let (provider, versions) = provider(keys)?;
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|_| no_suite(keys))?
            .with_client_cert_verifier(match &clients {
                Some(trust) => trust.clone(),
                None => WebPkiClientVerifier::no_client_auth(),
            })
            .with_cert_resolver(identities.clone());
        config.ignore_client_order = true;
        config.send_tls13_tickets = 1;
        let rules = Rules::parse(keys.get(RULES).unwrap_or_default()).map_err(|why| keys.invalid(RULES, why))?;
        Ok(Server { config: Arc::new(config), identities, clients, rules })
    }

    pub fn requires_certificates(&self) -> bool {
        self.clients
            .as_ref()
            .is_some_and(|trust| rustls::server::danger::ClientCertVerifier::client_auth_mandatory(&**trust))
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Maps a client certificate to a user name. Precondition: the handshake has verified it.
    pub fn user_of(&self, certificate: &[u8]) -> std::result::Result<String, String> {
        let subject = Certificate::parse(certificate).ok_or("its certificate cannot be read")?.distinguished_name();
        let user = self.rules.apply(&subject).map_err(|why| format!("{subject} cannot be mapped: {why}"))?;
        user.ok_or_else(|| format!("No rules apply to {subject}"))
    }

    /// Checks that this listener and `client` would trust each other's certificates, ignoring host names.
    pub fn check_meets(&self, client: &Client) -> Result<()> {
        let (schemes, now) = (client.servers.supported_verify_schemes(), seconds(UnixTime::now()));
        let verify = |trust: &Trust, chosen: Option<Arc<CertifiedKey>>, role| {
            let chain = chosen.as_ref().and_then(|identity| identity.cert.split_first());
            chain.map_or(Ok(()), |(own, others)| trust.verify(own, others, Requirements { role, host: None, now }))
        };
        let as_client = self.clients.as_ref().map_or(Ok(()), |trust| {
            let choose = |authorities: &[&[u8]]| client.identities.choose(Role::Client, authorities, &schemes);
            let named: Vec<&[u8]> = trust.root_hint_subjects().iter().map(AsRef::as_ref).collect();
            // If a certificate is required but none would be sent, verify the best candidate to get a useful error.
            verify(
                trust,
                choose(&named).or_else(|| choose(&[]).filter(|_| trust.client_auth_mandatory())),
                Role::Client,
            )
        });
        let as_server = verify(&client.servers, self.identities.choose(Role::Server, &[], &schemes), Role::Server);
        as_client.and(as_server).map_err(|why| {
            ConfigError(format!(
                "nodes connect to each other there, but the trust store does not accept the key store: {why}"
            ))
        })
    }

    /// Checks that the key store of `next` keeps the subject and alternative names that clients and ACLs rely on.
    pub fn check_successor(&self, next: &Server, keys: &Keys) -> Result<()> {
        for (old, new) in self.identities.certificates().zip(next.identities.certificates()) {
            let (before, after) = (old.distinguished_name(), new.distinguished_name());
            if !before.eq_ignore_ascii_case(&after) && !keys.flag("ssl.allow.dn.changes")? {
                return Err(ConfigError(format!(
                    "Keystore DistinguishedName does not match: existing={before}, new={after}"
                )));
            }
            let keeps_names =
                old.subject_alt_names().all(|name| new.subject_alt_names().any(|other| other.raw == name.raw));
            if !keeps_names && !keys.flag("ssl.allow.san.changes")? {
                return Err(ConfigError(format!(
                    "Keystore SubjectAltNames do not match: the new certificate of {after} is missing some"
                )));
            }
        }
        Ok(())
    }
}

impl Client {
    pub fn new(keys: &Keys) -> Result<Client> {
        const NAMES: &str = "ssl.endpoint.identification.algorithm";
        let checks_names = match keys.get(NAMES) {
            Some(algorithm) if !algorithm.eq_ignore_ascii_case("https") => {
                return Err(keys.invalid(NAMES, "it must be https, or empty"));
            }
            algorithm => algorithm.is_some(),
        };
        let identities = Arc::new(Identities(stores::identities(keys)?));
        let servers = Arc::new(Trust::new(&stores::trusted(keys)?, checks_names));
        let (provider, versions) = provider(keys)?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|_| no_suite(keys))?
            .dangerous()
            .with_custom_certificate_verifier(servers.clone())
            .with_client_cert_resolver(identities.clone());
        Ok(Client { config: Arc::new(config), identities, servers, checks_names })
    }

    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }
}

/// A configuration for an HTTP client that makes no TLS connection. It reads no file.
pub(crate) fn trusting_nobody() -> std::result::Result<ClientConfig, rustls::Error> {
    let builder =
        ClientConfig::builder_with_provider(Arc::new(cryptography())).with_safe_default_protocol_versions()?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(Trust::new(&[], true))).with_no_client_auth())
}

/// The restriction on host names that rustls has and Java does not.
const HOSTS: &str = "TLS does not accept a host name that is malformed or whose last part has only digits";

/// Converts a host to the server name of a handshake.
pub fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned()).map_err(|_| io::Error::other(format!("{host} was rejected: {HOSTS}")))
}

/// Replaces misleading or cryptic rustls errors of a listener's handshake with the actual cause.
pub fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName)) => io::Error::new(
            error.kind(),
            rustls::Error::General(format!("the client's server name was rejected: {HOSTS}")),
        ),
        Some(rustls::Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon)) => {
            let why = "the client offers no supported key exchange group (NoKxGroupsInCommon). Enable x25519, \
                       secp256r1, secp384r1 or secp521r1 in the client (jdk.tls.namedGroups in Java, ssl.curves.list \
                       in librdkafka)";
            io::Error::new(error.kind(), rustls::Error::General(why.into()))
        }
        _ => error,
    }
}

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Returns the configured cipher suites and versions that rustls supports. Ignoring the others is safe, because it can
/// only exclude clients.
fn provider(keys: &Keys) -> Result<(Arc<CryptoProvider>, Vec<&'static SupportedProtocolVersion>)> {
    const PROTOCOLS: &str = "ssl.enabled.protocols";
    keys.class("ssl.engine.factory.class", &["DefaultSslEngineFactory"])?;
    if keys.get("ssl.provider").is_some_and(|provider| provider != "SunJSSE") {
        return Err(keys.invalid("ssl.provider", "Ottla cannot load Java's providers"));
    }
    if keys.get("security.providers").is_some() {
        return Err(keys.invalid("security.providers", "Ottla cannot load Java's providers"));
    }
    if let Some(option) = keys.java.unapplied_tls_limit() {
        return Err(ConfigError(format!(
            "Java's option {option} may restrict TLS, but Ottla cannot apply it. Remove it, and use {PROTOCOLS} and \
             {SUITES}. Put the options of an argument file directly into KAFKA_OPTS"
        )));
    }
    let (mut provider, suites, protocols) = (cryptography(), keys.list(SUITES), keys.list(PROTOCOLS));
    if !suites.is_empty() {
        let all = provider.cipher_suites;
        provider.cipher_suites =
            suites.iter().filter_map(|name| all.iter().find(|suite| java_name(suite) == *name)).copied().collect();
    }
    let is_enabled = |name: &str| protocols.is_empty() || protocols.iter().any(|enabled| enabled == name);
    let enabled = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter().filter(|(name, _)| is_enabled(name));
    let mut versions: Vec<_> = enabled.map(|(_, version)| version).collect();
    if versions.is_empty() {
        return Err(keys.invalid(PROTOCOLS, "the protocols are TLSv1.2 and TLSv1.3"));
    }
    versions.retain(|version| provider.cipher_suites.iter().any(|suite| suite.version() == *version));
    Ok((Arc::new(provider), versions))
}

/// Returns the crypto provider. Post-quantum key exchange is disabled: it enlarges handshakes, and Java 17 has none
/// either.
fn cryptography() -> CryptoProvider {
    CryptoProvider {
        kx_groups: vec![SECP384R1, X25519, SECP256R1, &p521::P521],
        ..rustls::crypto::aws_lc_rs::default_provider()
    }
}

const SUITES: &str = "ssl.cipher.suites";

fn java_name(suite: &SupportedCipherSuite) -> String {
    suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
}

fn no_suite(keys: &Keys) -> ConfigError {
    let names: Vec<_> = rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES.iter().map(java_name).collect();
    keys.invalid(SUITES, format!("it must include one of these for an enabled protocol: {}", names.join(", ")))
}
