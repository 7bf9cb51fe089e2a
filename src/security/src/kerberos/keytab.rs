//! Keytab files, in the format 0x0502 that MIT, Heimdal, Java and Active Directory's `ktpass` write.

use super::crypto::{EncryptionType, Key};
use super::cursor::Cursor;
use super::name::Principal;
use std::cmp::Reverse;

#[derive(Clone, Debug, Default)]
pub(crate) struct Keytab {
    pub entries: Vec<Entry>,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub principal: Principal,
    pub kvno: u32,
    pub etype: i32,
    /// `None` for a type that is not supported.
    pub key: Option<Key>,
}

/// Why a keytab cannot be used. The message continues the sentence "the keytab PATH …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeytabError {
    /// Reading the file failed with this I/O error.
    #[error("cannot be read: {0}")]
    Unreadable(String),
    /// The file is corrupt, or another program is still writing it.
    #[error("cannot be read: {0}")]
    Malformed(&'static str),
    #[error("has no key for {0}")]
    NoKey(Principal),
    #[error("has only keys of {} for {principal}; only the types with AES are supported", .types.join(", "))]
    UnsupportedTypes { principal: Principal, types: Vec<String> },
    /// A listener has no usable key. `contents` describes the entries that the file has instead.
    #[error("has no AES key for {name}{contents}")]
    NoListenerKey { name: String, contents: String },
}

impl Keytab {
    /// Parses a keytab. Errors never contain data from the file.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Keytab, &'static str> {
        let mut file = Cursor::<2>(bytes.strip_prefix(&[5, 2]).ok_or("it is not a keytab of the format 0x0502")?);
        let mut entries = Vec::new();
        // MIT's tools write a record before its length, so a length of 0 ends the file.
        while let Some(len) = file.array().map(i32::from_be_bytes).filter(|len| *len != 0) {
            let record = file.take(len.unsigned_abs() as usize).ok_or("the keytab is truncated")?;
            // A negative length marks the hole that a removed entry has left.
            if len > 0 {
                entries.push(Cursor::<2>(record).entry().ok_or("an entry of the keytab is corrupt")?);
            }
        }
        Ok(Keytab { entries })
    }

    /// Returns the entries of a principal, highest key version first. Within a version, later entries of the file come
    /// first, because tools append new keys. As in Java, the name is matched case-insensitively.
    pub(crate) fn entries_of(&self, principal: &Principal) -> Vec<&Entry> {
        let is_same = |other: &Principal| {
            let mut pairs = other.components.iter().zip(&principal.components);
            other.realm.eq_ignore_ascii_case(&principal.realm)
                && other.components.len() == principal.components.len()
                && pairs.all(|(one, other)| one.eq_ignore_ascii_case(other))
        };
        let mut entries: Vec<&Entry> = self.entries.iter().rev().filter(|entry| is_same(&entry.principal)).collect();
        entries.sort_by_key(|entry| (Reverse(entry.kvno), entry.principal != *principal));
        entries
    }

    /// Fails unless the principal has a key of a supported type.
    pub(crate) fn require(&self, principal: &Principal) -> Result<(), KeytabError> {
        let entries = self.entries_of(principal);
        if entries.iter().any(|entry| entry.key.is_some()) {
            return Ok(());
        }
        if entries.is_empty() {
            return Err(KeytabError::NoKey(principal.clone()));
        }
        let mut older: Vec<String> = entries.iter().map(|entry| EncryptionType::name_of(entry.etype)).collect();
        older.sort();
        older.dedup();
        Err(KeytabError::UnsupportedTypes { principal: principal.clone(), types: older })
    }
}

impl Cursor<'_, 2> {
    fn entry(mut self) -> Option<Entry> {
        let count = self.short()?;
        let realm = self.text()?;
        let components = (0..count).map(|_| self.text()).collect::<Option<_>>()?;
        let [_name_type_and_time @ .., short_kvno] = self.array::<9>()?;
        let etype = self.short()?.cast_signed().into();
        let bytes = self.counted()?;
        let key = match EncryptionType::from_number(etype) {
            Some(etype) => Some(Key::new(etype, bytes)?),
            None => None,
        };
        // The 32-bit key version is an optional extension. Zeros in its place are padding from a reused hole.
        let kvno = self.long().filter(|kvno| *kvno != 0).unwrap_or(short_kvno.into());
        Some(Entry { principal: Principal { components, realm }, kvno, etype, key })
    }
}

