//! The JSON Web Key Set (RFC 7517) that verifies token signatures.
//!
//! A dedicated thread refreshes it periodically, and when a token names an unknown key. A login never waits for that.
//! While the endpoint is unavailable, the last keys remain in use, unless they are configured to expire.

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

/// The minimum time between refreshes, because any client can trigger one with an unknown key id.
const PAUSE: Duration = Duration::from_secs(1);
/// The refresh interval of a file, and the maximum delay before a retry.
const SHORT_INTERVAL: Duration = Duration::from_secs(10);

const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(crate) struct Jwks {
    known: Arc<Mutex<CachedKeys>>,
    expiry: Duration,
    choice: Choice,
    /// Wakes the thread, which exits when this is dropped.
    wake: SyncSender<()>,
}

#[derive(Clone)]
struct CachedKeys {
    keys: Arc<[Key]>,
    /// The time of the last successful refresh.
    confirmed: Instant,
}

/// The refresh schedule of the keys.
pub(super) struct Renewal {
    pub interval: Duration,
    /// The minimum time between refreshes.
    pub pause: Duration,
    /// How long keys remain valid while the endpoint is unavailable.
    pub expiry: Duration,
    /// Whether a failure of the initial load is an error.
    pub fails_fast: bool,
}

/// Selects the keys that may verify a token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// Kafka's rule: all keys that are not marked for another use. A token without a `kid` may match any of them.
    Fitting,
    /// Strimzi's rule: RSA and EC keys with the token's `kid`, regardless of their `use`.
    Named,
    /// Like `Named`, but only keys whose `use` is `sig`.
    NamedForSignatures,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("it cannot be read: {0}")]
    Unreadable(Failure),
    #[error("it is not a JSON Web Key Set")]
    Malformed,
    /// The thread that refreshes the keys cannot be started.
    #[error(transparent)]
    Thread(std::io::Error),
}

impl Jwks {
    /// Loads the key set from the URL in the setting `key`.
    pub(crate) fn new(keys: &Keys, key: &str, module: &Module) -> Result<Jwks> {
        let url = Url::of(keys, key, module)?;
        let interval = Duration::from_millis(keys.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?);
        let interval = if matches!(url, Url::File(_)) { SHORT_INTERVAL } else { interval };
        let renewal = Renewal { interval, pause: PAUSE, expiry: Duration::MAX, fails_fast: true };
        let jwks = Jwks::following(keys.name(key), move || url.read(None), renewal, Choice::Fitting);
        jwks.map_err(|why| keys.invalid(key, why))
    }

    /// Loads and refreshes the key set with `read`, which may block. `name` is the setting that holds the URL.
    pub(crate) fn following(
        name: String,
        read: impl Fn() -> std::result::Result<Vec<u8>, Failure> + Send + 'static,
        Renewal { interval, pause, expiry, fails_fast }: Renewal,
        choice: Choice,
    ) -> std::result::Result<Jwks, LoadError> {
        let first = read_first(&read).map_err(LoadError::Unreadable);
        let (keys, mut last, mut wait) = match first.and_then(|bytes| Ok((parse(&bytes, &name, choice)?, bytes))) {
            Ok((keys, bytes)) => (keys, Some(bytes), interval),
            Err(why) if fails_fast => return Err(why),
            Err(why) => {
                tracing::warn!(
                    "Cannot load the token signing keys from {name}: {why}. All tokens are rejected until a retry \
                     succeeds. Check that address and the identity provider."
                );
                (Arc::from([]), None, pause)
            }
        };
        let known = Arc::new(Mutex::new(CachedKeys { keys, confirmed: Instant::now() }));
        let (wake, wakeups) = sync_channel(1);
        let shared = Arc::clone(&known);
        let follow = move || {
            while wakeups.recv_timeout(wait) != Err(RecvTimeoutError::Disconnected) {
                wait = interval;
                let renewed = read().map_err(LoadError::Unreadable).and_then(|bytes| {
                    // Only a new set is parsed, so that its warnings are not repeated.
                    let keys = match last.as_ref() == Some(&bytes) {
                        true => Arc::clone(&shared.lock().keys),
                        false => parse(&bytes, &name, choice)?,
                    };
                    *shared.lock() = CachedKeys { keys, confirmed: Instant::now() };
                    last = Some(bytes);
                    Ok(())
                });
                if let Err(why) = renewed {
                    let is_expired = shared.lock().confirmed.elapsed() >= expiry;
                    let consequence = match is_expired {
                        true => "The previous keys have expired, so all tokens are rejected.",
                        false => "The previous keys are still used.",
                    };
                    tracing::warn!(
                        "Cannot refresh the token signing keys from {name}: {why}. {consequence} This is retried; \
                         check that address and the identity provider."
                    );
                    wait = interval.min(SHORT_INTERVAL);
                }
                std::thread::sleep(pause);
                // Subtract the pause from the interval, so that a long pause does not let the keys expire.
                wait = wait.saturating_sub(pause);
            }
        };
        std::thread::Builder::new().name("jwks".into()).spawn(follow).map_err(LoadError::Thread)?;
        Ok(Jwks { known, expiry, choice, wake })
    }

