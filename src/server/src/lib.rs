//! The parts of a running node: the I/O code around the pure state machines, from a socket to a log. `ottla-broker`
//! starts and wires them.
//!
//! Each module uses only those after it (`tests/rules/layers.rs`). A request comes from [`network`], and reaches
//! [`handlers`] through [`dispatch`] and the test features of [`testing`]. [`request`] is what all of them pass around.
//! Handlers use [`schema_registry`], [`share`] and the [`node`], which has [`remote`] (tiered storage), [`access`] (TLS,
//! logins and ACLs), [`shards`] (of the coordinators), [`replica`] (partitions), [`quorum`] (metadata and the
//! controller), [`limits`], [`peers`] (connections to other nodes), [`telemetry`] and [`errors`].
//!
//! A release optimises this crate for speed, and `ottla-broker` for size, so whatever runs for each batch belongs here.
//! `docs/dev/architecture.md` lists the threads and the order of locks.

pub mod access;
pub mod dispatch;
pub mod errors;
pub mod handlers;
pub mod limits;
pub mod network;
pub mod node;
pub mod peers;
pub mod quorum;
pub mod remote;
pub mod replica;
pub mod request;
pub mod schema_registry;
pub mod shards;
pub mod share;
pub mod telemetry;
pub mod testing;
