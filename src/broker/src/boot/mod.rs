//! Starts a node, puts it together, and stops it.
//!
//! In reading order: [`start`] (the order of a start), `options`, `config` and `declared` (what it is given), `directories`
//! and [`ephemeral`] (log directories),
//! `binding` (ports), `wiring` (the parts of a node), `lifecycle`, [`registration`] and `assignments` (the
//! broker at its controller), [`publisher`] (hands new metadata to every part), [`housekeeping`] (periodic work),
//! `space` (a disk that fills), `watchdog` (whether the node makes progress), `running` (the order of a stop).
//! [`check`] says beforehand what a start would meet. `strimzi` prepares a start in a pod of Strimzi's operator.

mod assignments;
mod binding;
mod check;
mod config;
mod declared;
mod directories;
pub mod ephemeral;
mod error;
pub mod housekeeping;
mod lifecycle;
mod log_reports;
mod log_starts;
mod memory;
mod metadata_source;
mod options;
pub mod publisher;
mod ready_file;
pub mod registration;
mod reserve;
mod running;
mod signals;
mod space;
mod start;
mod strimzi;
mod volume;
mod watchdog;
mod wiring;

pub use check::{Verdict, check};
pub use config::{configuration, explain_config};
pub use declared::check_declared;
pub use error::StartError;
pub use options::Options;
pub use ready_file::write_ready_file;
pub use running::RunningNode;
pub use signals::Signals;
pub use start::{run_in_pod, run_until_signal, start, start_in_pod, start_on};
pub use strimzi::Pod;
