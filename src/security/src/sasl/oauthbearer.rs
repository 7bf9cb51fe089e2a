//! The message of OAUTHBEARER (RFC 7628), and where a client gets its token.

use super::provider::{Form, Url};
use super::strimzi;
use super::tokens::Tokens;
use crate::jaas::Module;
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Map, Value, json};

const SEPARATOR: char = '\x01';

/// The user that the client wants to be, which may be empty, and its token. Extensions are passed over.
pub fn read_first(message: &str) -> Option<(&str, &str)> {
    let (wanted_user, pairs) = message.strip_prefix("n,")?.split_once(",\x01")?;
    let wanted_user = if wanted_user.is_empty() { "" } else { wanted_user.strip_prefix("a=")? };
    let auth = pairs.strip_suffix("\x01\x01")?.split(SEPARATOR).find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = auth.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some((wanted_user, token.trim_start()))
}

/// Makes or fetches a client's tokens.
pub struct Source {
    kind: Kind,
    /// As they stand in the message.
    extensions: String,
}

enum Kind {
    /// Kafka's tokens for tests, with these claims and for so many seconds.
    Unsecured(Map<String, Value>, f64),
    Provider(Tokens),
}

impl Source {
    pub fn new(keys: &Keys, module: &Module) -> Result<Source> {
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
    pub fn is_ready(&self, wall_ms: i64) -> bool {
        match &self.kind {
            Kind::Unsecured(..) => true,
            Kind::Provider(tokens) => tokens.is_ready(wall_ms),
        }
    }

    /// The client's message.
    pub fn first(&self, wall_ms: i64) -> std::result::Result<String, String> {
        let token = match &self.kind {
            Kind::Unsecured(claims, lifetime_s) => {
                let (mut claims, now_s) = (claims.clone(), wall_ms as f64 / 1000.0);
                // The server's clock may be behind by a moment.
                claims.extend([("iat".into(), json!(now_s.floor() - 1.0)), ("exp".into(), json!(now_s + lifetime_s))]);
                format!(
                    "{}.{}.",
                    URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#),
                    URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string())
                )
            }
            Kind::Provider(tokens) => tokens.current(wall_ms)?,
        };
        Ok(format!("n,,{SEPARATOR}auth=Bearer {token}{}{SEPARATOR}{SEPARATOR}", self.extensions))
    }
}

fn unsecured(keys: &Keys, module: &Module) -> Result<Kind> {
    let refuse = |why: &str| {
        ottla_base::config::ConfigError(format!("The JAAS options of {}: {why}", keys.own_name("sasl.jaas.config")))
    };
    let number = |text: &str| text.parse::<f64>().map_err(|_| refuse("a number is none"));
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
                // Its first letter stands between its entries.
                ("List", Some(separator)) => letters.as_str().split(separator).collect(),
                _ => json!(text),
            },
        );
    }
    if claims.is_empty() {
        return Err(refuse(
            "a token needs unsecuredLoginStringClaim_sub, or OAuthBearerLoginCallbackHandler as sasl.login.callback.handler.class",
        ));
    }
    Ok(Kind::Unsecured(claims, number(module.get("unsecuredLoginLifetimeSeconds").unwrap_or("3600"))?))
}

/// The grant of client credentials (RFC 6749, 4.4), or a file with a token.
fn provider(keys: &Keys, module: &Module) -> Result<Kind> {
    const ID: &str = "sasl.oauthbearer.client.credentials.client.id";
    keys.class(
        "sasl.oauthbearer.jwt.retriever.class",
        &["DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever"],
    )?;
    let url = Url::of(keys, "sasl.oauthbearer.token.endpoint.url", module)?;
    let is_encoded = keys.flag("sasl.oauthbearer.header.urlencode")?;
    let part = |key, option| {
        keys.get(key).or(module.get(option)).map(|text| if is_encoded { encoded(text) } else { text.to_owned() })
    };
    let basic = match (
        part(ID, "clientId"),
        part("sasl.oauthbearer.client.credentials.client.secret", "clientSecret"),
        &url,
    ) {
        (Some(id), Some(secret), _) => STANDARD.encode(format!("{id}:{secret}")),
        (.., Url::File(_)) => String::new(),
        _ => return Err(keys.invalid(ID, "tokens are fetched with an id and a secret; assertions are not supported")),
    };
    let scope = part("sasl.oauthbearer.scope", "scope").map(|scope| format!("&scope={}", scope.trim()));
    let fields = format!("grant_type=client_credentials{}", scope.unwrap_or_default());
    Ok(Kind::Provider(Tokens::new(url, Form { authorization: format!("Basic {basic}"), fields })))
}

/// As in a form.
pub fn encoded(text: &str) -> String {
    let byte = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._*".contains(&byte) {
            char::from(byte).into()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(byte).collect()
}
