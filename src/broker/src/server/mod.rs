//! The network side of a node: from a socket to a handler and back.
//!
//! From the top; no file uses one above it:
//! - [`listeners`] open and close, [`listener`] accepts, `admission` and `login` authenticate.
//! - [`connection`] orders the requests between `input` and [`output`]. [`request_time`] measures them, and [`tap`]
//!   shows them to the test controls and the web UI. `admin_client` sends the node's own requests, and
//!   `as_user` those of the web UI's users.
//! - [`registry`] is the table of APIs, and [`handlers`] has one file for each. [`schema_registry`] reaches `_schemas`.
//! - `dispatch` starts a request, here or at the controller. [`context`] is what a request knows, and an API's entry.
//!
//! Runs on the data runtime (tokio, multi-thread), except `listener`, which runs on the control runtime.

pub(crate) mod admin_client;
mod admission;
pub(crate) mod as_user;
pub mod connection;
pub mod context;
mod dispatch;
mod faults;
pub mod handlers;
mod input;
pub mod listener;
pub mod listeners;
mod logged;
mod login;
pub mod output;
mod own_fields;
pub mod registry;
mod reply;
pub mod request_time;
pub mod schema_registry;
pub mod tap;

#[doc(hidden)]
pub use crate::http::{self, admin};
