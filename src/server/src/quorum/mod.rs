//! The controller, and this node's view of the cluster's metadata.
//!
//! - For handlers: [`cache`] (the published image), [`handle`] (requests to the active controller), [`producer_ids`].
//! - Below `handle`: `request` (how each kind of controller is asked), `translation` and [`envelope`] (Kafka's
//!   messages), [`channel`] (connections).
//! - A node's own controller: [`thread`] (start and stop), [`inbox`] (its messages), `event_loop` (what it does with
//!   them), [`syncer`], [`leader_discovery`], [`metadata_log`] and [`observers`] (its log, and who follows it),
//!   `keep_alive` (heartbeats during a long decision), [`performance`], `rejected_peers` (who cannot log in to it).
//! - A node without a controller: [`observer`].
//! - Both: [`peers`] (requests between nodes), [`notice`] (to the publisher), [`disk_retry`], [`failure_detection`].
//!
//! The controller's thread runs the quorum and decides. The publisher's thread opens logs, changes roles and loads
//! coordinators, then publishes the image. Neither runs on the data runtime, where a write can take seconds.
//!
//! Invariant: an image is published after this node does what it asks, so a client that learns of a leader finds it.
//!
//! A change of metadata, such as CreateTopics, takes this path:
//! 1. A broker without the active controller forwards the request in an Envelope. The handler calls
//!    `ControllerHandle::request_and_apply`, which puts it into the controller's inbox.
//! 2. `event_loop` takes what waits. The core validates, places replicas, and returns records.
//! 3. `ControllerCore::drive` proposes them: raft's entry log, one sync, commit, append to `__cluster_metadata-0`,
//!    replay into the committed image.
//! 4. The image goes to the publisher. Then the answer leaves, with the offset that it depends on.
//! 5. The publisher has `ReplicaManager::apply` open the logs and lead, loads coordinators, and publishes the image.
//! 6. The handler waits for that offset (`MetadataCache::wait_applied`) and responds. The client can produce at once.

pub(crate) mod cache;
pub mod channel;
mod config;
pub(crate) mod disk_retry;
pub mod envelope;
mod event_loop;
pub(crate) mod failure_detection;
pub mod handle;
pub(crate) mod inbox;
mod keep_alive;
pub(crate) mod leader_discovery;
pub(crate) mod metadata_log;
pub(crate) mod notice;
pub mod observer;
pub(crate) mod observers;
pub mod peers;
pub(crate) mod performance;
pub(crate) mod producer_ids;
pub mod raft_metrics;
pub(crate) mod rejected_peers;
mod request;
pub(crate) mod syncer;
pub mod thread;
mod translation;

pub use cache::MetadataCache;
pub(crate) use config::other_controllers;
pub use handle::ControllerHandle;
pub use notice::{Notice, Published};
