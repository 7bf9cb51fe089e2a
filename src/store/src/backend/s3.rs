//! S3, and S3-compatible stores. Their credentials are those of the plugin's settings, or else of `aws_keys`.
//!
//! Each `storage.aws.credentials.provider.class` except the default allows only its own source. Access keys in the
//! settings override it, unless it is `ProfileCredentialsProvider`.

use super::aws_keys::{Chain, Origin, USUAL_DOMAIN, domain};
use super::error::{CredentialError, unusable};
use super::{Built, Environment, is_true, retries, variable};
use crate::http::Connector;
use crate::settings::Settings;
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider, Checksum};
use ottla_config::{ConfigError, properties};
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
    const CHECK: &str = "storage.aws.certificate.check.enabled";
    if settings.flag(CHECK)? == Some(false) {
        return Err(settings.invalid(
            CHECK,
            "certificates are always checked; set the trusted certificates with storage.ssl.truststore.location",
        ));
    }
    let chain = Chain::new(environment, &settings.below("storage."), None);
    let mut builder = chain.options.clone().with_credentials(credentials(settings, &chain, &http)?);
    if let Some(region) = &chain.region {
        builder = builder.with_region(region);
    }
    let endpoint = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint]
        .iter()
        .find_map(|key| builder.get_config_value(key));
    let has_paths =
        settings.flag("storage.s3.path.style.access.enabled")?.unwrap_or(endpoint.is_some() || bucket.contains('.'));
    let asks_for_checksums = settings.flag("storage.aws.checksum.check.enabled")? == Some(true);
    if builder.get_config_value(&AmazonS3ConfigKey::Checksum).is_none()
        && (asks_for_checksums || is_aws_endpoint(endpoint.as_deref()))
    {
        // A bucket with Object Lock demands a checksum. SHA-256 is computed for the signature anyway.
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = endpoint.or_else(|| unusual_endpoint(&builder)) {
        let invalid = |why: &str| {
            ConfigError(format!("the endpoint of S3 is {}: {why}", ottla_config::secrets::shown_address(&endpoint)))
        };
        let url = Url::parse(&endpoint).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let mut url = url.ok_or_else(|| invalid("it has to begin with http:// or https://, and be a valid URL"))?;
        if !has_paths {
            url.set_host(Some(&format!("{bucket}.{}", url.host_str().unwrap_or_default())))
                .map_err(|_| invalid("the bucket cannot be part of its host. Enable path-style access"))?;
        }
        builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, url.as_str().trim_end_matches('/'));
    }
    let builder = builder.with_bucket_name(bucket).with_virtual_hosted_style_request(!has_paths);
    // Not every S3-compatible store supports bulk deletion.
    let builder = builder.with_disable_bulk_delete(true).with_retry(retries(&http)).with_http_connector(http);
    Ok(builder.build().map(|store| Arc::new(store) as _))
}

fn credentials(settings: &Settings, chain: &Chain<'_>, http: &Connector) -> Result<AwsCredentialProvider, ConfigError> {
    const FILE: &str = "storage.aws.credentials.file";
    let mut only = origin_of_class(settings)?;
    if let Some(path) = settings.get(FILE) {
        let file = CredentialsFile(path.to_owned());
        file.read().map_err(|why| settings.invalid(FILE, why))?;
        return Ok(Arc::new(file));
    }
    let pair = ["storage.aws.access.key.id", "storage.aws.secret.access.key"];
    if only != Some(Origin::Profile) && pair.iter().any(|key| settings.get(key).is_some()) {
        only = Some(Origin::Variables);
    }
    if only.is_none_or(|only| only == Origin::Variables) && chain.keys().is_err() {
        return Err(ConfigError(format!(
            "the remote storage has only half of an access key: set both {} and {}, or both AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY",
            pair[0], pair[1]
        )));
    }
    Ok(chain.choose(only).and_then(|source| chain.open(source, http)).unwrap_or_else(|why| unusable("S3", why)))
}

/// Returns the only source that the plugin's provider class allows, or `None` for the entire chain.
fn origin_of_class(settings: &Settings) -> Result<Option<Origin>, ConfigError> {
    const CLASS: &str = "storage.aws.credentials.provider.class";
    const PROVIDERS: [(&str, Option<Origin>); 6] = [
        ("Default", None),
        ("EnvironmentVariable", Some(Origin::Variables)),
        ("WebIdentityTokenFile", Some(Origin::WebIdentity)),
        ("Profile", Some(Origin::Profile)),
        ("Container", Some(Origin::Container)),
        ("InstanceProfile", Some(Origin::Instance)),
    ];
    let Some(class) = settings.get(CLASS) else { return Ok(None) };
    let name = class.trim_start_matches("software.amazon.awssdk.auth.credentials.");
    let found = PROVIDERS.iter().find(|(known, _)| *known == name.trim_end_matches("CredentialsProvider"));
    let known = PROVIDERS.map(|(name, _)| name).join(", ");
    found.map(|it| it.1).ok_or_else(|| settings.invalid(CLASS, format!("the supported SDK providers are {known}")))
}

/// Returns the endpoint of S3 in a region whose domain `object_store` does not know.
fn unusual_endpoint(builder: &AmazonS3Builder) -> Option<String> {
    let region = builder.get_config_value(&AmazonS3ConfigKey::Region).filter(|it| domain(it) != USUAL_DOMAIN)?;
    let is_dual = builder.get_config_value(&AmazonS3ConfigKey::UseDualstackEndpoint).is_some_and(|it| is_true(&it));
    Some(format!("https://s3{}.{region}.{}", if is_dual { ".dualstack" } else { "" }, domain(&region)))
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

/// Returns whether the endpoint is AWS's own. Other S3 stores may not know its checksums.
fn is_aws_endpoint(endpoint: Option<&str>) -> bool {
    let is_aws = |host: &str| host.trim_end_matches(".cn").ends_with(".amazonaws.com");
    endpoint.is_none_or(|endpoint| Url::parse(endpoint).is_ok_and(|url| url.host_str().is_some_and(is_aws)))
}

/// A properties file with credentials, which another program renews.
#[derive(Debug)]
struct CredentialsFile(String);

impl CredentialsFile {
    fn read(&self) -> Result<AwsCredential, CredentialError> {
        let text =
            ottla_base::text::decode_or_latin1(&ottla_security::read_file(&self.0)?).map_err(std::io::Error::from)?;
        let all = properties::parse_text(&text)
            .map_err(|_| CredentialError::WrongFormat { expected: "a properties file" })?;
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
    use super::*;

    #[test]
    fn s3_in_china_and_in_the_european_sovereign_cloud_has_its_own_domain() {
        let of = |region| AmazonS3Builder::new().with_region(region);
        assert_eq!(unusual_endpoint(&of("eu-west-1")), None);
        assert_eq!(unusual_endpoint(&of("cn-north-1")).unwrap(), "https://s3.cn-north-1.amazonaws.com.cn");
        let dual = of("eusc-de-east-1").with_config(AmazonS3ConfigKey::UseDualstackEndpoint, "true");
        assert_eq!(unusual_endpoint(&dual).unwrap(), "https://s3.dualstack.eusc-de-east-1.amazonaws.eu");
    }

    #[test]
    fn only_aws_endpoints_get_checksums_by_default() {
        assert!(is_aws_endpoint(None) && is_aws_endpoint(Some("https://s3.cn-north-1.amazonaws.com.cn/")));
        assert!(!is_aws_endpoint(Some("http://minio:9000/.amazonaws.com")));
    }
}
