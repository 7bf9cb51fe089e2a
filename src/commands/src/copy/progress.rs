//! Reports progress and warnings on standard error: in one line on a terminal, and otherwise as a log.

use crate::doctor::text::printable;
use crate::words::{bytes, counted};
use ottla_kafka_tools::{err, errln};
use ottla_net::time::{self, Instant};
use std::cell::Cell;
use std::convert::Infallible;
use std::io::{IsTerminal, stderr};
use std::time::Duration;

const TERMINAL_INTERVAL: Duration = Duration::from_millis(250);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Progress {
    pub offsets_total: Cell<u64>,
    pub offsets_done: Cell<u64>,
    pub records: Cell<usize>,
    pub fetched_bytes: Cell<u64>,
}

impl Progress {
    /// Reports at intervals, even while a broker is not responding.
    pub(super) async fn show(&self) -> Infallible {
        let (started, is_terminal) = (Instant::now(), stderr().is_terminal());
        loop {
            time::sleep(if is_terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL }).await;
            let fetched = self.fetched_bytes.get();
            let rate = bytes((fetched as f64 / started.elapsed().as_secs_f64()) as u64);
            let state = match self.offsets_done.get().saturating_mul(100).checked_div(self.offsets_total.get()) {
                Some(percent) => format!("{percent}%, {}", counted(self.records.get(), "record")),
                None => "Finding the offsets".to_owned(),
            };
            clear_line();
            err!("{state}, {} read, {rate}/s{}", bytes(fetched), if is_terminal { "" } else { "\n" });
        }
    }
}

/// Prints a line that stays on the screen.
pub(super) fn note(text: &str) {
    clear_line();
    errln!("{}", printable(text));
}

pub(crate) fn clear_line() {
    if stderr().is_terminal() {
        err!("\r\x1b[K");
    }
}
