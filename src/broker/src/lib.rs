//! A complete node: what starts the parts of `ottla-server`, and what uses them from above.
//!
//! Floors, from the top; each uses only those below it (`tests/floors.rs`): [`boot`] (starts and stops a node),
//! [`http`] (the HTTP ports), [`seed`] (declared topics and records), [`server`] (the table of APIs, and the node's own
//! requests). The floors below them are re-exported from `ottla-server`.
//!
//! A release optimises this crate for size, so nothing here may run for each batch. That includes the body of an
//! `async fn` or a generic function of `ottla-server` that is called from here: it is compiled with its caller.

pub mod boot;
pub mod http;
pub mod seed;
pub mod server;

pub use ottla_server::{
    client, controller, coordinator, earlier_releases, errors, limits, node, remote, replica, security, share,
    telemetry, time,
};
