//! Kerberos 5, for SASL's mechanism GSSAPI.
//!
//! In reading order: `name`, `config` and `options` (what is configured), `crypto` (the encryption types), `asn1`,
//! `messages` and `errors` (RFC 4120), `gss` (the tokens of RFC 4121), `cursor` and `keytab` (files), `acceptor` and
//! `replay` (the server side), `watch` (keytab reloading), `rules` (from a principal to a user), `initiator` (the
//! client side).

pub(crate) mod acceptor;
pub(crate) mod asn1;
pub(crate) mod config;
pub(crate) mod crypto;
mod cursor;
pub(crate) mod errors;
pub(crate) mod gss;
pub(crate) mod initiator;
pub(crate) mod keytab;
pub(crate) mod messages;
#[cfg(test)]
pub(crate) mod mint;
pub(crate) mod name;
pub(crate) mod options;
mod profile;
pub(crate) mod replay;
pub(crate) mod rules;
pub(crate) mod watch;
