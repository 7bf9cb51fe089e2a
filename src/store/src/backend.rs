//! Which store it is, and how `object_store` is told of it. Aiven's keys come before the variables of each cloud (`AWS_*`, `GOOGLE_*`,
//! `AZURE_*`). Nothing is asked of the store here.

use crate::http::Connector;
use crate::settings::Settings;
use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::{BackoffConfig, CredentialProvider, ObjectStore, RetryConfig};
use ottla_base::config::{ConfigError, STORAGE_URL, properties};
use ottla_security::http::{Client, Proxies};
use ottla_security::{JavaOptions, Keys};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const CLASS: &str = "storage.backend.class";
const PACKAGE: &str = "io.aiven.kafka.tieredstorage.storage.";
/// Aiven's class, the scheme of a URL, and the key that has what follows the scheme.
const KINDS: [(&str, &str, &str); 4] = [
    ("s3.S3Storage", "s3", "storage.s3.bucket.name"),
    ("gcs.GcsStorage", "gs", "storage.gcs.bucket.name"),
    ("azure.AzureBlobStorage", "az", "storage.azure.container.name"),
    ("filesystem.FileSystemStorage", "file", "storage.root"),
];

type Environment<'a> = &'a [(String, String)];

pub(crate) struct Backend {
    pub objects: Arc<dyn ObjectStore>,
    /// If it is one.
    pub directory: Option<PathBuf>,
    /// What a URL has behind its bucket, with a slash at its end.
    pub prefix: String,
    /// For the log.
    pub name: String,
}

impl Backend {
    pub fn of(settings: &Settings, environment: Environment<'_>) -> Result<Backend, ConfigError> {
        let (scheme, place, prefix) = location(settings)?;
        let name = format!("{scheme}://{place}");
        let variable = |name: &str| environment.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
        let keys = Keys::new(settings.below("storage."), JavaOptions::of(variable));
        let http = Connector(Arc::new(Client::new(keys, Proxies::new(variable))));
        let (objects, directory) = match scheme {
            "s3" => (s3(settings, environment, &place, http)?, None),
            "gs" => (gcs(settings, environment, &place, http)?, None),
            "az" => (azure(settings, environment, &place, http), None),
            _ => (Ok(Arc::new(LocalFileSystem::new().with_fsync(true)) as _), Some(directory(settings, &place)?)),
        };
        let objects =
            objects.map_err(|error| ConfigError(format!("the remote storage {name} cannot be used: {error}")))?;
        Ok(Backend { objects, directory, prefix, name })
    }
}

/// The scheme, the bucket or directory, and the prefix.
fn location(settings: &Settings) -> Result<(&'static str, String, String), ConfigError> {
    let Some(url) = &settings.url else {
        let class = settings.required(CLASS)?.strip_prefix(PACKAGE);
        let known = KINDS.map(|kind| kind.0).join(", ");
        let kind = KINDS.iter().find(|kind| Some(kind.0) == class);
        let (_, scheme, key) =
            kind.ok_or_else(|| settings.invalid(CLASS, format!("built in are {known} of {PACKAGE}")))?;
        return Ok((scheme, settings.required(key)?.to_owned(), String::new()));
    };
    if settings.get(CLASS).is_some() {
        return Err(settings.invalid(CLASS, format!("set either this key or {STORAGE_URL}")));
    }
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let scheme = KINDS.iter().map(|kind| kind.1).find(|known| known.eq_ignore_ascii_case(scheme));
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = prefix.trim_end_matches('/');
    let has_login = bucket.contains(['@', ':']) || rest.contains('?');
    match scheme {
        Some("file") if bucket.is_empty() && !prefix.is_empty() => {
            Ok(("file", percent_encoding::percent_decode_str(rest).decode_utf8_lossy().into_owned(), String::new()))
        }
        Some(scheme) if scheme != "file" && !bucket.is_empty() && !has_login => {
            Ok((scheme, bucket.to_owned(), if prefix.is_empty() { String::new() } else { format!("{prefix}/") }))
        }
        _ => Err(ConfigError(format!(
            "{STORAGE_URL} is {}: allowed are s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX and file:///DIRECTORY",
            if url.contains(['@', '?']) { "a URL with a login or a query" } else { url }
        ))),
    }
}

