//! Parses a certificate with x509-parser, and runs the checks that need no chain. [`super::path`] validates chains.
//!
//! The values of names, dates and extensions are read here by Java's rules. The library ends a list silently at an
//! entry that it cannot read, which would shorten a principal's name or drop a constraint.

use super::der::{self, BITS, BOOLEAN, CONTEXT, Der, Element, INTEGER, OCTETS, SEQUENCE};
use super::name::{self, COMMON_NAME, Name};
use chrono::NaiveDateTime;
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use x509_parser::certificate::TbsCertificateParser;
use x509_parser::nom::{Offset, Parser};
use x509_parser::x509::X509Version;

pub(crate) const SUBJECT_KEY_ID: &str = "2.5.29.14";
pub(crate) const KEY_USAGE: &str = "2.5.29.15";
pub(crate) const SUBJECT_ALT_NAMES: &str = "2.5.29.17";
pub(crate) const BASIC_CONSTRAINTS: &str = "2.5.29.19";
pub(crate) const NAME_CONSTRAINTS: &str = "2.5.29.30";
pub(crate) const POLICIES: &str = "2.5.29.32";
pub(crate) const POLICY_MAPPINGS: &str = "2.5.29.33";
pub(crate) const AUTHORITY_KEY_ID: &str = "2.5.29.35";
pub(crate) const POLICY_CONSTRAINTS: &str = "2.5.29.36";
pub(crate) const EXTENDED_KEY_USAGE: &str = "2.5.29.37";
pub(crate) const INHIBIT_ANY_POLICY: &str = "2.5.29.54";
pub(crate) const NETSCAPE_TYPE: &str = "2.16.840.1.113730.1.1";
/// The extensions that may be critical, as in Java, with the tags of their values.
const UNDERSTOOD: [(&str, u8); 9] = [
    (KEY_USAGE, BITS),
    (SUBJECT_ALT_NAMES, SEQUENCE),
    (BASIC_CONSTRAINTS, SEQUENCE),
    (NAME_CONSTRAINTS, SEQUENCE),
    (POLICIES, SEQUENCE),
    (POLICY_MAPPINGS, SEQUENCE),
    (POLICY_CONSTRAINTS, SEQUENCE),
    (EXTENDED_KEY_USAGE, SEQUENCE),
    (INHIBIT_ANY_POLICY, INTEGER),
];

pub(crate) const SERVER_AUTH: &str = "1.3.6.1.5.5.7.3.1";
pub(crate) const CLIENT_AUTH: &str = "1.3.6.1.5.5.7.3.2";
pub(crate) const ANY_PURPOSE: &str = "2.5.29.37.0";
pub(crate) const DIGITAL_SIGNATURE: u8 = 0x80;
pub(crate) const KEY_CERT_SIGN: u8 = 0x04;

pub(crate) const DNS_NAME: u8 = 0x82;
pub(crate) const IP_ADDRESS: u8 = 0x87;

/// The role of a certificate's owner in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Client,
    Server,
}

/// Why a certificate is rejected on its own. The message follows the certificate's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("has the critical extension {0}, which is not understood")]
    UnknownCriticalExtension(String),
    #[error("has the extension {0} in a form that cannot be read")]
    MalformedExtension(String),
    #[error("is malformed, or has an extension twice")]
    Malformed,
    #[error("has neither a subject nor critical alternative names")]
    NoName,
    #[error("is missing {purpose} in its extended key usage")]
    MissingPurpose { purpose: &'static str },
    #[error("is missing digitalSignature in its key usage")]
    MissingDigitalSignature,
    #[error("has a Netscape certificate type that does not allow {purpose}")]
    WrongNetscapeType { purpose: &'static str },
    #[error("has signed another, but is not a certificate authority")]
    NotAnAuthority,
    #[error("has signed another, but is missing keyCertSign in its key usage")]
    MissingKeyCertSign,
}

/// A parsed but unverified certificate.
pub(super) struct Certificate<'a> {
    /// The encoded `TBSCertificate`, which the signature covers.
    pub signed: &'a [u8],
    pub signature_algorithm: &'a [u8],
    pub signature: &'a [u8],
    /// The content of the subject's sequence.
    pub subject: Vec<u8>,
    pub subject_name: Name,
    pub issuer_name: Name,
    /// The `SubjectPublicKeyInfo`, including its tag and length.
    pub public_key: Vec<u8>,
    serial: Vec<u8>,
    validity: Der<'a>,
    is_version_1: bool,
    extensions: Vec<Extension>,
}

