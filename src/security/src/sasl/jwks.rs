//! The keys that sign tokens (RFC 7517).
//!
//! A thread of its own reads them again: at intervals, and when a token names a key that is not known. A login never waits for it.
//! While the address does not answer, the last keys count.

use super::jwt::Jwt;
use super::provider::Url;
use crate::http::Failure;
use crate::jaas::Module;
use crate::{Keys, Result};
use aws_lc_rs::signature::{self as sig, RsaPublicKeyComponents, UnparsedPublicKey};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// Between two reads at least: anybody can name a key that does not exist.
const PAUSE: Duration = Duration::from_secs(1);
/// Between two reads of a file, and until another try, at most.
const SOON: Duration = Duration::from_secs(10);

const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub struct Jwks {
    keys: Arc<Mutex<Arc<[Key]>>>,
    /// The thread ends with it.
    wanted: SyncSender<()>,
}

impl Jwks {
    /// Reads them from the address that `key` has.
    pub fn new(keys: &Keys, key: &str, module: &Module) -> Result<Jwks> {
        let url = Url::of(keys, key, module)?;
        let interval = Duration::from_millis(keys.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?);
        let interval = if matches!(url, Url::File(_)) { SOON } else { interval };
        let unreadable = |failure: Failure| format!("it cannot be read: {}", failure.why);
        let (name, mut last) = (keys.name(key), read_first(&url).map_err(|why| keys.invalid(key, unreadable(why)))?);
        let known = Arc::new(Mutex::new(parse(&last, &name).map_err(|why| keys.invalid(key, why))?));
        let (wanted, wishes) = sync_channel(1);
        let shared = Arc::clone(&known);
        let follow = move || {
            let mut wait = interval;
            while wishes.recv_timeout(wait) != Err(RecvTimeoutError::Disconnected) {
                wait = interval;
                let renewed = url.read(None).map_err(unreadable).and_then(|bytes| {
                    // Only a new set is parsed, so that its warnings are not repeated.
                    if bytes != last {
                        *shared.lock() = parse(&bytes, &name)?;
                        last = bytes;
                    }
                    Ok(())
                });
                if let Err(why) = renewed {
                    tracing::warn!("The keys of {name} stay as they are: {why}");
                    wait = interval.min(SOON);
                }
                std::thread::sleep(PAUSE);
            }
        };
        std::thread::Builder::new().name("jwks".into()).spawn(follow).map_err(|why| keys.invalid(key, why))?;
        Ok(Jwks { keys: known, wanted })
    }

    pub fn have_signed(&self, jwt: &Jwt<'_>) -> bool {
        let keys = Arc::clone(&self.keys.lock());
        let named = || keys.iter().filter(|key| jwt.header["kid"].is_null() || key.id == jwt.header["kid"]);
        let is_signed = named().any(|key| key.public.has_signed(jwt));
        if !is_signed && (jwt.header["kid"].is_null() || named().next().is_none()) {
            // Somebody may have asked already.
            let _ = self.wanted.try_send(());
        }
        is_signed
    }
}

/// A provider that is busy gets two more chances.
fn read_first(url: &Url) -> std::result::Result<Vec<u8>, Failure> {
    for pause_ms in [100, 400] {
        let begun = Instant::now();
        match url.read(None) {
            Err(failure) if !failure.is_final && begun.elapsed() < PAUSE => {
                std::thread::sleep(Duration::from_millis(pause_ms))
            }
            read => return read,
        }
    }
    url.read(None)
}

/// The keys for signatures. `name` is the key of the configuration that has their address.
fn parse(bytes: &[u8], name: &str) -> std::result::Result<Arc<[Key]>, String> {
    let set = serde_json::from_slice::<Value>(bytes).unwrap_or_default();
    let all = set["keys"].as_array().ok_or("it is no JSON Web Key Set")?;
    let verifies = |key: &&Value| {
        (key["use"].is_null() || key["use"] == "sig")
            && key["key_ops"].as_array().is_none_or(|all| all.iter().any(|operation| operation == "verify"))
    };
    let usable = |key: &Value| match Public::of(key) {
        Some(public) => Some(Key { id: key["kid"].clone(), public }),
        None => {
            tracing::warn!(
                "The key {} of {name} cannot be used, so its tokens are refused. Keys are {KINDS}",
                key["kid"]
            );
            None
        }
    };
    Ok(all.iter().filter(verifies).filter_map(usable).collect())
}

