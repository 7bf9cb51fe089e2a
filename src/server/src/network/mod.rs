//! The network side of a node: from a socket to a request, and from its response back to the socket.
//!
//! From the top; no file uses one above it:
//! - [`listeners`] open and close, `listener` accepts, `admission` and `login` authenticate.
//! - `connection` orders the requests between `input` and the output. `request_time` measures them, and `tap` shows
//!   them to the test controls and the web UI. `spill` receives frames on disk while stalled peers hold the memory.
//! - `routing` finds a request's API in the table, which `ottla_broker::apis` passes to the listeners.
//!
//! Runs on the data runtime (tokio, multi-thread), except `listener`, which runs on the control runtime.

mod admission;
pub mod connection;
mod input;
pub mod listener;
pub mod listeners;
mod login;
pub(crate) mod request_time;
pub(crate) mod routing;
mod spill;
pub(crate) mod tap;
