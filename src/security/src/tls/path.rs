//! Builds and validates the path from a certificate to a trust anchor, as Java's PKIX validator does (RFC 5280, section
//! 6).
//!
//! webpki is not used, because it is designed for the public web, and rejects many certificates from private CAs.
//!
//! Invariants
//! - No chain that Java rejects is accepted. A chain that cannot be evaluated is rejected.
//! - A non-CA certificate in the trust store makes only itself trusted.
//! - The work for one chain is bounded, whatever the peer sends.

use super::algorithms::{self, Algorithms};
use super::certificate::{Certificate, Role};
use super::name::Name;
use super::{constraints, policies};
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::fmt;

/// Java's `jdk.tls.maxCertificateChainLength`.
const CHAIN_MAX: usize = 10;
/// The maximum number of intermediates when the chain is unordered, as in Java.
const INTERMEDIATES_MAX: usize = 5;
const SIGNATURES_MAX: usize = 100;
/// The maximum number of steps in path building. Paths that reach no anchor cost no signature check, so they need this
/// bound.
const TRIES_MAX: usize = 100;
/// The maximum number of comparisons of a name with a name constraint.
const COMPARISONS_MAX: usize = 250_000;

/// Why a chain is not trusted. Later variants are more informative, and are preferred if several paths fail.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ChainError {
    UnknownIssuer(String),
    /// A certificate has the issuer's name, but its key does not verify the signature.
    OtherIssuer(String),
    Fault(String),
    NotValidYet(String),
    Expired(String),
}

impl ChainError {
    /// `what` follows the certificate's name in the message.
    pub(super) fn of(certificate: &Certificate<'_>, what: impl fmt::Display) -> ChainError {
        ChainError::Fault(format!("{certificate} {what}"))
    }
}

impl fmt::Display for ChainError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::UnknownIssuer(text)
        | Self::OtherIssuer(text)
        | Self::Fault(text)
        | Self::NotValidYet(text)
        | Self::Expired(text)) = self;
        f.write_str(text)
    }
}

/// The certificates of a trust store, by their subjects.
#[derive(Debug)]
pub(crate) struct Anchors(BTreeMap<Name, Vec<CertificateDer<'static>>>);

/// The role, host and time for which a chain must be valid.
#[derive(Clone, Copy)]
pub(crate) struct Requirements<'a> {
    pub role: Role,
    /// The server's expected DNS name, to which name constraints apply.
    pub host: Option<&'a str>,
    /// The current time, in seconds since the epoch.
    pub now: i64,
}

