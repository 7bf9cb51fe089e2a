//! Starts nodes in the test's process, and sends raw requests to them.

pub(crate) mod client;
pub(crate) mod fixture;
