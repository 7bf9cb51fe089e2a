//! Shells of the coordinators. The machines are in `ottla_coordinator`; here is what they may not do: append, read the log, ask
//! other brokers, wait, keep the time.
//!
//! In reading order: [`shards`] (any coordinator over any internal topic), [`groups`], `end_offsets` (for their lag), [`transactions`], `verification` (what a leader asks
//! the transaction coordinator), `markers` (what that sends to leaders), `brokers` (the way there), `api_support` (what they all have),
//! [`share_states`], [`persister`] (the way to it), [`re2`] (patterns that clients send), [`producing`] (a broker's own records for
//! any topic).

mod brokers;
mod end_offsets;
pub mod groups;
mod markers;
pub mod persister;
pub mod producing;
pub mod re2;
pub mod schemas;
pub mod shards;
pub mod share_states;
pub mod transactions;
mod verification;

pub use crate::earlier_releases::{ApiSupport, Unsupported};
pub use brokers::Brokers;
pub use groups::GroupCoordinators;
pub use schemas::Schemas;
pub use shards::{Coordinators, Host};
pub use share_states::ShareCoordinators;
pub use transactions::Transactions;
pub use verification::{ClientProtocol, VERIFIER_CLIENT_ID};