/// The bytes of a keytab with these principals, versions, types and keys.
#[cfg(test)]
pub(crate) fn file(entries: &[(&Principal, u32, i32, &[u8])]) -> Vec<u8> {
    let counted = |bytes: &[u8]| [&(bytes.len() as u16).to_be_bytes(), bytes].concat();
    let mut file = vec![5, 2];
    for (principal, kvno, etype, key) in entries {
        let mut record = (principal.components.len() as u16).to_be_bytes().to_vec();
        record.extend(counted(principal.realm.as_bytes()));
        record.extend(principal.components.iter().flat_map(|component| counted(component.as_bytes())));
        record.extend([0, 0, 0, 1, 0, 0, 0, 0, *kvno as u8, 0, *etype as u8]);
        record.extend(counted(key));
        record.extend(kvno.to_be_bytes());
        file.extend((record.len() as u32).to_be_bytes());
        file.extend(record);
    }
    file
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_runner::fuzz::{cases, mutate};

    fn kafka() -> Principal {
        Principal::new(&["kafka", "host"], "R")
    }

    fn rotated() -> Vec<u8> {
        let hole = [0xff, 0xff, 0xff, 0xfd, 0, 0, 0];
        let rest = file(&[(&kafka(), 256, 17, &[2; 16]), (&kafka(), 256, 23, &[3; 16])]);
        [&file(&[(&kafka(), 255, 17, &[1; 16])]), &hole[..], &rest[2..], &[0; 9]].concat()
    }

    #[test]
    fn the_newest_key_is_found_after_holes_and_beyond_version_255() {
        let keytab = Keytab::parse(&rotated()).unwrap();
        assert_eq!(keytab.entries.iter().map(|entry| entry.kvno).collect::<Vec<_>>(), [255, 256, 256]);
        for name in [kafka(), Principal::new(&["kafka", "HOST"], "R")] {
            assert_eq!(keytab.entries_of(&name).iter().find_map(|entry| entry.key.as_ref()).unwrap().bytes(), [2; 16]);
        }
        assert_eq!(keytab.require(&kafka()), Ok(()));
        assert_eq!(keytab.require(&Principal::new(&["kafka"], "R")).unwrap_err().to_string(), "has no key for kafka@R");
    }

    #[test]
    fn an_entry_without_the_long_version_has_the_short_one() {
        let mut bytes = file(&[(&kafka(), 259, 17, &[1; 16])]);
        bytes.truncate(bytes.len() - 4);
        assert_eq!(Keytab::parse(&bytes).unwrap_err(), "the keytab is truncated");
        bytes[5] -= 4;
        assert_eq!(Keytab::parse(&bytes).unwrap().entries[0].kvno, 3);
    }

    #[test]
    fn the_error_lists_unsupported_encryption_types() {
        let keytab = Keytab::parse(&file(&[(&kafka(), 1, 23, &[1; 16]), (&kafka(), 1, 16, &[1; 24])])).unwrap();
        let error = keytab.require(&kafka()).unwrap_err().to_string();
        assert!(error.starts_with("has only keys of arcfour-hmac (RC4), des3-cbc-sha1 for kafka/host@R"), "{error}");
    }

    #[test]
    fn fuzz_keytabs() {
        let good = rotated();
        cases("keytabs", 3_000, |rng| {
            let mut bytes = good.clone();
            mutate(rng, &mut bytes, &good);
            let keytab = Keytab::parse(&bytes).unwrap_or_default();
            let fits = |entry: &Entry| entry.key.as_ref().map(Key::etype) == EncryptionType::from_number(entry.etype);
            assert!(keytab.entries.iter().all(fits));
            assert!(keytab.require(&kafka()).err().is_none_or(|why| why.to_string().contains("kafka/host@R")));
        });
    }
}
