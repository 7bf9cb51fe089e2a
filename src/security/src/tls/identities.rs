//! Selects a key from the key store for a handshake.

use super::certificate::{Certificate, Role};
use super::der::{Der, SEQUENCE};
use super::name::Name;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::UnixTime;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Identities(pub Vec<Arc<CertifiedKey>>);

impl Identities {
    pub(crate) fn certificates(&self) -> impl Iterator<Item = Certificate<'_>> {
        self.0.iter().filter_map(|identity| Certificate::parse(identity.cert.first()?))
    }

    /// Selects a key as Java's PKIX key manager does. It must be issued by one of the `authorities`, if any are given.
    /// The first key that suits `role` and is currently valid is preferred. `schemes` are those that the peer can
    /// verify.
    pub(crate) fn choose(
        &self,
        role: Role,
        authorities: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let names: Vec<_> = authorities.iter().filter_map(|der| Der(der).bytes(SEQUENCE)).map(Name::of).collect();
        let is_named = |identity: &CertifiedKey| {
            // A peer that trusts the certificate directly sends its subject, not its issuer.
            let mut chain = identity.cert.iter().filter_map(|der| Certificate::parse(der));
            names.is_empty() || chain.any(|it| names.contains(&it.issuer_name) || names.contains(&it.subject_name))
        };
        let now = super::seconds(UnixTime::now());
        let faults = |identity: &CertifiedKey| {
            let own = Certificate::parse(identity.cert.first()?)?;
            let is_valid = own.validity().is_some_and(|(from, until)| (from..=until).contains(&now));
            Some((own.check_purpose(role).is_err(), !is_valid))
        };
        let mut usable = self.0.iter().filter(|it| it.key.choose_scheme(schemes).is_some() && is_named(it));
        if self.0.len() == 1 { usable.next() } else { usable.min_by_key(|identity| faults(identity)) }.cloned()
    }
}

impl ResolvesServerCert for Identities {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.choose(Role::Server, &[], hello.signature_schemes())
    }
}

impl ResolvesClientCert for Identities {
    fn resolve(&self, authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.choose(Role::Client, authorities, schemes)
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}
