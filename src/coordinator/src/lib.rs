//! Coordinators: replicated state machines over internal topics.
//!
//! Modules in reading order: [`runtime`] (how any of them runs), [`entries`] (what it appends), [`loading`],
//! [`timers`], [`memory`], [`group`] (`__consumer_offsets`), [`transaction`] (`__transaction_state`), [`share_state`]
//! (`__share_group_state`). One shard per partition of an internal topic; nothing here waits, sends or appends.

pub mod entries;
pub mod group;
#[cfg(test)]
mod kept_topics;
pub mod loading;
pub mod memory;
pub mod meter;
pub mod runtime;
pub mod share_state;
mod timers;
pub mod transaction;
