//! Reports progress and warnings on standard error: in one line on a terminal, and otherwise as a log.

use crate::doctor::text::printable;
use ottla_kafka_tools::{err, errln};
use ottla_net::time::{self, Instant};
use std::convert::Infallible;
use std::io::{IsTerminal, stderr};
use std::time::Duration;

const TERMINAL_INTERVAL: Duration = Duration::from_millis(250);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Reports at intervals, even while a broker is not responding. `line` gets the time since the start.
pub(crate) async fn show(line: impl Fn(Duration) -> String) -> Infallible {
    let (started, is_terminal) = (Instant::now(), stderr().is_terminal());
    loop {
        time::sleep(if is_terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL }).await;
        clear_line();
        err!("{}{}", line(started.elapsed()), if is_terminal { "" } else { "\n" });
    }
}

/// Prints a line that stays on the screen.
pub(crate) fn note(text: &str) {
    clear_line();
    errln!("{}", printable(text));
}

pub(crate) fn clear_line() {
    if stderr().is_terminal() {
        err!("\r\x1b[K");
    }
}
