//! The broker: shells around the pure cores, and what ties them into a node.
//!
//! Floors, from the top; each uses only those below it (`tests/floors.rs`): [`boot`] (starts and stops a node),
//! [`http`] (the HTTP ports), [`seed`] (declared topics and records),
//! [`server`] (sockets to handlers), [`share`] (share groups at leaders), [`node`] (what
//! handlers share), [`remote`] (tiered storage), `security` (TLS, logins and ACLs), [`coordinator`], [`replica`]
//! (partitions), [`controller`] (metadata and controller), `earlier_releases` (rolling upgrades), [`limits`] (memory,
//! connections, quotas), [`client`] (connections to other nodes), [`telemetry`], [`errors`], [`time`] (the clock).
//!
//! `docs/dev/architecture.md` lists the threads and the order of locks.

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
pub mod seed;
pub mod server;
pub mod share;
pub mod telemetry;

pub use ottla_net::time;
