//! The released path of the RE2/J patterns, which are in `ottla_base::pattern::re2`.

#[allow(deprecated)]
pub use crate::compat::{whole, whole_topic};
