//! CreateDelegationToken (38), versions 1–3; RenewDelegationToken (39) and ExpireDelegationToken (40), versions 1–2;
//! DescribeDelegationToken (41), versions 1–3.
//!
//! Behaviour
//! - The caller must be authenticated, and not by a token, else DELEGATION_TOKEN_REQUEST_NOT_ALLOWED.
//! - Changes are decided by the controller. A new token works on this node before the response.
//! - A controller's listener advertises DescribeDelegationToken and returns UNKNOWN_SERVER_ERROR, as Kafka's does.
//! Versions
//! - 3: tokens for other owners (KIP-373).

use super::{Forwarding, RequestContext, text, typed_api};
use crate::dispatch::peek;
use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::KafkaError;
use ottla_config::SecurityProtocol;
use ottla_metadata::acl::{Operation, Principal, Resource};
use ottla_metadata::requests::{ChangeToken, CreateToken, Hmac, Request, Response, TokenChange};
use ottla_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use ottla_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use ottla_record::generated::metadata::DelegationTokenRecord;
use std::collections::BTreeSet;

typed_api!(CREATE: "CreateDelegationToken", 1..=3, CreateDelegationTokenRequest, create, FORWARD_CREATE; CreateTokens User);
typed_api!(RENEW: "RenewDelegationToken", 1..=2, RenewDelegationTokenRequest, renew, FORWARD_RENEW; everybody);
typed_api!(EXPIRE: "ExpireDelegationToken", 1..=2, ExpireDelegationTokenRequest, expire, FORWARD_EXPIRE; everybody);
typed_api!(DESCRIBE: "DescribeDelegationToken", 1..=3, DescribeDelegationTokenRequest, describe; Describe DelegationToken, DescribeTokens User);

/// The requests have no timeout of their own.
const TIMEOUT_MS: i32 = 60_000;

// A request that fails the broker's checks is not forwarded: the handler rejects it.
const FORWARD_CREATE: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, body| check_creation(context, &peek(context, body)?).is_ok().then_some(TIMEOUT_MS),
    reject: |context, _, it| context.reply(&CreateDelegationTokenResponse::default().with_error_code(it.error.code())),
};
const FORWARD_RENEW: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, _| requester(context).is_ok().then_some(TIMEOUT_MS),
    reject: |context, _, it| context.reply(&RenewDelegationTokenResponse::default().with_error_code(it.error.code())),
};
const FORWARD_EXPIRE: Forwarding = Forwarding::PerRequest {
    timeout_ms: |context, _| requester(context).is_ok().then_some(TIMEOUT_MS),
    reject: |context, _, it| context.reply(&ExpireDelegationTokenResponse::default().with_error_code(it.error.code())),
};

/// Returns the caller, if it may deal with tokens.
pub(crate) fn requester(context: &RequestContext) -> Result<&Principal, KafkaError> {
    let caller = context.caller().filter(|caller| {
        let is_known = match context.connection.guard.protocol {
            // The forwarding broker has checked this.
            _ if context.forwarded.is_some() => true,
            SecurityProtocol::Plaintext => false,
            SecurityProtocol::Ssl => !caller.principal.is_anonymous(),
            SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
        };
        is_known && !caller.has_delegation_token
    });
    caller.map(|caller| &caller.principal).ok_or(KafkaError::DelegationTokenRequestNotAllowed)
}

fn parts(principal: &Principal) -> (StrBytes, StrBytes) {
    (text(principal.kind()), text(principal.name()))
}

/// Returns a token's requester, owner and renewers.
fn parties(context: &RequestContext, request: &CreateDelegationTokenRequest) -> (Principal, Principal, Vec<Principal>) {
    let caller = context.caller().map_or_else(Principal::anonymous, |caller| caller.principal.clone());
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => caller.clone(),
        Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or_default(), name),
    };
    let renewers = request.renewers.iter().map(|it| Principal::new(&it.principal_type, &it.principal_name));
    (caller, owner, renewers.collect())
}

/// Makes a broker's checks before it asks the controller for a token.
pub(crate) fn check_creation(
    context: &RequestContext,
    request: &CreateDelegationTokenRequest,
) -> Result<(), KafkaError> {
    let (caller, owner, renewers) = parties(context, request);
    requester(context)?;
    if owner != caller {
        context.authorize(Operation::CreateTokens, Resource::User(owner.as_str()))?;
    }
    if renewers.iter().all(Principal::is_user) { Ok(()) } else { Err(KafkaError::InvalidPrincipalType) }
}

