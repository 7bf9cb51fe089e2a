//! A profile of AWS's shared files, `~/.aws/config` and `~/.aws/credentials`.
//!
//! Not done: `aws login`, and prompts for MFA codes.
//!
//! A profile without any credential setting counts as not configured. So do missing files that no variable names, and
//! unreadable ones if no profile is named either. The error output of a `credential_process` is not shown, because it
//! may contain secrets. If the process hangs, a broker starts another after five minutes, and kills neither.

use super::error::CredentialError;
use super::{Environment, variable};
use async_trait::async_trait;
use aws_config::profile::{self, Profile as Section};
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use futures_util::FutureExt;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use std::error::Error;
use std::io::ErrorKind;
use std::sync::Arc;

/// The settings that AWS's SDKs prefer to a profile's keys.
const BEFORE_KEYS: [&str; 4] = ["role_arn", "sso_session", "sso_start_url", "credential_process"];
/// The settings that are incomplete without one of those. `aws_sdk` reports what is missing.
const PARTIAL: [&str; 3] = ["sso_account_id", "sso_role_name", "web_identity_token_file"];
/// The settings of an access key.
const OF_KEYS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
/// The other settings that choose an identity.
const OF_OTHER_LOGINS: [&str; 2] = ["source_profile", "login_session"];

#[derive(Clone, Debug)]
pub(super) struct Profile {
    pub name: String,
    is_named: bool,
    /// The config file and the credentials file.
    files: [Option<File>; 2],
}

#[derive(Clone, Debug)]
struct File {
    path: String,
    is_named: bool,
}

#[derive(Debug)]
pub(super) enum ProfileCredentials {
    Keys(AwsCredential),
    WebIdentity(WebIdentity),
    /// An assumed role, single sign-on or `credential_process`, which `aws_sdk` resolves.
    Indirect,
}

#[derive(Debug)]
pub(super) struct WebIdentity {
    pub role: String,
    pub token_file: String,
    pub session: Option<String>,
}

impl Profile {
    pub(super) fn of(environment: Environment<'_>) -> Profile {
        let in_home = |path: &str| Some(format!("{}/{path}", variable(environment, ottla_os::environment::HOME)?));
        let file = |named: &str, usual: &str| match variable(environment, named) {
            // The usual way to hide a file from the SDKs.
            Some("/dev/null" | "NUL") => None,
            Some(path) => {
                let path = path.strip_prefix("~/").and_then(in_home).unwrap_or_else(|| path.to_owned());
                Some(File { path, is_named: true })
            }
            None => in_home(usual).map(|path| File { path, is_named: false }),
        };
        let name = variable(environment, "AWS_PROFILE");
        Profile {
            name: name.unwrap_or("default").to_owned(),
            is_named: name.is_some(),
            files: [file("AWS_CONFIG_FILE", ".aws/config"), file("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")],
        }
    }

    /// Selects another profile of the same files, if there is a `name`.
    pub(super) fn named(self, name: Option<&str>) -> Profile {
        match name {
            Some(name) => Profile { name: name.to_owned(), is_named: true, ..self },
            None => self,
        }
    }

    /// Returns a setting, even if the profile has no usable credentials.
    pub(super) fn get(&self, key: &str) -> Option<String> {
        let sections = self.sections();
        if let Err(why @ CredentialError::InvalidProfileFile { .. }) = &sections {
            tracing::warn!("The AWS profile {} is not used for {key}. Correct {why}.", self.name);
        }
        value(&sections.ok()?, key)
    }

    /// Returns the credentials, or `None` if the profile has none or is a missing default profile.
    pub(super) fn read(&self) -> Result<Option<ProfileCredentials>, CredentialError> {
        // A missing file may have held the intended identity. `get` still reads the region from the other file.
        for File { path, .. } in self.files.iter().flatten().filter(|file| file.is_named) {
            std::fs::metadata(path).map_err(|error| CredentialError::ProfileFile { path: path.clone(), error })?;
        }
        let sections = self.sections()?;
        let empty = Section::new(&self.name, Default::default());
        if self.is_named && sections.iter().all(|section| *section == empty) {
            return Err(CredentialError::NoProfile);
        }
        let get = |key: &str| value(&sections, key);
        let has_any = |keys: &[&str]| keys.iter().any(|key| get(key).is_some());
        let login = if let (Some(role), Some(token_file)) = (get("role_arn"), get("web_identity_token_file")) {
            ProfileCredentials::WebIdentity(WebIdentity { role, token_file, session: get("role_session_name") })
        } else if has_any(&BEFORE_KEYS) {
            ProfileCredentials::Indirect
        } else if let (Some(key_id), Some(secret_key)) = (get("aws_access_key_id"), get("aws_secret_access_key")) {
            ProfileCredentials::Keys(AwsCredential { key_id, secret_key, token: get("aws_session_token") })
        } else if has_any(&["login_session"]) {
            return Err(CredentialError::UnsupportedConsoleLogin);
        } else if sections.iter().any(|section| OF_KEYS.iter().any(|key| section.get(key).is_some())) {
            return Err(CredentialError::IncompleteProfileKeys);
        } else if has_any(&PARTIAL) {
            ProfileCredentials::Indirect
        } else if has_any(&["source_profile"]) {
            return Err(CredentialError::Incomplete { set: "source_profile", missing: "role_arn" });
        } else {
            return Ok(None);
        };
        Ok(Some(login))
    }

