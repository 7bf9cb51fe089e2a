//! Key stores and trust stores, loaded from the `ssl.` settings (`DefaultSslEngineFactory`).
//!
//! JKS and PKCS12 are detected by their content, as Java does.

use super::certificate::Certificate;
use super::path::ChainError;
use super::{algorithms, jks, pbe, pem, pkcs12};
use crate::{Keys, Result};
use aws_lc_rs::digest::{SHA256, digest};
use ottla_config::ConfigError;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::sync::Arc;

pub(crate) const NO_AUTHORITY: &str = "no authority is trusted at all: there is no trust store (ssl.truststore.location), and this machine has \
    no certificates of authorities (the package ca-certificates, or SSL_CERT_FILE)";

#[derive(Default)]
pub(super) struct Store {
    pub keys: Vec<KeyEntry>,
    /// The certificates that Java trusts in this store: certificate entries, and the leaf certificates of key entries.
    pub trusted: Vec<CertificateDer<'static>>,
}

/// Caches the decrypted stores of one configuration. Decryption is deliberately slow, and a listener usually has the
/// same stores as the node's clients.
#[derive(Default)]
pub(crate) struct StoreCache(Mutex<Vec<(Vec<u8>, Arc<Store>)>>);

impl StoreCache {
    fn pkcs12(
        &self,
        bytes: &[u8],
        password: Option<&str>,
        key_password: Option<&str>,
    ) -> std::result::Result<Arc<Store>, Unreadable> {
        let passwords = format!("{password:?} {key_password:?}");
        let name = [digest(&SHA256, bytes).as_ref(), digest(&SHA256, passwords.as_bytes()).as_ref()].concat();
        if let Some((_, store)) = self.0.lock().iter().find(|(other, _)| *other == name) {
            return Ok(Arc::clone(store));
        }
        let store = Arc::new(pkcs12::read(bytes, password, key_password)?);
        self.0.lock().push((name, Arc::clone(&store)));
        Ok(store)
    }
}

pub(super) struct KeyEntry {
    pub key: PrivateKeyDer<'static>,
    pub chain: Vec<CertificateDer<'static>>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    Malformed,
    StorePassword,
    KeyPassword,
    Algorithm(String),
    Empty,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Malformed => f.write_str("it is corrupt, or is not a store of that type"),
            Unreadable::StorePassword => f.write_str("the password of the store is wrong"),
            Unreadable::KeyPassword => f.write_str("the password of the key (ssl.key.password) is wrong or missing"),
            Unreadable::Algorithm(id) => {
                write!(f, "the algorithm {id} is not supported: write it again with keytool or OpenSSL 3")
            }
            Unreadable::Empty => f.write_str("it has no certificate, or they need the password of the store"),
        }
    }
}

/// Loads the private keys with their chains. The list is empty if there is no key store.
pub(super) fn identities(keys: &Keys) -> Result<Vec<Arc<CertifiedKey>>> {
    let inline = match (keys.get("ssl.keystore.key"), keys.get("ssl.keystore.certificate.chain")) {
        (Some(key), Some(chain)) => Some(format!("{key}\n{chain}")),
        (None, None) => None,
        _ => {
            return Err(ConfigError(
                "ssl.keystore.key and ssl.keystore.certificate.chain must be set together or not at all".into(),
            ));
        }
    };
    let key_password = keys.get("ssl.key.password").or(keys.get("ssl.keystore.password")).unwrap_or_default();
    let Some((place, store)) = load(keys, "keystore", inline, Some(key_password))? else { return Ok(Vec::new()) };
    if store.keys.is_empty() {
        return Err(ConfigError(format!("Failed to load SSL keystore {place}: it has no private key")));
    }
    // Skip unusable keys if a usable one remains, since the store may also hold keys for other programs.
    let (usable, unusable): (Vec<_>, Vec<_>) = store.keys.iter().map(identity).partition(|it| it.is_ok());
    for why in unusable.into_iter().filter_map(|it| it.err()) {
        if usable.is_empty() {
            return Err(ConfigError(format!("Failed to load SSL keystore {place}: {why}")));
        }
        tracing::warn!(
            "Ignoring a private key in the SSL keystore {place}: {why}. The other keys are used. If TLS needs this \
             one, replace it."
        );
    }
    Ok(usable.into_iter().flatten().collect())
}

