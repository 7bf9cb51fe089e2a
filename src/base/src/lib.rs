//! The foundation of the other crates: plain types, and the interfaces to time and randomness.
//!
//! Modules in reading order: [`ids`], [`clock`], [`rng`], [`errors`], [`wire`], [`scram`], [`invariant`], [`sync`],
//! [`work_memory`], and the small [`dir_kind`], [`json`], [`text`], [`typed_time`] and [`words`].
//! Runs on whatever thread calls it. Its only state is the budget of `work_memory`.
//!
//! Invariant: nothing here reads the system's clock or draws randomness except the two functions that
//! say so ([`clock::SystemClock`], [`rng::Rng::from_entropy`]); only a composition root calls them.

pub mod clock;
pub mod dir_kind;
pub mod errors;
pub mod ids;
pub mod invariant;
pub mod json;
pub mod rng;
pub mod scram;
pub mod sync;
pub mod text;
pub mod typed_time;
pub mod wire;
pub mod words;
pub mod work_memory;
