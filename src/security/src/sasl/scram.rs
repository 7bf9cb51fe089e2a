//! The messages of SCRAM (RFC 5802), with Kafka's `tokenauth` for delegation tokens.
//!
//! A user that does not exist gets a challenge like any other, and fails where a wrong password does.

use super::server::{Accounts, Identity, LoginFailure, OTHER_USER, Step};
use crate::is_equal;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_base::scram::ScramMechanism;

/// The maximum size of the client-first message, which is kept until the client-final message arrives.
const FIRST_BYTES_MAX: usize = 8192;

/// The stored SCRAM credential of a user.
#[derive(Clone, Default)]
pub struct Credential {
    pub salt: Vec<u8>,
    pub iterations: i32,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

opaque!(Credential);

impl Credential {
    /// Hashes a password with a new salt, which takes milliseconds.
    pub fn of_password(hash: ScramMechanism, password: &str) -> Credential {
        let (salt, iterations) = (letters(&crate::random::<25>()).into_bytes(), ScramMechanism::MIN_ITERATIONS);
        let (stored_key, server_key) =
            hash.keys(&hash.salted_password(password, &salt, iterations)).unwrap_or_default();
        Credential { salt, iterations, stored_key: stored_key.into(), server_key: server_key.into() }
    }
}

/// Maps bytes to base-36 digits, the format of Kafka's salts and nonces.
fn letters(bytes: &[u8]) -> String {
    bytes.iter().filter_map(|byte| char::from_digit(u32::from(*byte) % 36, 36)).collect()
}

pub(crate) fn nonce() -> String {
    letters(&crate::random::<26>())
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

/// The value of the next attribute, if it has this name.
fn attribute<'a>(attributes: &mut impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    attributes.next()?.strip_prefix(name).filter(|value| !value.is_empty())
}

fn unescaped(name: &str) -> Option<String> {
    let is_valid = name.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    is_valid.then(|| name.replace("=2C", ",").replace("=3D", "="))
}

/// The server's state after it has sent the server-first message.
pub(super) struct Challenged {
    hash: ScramMechanism,
    name: String,
    is_token: bool,
    client_nonce: String,
    nonce: String,
    /// The first two messages, which begin the signed AuthMessage.
    transcript: String,
}

fn find(hash: ScramMechanism, name: &str, is_token: bool, accounts: &dyn Accounts) -> Option<(Credential, Identity)> {
    if !is_token {
        return accounts.user(hash, name).map(|credential| (credential, Identity::of(name)));
    }
    let token = accounts.token(hash, name)?;
    Some((
        token.credential,
        Identity { user: token.owner, has_delegation_token: true, expiry_ms: Some(token.expiry_ms) },
    ))
}

pub(super) fn challenge(
    hash: ScramMechanism,
    first: &str,
    accounts: &dyn Accounts,
    secret: &[u8],
) -> Result<(String, Challenged), LoginFailure> {
    let read = || {
        // The flags `y` and `p` concern channel binding, which is not supported.
        let (authorization_id, bare) =
            first.strip_prefix("n,").filter(|_| first.len() <= FIRST_BYTES_MAX && first.is_ascii())?.split_once(',')?;
        let authorization_id =
            if authorization_id.is_empty() { None } else { Some(unescaped(authorization_id.strip_prefix("a=")?)?) };
        let mut attributes = bare.split(',');
        let (name, nonce) = (unescaped(attribute(&mut attributes, "n=")?)?, attribute(&mut attributes, "r=")?);
        Some((
            authorization_id,
            bare,
            name,
            nonce,
            attributes.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")),
        ))
    };
    let (authorization_id, bare, name, client_nonce, is_token) = read().ok_or(LoginFailure::InvalidCredentials)?;
    if authorization_id.is_some_and(|wanted| wanted != name) {
        return Err(LoginFailure::failed(OTHER_USER));
    }
    let fake = (letters(&hash.hmac(secret, &[name.as_bytes()])[..25]).into_bytes(), ScramMechanism::MIN_ITERATIONS);
    let (salt, iterations) =
        find(hash, &name, is_token, accounts).map_or(fake, |(known, _)| (known.salt, known.iterations));
    let nonce = format!("{client_nonce}{}", nonce());
    let challenge = format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt));
    let transcript = format!("{bare},{challenge}");
    Ok((challenge, Challenged { hash, name, is_token, client_nonce: client_nonce.to_owned(), nonce, transcript }))
}

