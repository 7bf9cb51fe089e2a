//! Name constraints (RFC 5280, 4.2.1.10), which limit the names that a CA may certify.
//!
//! Constraints of intermediates apply as in Java. Java ignores the constraints of trust anchors. Here they apply to the
//! subject, the alternative names, and the host name that the client connects to.

use super::certificate::{Certificate, DNS_NAME, IP_ADDRESS, NAME_CONSTRAINTS};
use super::der::{self, CONTEXT, Der, SEQUENCE};
use super::name::{self, Name};
use super::path::ChainError;
use std::net::IpAddr;

const MAIL: u8 = 0x81;
const URI: u8 = 0x86;
const DIRECTORY: u8 = 0xa4;
const MAIL_ATTRIBUTE: &str = "1.2.840.113549.1.9.1";

/// A `GeneralName`, with the tag of its type.
struct GeneralName {
    tag: u8,
    value: Value,
}

enum Value {
    /// A DNS name, email address or URI, in lower case.
    Text(String),
    /// An empty DNS name. As a constraint it covers all hosts.
    AnyHost,
    Address(Vec<u8>),
    Directory(Name),
    /// A name that cannot be interpreted. Any constraint on its type rejects it.
    Unknown,
}

/// Checks the name constraints of all CAs. `path` begins with the peer's certificate, and `anchor` has signed its last
/// element.
pub(super) fn check(
    path: &[&Certificate<'_>],
    anchor: &Certificate<'_>,
    host: Option<&str>,
    comparisons_left: &mut usize,
) -> Result<(), ChainError> {
    for (above, authority) in path.iter().copied().chain([anchor]).enumerate().skip(1) {
        let Some(extension) = authority.extension(NAME_CONSTRAINTS) else { continue };
        // No other check reads an anchor's extensions, and the cursor would end silently at a malformed subtree.
        let is_valid = authority.value(NAME_CONSTRAINTS).is_some_and(|value| der::is_well_formed(value.0));
        let (permitted, excluded) = subtrees(extension)
            .filter(|_| is_valid)
            .ok_or_else(|| ChainError::of(authority, "has name constraints that cannot be read"))?;
        for (at, certificate) in path[..above].iter().enumerate().filter(|(at, it)| *at == 0 || !it.is_self_issued()) {
            let mut names = stated_names(certificate);
            if above < path.len() {
                names.extend(names_in_subject(certificate));
            }
            names.extend(
                host.filter(|_| at == 0).map(|host| GeneralName::of(DNS_NAME, host.trim_end_matches('.').as_bytes())),
            );
            *comparisons_left =
                comparisons_left.checked_sub(names.len() * (permitted.len() + excluded.len())).ok_or_else(|| {
                    ChainError::of(certificate, "has too many names to check them against name constraints")
                })?;
            if !names.iter().all(|name| name.is_allowed(&permitted, &excluded)) {
                return Err(ChainError::of(
                    certificate,
                    format!("has a name outside the name constraints of {authority}"),
                ));
            }
        }
    }
    Ok(())
}

/// Returns the permitted and the excluded subtrees.
fn subtrees(mut extension: Der<'_>) -> Option<(Vec<GeneralName>, Vec<GeneralName>)> {
    let base = |subtree: &[u8]| {
        let mut fields = Der(subtree).enter(SEQUENCE)?;
        let base = fields.next()?;
        // As in Java, a subtree with a non-zero minimum or with a maximum is rejected.
        matches!(fields.0, [] | [0x80, 1, 0]).then(|| GeneralName::of(base.tag, base.content))
    };
    let mut list = |tag| extension.enter(tag).unwrap_or_default().map(|it| base(it.raw)).collect::<Option<Vec<_>>>();
    list(CONTEXT).zip(list(CONTEXT | 1)).filter(|_| extension.0.is_empty())
}

fn stated_names(certificate: &Certificate<'_>) -> Vec<GeneralName> {
    let subject = (!certificate.subject.is_empty())
        .then(|| GeneralName { tag: DIRECTORY, value: Value::Directory(certificate.subject_name.clone()) });
    certificate.subject_alt_names().map(|name| GeneralName::of(name.tag, name.content)).chain(subject).collect()
}

/// Returns the parts of the subject that Java checks in place of alternative names: email addresses, and a common name
/// that looks like a host.
fn names_in_subject(certificate: &Certificate<'_>) -> Vec<GeneralName> {
    let mut names = Vec::new();
    if let Some(common) = certificate.common_name() {
        let unknown = |tag| GeneralName { tag, value: Value::Unknown };
        match name::text(&common) {
            None => names.extend([unknown(DNS_NAME), unknown(IP_ADDRESS)]),
            Some(text) => match text.parse() {
                Ok(IpAddr::V4(address)) => names.push(GeneralName::of(IP_ADDRESS, &address.octets())),
                Ok(IpAddr::V6(address)) => names.push(GeneralName::of(IP_ADDRESS, &address.octets())),
                // Java treats a number as an IP address, and then fails to parse it.
                Err(_) if text.parse::<u32>().is_ok() => {}
                Err(_) => {
                    // Java accepts more IP address formats than Rust, such as `10.1` and `010.0.0.1`.
                    let is_like_address =
                        text.contains('.') && text.bytes().all(|it| it == b'.' || it.is_ascii_digit());
                    names.extend(is_like_address.then(|| unknown(IP_ADDRESS)));
                    names.extend(is_host(&text).then(|| GeneralName::of(DNS_NAME, text.as_bytes())));
                }
            },
        }
        names.retain(|name| certificate.subject_alt_names().all(|other| other.tag != name.tag));
    }
    if certificate.subject_alt_names().next().is_none() {
        let mails = name::attributes(&certificate.subject).into_iter().flatten().filter(|(id, _)| id == MAIL_ATTRIBUTE);
        names.extend(mails.map(|(_, value)| GeneralName::of(MAIL, name::text(&value).unwrap_or_default().as_bytes())));
    }
    names
}

impl GeneralName {
    fn of(tag: u8, content: &[u8]) -> GeneralName {
        let value = match tag {
            DNS_NAME | MAIL | URI if content.is_ascii() && !content.is_empty() => {
                Value::Text(String::from_utf8_lossy(content).to_ascii_lowercase())
            }
            DNS_NAME if content.is_empty() => Value::AnyHost,
            IP_ADDRESS => Value::Address(content.to_vec()),
            DIRECTORY => Der(content).bytes(SEQUENCE).map_or(Value::Unknown, |name| Value::Directory(Name::of(name))),
            _ => Value::Unknown,
        };
        GeneralName { tag, value }
    }

    fn is_allowed(&self, permitted: &[GeneralName], excluded: &[GeneralName]) -> bool {
        let mut permitted = permitted.iter().filter(|base| base.tag == self.tag).peekable();
        (permitted.peek().is_none() || permitted.any(|base| self.is_within(base) == Some(true)))
            && excluded.iter().filter(|base| base.tag == self.tag).all(|base| self.is_within(base) == Some(false))
    }

    /// Whether the name is in the subtree `base`, or `None` if that cannot be determined. Both must have the same type.
    fn is_within(&self, base: &GeneralName) -> Option<bool> {
        match (&self.value, &base.value) {
            (Value::Directory(name), Value::Directory(base)) => name.is_within(base),
            (Value::Address(address), Value::Address(range)) if matches!(address.len(), 4 | 16) => {
                let (network, mask) = range.split_at(range.len() / 2);
                let mut bytes = address.iter().zip(network).zip(mask);
                Some(range.len() == 2 * address.len() && bytes.all(|((own, base), mask)| (own ^ base) & mask == 0))
            }
            (Value::Text(name), Value::Text(base)) => {
                let name = if self.tag == URI { host_of(name)? } else { name };
                let Some(before) = name.strip_suffix(base.as_str()) else { return Some(false) };
                Some(match self.tag {
                    _ if before.is_empty() || base.starts_with('.') => true,
                    DNS_NAME => before.ends_with('.'),
                    MAIL => before.ends_with('@') && !base.contains('@'),
                    _ => false,
                })
            }
            (Value::Text(_), Value::AnyHost) => Some(true),
            _ => None,
        }
    }
}

fn host_of(uri: &str) -> Option<&str> {
    let (scheme, rest) = uri.split_once(':')?;
    let authority = rest.strip_prefix("//")?.split(['/', '?', '#']).next()?;
    let with_port = authority.split_once('@').map_or(authority, |(_, host)| host);
    let (host, port) = with_port.split_once(':').unwrap_or((with_port, ""));
    (!scheme.is_empty() && is_host(host) && port.bytes().all(|digit| digit.is_ascii_digit())).then_some(host)
}

/// Whether Java's `DNSName` accepts the text.
fn is_host(text: &str) -> bool {
    text.split('.').all(|label| {
        label.starts_with(|first: char| first.is_ascii_alphanumeric())
            && label.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'-')
    })
}