struct Extension {
    id: String,
    is_critical: bool,
    value: Vec<u8>,
}

impl<'a> Certificate<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Certificate<'a>> {
        let mut outer = Der(bytes).enter(SEQUENCE)?;
        let signed = outer.element(SEQUENCE)?;
        let signature_algorithm = outer.bytes(SEQUENCE)?;
        let signature = outer.bytes(BITS)?.strip_prefix(&[0])?;
        // The first sequence repeats the signature algorithm, and the third is the validity period.
        let mut sequences = Der(signed.content).filter(|field| field.tag == SEQUENCE);
        sequences.next().filter(|inner| inner.content == signature_algorithm)?;
        let validity = Der(sequences.nth(1)?.content);

        let der = normalized(signed, &[]);
        let (_, fields) = TbsCertificateParser::new().with_deep_parse_extensions(false).parse(&der).ok()?;
        // The library's raw slice ends where it stopped parsing, so read the complete field again from its start.
        let field_at = |raw: &[u8]| Der(&der[der.as_slice().offset(raw)..]).element(SEQUENCE);
        let subject = field_at(fields.subject.as_raw())?.content;
        let extensions = Vec::from_iter(fields.extensions().iter().map(|extension| Extension {
            id: der::dotted(extension.oid.as_bytes()).unwrap_or_default(),
            is_critical: extension.critical,
            value: extension.value.to_vec(),
        }));
        let is_version_1 = fields.version == X509Version::V1;
        if is_version_1 && !extensions.is_empty() {
            return None;
        }
        Some(Certificate {
            signed: signed.raw,
            signature_algorithm,
            signature,
            subject: subject.to_vec(),
            subject_name: Name::of(subject),
            issuer_name: Name::of(field_at(fields.issuer.as_raw())?.content),
            public_key: field_at(fields.subject_pki.raw)?.raw.to_vec(),
            serial: fields.raw_serial().to_vec(),
            validity,
            is_version_1,
            extensions,
        })
    }

    /// Returns the first and the last moment of validity, in seconds since the epoch.
    pub(crate) fn validity(&self) -> Option<(i64, i64)> {
        let mut times = self.validity.map(|time| {
            let text = std::str::from_utf8(time.content).ok()?;
            let century = if text.len() > 13 {
                ""
            } else if text < "50" {
                "20"
            } else {
                "19"
            };
            Some(
                NaiveDateTime::parse_from_str(&format!("{century}{text}"), "%Y%m%d%H%M%SZ").ok()?.and_utc().timestamp(),
            )
        });
        times.next()?.zip(times.next()?)
    }

    /// The value of an extension.
    pub(super) fn value(&self, wanted: &str) -> Option<Der<'_>> {
        self.extensions.iter().find(|extension| extension.id == wanted).map(|extension| Der(&extension.value))
    }

    /// The content of an extension whose value is a sequence.
    pub(super) fn extension(&self, wanted: &str) -> Option<Der<'_>> {
        self.value(wanted).map(|mut value| value.enter(SEQUENCE).unwrap_or_default())
    }

    pub(crate) fn is_critical(&self, wanted: &str) -> bool {
        self.extensions.iter().any(|extension| extension.is_critical && extension.id == wanted)
    }

    /// Whether a BIT STRING extension is absent, or has `bit` set in its first byte.
    fn allows(&self, extension: &str, bit: u8) -> bool {
        let has_bit = |mut value: Der<'_>| matches!(value.bytes(BITS), Some([_, first, ..]) if first & bit != 0);
        self.value(extension).is_none_or(has_bit)
    }

    /// Checks that the certificate is well-formed, and has no unknown critical extension.
    pub(crate) fn check_extensions(&self) -> Result<(), CertificateError> {
        let mut seen = BTreeSet::new();
        for &Extension { ref id, is_critical, ref value } in &self.extensions {
            match UNDERSTOOD.iter().find(|(own, _)| *own == id) {
                None if is_critical => return Err(CertificateError::UnknownCriticalExtension(id.clone())),
                // Java ignores non-critical policies that it cannot parse. They restrict nothing.
                Some(_) if id == POLICIES && !is_critical => seen.insert(id),
                Some((_, tag)) if value.first() != Some(tag) || !der::is_well_formed(value) => {
                    return Err(CertificateError::MalformedExtension(id.clone()));
                }
                _ => seen.insert(id),
            };
        }
        if !der::is_well_formed(self.signed) || seen.len() != self.extensions.len() {
            return Err(CertificateError::Malformed);
        }
        if self.subject.is_empty() && !self.is_critical(SUBJECT_ALT_NAMES) {
            return Err(CertificateError::NoName);
        }
        Ok(())
    }

    /// Checks that the key usages allow the certificate to be used in `role`.
    pub(crate) fn check_purpose(&self, role: Role) -> Result<(), CertificateError> {
        let (purpose, name, netscape_bit) = match role {
            Role::Client => (CLIENT_AUTH, "clientAuth", 0x80),
            Role::Server => (SERVER_AUTH, "serverAuth", 0x40),
        };
        let has_purpose =
            |mut all: Der<'_>| std::iter::from_fn(|| all.oid()).any(|id| id == purpose || id == ANY_PURPOSE);
        if !self.extension(EXTENDED_KEY_USAGE).is_none_or(has_purpose) {
            Err(CertificateError::MissingPurpose { purpose: name })
        } else if !self.allows(KEY_USAGE, DIGITAL_SIGNATURE) {
            Err(CertificateError::MissingDigitalSignature)
        } else if !self.allows(NETSCAPE_TYPE, netscape_bit) {
            Err(CertificateError::WrongNetscapeType { purpose: name })
        } else {
            Ok(())
        }
    }

    /// Checks that the certificate may act as a CA.
    pub(crate) fn check_authority(&self) -> Result<(), CertificateError> {
        let is_root_of_version_1 = self.is_version_1 && self.is_self_issued();
        if self.intermediates_allowed().is_none() && !is_root_of_version_1 {
            Err(CertificateError::NotAnAuthority)
        } else if !self.allows(KEY_USAGE, KEY_CERT_SIGN) {
            Err(CertificateError::MissingKeyCertSign)
        } else {
            Ok(())
        }
    }

    /// Returns the path length constraint, or `None` if the certificate is not marked as a CA.
    pub(crate) fn intermediates_allowed(&self) -> Option<u32> {
        let mut constraints = self.extension(BASIC_CONSTRAINTS)?;
        constraints
            .bytes(BOOLEAN)
            .filter(|flag| matches!(flag, [1..=0xff]))
            .map(|_| constraints.number().unwrap_or(u32::MAX))
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.subject_name == self.issuer_name
    }

    /// Whether the authority key identifier is absent or matches `issuer`.
    pub(crate) fn may_be_issued_by(&self, issuer: &Certificate<'_>) -> bool {
        let field = |tag| self.extension(AUTHORITY_KEY_ID)?.find(|field| field.tag == tag).map(|field| field.content);
        let key_id = issuer.value(SUBJECT_KEY_ID).and_then(|mut value| value.bytes(OCTETS));
        field(0x80).zip(key_id).is_none_or(|(named, own)| named == own)
            && (issuer.is_version_1 || field(0x82).is_none_or(|serial| serial == issuer.serial))
    }

    /// Returns the subject alternative names.
    pub(crate) fn subject_alt_names(&self) -> Der<'_> {
        self.extension(SUBJECT_ALT_NAMES).unwrap_or_default()
    }

    /// Returns the most specific common name of the subject.
    pub(crate) fn common_name(&self) -> Option<Element<'_>> {
        name::attributes(&self.subject).into_iter().flatten().find(|(id, _)| id == COMMON_NAME).map(|(_, value)| value)
    }

    /// Returns the subject in Java's format, which ACLs use.
    pub(crate) fn distinguished_name(&self) -> String {
        name::written(&self.subject)
    }

    /// Verifies a host name as Java's `HostnameChecker` does. An IP address must be a subject alternative name. The
    /// common name is used only if there is no alternative DNS name.
    pub(crate) fn names_host(&self, host: &str) -> bool {
        let others = |tag| self.subject_alt_names().filter(move |name| name.tag == tag).map(|name| name.content);
        match host.parse::<IpAddr>() {
            Ok(IpAddr::V4(address)) => others(IP_ADDRESS).any(|own| own == address.octets()),
            Ok(IpAddr::V6(address)) => others(IP_ADDRESS).any(|own| own == address.octets()),
            Err(_) if others(DNS_NAME).next().is_some() => {
                others(DNS_NAME).any(|own| covers(&String::from_utf8_lossy(own), host))
            }
            Err(_) => self.common_name().and_then(|value| name::text(&value)).is_some_and(|own| covers(&own, host)),
        }
    }
}

