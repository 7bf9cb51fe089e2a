//! Helpers that the handlers of several APIs share. Handlers import them through their parent module.

pub mod authorization;
pub mod cluster;
pub mod fields;
pub mod macros;
pub mod repetitions;
pub mod response_budget;
