//! ECDHE on the curve P-521. Java offers it and AWS-LC implements it, but rustls has no built-in group for it.

use aws_lc_rs::agreement::{ECDH_P521, PrivateKey, PublicKey, UnparsedPublicKey, agree};
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};

/// The first byte of an uncompressed point. TLS allows no other form (RFC 8446, 4.2.8.2), but AWS-LC would parse them.
const UNCOMPRESSED: u8 = 4;

#[derive(Debug)]
pub(crate) struct P521;

/// The ephemeral key pair of one handshake.
struct KeyPair {
    private: PrivateKey,
    public: PublicKey,
}

impl SupportedKxGroup for P521 {
    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }

    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let generate = || {
            let private = PrivateKey::generate(&ECDH_P521).ok()?;
            Some(KeyPair { public: private.compute_public_key().ok()?, private })
        };
        Ok(Box::new(generate().ok_or_else(|| Error::General("cannot generate a P-521 key".into()))?))
    }
}

impl ActiveKeyExchange for KeyPair {
    fn group(&self) -> NamedGroup {
        P521.name()
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn complete(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        let invalid = Error::from(PeerMisbehaved::InvalidKeyShare);
        if !point.starts_with(&[UNCOMPRESSED]) {
            return Err(invalid);
        }
        agree(&self.private, UnparsedPublicKey::new(&ECDH_P521, point), invalid, |secret| Ok(secret.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_uncompressed_point_on_the_curve_is_accepted() {
        let point = P521.start().unwrap().pub_key().to_vec();
        assert_eq!(P521.start().unwrap().complete(&point).unwrap().secret_bytes().len(), 66);
        let compressed = [&[2], &point[1..67]].concat();
        let off_curve = [&point[..132], &[point[132] ^ 1]].concat();
        for invalid in [&[][..], &point[..132], &compressed, &off_curve] {
            assert!(P521.start().unwrap().complete(invalid).is_err());
        }
    }
}