/// That of a URL is made by the first upload. Aiven's has to be there, as for its plugin.
fn directory(settings: &Settings, path: &str) -> Result<PathBuf, ConfigError> {
    let refusal = |why: &dyn std::fmt::Display| match settings.url {
        Some(_) => ConfigError(format!("{STORAGE_URL} is file://{path}: {why}")),
        None => settings.invalid("storage.root", why),
    };
    match std::fs::canonicalize(path) {
        Ok(found) if found.is_dir() => Ok(found),
        Ok(_) => Err(refusal(&"that is no directory")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && settings.url.is_some() => Ok(path.into()),
        Err(error) => Err(refusal(&error)),
    }
}

type Built = object_store::Result<Arc<dyn ObjectStore>>;

/// A task that fails is run again anyway, and a reader is not to wait for minutes.
fn retries() -> RetryConfig {
    RetryConfig { backoff: BackoffConfig::default(), max_retries: 3, retry_timeout: Duration::from_secs(10) }
}

/// `object_store`'s keys with their values: the variables that begin with `of_cloud`, then Aiven's keys by their `names` there.
fn options<K: FromStr>(
    (environment, of_cloud): (Environment<'_>, &str),
    values: &BTreeMap<String, String>,
    names: &[(&str, &str)],
) -> Vec<(K, String)> {
    let variables = environment.iter().filter(|(name, value)| name.starts_with(of_cloud) && !value.is_empty());
    let variables = variables.map(|(name, value)| (name.to_ascii_lowercase(), value));
    let set = names.iter().filter_map(|(key, name)| Some(((*name).to_owned(), values.get(*key)?)));
    variables.chain(set).filter_map(|(name, value)| Some((name.parse().ok()?, value.clone()))).collect()
}

fn s3(settings: &Settings, environment: Environment<'_>, bucket: &str, http: Connector) -> Result<Built, ConfigError> {
    const PROVIDER: &str = "storage.aws.credentials.provider.class";
    const CHECK: &str = "storage.aws.certificate.check.enabled";
    const PROVIDERS: [&str; 5] =
        ["Default", "EnvironmentVariable", "WebIdentityTokenFile", "Container", "InstanceProfile"];
    let provider =
        settings.get(PROVIDER).map(|class| class.trim_start_matches("software.amazon.awssdk.auth.credentials."));
    if provider.is_some_and(|class| !PROVIDERS.contains(&class.trim_end_matches("CredentialsProvider"))) {
        return Err(settings.invalid(PROVIDER, format!("built in are the SDK's providers {}", PROVIDERS.join(", "))));
    }
    if settings.flag(CHECK)? == Some(false) {
        return Err(settings
            .invalid(CHECK, "certificates are always checked; name whom to trust by storage.ssl.truststore.location"));
    }
    let names = [
        ("s3.region", "aws_region"),
        ("s3.endpoint.url", "aws_endpoint_url_s3"),
        ("aws.access.key.id", "aws_access_key_id"),
        ("aws.secret.access.key", "aws_secret_access_key"),
        ("aws.session.token", "aws_session_token"),
    ];
    // A token of the environment belongs to the key there.
    let has_own_key = settings.get("storage.aws.access.key.id").is_some();
    let environment: Vec<_> =
        environment.iter().filter(|it| !has_own_key || it.0 != "AWS_SESSION_TOKEN").cloned().collect();
    let options = options((&environment, "AWS_"), &settings.below("storage."), &names).into_iter();
    let mut builder = options.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value));
    let endpoint = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint]
        .iter()
        .find_map(|key| builder.get_config_value(key));
    let has_paths =
        settings.flag("storage.s3.path.style.access.enabled")?.unwrap_or(endpoint.is_some() || bucket.contains('.'));
    if let Some(endpoint) = endpoint {
        let Some((scheme @ ("http" | "https"), host)) = endpoint.split_once("://") else {
            return Err(ConfigError(format!(
                "the endpoint of S3 is {endpoint}: it has to begin with http:// or https://"
            )));
        };
        if !has_paths {
            builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, format!("{scheme}://{bucket}.{host}"));
        }
    }
    if let Some(path) = settings.get("storage.aws.credentials.file") {
        let file = CredentialsFile(path.to_owned());
        file.read().map_err(|why| settings.invalid("storage.aws.credentials.file", why))?;
        builder = builder.with_credentials(Arc::new(file));
    }
    let builder = builder.with_bucket_name(bucket).with_virtual_hosted_style_request(!has_paths);
    // Not every S3 deletes in bulk.
    let builder = builder.with_disable_bulk_delete(true).with_retry(retries()).with_http_connector(http);
    Ok(builder.build().map(|store| Arc::new(store) as _))
}

