//! AlterUserScramCredentials (key 51), version 0.
//!
//! Behaviour
//! - The controller accepts or rejects each user separately. This node applies the change before it responds.
//! - Salted passwords and keys are in no log line.

use super::{Forwarding, RequestContext, failure_of, text, typed_api};
use ottla_metadata::requests::{AlterUserScramCredentials, Request, Response, ScramUpsertion};
use ottla_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use ottla_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use std::collections::BTreeSet;

typed_api!("AlterUserScramCredentials", 0..=0, AlterUserScramCredentialsRequest, handle, Forwarding::Within(TIMEOUT_MS); Alter Cluster else alter_user_scram_credentials);

/// The request has no timeout of its own.
const TIMEOUT_MS: i32 = 60_000;

async fn handle(
    context: RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let response = AlterUserScramCredentialsResponse::default();
    if request.deletions.is_empty() && request.upsertions.is_empty() {
        return response;
    }
    let deletions = request.deletions.into_iter().map(|deletion| (deletion.name.to_string(), deletion.mechanism));
    let upsertions = request.upsertions.into_iter().map(|upsertion| ScramUpsertion {
        user: upsertion.name.to_string(),
        mechanism: upsertion.mechanism,
        iterations: upsertion.iterations,
        // The metadata keeps the salt, and a slice would keep the request with its salted passwords.
        salt: bytes::Bytes::copy_from_slice(&upsertion.salt),
        salted_password: upsertion.salted_password,
        keys: None,
    });
    let asked = AlterUserScramCredentials { deletions: deletions.collect(), upsertions: upsertions.collect() };
    let users: BTreeSet<String> = {
        let deleted = asked.deletions.iter().map(|(user, _)| user);
        deleted.chain(asked.upsertions.iter().map(|upsertion| &upsertion.user)).cloned().collect()
    };
    let asked = Request::AlterUserScramCredentials(asked);
    let results = match context.decide(asked, TIMEOUT_MS).await {
        Ok(Response::AlterUserScramCredentials(results)) => results,
        other => users.into_iter().zip(std::iter::repeat(failure_of(other))).collect(),
    };
    let results = results.into_iter().map(|(user, error)| {
        AlterUserScramCredentialsResult::default()
            .with_user(text(user))
            .with_error_code(error.error.code())
            .with_error_message(error.message.map(text))
    });
    response.with_results(results.collect())
}
