//! What clients may take: memory, connections, and what quotas allow. Who asks is told, not looked up: nothing here knows a request.
//!
//! In reading order: [`budget`], [`connection_limits`], [`quotas`].

pub mod budget;
pub mod connection_limits;
pub mod quotas;
pub mod unauthenticated;
