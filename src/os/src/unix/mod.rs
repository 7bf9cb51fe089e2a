//! What Linux and macOS have in common. The public modules with the same names document the contracts.

pub mod authorities;
#[cfg(feature = "tokio")]
pub mod channel;
#[cfg(feature = "tokio")]
pub mod child;
pub mod dir;
pub mod file;
pub mod host;
pub mod limits;
pub mod output;
mod overlap;
pub mod parent;
pub mod process;
pub mod resolver;
pub mod signal;
pub mod socket;
pub mod usage;