    /// Returns the text of the config file and of the credentials file. That of a missing file is empty.
    pub(super) fn texts(&self) -> Result<[String; 2], CredentialError> {
        let read = |file: &Option<File>| {
            let Some(File { path, is_named }) = file else { return Ok(String::new()) };
            match ottla_security::read_file(path) {
                Ok(bytes) => match ottla_base::text::decode(&bytes) {
                    // After a comment, lone carriage returns would hide profiles, and select another identity.
                    Ok(text) => Ok(text.replace("\r\n", "\n").replace('\r', "\n")),
                    Err(why) => Err(CredentialError::InvalidProfileFile { path: path.clone(), why: why.to_string() }),
                },
                // Ignore unreadable files that nobody asked for, because a service often runs with the HOME of another
                // user.
                Err(error) if error.kind() == ErrorKind::NotFound || !(self.is_named || *is_named) => Ok(String::new()),
                Err(error) => Err(CredentialError::ProfileFile { path: path.clone(), error }),
            }
        };
        Ok([read(&self.files[0])?, read(&self.files[1])?])
    }

    /// Returns the profile's sections, that of the config file first. The files are parsed one by one, so that an error
    /// names its file.
    fn sections(&self) -> Result<Vec<Section>, CredentialError> {
        let kinds = [EnvConfigFileKind::Config, EnvConfigFileKind::Credentials];
        let mut sections = Vec::new();
        for ((text, kind), file) in self.texts()?.into_iter().zip(kinds).zip(&self.files) {
            let Some(File { path, .. }) = file else { continue };
            let invalid = |why| CredentialError::InvalidProfileFile { path: path.clone(), why };
            let files = EnvConfigFiles::builder().with_contents(kind, &text).build();
            let load = || profile::load(&Default::default(), &Default::default(), &files, None).now_or_never();
            // The library's warnings quote the file, which has secrets. Its errors do not.
            let loaded = tracing::dispatcher::with_default(&tracing::Dispatch::none(), load);
            let all = loaded.expect("text in memory is parsed without waiting").map_err(|error| {
                let why = error.source().unwrap_or(&error).to_string();
                // The library names the file, which has no name for it.
                let why = why.split_once(" on line ").map_or(why.clone(), |(_, rest)| format!("line {rest}"));
                invalid(Vec::from_iter(why.split_whitespace()).join(" "))
            })?;
            let section = all.get_profile(&self.name);
            self.reject_hidden_identity(&text, section).map_err(invalid)?;
            sections.extend(section.cloned());
        }
        Ok(sections)
    }

    /// The library silently skips a section with the wrong kind of header, and appends an indented line to the value
    /// above it. Either could select another identity. `parsed` is what it has made of this profile.
    fn reject_hidden_identity(&self, text: &str, parsed: Option<&Section>) -> Result<(), String> {
        let keys = [&BEFORE_KEYS[..], &PARTIAL, &OF_KEYS, &OF_OTHER_LOGINS].concat();
        let mut is_own = false;
        for (line, number) in text.lines().zip(1..) {
            let header = line.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']'));
            if let Some((header, _)) = header {
                is_own = header.trim().trim_start_matches("profile ").trim() == self.name;
            }
            let key = line.split(['=', ':']).next().unwrap_or_default().trim().to_ascii_lowercase();
            let is_of_identity = is_own && keys.contains(&&*key);
            if (is_of_identity || header.is_some()) && line.starts_with([' ', '\t']) {
                return Err(format!("line {number} would continue the setting above it: remove its indentation"));
            }
            if is_of_identity && parsed.and_then(|section| section.get(&key)).is_none() {
                return Err(format!(
                    "line {number} would be ignored: give the profile one section, which is [profile NAME] in the \
                     config file, and [NAME] in the credentials file"
                ));
            }
        }
        Ok(())
    }
}

/// Returns a setting that is not empty, without any indented comment below it. The credentials file overrides the
/// config file.
fn value(sections: &[Section], key: &str) -> Option<String> {
    let mut values = sections.iter().rev().filter_map(|section| section.get(key)?.lines().next());
    values.find(|value| !value.is_empty()).map(str::to_owned)
}

/// The files are read for each request, because other programs renew the keys in them.
#[async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let why = match self.read() {
            Ok(Some(ProfileCredentials::Keys(keys))) => return Ok(Arc::new(keys)),
            Ok(_) => CredentialError::ProfileKeysRemoved,
            Err(why) => why,
        };
        Err(object_store::Error::Generic { store: "S3", source: format!("the profile {}: {why}", self.name).into() })
    }
}
