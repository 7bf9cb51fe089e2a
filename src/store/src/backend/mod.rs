//! Configures `object_store` for S3, GCS, Azure or a directory, without sending a request. The settings of Aiven's
//! plugin take precedence over the variables of each cloud (`AWS_*`, `GOOGLE_*`, `AZURE_*`).

mod aws_keys;
mod aws_sdk;
mod azure;
mod error;
mod federation;
mod gcs;
pub(crate) mod msk;
mod profile;
mod s3;

use crate::http::Connector;
use crate::settings::Settings;
use crate::timeouts::Timeouts;
use object_store::local::LocalFileSystem;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use ottla_config::{ConfigError, STORAGE_URL};
use ottla_os::path::{from_url_path, ordinary, verbatim};
use ottla_security::http::{Client, Proxies};
use ottla_security::{JavaOptions, Keys};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

const CLASS: &str = "storage.backend.class";
const PACKAGE: &str = "io.aiven.kafka.tieredstorage.storage.";
/// For each backend: Aiven's class, the URL scheme, and the setting that holds the bucket, container or directory.
const KINDS: [(&str, &str, &str); 4] = [
    ("s3.S3Storage", "s3", "storage.s3.bucket.name"),
    ("gcs.GcsStorage", "gs", "storage.gcs.bucket.name"),
    ("azure.AzureBlobStorage", "az", "storage.azure.container.name"),
    ("filesystem.FileSystemStorage", "file", "storage.root"),
];

type Environment<'a> = &'a [(String, String)];

pub(crate) struct Backend {
    pub objects: Arc<dyn ObjectStore>,
    /// The root of a store that is a directory.
    pub directory: Option<PathBuf>,
    /// The HTTP client, if it has a key store or a trust store of its own.
    pub secured: Option<Arc<Client>>,
    /// The URL's path after the bucket, ending with a slash.
    pub prefix: String,
    /// The store's name in the log.
    pub name: String,
}

impl Backend {
    pub(crate) fn of(
        settings: &Settings,
        environment: Environment<'_>,
        timeouts: Timeouts,
    ) -> Result<Backend, ConfigError> {
        let (scheme, place, prefix) = location(settings)?;
        let name = format!("{scheme}://{place}");
        let mut keys = settings.below("storage.");
        let java = JavaOptions::of(|name| variable(environment, name).map(str::to_owned));
        if scheme == "s3" {
            s3::trust_ca_bundle(&mut keys, &java, environment);
        }
        let has_stores = scheme != "file" && keys.keys().any(|key| key.starts_with("ssl."));
        let client = Arc::new(Client::new(Keys::new(keys, java), proxies(settings, environment)?));
        let secured = has_stores.then(|| Arc::clone(&client));
        let http = Connector { client, timeouts };
        let (objects, directory) = match scheme {
            "s3" => (s3::build(settings, environment, &place, http)?, None),
            "gs" => (gcs::build(settings, environment, &place, http)?, None),
            "az" => (azure::build(settings, environment, &place, http), None),
            _ => (Ok(Arc::new(LocalFileSystem::new().with_fsync(true)) as _), Some(directory(settings, &place)?)),
        };
        let objects =
            objects.map_err(|error| ConfigError(format!("the remote storage {name} cannot be used: {error}")))?;
        Ok(Backend { objects, directory, secured, prefix, name })
    }
}

/// Returns the endpoints and accounts that are configured for the store `name`, without secrets.
pub(crate) fn servers(settings: &Settings, environment: Environment<'_>, name: &str) -> String {
    let (keys, variables): (&[&str], &[&str]) = match name.split(':').next() {
        Some("s3") => (&["s3.endpoint.url"], &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]),
        Some("gs") => (&["gcs.endpoint.url"], &[]),
        Some("az") => (
            &["azure.endpoint.url", "azure.account.name", "azure.connection.string"],
            &["AZURE_STORAGE_ENDPOINT", "AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_CONNECTION_STRING"],
        ),
        _ => (&[], &[]),
    };
    let set = keys.iter().filter_map(|key| settings.get(&format!("storage.{key}")));
    let values = set.chain(variables.iter().filter_map(|name| variable(environment, name)));
    // Only these fields of a connection string say where the store is.
    let places = values.flat_map(|value| value.split(';')).filter_map(|field| match field.split_once('=') {
        Some((key, value)) => ["accountname", "blobendpoint"].contains(&&*key.trim().to_lowercase()).then_some(value),
        None => Some(field),
    });
    let places: BTreeSet<&str> = places.map(|it| it.trim().trim_end_matches('/')).filter(|it| !it.is_empty()).collect();
    Vec::from_iter(places).join(" ")
}

/// Returns a variable, unless it is empty.
fn variable<'a>(environment: Environment<'a>, name: &str) -> Option<&'a str> {
    environment.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| value.as_str())
}

