//! Starts a Kafka broker or a cluster for a test. It runs the binary that `$OTTLA_BIN` names, or `ottla` on the path.
//!
//! ```no_run
//! use ottla_test::{Broker, NewRecord, RecordQuery, json};
//!
//! let broker = Broker::start()?;
//! // Start the code under test with `broker.bootstrap_servers()`.
//! broker.produce("carts", NewRecord::new().key("c1").value(json!({"items": 2})))?;
//! let orders = broker.records("orders", RecordQuery::new().count(1))?;
//! assert_eq!(orders[0].value()?["total"], "19.99");
//! # Ok::<(), ottla_test::Error>(())
//! ```
//!
//! A [`Broker`] or [`Cluster`] ends when it is dropped, and with the process at the latest. Both have the methods of
//! [`Controls`], and can be shared between threads. All calls block, and none needs an async runtime.

#![forbid(unsafe_code)]
#![warn(missing_debug_implementations, missing_docs)]

mod broker;
mod chaos;
mod cluster;
mod controls;
mod exact;
mod failure;
mod fault;
mod http;
mod new_record;
mod options;
mod process;
mod record;
mod starts;
mod strict;
#[cfg(unix)]
mod unix;
mod until;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

pub use broker::Broker;
pub use cluster::Cluster;
pub use controls::Controls;
pub use failure::ReportOnPanic;
pub use fault::{Fault, FaultBuilder};
pub use new_record::{NewRecord, Payload, RecordQuery};
pub use options::Options;
pub use record::{Produced, Record};
/// Builds a JSON key or value, so that a test needs no dependency on serde_json.
pub use serde_json::json;
pub use until::Until;

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a broker may take to start or to stop.
const PATIENCE: Duration = Duration::from_secs(60);

/// The result of this crate's calls.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// The reason why startup or a control failed. For a rejection, this is the broker's message.
pub struct Error(String);

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// `unwrap` prints this, and a broker's log is unreadable with escaped line breaks.
impl fmt::Debug for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Ignores poisoning: one test's panic must not fail the others that share its broker.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