struct Key {
    id: Value,
    public: Public,
}

const KINDS: &str = "RSA with 2048 to 8192 bits, EC on P-256, P-384 or P-521, or Ed25519";

/// Public keys only: no algorithm takes one for a shared secret. As in Kafka, what a key says of its algorithm is not read.
enum Public {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// The coordinates, without zeros before them.
    Curve([Vec<u8>; 2]),
    Ed25519(Vec<u8>),
}

impl Public {
    fn of(key: &Value) -> Option<Public> {
        // Providers write both alphabets of Base64, and Java writes a sign before a number.
        let bytes = |name: &str| LENIENT.decode(key[name].as_str()?.replace('+', "-").replace('/', "_")).ok();
        let number = |name: &str| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        Some(match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => {
                let n = number("n").filter(|n| (256..=1024).contains(&n.len()))?;
                Public::Rsa(RsaPublicKeyComponents { n, e: number("e")? })
            }
            ("EC", None | Some("P-256" | "P-384" | "P-521")) => Public::Curve([number("x")?, number("y")?]),
            ("OKP", None | Some("Ed25519")) => Public::Ed25519(bytes("x")?),
            _ => return None,
        })
    }

    fn has_signed(&self, jwt: &Jwt<'_>) -> bool {
        let (message, signature) = (jwt.signed.as_bytes(), &jwt.signature);
        let on_curve = |coordinates: &[Vec<u8>; 2], width: usize, curve| {
            let [x, y] = coordinates.each_ref().map(|n| [&vec![0; width.saturating_sub(n.len())], &n[..]].concat());
            UnparsedPublicKey::new(curve, [vec![4], x, y].concat()).verify(message, signature)
        };
        let verified = match (self, jwt.header["alg"].as_str().unwrap_or_default()) {
            (Public::Rsa(key), "RS256") => key.verify(&sig::RSA_PKCS1_2048_8192_SHA256, message, signature),
            (Public::Rsa(key), "RS384") => key.verify(&sig::RSA_PKCS1_2048_8192_SHA384, message, signature),
            (Public::Rsa(key), "RS512") => key.verify(&sig::RSA_PKCS1_2048_8192_SHA512, message, signature),
            (Public::Rsa(key), "PS256") => key.verify(&sig::RSA_PSS_2048_8192_SHA256, message, signature),
            (Public::Rsa(key), "PS384") => key.verify(&sig::RSA_PSS_2048_8192_SHA384, message, signature),
            (Public::Rsa(key), "PS512") => key.verify(&sig::RSA_PSS_2048_8192_SHA512, message, signature),
            (Public::Curve(point), "ES256") => on_curve(point, 32, &sig::ECDSA_P256_SHA256_FIXED),
            (Public::Curve(point), "ES384") => on_curve(point, 48, &sig::ECDSA_P384_SHA384_FIXED),
            (Public::Curve(point), "ES512") => on_curve(point, 66, &sig::ECDSA_P521_SHA512_FIXED),
            (Public::Ed25519(key), "EdDSA") => UnparsedPublicKey::new(&sig::ED25519, key).verify(message, signature),
            _ => return false,
        };
        verified.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::signature::{EcdsaKeyPair, KeyPair};
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    #[test]
    fn a_key_on_p_521_verifies_es512() {
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let [own, other] = [(); 2].map(|()| EcdsaKeyPair::generate(&sig::ECDSA_P521_SHA512_FIXED_SIGNING).unwrap());
        let (x, y) = own.public_key().as_ref()[1..].split_at(66);
        let public = Public::of(&serde_json::json!({"kty": "EC", "crv": "P-521", "x": encode(x), "y": encode(y)}));
        let signed = format!("{}.{}", encode(br#"{"alg":"ES512"}"#), encode(b"{}"));
        for (key, is_signed) in [(&own, true), (&other, false)] {
            let signature = key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes()).unwrap();
            let token = format!("{signed}.{}", encode(signature.as_ref()));
            assert_eq!(public.as_ref().unwrap().has_signed(&Jwt::parse(&token).unwrap()), is_signed);
        }
    }
}
