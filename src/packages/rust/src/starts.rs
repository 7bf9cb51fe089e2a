//! Where `records` begins: at the start of the test, or at the last reset.
//!
//! A start is an opaque string from the broker, or `None` for the beginning. The test harness gives each test a thread.

use std::collections::HashMap;
use std::thread::{self, ThreadId};

/// A start that could not be taken, or the part of one. The broker rejects `records` for it with an explanation.
pub(crate) const UNKNOWN: &str = "?";

#[derive(Default)]
pub(crate) struct Starts {
    /// For threads without a start of their own. It is no later than the start of any running test.
    shared: Option<String>,
    of_tests: HashMap<ThreadId, Option<String>>,
}

impl Starts {
    /// Begins the test of this thread.
    pub(crate) fn begin(&mut self, start: String) -> ThreadId {
        let (test, start) = (thread::current().id(), Some(start));
        if self.of_tests.is_empty() {
            self.shared.clone_from(&start);
        }
        self.of_tests.insert(test, start);
        test
    }

    pub(crate) fn end(&mut self, test: ThreadId) {
        self.of_tests.remove(&test);
    }

    /// For a reset, after which the earlier offsets mean nothing.
    pub(crate) fn replace_all(&mut self, start: Option<String>) {
        self.of_tests.values_mut().for_each(|each| each.clone_from(&start));
        self.shared = start;
    }

    /// Replaces each start that has unknown parts.
    pub(crate) fn complete(&mut self, ask: impl Fn(&str) -> Option<String>) {
        let mut completed = HashMap::new();
        let all = self.of_tests.values_mut().chain([&mut self.shared]).flatten();
        for start in all.filter(|start| start.contains(UNKNOWN)) {
            if let Some(new) = completed.entry(start.clone()).or_insert_with(|| ask(start)) {
                start.clone_from(new);
            }
        }
    }

    pub(crate) fn current(&self) -> Option<String> {
        self.of_tests.get(&thread::current().id()).unwrap_or(&self.shared).clone()
    }
}
