"""Lists the cases under their short names."""

import os
from collections.abc import Callable

from compat.runner import Case, Run, Test

from . import brokers, disks, groups, security, stopping

CASES: dict[str, Callable[[Case], None]] = {
    "healthy": brokers.a_default_node_is_healthy_and_nothing_is_created,
    "usage": brokers.no_cluster_and_wrong_options_have_their_exit_codes,
    "address": brokers.a_wrong_advertised_address_is_found_through_the_bootstrap_address,
    "other-broker": brokers.an_address_that_leads_to_another_broker_is_found,
    "cluster": brokers.a_default_cluster_is_healthy_until_it_has_unsafe_topics_and_loses_a_broker,
    "moves": brokers.leaders_and_coordinators_may_move_during_the_interval,
    "groups": groups.lag_idle_members_and_open_transactions_are_found,
    "hanging": groups.a_hanging_transaction_is_ended_by_the_advised_command,
    "coordinator": groups.a_coordinator_that_cannot_be_loaded_is_reported_and_no_abort_is_advised,
    "controller": brokers.a_cluster_without_its_controller_is_not_healthy,
    "voters": brokers.each_dedicated_controller_is_missed,
    "lost-voter": brokers.a_controller_on_a_new_disk_has_lost_its_vote,
    "hot-partition": brokers.a_frequent_key_makes_a_hot_partition_and_records_without_keys_do_not,
    "internal-topics": brokers.the_advised_command_replicates_the_committed_offsets,
    "offline-disk": disks.an_offline_log_directory_is_reported_once_with_its_partitions,
    "offline-replica": disks.a_log_that_cannot_be_opened_is_a_problem_and_not_a_gap,
    "idle": brokers.connections_outlast_an_interval_above_the_idle_timeout,
    "permissions": security.missing_permissions_are_named_and_the_documented_ones_are_enough,
    "withheld": security.a_withheld_request_is_not_a_missing_permission,
    "admin-url": security.the_admin_url_adds_diagnoses_with_the_users_login,
    "can-stop": stopping.a_node_can_stop_only_when_the_previous_one_is_back,
    "can-stop-full-disk": stopping.a_replica_on_a_full_disk_does_not_count,
    "can-stop-unknown": stopping.a_hidden_topic_or_an_unknown_id_gives_no_verdict,
    "can-stop-kafka": stopping.apache_kafka_gets_the_same_verdicts,
    "kafka": groups.apache_kafka_gets_the_same_findings,
}
ONLY_FULL = ("can-stop-kafka",)


def tests(_: Run) -> list[Test]:
    is_full = os.environ.get("OTTLA_TEST_SIZE") == "full"
    return [Test(name, steps, is_default=is_full or name not in ONLY_FULL) for name, steps in CASES.items()]
