//! Writes to standard output and standard error. As in Java, and unlike with `println!`, a closed pipe is not an error.

use std::fmt::{Arguments, Display};
use std::io::Write;

/// Prints to standard output, like Java's `System.out.print`.
#[macro_export]
macro_rules! out {
    ($($format:tt)+) => { $crate::output::to_out(format_args!($($format)+), "") };
}

/// Prints a line to standard output, like Java's `System.out.println`.
#[macro_export]
macro_rules! outln {
    () => { $crate::output::to_out(format_args!(""), "\n") };
    ($($format:tt)+) => { $crate::output::to_out(format_args!($($format)+), "\n") };
}

/// Prints to standard error, like Java's `System.err.print`.
#[macro_export]
macro_rules! err {
    ($($format:tt)+) => { $crate::output::to_err(format_args!($($format)+), "") };
}

/// Prints a line to standard error, like Java's `System.err.println`.
#[macro_export]
macro_rules! errln {
    ($($format:tt)+) => { $crate::output::to_err(format_args!($($format)+), "\n") };
}

pub fn to_out(text: Arguments, end: &str) {
    write((text.to_string() + end).as_bytes());
}

pub fn to_err(text: Arguments, end: &str) {
    let _ = std::io::stderr().write_all((text.to_string() + end).as_bytes());
}

/// Writes to standard output and flushes it. Returns false on an error, such as a closed pipe.
pub fn write(bytes: &[u8]) -> bool {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).is_ok()
}

/// Logs a line in the format of Kafka's `config/tools-log4j2.yaml`.
pub(crate) fn log(level: &str, logger: &str, message: &str) {
    errln!("[{}] {level} {message} ({logger})", ottla_base::clock::log_time(chrono::Utc::now()));
}

/// A table in the format of `ToolsUtils.prettyPrintTable`: each cell is padded to its column's width and ends with a
/// tab.
pub(crate) struct Table(Vec<Vec<String>>);

impl Table {
    /// Creates a table from column headers that are separated by spaces.
    pub(crate) fn new(headers: &str) -> Table {
        Table(vec![headers.split(' ').map(str::to_owned).collect()])
    }

    /// Adds a row. Precondition: there is a cell for each header.
    pub(crate) fn row(&mut self, cells: &[&dyn Display]) {
        self.0.push(cells.iter().map(ToString::to_string).collect());
    }

    pub(crate) fn print(&self) {
        for row in ottla_base::words::padded(&self.0, 0, crate::groups::table::length) {
            outln!("{}\t", row.join("\t"));
        }
    }
}
