//! A node's state for the test features and the web UI. It belongs to the layer of the node, which holds it.
//!
//! [`controls`] has the `faults`, [`consumers`], [`chaos`] and its `races`. [`observer`] collects what the diagnoses need,
//! and [`seeds`] has what `--topic` and `--seed` declare. [`leader_move`] and [`as_version`] serve one feature each.

pub mod as_version;
pub mod chaos;
pub mod consumers;
pub mod controls;
pub(crate) mod faults;
pub mod leader_move;
pub mod observer;
pub mod races;
pub mod seeds;

use super::state::as_version::Release;
use super::state::controls::Controls;
use super::state::observer::Observer;
use super::state::seeds::Seeding;
use crate::telemetry::request_log::RequestLog;
use ottla_base::clock::Skipped;
use std::sync::Arc;

/// [`Node`](crate::node::Node) holds this inline, so a request finds that a feature is off without following a pointer.
#[derive(Debug)]
pub struct Testing {
    /// How far tests have advanced the clock. The clocks of logs and coordinators include this time.
    pub skipped: Arc<Skipped>,
    /// Present with `--test-controls`.
    pub controls: Option<Controls>,
    /// Present with `--ui`.
    pub request_log: Option<RequestLog>,
    /// Present with `--diagnoses`, `--ui` or `--test-controls`, and under `ottla run`.
    pub observer: Option<Arc<Observer>>,
    /// Whether the web UI may make changes: with `--ui-write`, or with `--ui` and `--test-controls`.
    pub ui_writes: bool,
    /// The Kafka release whose APIs clients get.
    pub as_version: Option<&'static Release>,
    pub seeding: Seeding,
}