/// Properties that something else renews.
#[derive(Debug)]
struct CredentialsFile(String);

impl CredentialsFile {
    fn read(&self) -> Result<AwsCredential, String> {
        let bytes = ottla_security::read_file(&self.0).map_err(|error| error.to_string())?;
        let all = properties::parse(&bytes).map_err(|_| "it is no properties file")?;
        let get = |key: &str| all.iter().rfind(|it| it.key.ends_with(key)).map(|it| it.value.trim().to_owned());
        match (get("aws.access.key.id"), get("aws.secret.access.key")) {
            (Some(key_id), Some(secret_key)) => {
                Ok(AwsCredential { key_id, secret_key, token: get("aws.session.token") })
            }
            _ => Err("it has to set aws.access.key.id and aws.secret.access.key".to_owned()),
        }
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let failure = |why| object_store::Error::Generic { store: "S3", source: format!("{}: {why}", self.0).into() };
        self.read().map(Arc::new).map_err(failure)
    }
}

fn gcs(settings: &Settings, environment: Environment<'_>, bucket: &str, http: Connector) -> Result<Built, ConfigError> {
    let names = [
        ("endpoint.url", "google_base_url"),
        ("credentials.json", "google_service_account_key"),
        ("credentials.path", "google_service_account"),
    ];
    let values = settings.below("storage.gcs.");
    let has_own = values.contains_key("credentials.json") || values.contains_key("credentials.path");
    let is_anonymous = !has_own && settings.flag("storage.gcs.credentials.default")? == Some(false);
    let options = options((environment, "GOOGLE_"), &values, &names).into_iter();
    let builder =
        options.fold(GoogleCloudStorageBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    let builder = builder.with_bucket_name(bucket).with_skip_signature(is_anonymous).with_disable_bulk_delete(true);
    Ok(builder.with_retry(retries()).with_http_connector(http).build().map(|store| Arc::new(store) as _))
}

fn azure(settings: &Settings, environment: Environment<'_>, container: &str, http: Connector) -> Built {
    let names = [
        ("account.name", "azure_storage_account_name"),
        ("account.key", "azure_storage_account_key"),
        ("sas.token", "azure_storage_sas_key"),
        ("endpoint.url", "azure_storage_endpoint"),
        ("AccountName", "azure_storage_account_name"),
        ("AccountKey", "azure_storage_account_key"),
        ("SharedAccessSignature", "azure_storage_sas_key"),
        ("BlobEndpoint", "azure_storage_endpoint"),
    ];
    let mut values = settings.below("storage.azure.");
    let parts = settings.get("storage.azure.connection.string").unwrap_or_default().split(';');
    values.extend(parts.filter_map(|part| part.split_once('=')).map(|(key, value)| (key.to_owned(), value.to_owned())));
    if let (Some(account), Some(suffix)) = (values.get("AccountName"), values.get("EndpointSuffix")) {
        let endpoint = format!("https://{account}.blob.{suffix}");
        values.entry("BlobEndpoint".to_owned()).or_insert(endpoint);
    }
    let options = options((environment, "AZURE_"), &values, &names).into_iter();
    let builder = options.fold(MicrosoftAzureBuilder::new(), |builder, (key, value)| builder.with_config(key, value));
    Ok(Arc::new(builder.with_container_name(container).with_retry(retries()).with_http_connector(http).build()?))
}
