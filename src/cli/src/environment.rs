//! The environment variables that several commands read.

use ottla_config::layers::parse_switch;
pub(crate) use ottla_os::environment::variables;
use std::path::PathBuf;

pub(crate) const ADMIN_LISTENER_VARIABLE: &str = "OTTLA_ADMIN_LISTENER";
pub(crate) const ADMIN_FILE_VARIABLE: &str = "OTTLA_ADMIN_FILE";
pub(crate) const READY_FILE_VARIABLE: &str = "OTTLA_READY_FILE";
pub(crate) const STOP_WITH_STDIN_VARIABLE: &str = "OTTLA_STOP_WITH_STDIN";
pub(crate) const BOOTSTRAP_SERVERS_VARIABLE: &str = "KAFKA_BOOTSTRAP_SERVERS";

/// Returns the path in an environment variable, unless it is empty.
pub(crate) fn path_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Returns the trimmed value of an environment variable, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().trim().to_owned()).filter(|value| !value.is_empty())
}

/// Reads a boolean environment variable. The error is a message for the user.
pub(crate) fn is_on(name: &str) -> Result<bool, String> {
    parse_switch(name, &variable(name).unwrap_or_default()).map_err(|error| error.0)
}
