//! Provides the credential sources of S3 to a tool that logs in to Amazon MSK.
//!
//! Invariant: a source that is configured but unusable is an error. The next source would be another identity.

use super::error::CredentialError;
use super::profile::Profile;
use super::{Environment, options, retries, s3, variable};
use crate::http::Connector;
use crate::timeouts::{Timeouts, idle_message};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredentialProvider};
use ottla_base::config::ConfigError;
use ottla_net::time::{self, Instant};
use ottla_security::http::{Client, Proxies};
use ottla_security::sasl::aws::{AccessKey, KeySource};
use ottla_security::{JavaOptions, Keys};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const FETCH_TIME_MAX: Duration = Duration::from_secs(10);
/// Outside EC2 the metadata address usually does not respond, and the user should learn soon that keys are missing.
const INSTANCE_FETCH_TIME_MAX: Duration = Duration::from_secs(3);
/// The pause after a failed renewal. Without it, a source that hangs would delay each login in turn.
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum KeyError {
    #[error("the profile {name} cannot be used: {why}")]
    Profile { name: String, why: CredentialError },
    #[error("{set} is set, but {missing} is not")]
    Incomplete { set: &'static str, missing: &'static str },
    #[error("none are configured, and AWS_EC2_METADATA_DISABLED excludes the instance's role")]
    NoSource,
    #[error("{}: {why}", .origin.name())]
    Fetch { origin: Origin, why: crate::Error },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    Variables,
    WebIdentity,
    Profile,
    Container,
    Instance,
}

impl Origin {
    fn name(self) -> &'static str {
        match self {
            Origin::Variables => "the environment variables",
            Origin::WebIdentity => "the web identity",
            Origin::Profile => "the profile",
            Origin::Container => "the container's role",
            Origin::Instance => "the EC2 instance's role, which is the last source to try",
        }
    }

    fn failure(self, error: object_store::Error) -> KeyError {
        let why = match error {
            // The outer error would blame S3.
            object_store::Error::Generic { source, .. } => crate::Error::from(&*source),
            other => other.into(),
        };
        KeyError::Fetch { origin: self, why }
    }
}

/// Opens the named profile, or else the first source that this process has. Blocks until there is a key.
#[doc(hidden)]
pub fn aws_keys(profile: Option<&str>) -> Result<Box<dyn KeySource>, ConfigError> {
    match Source::open(&ottla_os::environment::variables(), profile) {
        Ok(source) => Ok(Box::new(source)),
        Err(why) => Err(ConfigError(format!(
            "Cannot get AWS credentials: {why}. {} AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for example from `aws \
             configure export-credentials --format env`",
            if profile.is_some() { "You can remove awsProfileName, and set" } else { "You can set" }
        ))),
    }
}

struct Source {
    provider: Provider,
    region: Option<String>,
    /// The lock also serializes fetches, because each has a runtime of its own and cannot share connections.
    last: Mutex<LastKey>,
    warning: Mutex<Option<String>>,
}

struct LastKey {
    key: AccessKey,
    renewal_failed_at: Option<Instant>,
}

impl Source {
    fn open(environment: Environment<'_>, profile_name: Option<&str>) -> Result<Source, KeyError> {
        let profile = Profile::of(environment).named(profile_name);
        let region = ["AWS_REGION", "AWS_DEFAULT_REGION"].into_iter().find_map(|name| variable(environment, name));
        let region = region.map(str::to_owned).or_else(|| profile.region());
        let (origin, mut builder) = match profile_name {
            Some(_) => (Origin::Profile, of_named_profile(environment, profile)?),
            None => first_source(environment, profile)?,
        };
        if let Some(region) = &region {
            builder = in_region(builder, region);
        }
        let provider = Provider::new(origin, builder, environment)?;
        let last = Mutex::new(LastKey { key: provider.fetch()?, renewal_failed_at: None });
        Ok(Source { provider, region, last, warning: Mutex::default() })
    }
}

impl KeySource for Source {
    fn key(&self) -> AccessKey {
        let mut last = self.last.lock();
        if last.renewal_failed_at.is_none_or(|at| at.elapsed() >= RENEWAL_PAUSE) {
            match self.provider.fetch() {
                Ok(key) => last.key = key,
                Err(why) => {
                    last.renewal_failed_at = Some(Instant::now());
                    *self.warning.lock() = Some(format!(
                        "Cannot renew the AWS credentials from {why}. The previous ones are used, and logins fail once \
                         they expire. Check that source."
                    ));
                }
            }
        }
        last.key.clone()
    }

    fn take_warning(&self) -> Option<String> {
        self.warning.lock().take()
    }

