//! Decides which faults `--chaos` injects, and works out what they did to the clients.
//!
//! In reading order: [`Kinds`] (what the user allows), [`Trigger`] (the requests that can get a fault, and the
//! [`Action`]s that Kafka could take on each), [`Planner`] (when, and which one), `evictions` (whether one is
//! useful and harmless), [`Sender`] (what a client library cannot handle), [`Recorder`] and [`History`] (what one node
//! has seen), and [`Report`] (all nodes together). `races` decides on Kafka's races in strict mode.
//!
//! Pure: the caller passes the time, carries out the actions, and owns each value.
//!
//! Invariants
//! - Every action is something that a healthy Kafka cluster or its network may do. None changes, copies or reorders
//!   records, and only [`Action::Fence`] gives a client an error from which it cannot recover.
//! - No action makes a group skip records. For that, the broker may commit the offsets at which a group began.
//! - Every table is bounded. A full one forgets entries, which can cost a fault or a line of the report.

mod clients;
mod deliveries;
pub mod evictions;
mod groups;
mod history;
mod kinds;
mod planner;
pub mod races;
mod recorder;
mod report;
mod trigger;

pub use clients::Sender;
pub use groups::Groups;
pub use history::{History, Injected, LostRace, Name, Origin, Spared, Stamp};
pub use kinds::{Kind, Kinds, Race, Settings, UnknownKind};
pub use planner::{Planned, Planner};
pub use recorder::Recorder;
pub use report::{Period, Report};
pub use trigger::{Action, Trigger};

/// The maximum number of entries in one table.
const ENTRIES_MAX: usize = 10_000;

type Table<K, V> = ottla_diagnostics::Table<K, V, ENTRIES_MAX>;
