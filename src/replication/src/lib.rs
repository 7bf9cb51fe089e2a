//! A broker's replicas, and the state of the clients that read them.
//!
//! [`partition`] is one replica as leader or follower. [`fetch_session`] remembers what a consumer or follower fetches,
//! and [`share_partition`] what a share group holds. [`broker_lifecycle`] registers the broker and sends its
//! heartbeats, and [`lease`] says how long they let its coordinators respond. [`predecessors`] makes a new coordinator
//! wait for the lease of the old one. [`progress`] decides when a leader must give up leadership, and [`presence`] tracks
//! the last fetch time of idle followers.
//!
//! The crate is pure and synchronous: its methods take an input and `Now`, and return effects.

pub mod broker_lifecycle;
pub mod fetch_session;
pub mod lease;
pub mod partition;
pub mod predecessors;
pub mod presence;
pub mod progress;
pub mod share_partition;
