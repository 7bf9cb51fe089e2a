//! Watching the parent process, which each variant does in its own way.

use std::io;

pub(crate) use crate::variant::terminate_at_end_of_parent;

pub fn take_input() -> io::Result<io::Stdin> {
    Ok(io::stdin())
}
