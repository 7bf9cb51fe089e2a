//! Errors, with the codes that Confluent's clients know.

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error messages are truncated to this length, because they may repeat a client's input.
const MESSAGE_BYTES_MAX: usize = 32 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    BadRequest = 400,
    NoRoute = 404,
    Method = 405,
    /// What Confluent's registry returned for an incompatible schema before 8.2.
    Conflict = 409,
    BodyTooLarge = 413,
    Unavailable = 503,
    Unauthenticated = 40101,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoLevel = 40408,
    NoMode = 40409,
    /// Ottla's own code: several contexts have a matching schema.
    Ambiguous = 40490,
    Incompatible = 40901,
    /// Ottla's own code: one context has several schemas with the id. Its status is not 404, which clients take for
    /// a missing schema.
    IdConflict = 40990,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    IdDoesNotMatch = 42207,
    InvalidSubject = 42208,
    TooLarge = 42209,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
    Store = 50001,
    TimedOut = 50002,
    Forwarding = 50003,
    NoLeader = 50004,
}

impl Code {
    /// Returns the HTTP status, which is the code's first three digits.
    pub fn status(self) -> u16 {
        let code = self as u16;
        if code < 1000 { code } else { code / 100 }
    }

    /// Builds an error with this code and `message`, which is truncated if it is too long.
    pub fn says(self, message: impl Into<String>) -> Error {
        let mut message = message.into();
        if message.len() > MESSAGE_BYTES_MAX {
            message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
            message.push('…');
        }
        Error { code: self, message }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub message: String,
}

pub(crate) fn no_subject(subject: &str) -> Error {
    Code::SubjectNotFound.says(format!("Subject '{subject}' not found."))
}

pub(crate) fn no_version(version: impl std::fmt::Display) -> Error {
    Code::VersionNotFound.says(format!("Version {version} not found."))
}
