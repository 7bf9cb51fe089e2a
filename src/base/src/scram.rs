//! SCRAM's arithmetic (RFC 5802, `ScramFormatter`): salted passwords and the two keys that a server stores.
//!
//! This module only derives keys. It does not compare them, and does no I/O.

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScramMechanism {
    Sha256,
    Sha512,
}

/// The secret key of delegation tokens. Hashing it is half the work of an HMAC, so that is done once.
pub struct TokenKey(Option<Hmac<Sha512>>);

impl TokenKey {
    pub fn new(secret_key: &str) -> TokenKey {
        // A key of HMAC may have any length.
        TokenKey(KeyInit::new_from_slice(secret_key.as_bytes()).ok())
    }

    /// The HMAC that proves possession of a delegation token. In base64 it is the token's password.
    pub fn hmac(&self, token_id: &str) -> Vec<u8> {
        self.0.clone().map(|mac| mac.chain_update(token_id).finalize().into_bytes().to_vec()).unwrap_or_default()
    }
}

impl std::fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenKey")
    }
}

impl ScramMechanism {
    pub fn for_mechanism_name(name: &str) -> Option<ScramMechanism> {
        match name {
            "SCRAM-SHA-256" => Some(ScramMechanism::Sha256),
            "SCRAM-SHA-512" => Some(ScramMechanism::Sha512),
            _ => None,
        }
    }

    /// Looks up a mechanism by its code in records and requests.
    pub fn from_type(number: i8) -> Option<ScramMechanism> {
        [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().find(|mechanism| mechanism.type_id() == number)
    }

    /// Code in records and requests.
    pub const fn type_id(self) -> i8 {
        match self {
            ScramMechanism::Sha256 => 1,
            ScramMechanism::Sha512 => 2,
        }
    }

    /// Kafka's name of the constant, as its texts have it.
    pub const fn constant(self) -> &'static str {
        match self {
            ScramMechanism::Sha256 => "SCRAM_SHA_256",
            ScramMechanism::Sha512 => "SCRAM_SHA_512",
        }
    }

    pub const MIN_ITERATIONS: i32 = 4_096;
    pub const MAX_ITERATIONS: i32 = 16_384;

    pub fn hmac(self, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
        fn of<M: Mac + KeyInit>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
            // A key of HMAC may have any length.
            let Ok(mut mac) = <M as KeyInit>::new_from_slice(key) else { return Vec::new() };
            parts.iter().for_each(|part| mac.update(part));
            mac.finalize().into_bytes().to_vec()
        }
        match self {
            ScramMechanism::Sha256 => of::<Hmac<Sha256>>(key, parts),
            ScramMechanism::Sha512 => of::<Hmac<Sha512>>(key, parts),
        }
    }

    pub fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            ScramMechanism::Sha256 => Sha256::digest(bytes).to_vec(),
            ScramMechanism::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    /// Computes `Hi(password, salt, iterations)`, which is PBKDF2. A count below 1 counts as 1, as in Kafka.
    #[cfg(feature = "pbkdf2")]
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        use aws_lc_rs::pbkdf2;
        use std::num::NonZeroU32;
        let (algorithm, mut salted) = match self {
            ScramMechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, vec![0; 32]),
            ScramMechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, vec![0; 64]),
        };
        let iterations = u32::try_from(iterations).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
        salted
    }

    /// Derives the stored key, which verifies a client's proof, and the server key, which authenticates the server.
    /// Returns `None` for an empty password, which Java rejects.
    pub fn keys(self, salted_password: &[u8]) -> Option<(Bytes, Bytes)> {
        if salted_password.is_empty() {
            return None;
        }
        let stored = self.hash(&self.hmac(salted_password, &[b"Client Key"]));
        Some((stored.into(), self.hmac(salted_password, &[b"Server Key"]).into()))
    }
}

#[cfg(all(test, feature = "pbkdf2"))]
mod tests {
    use super::*;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    #[test]
    fn keys_are_those_that_kafka_makes() {
        let salted = ScramMechanism::Sha256.salted_password("alice-secret", &STANDARD.decode("N3E=").unwrap(), 4096);
        let (stored, server) = ScramMechanism::Sha256.keys(&salted).unwrap();
        assert_eq!(STANDARD.encode(stored), "/SiYuuBKZ2xQYBVGTen6jSfvhEZCfw2t/HsiWRVtlTY=");
        assert_eq!(STANDARD.encode(server), "SkjIAcDevnSCWoKyt0o2EBcoZISnxSWq81cLLD0Q050=");
        let salted = |iterations| ScramMechanism::Sha512.salted_password("", b"", iterations);
        let first_round = ScramMechanism::Sha512.hmac(b"", &[&[0, 0, 0, 1]]);
        assert!([i32::MIN, 0, 1].into_iter().all(|iterations| salted(iterations) == first_round));
        let (stored, _) = ScramMechanism::Sha512.keys(&STANDARD.decode("YCE=").unwrap()).unwrap();
        assert_eq!(
            STANDARD.encode(stored),
            "cXajSfkesuEdmelXMIE1FvL2RXPfwlrmGKyq6ai/1my6GnQBkALTiDfj8bysiAAVsysjd15xpW2sEiappLOxvQ=="
        );
    }
}
