//! The syntax that Kafka requires of SCRAM and OAUTHBEARER messages.
//!
//! These checks only add to those of `scram` and `oauthbearer`, which skip the parts of a message that they do not use.
//! An error is logged, so it never quotes the message.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

type Checked = Result<(), &'static str>;

const BAD_EXTENSION: &str = "a SASL extension needs a name of ASCII letters only, and a non-empty ASCII value";

pub(crate) fn scram_first(message: &str) -> Checked {
    // The nonce follows the channel binding flag, the authorization id and the user.
    let mut attributes = message.split(',').skip(3);
    let nonce = attributes.next().unwrap_or_default();
    ensure(nonce.bytes().all(|byte| byte.is_ascii_graphic()), "the nonce must be printable ASCII without spaces")?;
    ensure(attributes.all(|pair| is_extension(pair, |byte| byte != 0)), BAD_EXTENSION)
}

pub(crate) fn scram_final(message: &str) -> Checked {
    let binding = message.split(',').next().and_then(|first| first.strip_prefix("c="));
    ensure(binding.is_some_and(|text| STANDARD.decode(text).is_ok()), "the channel binding must be Base64")?;
    // Kafka leaves extensions out when it verifies the proof, so a proof that covers them fails.
    ensure(message.split(',').count() == 3, "the final SCRAM message cannot have extensions")
}

pub(crate) fn oauthbearer_first(message: &str) -> Checked {
    let mut pairs = message.strip_suffix("\x01\x01").unwrap_or(message).split('\x01');
    ensure(pairs.next() != Some("n,a=,"), "an empty authorization id must be omitted")?;
    pairs.try_for_each(|pair| match pair.strip_prefix("auth=") {
        Some(credentials) => ensure(
            credentials.split_once(' ').is_some_and(|(_, token)| is_token(token.trim_start_matches(' '))),
            "the token must be Base64 without padding",
        ),
        None => ensure(is_extension(pair, |byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte)), BAD_EXTENSION),
    })
}

/// Whether `text` is a bearer token (RFC 6750, 2.1). Only its end may be padded, and not after an empty JWT signature.
fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/".contains(&byte);
    text.trim_end_matches('=').bytes().all(is_allowed) && !text.contains(".=")
}

fn is_extension(pair: &str, is_allowed_in_value: fn(u8) -> bool) -> bool {
    let (name, value) = pair.split_once('=').unwrap_or_default();
    let has_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic());
    has_name && !value.is_empty() && value.bytes().all(is_allowed_in_value)
}

fn ensure(holds: bool, rule: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(rule) }
}
