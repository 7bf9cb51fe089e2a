//! The SCRAM users and the delegation tokens of the metadata, as logins need them.

use arc_swap::ArcSwap;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_base::scram::{ScramMechanism, TokenKey};
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_controller::tokens::is_expired;
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::Principal;
use ottla_security::sasl::{self, Credential, Token};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many cached credentials may be kept beyond the number of existing tokens.
const STALE_MAX: usize = 1024;

pub struct Accounts {
    image: ArcSwap<MetadataImage>,
    /// `delegation.token.secret.key`.
    token_key: TokenKey,
    has_tokens: bool,
    /// The credentials of tokens that were used here. Each takes milliseconds to make.
    derived: Mutex<BTreeMap<(ScramMechanism, String), Credential>>,
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Accounts")
    }
}

impl Accounts {
    pub(super) fn new(config: &BrokerConfig) -> Accounts {
        let secret_key = config.values.of(keys::DELEGATION_TOKEN_SECRET_KEY);
        let (token_key, has_tokens) = (TokenKey::new(secret_key), !secret_key.is_empty());
        Accounts { image: ArcSwap::default(), token_key, has_tokens, derived: Mutex::default() }
    }

    pub(super) fn follow(&self, image: &Arc<MetadataImage>) {
        self.image.store(Arc::clone(image));
        let mut derived = self.derived.lock();
        if derived.len() > 2 * image.delegation_token_count() + STALE_MAX {
            derived.retain(|(_, id), _| image.delegation_token(id).is_some());
        }
    }

    /// Whether delegation tokens are enabled on this node.
    pub(crate) fn has_tokens(&self) -> bool {
        self.has_tokens
    }

    pub(crate) fn hmac(&self, token_id: &str) -> Vec<u8> {
        self.token_key.hmac(token_id)
    }

    pub fn at(&self, wall_ms: i64) -> impl sasl::Accounts {
        At(self, wall_ms)
    }
}

struct At<'a>(&'a Accounts, i64);

impl sasl::Accounts for At<'_> {
    fn user(&self, mechanism: ScramMechanism, name: &str) -> Option<Credential> {
        let image = self.0.image.load();
        let record = image.scram_credential(mechanism.type_id(), name)?;
        let [salt, stored_key, server_key] =
            [&record.salt, &record.stored_key, &record.server_key].map(|bytes| bytes.to_vec());
        Some(Credential { salt, iterations: record.iterations, stored_key, server_key })
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<Token> {
        let At(accounts, wall_ms) = self;
        let image = self.0.image.load();
        let record =
            image.delegation_token(id).filter(|record| accounts.has_tokens() && !is_expired(record, *wall_ms))?;
        // A token login yields a `User` principal, so the token's owner must be a `User` too.
        let owner = Principal::parse(&record.owner).filter(Principal::is_user)?.name().to_owned();
        let key = (mechanism, id.to_owned());
        let known = accounts.derived.lock().get(&key).cloned();
        let credential = known.unwrap_or_else(|| {
            let made = Credential::of_password(mechanism, &STANDARD.encode(accounts.hmac(id)));
            accounts.derived.lock().entry(key).or_insert(made).clone()
        });
        Some(Token { credential, owner, expiry_ms: record.expiration_timestamp })
    }
}
