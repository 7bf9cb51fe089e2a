//! TLS and SASL for listeners and clients, configured with Kafka's settings.
//!
//! In reading order: [`keys`] and `java` (what is configured), [`jaas`], [`tls`] (stores, trust, names), [`sasl`] (the
//! mechanisms), [`kerberos`] (tickets, for GSSAPI), [`http`] (the HTTP client), [`kubernetes`] (Secrets, for config
//! providers). Callers handle the frames and sockets of Kafka's protocol.
//!
//! Functions that load a configuration may block on files or the network.
//!
//! Invariants
//! - A setting that cannot be applied causes a descriptive error. It is never ignored.
//! - No error message or `Debug` output contains a secret, or the content of a file.
//! - Secrets are compared in constant time.

/// Implements `Debug` to print only the type's name, for types that hold secrets.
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
mod java_options;
mod kerberos;
pub mod keys;
pub mod kubernetes;
mod replace;
pub mod sasl;
pub mod tls;

pub use java_options::JavaOptions;
pub use keys::Keys;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use ottla_config::{ConfigError, SecurityProtocol};
use std::io::{self, Read};
use std::sync::Arc;

type Result<T> = std::result::Result<T, ConfigError>;

/// The maximum file size: about 100 times a bundle of all public CAs.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// The TLS and SASL configuration of an outgoing connection.
#[derive(Debug, Default)]
pub struct Credentials {
    pub tls: Option<Arc<tls::Client>>,
    pub sasl: Option<sasl::Client>,
}

impl Credentials {
    /// Whether the server has to prove its identity, by SCRAM or by a certificate for its host.
    pub fn authenticates_server(&self) -> bool {
        self.sasl.as_ref().is_some_and(sasl::Client::is_scram) || self.tls.as_ref().is_some_and(|tls| tls.checks_names)
    }

    /// Reads a client's properties. `aws_keys` is called if they ask for Amazon MSK's IAM.
    pub fn of_tool(keys: &Keys, protocol: SecurityProtocol, aws_keys: sasl::aws::OpenKeySource) -> Result<Credentials> {
        Ok(Credentials {
            tls: protocol.has_tls().then(|| tls::Client::new(keys).map(Arc::new)).transpose()?,
            sasl: protocol.has_sasl().then(|| sasl::Client::of_tool(keys, aws_keys)).transpose()?,
        })
    }
}

/// Reads a regular file of bounded size. The path may come from the network, so devices and pipes are rejected.
pub fn read_file(path: &str) -> io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(path).map_err(|error| with_backslash_hint(error, path))?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it must be a file of at most 32 MiB"));
    }
    let file = std::fs::File::open(path)?;
    // On Windows, the metadata of a named pipe is that of a regular file.
    if ottla_os::output::is_pipe(&file) {
        return Err(io::Error::other("it is a pipe, not a regular file"));
    }
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a file of text, within the limits of [`read_file`].
pub fn read_text(path: &str) -> io::Result<String> {
    Ok(ottla_base::text::decode(&read_file(path)?)?)
}

/// Explains a path such as `C:keys`, which is what remains of `"C:\keys"` in a JAAS configuration.
fn with_backslash_hint(error: io::Error, path: &str) -> io::Error {
    if ottla_os::locations::after_drive(path).is_none_or(|rest| rest.starts_with(['/', '\\'])) {
        return error;
    }
    let hint = "The path's backslashes were probably read as escapes: use forward slashes, as in C:/keys";
    io::Error::new(error.kind(), format!("{error}. {hint}"))
}

/// Returns cryptographically secure random bytes.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the kernel has random bytes");
    bytes
}

/// Compares secrets in constant time.
pub fn is_equal(one: &[u8], other: &[u8]) -> bool {
    subtle::ConstantTimeEq::ct_eq(one, other).into()
}
