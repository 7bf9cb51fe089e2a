//! Takes the place of reqwest's default verifier of certificates, which no feature of reqwest turns off.
//!
//! The published crate of this name links Apple's Security framework, and the binary for macOS is built without Apple's
//! SDK. Ottla always gives reqwest its own TLS configuration. A client that is built without one gets an error here.

use rustls::Error;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use std::sync::Arc;

#[derive(Debug)]
pub struct Verifier;

impl Verifier {
    #[expect(clippy::new_ret_no_self, reason = "reqwest calls it by this name, and takes any verifier")]
    pub fn new(_: Arc<CryptoProvider>) -> Result<WebPkiServerVerifier, Error> {
        Err(Error::General("HTTP clients are made by ottla_security::http::Client".to_owned()))
    }

    pub fn new_with_extra_roots<T>(_: T, provider: Arc<CryptoProvider>) -> Result<WebPkiServerVerifier, Error> {
        Verifier::new(provider)
    }
}
