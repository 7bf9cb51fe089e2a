//! S3, and S3-compatible stores.
//!
//! Credentials are looked for in the order of AWS's SDK for Java: the plugin's settings, environment variables, web
//! identity, a profile, the role of the container, the role of the instance.

use super::error::CredentialError;
use super::profile::{Profile, ProfileCredentials};
use super::{Built, Environment, options, retries, variable};
use crate::http::Connector;
use crate::settings::Settings;
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, Checksum};
use ottla_base::config::{ConfigError, properties};
use ottla_security::JavaOptions;
use ottla_security::http::Url;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) fn build(
    settings: &Settings,
    environment: Environment<'_>,
    bucket: &str,
    http: Connector,
) -> Result<Built, ConfigError> {
    const PROVIDER: &str = "storage.aws.credentials.provider.class";
    const CHECK: &str = "storage.aws.certificate.check.enabled";
    const PROVIDERS: [&str; 6] =
        ["Default", "EnvironmentVariable", "WebIdentityTokenFile", "Profile", "Container", "InstanceProfile"];
    let provider =
        settings.get(PROVIDER).map(|class| class.trim_start_matches("software.amazon.awssdk.auth.credentials."));
    let provider = provider.map_or("Default", |class| class.trim_end_matches("CredentialsProvider"));
    if !PROVIDERS.contains(&provider) {
        return Err(settings.invalid(PROVIDER, format!("the supported SDK providers are {}", PROVIDERS.join(", "))));
    }
    if settings.flag(CHECK)? == Some(false) {
        return Err(settings.invalid(
            CHECK,
            "certificates are always checked; set the trusted certificates with storage.ssl.truststore.location",
        ));
    }
    let names = [
        ("s3.region", "aws_region"),
        ("s3.endpoint.url", "aws_endpoint_url_s3"),
        ("aws.access.key.id", "aws_access_key_id"),
        ("aws.secret.access.key", "aws_secret_access_key"),
        ("aws.session.token", "aws_session_token"),
    ];
    // `AWS_SESSION_TOKEN` is valid only with the access key from the environment.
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
    let asks_for_checksums = Settings::or_default(settings.flag("storage.aws.checksum.check.enabled")) == Some(true);
    if builder.get_config_value(&AmazonS3ConfigKey::Checksum).is_none()
        && (asks_for_checksums || is_aws_endpoint(endpoint.as_deref()))
    {
        // A bucket with Object Lock demands a checksum. SHA-256 is computed for the signature anyway.
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    builder = with_metadata_endpoint(builder, &environment);
    if let Some(endpoint) = endpoint {
        let Some((scheme @ ("http" | "https"), host)) = endpoint.split_once("://") else {
            let endpoint = ottla_base::config::secrets::shown_address(&endpoint);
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
    } else if provider == "Profile" || provider == "Default" && !has_credentials(&builder) {
        builder = with_profile(builder, Profile::of(&environment));
    }
    let builder = builder.with_bucket_name(bucket).with_virtual_hosted_style_request(!has_paths);
    // Not every S3-compatible store supports bulk deletion.
    let builder = builder.with_disable_bulk_delete(true).with_retry(retries(&http)).with_http_connector(http);
    Ok(builder.build().map(|store| Arc::new(store) as _))
}

/// Makes `AWS_CA_BUNDLE` the trust store in `keys`, unless another one is configured.
pub(super) fn trust_ca_bundle(keys: &mut BTreeMap<String, String>, java: &JavaOptions, environment: Environment<'_>) {
    if let Some(bundle) = variable(environment, "AWS_CA_BUNDLE")
        && !keys.keys().any(|key| key.starts_with("ssl.truststore."))
        && java.get("javax.net.ssl.trustStore").is_none()
    {
        keys.insert("ssl.truststore.location".to_owned(), bundle.to_owned());
        keys.insert("ssl.truststore.type".to_owned(), "PEM".to_owned());
    }
}

/// Applies the SDKs' variable for the instance metadata service, for which `object_store` has another name.
pub(super) fn with_metadata_endpoint(builder: AmazonS3Builder, environment: Environment<'_>) -> AmazonS3Builder {
    match variable(environment, "AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        Some(url) if builder.get_config_value(&AmazonS3ConfigKey::MetadataEndpoint).is_none() => {
            builder.with_metadata_endpoint(url.trim_end_matches('/'))
        }
        _ => builder,
    }
}

/// Returns whether the endpoint is AWS's own. Other S3 stores may not know its checksums.
fn is_aws_endpoint(endpoint: Option<&str>) -> bool {
    let is_aws = |host: &str| host.trim_end_matches(".cn").ends_with(".amazonaws.com");
    endpoint.is_none_or(|endpoint| Url::parse(endpoint).is_ok_and(|url| url.host_str().is_some_and(is_aws)))
}

/// Whether credentials are configured that take precedence over a profile.
fn has_credentials(builder: &AmazonS3Builder) -> bool {
    let keys = [AmazonS3ConfigKey::AccessKeyId, AmazonS3ConfigKey::WebIdentityTokenFile];
    keys.iter().any(|key| builder.get_config_value(key).is_some())
}

/// Applies a profile's credentials and region. An unusable profile does not prevent startup, because the container's or
/// instance's role may be sufficient.
fn with_profile(mut builder: AmazonS3Builder, profile: Profile) -> AmazonS3Builder {
    let (login, region) = match profile.read() {
        Ok(Some(found)) => found,
        Ok(None) => return builder,
        Err(why) => {
            tracing::warn!(
                "Cannot use the AWS profile {} for the remote storage: {why}. The role of the container or instance is \
                 tried instead. If the profile is needed, correct it and restart the node.",
                profile.name
            );
            return builder;
        }
    };
    if let Some(region) = region.filter(|_| builder.get_config_value(&AmazonS3ConfigKey::Region).is_none()) {
        builder = builder.with_region(region);
    }
    with_login(builder, profile, login)
}

pub(super) fn with_login(builder: AmazonS3Builder, profile: Profile, login: ProfileCredentials) -> AmazonS3Builder {
    match login {
        ProfileCredentials::Keys(_) => builder.with_credentials(Arc::new(profile)),
        ProfileCredentials::WebIdentity { role, token_file } => builder
            .with_config(AmazonS3ConfigKey::RoleArn, role)
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file),
    }
}

/// A properties file with credentials, which another program renews.
#[derive(Debug)]
struct CredentialsFile(String);

impl CredentialsFile {
    fn read(&self) -> Result<AwsCredential, CredentialError> {
        let bytes = ottla_security::read_file(&self.0)?;
        let all =
            properties::parse(&bytes).map_err(|_| CredentialError::WrongFormat { expected: "a properties file" })?;
        let get = |key: &str| all.iter().rfind(|it| it.key.ends_with(key)).map(|it| it.value.trim().to_owned());
        match (get("aws.access.key.id"), get("aws.secret.access.key")) {
            (Some(key_id), Some(secret_key)) => {
                Ok(AwsCredential { key_id, secret_key, token: get("aws.session.token") })
            }
            _ => Err(CredentialError::NoAccessKey),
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

#[cfg(test)]
mod tests {
    use super::is_aws_endpoint;

    #[test]
    fn only_aws_endpoints_get_checksums_by_default() {
        assert!(is_aws_endpoint(None) && is_aws_endpoint(Some("https://s3.cn-north-1.amazonaws.com.cn/")));
        assert!(!is_aws_endpoint(Some("http://minio:9000/.amazonaws.com")));
    }
}
