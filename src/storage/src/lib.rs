//! Logs on disk, in Kafka's files.
//!
//! [`log`] is one partition's log, [`log_dirs`] a node's log directories, and [`log_manager`] all logs of a node.
//! [`remote_log`] decides what tiered storage copies, reads and deletes.
//!
//! The crate is synchronous and reads no clock. Callers pass the time as `Now`, and run the returned effects.

mod checksum;
pub mod log;
pub mod log_dirs;
pub mod log_manager;
pub mod remote_log;