/// Like [`identities`], but preloads the trust store on another thread. Its errors are reported when it is next used.
pub(crate) fn identities_preloading_trust(keys: &Keys) -> Result<Vec<Arc<CertifiedKey>>> {
    std::thread::scope(|scope| {
        if keys.get("ssl.truststore.password").is_some() {
            let _ = std::thread::Builder::new().spawn_scoped(scope, || check_trust_store(keys).is_ok());
        }
        identities(keys)
    })
}

/// Loads the trusted certificates. Without a trust store, falls back to `javax.net.ssl.trustStore`, and then to the
/// system's CAs, of which there may be none.
pub(super) fn trusted(keys: &Keys) -> Result<Vec<CertificateDer<'static>>> {
    keys.check_trust()?;
    let options = [
        ("ssl.truststore.location", "javax.net.ssl.trustStore"),
        ("ssl.truststore.password", "javax.net.ssl.trustStorePassword"),
    ];
    let set = options.into_iter().map_while(|(key, option)| Some((key.to_owned(), keys.java.get(option)?.to_owned())));
    let loaded = match trust_store(keys)? {
        None => trust_store(&Keys::new(set.collect(), keys.java.clone()))?,
        configured => configured,
    };
    match loaded {
        Some((place, store)) if store.trusted.is_empty() => {
            Err(ConfigError(format!("Failed to load SSL truststore {place}: {}", Unreadable::Empty)))
        }
        Some((_, store)) => Ok(store.trusted.clone()),
        None => Ok(system_authorities()),
    }
}

/// Like [`trusted`], for a listener that requests client certificates. As in Kafka, an empty setting is rejected: a
/// Secret or variable that is empty by mistake would let every public CA issue user certificates.
pub(crate) fn trusted_for_clients(keys: &Keys) -> Result<Vec<CertificateDer<'static>>> {
    let sources = ["ssl.truststore.certificates", "ssl.truststore.location"];
    // A listener may override one of the node's two settings with an empty value, and set the other.
    let has_store = sources.iter().any(|key| keys.get(key).is_some());
    match sources.into_iter().find(|key| !has_store && keys.password(key).is_some()) {
        Some(key) => Err(ConfigError(format!(
            "{} is empty, but clients are asked for certificates. Name their authorities, or remove the setting to \
             trust those of this machine",
            keys.name(key)
        ))),
        None => trusted(keys),
    }
}

/// Loads the system's CA certificates, skipping unreadable files and certificates.
fn system_authorities() -> Vec<CertificateDer<'static>> {
    let (mut found, mut errors) = (Vec::new(), String::new());
    match ottla_os::authorities::stored_certificates() {
        Ok(stored) => found.extend(stored.into_iter().map(CertificateDer::from)),
        Err(error) => errors += &format!("; the system's certificate store: {error}"),
    }
    for path in ottla_os::authorities::pem_files() {
        let text = std::fs::read(&path).and_then(|bytes| Ok(ottla_base::text::decode_or_latin1(&bytes)?));
        let text = text.inspect_err(|error| errors += &format!("; {}: {error}", path.display())).unwrap_or_default();
        for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
            match certificate {
                Ok(certificate) => found.push(certificate),
                Err(error) => errors += &format!("; {}: {error}", path.display()),
            }
        }
    }
    if found.is_empty() {
        tracing::warn!(
            "Every TLS certificate will be rejected, because {NO_AUTHORITY}{errors}. Set ssl.truststore.location, or \
             install CA certificates."
        );
    }
    found.sort_unstable_by(|one, other| one.cmp(other));
    found.dedup();
    found
}

/// Checks the trust store of a listener that requests no certificates. As in Kafka, it must be readable, and may be
/// empty.
pub(crate) fn check_trust_store(keys: &Keys) -> Result<()> {
    trust_store(keys).map(drop)
}

