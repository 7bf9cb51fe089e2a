//! The errors of `rpk`.

use super::equivalents::SUPPORTED;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("this command is not available in Ottla's image. Use {equivalent}.\n{}", SUPPORTED)]
    UnsupportedCommand { equivalent: &'static str },
    #[error("{flag} is not supported by this command in Ottla's image. The supported flags are: {allowed}")]
    UnsupportedFlag { flag: String, allowed: String },
    /// The message omits the value, which may be a password.
    #[error(
        "{0} asks for authentication or TLS, which Ottla cannot configure from Redpanda's settings. Remove it, or \
         use the image's default command with KAFKA_* variables, and Kafka's tools with --command-config."
    )]
    Security(String),
    #[error("invalid value {value:?} for {name}: expected {expected}")]
    Invalid { name: String, value: String, expected: &'static str },
    #[error("cannot read {name}: {reason}")]
    Unreadable { name: String, reason: String },
    #[error("{0} contains Redpanda's data, which Ottla cannot read. Nothing was changed. Use a new, empty volume.")]
    RedpandaData(String),
    #[error(
        "{volume} contains a node's data, but this node would start without data in {directory}. To keep the data, set \
         KAFKA_LOG_DIRS={volume}. To start without it, remove that volume."
    )]
    UnusedVolume { volume: String, directory: String },
    #[error("the request to {servers} failed: {reason}")]
    Request { servers: String, reason: String },
    #[error(
        "cannot tell which Kafka port belongs to {0}, so nothing was changed. Add `-X brokers=HOST:PORT` for that host."
    )]
    UnknownKafkaPort(String),
    #[error("the broker rejected the request: {0}")]
    Rejected(String),
    #[error("this command expects {0}")]
    Usage(&'static str),
    #[error(
        "the setting {0} does not exist in Ottla. `kafka-configs --describe --all --broker ID` lists the settings."
    )]
    NoSuchSetting(String),
    #[error(
        "{name} cannot be changed while this broker runs, so nothing was changed. Start the broker with \
         `redpanda start --set {name}={value}`."
    )]
    StartupSetting { name: String, value: String },
    #[error(
        "{name} was stored, but the broker still uses {property}={value}. Check for a per-broker override with \
         `kafka-configs --describe --broker ID`."
    )]
    NotInEffect { name: String, property: &'static str, value: String },
}

impl Error {
    pub(super) fn invalid(name: &str, value: &str, expected: &'static str) -> Error {
        Error::Invalid { name: name.to_owned(), value: value.to_owned(), expected }
    }

    pub(super) fn unreadable(name: &str, reason: impl ToString) -> Error {
        Error::Unreadable { name: name.to_owned(), reason: reason.to_string() }
    }
}
