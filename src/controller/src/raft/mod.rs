//! The metadata quorum. raft-rs reaches consensus on record batches, and a Kafka log stores the committed ones.
//!
//! The modules, in reading order:
//! - Formats: [`batches`] (record batches), `isr_history` (Ottla's addition to snapshots), [`checkpoint`] (snapshot
//!   files), [`voters`] (voter sets) and [`quorum_state`] (KRaft's election file).
//! - Storage: [`entry_log`] (raft's entries and votes, in the `*.raft` file), [`store`] (the same in memory, for
//!   raft-rs) and [`metadata_log`] (committed batches).
//! - Startup: [`mod@format`] (a new directory), [`recovery`] (an existing one) and [`inheritance`] (one written by
//!   Apache Kafka).
//! - Voters: [`wire`] (their messages), [`snapshot`] (for lagging voters), [`node`] (one voter) and `error`.
//! - Broker-only nodes: [`served_log`] (the controller's side of their fetches), [`observer`] (their copy of the log),
//!   [`upkeep`] (their snapshots and auxiliary files) and [`following`] (which controller they fetch from).
//! - Tools: [`inspection`] reads a directory that another process is using, and [`survivor`] rebuilds a quorum from one
//!   stopped voter.
//!
//! The controller thread owns the [`node::RaftNode`] and performs its disk I/O inline. If there are other voters, the
//! entry log is synced on another thread.
//!
//! Invariants
//! - A proposal is a finished batch: base offset, leader epoch (the raft term) and timestamp are in it, and appending a
//!   committed batch asserts that its base offset is the metadata log's end.
//! - Each group of proposals needs only one sync, that of the entry log. The entry log is compacted only up to the
//!   synced end of the metadata log.
//! - The metadata log holds committed batches only, so it is never truncated; it restarts after a snapshot from the
//!   leader. Only a log of Apache Kafka may have an uncommitted tail, and none of it is published until the quorum has
//!   agreed on one.
//! - Messages from peers are validated against the log first, because raft-rs panics on invalid ones.

pub mod batches;
pub mod checkpoint;
pub mod entry_log;
pub(crate) mod error;
pub mod following;
pub mod format;
pub mod inheritance;
pub mod inspection;
mod isr_history;
pub mod metadata_log;
pub mod node;
pub mod observer;
pub mod quorum_state;
pub mod recovery;
pub mod served_log;
pub mod snapshot;
pub(crate) mod store;
pub mod survivor;
#[cfg(test)]
mod tests;
pub mod upkeep;
pub mod voters;
pub mod wire;

pub use metadata_log::MetadataLog;
pub use node::{RaftError, RaftNode};
pub use voters::{Voter, VoterSet};
pub use wire::PeerMessage;
