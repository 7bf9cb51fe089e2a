//! `ottla janitor ID`: removes the directory of a killed ephemeral node when the test process exits.
//!
//! A test package starts the janitor before it kills a node, and holds its standard input open. The input ends however
//! the test process exits. The line `keep` dismisses the janitor, once a restarted node owns the directory again.

use clap::Args;
use ottla_broker::boot::ephemeral;
use ottla_os::signal::Signal;
use std::io::{self, BufRead};
use std::process::ExitCode;

const KEEP: &[u8] = b"keep";
const LINE_BYTES_MAX: u64 = 64;

#[derive(Debug, Args)]
pub(crate) struct JanitorArguments {
    /// The node's --ephemeral-id.
    #[arg(value_name = "ID", value_parser = ephemeral::parse_id)]
    id: String,
}

pub(crate) fn run(arguments: &JanitorArguments) -> ExitCode {
    // A signal to the test's process group, such as Ctrl-C, must not prevent the cleanup. Without the listeners, the
    // janitor still handles every other exit.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let _context = runtime.as_ref().map(tokio::runtime::Runtime::enter);
    let _listeners = runtime.is_ok().then(|| [Signal::HUP, Signal::INT, Signal::TERM].map(Signal::listen));
    if is_dismissed(io::stdin().lock()) {
        return ExitCode::SUCCESS;
    }
    let dir = ephemeral::dir(&arguments.id);
    ephemeral::remove(&dir);
    // No package reads the janitor's output, so only the exit code reports a failure.
    if dir.exists() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Waits for a line or the end of the input.
fn is_dismissed(input: impl BufRead) -> bool {
    let mut line = Vec::new();
    input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).is_ok() && line.trim_ascii() == KEEP
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_line_keep_dismisses_the_janitor() {
        let dismissed = ["keep\n", "keep\r\n", "", "\n", "keeps\n"].map(|input| is_dismissed(input.as_bytes()));
        assert_eq!(dismissed, [true, true, false, false, false]);
    }
}
