//! The network side of a node: from a socket to a handler and back.
//!
//! From the top; no file uses one above it:
//! - [`listeners`] open and close, [`listener`] accepts, `admission` and `login` authenticate.
//! - [`connection`] orders the requests between `input` and [`output`]. [`request_time`] measures them, and [`tap`]
//!   shows them to the test controls and the web UI. `spill` receives frames on disk while stalled peers hold the memory.
//! - [`routing`] finds a request's API, and [`handlers`] has one file for each. [`schema_registry`] reaches `_schemas`.
//! - [`dispatch`] starts a request, here or at the controller.
//! - `intercept` stands between the handlers and the features for tests.
//! - `chaos` carries out the faults of `--chaos`, and [`eviction`] removes a group member for a test.
//! - `logged` records each rejection with its cause (`causes`), and `observe` shows requests to the diagnoses.
//! - [`context`] is what a request knows, and an API's entry.
//!
//! The table of APIs is `server::registry` of `ottla-broker`, which passes it to the listeners.
//!
//! Runs on the data runtime (tokio, multi-thread), except `listener`, which runs on the control runtime.

mod acl_codes;
mod admission;
mod causes;
mod chaos;
pub mod connection;
pub mod context;
pub mod dispatch;
pub mod eviction;
mod faults;
pub mod handlers;
mod input;
mod intercept;
pub mod listener;
pub mod listeners;
mod logged;
mod login;
mod observe;
pub mod output;
mod own_fields;
pub mod reply;
pub mod request_time;
pub mod routing;
pub mod schema_registry;
mod spill;
pub mod tap;
