//! Errors, modelled on the exceptions of Java's clients. The tools print their classes and messages, and scripts match
//! on them.

use ottla_base::errors::{KafkaError, codes};
use ottla_config::ConfigError;
use std::{fmt, io};

pub type Result<T> = std::result::Result<T, Error>;

const SSL_AUTHENTICATION: &str = "org.apache.kafka.common.errors.SslAuthenticationException";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The name of the exception's class, with its package.
    pub class: &'static str,
    pub message: String,
    /// One of [`codes`]; `UNKNOWN_SERVER_ERROR` for an exception that has none.
    pub code: i16,
    pub cause: Option<Box<Error>>,
}

/// Maps an unknown code to UNKNOWN_SERVER_ERROR, as `Errors.forCode` does.
fn for_code(code: i16) -> KafkaError {
    KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError)
}

/// Returns Kafka's name of a code, as in `UNKNOWN_MEMBER_ID`.
pub fn name_of(code: i16) -> &'static str {
    for_code(code).name()
}

/// Whether the same request may succeed later.
pub fn is_retriable(code: i16) -> bool {
    for_code(code).is_retriable()
}

impl Error {
    pub fn new(class: &'static str, message: impl Into<String>) -> Error {
        Error { class, message: message.into(), code: codes::UNKNOWN_SERVER_ERROR, cause: None }
    }

    /// Returns the exception for an error code, with its default message.
    pub fn of(code: i16) -> Error {
        // NONE has no exception.
        let error = if code == codes::NONE { KafkaError::UnknownServerError } else { for_code(code) };
        Error { code: error.code(), ..Error::new(error.exception(), error.default_message()) }
    }

    /// Returns the exception for an error code, with a custom message.
    pub fn with(code: i16, message: impl Into<String>) -> Error {
        Error { message: message.into(), ..Error::of(code) }
    }

    /// Converts a response's error code and message to a result.
    pub fn check(code: i16, message: Option<&str>) -> Result<()> {
        match (code, message) {
            (codes::NONE, _) => Ok(()),
            (_, Some(message)) => Err(Error::with(code, message)),
            (_, None) => Err(Error::of(code)),
        }
    }

    /// Returns a generic `KafkaException`.
    pub fn kafka(message: impl Into<String>) -> Error {
        Error::new("org.apache.kafka.common.KafkaException", message)
    }

    pub fn timeout(message: impl Into<String>) -> Error {
        Error::with(codes::REQUEST_TIMED_OUT, message)
    }

    pub(crate) fn config(message: impl Into<String>) -> Error {
        Error::new("org.apache.kafka.common.config.ConfigException", message)
    }

    /// Reports bytes that cannot be decoded.
    pub(crate) fn malformed(what: &str, why: &dyn fmt::Display) -> Error {
        Error::new("org.apache.kafka.common.protocol.types.SchemaException", format!("Error reading {what}: {why}"))
    }

    #[must_use]
    pub fn caused_by(self, cause: Error) -> Error {
        Error { cause: Some(Box::new(cause)), ..self }
    }

    /// Drops a retriable error, for callers that try again anyway.
    pub(crate) fn unless_retriable(self) -> Result<()> {
        if self.is_retriable() { Ok(()) } else { Err(self) }
    }

    /// Whether either side rejected the TLS handshake or SASL authentication.
    pub fn is_of_authentication(&self) -> bool {
        let codes = [codes::UNSUPPORTED_SASL_MECHANISM, codes::ILLEGAL_SASL_STATE, codes::SASL_AUTHENTICATION_FAILED];
        self.class == SSL_AUTHENTICATION || codes.contains(&self.code)
    }

    pub fn is_retriable(&self) -> bool {
        is_retriable(self.code)
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Error {
        Error::config(error.0)
    }
}

/// Converts the failure of a connection.
impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        if let Some(own) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
            return own.clone();
        }
        if ottla_net::transport::is_refusal(&error) {
            let cause = Error::new("javax.net.ssl.SSLHandshakeException", error.to_string());
            return Error::new(SSL_AUTHENTICATION, "SSL handshake failed").caused_by(cause);
        }
        let disconnected = Error::new("org.apache.kafka.common.errors.DisconnectException", error.to_string());
        Error { code: codes::NETWORK_EXCEPTION, ..disconnected }
    }
}

/// Wraps the error for callers that know only I/O errors.
impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::other(error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.message)
    }
}

impl std::error::Error for Error {}
