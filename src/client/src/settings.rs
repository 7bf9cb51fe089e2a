//! The properties that all of Java's clients share, with the same defaults and error messages.
//!
//! Unknown properties are ignored, as in Java. Properties that request an unsupported feature are rejected.

use crate::{Error, Node, Result, Throttling};
use ottla_config::def::{Number, Validator};
use ottla_config::providers::{self, Machine};
use ottla_config::value::{parse_host_port, parse_type, split_list, validate};
use ottla_config::{ConfigError, SecurityProtocol, Type, Value};
use ottla_security::kubernetes::{Kubernetes, RetryPolicy};
use ottla_security::{Credentials, JavaOptions};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub type Properties = BTreeMap<String, String>;

#[derive(Clone, Debug)]
pub struct Config {
    /// The bootstrap addresses, with the node ids -1, -2 and so on.
    pub bootstrap: Vec<Node>,
    /// Whether the bootstrap addresses come from `bootstrap.controllers` (KIP-919).
    pub to_controllers: bool,
    pub client_id: String,
    pub protocol: SecurityProtocol,
    pub credentials: Arc<Credentials>,
    /// The timeout of one attempt.
    pub request_timeout: Duration,
    /// The timeout of a call, including its retries.
    pub api_timeout: Duration,
    pub connection_setup_timeout: Duration,
    /// How long to wait for one of the bootstrap hosts to resolve (KIP-909).
    pub resolve_timeout: Duration,
    pub retries: usize,
    pub retry_backoff: Duration,
    pub retry_backoff_max: Duration,
    pub metadata_max_age: Duration,
    pub throttling: Throttling,
    /// Receives the logger name and message of each warning that Java's clients would log.
    pub warn: fn(&str, &str),
    /// Like `warn`, for errors.
    pub error: fn(&str, &str),
    /// The prefix of each log message, which is printed in brackets.
    pub(crate) log_context: String,
}

impl Config {
    /// Parses the properties as `AdminClientConfig` does.
    pub fn admin(properties: &Properties) -> Result<Config> {
        let keys = Keys(&resolved(properties)?);
        let mut config = Config::common(keys, "AdminClient", "adminclient-1")?;
        config.bootstrap = keys.nodes("bootstrap.servers")?;
        config.retries = keys.count("retries", i32::MAX, 0)?;
        match (config.bootstrap.is_empty(), keys.nodes("bootstrap.controllers")?) {
            (true, controllers) if controllers.is_empty() => {
                return Err(Error::config("You must set either bootstrap.servers or bootstrap.controllers"));
            }
            (true, controllers) => (config.bootstrap, config.to_controllers) = (controllers, true),
            (false, controllers) if controllers.is_empty() => {}
            (false, _) => return Err(Error::config("You cannot set both bootstrap.servers and bootstrap.controllers")),
        }
        if config.api_timeout < config.request_timeout && keys.text("default.api.timeout.ms").is_some() {
            return Err(Error::config(
                "The specified value of default.api.timeout.ms must be no smaller than the value of request.timeout.ms.",
            ));
        }
        config.api_timeout = config.api_timeout.max(config.request_timeout);
        Ok(config)
    }

    /// Parses the shared properties except the bootstrap addresses, whose errors Java's clients report differently.
    pub(crate) fn common(keys: Keys, kind: &str, default_id: &str) -> Result<Config> {
        let protocols = &["SASL_SSL", "PLAINTEXT", "SSL", "SASL_PLAINTEXT"];
        let protocol = keys.valid("security.protocol", "PLAINTEXT", Validator::OneOfIgnoreCase(protocols))?;
        let protocol = SecurityProtocol::for_name(protocol).unwrap_or(SecurityProtocol::Plaintext);
        let security_properties = ottla_security::Keys::new(keys.0.clone(), java_options());
        let credentials = Arc::new(Credentials::of_tool(&security_properties, protocol, ottla_store::aws_keys)?);
        let client_id = keys.text("client.id").filter(|id| !id.is_empty()).unwrap_or(default_id);
        Ok(Config {
            bootstrap: Vec::new(),
            to_controllers: false,
            client_id: client_id.to_owned(),
            protocol,
            credentials,
            request_timeout: keys.millis("request.timeout.ms", Type::Int, 30_000)?,
            api_timeout: keys.millis("default.api.timeout.ms", Type::Int, 60_000)?,
            connection_setup_timeout: keys.millis("socket.connection.setup.timeout.ms", Type::Long, 10_000)?,
            resolve_timeout: keys.millis("bootstrap.resolve.timeout.ms", Type::Long, 0)?,
            retries: usize::MAX,
            // Java's default of 100 ms is several times an Ottla node's startup time, so this default is shorter.
            retry_backoff: keys.millis("retry.backoff.ms", Type::Long, 20)?,
            retry_backoff_max: keys.millis("retry.backoff.max.ms", Type::Long, 1000)?,
            metadata_max_age: keys.millis("metadata.max.age.ms", Type::Long, 300_000)?,
            throttling: Throttling::Retry,
            warn: |_, _| {},
            error: |_, _| {},
            log_context: format!("{kind} clientId={client_id}"),
        })
    }

