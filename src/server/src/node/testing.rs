//! A node's state for the test features and the web UI.

use super::as_version::Release;
use super::controls::Controls;
use super::declared::Seeding;
use super::observer::Observer;
use crate::telemetry::request_log::RequestLog;
use ottla_base::clock::Skipped;
use std::sync::Arc;

/// [`Node`](super::Node) holds this inline, so a request finds that a feature is off without following a pointer.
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
