//! Works out which records of a kept log retention would delete, if its topic were restored now.

use crate::log::{Log, LogConfig, StorageError};
use crate::remote_log::RemoteSegments;
use ottla_base::clock::Now;
use ottla_config::keys::topic::{RETENTION_BYTES, RETENTION_MS};
use ottla_metadata::requests::undelete::{Expired, Expiring};

/// What retention would work with after a restore.
#[derive(Debug)]
pub struct Outlook<'a> {
    /// The configuration with which the topic returns.
    pub config: &'a LogConfig,
    /// The names of the settings that the request gives.
    pub given: &'a [&'a str],
    pub remote: &'a RemoteSegments,
    /// The time until the next retention check. What expires until then counts too.
    pub ahead_ms: i64,
}

impl Outlook<'_> {
    /// Judges `log`, which is open with the configuration of the deleted topic.
    pub(super) fn of(&self, log: &Log, now: Now) -> Result<(Expired, Option<Expiring>), StorageError> {
        let limits = [
            (RETENTION_MS, LogConfig { retention_bytes: -1, ..self.config.clone() }),
            (RETENTION_BYTES, LogConfig { retention_ms: -1, ..self.config.clone() }),
        ];
        let (start, wall_ms) = (log.log_start_offset(), now.wall_ms.saturating_add(self.ahead_ms));
        let mut settings = Vec::new();
        for (setting, config) in limits {
            settings.extend((log.retained_start(self.remote, &config, wall_ms)? > start).then_some(setting));
        }
        if settings.is_empty() {
            return Ok((Expired::Nothing, None));
        }
        let end = log.retained_start(self.remote, self.config, wall_ms)?;
        let retention = |config: &LogConfig| (config.delete, config.retention_ms, config.retention_bytes);
        let is_confirmed =
            retention(self.config) == retention(log.config()) && settings.iter().all(|it| self.given.contains(it));
        let settings = settings.into_iter().map(str::to_owned).collect();
        let expired = if end < log.log_end_offset() { Expired::Oldest } else { Expired::All };
        Ok((expired, Some(Expiring { offsets: start..end, settings, is_confirmed })))
    }
}
