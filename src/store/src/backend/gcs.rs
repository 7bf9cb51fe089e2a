//! Google Cloud Storage. `object_store` reads the credentials of service accounts and users, and `federation` those of
//! the type `external_account`. A bare `access_token` is read here.

use super::error::{CredentialError, unusable};
use super::federation::Federation;
use super::{Built, Environment, options, retries, variable};
use crate::http::Connector;
use crate::settings::Settings;
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder, GoogleConfigKey};
use ottla_config::ConfigError;
use serde_json::Value;
use std::sync::Arc;

const GCLOUD_FILE: &str = "application_default_credentials.json";

pub(super) fn build(
    settings: &Settings,
    environment: Environment<'_>,
    bucket: &str,
    http: Connector,
) -> Result<Built, ConfigError> {
    let values = settings.below("storage.gcs.");
    let has_own = values.contains_key("credentials.json") || values.contains_key("credentials.path");
    let is_anonymous = !has_own && settings.flag("storage.gcs.credentials.default")? == Some(false);
    let source = Source::find(settings, environment);
    // Ignore a read error here, because `object_store` reports it later.
    let json = source.as_ref().and_then(|source| source.read().ok()).unwrap_or_default();
    let mut names = vec![("endpoint.url", "google_base_url")];
    let mut builder = GoogleCloudStorageBuilder::new();
    // `object_store` knows only one place of gcloud's file, and would otherwise use the instance's account.
    if let Some(Source::File(path)) = source.as_ref().filter(|_| !has_own)
        && std::path::Path::new(path).exists()
    {
        builder = builder.with_application_credentials(path);
    }
    if let Some(path) = source.as_ref().filter(|_| !has_own).and_then(|it| it.replaced_by(environment)) {
        builder = builder.with_credentials(unusable("GCS", CredentialError::OtherGcloudConfig(path)));
    }
    match (json["type"].as_str(), source) {
        (Some("external_account"), _) => {
            let federation = Federation::new(&json, Arc::clone(&http.client))
                .map_err(|why| ConfigError(format!("the credentials of GCS cannot be used: {why}")))?;
            builder = builder.with_credentials(Arc::new(federation));
        }
        (None, Some(source)) if json["access_token"].is_string() => {
            builder = builder.with_credentials(Arc::new(source));
        }
        // `object_store` would not follow a byte-order mark in the file.
        (Some("service_account"), Some(Source::File(_))) => {
            builder = builder.with_service_account_key(json.to_string())
        }
        (Some("authorized_user"), _) if !values.contains_key("credentials.json") => {
            names.push(("credentials.path", "google_application_credentials"));
        }
        _ => {
            names.push(("credentials.json", "google_service_account_key"));
            names.push(("credentials.path", "google_service_account"));
        }
    }
    // `object_store` ranks credentials by their kind, so those of a variable could replace those of the settings.
    let environment = Vec::from_iter(environment.iter().filter(|(name, _)| !(has_own && is_login(name))).cloned());
    for (key, value) in options::<GoogleConfigKey>((&environment, "GOOGLE_"), &values, &names) {
        builder = builder.with_config(key, value);
    }
    let builder = builder.with_bucket_name(bucket).with_skip_signature(is_anonymous).with_disable_bulk_delete(true);
    Ok(builder.with_retry(retries(&http)).with_http_connector(http).build().map(|store| Arc::new(store) as _))
}

/// Whether a variable is one of `object_store`'s own for a service account or a token.
fn is_login(name: &str) -> bool {
    use GoogleConfigKey::{BearerToken, ServiceAccount, ServiceAccountKey};
    let key = name.to_ascii_lowercase().parse();
    name.starts_with("GOOGLE_") && matches!(key, Ok(BearerToken | ServiceAccount | ServiceAccountKey))
}

fn usual_gcloud_file(environment: Environment<'_>) -> Option<String> {
    let (base_variable, dir) = ottla_os::locations::GCLOUD_DIR;
    variable(environment, base_variable).map(|base| format!("{base}/{dir}/{GCLOUD_FILE}"))
}

