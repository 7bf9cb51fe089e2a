//! Watching the parent process, which each variant does in its own way.

pub(crate) use crate::variant::terminate_at_end_of_parent;
