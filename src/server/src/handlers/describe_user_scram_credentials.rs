//! DescribeUserScramCredentials (key 50), version 0.
//!
//! Behaviour
//! - The response has each user's mechanisms and iteration counts, never salts or keys. A request without names
//!   describes all users. The data comes from this node's metadata image, so a client sees the changes that it has made
//!   through this node.
//! - A user without credentials: RESOURCE_NOT_FOUND; one that is named twice: DUPLICATE_RESOURCE.
//! - Without an error the text is empty, not null.
//! - A controller's listener advertises it and returns UNKNOWN_SERVER_ERROR, as Kafka's does.

use super::{RequestContext, text, typed_api};
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::scram::{Described, describe};
use ottla_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use ottla_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};

typed_api!("DescribeUserScramCredentials", 0..=0, DescribeUserScramCredentialsRequest, handle; Describe Cluster else describe_user_scram_credentials);

async fn handle(
    context: RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if context.connection.is_controller {
        let error = ApiError::bare(KafkaError::UnknownServerError);
        return super::rejections::describe_user_scram_credentials(&context, request, error);
    }
    let users = request.users.unwrap_or_default();
    let users: Vec<&str> = users.iter().map(|user| user.name.as_str()).collect();
    let image = context.node().metadata.image();
    DescribeUserScramCredentialsResponse::default()
        .with_results(describe(&image, &users).into_iter().map(|(user, of)| result(text(user), of)).collect())
}

fn result(user: StrBytes, described: Described) -> DescribeUserScramCredentialsResult {
    let mut out = DescribeUserScramCredentialsResult::default().with_user(user);
    match described {
        Ok(known) => {
            let credential_infos = known.into_iter().map(|(mechanism, iterations)| {
                CredentialInfo::default().with_mechanism(mechanism).with_iterations(iterations)
            });
            out.credential_infos = credential_infos.collect();
        }
        Err(error) => {
            out.error_code = error.error.code();
            out.error_message = error.message.map(text);
        }
    }
    out
}
