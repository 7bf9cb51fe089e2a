//! The state of `--chaos`. `testing/chaos` shows it the requests and carries out its faults.

use crate::access::authorization::Authorization;
use ottla_base::sync::Mutex;
use ottla_chaos::{Groups, Planner, Recorder, Settings};
use ottla_metadata::MetadataImage;
use std::sync::Arc;

/// The state before a change that a race makes late.
#[derive(Debug)]
pub(crate) struct Before {
    pub image: Arc<MetadataImage>,
    /// Present if the ACLs have changed.
    pub authorization: Option<Authorization>,
}

/// No two of the locks are held together.
#[derive(Debug)]
pub struct Chaos {
    pub settings: Settings,
    pub planner: Mutex<Planner>,
    pub groups: Mutex<Groups>,
    pub recorder: Mutex<Recorder>,
}

impl Chaos {
    pub(crate) fn new(settings: Settings) -> Chaos {
        let planner = Mutex::new(Planner::new(settings));
        Chaos { settings, planner, groups: Mutex::default(), recorder: Mutex::default() }
    }

    /// Begins the next test, at a reset of the test controls.
    pub(crate) fn reset(&self, now_ms: i64) {
        self.planner.lock().reset();
        *self.groups.lock() = Groups::default();
        self.recorder.lock().reset(now_ms);
    }
}
