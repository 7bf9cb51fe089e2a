//! A complete node: the code that starts the components of `ottla-server`, and the services built on them.
//!
//! Each layer uses only those below it (`tests/layers.rs`). From the top, they are [`boot`] (starts and stops a node),
//! [`http`] (the HTTP ports), [`seed`] (declared topics and records), and [`server`] (the table of APIs, and the node's
//! own requests). The lower layers are re-exported from `ottla-server`.
//!
//! A release optimises this crate for size, so nothing here may run for each batch. That includes the body of an
//! `async fn` or a generic function of `ottla-server` that is called from here: it is compiled with its caller.

pub mod boot;
pub mod http;
pub mod seed;
pub mod server;

pub use ottla_server::{
    client, controller, coordinator, errors, limits, node, remote, replica, security, share, telemetry, time,
};
