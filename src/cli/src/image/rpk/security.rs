//! Recognizes flags, variables and settings that ask for authentication or TLS.
//!
//! Names are matched by substring, so that settings of later Redpanda releases are rejected too.

use super::error::Error;

const MARKERS: [&str; 9] = ["sasl", "tls", "ssl", "auth", "oidc", "kerberos", "scram", "password", "cert"];
const DISABLED: [&str; 8] = ["", "false", "no", "off", "0", "none", "null", "~"];

/// Fails if `name` is a security setting that `value` does not disable.
pub(super) fn check(name: &str, value: &str) -> Result<(), Error> {
    let lower = name.to_lowercase();
    let is_credential = matches!(lower.rsplit(['.', '_', '-']).next(), Some("user" | "pass"));
    // The object store is never contacted, so its settings protect nothing.
    let is_security =
        (is_credential || MARKERS.iter().any(|it| lower.contains(it))) && !lower.contains("cloud_storage");
    if is_security && !DISABLED.contains(&value.to_lowercase().as_str()) {
        return Err(Error::Security(name.to_owned()));
    }
    Ok(())
}

pub(super) fn check_environment(environment: &[(String, String)]) -> Result<(), Error> {
    let is_redpandas = |name: &str| ["REDPANDA_", "RPK_", "RP_"].iter().any(|prefix| name.starts_with(prefix));
    environment.iter().filter(|(name, _)| is_redpandas(name)).try_for_each(|(name, value)| check(name, value))
}

/// Returns whether `text` mentions one of Kafka's secure protocols.
pub(super) fn names_secure_protocol(text: &str) -> bool {
    ["SASL", "SSL", "TLS"].iter().any(|protocol| text.to_uppercase().contains(protocol))
}
