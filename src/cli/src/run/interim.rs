//! The report of an interrupted run whose command has not exited.
//!
//! The command may be hung, and whoever sent the signal may kill this process next, so the report cannot wait. But it may
//! also be cleaning up, so neither it nor the broker is stopped.

use super::chaos_report::{TIMEOUT_AFTER_SIGNAL, get_json};
use super::diagnoses::{SHOWN_MAX, activity_report};
use crate::chaos_flags::REPORT_PATH;
use ottla_server::telemetry::report::Section;
use serde_json::Value;
use std::time::Duration;

/// How long the command has to exit after a signal. `docker stop` kills a process after ten seconds.
pub(super) const DELAY: Duration = Duration::from_secs(2);
const INCOMPLETE: &str = "ottla: warning: the report is incomplete, because a node did not respond in time. Use --log \
                          to save the broker's log.\n";

pub(super) fn heading(command_id: u32) -> String {
    format!(
        "ottla: the command (process {command_id}) is still running after the signal. The run ends when it exits or you \
         kill it. Any findings so far follow.\n"
    )
}

/// Returns the parts of the report that only an admin listener can give while the broker runs.
pub(super) async fn fetch(admin_urls: &str) -> String {
    let get = |path| tokio::time::timeout(TIMEOUT_AFTER_SIGNAL, get_json(admin_urls, path));
    let parts: [_; 3] = tokio::join!(get("/diagnoses"), get("/activity"), get(REPORT_PATH)).into();
    let warning = if parts.iter().any(Result::is_err) { INCOMPLETE } else { "" };
    let [diagnoses, activity, chaos] = parts.map(|json| json.ok().flatten().unwrap_or_default());
    let diagnoses = diagnoses["diagnoses"].as_array().into_iter().flatten().take(SHOWN_MAX);
    [
        Section::Diagnoses.render(diagnoses.map(text)),
        activity_report(text(&activity)),
        chaos["text"].as_str().map(|text| format!("ottla: {}\n", text.trim_end())).unwrap_or_default(),
        warning.to_owned(),
    ]
    .concat()
}

fn text(json: &Value) -> &str {
    json["text"].as_str().unwrap_or_default()
}
