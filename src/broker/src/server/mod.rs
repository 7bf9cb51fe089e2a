//! The top of the layer `server`, whose other modules are re-exported from `ottla-server`.
//!
//! - `admin_client` sends the node's own requests, and `as_user` those of the web UI's users.
//! - [`registry`] is the table of APIs.

pub(crate) mod admin_client;
pub(crate) mod as_user;
pub mod registry;

pub use ottla_server::server::*;
