//! The certificate verifiers for rustls. They check that the peer's certificate is trusted, and that it has the private
//! key.

use super::algorithms::Key;
use super::certificate::{Certificate, Role};
use super::path::{Anchors, ChainError, Requirements};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};
use std::fmt;
use std::sync::Arc;

/// The maximum size of the list of CA names. The protocol allows 64 KiB, but Java clients reject handshake messages
/// above 32 KiB.
const SUBJECTS_BYTES_MAX: usize = 32_000;

#[derive(Debug)]
pub(crate) struct Trust {
    anchors: Anchors,
    /// The CA names by which clients select a certificate. The list is empty if it is too large, and clients then send
    /// any.
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    /// Whether a certificate is required (when verifying clients), or the host name is checked (when verifying
    /// servers).
    is_strict: bool,
}

impl Trust {
    pub(crate) fn new(certificates: &[CertificateDer<'static>], is_strict: bool) -> Trust {
        let subject = |der| Some(DistinguishedName::in_sequence(&Certificate::parse(der)?.subject));
        let mut subjects: Vec<_> = certificates.iter().filter_map(|der| subject(der)).collect();
        if subjects.iter().map(|subject| 2 + subject.as_ref().len()).sum::<usize>() > SUBJECTS_BYTES_MAX {
            subjects.clear();
        }
        let algorithms = super::cryptography().signature_verification_algorithms;
        Trust { anchors: Anchors::new(certificates), subjects, algorithms, is_strict }
    }

    pub(crate) fn verify(
        &self,
        own: &[u8],
        others: &[CertificateDer<'_>],
        wanted: Requirements<'_>,
    ) -> Result<(), ChainError> {
        self.anchors.verify(own, others, wanted, self.algorithms.all)
    }

    fn tls12(
        &self,
        message: &[u8],
        own: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let fitting =
            self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme).flat_map(|(_, all)| *all);
        match Key::of(&parse(own)?).has_signed(fitting, message, signed.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn tls13(
        &self,
        message: &[u8],
        own: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &parse(own)?.public_key.into(), signed, &self.algorithms)
    }
}

fn parse(der: &[u8]) -> Result<Certificate<'_>, CertificateError> {
    Certificate::parse(der).ok_or(CertificateError::BadEncoding)
}

/// Converts a chain error to the rustls error that determines the peer's TLS alert.
fn for_rustls(rejection: ChainError) -> Error {
    Error::InvalidCertificate(match rejection {
        ChainError::UnknownIssuer(_) => CertificateError::UnknownIssuer,
        ChainError::Expired(_) => CertificateError::Expired,
        ChainError::NotValidYet(_) => CertificateError::NotValidYet,
        ChainError::OtherIssuer(why) | ChainError::Fault(why) => {
            CertificateError::Other(OtherError(Arc::new(Message(why))))
        }
    })
}

/// An error whose `Debug` output is plain text, because rustls prints other crates' errors in that format.
struct Message(String);

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Message {}

/// Implements the handshake signature checks that both verifier traits require.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.tls12(message, own, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.tls13(message, own, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ClientCertVerifier for Trust {
    signatures!();

    fn client_auth_mandatory(&self) -> bool {
        self.is_strict
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(own, others, Requirements { role: Role::Client, host: None, now: super::seconds(now) })
            .map_err(for_rustls)?;
        Ok(ClientCertVerified::assertion())
    }
}

impl ServerCertVerifier for Trust {
    signatures!();

    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let host = match name {
            ServerName::DnsName(host) if self.is_strict => Some(host.as_ref()),
            _ => None,
        };
        self.verify(own, others, Requirements { role: Role::Server, host, now: super::seconds(now) })
            .map_err(for_rustls)?;
        if self.is_strict && !parse(own)?.names_host(&name.to_str()) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }
}
