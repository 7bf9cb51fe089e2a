//! What a failed test shows: diagnoses, record activity, warnings, failed requests and, on request, the web UI.

use crate::process::Home;
use crate::{Controls, Error, Options, Result, lock, system};
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::sync::{Condvar, Mutex, Once};
use std::time::Duration;
use std::{env, fmt, thread};

const WARNINGS_MAX: usize = 20;
const OUTPUT_LINES_MAX: usize = 10;
const UI_TIME_DEFAULT: Duration = Duration::from_secs(600);

/// If a panic drops this, it prints the report of its broker or cluster, and obeys `OTTLA_UI_ON_FAILURE`.
#[must_use = "keep it in a variable until the test ends: `let _report = …`"]
pub struct ReportOnPanic<'a> {
    controls: &'a Controls,
    ui_time: Option<Duration>,
    report: Box<dyn Fn() -> String + Send + Sync + 'a>,
    test: Option<thread::ThreadId>,
}

impl<'a> ReportOnPanic<'a> {
    pub(crate) fn new(
        controls: &'a Controls,
        ui_time: Option<Duration>,
        report: impl Fn() -> String + Send + Sync + 'a,
    ) -> Self {
        ReportOnPanic { controls, ui_time, report: Box::new(report), test: None }
    }

    /// Until this is dropped, `records` on this thread leaves out what has been written so far.
    pub(crate) fn beginning_test(mut self) -> Self {
        let start = self.controls.ask_start();
        self.test = Some(lock(&self.controls.starts).begin(start));
        self
    }
}

impl Drop for ReportOnPanic<'_> {
    fn drop(&mut self) {
        if let Some(test) = self.test {
            lock(&self.controls.starts).end(test);
        }
        if !thread::panicking() {
            return;
        }
        // The test harness shows this with the test's other output.
        eprint!("{}", (self.report)());
        if let (Some(time), Some(url)) = (self.ui_time, self.controls.running_url()) {
            keep_ui_open(url, time);
        }
    }
}

impl fmt::Debug for ReportOnPanic<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ReportOnPanic").finish_non_exhaustive()
    }
}

pub(crate) fn report(controls: &Controls, bootstrap_servers: &str, home: &Home, mark: Option<u64>) -> String {
    let route = mark.map_or_else(|| "report".to_owned(), |mark| format!("report/{mark}"));
    let text = match controls.call("GET", &route, None) {
        Ok(response) => response["text"].as_str().unwrap_or_default().to_owned(),
        Err(error) => format!(
            "ottla: there is no report ({error}). The last warnings, and the end of the output:\n{}{}",
            last_lines(&home.warnings(), WARNINGS_MAX),
            last_lines(&lock(&home.output), OUTPUT_LINES_MAX),
        ),
    };
    let how_to_repeat = controls.chaos.as_ref().map(|chaos| chaos.how_to_repeat() + "\n").unwrap_or_default();
    format!("ottla at {bootstrap_servers}\n{text}{how_to_repeat}")
}

fn last_lines(text: &str, count: usize) -> String {
    text.lines().skip(text.lines().count().saturating_sub(count)).flat_map(|line| ["  ", line, "\n"]).collect()
}

pub(crate) fn warn_if_no_fault(controls: &Controls) {
    if let Some(warning) = controls.no_fault_warning() {
        // The test harness would hide `eprintln!` of a test that passes.
        let _ = writeln!(io::stderr(), "ottla: {}", warning.trim_end());
    }
}

/// Switches the UI on if a variable asks for it. Returns how long it stays open after a failure.
pub(crate) fn read_variables(options: &mut Options) -> Result<Option<Duration>> {
    let (ui, on_failure) = (variable("OTTLA_UI"), variable("OTTLA_UI_ON_FAILURE"));
    let refusal = || Error(format!("OTTLA_UI is {ui:?}: expected true, false, 1 or 0"));
    let is_on = switch(&ui).ok_or_else(refusal)?;
    let refusal = || Error(format!("OTTLA_UI_ON_FAILURE is {on_failure:?}: expected 1, 0 or a time like 30s or 5m"));
    let ui_time = match switch(&on_failure) {
        Some(is_on) => is_on.then_some(UI_TIME_DEFAULT),
        None => Some(time(&on_failure).ok_or_else(refusal)?),
    };
    options.ui |= is_on || ui_time.is_some();
    Ok(ui_time)
}

/// With `OTTLA_UI` no code of the test knows that there is an address to show.
pub(crate) fn announce_ui(controls: &Controls) {
    if let (Some(true), Some(url)) = (switch(&variable("OTTLA_UI")), controls.running_url()) {
        tell_user(&format!("ottla: the web UI of {} is at {url}/\n", test_name()));
    }
}

pub(crate) fn variable(name: &str) -> String {
    env::var_os(name).unwrap_or_default().to_string_lossy().trim().to_owned()
}

pub(crate) fn switch(value: &str) -> Option<bool> {
    match &*value.to_lowercase() {
        "1" | "true" | "yes" | "on" => Some(true),
        "" | "0" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

fn time(value: &str) -> Option<Duration> {
    let units = [('s', 1), ('m', 60), ('h', 3600)];
    let (count, unit_seconds) =
        units.into_iter().find_map(|(unit, seconds)| value.strip_suffix(unit).zip(Some(seconds)))?;
    Some(Duration::from_secs(u64::from(count.parse::<u32>().ok()?) * unit_seconds))
}

/// Returns at Enter or after `time`. One Enter ends the wait of all tests that have failed by then.
fn keep_ui_open(url: &str, time: Duration) {
    static ENTERS: Mutex<u64> = Mutex::new(0);
    static ENTERED: Condvar = Condvar::new();
    static READER: Once = Once::new();
    let enters = lock(&ENTERS);
    // A read cannot be interrupted, so one thread serves all waits. The end of the input, as in CI, is no Enter.
    READER.call_once(|| {
        let _ = thread::Builder::new().spawn(|| {
            for _ in io::stdin().lines().map_while(io::Result::ok) {
                *lock(&ENTERS) += 1;
                ENTERED.notify_all();
            }
        });
    });
    let test = test_name();
    tell_user(&format!(
        "\nottla: {test} has failed. Its web UI is at {url}/ until Enter or Ctrl-C, at most {time:?}\n"
    ));
    let before = *enters;
    drop(ENTERED.wait_timeout_while(enters, time, |enters| *enters == before));
}

/// The test harness names a thread after its test.
fn test_name() -> String {
    thread::current().name().filter(|name| *name != "main").unwrap_or("a test").to_owned()
}

/// Goes around the test harness, which holds `eprintln!` back, and around nextest, which holds all output back.
fn tell_user(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
    if !io::stderr().is_terminal() {
        let _ = File::options().write(true).open(system::TERMINAL).and_then(|mut tty| tty.write_all(text.as_bytes()));
    }
}
