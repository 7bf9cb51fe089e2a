//! Puts a node together and ends it.
//!
//! In reading order: [`start`] (start and stop, in their order), [`signals`], [`directories`], [`lifecycle`] (the broker at its
//! controller), [`registration`] (what it says of itself), [`publisher`] (tells every part of new metadata), [`housekeeping`]
//! (periodic work), [`host`] (this machine's names).

mod directories;
mod host;
pub mod housekeeping;
mod lifecycle;
pub mod publisher;
pub mod registration;
mod reserve;
mod signals;
pub mod start;
mod volume;

pub use signals::Signals;
pub use start::{
    Options, RunningNode, StartError, configuration, explain_config, run_until_signal, start, start_on,
    write_ready_file,
};
