//! Limits on clients: memory, connections, quotas and waits. The caller names the client: nothing here knows a request.
//!
//! In reading order: [`budget`], [`connection_limits`], [`quotas`], [`waits`].

pub mod budget;
pub mod connection_limits;
pub mod quotas;
pub mod unauthenticated;
pub mod waits;
