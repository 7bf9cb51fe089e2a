//! The condition of the `wait` control.

use crate::controls::milliseconds;
use serde_json::{Map, Value};
use std::time::Duration;

/// What [`Controls::wait`](crate::Controls::wait) waits for, such as `Until::new().members(2).caught_up()`.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Until(Map<String, Value>);

impl Until {
    /// Without [`Until::members`] and [`Until::caught_up`], the group must be stable with at least one member.
    pub fn new() -> Until {
        Until::default()
    }

    /// The group is stable with exactly this many members, each with its assignment. 0 means that it is empty.
    pub fn members(self, count: u32) -> Until {
        self.with("members", count)
    }

    /// The committed offsets have reached the end of the group's topics.
    pub fn caught_up(self) -> Until {
        self.with("caught_up", true)
    }

    /// The topics that [`Until::caught_up`] checks instead of the group's own.
    pub fn topics(self, topics: &[&str]) -> Until {
        self.with("topics", topics)
    }

    /// The timeout is 30 seconds by default, and at most 10 minutes.
    pub fn timeout(self, timeout: Duration) -> Until {
        self.with("timeout_ms", milliseconds(timeout))
    }

    pub(crate) fn into_body(self, group: &str) -> Value {
        self.with("group", group).0.into()
    }

    fn with(mut self, name: &str, value: impl Into<Value>) -> Until {
        self.0.insert(name.to_owned(), value.into());
        self
    }
}