    /// Logs a warning. `class` is the logger's name below `org.apache.kafka.clients`.
    pub(crate) fn warning(&self, class: &str, text: &str) {
        self.log(self.warn, class, text);
    }

    pub(crate) fn failure(&self, class: &str, text: &str) {
        self.log(self.error, class, text);
    }

    fn log(&self, to: fn(&str, &str), class: &str, text: &str) {
        to(&format!("org.apache.kafka.clients.{class}"), &format!("[{}] {text}", self.log_context));
    }
}

/// Substitutes `${provider:…}` variables, as Java's clients do before they read any property.
pub fn resolved(properties: &Properties) -> Result<Properties> {
    // The file may be shared with programs that use other config providers. Ignore those unless a value needs one.
    if !properties.values().any(|value| value.contains("${")) {
        return Ok(properties.clone());
    }
    let environment = ottla_os::environment::variables();
    let (machine, java) = (Machine(&environment), java_options());
    let places = Kubernetes::new(&machine, &java, RetryPolicy::Startup);
    Ok(providers::resolve_of_client(properties, java.get(providers::AUTOMATIC), &places)?)
}

fn java_options() -> JavaOptions {
    JavaOptions::of_tool(|name| std::env::var(name).ok())
}

/// Typed access to properties.
#[derive(Clone, Copy)]
pub(crate) struct Keys<'a>(pub &'a Properties);

impl<'a> Keys<'a> {
    pub(crate) fn text(self, key: &str) -> Option<&'a str> {
        self.0.get(key).map(|value| ottla_java::trim(value))
    }

    pub(crate) fn list(self, key: &str) -> Vec<String> {
        self.text(key).map(split_list).unwrap_or_default()
    }

    pub(crate) fn valid(self, key: &str, default: &'a str, validator: Validator) -> Result<&'a str> {
        let text = self.text(key).unwrap_or(default);
        validate(key, &validator, Some(&Value::String(text.to_owned())))?;
        Ok(text)
    }

    pub(crate) fn number(self, key: &str, ty: Type, default: i64, min: i64) -> Result<i64> {
        self.valid_number(key, ty, default, Validator::Range { min: Some(Number::Int(min)), max: None })
    }

    pub(crate) fn valid_number(self, key: &str, ty: Type, default: i64, validator: Validator) -> Result<i64> {
        let Some(value) = parse_type(key, self.text(key), ty)? else { return Ok(default) };
        validate(key, &validator, Some(&value))?;
        Ok(value.as_i64().unwrap_or(default))
    }

    pub(crate) fn count(self, key: &str, default: i32, min: u8) -> Result<usize> {
        Ok(self.number(key, Type::Int, default.into(), min.into())? as usize)
    }

    pub(crate) fn millis(self, key: &str, ty: Type, default: i64) -> Result<Duration> {
        Ok(Duration::from_millis(self.number(key, ty, default, 0)?.unsigned_abs()))
    }

    pub(crate) fn flag(self, key: &str) -> Result<Option<bool>> {
        Ok(parse_type(key, self.text(key), Type::Boolean)?.map(|value| value == Value::Boolean(true)))
    }

    pub(crate) fn require(self, key: &str) -> Result<&'a str> {
        self.text(key).ok_or_else(|| {
            Error::config(format!("Missing required configuration \"{key}\" which has no default value."))
        })
    }

    pub(crate) fn reject(self, key: &str, why: &str) -> Result<()> {
        if self.text(key).is_none_or(str::is_empty) { Ok(()) } else { Err(self.invalid(key, why)) }
    }

    pub(crate) fn invalid(self, key: &str, why: &str) -> Error {
        ConfigError::invalid(key, self.text(key).unwrap_or("null"), why).into()
    }

    /// Parses a list of addresses. As in Kafka, errors name `bootstrap.servers` regardless of `key`.
    pub(crate) fn nodes(self, key: &str) -> Result<Vec<Node>> {
        // A password may contain a comma, so a list with secrets is quoted as a whole, without them.
        let text = self.text(key).unwrap_or_default();
        let hidden = Some(ottla_config::secrets::shown_address(text)).filter(|shown| shown != text);
        let invalid = |part: &str, url: &str| {
            Error::config(format!("Invalid {part} in bootstrap.servers: {}", hidden.as_deref().unwrap_or(url)))
        };
        let node = |(url, number): (&String, i32)| match parse_host_port(url) {
            Some((host, Ok(port))) => Ok(Node::new(-number, &host, port.into(), None)),
            Some((_, Err(_))) => Err(invalid("port", url)),
            None => Err(invalid("url", url)),
        };
        self.list(key).iter().filter(|url| !url.is_empty()).zip(1..).map(node).collect()
    }
}

/// Converts a duration to the protocol's 32-bit milliseconds, saturating on overflow.
pub fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
