//! A complete node: the code that starts the components of `ottla-server`, and the services built on them.
//!
//! Each module uses only those after it (`tests/rules/layers.rs`): [`boot`] (starts and stops a node), [`http`] (the HTTP
//! ports), [`seed`] (declared topics and records), `admin_client` (the node's own requests), `as_user` (those of the web
//! UI's users) and [`apis`] (the table of APIs).
//!
//! A release optimises this crate for size, so nothing here may run for each batch. That includes the body of an
//! `async fn` or a generic function of `ottla-server` that is called from here: it is compiled with its caller.

pub(crate) mod admin_client;
pub mod apis;
pub(crate) mod as_user;
pub mod boot;
pub mod http;
pub mod seed;
