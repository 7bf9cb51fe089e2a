//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::{Credentials, Keys, Result, sasl, tls};
use ottla_base::config::SecurityProtocol;
use std::sync::Arc;

impl Credentials {
    /// `mechanism_key` is the setting that selects the SASL mechanism.
    #[deprecated(note = "set the fields with `tls::Client::new` and `sasl::Client::new`")]
    #[doc(hidden)]
    pub fn new(keys: &Keys, protocol: SecurityProtocol, mechanism_key: &str) -> Result<Credentials> {
        Ok(Credentials {
            tls: protocol.has_tls().then(|| tls::Client::new(keys).map(Arc::new)).transpose()?,
            sasl: protocol.has_sasl().then(|| sasl::Client::new(keys, mechanism_key)).transpose()?,
        })
    }
}
