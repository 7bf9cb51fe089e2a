//! The broker: shells around the pure cores, and what ties them into a node.
//!
//! Floors, from the top; each uses those below it, never one above (a test reads the `use` lines): [`boot`] (puts a node together and
//! ends it), [`http`] (the HTTP ports), [`server`] (sockets to handlers), [`share`] (share groups at leaders),
//! [`node`] (what handlers share), [`remote`] (tiered storage), [`coordinator`] (coordinators), [`replica`]
//! (partitions), [`controller`] (metadata and controller), [`earlier_releases`] (rolling upgrades), [`limits`] (memory,
//! connections, quotas), [`client`] (connections to other nodes), [`telemetry`], [`errors`], [`time`] (the clock).
//!
//! Threads: the data runtime (tokio, multi-thread) serves connections and writes partitions; the control runtime (one
//! thread) accepts connections, sends heartbeats and handles signals; the controller thread runs the metadata quorum;
//! the publisher thread applies metadata; blocking work (syncs, removals) has tokio's blocking pool. Tiered storage
//! has a runtime of its own.

pub mod boot;
pub mod client;
pub mod controller;
pub mod coordinator;
pub mod earlier_releases;
pub mod errors;
pub mod http;
pub mod limits;
pub mod node;
pub mod remote;
pub mod replica;
pub mod security;
pub mod server;
pub mod share;
pub mod telemetry;

pub use ottla_net::time;
