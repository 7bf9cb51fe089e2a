//! What happened to the records: who wrote them, who read them, and what each group committed.
//!
//! Rules cannot foresee every mistake, so a failed test also gets these facts. In reading order: `facts` (one node's
//! tables), `recorder` and `tally` (which fill them), `history` (one topic on all nodes), `consumers` (the group of each
//! fetch), `rows` and `notes` (one topic's summary), `joins` (members without an assignment), `summary` and `screen` (the report).
//!
//! Invariants
//! - Facts name a topic by its id, and need neither its log nor a coordinator. So they outlast deleted topics and groups.
//! - Steady traffic only updates the counters of its own connection, and allocates nothing.
//! - Only `recorder` and `tally` have locks. The summary is a pure function of the facts.

mod consumers;
mod facts;
mod history;
mod joins;
mod notes;
mod recorder;
mod rows;
mod screen;
mod summary;
mod tally;
#[cfg(test)]
mod tests;
mod words;

pub use facts::{ENTRIES_MAX, Facts, Place, Role, ShareCounts};
pub use joins::JoinStep;
pub use recorder::{Recorder, Tracker};
pub use summary::{Report, Scope, Visible, summarize};
pub use tally::{Append, Delivery};
