//! Why a request was rejected, a write dropped or a connection closed.

use crate::diagnosis::Id;
use crate::event::TopicPartition;
use std::fmt;
use std::ops::RangeInclusive;

/// The protocol that a client used on a listener that expects a different one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spoken {
    Tls,
    Http,
    /// Requests without TLS.
    Plaintext,
    /// Requests without a SASL login.
    NoLogin,
    Sasl,
    /// A SASL mechanism that is not enabled.
    OtherMechanism,
    /// The header that load balancers put before a connection.
    Proxy,
    /// Text of any other protocol.
    Text,
}

impl Spoken {
    /// Recognises another protocol by the first four bytes of a connection.
    pub fn of(first: &[u8; 4]) -> Option<Spoken> {
        const HTTP: [&[u8]; 9] = [b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI", b"PATC", b"CONN", b"PRI "];
        match first {
            [0x16, 0x03, ..] => Some(Spoken::Tls),
            _ if HTTP.iter().any(|method| first.starts_with(method)) => Some(Spoken::Http),
            b"PROX" | b"\r\n\r\n" => Some(Spoken::Proxy),
            _ if first.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()) => Some(Spoken::Text),
            _ => None,
        }
    }
}

/// The reason for a rejection. `Display` writes it as a clause without a full stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The client uses another protocol than the listener. `mechanisms` are the listener's SASL mechanisms, if any.
    WrongProtocol {
        spoken: Spoken,
        listener: String,
        protocol: &'static str,
        mechanisms: Vec<&'static str>,
    },
    RequestTooLarge {
        bytes: usize,
        limit: usize,
    },
    BatchTooLarge {
        topic: String,
        bytes: usize,
        limit: usize,
    },
    DiskFull {
        path: String,
    },
    /// `setting` gives the internal `topic` more replicas than there are brokers.
    TooFewBrokers {
        topic: &'static str,
        setting: &'static str,
        replicas: i16,
        brokers: usize,
    },
    OffsetOutOfRange {
        partition: TopicPartition,
        offset: i64,
        held: RangeInclusive<i64>,
    },
    /// A client's `setting` is outside what the broker's settings `limits` allow.
    SettingOutOfRange {
        setting: &'static str,
        value: i64,
        allowed: RangeInclusive<i64>,
        limits: &'static str,
    },
    /// A complete error message that already includes the relevant values.
    Stated(String),
}

impl Cause {
    pub fn stated(text: impl fmt::Display) -> Cause {
        Cause::Stated(text.to_string())
    }

    /// The diagnosis that such a rejection gives, if any.
    pub fn id(&self) -> Option<Id> {
        match self {
            Cause::WrongProtocol { .. } => Some(Id::WrongProtocol),
            Cause::RequestTooLarge { .. } | Cause::BatchTooLarge { .. } => Some(Id::RecordTooLarge),
            Cause::DiskFull { .. } => Some(Id::DiskFull),
            Cause::TooFewBrokers { .. } => Some(Id::TooFewBrokers),
            Cause::OffsetOutOfRange { .. } | Cause::SettingOutOfRange { .. } | Cause::Stated(_) => None,
        }
    }

    /// Returns advice on how to fix the problem, in full sentences.
    pub fn advice(&self) -> Option<String> {
        Some(match self {
            Cause::WrongProtocol { spoken: Spoken::Http | Spoken::Text, .. } => {
                "This port serves Kafka clients only. The web UI, probes and metrics are on the port of --admin-listener."
                    .to_owned()
            }
            Cause::WrongProtocol { spoken: Spoken::Proxy, .. } => {
                "Switch the PROXY protocol off in the load balancer. Kafka does not have it.".to_owned()
            }
            Cause::WrongProtocol { protocol, mechanisms, .. } if mechanisms.is_empty() => {
                format!("Set security.protocol={protocol} in the client, or connect to another listener.")
            }
            Cause::WrongProtocol { protocol, mechanisms, .. } => format!(
                "Set security.protocol={protocol} and sasl.mechanism={} in the client, with its credentials.",
                mechanisms.join(" or ")
            ),
            Cause::RequestTooLarge { .. } => {
                "Send smaller requests, or raise socket.request.max.bytes on the broker.".to_owned()
            }
            Cause::BatchTooLarge { topic, bytes, .. } => format!(
                "Send smaller records, compress them, or raise the limit: kafka-configs --bootstrap-server ADDRESS --alter \
                 --topic {topic} --add-config max.message.bytes={bytes}"
            ),
            Cause::DiskFull { .. } => {
                "Free disk space, lower retention.ms or retention.bytes, or delete topics. Writes resume by themselves."
                    .to_owned()
            }
            Cause::TooFewBrokers { setting, brokers, .. } => {
                format!("Start the missing brokers. If there are no more, set {setting}={} and restart.", brokers.max(&1))
            }
            Cause::OffsetOutOfRange { .. } => "The consumer's auto.offset.reset decides where it continues.".to_owned(),
            Cause::SettingOutOfRange { .. } | Cause::Stated(_) => return None,
        })
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::WrongProtocol { spoken, listener, protocol, .. } => {
                let does = match spoken {
                    Spoken::Tls => "speaks TLS",
                    Spoken::Http => "speaks HTTP",
                    Spoken::Plaintext => "does not use TLS",
                    Spoken::NoLogin => "sends requests without a SASL login",
                    Spoken::Sasl => "tries a SASL login",
                    Spoken::OtherMechanism => {
                        return write!(
                            f,
                            "this client uses a SASL mechanism that the listener {listener} does not have"
                        );
                    }
                    Spoken::Proxy => "sends a header of the PROXY protocol",
                    Spoken::Text => "does not use the Kafka protocol",
                };
                let named = if listener == protocol { String::new() } else { format!(" {listener}") };
                write!(f, "this client {does}, but the listener{named} is {protocol}")
            }
            Cause::RequestTooLarge { bytes, limit } => {
                write!(f, "the request has {bytes} bytes, and socket.request.max.bytes is {limit}")
            }
            Cause::BatchTooLarge { bytes, limit, .. } => {
                write!(f, "the record batch has {bytes} bytes, and the topic's max.message.bytes is {limit}")
            }
            Cause::DiskFull { path } => write!(f, "the disk of {path} is full"),
            Cause::TooFewBrokers { topic, setting, replicas, brokers } => {
                let running = if *brokers == 1 { "1 broker is".to_owned() } else { format!("{brokers} brokers are") };
                write!(f, "{topic} cannot be created: {setting} is {replicas}, but only {running} running")
            }
            Cause::OffsetOutOfRange { partition, offset, held } => write!(
                f,
                "offset {offset} was requested, but {partition} begins at {} and ends at {}",
                held.start(),
                held.end()
            ),
            Cause::SettingOutOfRange { setting, value, allowed, limits } => write!(
                f,
                "the client's {setting} is {value}, and the broker allows {} to {} ({limits})",
                allowed.start(),
                allowed.end()
            ),
            Cause::Stated(text) => f.write_str(text.trim_end_matches('.')),
        }
    }
}
