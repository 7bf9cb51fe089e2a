//! Decides in which order a login tries the keys of a keytab.
//!
//! Each key that fails pre-authentication counts towards an account lockout. Keys are therefore grouped by the password
//! that they appear to come from, and a login sends the KDC only one key of each group.
//!
//! If a key is appended under an existing version without all of that version's encryption types, an outdated entry may
//! be tried in its place.

use crate::kerberos::crypto::Key;
use crate::kerberos::keytab::Keytab;
use crate::kerberos::name::Principal;

/// A login gives up after the KDC has rejected this many keys.
pub(crate) const WRONG_KEYS_MAX: usize = 3;

/// Adjacent keytab entries with the same key version and different encryption types.
pub(crate) struct KeySet<'a> {
    pub kvno: u32,
    /// The keys, with the preferred encryption type first. There is at least one.
    pub keys: Vec<&'a Key>,
}

/// Returns the distinct keys of `client` that have one of `etypes`, newest first.
///
/// `ktutil` lets users append a key under any version number, so the set with the client's last key is always among the
/// first [`WRONG_KEYS_MAX`].
pub(crate) fn key_sets<'a>(keytab: &'a Keytab, client: &Principal, etypes: &[i32]) -> Vec<KeySet<'a>> {
    let mut sets: Vec<KeySet> = Vec::new();
    let entries = keytab.entries_of(client);
    for entry in entries.iter().filter(|entry| etypes.contains(&entry.etype)) {
        let Some(key) = entry.key.as_ref().filter(|key| !sets.iter().any(|set| set.contains(key))) else { continue };
        match sets.last_mut() {
            Some(set) if set.kvno == entry.kvno && set.keys.iter().all(|other| other.etype() != key.etype()) => {
                set.keys.push(key);
                set.keys.sort_by_key(|key| etypes.iter().position(|etype| *etype == key.etype().number()));
            }
            _ => sets.push(KeySet { kvno: entry.kvno, keys: vec![key] }),
        }
    }
    // Other principals may have the same keys, as the SPNs of one Active Directory account do.
    let in_file_order =
        keytab.entries.iter().filter(|entry| entries.iter().any(|own| own.principal == entry.principal));
    let mut last_to_first = in_file_order.rev().filter_map(|entry| entry.key.as_ref());
    let appended = last_to_first.find_map(|key| sets.iter().position(|set| set.contains(key)));
    if let Some(at) = appended.filter(|at| *at >= WRONG_KEYS_MAX) {
        sets[WRONG_KEYS_MAX - 1..=at].rotate_right(1);
    }
    sets
}

impl KeySet<'_> {
    fn contains(&self, key: &Key) -> bool {
        self.keys.iter().any(|own| own.etype() == key.etype() && crate::is_equal(own.bytes(), key.bytes()))
    }
}