    pub(crate) fn have_signed(&self, jwt: &Jwt<'_>) -> bool {
        let CachedKeys { keys, confirmed } = self.known.lock().clone();
        let keys = if confirmed.elapsed() < self.expiry { &keys[..] } else { &[] };
        let may_be_any = jwt.header["kid"].is_null() && self.choice == Choice::Fitting;
        let named = || keys.iter().filter(|key| may_be_any || key.id == jwt.header["kid"]);
        let is_signed = named().any(|key| key.public.has_signed(jwt));
        if !is_signed && (jwt.header["kid"].is_null() || named().next().is_none()) {
            // A refresh may already be pending.
            let _ = self.wake.try_send(());
        }
        is_signed
    }
}

/// Does the initial load, with up to two retries after transient failures.
fn read_first(read: impl Fn() -> std::result::Result<Vec<u8>, Failure>) -> std::result::Result<Vec<u8>, Failure> {
    for pause_ms in [100, 400] {
        let begun = Instant::now();
        match read() {
            Err(failure) if !failure.is_final && begun.elapsed() < PAUSE => {
                std::thread::sleep(Duration::from_millis(pause_ms))
            }
            read => return read,
        }
    }
    read()
}

/// Parses the signing keys. `name` is the setting that holds their URL.
fn parse(bytes: &[u8], name: &str, choice: Choice) -> std::result::Result<Arc<[Key]>, LoadError> {
    let set = serde_json::from_slice::<Value>(bytes).unwrap_or_default();
    let all = set["keys"].as_array().ok_or(LoadError::Malformed)?;
    let verifies = |key: &&Value| match choice {
        Choice::Fitting => {
            (key["use"].is_null() || key["use"] == "sig")
                && key["key_ops"].as_array().is_none_or(|all| all.iter().any(|operation| operation == "verify"))
        }
        Choice::Named => key["kty"] != "OKP",
        Choice::NamedForSignatures => key["kty"] != "OKP" && key["use"] == "sig",
    };
    let usable = |key: &Value| match Public::of(key) {
        Some(public) => Some(Key { id: key["kid"].clone(), public }),
        None => {
            tracing::warn!(
                "The signing key {} from {name} is malformed or not supported, so tokens that are signed with it are \
                 rejected. Have the identity provider use a supported key: {KINDS}.",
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

/// A public key. HMAC is not supported, so it cannot be misused as a shared secret. As in Kafka, a key's `alg` is
/// ignored.
enum Public {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// The coordinates, without leading zeros.
    Curve([Vec<u8>; 2]),
    Ed25519(Vec<u8>),
}

impl Public {
    fn of(key: &Value) -> Option<Public> {
        // Providers use both Base64 alphabets, and Java prefixes numbers with a sign byte.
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
    fn expired_keys_verify_no_token() {
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let key = EcdsaKeyPair::generate(&sig::ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let set = serde_json::json!({"keys": [{"kty": "EC", "x": encode(x), "y": encode(y)}]}).to_string();
        let signed = format!("{}.{}", encode(br#"{"alg":"ES256"}"#), encode(b"{}"));
        let signature = key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes()).unwrap();
        let token = format!("{signed}.{}", encode(signature.as_ref()));
        for (expiry, is_signed) in [(Duration::MAX, true), (Duration::ZERO, false)] {
            let (set, renewal) =
                (set.clone(), Renewal { interval: SHORT_INTERVAL, pause: PAUSE, expiry, fails_fast: true });
            let keys = Jwks::following("keys".into(), move || Ok(set.clone().into()), renewal, Choice::Named).unwrap();
            assert_eq!(keys.have_signed(&Jwt::parse(&token).unwrap()), is_signed);
        }
    }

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