/// Warns about unusable trusted certificates, which would otherwise go unnoticed until a client is rejected.
pub(crate) fn warn_of_unusable(trusted: &[CertificateDer<'_>]) {
    let algorithms = super::cryptography().signature_verification_algorithms.all;
    for der in trusted {
        match Certificate::parse(der).map(|certificate| algorithms::check_key(&certificate, algorithms)) {
            Some(Ok(())) => {}
            Some(Err(why)) => tracing::warn!(
                "Ignoring a certificate in the trust store: {why}. Peers that depend on it fail the TLS handshake. \
                 Replace it, or remove it if it is not needed."
            ),
            None => tracing::warn!(
                "Ignoring a certificate in the trust store, because it cannot be parsed. Peers that depend on it fail \
                 the TLS handshake. Replace it, or remove it if it is not needed."
            ),
        }
    }
}

fn trust_store(keys: &Keys) -> Result<Option<(String, Arc<Store>)>> {
    load(keys, "truststore", keys.get("ssl.truststore.certificates").map(str::to_owned), None)
}

/// Loads a store; `kind` is `keystore` or `truststore`. Also returns the store's location, for error messages.
fn load(
    keys: &Keys,
    kind: &str,
    inline: Option<String>,
    key_password: Option<&str>,
) -> Result<Option<(String, Arc<Store>)>> {
    let [type_key, location_key, password_key] =
        ["type", "location", "password"].map(|part| format!("ssl.{kind}.{part}"));
    let (format, password) = (keys.get(&type_key).unwrap_or("JKS").to_uppercase(), keys.get(&password_key));
    let reject = |why: &str| Err(keys.invalid(&type_key, why));
    let (place, read) = match (format.as_str(), keys.get(&location_key), inline) {
        (_, None, None) if password.is_some() => {
            return Err(ConfigError(format!("{} is set, but {location_key} is not", keys.name(&password_key))));
        }
        (_, None, None) => return Ok(None),
        (_, Some(_), Some(_)) => return Err(keys.invalid(&location_key, "the store is in the configuration too")),
        ("PEM", None, Some(text)) => ("in the configuration".to_owned(), pem::read(&text, key_password).map(Arc::new)),
        (_, None, Some(_)) => return reject("keys and certificates in the configuration need the type PEM"),
        ("PEM" | "JKS" | "PKCS12", Some(path), None) => {
            let place = format!("{path} of type {format}");
            let bytes = crate::read_file(path)
                .map_err(|error| ConfigError(format!("Failed to load SSL {kind} {place}: {error}")))?;
            let open = |password, key_password| match bytes.starts_with(jks::MAGIC) {
                true => jks::read(&bytes, password, key_password).map(Arc::new),
                false => keys.stores.pkcs12(&bytes, password, key_password),
            };
            let with_empty_password = || {
                let of_nothing = key_password.map(|own| if own.is_empty() { pbe::NULL_PASSWORD } else { own });
                match open(Some(""), key_password) {
                    Err(Unreadable::StorePassword) => open(Some(pbe::NULL_PASSWORD), of_nothing),
                    read => read,
                }
            };
            let read = match (format.as_str(), password, key_password) {
                // The text between the blocks is ignored, so it may have any encoding.
                ("PEM", ..) => match ottla_base::text::decode_or_latin1(&bytes) {
                    Ok(text) => pem::read(&text, key_password).map(Arc::new),
                    Err(error) => return Err(ConfigError(format!("Failed to load SSL {kind} {place}: {error}"))),
                },
                (_, Some(_), _) => open(password, key_password),
                (_, None, None) => match open(None, None) {
                    Ok(store) if !store.trusted.is_empty() => Ok(store),
                    // The certificates may be encrypted with an empty password, so try that.
                    Ok(_) | Err(Unreadable::Empty) => Ok(with_empty_password().unwrap_or_default()),
                    Err(why) => Err(why),
                },
                (_, None, Some(_)) if keys.password(&password_key).is_some() => with_empty_password(),
                (_, None, Some(_)) => {
                    return Err(ConfigError(format!("{} is set, but {password_key} is not", keys.name(&location_key))));
                }
            };
            (place, read)
        }
        _ => return reject("the types are JKS, PKCS12 and PEM"),
    };
    match read {
        Ok(store) => Ok(Some((place, store))),
        Err(why) => Err(ConfigError(format!("Failed to load SSL {kind} {place}: {why}"))),
    }
}

#[derive(Debug, thiserror::Error)]
enum UnusableKey {
    #[error("its certificate cannot be read")]
    MalformedCertificate,
    #[error("{0}")]
    Unsupported(ChainError),
    #[error("its key is corrupt, or does not match its first certificate")]
    Corrupt,
    #[error("its key does not match its first certificate")]
    Mismatch,
}

fn identity(entry: &KeyEntry) -> std::result::Result<Arc<CertifiedKey>, UnusableKey> {
    let certificate =
        entry.chain.first().and_then(|own| Certificate::parse(own)).ok_or(UnusableKey::MalformedCertificate)?;
    algorithms::check_key(&certificate, super::cryptography().signature_verification_algorithms.all)
        .map_err(UnusableKey::Unsupported)?;
    let key = any_supported_type(&entry.key).map_err(|_| UnusableKey::Corrupt)?;
    if key.public_key().is_some_and(|public| *public != *certificate.public_key) {
        return Err(UnusableKey::Mismatch);
    }
    Ok(Arc::new(CertifiedKey::new(entry.chain.clone(), key)))
}
