//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::config::def::{DynamicMode, Scope};
use crate::config::topic::TopicSettings;
use crate::config::{generated, table};
use std::collections::BTreeSet;

/// Returns the names of all settings that can be changed dynamically.
#[deprecated(note = "read `ConfigDef::dynamic` of a setting instead")]
#[doc(hidden)]
pub fn dynamic_names() -> BTreeSet<&'static str> {
    table::all(Scope::Broker)
        .iter()
        .chain(generated::BROKER_DYNAMIC_ONLY)
        .filter(|def| def.dynamic != DynamicMode::ReadOnly)
        .map(|def| def.name)
        .collect()
}

impl TopicSettings {
    /// Returns the age at which a segment rolls (`LogConfig.maxSegmentMs`). For a compacted log, this is at most
    /// `max.compaction.lag.ms`.
    #[deprecated(note = "read `segment_ms` and `max_compaction_lag_ms` instead")]
    #[doc(hidden)]
    pub fn segment_ms_max(&self) -> i64 {
        if self.compact && self.max_compaction_lag_ms > 0 {
            self.max_compaction_lag_ms.min(self.segment_ms)
        } else {
            self.segment_ms
        }
    }
}
