//! The sections of a failure report, and the warnings that go into it. `ottla run` and `/control/report` share them.
//!
//! A node with a report directory appends its warnings to a file there. All nodes of a cluster share that file, so a
//! report also has the warnings of nodes that are down, and those from before a restart.

use ottla_base::sync::Mutex;
use std::collections::VecDeque;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// Names the report directory, which must exist. The test packages set it.
pub const DIR_VARIABLE: &str = "OTTLA_REPORT_DIR";
pub const WARNINGS_MAX: usize = 20;
/// Every node with `--test-controls` logs this warning, so it says nothing about a failure.
pub const STANDING_WARNING: &str = "The test controls are on";
/// A test package prints the end of this file if no node can return the report.
const WARNINGS_FILE: &str = "warnings";
/// A larger file of warnings is reduced to those that a report shows.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// A longer warning is truncated, so that the reduced file is much smaller than [`FILE_BYTES_MAX`].
const WARNING_BYTES_MAX: usize = 8 << 10;
/// A test package prints each line of this file, also if its tests pass.
const STARTUP_WARNINGS_FILE: &str = "startup-warnings";

static COPIER: LazyLock<Mutex<Copier>> = LazyLock::new(Mutex::default);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Diagnoses,
    DeadLetters,
    Activity,
    Warnings,
    FailedRequests,
    Chaos,
}

impl Section {
    /// Returns the heading and the indented lines, or nothing if there are no lines.
    pub fn render(self, lines: impl IntoIterator<Item = impl Display>) -> String {
        let heading = match self {
            Section::Diagnoses => "diagnoses",
            Section::DeadLetters => "the headers of the last dead letters",
            Section::Activity => "what happened to the records",
            Section::Warnings => "the broker's last warnings",
            Section::FailedRequests => "the last failed requests",
            Section::Chaos => "chaos",
        };
        let body = String::from_iter(lines.into_iter().map(|line| format!("  {line}\n")));
        if body.is_empty() { body } else { format!("ottla: {heading}:\n{body}") }
    }
}

/// Splits a log line into its timestamp and the rest. Returns `None` for the continuation of a message.
pub fn split_line(line: &str) -> Option<(&str, &str)> {
    line.trim_end().strip_prefix('[')?.split_once("] ")
}

/// Whether a report shows the log line that has `text` after its timestamp.
pub fn is_warning(text: &str) -> bool {
    (text.starts_with("WARN ") || text.starts_with("ERROR ")) && !text.contains(STANDING_WARNING)
}

/// Writes the startup warnings to `dir`, and copies the warnings of this process there from now on.
pub fn open(dir: &Path, node: i32, startup_warnings: &[String]) -> io::Result<()> {
    let text = String::from_iter(startup_warnings.iter().map(|warning| format!("{warning}\n")));
    // All nodes of a cluster have the same settings, so the first one writes the file.
    let written = File::create_new(dir.join(STARTUP_WARNINGS_FILE)).and_then(|mut it| it.write_all(text.as_bytes()));
    if let Some(error) = written.err().filter(|error| error.kind() != io::ErrorKind::AlreadyExists) {
        return Err(io::Error::other(format!("Cannot write to {DIR_VARIABLE} {}: {error}", dir.display())));
    }
    COPIER.lock().open(dir, node);
    Ok(())
}

/// Takes the warnings from complete log lines. It may block on the disk, so only the log's own thread calls it.
pub(super) fn copy_warnings(log: &[u8]) {
    // Most lines are no warnings, and this search is much faster than splitting them.
    if str::from_utf8(log).map_or(true, |log| log.contains("] WARN ") || log.contains("] ERROR ")) {
        COPIER.lock().copy(&String::from_utf8_lossy(log));
    }
}

/// Returns the last warnings of all nodes that share `dir`, oldest first.
pub fn last_warnings(dir: &Path) -> Vec<String> {
    let mut last = VecDeque::new();
    // The file is missing until a node has logged a warning.
    if let Ok(file) = File::open(dir.join(WARNINGS_FILE)) {
        // A write to a full disk can end inside a character.
        let lines = BufReader::new(file).split(b'\n').map_while(Result::ok);
        lines.for_each(|line| keep_last(&mut last, String::from_utf8_lossy(&line).into_owned()));
    }
    let mut last = Vec::from(last);
    last.sort_by(|a, b| split_line(a).map(|(time, _)| time).cmp(&split_line(b).map(|(time, _)| time)));
    last
}

