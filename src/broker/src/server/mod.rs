//! The network side of a node: from a socket to a handler and back.
//!
//! In reading order: [`listeners`] come and go, [`listener`] accepts, `admission` and `login` find out who it is,
//! [`input`] is what has come, [`connection`] orders it, [`output`] is what it writes, [`registry`] finds the API, [`context`] is
//! what a request knows, [`handlers`] answer, [`request_time`] is what it took. [`admin`] is the listener for probes, metrics, the test
//! controls and the page, and [`tap`] is where the last two meet requests. [`schema_registry`] has a port of its own, and [`http`]
//! is what both share.
//!
//! Runs on the data runtime (tokio, multi-thread), except `listener` and `admin`, which run on the control runtime.

pub mod admin;
mod admission;
pub mod connection;
pub mod context;
mod forwarding;
pub mod handlers;
pub mod http;
mod input;
pub mod listener;
pub mod listeners;
mod login;
pub mod output;
mod own_fields;
pub mod registry;
pub mod request_time;
pub mod schema_registry;
pub mod tap;
