//! Parses `--add-scram` arguments, such as `SCRAM-SHA-256=[name=…,password=…]`, into records (`ScramParser`).

use super::{Rejected, reject};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use ottla_base::rng::Rng;
use ottla_base::scram::ScramMechanism;
use ottla_metadata::VersionedRecord;
use ottla_record::generated::metadata::{MetadataRecord, UserScramCredentialRecord};
use std::collections::BTreeMap;

/// A Base64 decoder that is as lenient as Java's.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);
/// Java's error message for an empty password.
const EMPTY: &str = "Empty key";
const DEFAULT_ITERATIONS: i32 = 4_096;

/// Returns one credential record for each argument.
pub(crate) fn parse(arguments: &[String], rng: &mut Rng) -> Result<Vec<VersionedRecord>, Rejected> {
    arguments.iter().map(|argument| Ok(VersionedRecord::new(record(argument, rng)?, 0))).collect()
}

fn record(argument: &str, rng: &mut Rng) -> Result<MetadataRecord, Rejected> {
    let argument = argument.trim();
    let Some((name, config)) = argument.split_once('=') else {
        return reject(format!("Failed to find equals sign in SCRAM argument '{argument}'"));
    };
    let Some(mechanism) = ScramMechanism::for_mechanism_name(name) else {
        return reject(format!("The add-scram mechanism {name} is not supported."));
    };
    let Some(config) = config.strip_prefix('[') else {
        return reject("Expected configuration string to start with [");
    };
    let Some(config) = config.strip_suffix(']') else {
        return reject("Expected configuration string to end with ]");
    };
    let mut components = components(config)?;
    let Some(name) = components.remove("name") else {
        return reject("You must supply 'name' to add-scram");
    };
    let salt = match components.remove("salt") {
        None => None,
        Some(text) => match BASE64.decode(&text) {
            Ok(salt) => Some(salt),
            Err(_) => return reject(format!("Failed to decode given salt: {text}")),
        },
    };
    let iterations = match components.remove("iterations") {
        None => DEFAULT_ITERATIONS,
        Some(text) => match text.parse::<i32>() {
            Ok(count) => count,
            Err(_) => return reject(format!("Failed to parse iterations count: {text}")),
        },
    };
    let password = components.remove("password");
    let salted = components.remove("saltedpassword");
    let salted = match (&password, salted) {
        (Some(_), _) => None,
        (None, None) => return reject("You must supply one of 'password' or 'saltedpassword' to add-scram"),
        (None, Some(_)) if salt.is_none() => {
            return reject("You must supply 'salt' with 'saltedpassword' to add-scram");
        }
        (None, Some(text)) => match BASE64.decode(&text) {
            Ok(salted) => Some(salted),
            Err(_) => return reject(format!("Failed to decode given saltedPassword: {text}")),
        },
    };
    if !components.is_empty() {
        let unknown: Vec<&str> = components.keys().map(String::as_str).collect();
        return reject(format!("Unknown SCRAM configurations: {}", unknown.join(", ")));
    }
    if iterations < ScramMechanism::MIN_ITERATIONS {
        return reject(format!(
            "The 'iterations' value must be >= {} for add-scram using {}",
            ScramMechanism::MIN_ITERATIONS,
            mechanism.constant()
        ));
    }
    if iterations > ScramMechanism::MAX_ITERATIONS {
        return reject(format!(
            "The 'iterations' value must be <= {} for add-scram using {}",
            ScramMechanism::MAX_ITERATIONS,
            mechanism.constant()
        ));
    }
    let salt = salt.unwrap_or_else(|| random_salt(rng));
    let salted = match (salted, password.as_deref()) {
        (Some(salted), _) => salted,
        (None, Some(password)) if !password.is_empty() => mechanism.salted_password(password, &salt, iterations),
        (None, _) => return reject(EMPTY),
    };
    let Some((stored_key, server_key)) = mechanism.keys(&salted) else {
        return reject(EMPTY);
    };
    Ok(MetadataRecord::UserScramCredential(UserScramCredentialRecord {
        name,
        mechanism: mechanism.type_id(),
        stored_key,
        server_key,
        salt: salt.into(),
        iterations,
    }))
}

/// Parses comma-separated `key=value` pairs. Quotes around a value are dropped. If a key is repeated, the last value
/// wins.
fn components(config: &str) -> Result<BTreeMap<String, String>, Rejected> {
    let mut parts: Vec<&str> = config.split(',').collect();
    // Java's `split` drops trailing empty parts, but returns one part for an empty string.
    while parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    let mut out = BTreeMap::new();
    for part in parts {
        let Some((key, value)) = part.split_once('=') else {
            return reject(format!("No equals sign found in SCRAM component: {part}"));
        };
        let unquoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"')).unwrap_or(value);
        out.insert(key.to_owned(), unquoted.to_owned());
    }
    Ok(out)
}

/// 130 random bits as letters and digits (`ScramFormatter.secureRandomBytes`). A salt need not be secret.
fn random_salt(rng: &mut Rng) -> Vec<u8> {
    const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
    (0..26)
        .map(|_| usize::try_from(rng.below(36)).ok().and_then(|at| DIGITS.get(at)).copied().unwrap_or(b'0'))
        .collect()
}
