//! Collects the settings that a container was given but does not apply, and words the rejection.
//!
//! A container reads the configuration of one image. `ottla_config::unapplied` decides which of the other settings
//! matter. No message shows a value, which may be a password.

use super::variable;
use ottla_config::layers::{Setting, environment_setting};
use ottla_config::unapplied::{Risk, demands_security};
use ottla_config::{ConfigError, Origin, Settings, Sources, VOLUME_VARIABLE, properties};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The node's properties file is on standard input. Without this option, the node reads only variables.
    #[arg(long)]
    generated: bool,
    /// The user's file that the generated one includes.
    #[arg(long)]
    mounted: Option<PathBuf>,
    /// A JAAS file that has a section for the broker.
    #[arg(long)]
    jaas: Option<PathBuf>,
    /// The properties files that the node does not read.
    unread: Vec<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("Cannot read the node's configuration: {0}")]
    Input(#[from] io::Error),
    #[error("{0}")]
    Invalid(ConfigError),
    #[error("Cannot read {path}, which may have security settings: {cause}. Remove the file.")]
    Unreadable { path: PathBuf, cause: String },
    #[error(
        "{path} is not read, and its line {line} concerns security or how data is kept. Move its settings into \
         variables, and remove the file. A broker with the default command also reads \
         /mnt/shared/config/server.properties."
    )]
    UnreadFile { path: PathBuf, line: usize },
    #[error(
        "{name} is Bitnami's variable, which this container does not read. {consequence}: rename it to {plain}, or \
         remove it."
    )]
    UnreadVariable { name: String, plain: String, consequence: &'static str },
    #[error("{name} concerns security, and {plain} would override it. Remove one of them.")]
    Overridden { name: String, plain: String },
    #[error(
        "{name} is Bitnami's variable for TLS, and no listener would use it. Choose SSL for a listener and set {key}, \
         or remove it."
    )]
    UnusedTlsVariable { name: String, key: String },
    #[error(
        "{0} configures authentication or TLS, but every listener is PLAINTEXT, so it would not be applied. Choose \
         SASL or SSL in the variables for the listeners or their protocol map, or remove it."
    )]
    NoSecureListener(String),
    #[error("The listener {listener} is PLAINTEXT, and ALLOW_PLAINTEXT_LISTENER is {value}.")]
    Plaintext { listener: String, value: String },
}

pub(super) fn check(arguments: &Arguments) -> Result<(), Error> {
    let environment = crate::environment::variables();
    let node = if arguments.generated { generated_settings(&environment)? } else { own_settings(&environment)? };
    reject(&node, &bitnami_settings(&node, &environment))?;
    arguments.unread.iter().try_for_each(|path| reject(&node, &read(path)?))?;
    if arguments.generated
        && node.is_open_broker()
        && let Some(source) = demand_for_security(arguments, &environment)?
    {
        return Err(Error::NoSecureListener(source));
    }
    let prohibition = variable("ALLOW_PLAINTEXT_LISTENER").filter(|value| !is_one_of(value, &["1", "yes", "true"]));
    node.plaintext_listener()
        .zip(prohibition)
        .map_or(Ok(()), |(listener, value)| Err(Error::Plaintext { listener, value }))
}

fn generated_settings(environment: &[(String, String)]) -> Result<Settings, Error> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    let file = Some(("The generated configuration".into(), &*bytes));
    let mut settings = Settings::load(Sources { file, ..Sources::default() }).map_err(Error::Invalid)?;
    // The scripts write a directory even if the user has chosen none.
    let is_chosen = environment.iter().any(|(name, value)| name == "KAFKA_LOG_DIRS" && !value.is_empty());
    if let Some(dirs) = settings.get("log.dirs").filter(|_| !is_chosen).cloned() {
        settings.set("log.dirs", &dirs.value, Origin::Sample);
    }
    Ok(settings)
}

fn own_settings(environment: &[(String, String)]) -> Result<Settings, Error> {
    let default_log_dir = variable(VOLUME_VARIABLE).unwrap_or_default();
    let sources = Sources { environment: environment.to_vec(), default_log_dir, ..Sources::default() };
    Settings::load(sources).map_err(Error::Invalid)
}

