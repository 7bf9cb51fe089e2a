//! A node's logs and metrics: where raft-rs' log goes, [`loggers`] (levels of the log), [`lines`] (their way to
//! standard output), [`metrics`] (what is counted), [`rejections`] (the rate limit of lines about clients), [`request_log`],
//! [`failed_requests`] and [`report`] (for people who test), and [`audit`] (who has changed what).

pub(crate) mod audit;
pub mod failed_requests;
pub mod lines;
pub mod loggers;
pub mod metrics;
pub(crate) mod rejections;
pub mod report;
pub mod request_log;

use slog::{Drain, Level, Logger, OwnedKVList, Record, o};

/// Hands slog records to `tracing`.
#[derive(Debug)]
struct ToTracing;

impl Drain for ToTracing {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), slog::Never> {
        // raft-rs logs at INFO what an operator would consider DEBUG, such as each election of a sole voter.
        match record.level() {
            Level::Critical | Level::Error => tracing::error!(target: "raft", "{}", record.msg()),
            Level::Warning => tracing::warn!(target: "raft", "{}", record.msg()),
            Level::Info | Level::Debug => tracing::debug!(target: "raft", "{}", record.msg()),
            Level::Trace => tracing::trace!(target: "raft", "{}", record.msg()),
        }
        Ok(())
    }
}

/// A logger for raft-rs.
pub(crate) fn slog_logger() -> Logger {
    Logger::root(ToTracing, o!())
}