async fn create(context: RequestContext, request: CreateDelegationTokenRequest) -> CreateDelegationTokenResponse {
    let (caller, owner, renewers) = parties(&context, &request);
    let mut response = CreateDelegationTokenResponse::default();
    (response.principal_type, response.principal_name) = parts(&owner);
    if context.version() >= 3 {
        (response.token_requester_principal_type, response.token_requester_principal_name) = parts(&caller);
    }
    if let Err(error) = check_creation(&context, &request) {
        let none = if context.connection.is_controller && error == KafkaError::InvalidPrincipalType { 0 } else { -1 };
        let response = response.with_error_code(error.code()).with_issue_timestamp_ms(none);
        return response.with_expiry_timestamp_ms(none).with_max_timestamp_ms(none);
    }
    let renewers = renewers.iter().map(Principal::to_string).collect();
    let asked = CreateToken {
        owner: owner.to_string(),
        requester: caller.to_string(),
        renewers,
        lifetime_ms_max: request.max_lifetime_ms,
    };
    match context.decide(Request::CreateToken(asked), TIMEOUT_MS).await {
        Ok(Response::TokenCreated { id, hmac, issue_ms, expiry_ms, max_ms }) => {
            let response = response.with_token_id(text(id)).with_hmac(hmac.0);
            response.with_issue_timestamp_ms(issue_ms).with_expiry_timestamp_ms(expiry_ms).with_max_timestamp_ms(max_ms)
        }
        other => {
            response.with_error_code(other.err().map_or(KafkaError::UnknownServerError, |error| error.error).code())
        }
    }
}

/// Renews or expires a token. Returns the error code and the expiry time.
async fn change(context: &RequestContext, change: TokenChange, hmac: Bytes, period_ms: i64) -> (i16, i64) {
    let principal = match requester(context) {
        Ok(principal) => principal.to_string(),
        Err(error) => return (error.code(), -1),
    };
    let asked = Request::ChangeToken(ChangeToken { change, principal, hmac: Hmac(hmac), period_ms });
    match context.decide(asked, TIMEOUT_MS).await {
        Ok(Response::TokenChanged { expiry_ms }) => (0, expiry_ms),
        other => (other.err().map_or(KafkaError::UnknownServerError, |error| error.error).code(), 0),
    }
}

async fn renew(context: RequestContext, request: RenewDelegationTokenRequest) -> RenewDelegationTokenResponse {
    let (code, expiry_ms) = change(&context, TokenChange::Renew, request.hmac, request.renew_period_ms).await;
    RenewDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(expiry_ms)
}

async fn expire(context: RequestContext, request: ExpireDelegationTokenRequest) -> ExpireDelegationTokenResponse {
    let (code, expiry_ms) = change(&context, TokenChange::Expire, request.hmac, request.expiry_time_period_ms).await;
    ExpireDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(expiry_ms)
}

async fn describe(context: RequestContext, request: DescribeDelegationTokenRequest) -> DescribeDelegationTokenResponse {
    let response = DescribeDelegationTokenResponse::default();
    let node = context.node();
    let caller = match requester(&context) {
        _ if context.connection.is_controller => {
            return response.with_error_code(KafkaError::UnknownServerError.code());
        }
        Ok(_) if !node.security.accounts.has_tokens() => {
            return response.with_error_code(KafkaError::DelegationTokenAuthDisabled.code());
        }
        Ok(caller) => caller.as_str(),
        Err(error) => return response.with_error_code(error.code()),
    };
    let owners: Option<BTreeSet<String>> = request
        .owners
        .map(|all| all.iter().map(|it| Principal::new(&it.principal_type, &it.principal_name).to_string()).collect());
    let is_shown = |token: &DelegationTokenRecord| {
        let concerned = || [&token.owner, &token.requester].into_iter().chain(&token.renewers);
        owners.as_ref().is_none_or(|owners| concerned().any(|one| owners.contains(one)))
            && (concerned().any(|one| one == caller)
                || context.may(Operation::Describe, Resource::DelegationToken(&token.token_id))
                || context.may(Operation::DescribeTokens, Resource::User(&token.owner)))
    };
    let image = node.metadata.image();
    response.with_tokens(
        image.delegation_tokens().filter(|token| is_shown(token)).map(|token| described(&context, token)).collect(),
    )
}

fn described(context: &RequestContext, token: &DelegationTokenRecord) -> DescribedDelegationToken {
    let parts =
        |principal: &str| principal.split_once(':').map(|(kind, name)| (text(kind), text(name))).unwrap_or_default();
    let renewer =
        |(kind, name)| DescribedDelegationTokenRenewer::default().with_principal_type(kind).with_principal_name(name);
    let mut out = DescribedDelegationToken::default()
        .with_token_id(text(&*token.token_id))
        .with_hmac(context.node().security.accounts.hmac(&token.token_id).into())
        .with_issue_timestamp(token.issue_timestamp)
        .with_expiry_timestamp(token.expiration_timestamp)
        .with_max_timestamp(token.max_timestamp)
        .with_renewers(token.renewers.iter().map(|one| renewer(parts(one))).collect());
    (out.principal_type, out.principal_name) = parts(&token.owner);
    if context.version() >= 3 {
        (out.token_requester_principal_type, out.token_requester_principal_name) = parts(&token.requester);
    }
    out
}
