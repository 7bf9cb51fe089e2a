//! Describes and alters SCRAM credentials (KIP-554). Mechanisms are given as protocol codes.

use super::check_all;
use crate::{Client, Error, Result, To, text};
use bytes::Bytes;
use ottla_base::errors::codes;
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_protocol::messages::describe_user_scram_credentials_request::UserName;
use ottla_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, DescribeUserScramCredentialsRequest,
};

#[derive(Clone, Copy, Debug)]
pub struct CredentialInfo {
    pub mechanism: i8,
    pub iterations: i32,
}

#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct NewCredential {
    pub mechanism: i8,
    pub iterations: i32,
    pub salt: Bytes,
    pub salted_password: Bytes,
}

impl Client {
    /// Describes the credentials of `users`, or of all users if it is empty. Users without credentials are omitted.
    pub async fn describe_credentials(&self, users: &[&str]) -> Result<Vec<(String, Result<Vec<CredentialInfo>>)>> {
        let names = users.iter().map(|user| UserName::default().with_name(text(user)));
        let request = DescribeUserScramCredentialsRequest::default().with_users(Some(names.collect()));
        let response = self.broker_call("describeUserScramCredentials", To::Any)?.send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let found = response.results.iter().filter(|it| it.error_code != codes::RESOURCE_NOT_FOUND).map(|result| {
            let infos = result
                .credential_infos
                .iter()
                .map(|it| CredentialInfo { mechanism: it.mechanism, iterations: it.iterations });
            let checked = Error::check(result.error_code, result.error_message.as_deref());
            (result.user.to_string(), checked.map(|()| infos.collect()))
        });
        Ok(found.collect())
    }

    pub async fn alter_credentials(&self, user: &str, delete: &[i8], set: &[NewCredential]) -> Result<()> {
        let deletions =
            delete.iter().map(|it| ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(*it));
        let upsertions = set.iter().map(|it| {
            ScramCredentialUpsertion::default()
                .with_name(text(user))
                .with_mechanism(it.mechanism)
                .with_iterations(it.iterations)
                .with_salt(it.salt.clone())
                .with_salted_password(it.salted_password.clone())
        });
        let request = AlterUserScramCredentialsRequest::default()
            .with_deletions(deletions.collect())
            .with_upsertions(upsertions.collect());
        let code = |response: &AlterUserScramCredentialsResponse| {
            response.results.first().map_or(codes::NONE, |it| it.error_code)
        };
        let call = self.broker_call("alterUserScramCredentials", To::Controller)?;
        let response = call.send_with(&|_| request.clone(), &code).await?;
        check_all(
            (delete.len() + set.len()).min(1),
            response.results.iter().map(|it| (it.error_code, &it.error_message)),
        )
    }
}
