//! Reads key stores in Java's JKS format.

use super::der::{Der, OCTETS, SEQUENCE};
use super::pbe::utf16;
use super::stores::{KeyEntry, Store, Unreadable};
use crate::is_equal;
use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

pub(super) const MAGIC: &[u8] = &[0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2];
const KEY_ENTRY: usize = 1;

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &parts.concat()).as_ref().to_vec()
}

/// Parses a JKS store. Without `password` the integrity check is skipped, and without `key_password` no key is read.
pub(super) fn read(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Store, Unreadable> {
    let (content, sum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(Unreadable::Malformed)?;
    if password.is_some_and(|password| !is_equal(&sha1(&[&utf16(password), b"Mighty Aphrodite", content]), sum)) {
        return Err(Unreadable::StorePassword);
    }
    let (mut fields, mut store) = (Fields(content), Store::default());
    fields.take(MAGIC.len())?;
    for _ in 0..fields.number(4)? {
        let (kind, _alias, _date) = (fields.number(4)?, fields.sized(2)?, fields.take(8)?);
        let protected = if kind == KEY_ENTRY { Some(fields.sized(4)?) } else { None };
        let mut chain = Vec::new();
        for _ in 0..if kind == KEY_ENTRY { fields.number(4)? } else { 1 } {
            let (_type, der) = (fields.sized(2)?, fields.sized(4)?);
            chain.push(CertificateDer::from(der.to_vec()));
        }
        store.trusted.extend(chain.first().cloned());
        if let (Some(protected), Some(password)) = (protected, key_password) {
            store
                .keys
                .push(KeyEntry { key: PrivatePkcs8KeyDer::from(recover(protected, &utf16(password))?).into(), chain });
        }
    }
    Ok(store)
}

/// Decrypts the format of Java's `KeyProtector`: a salt, the key XORed with a SHA-1 key stream, and a hash of the key.
fn recover(protected: &[u8], password: &[u8]) -> Result<Vec<u8>, Unreadable> {
    let parts = Der(protected).enter(SEQUENCE).and_then(|mut info| {
        let (salt, rest) = info.element(SEQUENCE).and(info.bytes(OCTETS))?.split_at_checked(SHA1_OUTPUT_LEN)?;
        Some((salt, rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?))
    });
    let (salt, (secret, sum)) = parts.ok_or(Unreadable::Malformed)?;
    let stream = std::iter::successors(Some(sha1(&[password, salt])), |last| Some(sha1(&[password, last]))).flatten();
    let key: Vec<u8> = secret.iter().zip(stream).map(|(byte, mask)| byte ^ mask).collect();
    if is_equal(&sha1(&[password, &key]), sum) { Ok(key) } else { Err(Unreadable::KeyPassword) }
}

/// A cursor over the remaining input.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], Unreadable> {
        self.0.split_off(..len).ok_or(Unreadable::Malformed)
    }

    fn number(&mut self, width: usize) -> Result<usize, Unreadable> {
        Ok(self.take(width)?.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)))
    }

    fn sized(&mut self, width: usize) -> Result<&'a [u8], Unreadable> {
        self.number(width).and_then(|len| self.take(len))
    }
}
