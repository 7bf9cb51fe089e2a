//! Starts a node, puts it together, and stops it.
//!
//! In reading order: [`mod@start`] (the startup sequence), `options`, `config` and `declared` (the inputs), `directories`,
//! `formatting`, [`default_dir`], `relocation` and [`ephemeral`] (log directories), `binding` (ports), `wiring` (the
//! components of a node), `lifecycle`,
//! [`registration`] and `assignments` (requests to the controller), [`publisher`] (applies new metadata to every
//! component), [`housekeeping`] (periodic work), `space` (low disk space), `directory_checks` (lost volumes),
//! `watchdog` (stall detection), `running` (the shutdown sequence). [`mod@check`] reports startup problems in advance.
//! `strimzi` prepares startup in a pod of Strimzi's operator. `memory_limit` finds the memory limit, and `memory`
//! returns free memory when `memory_policy` says so. `overridden` warns about options that dynamic settings override.
//! [`headings`] groups the options in the help. `kept_logs` looks after the logs of deleted topics.

mod assignments;
mod binding;
mod check;
mod config;
mod declared;
pub mod default_dir;
mod directories;
mod directory_checks;
pub mod ephemeral;
mod error;
mod formatting;
pub mod headings;
pub(crate) mod housekeeping;
mod kept_logs;
mod lifecycle;
mod log_reports;
mod log_starts;
mod memory;
mod memory_limit;
mod memory_policy;
mod metadata_source;
mod options;
mod overridden;
pub(crate) mod publisher;
mod ready_file;
pub(crate) mod registration;
mod relocation;
mod reserve;
mod running;
mod signals;
mod space;
mod start;
mod strimzi;
mod watchdog;
mod wiring;

pub use check::{Verdict, check};
pub use config::{configuration, explain_config};
pub use declared::validate_declared;
pub use error::StartError;
pub use options::Options;
pub use ready_file::write_ready_file;
pub use running::RunningNode;
pub use signals::Signals;
pub use start::{run_command, run_until_signal, start, start_in_pod, start_on};
pub use strimzi::Pod;
