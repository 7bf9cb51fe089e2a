//! Logs on disk, in Kafka's files.
//!
//! [`log`] is one partition's log, [`log_dirs`] a node's log directories, and [`log_manager`] all logs of a node.
//! [`remote_log`] decides what tiered storage copies, reads and deletes.
//!
//! Pure and synchronous: an input and `Now` go in, effects come out.

mod checksum;
pub mod log;
pub mod log_dirs;
pub mod log_manager;
pub mod remote_log;
