//! Azure Blob Storage, configured with the settings of Aiven's plugin, a connection string or the variables `AZURE_*`.
//!
//! Invariant: the managed identity is used only if no other credentials are configured, even incomplete ones.
//!
//! A connection string needs `AccountName` and `AccountKey`, or `BlobEndpoint` and `SharedAccessSignature`. If the
//! account or the endpoint is set elsewhere, the variable with the connection string counts only for the same account.

use super::error::{CredentialError, unusable};
use super::{Built, Environment, options, retries, variable};
use crate::http::Connector;
use crate::settings::Settings;
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};
use ottla_security::http::Url;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The plugin's settings and the fields of a connection string, in lower case, with their names in `object_store`.
const NAMES: [(&str, &str); 9] = [
    ("account.name", "azure_storage_account_name"),
    ("account.key", "azure_storage_account_key"),
    ("sas.token", "azure_storage_sas_key"),
    ("endpoint.url", "azure_storage_endpoint"),
    ("accountname", "azure_storage_account_name"),
    ("accountkey", "azure_storage_account_key"),
    ("sharedaccesssignature", "azure_storage_sas_key"),
    ("blobendpoint", "azure_storage_endpoint"),
    ("usedevelopmentstorage", "azure_storage_use_emulator"),
];

/// The variables with which Azure's SDKs choose a login that `object_store` does not have.
const UNSUPPORTED: [&str; 2] = ["AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_PASSWORD"];

type Options = Vec<(Key, String)>;

pub(super) fn build(settings: &Settings, environment: Environment<'_>, container: &str, http: Connector) -> Built {
    let options = all_options(settings, environment);
    let mut builder = MicrosoftAzureBuilder::new();
    if let Err(why) = check_identity(&options, settings, environment) {
        builder = builder.with_credentials(unusable("Azure", why));
    }
    if let Some(account) = account(&options) {
        builder = builder.with_account(account);
    }
    builder = options.into_iter().fold(builder, |builder, (key, value)| builder.with_config(key, value));
    Ok(Arc::new(builder.with_container_name(container).with_retry(retries(&http)).with_http_connector(http).build()?))
}

/// Returns the options in ascending precedence: variables, the environment's connection string, settings.
///
/// `object_store` ranks credentials by their kind, not by where they are set. So a key or a SAS token removes the
/// credentials of the places that it overrides.
fn all_options(settings: &Settings, environment: Environment<'_>) -> Options {
    let values = settings.below("storage.azure.");
    let mut all: Options = options((environment, "AZURE_"), &BTreeMap::new(), &[]);
    // App Service and Container Apps set this. `object_store` reads its companion, IDENTITY_HEADER, itself.
    if let Some(url) = variable(environment, "IDENTITY_ENDPOINT") {
        all.insert(0, (Key::MsiEndpoint, url.to_owned()));
    }
    if let Some(text) = variable(environment, "AZURE_STORAGE_CONNECTION_STRING")
        && !values.contains_key("connection.string")
    {
        let mut of_connection = with_connection_string(BTreeMap::new(), text);
        let others = [all.clone(), with_connection_string(values.clone(), "")].concat();
        if get(&others, Key::AccountName).is_some() || values.contains_key("endpoint.url") {
            // The account is already decided, so the string counts only if it has the same one. Its endpoint replaces
            // the default, because in another of Azure's clouds that name is someone else's account.
            let applies = account(&others) == account(&of_connection) && !has_secret(&others);
            let needs_endpoint = get(&others, Key::Endpoint).is_none();
            of_connection.retain(|(key, _)| applies && (is_login(*key) || needs_endpoint && *key == Key::Endpoint));
        }
        if has_secret(&of_connection) && get(&all, Key::CredentialType).is_none() {
            all.retain(|(key, _)| !is_login(*key));
        }
        all.extend(of_connection);
    }
    let of_settings = with_connection_string(values, settings.get("storage.azure.connection.string").unwrap_or(""));
    if has_secret(&of_settings) {
        all.retain(|(key, _)| !is_login(*key));
    }
    all.extend(of_settings);
    all
}

fn with_connection_string(mut values: BTreeMap<String, String>, text: &str) -> Options {
    for (field, value) in text.split(';').filter_map(|part| part.split_once('=')) {
        values.insert(field.trim().to_ascii_lowercase(), value.trim().to_owned());
    }
    if let (Some(account), Some(suffix)) = (values.get("accountname"), values.get("endpointsuffix")) {
        let endpoint = format!("https://{account}.blob.{suffix}");
        values.entry("blobendpoint".to_owned()).or_insert(endpoint);
    }
    options((&[], ""), &values, &NAMES)
}

