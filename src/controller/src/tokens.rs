//! Creates, renews and expires delegation tokens, and removes expired ones (`DelegationTokenControlManager`).
//!
//! The log does not store a token's HMAC: each node computes it from the id and `delegation.token.secret.key`.

use super::decision::{Context, ControllerConfig, Decision};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::scram::{ScramMechanism, TokenKey};
use ottla_config::keys;
use ottla_metadata::requests::{ChangeToken, CreateToken, Hmac, Response, TokenChange};
use ottla_metadata::{MetadataImage, VersionedRecord};
use ottla_record::generated::metadata::{DelegationTokenRecord, MetadataRecord, RemoveDelegationTokenRecord};
use std::collections::BTreeMap;

/// The maximum number of tokens in a cluster. Any authenticated client can create them.
const TOKENS_MAX: usize = 100_000;
/// The limit on the total size of one token's renewers.
const RENEWER_BYTES_MAX: usize = 4096;
/// The maximum number of expired tokens that one decision removes.
const EXPIRED_PER_SWEEP_MAX: usize = 1000;

/// The active controller's in-memory index of tokens.
#[derive(Clone, Debug, Default)]
pub(super) struct Tokens {
    /// Token ids, keyed by a hash of the HMAC so that lookup timing reveals nothing about the HMACs.
    ids: BTreeMap<Vec<u8>, String>,
    next_sweep_ms: u64,
}

fn secret_key(config: &ControllerConfig) -> &str {
    config.configs.broker.of(keys::DELEGATION_TOKEN_SECRET_KEY)
}

fn hash_of_id(config: &ControllerConfig, id: &str) -> Vec<u8> {
    ScramMechanism::Sha256.hash(&TokenKey::new(secret_key(config)).hmac(id))
}

fn check_enabled(ctx: &Context<'_>) -> Result<(), ApiError> {
    if secret_key(ctx.config).is_empty() {
        return Err(ApiError::bare(KafkaError::DelegationTokenAuthDisabled));
    }
    if !ctx.version.is_delegation_token_supported() {
        return Err(ApiError::bare(KafkaError::UnsupportedVersion));
    }
    Ok(())
}

pub fn is_expired(token: &DelegationTokenRecord, wall_ms: i64) -> bool {
    token.max_timestamp.min(token.expiration_timestamp) < wall_ms
}

fn stored(token: DelegationTokenRecord) -> Vec<VersionedRecord> {
    vec![VersionedRecord::new(MetadataRecord::DelegationToken(token), 0)]
}

fn removed(token: &DelegationTokenRecord) -> VersionedRecord {
    let record = RemoveDelegationTokenRecord { token_id: token.token_id.clone() };
    VersionedRecord::new(MetadataRecord::RemoveDelegationToken(record), 0)
}

/// Returns the end of the requested period, capped at the configured one. A request of 0 or less selects the configured
/// period.
fn end(now: Now, requested_ms: i64, configured_ms: i64) -> i64 {
    now.wall_ms.saturating_add(if requested_ms > 0 { requested_ms.min(configured_ms) } else { configured_ms })
}

pub(super) fn create(ctx: &Context<'_>, request: &CreateToken, now: Now, rng: &mut Rng) -> Result<Decision, ApiError> {
    check_enabled(ctx)?;
    let renewer_bytes: usize = request.renewers.iter().map(String::len).sum();
    if ctx.image.delegation_token_count() >= TOKENS_MAX || renewer_bytes > RENEWER_BYTES_MAX {
        return Err(ApiError::bare(KafkaError::PolicyViolation));
    }
    let values = &ctx.config.configs.broker;
    let max_ms = end(now, request.lifetime_ms_max, values.of(keys::DELEGATION_TOKEN_MAX_LIFETIME_MS));
    let expiry_ms = max_ms.min(end(now, 0, values.of(keys::DELEGATION_TOKEN_EXPIRY_TIME_MS)));
    let id = uuid_to_text(random_uuid(rng));
    let token = DelegationTokenRecord {
        owner: request.owner.clone(),
        requester: request.requester.clone(),
        renewers: request.renewers.clone(),
        issue_timestamp: now.wall_ms,
        max_timestamp: max_ms,
        expiration_timestamp: expiry_ms,
        token_id: id.clone(),
    };
    let hmac = Hmac(TokenKey::new(secret_key(ctx.config)).hmac(&id).into());
    Ok(Decision::atomic(stored(token), Response::TokenCreated { id, hmac, issue_ms: now.wall_ms, expiry_ms, max_ms }))
}

