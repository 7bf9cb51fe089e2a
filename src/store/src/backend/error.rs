//! The reasons why the credentials of a store cannot be obtained. No variant contains a secret.

use async_trait::async_trait;
use object_store::CredentialProvider;
use ottla_security::http::{Failure, StatusCode};
use std::fmt::{Debug, Display};
use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

#[derive(Debug, thiserror::Error)]
pub(super) enum CredentialError {
    // A token service has failed. The failure or the status shows whether that is transient.
    #[error("{endpoint}: {failure}")]
    NoResponse { endpoint: &'static str, failure: Failure },
    #[error("{endpoint} returned {status}: {}", .reason.as_deref().unwrap_or("no reason is given"))]
    Rejected { endpoint: &'static str, status: StatusCode, reason: Option<String> },

    // A file cannot be read. This may be transient, because other programs replace these files.
    #[error(transparent)]
    CredentialsFile(#[from] io::Error),
    #[error("{path}: {error}")]
    TokenFile { path: String, error: io::Error },
    #[error("{path} cannot be read: {error}")]
    ProfileFile { path: String, error: io::Error },

    // The content is invalid, which is permanent until someone corrects it.
    #[error("{path}: {why}")]
    InvalidProfileFile { path: String, why: String },
    #[error("it cannot be parsed as {expected}")]
    WrongFormat { expected: &'static str },
    #[error("{0} is missing")]
    MissingField(String),
    #[error("{0} is not a URL")]
    InvalidUrl(&'static str),
    #[error("a header of credential_source is malformed")]
    InvalidHeader,
    #[error("the access_token is malformed")]
    InvalidAccessToken,
    #[error("it has no access_token")]
    NoAccessToken,
    #[error("it has to set aws.access.key.id and aws.secret.access.key")]
    NoAccessKey,
    #[error("neither the config file nor the credentials file has it")]
    NoProfile,
    #[error("it has no keys")]
    NoProfileKeys,
    #[error("it needs both aws_access_key_id and aws_secret_access_key")]
    IncompleteProfileKeys,
    #[error("it has no keys any more")]
    ProfileKeysRemoved,
    #[error("the connection string has neither an AccountKey nor a SharedAccessSignature for this account")]
    NoSecretInConnectionString,
    #[error("CLOUDSDK_CONFIG has no application default credentials, and those in {0} may be another user's")]
    OtherGcloudConfig(String),
    #[error("{set} is set, but {missing} is not")]
    Incomplete { set: &'static str, missing: &'static str },

    // The authentication method is not supported, which is permanent.
    #[error("only a credential_source with a file or a url is supported, and not one for AWS")]
    UnsupportedSource,
    #[error("a client_secret is not supported")]
    UnsupportedClientSecret,
    #[error("it has login_session, but `aws login` is not supported")]
    UnsupportedConsoleLogin,
    #[error("{0} is set, but only keys, SAS tokens, client secrets, and workload and managed identities are supported")]
    UnsupportedAzureLogin(&'static str),
}

/// Returns a provider that fails every request of `store`. The node still starts and serves its local segments, and its
/// probe reports the reason.
pub(super) fn unusable<T: Debug + Send + Sync + 'static>(
    store: &'static str,
    why: impl Display,
) -> Arc<dyn CredentialProvider<Credential = T>> {
    let why = format!("cannot get credentials: {why}. No other identity is tried. Correct this and restart the node");
    Arc::new(Unusable { store, failure: Failure { why, is_final: true }, credential: PhantomData })
}

#[derive(Debug)]
struct Unusable<T> {
    store: &'static str,
    failure: Failure,
    credential: PhantomData<T>,
}

#[async_trait]
impl<T: Debug + Send + Sync> CredentialProvider for Unusable<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        Err(object_store::Error::Generic { store: self.store, source: Box::new(self.failure.clone()) })
    }
}
