//! Manages delegation tokens (KIP-48). A principal is passed as a pair of type and name.

use crate::{Client, Error, Result, To, text};
use bytes::Bytes;
use ottla_protocol::messages::create_delegation_token_request::CreatableRenewers;
use ottla_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use ottla_protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct Token {
    pub id: String,
    pub hmac: Bytes,
    /// A principal such as `User:alice`.
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    /// The issue, expiry and maximum timestamps.
    pub times_ms: [i64; 3],
}

impl Client {
    pub async fn create_token(
        &self,
        owner: Option<(&str, &str)>,
        renewers: &[(&str, &str)],
        lifetime_ms_max: i64,
    ) -> Result<Token> {
        let renewer = |(kind, name): &(&str, &str)| {
            CreatableRenewers::default().with_principal_type(text(kind)).with_principal_name(text(name))
        };
        let mut request = CreateDelegationTokenRequest::default().with_renewers(renewers.iter().map(renewer).collect());
        if let Some((kind, name)) = owner {
            request = request.with_owner_principal_type(Some(text(kind))).with_owner_principal_name(Some(text(name)));
        }
        let it = self
            .broker_call("createDelegationToken", To::Any)?
            .send(&request.with_max_lifetime_ms(lifetime_ms_max))
            .await?;
        Error::check(it.error_code, None)?;
        Ok(Token {
            id: it.token_id.to_string(),
            owner: format!("{}:{}", it.principal_type, it.principal_name),
            requester: format!("{}:{}", it.token_requester_principal_type, it.token_requester_principal_name),
            renewers: renewers.iter().map(|(kind, name)| format!("{kind}:{name}")).collect(),
            times_ms: [it.issue_timestamp_ms, it.expiry_timestamp_ms, it.max_timestamp_ms],
            hmac: it.hmac,
        })
    }

    /// Renews the token and returns its new expiry timestamp.
    pub async fn renew_token(&self, hmac: Bytes, period_ms: i64) -> Result<i64> {
        let request = RenewDelegationTokenRequest::default().with_hmac(hmac).with_renew_period_ms(period_ms);
        let response = self.broker_call("renewDelegationToken", To::Any)?.send(&request).await?;
        Error::check(response.error_code, None).map(|()| response.expiry_timestamp_ms)
    }

    /// Makes the token expire after `period_ms`, and returns its new expiry timestamp.
    pub async fn expire_token(&self, hmac: Bytes, period_ms: i64) -> Result<i64> {
        let request = ExpireDelegationTokenRequest::default().with_hmac(hmac).with_expiry_time_period_ms(period_ms);
        let response = self.broker_call("expireDelegationToken", To::Any)?.send(&request).await?;
        Error::check(response.error_code, None).map(|()| response.expiry_timestamp_ms)
    }

    /// Returns the tokens of `owners`. An empty list matches no token, as with Kafka's tool.
    pub async fn describe_tokens(&self, owners: &[(&str, &str)]) -> Result<Vec<Token>> {
        let owner = |(kind, name): &(&str, &str)| {
            DescribeDelegationTokenOwner::default().with_principal_type(text(kind)).with_principal_name(text(name))
        };
        let request = DescribeDelegationTokenRequest::default().with_owners(Some(owners.iter().map(owner).collect()));
        let response = self.broker_call("describeDelegationToken", To::Any)?.send(&request).await?;
        Error::check(response.error_code, None)?;
        let tokens = response.tokens.into_iter().map(|it| Token {
            id: it.token_id.to_string(),
            owner: format!("{}:{}", it.principal_type, it.principal_name),
            requester: format!("{}:{}", it.token_requester_principal_type, it.token_requester_principal_name),
            renewers: it.renewers.iter().map(|it| format!("{}:{}", it.principal_type, it.principal_name)).collect(),
            times_ms: [it.issue_timestamp, it.expiry_timestamp, it.max_timestamp],
            hmac: it.hmac,
        });
        Ok(tokens.collect())
    }
}
