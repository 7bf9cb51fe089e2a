//! The reasons why the initiator cannot get a ticket.
//!
//! The cause decides the retry: a wrong key is retried rarely, a revoked TGT is replaced, and everything else is
//! retried with a short backoff, because files and the KDC's database can be corrected while a node runs.

use crate::kerberos::crypto::EncryptionType;
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::keytab::KeytabError;
use crate::kerberos::name::Principal;
use ottla_config::ConfigError;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TicketError {
    // Transient causes.
    #[error("no KDC of {} can be reached ({})", .realm.escape_debug(), .failures.join("; "))]
    Unreachable { realm: String, failures: Vec<String> },
    #[error("no KDC responded within {seconds} s")]
    TimedOut { seconds: u64 },
    #[error("the thread that fetches tickets could not be started")]
    NoThread,

    // Causes in this machine's configuration or credentials.
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("no KDC of {} is known: {why}. Name one with kdc = under [realms] in {file}", .realm.escape_debug())]
    NoKdc { realm: String, why: String, file: String },
    #[error("the JAAS options name no principal")]
    NoPrincipal,
    #[error("the keytab {path} {cause}")]
    Keytab { path: String, cause: KeytabError },
    #[error("no key of {client} has a type that {file} allows")]
    NoPermittedKey { client: Principal, file: String },
    #[error("the keytab's key for {0} does not decrypt the KDC's reply: the KDC has another one")]
    WrongKey(Principal),
    #[error("the ticket cache {path} {cause} (run kinit)")]
    Cache { path: String, cause: Box<CacheError> },
    #[error(
        "the ticket cache {name} has the type {kind}, and only FILE is supported. \
         Set KRB5CCNAME=FILE:{default_path} and run kinit again, or use a keytab"
    )]
    CacheType { name: String, kind: String, default_path: String },

    // Causes in the KDC's reply.
    #[error("the KDC of {} rejected {request}: {code}{hint}", .realm.escape_debug())]
    Rejected { realm: String, request: String, code: ErrorCode, hint: String },
    #[error("the reply of the KDC of {} is not Kerberos", .realm.escape_debug())]
    MalformedReply { realm: String },
    #[error("the KDC's reply with a ticket for {0} was altered")]
    AlteredReply(Principal),
    #[error("the KDC's ticket for {server} {fault}")]
    InvalidTicket { server: Principal, fault: String },
    #[error("the KDC's ticket is for {issued}, and not for {wanted}")]
    OtherService { issued: Principal, wanted: Principal },
    #[error("the KDCs' referrals for {service} form a loop, or pass through more than {realms_max} realms")]
    ReferralLoop { service: Principal, realms_max: usize },
    #[error("the trusts from {from} to {to} form a loop, or pass through more than {realms_max} realms")]
    TrustLoop { from: String, to: String, realms_max: usize },

    // Other causes with their context.
    #[error("{cause} (key version {kvno})")]
    WithKeyVersion { kvno: u32, cause: Box<TicketError> },
    /// A failure after the KDC rejected a key. A retry would send that key again, so this always counts as a wrong key.
    #[error("{0} (after the KDC rejected another key of the keytab)")]
    AfterWrongKey(Box<TicketError>),
    #[error("{cache}; and {keytab}")]
    CacheAndKeytab { cache: Box<TicketError>, keytab: Box<TicketError> },
}

impl TicketError {
    /// Returns the error code, if the KDC has rejected the request.
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            TicketError::Rejected { code, .. } => Some(*code),
            TicketError::WithKeyVersion { cause, .. } | TicketError::AfterWrongKey(cause) => cause.code(),
            _ => None,
        }
    }

    /// Whether the KDC has a different key for the client. Repeating such a login may lock the account.
    pub(crate) fn is_wrong_key(&self) -> bool {
        match self {
            TicketError::WrongKey(_) | TicketError::AfterWrongKey(_) => true,
            TicketError::WithKeyVersion { cause, .. } => cause.is_wrong_key(),
            _ => self.code() == Some(ErrorCode::PREAUTH_FAILED),
        }
    }
}

/// Why a ticket cache has no usable TGT. The message continues the sentence "the ticket cache PATH …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CacheError {
    /// Reading the file failed with this I/O error.
    #[error("cannot be read: {0}")]
    Unreadable(String),
    #[error("is not a ticket cache of version 3 or 4")]
    UnknownFormat,
    #[error("is corrupt")]
    Corrupt,
    #[error("has no ticket for {0}")]
    NoTicket(Principal),
    #[error("has a session key of {}; only the types with AES are supported", EncryptionType::name_of(*.etype))]
    UnsupportedType { etype: i32 },
    #[error("belongs to {found}, not to {wanted}")]
    OtherPrincipal { found: Principal, wanted: Principal },
    #[error("has a ticket of {0} that has expired")]
    Expired(Principal),
}
