//! The released functions that Ottla no longer calls. They remain for programs that were written for an earlier release.
//!
//! Each one is re-exported at its released path, and has a test in `tests/rust_api/`.

#![allow(deprecated)]

use crate::boot::{Options, Pod, StartError, run_command, validate_declared};

/// Runs a node until a signal arrives, with the files of Strimzi's operator.
#[doc(hidden)]
#[deprecated(note = "run `ottla strimzi`")]
pub fn run_in_pod(options: Options, pod: &Pod) -> Result<(), StartError> {
    run_command(options.into(), Some(pod), &|| ())
}

/// Validates the declarations for a cluster with this number of brokers, and returns the warnings.
#[doc(hidden)]
#[deprecated(note = "a node validates its declarations at startup")]
pub fn check_declared(options: &Options, brokers: i16) -> Result<Vec<String>, StartError> {
    validate_declared(&options.clone().into(), brokers)
}
