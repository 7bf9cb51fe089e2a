//! `--ui-on-failure` keeps the broker running after a failed command, until a timeout or until Enter is pressed.

use crate::help;
use clap::Args;
use std::io;
use std::time::Duration;
use tokio::sync::oneshot;

const VARIABLE: &str = "OTTLA_UI_ON_FAILURE";
const DEFAULT_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Args)]
pub(super) struct UiOnFailure {
    /// Keep the web UI open after a failure.
    ///
    /// The broker keeps running until you press Enter or Ctrl-C. The limit is ten minutes, unless you give a value such
    /// as 30s or 5m. Variable: OTTLA_UI_ON_FAILURE.
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(help_heading = help::FAILURES)]
    ui_on_failure: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("--ui-on-failure ({VARIABLE}) is {given:?}: expected 1, 0, or a time such as 30s or 5m")]
pub(super) struct InvalidTime {
    given: String,
}

impl UiOnFailure {
    /// Returns the timeout, or `None` if the option is off.
    pub(super) fn time(&self) -> Result<Option<Duration>, InvalidTime> {
        let variable = || std::env::var_os(VARIABLE).unwrap_or_default().to_string_lossy().into_owned();
        let text = self.ui_on_failure.clone().unwrap_or_else(variable);
        let time = |unit: char, seconds: u64| {
            let count: u32 = text.trim().strip_suffix(unit)?.parse().ok()?;
            Some(Duration::from_secs(u64::from(count) * seconds))
        };
        match &*text.trim().to_lowercase() {
            "" | "0" | "false" | "no" | "off" => Ok(None),
            "1" | "true" | "yes" | "on" => Ok(Some(DEFAULT_TIME)),
            _ => time('s', 1)
                .or_else(|| time('m', 60))
                .or_else(|| time('h', 3600))
                .map(Some)
                .ok_or(InvalidTime { given: text }),
        }
    }
}

/// Waits for a line on standard input. End of file does not count, because a CI job has no input.
pub(super) async fn enter() {
    let (sender, pressed) = oneshot::channel();
    // The read cannot be cancelled, so it would block the runtime's shutdown if it ran on the blocking pool.
    std::thread::spawn(move || {
        if io::stdin().read_line(&mut String::new()).is_ok_and(|count| count > 0) {
            let _ = sender.send(());
        }
    });
    if pressed.await.is_err() {
        std::future::pending::<()>().await;
    }
}