impl Challenged {
    /// Verifies the client-final message. The credential is looked up again, since it may have been deleted meanwhile.
    pub(super) fn finish(
        self,
        last: &str,
        accounts: &dyn Accounts,
        allows_repeated_nonce: bool,
    ) -> Result<Step, LoginFailure> {
        let Challenged { hash, name, is_token, client_nonce, nonce, transcript } = self;
        let read = || {
            let (without_proof, proof) = last.rsplit_once(",p=")?;
            let mut attributes = without_proof.split(',');
            let given = attribute(&mut attributes, "c=").and(attribute(&mut attributes, "r="))?;
            // CVE-2024-56128. Before 2.6.1, librdkafka prepends its own nonce a second time.
            let is_ours = given == nonce || given.strip_prefix(&client_nonce) == Some(&nonce);
            Some((without_proof, given, STANDARD.decode(proof).ok().filter(|_| is_ours)?))
        };
        let (without_proof, given, proof) = read().ok_or(LoginFailure::InvalidCredentials)?;
        if given != nonce && !allows_repeated_nonce {
            let why = "the client repeats its nonce, which Kafka 4 rejects. Upgrade librdkafka to 2.6.1 or later";
            return Err(LoginFailure::Logged(why.to_owned()));
        }
        let (credential, identity) = find(hash, &name, is_token, accounts).unzip();
        let Credential { stored_key, server_key, iterations, .. } = credential.unwrap_or_default();
        let sign = |key: &[u8]| hash.hmac(key, &[transcript.as_bytes(), b",", without_proof.as_bytes()]);
        let signature = sign(&stored_key);
        let is_proven = is_equal(&hash.hash(&xor(&proof, &signature)), &stored_key) && proof.len() == signature.len();
        let identity = identity
            .filter(|_| is_proven && iterations >= ScramMechanism::MIN_ITERATIONS)
            .ok_or(LoginFailure::InvalidCredentials)?;
        Ok(Step::Done(format!("v={}", STANDARD.encode(sign(&server_key))).into(), identity))
    }
}

/// The client's first message, without its `n,,`.
pub(crate) fn first_bare(user: &str, nonce: &str, is_token: bool) -> String {
    format!(
        "n={},r={nonce}{}",
        user.replace('=', "=3D").replace(',', "=2C"),
        if is_token { ",tokenauth=true" } else { "" }
    )
}

/// Returns the client-final message and the expected server-final message. `salted` hashes the password with the given
/// salt and iteration count.
pub(crate) fn prove(
    hash: ScramMechanism,
    (bare, client_nonce): (&str, &str),
    challenge: &str,
    salted: impl FnOnce(Vec<u8>, i32) -> Vec<u8>,
) -> Option<(String, String)> {
    let mut attributes = challenge.split(',');
    let nonce = attribute(&mut attributes, "r=").filter(|nonce| nonce.starts_with(client_nonce))?;
    let salt = STANDARD.decode(attribute(&mut attributes, "s=")?).ok()?;
    let iterations = attribute(&mut attributes, "i=")?.parse().ok();
    let salted = salted(salt, iterations.filter(|count| (ScramMechanism::MIN_ITERATIONS..=1 << 20).contains(count))?);
    let (stored_key, server_key) = hash.keys(&salted)?;
    let sign = |key: &[u8]| hash.hmac(key, &[format!("{bare},{challenge},c=biws,r={nonce}").as_bytes()]);
    let proof = xor(&hash.hmac(&salted, &[b"Client Key"]), &sign(&stored_key));
    Some((
        format!("c=biws,r={nonce},p={}", STANDARD.encode(proof)),
        format!("v={}", STANDARD.encode(sign(&server_key))),
    ))
}
