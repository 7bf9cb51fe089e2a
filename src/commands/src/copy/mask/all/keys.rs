//! Detects different keys of a topic that masking makes equal.
//!
//! Most pseudonyms cannot collide. Those of booleans and enums always do, and those of times can.
//!
//! Invariant: an entry never changes, so a key that tries its salts in order always ends at the same one.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// These take 13 MiB. Later keys are only compared with them.
const KEYS_MAX: usize = 900_000;

/// Maps the hash of a topic and a masked key to that of the original. As bytes, they need no padding.
#[derive(Default)]
pub(super) struct Keys(HashMap<[u8; 8], [u8; 4], RandomState>);

#[derive(PartialEq)]
pub(super) enum Claim {
    /// Beyond `KEYS_MAX`, a key is new each time.
    New,
    Repeated,
    /// Another key of the topic has the same masked form.
    Taken,
}

impl Keys {
    pub(super) fn claim(&mut self, topic: &str, original: &[u8], masked: &[u8]) -> Claim {
        let masked = xxh3_64_with_seed(masked, xxh3_64(topic.as_bytes())).to_le_bytes();
        let original = (xxh3_64(original) as u32).to_le_bytes();
        if let Some(first) = self.0.get(&masked) {
            return if *first == original { Claim::Repeated } else { Claim::Taken };
        }
        if self.0.len() < KEYS_MAX {
            self.0.insert(masked, original);
        }
        Claim::New
    }
}
