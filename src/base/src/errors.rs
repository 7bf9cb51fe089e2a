//! Kafka's error codes (`org.apache.kafka.common.protocol.Errors`), for brokers and clients alike.
//! [`ApiError`] is a code with the text that a response carries.

use std::fmt;

macro_rules! kafka_errors {
    ($($variant:ident = $code:literal, $name:ident, $kind:ident, $exception:literal, $message:literal;)*) => {
        /// The codes as plain numbers, for comparisons with the fields of a response.
        pub mod codes {
            $(pub const $name: i16 = $code;)*
        }

        /// One of Kafka's error codes.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        #[serde(into = "i16", try_from = "i16")]
        #[repr(i16)]
        pub enum KafkaError {
            $(#[doc = concat!("`", stringify!($name), "`")] $variant = $code,)*
        }

        impl KafkaError {
            /// Every code, ascending.
            pub const ALL: &'static [KafkaError] = &[$(KafkaError::$variant,)*];

            /// Kafka's name, as in `UNKNOWN_MEMBER_ID`.
            pub fn name(self) -> &'static str {
                match self { $(KafkaError::$variant => stringify!($name),)* }
            }

            /// The error of `code`; `None` for a number that 4.4.0 does not know.
            pub fn from_code(code: i16) -> Option<KafkaError> {
                match code { $($code => Some(KafkaError::$variant),)* _ => None }
            }

            /// Whether stock clients try again by themselves (the exception is a `RetriableException`).
            pub fn is_retriable(self) -> bool {
                match self { $(KafkaError::$variant => kafka_errors!(@$kind),)* }
            }

            /// The class of the exception that Java's clients throw, with its package. Empty for `NONE`.
            pub fn exception(self) -> &'static str {
                match self { $(KafkaError::$variant => $exception,)* }
            }

            /// The text that clients show if a response has none. Empty for `NONE`.
            pub fn default_message(self) -> &'static str {
                match self { $(KafkaError::$variant => $message,)* }
            }
        }
    };
    (@retriable) => { true };
    (@fatal) => { false };
}

mod generated;

pub use generated::{KafkaError, codes};

impl KafkaError {
    /// The number on the wire.
    pub fn code(self) -> i16 {
        self as i16
    }

    pub fn is_none(self) -> bool {
        self == KafkaError::None
    }
}

impl From<KafkaError> for i16 {
    fn from(error: KafkaError) -> i16 {
        error.code()
    }
}

impl TryFrom<i16> for KafkaError {
    type Error = String;

    fn try_from(code: i16) -> Result<KafkaError, String> {
        KafkaError::from_code(code).ok_or_else(|| format!("{code} is not a known error code"))
    }
}

impl fmt::Debug for KafkaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({})", self.name(), self.code())
    }
}

impl fmt::Display for KafkaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl std::error::Error for KafkaError {}

/// A code with the text that Kafka sends along (`ApiError`). `None` as code is success.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ApiError {
    pub error: KafkaError,
    /// Kafka's text; `None` where Kafka leaves it out and clients use their own.
    pub message: Option<String>,
}

impl ApiError {
    pub const NONE: ApiError = ApiError { error: KafkaError::None, message: None };

    pub fn new(error: KafkaError, message: impl Into<String>) -> ApiError {
        ApiError { error, message: Some(message.into()) }
    }

    /// A code without a text.
    pub fn bare(error: KafkaError) -> ApiError {
        ApiError { error, message: None }
    }

    pub fn is_failure(&self) -> bool {
        self.error != KafkaError::None
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.message {
            Some(message) => write!(f, "{} ({message})", self.error.name()),
            None => f.write_str(self.error.name()),
        }
    }
}

impl std::error::Error for ApiError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_dense_and_round_trip() {
        for (at, error) in KafkaError::ALL.iter().enumerate() {
            assert_eq!(i64::from(error.code()), at as i64 - 1);
            assert_eq!(KafkaError::from_code(error.code()), Some(*error));
        }
        assert_eq!(KafkaError::from_code(137), None);
        assert_eq!(KafkaError::ShareSessionLimitReached.code(), 133);
        assert_eq!(KafkaError::MemberIdRequired.name(), "MEMBER_ID_REQUIRED");
        assert!(KafkaError::NotCoordinator.is_retriable());
        assert!(!KafkaError::UnknownMemberId.is_retriable());
    }
}