impl Anchors {
    pub(crate) fn new(certificates: &[CertificateDer<'static>]) -> Anchors {
        let mut by_subject = BTreeMap::<_, Vec<_>>::new();
        for (der, certificate) in certificates.iter().filter_map(|der| Some((der, Certificate::parse(der)?))) {
            by_subject.entry(certificate.subject_name).or_default().push(der.clone());
        }
        Anchors(by_subject)
    }

    /// Verifies that a chain leads to a trust anchor. `own` is the peer's certificate, and `others` are the rest of the
    /// chain.
    pub(crate) fn verify(
        &self,
        own: &[u8],
        others: &[CertificateDer<'_>],
        wanted: Requirements<'_>,
        algorithms: Algorithms,
    ) -> Result<(), ChainError> {
        if others.len() >= CHAIN_MAX {
            return Err(ChainError::Fault(format!("the chain has more than {CHAIN_MAX} certificates")));
        }
        let chain: Option<Vec<_>> =
            std::iter::once(own).chain(others.iter().map(|der| &**der)).map(Certificate::parse).collect();
        let chain = chain
            .ok_or_else(|| ChainError::Fault("a certificate of the chain cannot be read: it is malformed".into()))?;
        let first = &chain[0];
        algorithms::check_key(first, algorithms)?;
        if self.0.get(&first.subject_name).is_some_and(|trusted| trusted.iter().any(|der| **der == *own)) {
            return Ok(());
        }
        if self.0.is_empty() {
            return Err(ChainError::Fault(super::stores::NO_AUTHORITY.into()));
        }
        let length_in_order = self.length_in_order(&chain);
        let mut search = Search {
            anchors: self,
            wanted,
            algorithms,
            is_in_order: length_in_order.is_some(),
            signatures_left: SIGNATURES_MAX,
            tries_left: TRIES_MAX,
            comparisons_left: COMPARISONS_MAX,
            rejection: ChainError::UnknownIssuer(format!("no authority of the trust store vouches for {first}")),
        };
        let is_found = match length_in_order {
            Some(len) => search.ends_at_anchor(&chain[..len].iter().collect::<Vec<_>>()),
            None => search.leads_to_anchor(&mut vec![first], &chain[1..]),
        };
        if !is_found {
            return Err(match (search.signatures_left, search.tries_left) {
                (0, _) => too_many_signatures(),
                (_, 0) => ChainError::Fault(format!(
                    "no certificate path to the trust store was found within {TRIES_MAX} tries"
                )),
                _ => search.rejection,
            });
        }
        first.check_purpose(wanted.role).map_err(|why| ChainError::of(first, why))
    }

    /// If the chain is in order, returns the number of certificates before the trust anchor. Java then tries no other
    /// path.
    fn length_in_order(&self, chain: &[Certificate<'_>]) -> Option<usize> {
        for (len, (below, above)) in (1..).zip(chain.iter().zip(chain.iter().skip(1))) {
            if below.issuer_name != above.subject_name {
                return None;
            }
            if self.named(&above.subject_name).any(|anchor| anchor.public_key == above.public_key) {
                return Some(len);
            }
        }
        self.0.contains_key(&chain.last()?.issuer_name).then_some(chain.len())
    }

    fn named(&self, subject: &Name) -> impl Iterator<Item = Certificate<'_>> + use<'_> {
        self.0.get(subject).into_iter().flatten().filter_map(|der| Certificate::parse(der))
    }
}

/// The state of path building. A path begins with the peer's certificate. Each of its certificates names the next as
/// its issuer.
struct Search<'a> {
    anchors: &'a Anchors,
    wanted: Requirements<'a>,
    algorithms: Algorithms,
    is_in_order: bool,
    signatures_left: usize,
    tries_left: usize,
    comparisons_left: usize,
    rejection: ChainError,
}

impl Search<'_> {
    fn leads_to_anchor<'c>(&mut self, path: &mut Vec<&'c Certificate<'c>>, others: &'c [Certificate<'c>]) -> bool {
        if self.ends_at_anchor(path) {
            return true;
        }
        let last = path[path.len() - 1];
        for next in others.iter().filter(|other| other.subject_name == last.issuer_name) {
            let is_new = !path.iter().any(|used| std::ptr::eq(*used, next));
            if is_new && path.len() <= INTERMEDIATES_MAX && self.signatures_left > 0 && self.tries_left > 0 {
                self.tries_left -= 1;
                path.push(next);
                if self.leads_to_anchor(path, others) {
                    return true;
                }
                path.pop();
            }
        }
        false
    }

    fn ends_at_anchor(&mut self, path: &[&Certificate<'_>]) -> bool {
        let anchors = self.anchors;
        for anchor in anchors.named(&path[path.len() - 1].issuer_name) {
            match self.validate(path, &anchor) {
                Ok(()) => return true,
                Err(rejection) => self.rejection = rejection.max(self.rejection.clone()),
            }
            if self.signatures_left == 0 {
                break;
            }
        }
        false
    }

    fn validate(&mut self, path: &[&Certificate<'_>], anchor: &Certificate<'_>) -> Result<(), ChainError> {
        // Start at the anchor, so that no signature is verified with an untrusted key.
        let mut issuer = anchor;
        for (at, certificate) in path.iter().enumerate().rev() {
            self.signatures_left = self.signatures_left.checked_sub(1).ok_or_else(too_many_signatures)?;
            algorithms::check_signature(certificate, issuer, self.algorithms)?;
            // Java checks the authority key identifier only when it must search for an issuer.
            if (!self.is_in_order || at + 1 == path.len()) && !certificate.may_be_issued_by(issuer) {
                let what = format!("names another certificate than {issuer} in its authority key identifier");
                return Err(ChainError::of(certificate, what));
            }
            issuer.check_authority().map_err(|why| ChainError::of(issuer, why))?;
            certificate.check_extensions().map_err(|why| ChainError::of(certificate, why))?;
            check_dates(certificate, self.wanted.now)?;
            issuer = certificate;
        }
        check_lengths(path)?;
        constraints::check(path, anchor, self.wanted.host, &mut self.comparisons_left)?;
        policies::check(path)
    }
}

fn too_many_signatures() -> ChainError {
    ChainError::Fault(format!("no certificate path to the trust store was found within {SIGNATURES_MAX} signatures"))
}

fn check_dates(certificate: &Certificate<'_>, now: i64) -> Result<(), ChainError> {
    match certificate.validity() {
        None => Err(ChainError::of(certificate, "has dates that cannot be read")),
        Some((from, _)) if now < from => Err(ChainError::NotValidYet(format!("{certificate} is not valid yet"))),
        Some((_, until)) if now > until => Err(ChainError::Expired(format!("{certificate} has expired"))),
        Some(_) => Ok(()),
    }
}

/// Checks that each intermediate is marked as a CA, and that its path length constraint holds.
fn check_lengths(path: &[&Certificate<'_>]) -> Result<(), ChainError> {
    let mut below = 0;
    for intermediate in &path[1..] {
        match intermediate.intermediates_allowed() {
            None => return Err(ChainError::of(intermediate, "has signed another, but is not a certificate authority")),
            Some(allowed) if allowed < below => {
                return Err(ChainError::of(intermediate, format!("allows only {allowed} intermediates below it")));
            }
            Some(_) => below += u32::from(!intermediate.is_self_issued()),
        }
    }
    Ok(())
}
