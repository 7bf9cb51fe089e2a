//! The pure crates under one name, for code that imports them by it. Ottla itself imports each crate directly.

pub use ottla_base::{errors, invariant};
pub use ottla_controller::{self as controller, raft, storage_tool};
pub use ottla_coordinator::{self as coordinator, state_batches};
pub use ottla_metadata::{self as metadata, acl, quota};
pub use ottla_replication::{broker_lifecycle, fetch_session, partition, progress, share_partition};
pub use ottla_storage::{log, log_dirs, log_manager, remote_log};
