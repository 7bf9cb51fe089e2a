//! The message of OAUTHBEARER (RFC 7628), and where a client gets its token.

use super::grant::Grant;
use super::strimzi;
use super::tokens::Tokens;
use crate::jaas::Module;
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

const SEPARATOR: char = '\x01';
/// The client's reply to a rejection of its token. The server then reports the reason.
pub(crate) const ACKNOWLEDGEMENT: &str = "\x01";

/// Builds the client's first message. Each of the `extensions` begins with the separator.
pub(super) fn first(token: &str, extensions: &str) -> String {
    format!("n,,{SEPARATOR}auth=Bearer {token}{extensions}{SEPARATOR}{SEPARATOR}")
}

/// Parses the client's first message into the authorization id, which may be empty, and the token. Extensions are
/// ignored.
pub(crate) fn read_first(message: &str) -> Option<(&str, &str)> {
    let (authorization_id, pairs) = message.strip_prefix("n,")?.split_once(",\x01")?;
    let authorization_id = if authorization_id.is_empty() { "" } else { authorization_id.strip_prefix("a=")? };
    let auth = pairs.strip_suffix("\x01\x01")?.split(SEPARATOR).find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = auth.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some((authorization_id, token.trim_start()))
}

/// Makes or fetches a client's tokens.
pub(super) struct Source {
    kind: Kind,
    /// The SASL extensions, encoded for the message.
    extensions: String,
}

enum Kind {
    /// Kafka's unsecured test tokens, with their claims and their lifetime in seconds.
    Unsecured(Map<String, Value>, f64),
    Provider(Tokens),
}

impl Source {
    pub(super) fn new(keys: &Keys, module: &Module) -> Result<Source> {
        if keys.get("sasl.login.callback.handler.class") == Some(strimzi::login::CLASS) {
            let (tokens, extensions) = strimzi::login::source(keys, module)?;
            let extensions = extensions.iter().map(|(name, value)| format!("{SEPARATOR}{name}={value}")).collect();
            return Ok(Source { kind: Kind::Provider(tokens), extensions });
        }
        let handlers = ["OAuthBearerUnsecuredLoginCallbackHandler", "OAuthBearerLoginCallbackHandler"];
        let (kind, prefix) = match keys.handler("sasl.login.callback.handler.class", &handlers)? {
            Some("OAuthBearerLoginCallbackHandler") => (provider(keys, module)?, "extension_"),
            _ => (unsecured(keys, module)?, "unsecuredLoginExtension_"),
        };
        let extension =
            |(name, value): (&String, &String)| Some(format!("{SEPARATOR}{}={value}", name.strip_prefix(prefix)?));
        Ok(Source { kind, extensions: module.options.iter().filter_map(extension).collect() })
    }

    /// Whether there is a token, or a reason why there is none.
    pub(super) fn is_ready(&self, wall_ms: i64) -> bool {
        match &self.kind {
            Kind::Unsecured(..) => true,
            Kind::Provider(tokens) => tokens.is_ready(wall_ms),
        }
    }

    /// Builds the client's first message.
    pub(super) fn first(&self, wall_ms: i64) -> std::result::Result<String, String> {
        let token = match &self.kind {
            Kind::Unsecured(claims, lifetime_s) => {
                let (mut claims, now_s) = (claims.clone(), wall_ms as f64 / 1000.0);
                // Backdate `iat`, because the server's clock may lag slightly.
                claims.extend([("iat".into(), json!(now_s.floor() - 1.0)), ("exp".into(), json!(now_s + lifetime_s))]);
                format!(
                    "{}.{}.",
                    URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#),
                    URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string())
                )
            }
            Kind::Provider(tokens) => tokens.current(wall_ms)?,
        };
        Ok(first(&token, &self.extensions))
    }
}

fn unsecured(keys: &Keys, module: &Module) -> Result<Kind> {
    let reject = |why: &str| {
        ottla_config::ConfigError(format!("The JAAS options of {}: {why}", keys.own_name("sasl.jaas.config")))
    };
    let number = |text: &str| text.parse::<f64>().map_err(|_| reject("a numeric option is not a number"));
    let mut claims = Map::new();
    for (option, text) in &module.options {
        let Some((kind, name)) = option.strip_prefix("unsecuredLogin").and_then(|rest| rest.split_once("Claim_"))
        else {
            continue;
        };
        let mut letters = text.chars();
        claims.insert(
            name.to_owned(),
            match (kind, letters.next()) {
                ("Number", _) => json!(number(text)?),
                // The first character is the list's separator.
                ("List", Some(separator)) => letters.as_str().split(separator).collect(),
                _ => json!(text),
            },
        );
    }
    if claims.is_empty() {
        return Err(reject(
            "a token needs unsecuredLoginStringClaim_sub, or OAuthBearerLoginCallbackHandler as sasl.login.callback.handler.class",
        ));
    }
    Ok(Kind::Unsecured(claims, number(module.get("unsecuredLoginLifetimeSeconds").unwrap_or("3600"))?))
}

fn provider(keys: &Keys, module: &Module) -> Result<Kind> {
    keys.class(
        "sasl.oauthbearer.jwt.retriever.class",
        &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"],
    )?;
    Grant::KAFKA.tokens(keys, module).map(Kind::Provider)
}

/// Percent-encodes a form value.
pub(super) fn encoded(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'*');
    utf8_percent_encode(text, ESCAPED).to_string()
}
