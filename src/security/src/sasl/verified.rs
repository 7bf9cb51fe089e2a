//! Remembers which passwords have matched a SCRAM credential, because HTTP sends the password with every request.
//!
//! Invariant: an entry stands for one password together with one credential, and callers look it up with the current
//! credential. So nothing has to be removed when a password is changed or deleted. Failures are never remembered.

use super::scram::Credential;
use ottla_base::scram::ScramMechanism;
use parking_lot::Mutex;
use std::collections::BTreeSet;

const ENTRIES_MAX: usize = 4096;

pub(super) struct Verified {
    /// Without this key, neither an entry nor the time of a lookup reveals anything about a password.
    key: [u8; 32],
    entries: Mutex<BTreeSet<Vec<u8>>>,
}

opaque!(Verified);

impl Verified {
    pub(super) fn new() -> Verified {
        Verified { key: crate::random(), entries: Mutex::default() }
    }

    pub(super) fn contains(&self, hash: ScramMechanism, credential: &Credential, password: &str) -> bool {
        let entry = self.entry(hash, credential, password);
        self.entries.lock().contains(&entry)
    }

    pub(super) fn insert(&self, hash: ScramMechanism, credential: &Credential, password: &str) {
        let entry = self.entry(hash, credential, password);
        let mut entries = self.entries.lock();
        // This also drops the entries of former passwords. Each user who is still active pays for one more check.
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        entries.insert(entry);
    }

    /// Covers every input of the check. The lengths keep the fields apart.
    fn entry(&self, hash: ScramMechanism, credential: &Credential, password: &str) -> Vec<u8> {
        let Credential { salt, iterations, stored_key, .. } = credential;
        let parts: [&[u8]; 7] = [
            &hash.type_id().to_be_bytes(),
            &iterations.to_be_bytes(),
            &salt.len().to_be_bytes(),
            salt,
            &stored_key.len().to_be_bytes(),
            stored_key,
            password.as_bytes(),
        ];
        ScramMechanism::Sha256.hmac(&self.key, &parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_entries_is_bounded() {
        let (verified, credential) = (Verified::new(), Credential::default());
        for number in 0..=ENTRIES_MAX {
            verified.insert(ScramMechanism::Sha256, &credential, &number.to_string());
        }
        assert!(verified.entries.lock().len() <= ENTRIES_MAX);
        assert!(verified.contains(ScramMechanism::Sha256, &credential, &ENTRIES_MAX.to_string()));
    }
}
