//! Chooses the chaos settings of a broker from its options, `OTTLA_CHAOS` and `OTTLA_CHAOS_ONLY`.

use crate::failure::{switch, variable};
use crate::{Error, Result};
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;
use std::sync::LazyLock;

/// All brokers of a process share the random seed, so that one value repeats a test that uses several.
static RANDOM_SEED: LazyLock<u32> = LazyLock::new(|| (RandomState::new().hash_one(0) % 999_999) as u32 + 1);

/// What a test asks for. The variables supply whatever it leaves open.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChaosOptions {
    pub is_on: Option<bool>,
    pub seed: Option<u32>,
    pub kinds: String,
}

impl ChaosOptions {
    /// Returns `None` if chaos is off.
    pub fn choose(&self) -> Result<Option<Chaos>> {
        if self.seed == Some(0) {
            return Err(Error(format!("chaos_seed is 0: expected a seed from 1 to {}", u32::MAX)));
        }
        let kinds = if self.kinds.is_empty() { variable("OTTLA_CHAOS_ONLY") } else { self.kinds.clone() };
        let value = variable("OTTLA_CHAOS");
        let invalid =
            || Error(format!("OTTLA_CHAOS is {value:?}: expected true, false, or a seed from 1 to {}", u32::MAX));
        let (is_on, seed) = match value.parse::<NonZeroU32>() {
            Ok(seed) => (true, seed.get()),
            Err(_) if value.is_empty() => (!kinds.is_empty(), *RANDOM_SEED),
            Err(_) => (switch(&value).ok_or_else(invalid)?, *RANDOM_SEED),
        };
        let chaos = Chaos { seed: self.seed.unwrap_or(seed), kinds: kinds.replace(' ', "") };
        Ok(self.is_on.unwrap_or(is_on).then_some(chaos))
    }
}

/// This crate chooses the seed, so that it survives a restart and is known while the broker is down.
#[derive(Debug)]
pub(crate) struct Chaos {
    seed: u32,
    /// A comma-separated list, or empty for the default kinds.
    kinds: String,
}

impl Chaos {
    pub fn flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--chaos={}", self.seed)];
        flags.extend((!self.kinds.is_empty()).then(|| format!("--chaos-only={}", self.kinds)));
        flags
    }

    pub fn how_to_repeat(&self) -> String {
        let line = format!("To repeat this run, set OTTLA_CHAOS={}", self.seed);
        if self.kinds.is_empty() { line } else { format!("{line} OTTLA_CHAOS_ONLY={}", self.kinds) }
    }
}