impl Tokens {
    pub(crate) fn of(config: &ControllerConfig, image: &MetadataImage) -> Tokens {
        let entry = |id: &String| (hash_of_id(config, id), id.clone());
        Tokens { ids: image.delegation_tokens().map(|token| entry(&token.token_id)).collect(), next_sweep_ms: 0 }
    }

    pub(crate) fn replayed(&mut self, config: &ControllerConfig, record: &MetadataRecord) {
        match record {
            MetadataRecord::DelegationToken(r) => {
                drop(self.ids.insert(hash_of_id(config, &r.token_id), r.token_id.clone()))
            }
            MetadataRecord::RemoveDelegationToken(r) => drop(self.ids.remove(&hash_of_id(config, &r.token_id))),
            _ => {}
        }
    }

    pub(crate) fn change(&self, ctx: &Context<'_>, request: &ChangeToken, now: Now) -> Result<Decision, ApiError> {
        check_enabled(ctx)?;
        let token =
            self.ids.get(&ScramMechanism::Sha256.hash(&request.hmac.0)).and_then(|id| ctx.image.delegation_token(id));
        let token = token.ok_or(ApiError::bare(KafkaError::DelegationTokenNotFound))?;
        let is_authorized = token.owner == request.principal || token.renewers.contains(&request.principal);
        let end_ms = match (request.change, is_expired(token, now.wall_ms)) {
            (TokenChange::Renew, true) => return Err(ApiError::bare(KafkaError::DelegationTokenExpired)),
            _ if !is_authorized => return Err(ApiError::bare(KafkaError::DelegationTokenOwnerMismatch)),
            (TokenChange::Expire, _) if request.period_ms < 0 => {
                return Ok(Decision::atomic(vec![removed(token)], Response::TokenChanged { expiry_ms: now.wall_ms }));
            }
            (TokenChange::Expire, true) => return Err(ApiError::bare(KafkaError::DelegationTokenExpired)),
            (TokenChange::Expire, false) => now.wall_ms.saturating_add(request.period_ms),
            (TokenChange::Renew, false) => {
                end(now, request.period_ms, ctx.config.configs.broker.of(keys::DELEGATION_TOKEN_EXPIRY_TIME_MS))
            }
        };
        let expiry_ms = end_ms.min(token.max_timestamp);
        let token = DelegationTokenRecord { expiration_timestamp: expiry_ms, ..DelegationTokenRecord::clone(token) };
        Ok(Decision::atomic(stored(token), Response::TokenChanged { expiry_ms }))
    }

    /// When [`Tokens::sweep`] is due.
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        (!self.ids.is_empty()).then_some(self.next_sweep_ms)
    }

    /// Removes expired tokens, if the periodic check is due.
    pub(crate) fn sweep(&mut self, ctx: &Context<'_>, now: Now) -> Option<Decision> {
        self.next_deadline_ms().filter(|due| *due <= now.mono_ms)?;
        let expired = ctx.image.delegation_tokens().filter(|token| is_expired(token, now.wall_ms));
        let records: Vec<_> = expired.take(EXPIRED_PER_SWEEP_MAX).map(|token| removed(token)).collect();
        let interval_ms = ctx.config.configs.broker.of(keys::DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS);
        let pause_ms = if records.len() == EXPIRED_PER_SWEEP_MAX { 1 } else { interval_ms.unsigned_abs() };
        self.next_sweep_ms = now.mono_ms.saturating_add(pause_ms);
        (!records.is_empty()).then(|| Decision::of(records, Response::Done))
    }
}
