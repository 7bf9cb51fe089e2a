//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use std::process::Command;

/// Makes `command` run as `name` in its own process group, so that neither Ctrl-C nor closing the terminal stops it.
#[deprecated(note = "use `spawn_daemon`, which also works on Windows")]
#[doc(hidden)]
pub fn as_daemon<'a>(command: &'a mut Command, name: &str) -> &'a mut Command {
    crate::system::process::as_daemon(command, name)
}