/// Adds a warning, and drops the oldest one beyond [`WARNINGS_MAX`].
pub fn keep_last<T>(warnings: &mut VecDeque<T>, warning: T) {
    if warnings.len() == WARNINGS_MAX {
        warnings.pop_front();
    }
    warnings.push_back(warning);
}

#[derive(Debug, Default)]
struct Copier {
    /// The report directory, and the id of this node.
    target: Option<(PathBuf, i32)>,
    /// The timestamp and text of each warning that is not written yet. Startup logs some before the directory exists.
    pending: VecDeque<(String, String)>,
}

impl Copier {
    fn open(&mut self, dir: &Path, node: i32) {
        self.target = Some((dir.to_owned(), node));
        self.flush();
    }

    fn copy(&mut self, log: &str) {
        for (time, text) in log.lines().filter_map(split_line).filter(|(_, text)| is_warning(text)) {
            let text = &text[..text.floor_char_boundary(WARNING_BYTES_MAX)];
            keep_last(&mut self.pending, (time.to_owned(), text.to_owned()));
        }
        self.flush();
    }

    fn flush(&mut self) {
        let Some((dir, node)) = self.target.as_ref().filter(|_| !self.pending.is_empty()) else { return };
        let lines = self.pending.drain(..).map(|(time, text)| format!("[{time}] node {node}: {text}\n"));
        // A failure is not logged, because that warning would fail too.
        let _ = append(dir, *node, &String::from_iter(lines));
    }
}

/// The file is not kept open, because Windows could not remove its directory then.
fn append(dir: &Path, node: i32, lines: &str) -> io::Result<()> {
    let path = dir.join(WARNINGS_FILE);
    if fs::metadata(&path).is_ok_and(|it| it.len() + lines.len() as u64 > FILE_BYTES_MAX) {
        // What another node appends meanwhile is lost. A lock would prevent that, but a paused node could hold it.
        let staged = dir.join(format!("{WARNINGS_FILE}.{node}.staged"));
        fs::write(&staged, String::from_iter(last_warnings(dir).iter().map(|line| format!("{line}\n"))))?;
        fs::rename(staged, &path)?;
    }
    // A single write keeps the lines of several nodes apart.
    File::options().create(true).append(true).open(path)?.write_all(lines.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_share_their_warnings_including_those_from_before_the_directory_existed() {
        let dir = tempfile::tempdir().unwrap();
        let (mut first, mut second) = (Copier::default(), Copier::default());
        first
            .copy("[1] WARN early (a)\n\t[2] ERROR forged\n[2] INFO fine (a)\n[3] WARN The test controls are on (a)\n");
        second.open(dir.path(), 2);
        second.copy("[4] ERROR late (a)\n");
        first.open(dir.path(), 1);
        assert_eq!(last_warnings(dir.path()), ["[1] node 1: WARN early (a)", "[4] node 2: ERROR late (a)"]);
    }

    #[test]
    fn the_file_is_bounded_and_always_has_the_last_warnings() {
        let dir = tempfile::tempdir().unwrap();
        let mut copier = Copier::default();
        copier.open(dir.path(), 1);
        let size = || fs::metadata(dir.path().join(WARNINGS_FILE)).unwrap().len();
        let mut previous_size = 0;
        for time in 1000..1300 {
            copier.copy(&format!("[{time}] WARN {}\n", "é".repeat(WARNING_BYTES_MAX)));
            assert!(size() <= FILE_BYTES_MAX);
            if size() < std::mem::replace(&mut previous_size, size()) {
                let times = last_warnings(dir.path()).into_iter().map(|line| line[1..5].parse::<usize>().unwrap());
                assert!(times.eq(time + 1 - WARNINGS_MAX..=time));
            }
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_line_that_is_not_utf8_hides_no_later_warning() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(WARNINGS_FILE), b"[1] node 1: WARN \xc3\n[2] node 1: WARN later\n").unwrap();
        assert_eq!(last_warnings(dir.path()), ["[1] node 1: WARN \u{fffd}", "[2] node 1: WARN later"]);
    }
}
