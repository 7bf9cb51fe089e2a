//! The parts of a running node: the I/O code around the pure state machines, from a socket to a log. `ottla-broker`
//! starts and wires them.
//!
//! Layers, from the top; each uses only those below it (`tests/layers.rs`): [`server`] (sockets to handlers), [`share`]
//! (share groups at leaders), [`node`] (what handlers share), [`remote`] (tiered storage), [`security`] (TLS, logins
//! and ACLs), [`coordinator`], [`replica`] (partitions), [`controller`] (metadata and controller), [`limits`] (memory,
//! connections, quotas), [`client`] (connections to other nodes), [`telemetry`], [`errors`], [`time`] (the clock).
//!
//! Everything that a node does for each batch is here or below, because a release optimises this crate for speed and
//! `ottla-broker` for size. `docs/dev/architecture.md` lists the threads and the order of locks.

pub mod client;
pub mod controller;
pub mod coordinator;
pub mod errors;
pub mod limits;
pub mod node;
pub mod remote;
pub mod replica;
pub mod security;
pub mod server;
pub mod share;
pub mod telemetry;

pub use ottla_net::time;
