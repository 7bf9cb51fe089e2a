//! How far a copy has come.

use crate::words::{bytes, counted};
use std::cell::Cell;
use std::time::Duration;

pub(super) use crate::progress::{clear_line, note};

#[derive(Default)]
pub(super) struct Progress {
    pub offsets_total: Cell<u64>,
    pub offsets_done: Cell<u64>,
    pub records: Cell<usize>,
    pub fetched_bytes: Cell<u64>,
}

impl Progress {
    pub(super) fn line(&self, elapsed: Duration) -> String {
        let fetched = self.fetched_bytes.get();
        let rate = bytes((fetched as f64 / elapsed.as_secs_f64()) as u64);
        let state = match self.offsets_done.get().saturating_mul(100).checked_div(self.offsets_total.get()) {
            Some(percent) => format!("{percent}%, {}", counted(self.records.get(), "record")),
            None => "Finding the offsets".to_owned(),
        };
        format!("{state}, {} read, {rate}/s", bytes(fetched))
    }
}