/// Reads a flag as `object_store` does.
fn is_true(flag: &str) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|word| word.eq_ignore_ascii_case(flag))
}

/// Returns the plugin's SOCKS5 proxy if there is one, otherwise the proxies of the environment.
fn proxies(settings: &Settings, environment: Environment<'_>) -> Result<Proxies, ConfigError> {
    const PORT: &str = "storage.proxy.port";
    let Some(host) = settings.get("storage.proxy.host") else {
        return Ok(Proxies::new(|name| variable(environment, name).map(str::to_owned)));
    };
    let port = settings.number(PORT, 1..=65_535)?.ok_or_else(|| settings.invalid(PORT, "a proxy needs its port"))?;
    let encoded = |key| settings.get(key).map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string());
    let password = encoded("storage.proxy.password").unwrap_or_default();
    let login = encoded("storage.proxy.username").map(|user| format!("{user}:{password}@")).unwrap_or_default();
    Ok(Proxies::new(|name| match name {
        "all_proxy" => Some(format!("socks5h://{login}{host}:{port}")),
        _ if name.to_ascii_lowercase().ends_with("_proxy") => None,
        _ => variable(environment, name).map(str::to_owned),
    }))
}

/// Returns the scheme, the bucket or directory, and the prefix.
fn location(settings: &Settings) -> Result<(&'static str, String, String), ConfigError> {
    let Some(url) = &settings.url else {
        let class = settings.required(CLASS)?.strip_prefix(PACKAGE);
        let known = KINDS.map(|kind| kind.0).join(", ");
        let kind = KINDS.iter().find(|kind| Some(kind.0) == class);
        let (_, scheme, key) =
            kind.ok_or_else(|| settings.invalid(CLASS, format!("the built-in classes are {known} of {PACKAGE}")))?;
        return Ok((scheme, settings.required(key)?.to_owned(), String::new()));
    };
    if settings.get(CLASS).is_some() {
        return Err(settings.invalid(CLASS, format!("set either this setting or {STORAGE_URL}")));
    }
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let scheme = KINDS.iter().map(|kind| kind.1).find(|known| known.eq_ignore_ascii_case(scheme));
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = prefix.trim_end_matches('/');
    let has_credentials = bucket.contains(['@', ':']) || rest.contains('?');
    match scheme {
        Some("file") if bucket.is_empty() && !prefix.is_empty() => {
            Ok(("file", percent_encoding::percent_decode_str(rest).decode_utf8_lossy().into_owned(), String::new()))
        }
        Some(scheme) if scheme != "file" && !bucket.is_empty() && !has_credentials => {
            Ok((scheme, bucket.to_owned(), if prefix.is_empty() { String::new() } else { format!("{prefix}/") }))
        }
        _ => Err(ConfigError(format!(
            "{STORAGE_URL} is {}, but must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or \
             file:///DIRECTORY",
            if url.contains(['@', '?']) { "a URL with a login or a query" } else { url }
        ))),
    }
}

/// Returns a directory store's root. A root from a URL is created by the first upload, but `storage.root` must exist.
fn directory(settings: &Settings, path: &str) -> Result<PathBuf, ConfigError> {
    let rejection = |why: &dyn std::fmt::Display| match settings.url {
        Some(_) => ConfigError(format!("{STORAGE_URL} is file://{path}: {why}")),
        None => settings.invalid("storage.root", why),
    };
    // On Windows, the two conversions add the current drive to a path that has none.
    let root = ordinary(&verbatim(std::path::Path::new(from_url_path(path)))).into_owned();
    match std::fs::canonicalize(&root) {
        Ok(found) if found.is_dir() => Ok(ordinary(&found).into_owned()),
        Ok(_) => Err(rejection(&"that is not a directory")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && settings.url.is_some() => Ok(root),
        Err(error) => Err(rejection(&error)),
    }
}

type Built = object_store::Result<Arc<dyn ObjectStore>>;

/// Allows few and quick retries, because a failed task runs again anyway. The connector retries uploads for longer.
fn retries(http: &Connector) -> RetryConfig {
    RetryConfig { backoff: BackoffConfig::default(), max_retries: 3, retry_timeout: http.timeouts.call }
}

/// Returns `object_store`'s options: the variables with the prefix `prefix`, then Aiven's settings, translated by
/// `names`.
fn options<K: FromStr>(
    (environment, prefix): (Environment<'_>, &str),
    values: &BTreeMap<String, String>,
    names: &[(&str, &str)],
) -> Vec<(K, String)> {
    let variables = environment.iter().filter(|(name, value)| name.starts_with(prefix) && !value.is_empty());
    let variables = variables.map(|(name, value)| (name.to_ascii_lowercase(), value));
    let set = names.iter().filter_map(|(key, name)| Some(((*name).to_owned(), values.get(*key)?)));
    variables.chain(set).filter_map(|(name, value)| Some((name.parse().ok()?, value.clone()))).collect()
}
