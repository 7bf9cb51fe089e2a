//! The supported key and signature algorithms of certificates, and algorithm names for error messages.

use super::certificate::Certificate;
use super::der::{BITS, CONTEXT, Der, INTEGER, SEQUENCE};
use super::path::ChainError;
use aws_lc_rs::signature::{self, RsaParameters, RsaPssSaltLength, VerificationAlgorithm};
use rustls::pki_types::SignatureVerificationAlgorithm;
use std::fmt;

pub(crate) type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

const KEYS: &str = "RSA with 2048 to 8192 bits, EC on P-256, P-384 or P-521, and Ed25519";

const RSA: &str = "1.2.840.113549.1.1.1";
const RSA_PSS: &str = "1.2.840.113549.1.1.10";
const MGF1: &str = "1.2.840.113549.1.1.8";
const EC: &str = "1.2.840.10045.2.1";
const ED25519: &str = "1.3.101.112";
const NAMES: [(&str, &str); 22] = [
    (RSA_PSS, "RSASSA-PSS"),
    (ED25519, "Ed25519"),
    ("1.3.101.113", "Ed448"),
    ("1.2.840.10040.4.1", "DSA"),
    ("1.2.840.10045.3.1.7", "P-256"),
    ("1.3.132.0.33", "P-224"),
    ("1.3.132.0.34", "P-384"),
    ("1.3.132.0.35", "P-521"),
    ("1.3.132.0.10", "secp256k1"),
    ("1.2.840.113549.1.1.4", "MD5 and RSA"),
    ("1.2.840.113549.1.1.5", "SHA-1 and RSA"),
    ("1.2.840.113549.1.1.11", "SHA-256 and RSA"),
    ("1.2.840.113549.1.1.12", "SHA-384 and RSA"),
    ("1.2.840.113549.1.1.13", "SHA-512 and RSA"),
    ("1.2.840.113549.1.1.14", "SHA-224 and RSA"),
    ("1.2.840.10040.4.3", "SHA-1 and DSA"),
    ("2.16.840.1.101.3.4.3.2", "SHA-256 and DSA"),
    ("1.2.840.10045.4.1", "SHA-1 and ECDSA"),
    ("1.2.840.10045.4.3.1", "SHA-224 and ECDSA"),
    ("1.2.840.10045.4.3.2", "SHA-256 and ECDSA"),
    ("1.2.840.10045.4.3.3", "SHA-384 and ECDSA"),
    ("1.2.840.10045.4.3.4", "SHA-512 and ECDSA"),
];

/// The public key of a certificate.
pub(super) struct Key<'a> {
    id: String,
    /// The content of the key's `AlgorithmIdentifier`.
    algorithm: &'a [u8],
    bytes: &'a [u8],
}

impl<'a> Key<'a> {
    pub(super) fn of(certificate: &'a Certificate<'_>) -> Key<'a> {
        let mut fields = Der(&certificate.public_key).enter(SEQUENCE).unwrap_or_default();
        let algorithm = fields.bytes(SEQUENCE).unwrap_or_default();
        let bytes = fields.bytes(BITS).and_then(|bits| bits.strip_prefix(&[0])).unwrap_or_default();
        Key { id: Der(algorithm).oid().unwrap_or_default(), algorithm, bytes }
    }

    /// Whether this key verifies `signature` over `message` with one of `algorithms`.
    pub(crate) fn has_signed(
        &self,
        mut algorithms: impl Iterator<Item = &'static &'static dyn SignatureVerificationAlgorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        algorithms.any(|it| self.fits(*it) && it.verify_signature(self.bytes, message, signature).is_ok())
    }

    fn fits(&self, algorithm: &dyn SignatureVerificationAlgorithm) -> bool {
        *algorithm.public_key_alg_id() == *self.algorithm
    }

    fn rsa_bits(&self) -> usize {
        let modulus = Der(self.bytes).enter(SEQUENCE).and_then(|mut key| key.bytes(INTEGER)).unwrap_or_default();
        let first = modulus.iter().position(|byte| *byte != 0);
        first.map_or(0, |at| 8 * (modulus.len() - at) - modulus[at].leading_zeros() as usize)
    }
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = Der(self.algorithm);
        match (self.id.as_str(), fields.oid().and(fields.oid())) {
            (RSA, _) => write!(f, "RSA with {} bits", self.rsa_bits()),
            (EC, Some(curve)) => write!(f, "EC on {}", name_of(&curve)),
            (EC, None) => f.write_str("EC on a curve without a name"),
            (other, _) => f.write_str(name_of(other)),
        }
    }
}