/// Returns what Bitnami's variables would set. The scripts have removed those that they applied.
fn bitnami_settings(node: &Settings, environment: &[(String, String)]) -> Vec<(String, Setting)> {
    let setting = |(name, value): &(String, String)| {
        // The node has this value, although the scripts may have translated it.
        let is_repeated = || variable(&name.replacen("_CFG_", "_", 1)).as_ref() == Some(value);
        let is_enabled = || !is_one_of(value, &["0", "no", "false", "off", "none"]);
        let key = node.bitnami_setting(name).filter(|_| !is_repeated());
        let key = key.or_else(|| tls_setting(name).filter(|_| is_enabled()))?;
        Some((key, Setting { value: value.clone(), origin: Origin::Environment(name.clone()) }))
    };
    environment.iter().filter_map(setting).collect()
}

fn is_one_of(value: &str, words: &[&str]) -> bool {
    words.iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// Returns the setting for which one of Bitnami's own TLS variables stands.
fn tls_setting(variable: &str) -> Option<String> {
    Some(match variable {
        "KAFKA_CERTIFICATE_PASSWORD" => "ssl.key.password".to_owned(),
        "KAFKA_TLS_TYPE" => "ssl.keystore.type".to_owned(),
        "KAFKA_TLS_TRUSTSTORE_FILE" => "ssl.truststore.location".to_owned(),
        "KAFKA_TLS_CLIENT_AUTH" => "ssl.client.auth".to_owned(),
        _ => {
            let listener = variable.strip_prefix("KAFKA_TLS_")?.strip_suffix("_CLIENT_AUTH")?;
            format!("listener.name.{}.ssl.client.auth", listener.to_lowercase())
        }
    })
}

fn read(path: &Path) -> Result<Vec<(String, Setting)>, Error> {
    let properties = std::fs::read(path).map_err(|error| error.to_string()).and_then(|bytes| properties::parse(&bytes));
    let properties = properties.map_err(|cause| Error::Unreadable { path: path.to_owned(), cause })?;
    let origin = |line| Origin::File { path: path.to_owned(), line };
    Ok(properties.into_iter().map(|it| (it.key, Setting { value: it.value, origin: origin(it.line) })).collect())
}

fn reject(node: &Settings, ignored: &[(String, Setting)]) -> Result<(), Error> {
    let Some(&(index, risk)) = node.unapplied(ignored).first() else { return Ok(()) };
    let (key, setting) = ignored[index].clone();
    let name = match setting.origin {
        Origin::File { path, line } => return Err(Error::UnreadFile { path, line }),
        Origin::Environment(name) => name,
        other => other.to_string(),
    };
    let Some(plain) = name.strip_prefix("KAFKA_CFG_").map(|rest| format!("KAFKA_{rest}")) else {
        return Err(Error::UnusedTlsVariable { name, key });
    };
    Err(match risk {
        Risk::Security if variable(&plain).is_some() => Error::Overridden { name, plain },
        Risk::Security => Error::UnreadVariable { name, plain, consequence: "It concerns security" },
        Risk::Data => Error::UnreadVariable { name, plain, consequence: "Data could be lost without it" },
    })
}

/// Returns the file or variable which shows that the user expects authentication or TLS.
fn demand_for_security(arguments: &Arguments, environment: &[(String, String)]) -> Result<Option<String>, Error> {
    if let Some(path) = &arguments.mounted {
        let mounted = read(path)?;
        if Settings::from_pairs(mounted.iter().map(|(key, it)| (&**key, &*it.value))).has_secure_listener() {
            return Ok(Some(path.display().to_string()));
        }
    }
    let demands = |(name, value): &&(String, String)| {
        // A listener's name may have an underscore that was not doubled, so that the variable names no setting.
        let of_listener = || name.strip_prefix("KAFKA_").map(|rest| rest.to_lowercase().replace('_', "."));
        let key = environment_setting(&name.replace("_FILENAME", "_LOCATION")).or_else(of_listener);
        key.is_some_and(|key| demands_security(&key, value))
    };
    let jaas = arguments.jaas.as_ref().map(|path| path.display().to_string());
    Ok(jaas.or_else(|| environment.iter().find(demands).map(|(name, _)| name.clone())))
}
