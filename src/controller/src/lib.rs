//! The KRaft controller: turns requests into metadata records, and replicates them in its quorum.
//!
//! The modules, in reading order:
//! - `ottla_metadata::requests` defines requests and responses, and [`wire`] encodes them for other nodes.
//! - `decision` has the input and output of every operation. [`decide`] has the [`Controller`], which dispatches
//!   requests.
//! - [`topics`], [`configs`], [`features`], [`client_quotas`], [`scram`], `acls`, [`tokens`] and [`reassignment`]
//!   handle admin requests, with the help of `topic_name`, `config_schema` and [`placement`]. `reset` serves the test
//!   controls.
//! - `deletions` keeps notes of deleted topics, and `undelete` restores one.
//! - [`cluster`] handles registrations and heartbeats, and [`heartbeats`] tracks broker sessions.
//! - [`elections`] changes leaders and ISRs, and [`partition_change`] builds one partition's change record.
//! - `reported_logs`, `log_reports` and [`best_log`] handle corrupt and lost logs. `handovers` handles leaders that
//!   their followers cannot reach.
//! - [`activation`] builds the first records of a newly active controller, and [`voters`] validates quorum changes.
//! - [`mod@core`] combines all of this with the quorum in [`mod@raft`]. [`snapshot_job`] is its background work.
//! - `audit` describes the changes for the audit log.
//! - [`storage_tool`] formats directories.
//!
//! Owner: the controller thread.
//!
//! Invariants
//! - A decision reads an image and returns records; it changes no metadata. State changes by replaying the records.
//! - All other state is kept in memory only: broker sessions, log reports and an index of tokens. It is rebuilt when a
//!   controller becomes active.
//! - Error codes and messages are Kafka's (`ReplicationControlManager`, `ClusterControlManager`,
//!   `ConfigurationControlManager`, `ControllerApis` of 4.3.1). Authorisation and quotas are checked before a request
//!   gets here.
//! - A replica outside the ISR and the ELR leads only with the best log of all replicas, or by an unclean election.
//! - Epochs and offsets do not wrap. A partition at the highest epoch is not changed, raft writes no term above the
//!   highest leader epoch, and a snapshot's offset is checked against `MAX_OFFSET`.

mod acls;
pub mod activation;
mod audit;
mod best_log;
pub mod client_quotas;
pub mod cluster;
mod config_schema;
pub mod configs;
pub mod core;
pub mod decide;
mod decision;
pub mod deletions;
mod elections;
pub mod features;
mod handovers;
mod heartbeats;
mod log_reports;
mod partition_change;
pub mod placement;
pub mod raft;
mod reassignment;
mod reported_logs;
mod reset;
pub mod scram;
pub mod snapshot_job;
pub mod storage_tool;
#[cfg(test)]
mod tests;
pub mod tokens;
mod topic_name;
pub mod topics;
pub mod undelete;
pub mod voters;
pub mod wire;

pub use self::core::{Completed, ControllerCore, ControllerError, CoreParams, Outputs};
pub use configs::ConfigSchema;
pub use decide::{Controller, ControllerConfig, Decision};
pub use ottla_metadata::requests::{Request, Response};
pub use topics::duplicates;