pub(crate) fn check_key(certificate: &Certificate<'_>, algorithms: Algorithms) -> Result<(), ChainError> {
    let key = Key::of(certificate);
    let is_supported = match key.id.as_str() {
        RSA => (2048..=8192).contains(&key.rsa_bits()),
        // Require an uncompressed point, as Java does. AWS-LC would also accept compressed ones.
        EC => key.bytes.starts_with(&[4]),
        ED25519 => key.bytes.len() == 32,
        _ => false,
    };
    if is_supported && algorithms.iter().any(|algorithm| key.fits(*algorithm)) {
        return Ok(());
    }
    Err(ChainError::of(certificate, format!("has a key that is not supported: {key}. The supported keys are {KEYS}")))
}

pub(crate) fn check_signature(
    certificate: &Certificate<'_>,
    issuer: &Certificate<'_>,
    algorithms: Algorithms,
) -> Result<(), ChainError> {
    check_key(issuer, algorithms)?;
    let (key, id) = (Key::of(issuer), Der(certificate.signature_algorithm).oid().unwrap_or_default());
    let named = || algorithms.iter().filter(|it| *it.signature_alg_id() == *certificate.signature_algorithm);
    let pss = pss(certificate.signature_algorithm);
    let is_signed = match &pss {
        Some(pss) => key.id == RSA && pss.verify_sig(key.bytes, certificate.signed, certificate.signature).is_ok(),
        None => key.has_signed(named(), certificate.signed, certificate.signature),
    };
    if is_signed {
        Ok(())
    } else if pss.is_none() && named().next().is_none() {
        let parameters = if id == RSA_PSS { " with these parameters" } else { "" };
        Err(ChainError::of(certificate, format!("is signed with {}, which is not supported{parameters}", name_of(&id))))
    } else {
        Err(ChainError::OtherIssuer(format!("{certificate} is not signed by the key of {issuer} ({key})")))
    }
}

/// RSASSA-PSS with a salt of any length (RFC 4055). rustls supports only the digest length, but OpenSSL 3.0 uses the
/// maximum.
fn pss(algorithm: &[u8]) -> Option<RsaParameters> {
    let mut algorithm = Der(algorithm);
    let mut fields = algorithm.oid().filter(|id| id == RSA_PSS).and(algorithm.enter(SEQUENCE))?;
    let hash = fields.enter(CONTEXT)?.enter(SEQUENCE)?.oid()?;
    let mut mask = fields.enter(CONTEXT | 1)?.enter(SEQUENCE)?;
    let is_usual_mask = mask.oid()? == MGF1 && mask.enter(SEQUENCE)?.oid()? == hash;
    let salt = fields.enter(CONTEXT | 2).map_or(Some(20), |mut length| u16::try_from(length.number()?).ok())?;
    let parameters = match hash.as_str() {
        "2.16.840.1.101.3.4.2.1" => &signature::RSA_PSS_2048_8192_SHA256,
        "2.16.840.1.101.3.4.2.2" => &signature::RSA_PSS_2048_8192_SHA384,
        "2.16.840.1.101.3.4.2.3" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    };
    (is_usual_mask && fields.0.is_empty()).then(|| parameters.copy_with_pss_salt_length(RsaPssSaltLength::Custom(salt)))
}

/// Returns an algorithm's name for the log. An unknown OID is truncated, because a peer can send one of any length.
fn name_of(id: &str) -> &str {
    let cut = id.get(..64).unwrap_or(id);
    NAMES.iter().find(|(own, _)| *own == id).map_or(cut, |(_, name)| name)
}
