//! Reads PEM. Line breaks are ignored, because a properties file or an environment variable may have joined the lines.

use super::certificate::{ANY_PURPOSE, CLIENT_AUTH, SERVER_AUTH};
use super::der::{CONTEXT, Der, SEQUENCE};
use super::pbe;
use super::stores::{KeyEntry, Store, Unreadable};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Parses PEM text. Keys are read only if `key_password` is given; it may be empty for an unencrypted key.
pub(super) fn read(text: &str, key_password: Option<&str>) -> Result<Store, Unreadable> {
    let (mut store, mut keys) = (Store::default(), Vec::new());
    for section in text.split("-BEGIN").skip(1) {
        let (label, body) =
            section.split_once("-END").and_then(|(section, _)| section.split_once('-')).ok_or(Unreadable::Malformed)?;
        let bytes = || {
            let letters: String = body.trim_matches('-').split_whitespace().collect();
            STANDARD.decode(letters).map_err(|_| Unreadable::Malformed)
        };
        let key = match (label.trim(), key_password) {
            ("CERTIFICATE" | "X509 CERTIFICATE", _) => {
                store.trusted.push(bytes()?.into());
                continue;
            }
            ("TRUSTED CERTIFICATE", _) => {
                store.trusted.extend(unless_rejected(&bytes()?)?);
                continue;
            }
            (_, Some(_)) if body.contains("DEK-Info") => {
                return Err(Unreadable::Algorithm("of OpenSSL's traditional keys".into()));
            }
            ("ENCRYPTED PRIVATE KEY", Some(password)) => pbe::private_key(&bytes()?, password)?,
            (label, Some(_)) if label.ends_with("PRIVATE KEY") => bytes()?,
            _ => continue,
        };
        keys.push(PrivateKeyDer::try_from(key).map_err(|_| Unreadable::Malformed)?);
    }
    if store.trusted.is_empty() {
        return Err(Unreadable::Empty);
    }
    store.keys.extend(keys.into_iter().map(|key| KeyEntry { key, chain: store.trusted.clone() }));
    Ok(store)
}

/// Reads an OpenSSL `TRUSTED CERTIFICATE`, which lists trusted and rejected uses. Returns `None` if TLS is rejected.
fn unless_rejected(bytes: &[u8]) -> Result<Option<CertificateDer<'static>>, Unreadable> {
    let mut parts = Der(bytes);
    let certificate = parts.element(SEQUENCE).ok_or(Unreadable::Malformed)?;
    let rejected = parts.enter(SEQUENCE).and_then(|mut uses| uses.find(|field| field.tag == CONTEXT));
    let mut rejected = Der(rejected.map_or(&[], |field| field.content));
    let is_rejected =
        std::iter::from_fn(|| rejected.oid()).any(|id| [SERVER_AUTH, CLIENT_AUTH, ANY_PURPOSE].contains(&&*id));
    Ok((!is_rejected).then(|| certificate.raw.to_vec().into()))
}
