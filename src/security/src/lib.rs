//! TLS and SASL as Kafka's keys configure them, for listeners and for whoever connects.
//!
//! In reading order: [`keys`] and `java` (what is configured), [`jaas`], [`tls`] (stores, trust, names), [`sasl`] (the
//! mechanisms), [`kerberos`] (tickets, for GSSAPI), [`http`] (the HTTP client), [`kubernetes`] (Secrets, for config
//! providers). The frames and sockets of Kafka's protocol are the callers' matter.
//!
//! Whatever reads a configuration may block: it reads files, and perhaps an address.
//!
//! Invariants
//! - What is configured and cannot be honoured is an error with a sentence. It is never passed over.
//! - No sentence and no debug format has a secret, or anything that a file contains.
//! - Secrets are compared in constant time.

/// `Debug` with the name alone, for types that hold secrets.
macro_rules! opaque {
    ($($name:ty),*) => {$(
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(stringify!($name))
            }
        }
    )*};
}

pub mod http;
pub mod jaas;
mod java;
pub mod kerberos;
pub mod keys;
pub mod kubernetes;
mod replace;
pub mod sasl;
pub mod tls;

pub use java::JavaOptions;
pub use keys::Keys;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use ottla_base::config::{ConfigError, SecurityProtocol};
use std::io::{self, Read};
use std::sync::Arc;

type Result<T> = std::result::Result<T, ConfigError>;

/// A hundred times the store of all public authorities.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// What a connection to a listener has to do before its first request.
#[derive(Debug, Default)]
pub struct Credentials {
    pub tls: Option<Arc<tls::Client>>,
    pub sasl: Option<sasl::Client>,
}

impl Credentials {
    /// `mechanism_key` names the key that has the SASL mechanism.
    pub fn new(keys: &Keys, protocol: SecurityProtocol, mechanism_key: &str) -> Result<Credentials> {
        Ok(Credentials {
            tls: protocol.has_tls().then(|| tls::Client::new(keys).map(Arc::new)).transpose()?,
            sasl: protocol.has_sasl().then(|| sasl::Client::new(keys, mechanism_key)).transpose()?,
        })
    }
}

/// Only a regular file: a path may come from the network, and name a device or a pipe.
pub fn read_file(path: &str) -> io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it is no file of at most 32 MiB"));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Bytes that nobody can guess.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the kernel has random bytes");
    bytes
}

fn is_equal(one: &[u8], other: &[u8]) -> bool {
    subtle::ConstantTimeEq::ct_eq(one, other).into()
}
