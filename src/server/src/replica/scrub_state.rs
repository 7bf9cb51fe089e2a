//! How the replica manager tells the background pass which logs are due for a check.

use super::{Key, Replica};
use ottla_base::sync::Mutex;
use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::AtomicU64;
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct ScrubState {
    /// Logs with old records, until their first pass.
    pub(super) opened: Mutex<Vec<Weak<Replica>>>,
    pub(super) has_opened: Notify,
    /// When the last pass over everything has ended; `u64::MAX` while one is due or under way.
    pub(super) all_checked_mono_ms: AtomicU64,
    pub(super) all_are_due: Notify,
    /// Replicas in whose logs the cause of a failed read is being looked for.
    pub(super) examining: Mutex<BTreeSet<Key>>,
}
