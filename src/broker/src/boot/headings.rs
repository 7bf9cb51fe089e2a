//! The headings under which `--help` lists a node's flags.

pub const DATA: &str = "Data";
pub const HTTP: &str = "HTTP services";
pub const LIFECYCLE: &str = "Startup and shutdown";
pub const TESTING: &str = "Testing";
