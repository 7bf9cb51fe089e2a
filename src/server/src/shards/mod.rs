//! The I/O side of the coordinators: appends, log reads, requests to other brokers, waits and timers. Their pure state
//! machines are in `ottla_coordinator`.
//!
//! In reading order: [`runtime`] (any coordinator over any internal topic), [`groups`], `end_offsets` (for their lag),
//! [`transactions`], `verification` and `markers` (between leaders and the transaction coordinator), `brokers`
//! (connections), [`share_states`] and its client [`persister`], [`producing`], [`group_status`]
//! (for the test controls).

mod brokers;
mod end_offsets;
pub mod group_status;
pub mod groups;
mod markers;
pub mod persister;
pub(crate) mod producing;
pub mod runtime;
pub mod schemas;
pub(crate) mod share_states;
pub mod transactions;
mod verification;

pub use brokers::Brokers;
pub use groups::GroupCoordinators;
pub use runtime::{Coordinators, HandoverConfig, Host};
pub use schemas::Schemas;
pub use share_states::ShareCoordinators;
pub use transactions::Transactions;
pub use verification::{ClientProtocol, VERIFIER_CLIENT_ID};

use std::sync::Arc;

/// Lists a node's coordinators in the order in which they are loaded: groups first, because transactions send them markers.
///
/// Making the trait objects here keeps the generic code of the shards in this crate, which is optimised for speed.
pub fn in_load_order(
    groups: &Arc<GroupCoordinators>,
    transactions: &Transactions,
    shares: &Arc<ShareCoordinators>,
    schemas: &Arc<Schemas>,
) -> Vec<Arc<dyn Coordinators>> {
    vec![groups.clone(), transactions.shards.clone(), shares.clone(), schemas.clone()]
}
