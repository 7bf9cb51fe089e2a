//! Share groups at the leaders of partitions (KIP-932): [`partitions`] drives their state machines, [`read`] hands out
//! records, [`dead_letters`] copies those that a group gives up. What they keep is in [`crate::node::shares`].

pub(crate) mod dead_letters;
mod loading;
pub mod partitions;
pub(crate) mod read;
