//! Helpers that the handlers of several APIs share. Handlers import them through their parent module.

pub(super) mod authorization;
pub(super) mod cluster;
pub(super) mod fields;
pub(crate) mod macros;
pub(crate) mod repetitions;
pub(crate) mod response_budget;
