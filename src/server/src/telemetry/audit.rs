//! Writes the audit log: one line for each administrative change, on the node that has made it.
//!
//! The controller and the schema registry return their entries when the records are committed. A handler that changes
//! something else calls `RequestContext::audit` afterwards. `tests/node/audit.rs` lists every API.

use super::lines::LINES;
use super::loggers::AUDIT;
use ottla_metadata::audit::Entry;

pub(crate) fn is_enabled() -> bool {
    tracing::enabled!(target: AUDIT, tracing::Level::INFO)
}

pub(crate) fn log(entry: &Entry) {
    if is_enabled() {
        LINES.batched(|| entry.lines().for_each(|line| tracing::info!(target: AUDIT, "{line}")));
    }
}
