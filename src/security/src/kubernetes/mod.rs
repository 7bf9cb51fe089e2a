//! Secrets and ConfigMaps, from the API server of the pod that this process runs in. It blocks.
//!
//! The settings have the names of fabric8's client, which Strimzi's providers use: each is a Java system property, or
//! else an environment variable with the same name in upper case and with `_` for `.`.
//!
//! Invariants
//! - The server's certificate and name are always verified, against only the pod's CA.
//! - The token is read for each request, and goes to that server only: over TLS, without proxies or redirects.
//! - No error contains the token, or any part of a response except its status.
//!
//! Deliberately absent: kubeconfig files, and credentials other than the service account's.

#[cfg(test)]
mod tests;

use crate::http::header::{ACCEPT, AUTHORIZATION, HeaderValue};
use crate::http::{Client, CompleteResponse, Failure, Method, Pauses, Proxies, Request, Url};
use crate::{JavaOptions, Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_config::ConfigError;
use ottla_config::providers::{ObjectData, ObjectKind, Places};
use serde_json::Value;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

const LOGGER: &str = "io.strimzi.kafka.AbstractKubernetesConfigProvider";
const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Settings that would choose another server, CA or user.
const UNSUPPORTED: [&str; 9] = [
    "kubeconfig",
    "kubernetes.auth.basic.username",
    "kubernetes.auth.token",
    "kubernetes.certs.ca.data",
    "kubernetes.certs.client.data",
    "kubernetes.certs.client.file",
    "kubernetes.impersonate.username",
    "kubernetes.keystore.file",
    "kubernetes.truststore.file",
];
/// An object has at most 1 MiB of data. JSON's escapes and the annotations make it larger.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// The maximum number of objects in one configuration. A dynamic setting could otherwise refer to thousands.
const OBJECTS_MAX: usize = 100;
const REQUEST_TIME_MAX: Duration = Duration::from_secs(if cfg!(test) { 120 } else { 10 });
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Each evaluation of a configuration has a client of its own, but `Retry-After` applies to the next one too.
static PAUSES: LazyLock<Arc<Pauses>> = LazyLock::new(Arc::default);

/// The retry policy for an unavailable API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPolicy {
    /// At startup, retry for up to 30 s in total.
    Startup,
    /// Try once, for up to 10 s in total. A running node has other work, and retries later.
    Running,
}

/// Extends `places` with Kubernetes objects. Each object is fetched on first use and then cached, so an instance serves
/// one evaluation of a configuration.
pub struct Kubernetes<'a> {
    places: &'a dyn Places,
    java: &'a JavaOptions,
    retry_policy: RetryPolicy,
    server: OnceCell<Result<ApiServer>>,
    fetched: RefCell<BTreeMap<Object, Result<ObjectData>>>,
}

opaque!(Kubernetes<'_>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Object {
    kind: ObjectKind,
    namespace: String,
    name: String,
}

struct ApiServer {
    client: Client,
    url: Url,
    token_file: String,
    /// The deadline for fetching all objects.
    deadline: Instant,
}

