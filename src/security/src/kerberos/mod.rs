//! Kerberos 5, for SASL's mechanism GSSAPI.

pub mod config;
pub mod name;
pub mod options;
mod profile;
