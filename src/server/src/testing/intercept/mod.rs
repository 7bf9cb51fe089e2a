//! The one layer between the handlers and the features for tests: faults, chaos, races and diagnoses.
//!
//! `tap` wraps a request before it is decoded. From there on:
//! - `adapters` see the decoded request and its response, without the handler's knowledge.
//! - [`View`] is the metadata from which a request is both authorized and answered.
//! - `coordinators` and `records` wrap the work that a handler has authorized.
//! - `observations` is the one stream of what clients have done. The diagnoses, the record activity and chaos read it.
//!
//! Invariant: the layer may delay, fail or change a request, but it grants nothing. It checks no permission in a
//! handler's place, and a fault that depends on a resource follows that resource's authorization.

mod adapters;
mod coordinators;
mod observations;
mod records;
mod view;

pub(crate) use adapters::{OnResponse, adapt};
pub(crate) use coordinators::{acknowledge, ask_as_member, before_coordinator_found, commit, end_transaction};
pub(crate) use observations::{Observation, PartitionRead, observe};
pub(crate) use records::{FetchRules, PendingFetch, before_append, before_fetch_response};
pub(crate) use view::{Access, View};
