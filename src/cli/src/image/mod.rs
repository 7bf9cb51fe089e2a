//! Commands and options that exist only in the container image, for compose files written for other images.
//!
//! Outside the image nothing here applies, so the tools behave as Kafka 4.4's do.

mod bootstrap;
mod claim;
pub(crate) mod entrypoint;
pub(crate) mod legacy_flags;
pub(crate) mod rpk;
mod unapplied;
mod zookeeper;

use ottla_os::process::RUNS_IN_IMAGE;

/// Returns whether `command` is an entry point of the image that cannot work on this system.
pub(crate) fn is_unavailable(command: &str) -> bool {
    !RUNS_IN_IMAGE && ["entrypoint", "rpk", "strimzi"].contains(&command)
}

/// Returns whether this process runs in the image.
pub(crate) fn is_active() -> bool {
    RUNS_IN_IMAGE && variable(ottla_config::VOLUME_VARIABLE).is_some()
}

/// Returns the value of an environment variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Reads one of the small files through which the processes of a container share state.
fn read_state(path: &str) -> Option<String> {
    Some(std::fs::read_to_string(path).ok()?.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Prints a warning in the format of the image's scripts.
fn warn(text: &str) {
    ottla_kafka_tools::errln!("WARNING: {text}");
}
