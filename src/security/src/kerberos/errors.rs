//! The error codes of Kerberos (RFC 4120, section 7.5.9), with their customary messages.

use super::asn1::Asn1;
use std::fmt;

/// A Kerberos error code. It is displayed as in Java: `Clock skew too great (37)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ErrorCode(pub i32);

impl ErrorCode {
    pub(crate) const S_PRINCIPAL_UNKNOWN: ErrorCode = ErrorCode(7);
    pub(crate) const ETYPE_NOSUPP: ErrorCode = ErrorCode(14);
    pub(crate) const PREAUTH_FAILED: ErrorCode = ErrorCode(24);
    pub(crate) const PREAUTH_REQUIRED: ErrorCode = ErrorCode(25);
    pub(crate) const SVC_UNAVAILABLE: ErrorCode = ErrorCode(29);
    pub(crate) const BAD_INTEGRITY: ErrorCode = ErrorCode(31);
    pub(crate) const TKT_EXPIRED: ErrorCode = ErrorCode(32);
    pub(crate) const TKT_NYV: ErrorCode = ErrorCode(33);
    pub(crate) const REPEAT: ErrorCode = ErrorCode(34);
    pub(crate) const NOT_US: ErrorCode = ErrorCode(35);
    pub(crate) const BADMATCH: ErrorCode = ErrorCode(36);
    pub(crate) const SKEW: ErrorCode = ErrorCode(37);
    pub(crate) const BADKEYVER: ErrorCode = ErrorCode(44);
    pub(crate) const NOKEY: ErrorCode = ErrorCode(45);
    pub(crate) const INAPP_CKSUM: ErrorCode = ErrorCode(50);
    pub(crate) const RESPONSE_TOO_BIG: ErrorCode = ErrorCode(52);

    fn text(self) -> &'static str {
        match self.0 {
            1 => "Client's entry in database has expired",
            2 => "Server's entry in database has expired",
            3 => "Requested protocol version number not supported",
            4 => "Client's key encrypted in old master key",
            5 => "Server's key encrypted in old master key",
            6 => "Client not found in Kerberos database",
            7 => "Server not found in Kerberos database",
            8 => "Multiple principal entries in database",
            9 => "The client or server has a null key",
            10 => "Ticket not eligible for postdating",
            11 => "Requested start time is later than end time",
            12 => "KDC policy rejects request",
            13 => "KDC cannot accommodate requested option",
            14 => "KDC has no support for encryption type",
            15 => "KDC has no support for checksum type",
            16 => "KDC has no support for padata type",
            17 => "KDC has no support for transited type",
            18 => "Client's credentials have been revoked",
            19 => "Credentials for server have been revoked",
            20 => "TGT has been revoked",
            21 => "Client not yet valid - try again later",
            22 => "Server not yet valid - try again later",
            23 => "Password has expired - change password to reset",
            24 => "Pre-authentication information was invalid",
            25 => "Additional pre-authentication required",
            26 => "Requested server and ticket don't match",
            27 => "Server principal valid for user2user only",
            28 => "KDC policy rejects transited path",
            29 => "A service is not available",
            31 => "Integrity check on decrypted field failed",
            32 => "Ticket expired",
            33 => "Ticket not yet valid",
            34 => "Request is a replay",
            35 => "The ticket isn't for us",
            36 => "Ticket and authenticator don't match",
            37 => "Clock skew too great",
            38 => "Incorrect net address",
            39 => "Protocol version mismatch",
            40 => "Invalid message type",
            41 => "Message stream modified",
            42 => "Message out of order",
            44 => "Specified version of key is not available",
            45 => "Service key not available",
            46 => "Mutual authentication failed",
            47 => "Incorrect message direction",
            48 => "Alternative authentication method required",
            49 => "Incorrect sequence number in message",
            50 => "Inappropriate type of checksum in message",
            51 => "Policy rejects transited path",
            52 => "Response too big for UDP, retry with TCP",
            60 => "Generic error",
            61 => "Field is too long for this implementation",
            68 => "Wrong realm",
            _ => "Unknown error",
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{} ({})", self.text(), self.0)
    }
}

impl Asn1 for ErrorCode {
    fn read(element: der::asn1::AnyRef) -> Option<ErrorCode> {
        i32::read(element).map(ErrorCode)
    }

    fn encode(&self) -> Vec<u8> {
        self.0.encode()
    }
}
