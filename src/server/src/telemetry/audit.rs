//! Writes the audit log: one line for each administrative change, on the node that has made it.
//!
//! The controller and the schema registry return their entries when the records are committed. A handler that changes
//! something else calls `RequestContext::audit` afterwards. `tests/node/audit.rs` lists every API.

use ottla_metadata::audit::Entry;

/// The logger is below `kafka`, which Kafka's log4j files keep at INFO when the root's level is raised.
pub(crate) const LOGGER: &str = "kafka.audit.logger";

pub(crate) fn is_enabled() -> bool {
    tracing::enabled!(target: LOGGER, tracing::Level::INFO)
}

pub(crate) fn log(entry: &Entry) {
    if is_enabled() {
        entry.lines().for_each(|line| tracing::info!(target: LOGGER, "{line}"));
    }
}
