//! AlterUserScramCredentials (key 51), version 0.
//!
//! Behaviour
//! - Each user stands or falls alone, decided by the controller; in the image of this node before the answer.
//! - Salted passwords and keys are in no log line.

use super::{text, typed_api};
use crate::server::context::{Forwarding, RequestContext};
use ottla_base::errors::{ApiError, KafkaError};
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
    let mut response = AlterUserScramCredentialsResponse::default();
    if request.deletions.is_empty() && request.upsertions.is_empty() {
        return response;
    }
    let asked = AlterUserScramCredentials {
        deletions: request
            .deletions
            .into_iter()
            .map(|deletion| (deletion.name.to_string(), deletion.mechanism))
            .collect(),
        upsertions: request
            .upsertions
            .into_iter()
            .map(|upsertion| ScramUpsertion {
                user: upsertion.name.to_string(),
                mechanism: upsertion.mechanism,
                iterations: upsertion.iterations,
                salt: upsertion.salt,
                salted_password: upsertion.salted_password,
                keys: None,
            })
            .collect(),
    };
    let users: BTreeSet<String> = {
        let deleted = asked.deletions.iter().map(|(user, _)| user);
        deleted.chain(asked.upsertions.iter().map(|upsertion| &upsertion.user)).cloned().collect()
    };
    let all = |error: ApiError| users.iter().map(|user| (user.clone(), error.clone())).collect();
    let asked = Request::AlterUserScramCredentials(asked);
    let results = match context.node().controller.request_and_apply(asked, TIMEOUT_MS).await {
        Ok(Response::AlterUserScramCredentials(results)) => results,
        Ok(_) => all(ApiError::bare(KafkaError::UnknownServerError)),
        Err(error) => all(error),
    };
    response.results = results
        .into_iter()
        .map(|(user, error)| {
            let mut result = AlterUserScramCredentialsResult::default();
            result.user = text(user);
            result.error_code = error.error.code();
            result.error_message = error.message.map(text);
            result
        })
        .collect();
    response
}
