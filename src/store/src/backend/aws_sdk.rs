//! Fetches keys with AWS's `aws-config` from the sources that `object_store` does not have. Its requests go through the
//! node's HTTP client.
//!
//! `aws-config` reads variables, such as the endpoint of STS, from the process. They cannot be passed to it.

use super::profile::Profile;
use crate::http::Connector;
use crate::timeouts::idle_message;
use async_trait::async_trait;
use aws_config::Region;
use aws_config::ecs::EcsCredentialsProvider;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_config::provider_config::ProviderConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::http::{HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_types::body::SdkBody;
use http_body_util::BodyExt;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::client::HttpService;
use ottla_net::time::{self, Instant};
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tracing::instrument::WithSubscriber;

/// How long before their expiry keys are renewed, as in `object_store`.
const RENEWAL_MARGIN: Duration = Duration::from_secs(300);
/// When a fetch that hangs is replaced. `aws-config` cannot kill a `credential_process`, so each one leaves a process.
const FETCH_TIME_MAX: Duration = Duration::from_secs(300);
/// The assumed lifetime of keys that have no expiry.
const LIFE_DEFAULT: Duration = Duration::from_secs(3_600);
/// In an error, these words precede text that may contain a secret: a program's output, and STS's copy of the request.
const BEFORE_SECRETS: [&str; 2] = [". Stderr:", "The Canonical String"];

#[derive(Debug)]
pub(super) enum SdkSource {
    /// A profile with an assumed role, single sign-on or `credential_process`.
    Profile(Profile),
    Container,
}

#[derive(Debug)]
pub(super) struct SdkProvider {
    fetcher: Arc<Fetcher>,
    /// Held during a fetch, so that concurrent callers share its outcome.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// A fetch outlives a caller that times out. Otherwise each caller would start another `credential_process`.
    running: Option<JoinHandle<Fetched>>,
    last: Option<Fetched>,
}

#[derive(Debug)]
struct Fetched {
    outcome: Result<Arc<AwsCredential>, String>,
    /// A caller that arrives after this moment fetches again.
    valid_until: Instant,
}

#[async_trait]
impl CredentialProvider for SdkProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let arrived_at = Instant::now();
        let mut state = self.state.lock().await;
        state.finish().await;
        if state.last.as_ref().is_none_or(|fetched| arrived_at >= fetched.valid_until) {
            let fetcher = Arc::clone(&self.fetcher);
            state.running = Some(tokio::spawn(async move { fetcher.fetch().await }));
            state.finish().await;
        }
        let outcome = state.last.as_ref().map(|fetched| fetched.outcome.clone());
        let outcome = outcome.unwrap_or_else(|| Err("the request for keys was cancelled".to_owned()));
        outcome.map_err(|why| object_store::Error::Generic { store: "S3", source: why.into() })
    }
}

impl SdkProvider {
    pub(super) fn new(source: SdkSource, region: &str, http: Connector) -> SdkProvider {
        let fetcher = Arc::new(Fetcher { source, region: Region::new(region.to_owned()), http });
        SdkProvider { fetcher, state: Mutex::default() }
    }
}

impl State {
    /// Waits for the running fetch, if there is one. It has no outcome if its runtime has ended.
    async fn finish(&mut self) {
        if let Some(running) = &mut self.running {
            self.last = running.await.ok();
            self.running = None;
        }
    }
}

#[derive(Debug)]
struct Fetcher {
    source: SdkSource,
    region: Region,
    http: Connector,
}

impl Fetcher {
    async fn fetch(&self) -> Fetched {
        // The library's own log lines would contain the text that `describe` removes.
        let asking = time::timeout(FETCH_TIME_MAX, Box::pin(self.ask()).with_subscriber(tracing::Dispatch::none()));
        let keys = match asking.await.unwrap_or_else(|_| Err(idle_message(FETCH_TIME_MAX).into())) {
            Ok(keys) => keys,
            Err(error) => return Fetched { outcome: Err(self.describe(&*error)), valid_until: Instant::now() },
        };
        #[expect(clippy::disallowed_methods, reason = "keys expire by AWS's clock, which no test moves")]
        let life = keys.expiry().map_or(LIFE_DEFAULT, |end| end.duration_since(SystemTime::now()).unwrap_or_default());
        let credential = AwsCredential {
            key_id: keys.access_key_id().to_owned(),
            secret_key: keys.secret_access_key().to_owned(),
            token: keys.session_token().map(str::to_owned),
        };
        Fetched {
            outcome: Ok(Arc::new(credential)),
            valid_until: Instant::now() + (life - RENEWAL_MARGIN.min(life / 2)),
        }
    }

    /// Builds a new provider each time, because one reads its files only once, and other programs renew them.
    async fn ask(&self) -> Result<Credentials, BoxError> {
        let connector = SharedHttpConnector::new(Transport(self.http.clone()));
        let config = ProviderConfig::without_region()
            .with_region(Some(self.region.clone()))
            .with_http_client(http_client_fn(move |_, _| connector.clone()));
        let SdkSource::Profile(profile) = &self.source else {
            return Ok(EcsCredentialsProvider::builder().configure(&config).build().provide_credentials().await?);
        };
        let [of_config, of_credentials] = profile.texts()?;
        let files = EnvConfigFiles::builder()
            .with_contents(EnvConfigFileKind::Config, of_config)
            .with_contents(EnvConfigFileKind::Credentials, of_credentials);
        let provider = ProfileFileCredentialsProvider::builder().configure(&config).profile_name(&profile.name);
        Ok(provider.profile_files(files.build()).build().provide_credentials().await?)
    }

    fn describe(&self, error: &(dyn Error + 'static)) -> String {
        // A `CredentialsError` only names the kind of its cause.
        let causes = std::iter::successors(Some(error), |&error| error.source());
        let causes = causes.filter(|cause| !cause.is::<CredentialsError>() || cause.source().is_none());
        let mut why = Vec::from_iter(causes.map(ToString::to_string)).join(": ");
        if let Some(end) = BEFORE_SECRETS.iter().filter_map(|words| why.find(words)).min() {
            why.truncate(end);
        }
        match &self.source {
            SdkSource::Profile(profile) => format!("the profile {} gives no keys: {why}", profile.name),
            SdkSource::Container => format!("AWS_CONTAINER_CREDENTIALS_FULL_URI gives no keys: {why}"),
        }
    }
}

#[derive(Debug)]
struct Transport(Connector);

impl HttpConnector for Transport {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let http = self.0.clone();
        HttpConnectorFuture::new(async move { exchange(http, request).await.map_err(ConnectorError::io) })
    }
}

/// Sends a request. No request for keys has a streamed body, and the connector bounds the response.
async fn exchange(http: Connector, request: HttpRequest) -> Result<HttpResponse, BoxError> {
    let request = request.try_into_http1x()?.map(|body| body.bytes().unwrap_or_default().to_vec().into());
    let (head, body) = http.call(request).await?.into_parts();
    let body = SdkBody::from(body.collect().await?.to_bytes());
    Ok(hyper::Response::from_parts(head, body).try_into()?)
}
