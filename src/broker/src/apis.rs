//! The one table of APIs. Dispatch, ApiVersions, the compatibility page and the tests of every version derive from it.
//!
//! The table is a layer above the handlers, and none imports it: connections get it as
//! [`ConnectionInfo::apis`](ottla_server::request::context::ConnectionInfo::apis). An API that is not in the table is not
//! advertised and closes the connection, as in Kafka.
//!
//! The table is in this crate so that handlers and their codecs are compiled here, for size, unless they are marked
//! `#[frequent]` (`handlers/support/macros.rs`).

use ottla_server::request::context::Api;
use ottla_server::{dispatch, handlers};

/// Every API that is implemented, by key.
#[cfg(not(test))]
pub static APIS: &[Api] = TABLE;
/// A static is compiled even if nothing uses it, so the unit tests would compile every handler a second time.
/// For the same reason, tests that start a node or read this table belong in `tests/`.
#[cfg(test)]
pub(crate) const APIS: &[Api] = TABLE;

const TABLE: &[Api] = &[
    handlers::produce::API,
    handlers::fetch::API,
    handlers::list_offsets::API,
    handlers::metadata::API,
    handlers::offset_commit::API,
    handlers::offset_fetch::API,
    handlers::find_coordinator::API,
    handlers::join_group::API,
    handlers::heartbeat::API,
    handlers::leave_group::API,
    handlers::sync_group::API,
    handlers::describe_groups::API,
    handlers::list_groups::API,
    handlers::sasl::HANDSHAKE,
    handlers::api_versions::API,
    handlers::create_topics::API,
    handlers::delete_topics::API,
    handlers::delete_records::API,
    handlers::init_producer_id::API,
    handlers::offset_for_leader_epoch::API,
    handlers::add_partitions_to_txn::API,
    handlers::add_offsets_to_txn::API,
    handlers::end_txn::API,
    handlers::write_txn_markers::API,
    handlers::txn_offset_commit::API,
    handlers::describe_acls::API,
    handlers::create_acls::API,
    handlers::delete_acls::API,
    handlers::describe_configs::API,
    handlers::alter_configs::API,
    handlers::alter_replica_log_dirs::API,
    handlers::describe_log_dirs::API,
    handlers::sasl::AUTHENTICATE,
    handlers::create_partitions::API,
    handlers::delegation_tokens::CREATE,
    handlers::delegation_tokens::RENEW,
    handlers::delegation_tokens::EXPIRE,
    handlers::delegation_tokens::DESCRIBE,
    handlers::delete_groups::API,
    handlers::elect_leaders::API,
    handlers::incremental_alter_configs::API,
    handlers::alter_partition_reassignments::API,
    handlers::list_partition_reassignments::API,
    handlers::offset_delete::API,
    handlers::describe_client_quotas::API,
    handlers::alter_client_quotas::API,
    handlers::describe_user_scram_credentials::API,
    handlers::alter_user_scram_credentials::API,
    handlers::describe_quorum::API,
    handlers::alter_partition::API,
    handlers::update_features::API,
    handlers::envelope::API,
    handlers::fetch_snapshot::API,
    handlers::describe_cluster::API,
    handlers::describe_producers::API,
    handlers::broker_registration::API,
    handlers::broker_heartbeat::API,
    handlers::unregister_broker::API,
    handlers::describe_transactions::API,
    handlers::list_transactions::API,
    handlers::allocate_producer_ids::API,
    handlers::consumer_group_heartbeat::API,
    handlers::consumer_group_describe::API,
    handlers::controller_registration::API,
    handlers::assign_replicas_to_dirs::API,
    handlers::list_config_resources::API,
    handlers::describe_topic_partitions::API,
    handlers::share_group_heartbeat::API,
    handlers::share_group_describe::API,
    handlers::share_fetch::API,
    handlers::share_acknowledge::API,
    handlers::add_raft_voter::API,
    handlers::remove_raft_voter::API,
    handlers::update_raft_voter::API,
    handlers::share_group_state::INITIALIZE,
    handlers::share_group_state::READ,
    handlers::share_group_state::WRITE,
    handlers::share_group_state::DELETE,
    handlers::share_group_state::SUMMARY,
    handlers::streams_group_heartbeat::API,
    handlers::streams_group_describe::API,
    handlers::describe_share_group_offsets::API,
    handlers::alter_share_group_offsets::API,
    handlers::delete_share_group_offsets::API,
    handlers::streams_group_topology_description_update::API,
    handlers::unregister_controller::API,
];

pub fn by_key(key: i16) -> Option<&'static Api> {
    dispatch::by_key(APIS, key)
}

/// Asserts that the table is sorted by API key, which lookups depend on.
pub fn assert_sorted() {
    assert!(APIS.is_sorted_by_key(|api| api.key), "the registry must be sorted by API key");
}