/// Rewrites the signed part of a certificate to remove encodings that Java accepts but x509-parser rejects: indefinite
/// lengths, and odd forms of fields whose values we do not ask the library for. `parents` has the tags of the elements
/// around `element`.
fn normalized(element: Element<'_>, parents: &[u8]) -> Vec<u8> {
    const EXTENSIONS: u8 = CONTEXT | 3;
    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;
    const OCTETS_IN_PIECES: u8 = OCTETS | 0x20;
    const INDEFINITE: u8 = 0x80;
    match (parents, element.tag) {
        // Any explicit version is treated as version 3.
        ([_], CONTEXT) => der::write(CONTEXT, &[&[INTEGER, 1, 2]]),
        // The unique identifiers, which nothing uses.
        ([_], 0x80..) if element.tag != EXTENSIONS => Vec::new(),
        // A trust anchor's validity period is ignored, so it need not be parseable.
        ([_, SEQUENCE], UTC_TIME | GENERALIZED_TIME) => der::write(UTC_TIME, &[b"700101000000Z"]),
        // A constructed OCTET STRING cannot be parsed. The certificate is rejected only if this extension is checked.
        ([_, EXTENSIONS, _, _], OCTETS_IN_PIECES) => der::write(OCTETS, &[]),
        // Attribute values are nested more deeply, and are left unchanged, since a principal's name may show their
        // bytes.
        _ if element.is_constructed() && parents.len() < 4 => {
            let parents = [parents, &[element.tag]].concat();
            let mut children = Der(element.content);
            let mut content = Vec::from_iter(children.by_ref().flat_map(|child| normalized(child, &parents)));
            content.extend(children.0);
            let is_unchanged = element.raw[1] != INDEFINITE && content == element.content;
            if is_unchanged { element.raw.to_vec() } else { der::write(element.tag, &[&content]) }
        }
        _ => element.raw.to_vec(),
    }
}

/// Formats the certificate for the log. The subject is untrusted, so it is truncated and escaped.
impl fmt::Display for Certificate<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the certificate {:?}", self.distinguished_name().chars().take(200).collect::<String>())
    }
}

/// Matches a host name. A `*` is a wildcard only within the first label.
fn covers(pattern: &str, host: &str) -> bool {
    let (pattern, host) = (pattern.to_ascii_lowercase(), host.trim_end_matches('.').to_ascii_lowercase());
    let is_wild = || {
        let ((first, domain), (label, own_domain)) = pattern.split_once('.').zip(host.split_once('.'))?;
        let (start, end) = first.split_once('*')?;
        Some(domain == own_domain && label.strip_prefix(start)?.ends_with(end))
    };
    pattern == host || is_wild() == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_one_label() {
        for (pattern, host, is_covered) in [
            ("Kafka.Example", "kafka.example.", true),
            ("*.example", "kafka.example", true),
            ("k*a.example", "kafka.example", true),
            ("*.example", "a.kafka.example", false),
            ("*.example", "example", false),
            ("*", "kafka", false),
            ("kafka.*", "kafka.example", false),
        ] {
            assert_eq!(covers(pattern, host), is_covered, "{pattern} {host}");
        }
    }
}
