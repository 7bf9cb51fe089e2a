//! The seeds that `ottla run` tries under chaos, and the messages about their results.

use super::chaos_report::{ChaosReport, Unavailable};
use super::replay;
use ottla_base::words::counted;
use ottla_chaos::Settings;
use std::io::{self, Write};

/// The progress through the seeds. Without `--repeat` there is one seed.
#[derive(Debug)]
pub(super) struct Seeds {
    pub current: Settings,
    strict: bool,
    first_seed: u32,
    repeat: Option<u32>,
    command_words: usize,
    /// The current seed's report, from the end of the command until it is printed.
    report: Option<Result<ChaosReport, Unavailable>>,
    has_command_ended: bool,
    passed: u32,
    passed_without_fault: u32,
    /// The faults of all seeds that have passed, or `None` if a report was unavailable.
    faults: Option<u64>,
}

impl Seeds {
    pub(super) fn new(first: Settings, strict: bool, repeat: Option<u32>, command_words: usize) -> Seeds {
        Seeds {
            current: first,
            strict,
            first_seed: first.seed,
            repeat,
            command_words,
            report: None,
            has_command_ended: false,
            passed: 0,
            passed_without_fault: 0,
            faults: Some(0),
        }
    }

    pub(super) fn is_first(&self) -> bool {
        self.passed == 0
    }

    pub(super) fn have_all_passed(&self) -> bool {
        self.passed == self.repeat.unwrap_or(1)
    }

    /// Prints the seed. This precedes the command, because a job that hangs may be killed before any report.
    pub(super) fn announce(&self) {
        let progress = self.repeat.map(|total| format!(" ({} of {total})", self.passed + 1));
        say(&format!("chaos with seed {}{}", self.current.seed, progress.unwrap_or_default()));
    }

    pub(super) fn command_ended(&mut self, report: Result<ChaosReport, Unavailable>) {
        (self.report, self.has_command_ended) = (Some(report), true);
    }

    /// Prints the full report, unless it was already printed.
    pub(super) fn show_report(&mut self) {
        match self.report.take() {
            Some(Ok(report)) => say(&report.text()),
            Some(Err(error)) => {
                say(&format!("warning: cannot get the chaos report: {error}. Use --log to see the faults."));
            }
            None => {}
        }
    }

    /// Reports that the current seed has passed, and moves to the next one.
    pub(super) fn pass(&mut self) {
        let seed = self.current.seed;
        let count = self.report.as_ref().and_then(|report| report.as_ref().ok()).map(|report| report.count);
        match count.filter(|_| self.repeat.is_some()) {
            Some(0) => say(&format!("warning: seed {seed} passed, but no fault was injected")),
            Some(count) => say(&format!("seed {seed} passed with {}", counted(count, "fault"))),
            None => self.show_report(),
        }
        if let Some(Ok(report)) = &self.report
            && !report.spared.is_empty()
        {
            say(&format!("warning: {}", report.spared));
        }
        self.passed += 1;
        self.passed_without_fault += u32::from(count == Some(0));
        self.faults = self.faults.zip(count).map(|(sum, count)| sum.saturating_add(count));
        if self.repeat.is_some() && self.have_all_passed() {
            self.show_total();
        }
        (self.report, self.has_command_ended) = (None, false);
        self.current.seed = seed.checked_add(1).unwrap_or(1);
    }

    fn show_total(&self) {
        let seeds = counted(self.passed, "seed");
        let faults = self.faults.map(|count| format!(" with {}", counted(count, "fault"))).unwrap_or_default();
        let warning = match self.passed_without_fault {
            0 => String::new(),
            count => format!("; warning: {count} of them injected no fault"),
        };
        say(&format!("{seeds} ({} to {}) passed{faults}{warning}", self.first_seed, self.current.seed));
        if self.passed_without_fault > 0 {
            say("these counts omit brokers that the command starts itself, and nodes that it kills or leaves paused");
        }
    }

    /// Reports that the current seed has failed or was interrupted.
    pub(super) fn stop(&mut self, is_interrupted: bool) {
        self.show_report();
        if let Some(total) = self.repeat {
            let verb = if is_interrupted { "interrupted" } else { "failed" };
            say(&format!("{verb} at seed {}, after {} of {total} had passed", self.current.seed, self.passed));
        }
        if self.has_command_ended {
            let line = replay::command_line(self.current, self.strict, self.command_words);
            say(&format!("to repeat this seed, run:\n  {line}"));
        }
    }
}

/// Ignores errors, so that a closed pipe does not change the exit code.
fn say(text: &str) {
    let _ = writeln!(io::stderr(), "ottla: {text}");
}
