//! A broker's replicas, and the state of the clients that read them.
//!
//! [`partition`] is one replica as leader or follower. [`fetch_session`] remembers what a consumer or follower fetches,
//! and [`share_partition`] what a share group holds. [`broker_lifecycle`] registers the broker and sends its
//! heartbeats. [`progress`] says when a leader must hand over, and [`presence`] that an idle follower still fetches.
//!
//! Pure and synchronous: an input and `Now` go in, effects come out.

pub mod broker_lifecycle;
pub mod fetch_session;
pub mod partition;
pub mod presence;
pub mod progress;
pub mod share_partition;
