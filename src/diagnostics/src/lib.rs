//! Explains the mistakes of clients: why a request was rejected, and what is wrong although no request fails.
//!
//! In reading order: [`Cause`] and [`Repeats`] (rejections, and the limit on their log lines); [`Event`] (what a node
//! sees), [`Watch`] (one connection), [`Observations`] and `groups` (one node's tables); [`diagnose`] (the rules).
//! `activity` is separate: it reports what happened to the records, without rules.
//! `retries` finds the failures that a client has overcome.
//!
//! Pure: the caller passes the time, and owns each value. A leader and a coordinator each see half of what a consumer
//! does, so the rules run on request, over the observations of all nodes.
//!
//! Invariants
//! - Every table is bounded. A full one drops its oldest entries.
//! - A rule that relies on something not having happened reports nothing if observations are incomplete, because wrong
//!   advice is worse than none.
//! - A [`Watch`] passes on only changes, so steady traffic touches no state that connections share.

pub mod activity;
mod cause;
mod diagnosis;
mod event;
mod groups;
mod observations;
mod repeats;
pub mod retries;
mod rules;
mod table;
#[cfg(test)]
mod tests;
mod watch;

pub use cause::{Cause, Spoken};
pub use diagnosis::{Diagnosis, Id, Subject, UnknownId};
pub use event::{Client, Event, Join, MemberEvent, Partitioner, Placement, TopicPartition};
pub use groups::Rebalance;
pub use observations::Observations;
pub use repeats::{Repeats, Summary};
pub use rules::{Cases, ClientIds, Coverage, diagnose, rebalances};
pub use table::Table;
pub use watch::{Fetched, Produced, Watch};
