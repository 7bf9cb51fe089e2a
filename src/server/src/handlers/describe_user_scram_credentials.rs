//! DescribeUserScramCredentials (key 50), version 0.
//!
//! Behaviour
//! - The response has each user's mechanisms and iteration counts, never salts or keys. A request without names
//!   describes all users. The data comes from this node's metadata image, so a client sees the changes that it has made
//!   through this node.
//! - A user without credentials: RESOURCE_NOT_FOUND; one that is named twice: DUPLICATE_RESOURCE.
//! - Without an error the text is empty, not null.
//! - A controller's listener advertises it and returns UNKNOWN_SERVER_ERROR, as Kafka's does.

use super::encoded_list::EncodedList;
use super::{RequestContext, text, typed_api};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::MetadataImage;
use ottla_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use ottla_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use std::collections::HashMap;

typed_api!(#[frequent] "DescribeUserScramCredentials", 0..=0, DescribeUserScramCredentialsRequest, handle; Describe Cluster else describe_user_scram_credentials);

async fn handle(context: RequestContext, request: DescribeUserScramCredentialsRequest) -> EncodedList {
    if context.connection.is_controller {
        let error = ApiError::bare(KafkaError::UnknownServerError);
        let mut head = super::rejections::describe_user_scram_credentials(&context, request, error);
        let results = std::mem::take(&mut head.results);
        let mut response = EncodedList::new(&context, &head);
        results.iter().for_each(|result| response.add(result));
        return response;
    }
    let image = context.node().metadata.image();
    let mut response = EncodedList::new(&context, &DescribeUserScramCredentialsResponse::default());
    for (user, is_repeated) in ottla_java::hash_order_by_name(users(&image, &request)) {
        response.add(&result(&image, user, is_repeated));
    }
    response
}

/// Returns the distinct users to describe, and whether the request repeats each.
fn users<'a>(image: &'a MetadataImage, request: &'a DescribeUserScramCredentialsRequest) -> Vec<(&'a str, bool)> {
    let named = request.users.as_deref().unwrap_or_default();
    let mut users = Vec::with_capacity(named.len());
    if named.is_empty() {
        users.extend(image.scram_credentials().map(|credential| (credential.name.as_str(), false)));
        users.sort();
        users.dedup();
    }
    let mut positions = HashMap::with_capacity(named.len());
    for user in named.iter().map(|user| user.name.as_str()) {
        let position = *positions.entry(user).or_insert(users.len());
        match users.get_mut(position) {
            Some((_, is_repeated)) => *is_repeated = true,
            None => users.push((user, false)),
        }
    }
    users
}

fn result(image: &MetadataImage, user: &str, is_repeated: bool) -> DescribeUserScramCredentialsResult {
    let out = DescribeUserScramCredentialsResult::default().with_user(text(user));
    let (error, why) = match image.scram_credentials_of(user) {
        _ if is_repeated => (
            KafkaError::DuplicateResource,
            "Cannot describe SCRAM credentials for the same user twice in a single request",
        ),
        [None, None] => (KafkaError::ResourceNotFound, "Attempt to describe a user credential that does not exist"),
        known => {
            let known = known.into_iter().flatten();
            let infos =
                known.map(|it| CredentialInfo::default().with_mechanism(it.mechanism).with_iterations(it.iterations));
            return out.with_credential_infos(infos.collect());
        }
    };
    out.with_error_code(error.code()).with_error_message(Some(text(format!("{why}: {user}"))))
}
