//! A profile of AWS's shared files, `~/.aws/config` and `~/.aws/credentials`.
//!
//! Not done: roles that are assumed with another profile's keys, single sign-on, and `credential_process`.

use super::error::CredentialError;
use super::{Environment, variable};
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

/// The profile settings that are not supported. They cannot be ignored, because AWS's SDKs prefer them to a profile's
/// keys.
const UNSUPPORTED: [&str; 4] = ["role_arn", "sso_session", "sso_start_url", "credential_process"];

#[derive(Debug)]
pub(super) struct Profile {
    pub name: String,
    is_named: bool,
    config_file: Option<String>,
    credentials_file: Option<String>,
}

pub(super) enum ProfileCredentials {
    Keys(AwsCredential),
    WebIdentity { role: String, token_file: String },
}

impl Profile {
    pub fn of(environment: Environment<'_>) -> Profile {
        let file = |named: &str, usual: &str| {
            let usual = || Some(format!("{}/.aws/{usual}", variable(environment, ottla_os::environment::HOME)?));
            variable(environment, named).map(str::to_owned).or_else(usual)
        };
        let name = variable(environment, "AWS_PROFILE");
        Profile {
            name: name.unwrap_or("default").to_owned(),
            is_named: name.is_some(),
            config_file: file("AWS_CONFIG_FILE", "config"),
            credentials_file: file("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        }
    }

    /// Selects another profile of the same files, if there is a `name`.
    pub fn named(self, name: Option<&str>) -> Profile {
        match name {
            Some(name) => Profile { name: name.to_owned(), is_named: true, ..self },
            None => self,
        }
    }

    /// Returns the region, even if the profile has no usable credentials.
    pub fn region(&self) -> Option<String> {
        self.values().ok()?.remove("region")
    }

    /// Returns the credentials and the region, or `None` if the profile has no credentials or is a missing default
    /// profile.
    pub fn read(&self) -> Result<Option<(ProfileCredentials, Option<String>)>, CredentialError> {
        let values = self.values()?;
        if values.is_empty() && self.is_named {
            return Err(CredentialError::NoProfile);
        }
        let get = |key: &str| values.get(key).cloned();
        let login = if let (Some(role), Some(token_file)) = (get("role_arn"), get("web_identity_token_file")) {
            ProfileCredentials::WebIdentity { role, token_file }
        } else if let Some(key) = UNSUPPORTED.iter().find(|key| values.contains_key(**key)) {
            return Err(CredentialError::UnsupportedProfileSetting(key));
        } else if let (Some(key_id), Some(secret_key)) = (get("aws_access_key_id"), get("aws_secret_access_key")) {
            ProfileCredentials::Keys(AwsCredential { key_id, secret_key, token: get("aws_session_token") })
        } else if values.contains_key("login_session") {
            return Err(CredentialError::UnsupportedProfileSetting("login_session"));
        } else if values.contains_key("aws_access_key_id") || values.contains_key("aws_secret_access_key") {
            return Err(CredentialError::IncompleteProfileKeys);
        } else {
            return Ok(None);
        };
        Ok(Some((login, get("region"))))
    }

    fn values(&self) -> Result<BTreeMap<String, String>, CredentialError> {
        let mut values = BTreeMap::new();
        for path in [&self.config_file, &self.credentials_file].into_iter().flatten() {
            match ottla_security::read_file(path) {
                Ok(bytes) => values.extend(section(&String::from_utf8_lossy(&bytes), &self.name)),
                // Ignore unreadable files for the default profile, because a service often runs with the HOME of
                // another user.
                Err(error) if error.kind() == ErrorKind::NotFound || !self.is_named => {}
                Err(error) => return Err(CredentialError::ProfileFile { path: path.clone(), error }),
            }
        }
        Ok(values)
    }
}

/// The files are read for each request, because other programs renew the keys in them.
#[async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let why = match self.read() {
            Ok(Some((ProfileCredentials::Keys(keys), _))) => return Ok(Arc::new(keys)),
            Ok(_) => CredentialError::ProfileKeysRemoved,
            Err(why) => why,
        };
        Err(object_store::Error::Generic { store: "S3", source: format!("the profile {}: {why}", self.name).into() })
    }
}

/// Returns the properties below `[name]` or `[profile name]`, without the nested ones of a service.
fn section(text: &str, name: &str) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    let mut is_wanted = false;
    let mut is_nested = false;
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        if let Some((header, _)) = line.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_wanted = header.trim().trim_start_matches("profile ").trim() == name;
            is_nested = false;
        } else if let Some((key, value)) = line.split_once('=') {
            if is_nested && line.starts_with([' ', '\t']) {
                continue;
            }
            // No value that is used here has a space, so what follows one is a comment.
            let value = value.split_whitespace().next();
            is_nested = value.is_none();
            if let Some(value) = value.filter(|_| is_wanted) {
                values.insert(key.trim().to_ascii_lowercase(), value.to_owned());
            }
        }
    }
    values
}