/// The location of the JSON credentials.
enum Source {
    Text(String),
    File(String),
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Source::Text(_) => f.write_str("storage.gcs.credentials.json"),
            Source::File(path) => f.write_str(path),
        }
    }
}

impl Source {
    /// Finds the credentials in the settings or the environment. Returns `None` if there is no candidate, or if one of
    /// `object_store`'s own variables names a service account or a token.
    fn find(settings: &Settings, environment: Environment<'_>) -> Option<Source> {
        if let Some(text) = settings.get("storage.gcs.credentials.json") {
            return Some(Source::Text(text.to_owned()));
        }
        if let Some(path) = settings.get("storage.gcs.credentials.path") {
            return Some(Source::File(path.to_owned()));
        }
        if environment.iter().any(|(name, value)| is_login(name) && !value.is_empty()) {
            return None;
        }
        let named = variable(environment, "GOOGLE_APPLICATION_CREDENTIALS").map(str::to_owned);
        let moved = variable(environment, "CLOUDSDK_CONFIG").map(|dir| format!("{dir}/{GCLOUD_FILE}"));
        named.or(moved).or_else(|| usual_gcloud_file(environment)).map(Source::File)
    }

    /// Returns the file in gcloud's usual directory, if `object_store` would use it because this one is missing.
    fn replaced_by(&self, environment: Environment<'_>) -> Option<String> {
        let exists = |path: &String| std::path::Path::new(path).exists();
        usual_gcloud_file(environment)
            .filter(|usual| matches!(self, Source::File(own) if !exists(own)) && exists(usual))
    }

    fn read(&self) -> Result<Value, CredentialError> {
        let parsed = match self {
            Source::Text(text) => serde_json::from_str(text),
            Source::File(path) => serde_json::from_str(&ottla_security::read_text(path)?),
        };
        parsed.map_err(|_| CredentialError::WrongFormat { expected: "JSON" })
    }
}

/// A file with an `access_token` is read for each request, because another program renews it.
#[async_trait]
impl CredentialProvider for Source {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let failure = |why: CredentialError| {
            let source = format!("{self:?}: {why}").into();
            object_store::Error::Generic { store: "GCS", source }
        };
        match self.read().map_err(failure)?["access_token"].as_str() {
            Some(token) => Ok(Arc::new(GcpCredential { bearer: token.to_owned() })),
            None => Err(failure(CredentialError::NoAccessToken)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{config, owned};

    #[test]
    fn gclouds_file_is_found_in_its_configured_directory() {
        let settings = Settings::of(&config(&[("~storage.url", "gs://bucket")])).unwrap();
        let variables = [(ottla_os::locations::GCLOUD_DIR.0, "/home"), ("CLOUDSDK_CONFIG", "/moved")];
        let source = Source::find(&settings, &owned(&variables)).unwrap();
        assert_eq!(format!("{source:?}"), "/moved/application_default_credentials.json");
    }

    #[test]
    fn the_usual_file_of_gcloud_never_replaces_a_missing_one() {
        let settings = Settings::of(&config(&[("~storage.url", "gs://bucket")])).unwrap();
        let (home, (base_variable, dir)) = (tempfile::tempdir().unwrap(), ottla_os::locations::GCLOUD_DIR);
        let variables = owned(&[(base_variable, home.path().to_str().unwrap()), ("CLOUDSDK_CONFIG", "/missing")]);
        let is_rejected = |variables| Source::find(&settings, variables).unwrap().replaced_by(variables).is_some();
        assert!(!is_rejected(&variables));
        std::fs::create_dir_all(home.path().join(dir)).unwrap();
        std::fs::write(home.path().join(dir).join(GCLOUD_FILE), "{}").unwrap();
        assert!(is_rejected(&variables) && !is_rejected(&variables[..1]));
    }
}
