//! The controller and this node's view of the cluster's metadata.
//!
//! In reading order: [`cache`] (what handlers see), [`handle`] (asking the controller), [`peers`] (what nodes tell each other), [`thread`] (the controller's own
//! thread), [`syncer`] (the one that waits for its disk), [`metadata_log`] (what others read of it), [`observer`] (the same for a node without one), [`observers`] (who does that), [`greeting`] (controllers find their quorum), [`disk_retry`] (its disk, when it is full), [`performance`] (how long it takes), [`notice`] (what they tell the rest of the node), [`producer_ids`], [`failure_detection`] (brokers that are gone).
//!
//! Who runs it: the controller thread runs the quorum and decides; the publisher thread opens logs, changes roles and
//! loads coordinators, then publishes the image. Neither runs on the data runtime, where a
//! write can take seconds.
//!
//! Invariant: an image is published after this node does what it asks, so a client that learns of a leader finds it.

pub mod cache;
mod config;
pub mod disk_retry;
mod event_loop;
pub mod failure_detection;
pub mod handle;
pub mod inbox;
pub mod leader_discovery;
pub mod metadata_log;
pub mod notice;
pub mod observer;
pub mod observers;
pub mod peers;
pub mod performance;
pub mod producer_ids;
pub mod syncer;
pub mod thread;

pub use cache::MetadataCache;
pub use handle::ControllerHandle;
pub use notice::{Notice, Published};