impl<'a> Kubernetes<'a> {
    pub fn new(places: &'a dyn Places, java: &'a JavaOptions, retry_policy: RetryPolicy) -> Kubernetes<'a> {
        Kubernetes { places, java, retry_policy, server: OnceCell::new(), fetched: RefCell::default() }
    }

    /// The values of a Secret, decoded. `path` is `NAMESPACE/NAME`, or `NAME` in the pod's own namespace.
    #[cfg(test)]
    pub(crate) fn secret(&self, path: &str) -> Result<ObjectData> {
        self.object(ObjectKind::Secret, path)
    }

    /// Whether an object has been requested.
    pub fn was_asked(&self) -> bool {
        self.server.get().is_some()
    }

    fn setting(&self, name: &str) -> Option<String> {
        let set = self.java.get(name).map(str::to_owned).filter(|value| !value.is_empty());
        set.or_else(|| self.places.variable(&variable_of(name))).filter(|value| !value.is_empty())
    }

    fn file(&self, setting: &str, name: &str) -> String {
        self.setting(setting).unwrap_or_else(|| format!("{ACCOUNT_DIR}/{name}"))
    }

    fn named(&self, kind: ObjectKind, path: &str) -> Result<Object> {
        let (namespace, name) = match path.split_once('/') {
            Some((namespace, name)) => (Some(namespace), name),
            None => (None, path),
        };
        if !is_name(name) || !namespace.is_none_or(is_name) {
            return Err(ConfigError(format!(
                "Invalid path {path}. It has to be in format <namespace>/<secret> (or <secret> for default namespace)."
            )));
        }
        let namespace = namespace.map_or_else(|| self.own_namespace(), |namespace| Ok(namespace.to_owned()))?;
        Ok(Object { kind, namespace, name: name.to_owned() })
    }

    fn own_namespace(&self) -> Result<String> {
        let file = self.file("kubenamespace", "namespace");
        let namespace = self.setting("kubernetes.namespace").or_else(|| text_of(&file).ok());
        namespace.filter(|namespace| is_name(namespace)).ok_or_else(|| {
            ConfigError(format!("A path has no namespace, and neither KUBERNETES_NAMESPACE nor {file} names one"))
        })
    }

    fn api_server(&self) -> Result<ApiServer> {
        if let Some(name) = UNSUPPORTED.iter().find(|name| self.setting(name).is_some()) {
            let variable = variable_of(name);
            return Err(ConfigError(format!(
                "{variable} or -D{name} is set, but Ottla reaches Kubernetes only with the files of a service account"
            )));
        }
        let url = self.url()?;
        let authority = self.file("kubernetes.certs.ca.file", "ca.crt");
        let trust = [("ssl.truststore.type", "PEM"), ("ssl.truststore.location", authority.as_str())];
        let trust = trust.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
        let keys = Keys::new(trust.collect(), self.java.clone());
        // Without a trust store, the system's CAs would be trusted.
        keys.get("ssl.truststore.location").ok_or(ConfigError("KUBERNETES_CERTS_CA_FILE is blank".into()))?;
        let client = Client::with_pauses(keys, Proxies::new(|_| None), Arc::clone(&PAUSES));
        client.load_tls()?;
        let time_max = match self.retry_policy {
            RetryPolicy::Startup => Duration::from_secs(30),
            RetryPolicy::Running => REQUEST_TIME_MAX,
        };
        let token_file = self.file("kubernetes.auth.serviceAccount.token", "token");
        Ok(ApiServer { client, url, token_file, deadline: Instant::now() + time_max })
    }

    fn url(&self) -> Result<Url> {
        let of_service = || {
            let (host, port) = (self.setting("kubernetes.service.host")?, self.setting("kubernetes.service.port")?);
            let is_ipv6 = host.parse::<std::net::Ipv6Addr>().is_ok();
            Some(if is_ipv6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
        };
        let address = self.setting("kubernetes.master").or_else(of_service).ok_or_else(|| {
            ConfigError("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set, as they are in a pod".into())
        })?;
        let url = Url::parse(&if address.contains("://") { address } else { format!("https://{address}") }).ok();
        url.filter(|url| url.scheme() == "https" && url.username().is_empty() && url.password().is_none()).ok_or_else(
            || {
                ConfigError(
                    "KUBERNETES_MASTER or KUBERNETES_SERVICE_HOST must be an https address without credentials".into(),
                )
            },
        )
    }

    fn fetch(&self, object: &Object) -> Result<ObjectData> {
        let server = self.server.get_or_init(|| self.api_server()).as_ref().map_err(|error| object.failed(error))?;
        let mut pause = PAUSE_MIN;
        let response = loop {
            let failure = match server.get(object) {
                Ok(response) => break response,
                Err(failure) => failure,
            };
            let why = format!("{}: {failure}", server.url.origin().ascii_serialization());
            if failure.is_final
                || self.retry_policy == RetryPolicy::Running
                || Instant::now() + 2 * pause >= server.deadline
            {
                return Err(object.failed(why));
            }
            if pause == PAUSE_MIN {
                tracing::warn!(
                    target: LOGGER,
                    "{}. Retrying for up to 30 s. If that fails too, check that the pod can reach the Kubernetes API \
                     server.",
                    object.failed(why)
                );
            }
            std::thread::sleep(pause);
            pause = PAUSE_MAX.min(2 * pause);
        };
        let Object { kind, namespace, name } = object;
        match response.status.as_u16() {
            200 => data(*kind, &response.body).ok_or_else(|| object.failed(format!("the response is not a {kind:?}"))),
            401 => Err(object.failed(format!("the API server does not accept the token in {}", server.token_file))),
            403 => Err(object.failed(format!(
                "it is forbidden. The pod's service account needs a RoleBinding in {namespace} to a Role with \
                 apiGroups: [\"\"], resources: [{}], resourceNames: [{name}], verbs: [get]",
                object.resource()
            ))),
            404 => Err(ConfigError(format!("{kind:?} {name} in namespace {namespace} not found"))),
            status => Err(object.failed(format!("the API server returned status {status}"))),
        }
    }
}