/// Rejects an incomplete or unsupported identity, which `object_store` would replace with the managed identity.
fn check_identity(options: &Options, settings: &Settings, environment: Environment<'_>) -> Result<(), CredentialError> {
    let has = |key| get(options, key).is_some();
    let is_decided = has_secret(options)
        || has(Key::Token)
        || has(Key::FabricSessionToken)
        || get(options, Key::CredentialType).is_some_and(|kind| kind != "auto")
        || get(options, Key::UseAzureCli).is_some_and(super::is_true);
    if is_decided {
        return Ok(());
    }
    let is_for_this_account = |text: &&str| {
        account(&with_connection_string(BTreeMap::new(), text)).is_none_or(|name| Some(name) == account(options))
    };
    let of_variable = variable(environment, "AZURE_STORAGE_CONNECTION_STRING").filter(is_for_this_account);
    let is_emulator = get(options, Key::UseEmulator).is_some_and(super::is_true);
    if settings.get("storage.azure.connection.string").or(of_variable).is_some() && !is_emulator {
        return Err(CredentialError::NoSecretInConnectionString);
    }
    let proofs = [(Key::FederatedTokenFile, "AZURE_FEDERATED_TOKEN_FILE"), (Key::ClientSecret, "AZURE_CLIENT_SECRET")];
    let Some((_, set)) = proofs.into_iter().find(|(key, _)| has(*key)) else {
        let name = UNSUPPORTED.into_iter().find(|name| variable(environment, name).is_some());
        return name.map_or(Ok(()), |name| Err(CredentialError::UnsupportedAzureLogin(name)));
    };
    let needed = [(Key::ClientId, "AZURE_CLIENT_ID"), (Key::AuthorityId, "AZURE_TENANT_ID")];
    let missing = needed.into_iter().find(|(key, _)| !has(*key));
    missing.map_or(Ok(()), |(_, missing)| Err(CredentialError::Incomplete { set, missing }))
}

fn get(options: &Options, wanted: Key) -> Option<&str> {
    options.iter().rfind(|(key, _)| *key == wanted).map(|(_, value)| value.as_str())
}

fn has_secret(options: &Options) -> bool {
    get(options, Key::AccessKey).or(get(options, Key::SasKey)).is_some()
}

/// Whether an option can make `object_store` pass over a key or a SAS token.
fn is_login(key: Key) -> bool {
    use Key::{AccessKey, ClientSecret, CredentialType, FabricSessionToken, FederatedTokenFile, SasKey, Token};
    matches!(key, AccessKey | SasKey | Token | ClientSecret | FederatedTokenFile | FabricSessionToken | CredentialType)
}

/// Returns the account's name, or else that of the endpoint. An emulator has it in the path, and Azure in the host.
fn account(options: &Options) -> Option<String> {
    if let Some(name) = get(options, Key::AccountName) {
        return Some(name.to_owned());
    }
    let url = Url::parse(get(options, Key::Endpoint)?).ok()?;
    let in_path = url.path_segments()?.find(|segment| !segment.is_empty());
    in_path.or(url.host_str()?.split('.').next()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{config, owned};

    #[test]
    fn the_environments_connection_string_counts_for_its_own_account_and_cloud() {
        const PRIVATE: &str = "https://own.private.invalid";
        let (name, url) = (("~storage.azure.account.name", "own"), ("~storage.azure.endpoint.url", PRIVATE));
        for (setting, place, endpoint, is_used) in [
            (name, "AccountName=own", None, true),
            (url, "AccountName=own;EndpointSuffix=cloud.invalid", Some(PRIVATE), true),
            (name, "AccountName=own;EndpointSuffix=cloud.invalid", Some("https://own.blob.cloud.invalid"), true),
            (name, "BlobEndpoint=https://own.blob.invalid", Some("https://own.blob.invalid"), true),
            (name, "BlobEndpoint=https://other.blob.invalid", None, false),
            (url, "AccountName=other", Some(PRIVATE), false),
        ] {
            let settings = Settings::of(&config(&[("~storage.url", "az://box"), setting])).unwrap();
            let text = format!("{place};SharedAccessSignature=sig=x");
            let all = all_options(&settings, &owned(&[("AZURE_STORAGE_CONNECTION_STRING", &text)]));
            assert_eq!((get(&all, Key::Endpoint), has_secret(&all)), (endpoint, is_used), "{setting:?} {place}");
        }
    }

    #[test]
    fn the_identity_endpoint_of_container_apps_is_used_unless_another_is_set() {
        let settings = Settings::of(&config(&[("~storage.url", "az://box")])).unwrap();
        let variables = [("AZURE_MSI_ENDPOINT", "http://own.invalid"), ("IDENTITY_ENDPOINT", "http://app.invalid")];
        for (variables, url) in [(&variables[..], "http://own.invalid"), (&variables[1..], "http://app.invalid")] {
            assert_eq!(get(&all_options(&settings, &owned(variables)), Key::MsiEndpoint), Some(url));
        }
    }
}
