//! The directories of `log.dirs`: which node owns them, what lies in them, and whether they are in service.
//!
//! Reading order: [`names`] (of partition directories), [`checkpoints`], [`meta_properties`], [`scan`] (what to open at
//! startup), [`verified`] (keeps writes in the directories that were found at startup), [`state`] (in service, full,
//! offline), [`space`] (the margin that users' topics leave free). The lock on a directory needs a real disk, so it is
//! in [`ottla_os::lock`].
//!
//! Synchronous and without a thread; called while a node starts and by its log manager.

pub mod checkpoints;
mod copies;
pub mod meta_properties;
pub mod names;
pub mod scan;
pub mod space;
pub mod state;
pub mod verified;

pub use checkpoints::{CheckpointError, Offsets};
pub use meta_properties::{MetaProperties, MetaPropertiesEnsemble, MetaPropertiesError};
pub use names::{DirKind, PartitionDir};
pub use scan::{LogDirScan, LogToOpen, ScanError, scan_log_dir, settle_replaced};
pub use state::{DirState, LogDirs, Outcome, has_space};