impl Places for Kubernetes<'_> {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.places.read(path)
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        self.places.real_path(path)
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.places.variable(name)
    }

    fn object(&self, kind: ObjectKind, path: &str) -> Result<ObjectData> {
        let object = self.named(kind, path)?;
        let mut fetched = self.fetched.borrow_mut();
        if fetched.len() >= OBJECTS_MAX && !fetched.contains_key(&object) {
            return Err(object.failed(format!("a configuration may name at most {OBJECTS_MAX} objects")));
        }
        fetched.entry(object).or_insert_with_key(|object| self.fetch(object)).clone()
    }
}

impl ApiServer {
    /// Requests an object. A transient status (429 or 5xx) is returned as a retriable failure.
    fn get(&self, object: &Object) -> std::result::Result<CompleteResponse, Failure> {
        let unusable = |why: &str| Failure { why: format!("the token in {} {why}", self.token_file), is_final: true };
        let token = text_of(&self.token_file).map_err(|error| unusable(&format!("cannot be read: {error}")))?;
        let mut login = HeaderValue::from_str(&format!("Bearer {token}")).map_err(|_| unusable("is malformed"))?;
        login.set_sensitive(true);
        let Object { namespace, name, .. } = object;
        let mut url = self.url.clone();
        let base = self.url.path().trim_end_matches('/');
        url.set_path(&format!("{base}/api/v1/namespaces/{namespace}/{}/{name}", object.resource()));
        let mut request = Request::new(Method::GET, url);
        request.headers_mut().extend([(AUTHORIZATION, login), (ACCEPT, HeaderValue::from_static("application/json"))]);
        let left = self.deadline.saturating_duration_since(Instant::now());
        let time_max = Duration::from_secs(left.as_secs_f64().ceil() as u64).min(REQUEST_TIME_MAX);
        if time_max.is_zero() {
            return Err(Failure { why: "reading other objects has used up the timeout".into(), is_final: true });
        }
        let response = self.client.call_blocking(request, RESPONSE_BYTES_MAX, time_max)?;
        match response.status.as_u16() {
            status @ (429 | 500..) => Err(Failure { why: format!("it returned status {status}"), is_final: false }),
            _ => Ok(response),
        }
    }
}

impl Object {
    fn resource(&self) -> &'static str {
        match self.kind {
            ObjectKind::Secret => "secrets",
            ObjectKind::ConfigMap => "configmaps",
        }
    }

    fn failed(&self, why: impl std::fmt::Display) -> ConfigError {
        let Object { kind, namespace, name } = self;
        ConfigError(format!("Failed to retrieve {kind:?} {name} from Kubernetes namespace {namespace}: {why}"))
    }
}

fn data(kind: ObjectKind, body: &[u8]) -> Option<ObjectData> {
    let object = serde_json::from_slice::<Value>(body).ok().filter(|object| object["kind"] == format!("{kind:?}"))?;
    let decoded = |(key, value): (&String, &Value)| {
        let value = match kind {
            ObjectKind::Secret => STANDARD.decode(value.as_str()?).ok()?,
            ObjectKind::ConfigMap => value.as_str()?.into(),
        };
        Some((key.clone(), value))
    };
    object["data"].as_object().into_iter().flatten().map(decoded).collect::<Option<_>>().map(Arc::new)
}

/// Validates a name before it becomes part of a URL, where `..` would allow path traversal.
fn is_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    name.starts_with(is_plain) && name.len() <= 253 && name.chars().all(|one| is_plain(one) || ".-".contains(one))
}

fn variable_of(setting: &str) -> String {
    setting.to_uppercase().replace('.', "_")
}

fn text_of(file: &str) -> io::Result<String> {
    crate::read_text(file).map(|text| text.trim().to_owned())
}
