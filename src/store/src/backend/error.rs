//! The reasons why the credentials of a store cannot be obtained. No variant contains a secret.

use ottla_security::http::{Failure, StatusCode};
use std::io;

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

    // The authentication method is not supported, which is permanent.
    #[error("only a credential_source with a file or a url is supported, and not one for AWS")]
    UnsupportedSource,
    #[error("a client_secret is not supported")]
    UnsupportedClientSecret,
    #[error("it has {0}, but only keys and web_identity_token_file are supported")]
    UnsupportedProfileSetting(&'static str),
}
