//! Limits on clients: memory, connections and quotas. The caller names the client: nothing here knows a request.
//!
//! In reading order: [`budget`], [`connection_limits`], [`quotas`].

pub mod budget;
pub mod connection_limits;
pub mod quotas;
pub mod unauthenticated;
