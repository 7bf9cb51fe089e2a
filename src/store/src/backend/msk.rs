//! Provides AWS credentials to a tool that logs in to Amazon MSK. It blocks, and keeps a key whose renewal fails.

use super::aws_keys::{Chain, KeyError, Origin};
use super::{Environment, s3, variable};
use crate::http::Connector;
use crate::timeouts::{Timeouts, idle_message};
use object_store::aws::AwsCredentialProvider;
use ottla_config::ConfigError;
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
/// A profile's `credential_process` may wait for its user.
const PROFILE_FETCH_TIME_MAX: Duration = Duration::from_secs(60);
/// The pause after a failed renewal. Without it, a source that hangs would delay each login in turn.
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);

/// Opens the named profile, or else the first source that this process has. Blocks until there is a key.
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
        let chain = Chain::new(environment, &BTreeMap::new(), profile_name);
        let source = chain.choose(profile_name.map(|_| Origin::Profile))?;
        let origin = source.origin();
        let http = connector(environment, origin);
        let provider = Provider { origin, credentials: chain.open(source, &http)?, http };
        let last = Mutex::new(LastKey { key: provider.fetch()?, renewal_failed_at: None });
        Ok(Source { provider, region: chain.region, last, warning: Mutex::default() })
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

fn connector(environment: Environment<'_>, origin: Origin) -> Connector {
    let look_up = |name: &str| variable(environment, name).map(str::to_owned);
    let (mut keys, java) = (BTreeMap::new(), JavaOptions::of_tool(look_up));
    s3::trust_ca_bundle(&mut keys, &java, environment);
    Connector {
        client: Arc::new(Client::new(Keys::new(keys, java), Proxies::new(look_up))),
        timeouts: Timeouts::of_call(match origin {
            Origin::Instance => INSTANCE_FETCH_TIME_MAX,
            Origin::Profile => PROFILE_FETCH_TIME_MAX,
            Origin::Variables | Origin::WebIdentity | Origin::Container => FETCH_TIME_MAX,
        }),
    }
}

/// A source's provider, which caches temporary keys until shortly before they expire.
struct Provider {
    origin: Origin,
    credentials: AwsCredentialProvider,
    http: Connector,
}

impl Provider {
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
