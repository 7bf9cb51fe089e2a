//! PKCS #12 (RFC 7292), as Java reads it.

use super::certificate::Certificate;
use super::der::{CONTEXT, Der, SEQUENCE, SET};
use super::pbe;
use super::stores::{KeyEntry, Store, Unreadable};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

const DATA: &str = "1.2.840.113549.1.7.1";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// The attribute with which Java marks a trusted certificate.
const TRUSTED: &str = "2.16.840.1.113894.746875.1.1";

/// Parses a PKCS #12 store. Encrypted contents are skipped without `password`, and keys without `key_password`.
pub(super) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Store, Unreadable> {
    let mut outer = Der(bytes).enter(SEQUENCE).ok_or(Unreadable::Malformed)?;
    let content =
        outer.number().and(outer.enter(SEQUENCE)).and_then(|mut info| info.oid().and(info.enter(CONTEXT))?.octets());
    let content = content.ok_or(Unreadable::Malformed)?;
    if let (Some(mac), Some(password)) = (outer.enter(SEQUENCE), password) {
        pbe::check_mac(mac, &content, password)?;
    }
    let mut safes = Vec::new();
    for mut info in Der(&content).enter(SEQUENCE).ok_or(Unreadable::Malformed)?.sequences() {
        let (kind, mut inner) = info.oid().zip(info.enter(CONTEXT)).ok_or(Unreadable::Malformed)?;
        if kind == DATA {
            safes.push(inner.octets().ok_or(Unreadable::Malformed)?);
        } else if let Some(password) = password {
            let mut encrypted = inner
                .enter(SEQUENCE)
                .and_then(|mut data| data.number().and(data.enter(SEQUENCE)))
                .ok_or(Unreadable::Malformed)?;
            let (scheme, secret) =
                encrypted.oid().and(encrypted.enter(SEQUENCE)).zip(encrypted.octets()).ok_or(Unreadable::Malformed)?;
            safes.push(pbe::decrypt(scheme, secret, password)?);
        }
    }
    let (mut store, mut keys, mut certificates) = (Store::default(), Vec::new(), Vec::new());
    for mut bag in safes.iter().filter_map(|safe| Der(safe).enter(SEQUENCE)).flat_map(Der::sequences) {
        let (kind, mut value) = bag.oid().zip(bag.enter(CONTEXT)).ok_or(Unreadable::Malformed)?;
        let attributes = bag.enter(SET).unwrap_or_default();
        let attribute = |id: &str| attributes.sequences().find_map(|mut pair| (pair.oid()? == id).then_some(pair.0));
        match kind.as_str() {
            KEY_BAG | SHROUDED_KEY_BAG => keys.push((attribute(LOCAL_KEY_ID), kind == SHROUDED_KEY_BAG, value.0)),
            CERTIFICATE_BAG => {
                let der = value.enter(SEQUENCE).and_then(|mut typed| typed.oid().and(typed.enter(CONTEXT))?.octets());
                let der = CertificateDer::from(der.ok_or(Unreadable::Malformed)?);
                store.trusted.extend(attribute(TRUSTED).map(|_| der.clone()));
                certificates.push((attribute(LOCAL_KEY_ID), der));
            }
            _ => {}
        }
    }
    let all: Vec<_> = certificates.iter().map(|(_, der)| der.clone()).collect();
    if keys.is_empty() && store.trusted.is_empty() {
        // OpenSSL does not set the trust attribute.
        store.trusted.clone_from(&all);
    }
    for (id, is_shrouded, bytes) in keys {
        let (_, own) =
            certificates.iter().find(|(other, _)| *other == id).or(certificates.first()).ok_or(Unreadable::Empty)?;
        store.trusted.push(own.clone());
        if let Some(password) = key_password {
            let key = if is_shrouded { pbe::private_key(bytes, password)? } else { bytes.to_vec() };
            store.keys.push(KeyEntry { key: PrivatePkcs8KeyDer::from(key).into(), chain: chain(own, &all) });
        }
    }
    Ok(store)
}

/// Builds the chain from `own` to a root, using the certificates in `all`.
fn chain(own: &CertificateDer<'static>, all: &[CertificateDer<'static>]) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![own.clone()];
    while let Some(last) = chain.last().and_then(|last| Certificate::parse(last)).filter(|last| !last.is_self_issued())
        && let Some(issuer) = all.iter().find(|der| {
            !chain.contains(der) && Certificate::parse(der).is_some_and(|it| it.subject_name == last.issuer_name)
        })
    {
        chain.push(issuer.clone());
    }
    chain
}
