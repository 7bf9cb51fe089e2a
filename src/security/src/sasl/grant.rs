//! Configures the client credentials grant (RFC 6749, 4.4) or a token file, for a broker or a schema registry.

use super::oauthbearer::encoded;
use super::provider::{Form, Url};
use super::tokens::Tokens;
use crate::jaas::Module;
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The names of the properties that describe a grant.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    pub url: &'static str,
    pub client_id: &'static str,
    pub client_secret: &'static str,
    pub scope: &'static str,
}

impl Grant {
    pub const KAFKA: Grant = Grant {
        url: "sasl.oauthbearer.token.endpoint.url",
        client_id: "sasl.oauthbearer.client.credentials.client.id",
        client_secret: "sasl.oauthbearer.client.credentials.client.secret",
        scope: "sasl.oauthbearer.scope",
    };

    /// Creates the token source. The options of `module` replace missing properties, and configure TLS.
    pub fn tokens(self, keys: &Keys, module: &Module) -> Result<Tokens> {
        let url = Url::of(keys, self.url, module)?;
        let is_encoded = keys.flag("sasl.oauthbearer.header.urlencode")?;
        let part = |key, option| {
            keys.get(key).or(module.get(option)).map(|text| if is_encoded { encoded(text) } else { text.to_owned() })
        };
        let basic = match (part(self.client_id, "clientId"), part(self.client_secret, "clientSecret"), &url) {
            (Some(id), Some(secret), _) => STANDARD.encode(format!("{id}:{secret}")),
            (.., Url::File(_)) => String::new(),
            _ => {
                let why = "tokens are fetched with an id and a secret; assertions are not supported";
                return Err(keys.invalid(self.client_id, why));
            }
        };
        let scope = part(self.scope, "scope").map(|scope| format!("&scope={}", scope.trim()));
        let fields = format!("grant_type=client_credentials{}", scope.unwrap_or_default());
        Ok(Tokens::new(url, Form { authorization: format!("Basic {basic}"), fields }))
    }
}