    fn region(&self) -> Option<&str> {
        self.region.as_deref()
    }
}

fn in_region(mut builder: AmazonS3Builder, region: &str) -> AmazonS3Builder {
    // `object_store` does not know that China has another domain.
    if region.starts_with("cn-") && builder.get_config_value(&AmazonS3ConfigKey::StsEndpoint).is_none() {
        builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, format!("https://sts.{region}.amazonaws.com.cn"));
    }
    builder.with_region(region)
}

fn of_named_profile(environment: Environment<'_>, profile: Profile) -> Result<AmazonS3Builder, KeyError> {
    // The other variables are left out, because their keys would take precedence over the profile's web identity.
    let mut builder = AmazonS3Builder::new();
    if let Some(url) = variable(environment, "AWS_ENDPOINT_URL_STS") {
        builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, url);
    }
    match profile.read().and_then(|found| found.ok_or(CredentialError::NoProfileKeys)) {
        Ok((login, _)) => Ok(s3::with_login(builder, profile, login)),
        Err(why) => Err(KeyError::Profile { name: profile.name, why }),
    }
}

/// Chooses a source in the order of AWS's SDK for Java.
fn first_source(environment: Environment<'_>, profile: Profile) -> Result<(Origin, AmazonS3Builder), KeyError> {
    let options = options((environment, "AWS_"), &BTreeMap::new(), &[]).into_iter();
    let builder = options.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value));
    let has = |name: &str| variable(environment, name).is_some();
    let has_pair = |set: &'static str, other: &'static str| match has(set) {
        true if !has(other) => Err(KeyError::Incomplete { set, missing: other }),
        is_set => Ok(is_set),
    };
    if has_pair("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")? {
        return Ok((Origin::Variables, builder));
    }
    if has_pair("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")? {
        return Ok((Origin::WebIdentity, builder));
    }
    if let Some((login, _)) = profile.read().map_err(|why| KeyError::Profile { name: profile.name.clone(), why })? {
        return Ok((Origin::Profile, s3::with_login(builder, profile, login)));
    }
    if has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
        || has_pair("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?
    {
        return Ok((Origin::Container, builder));
    }
    // `object_store` does not know this variable.
    if variable(environment, "AWS_EC2_METADATA_DISABLED").is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
        return Err(KeyError::NoSource);
    }
    Ok((Origin::Instance, s3::with_metadata_endpoint(builder, environment)))
}

/// A provider of `object_store`, which caches temporary keys until shortly before they expire.
struct Provider {
    origin: Origin,
    credentials: AwsCredentialProvider,
    http: Connector,
}

impl Provider {
    fn new(origin: Origin, builder: AmazonS3Builder, environment: Environment<'_>) -> Result<Provider, KeyError> {
        let look_up = |name: &str| variable(environment, name).map(str::to_owned);
        let (mut keys, java) = (BTreeMap::new(), JavaOptions::of_tool(look_up));
        s3::trust_ca_bundle(&mut keys, &java, environment);
        let http = Connector {
            client: Arc::new(Client::new(Keys::new(keys, java), Proxies::new(look_up))),
            timeouts: Timeouts::of_call(if origin == Origin::Instance {
                INSTANCE_FETCH_TIME_MAX
            } else {
                FETCH_TIME_MAX
            }),
        };
        // The providers are only available as part of a store. No request is sent to its bucket.
        let store = builder.with_bucket_name("unused").with_retry(retries(&http)).with_http_connector(http.clone());
        let store = store.build().map_err(|error| origin.failure(error))?;
        Ok(Provider { origin, credentials: Arc::clone(store.credentials()), http })
    }

    fn fetch(&self) -> Result<AccessKey, KeyError> {
        let (origin, limit) = (self.origin, self.http.timeouts.call);
        let fetched =
            self.http.client.block_on(async { time::timeout(limit, self.credentials.get_credential()).await });
        let key = fetched
            .map_err(|error| KeyError::Fetch { origin, why: error.into() })?
            .map_err(|_| KeyError::Fetch { origin, why: crate::Error(idle_message(limit)) })?
            .map_err(|error| origin.failure(error))?;
        Ok(AccessKey { id: key.key_id.clone(), secret: key.secret_key.clone(), session_token: key.token.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sts_in_china_has_its_own_domain() {
        let endpoint =
            |region| in_region(AmazonS3Builder::new(), region).get_config_value(&AmazonS3ConfigKey::StsEndpoint);
        assert_eq!(endpoint("cn-north-1").as_deref(), Some("https://sts.cn-north-1.amazonaws.com.cn"));
        assert_eq!(endpoint("eu-west-1"), None);
    }
}
