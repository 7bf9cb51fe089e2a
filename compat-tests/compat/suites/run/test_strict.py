"""When `--strict` is suggested, and what it changes in a cluster."""

from .stage import PRODUCES, Job


def test_strict_mode_is_suggested_once_and_only_to_a_client_that_fails_on_kafka(job: Job) -> None:
    for options, client_id, code, notices in [
        ("--fail-on all", "kafkajs", 0, 1),
        ("--nodes 3", "kafkajs", 3, 1),
        ("--repeat 2 --chaos-only evict", "kafkajs", 0, 1),
        ("--strict", "kafkajs", 0, 0),
        ("--as-version 2.8", "kafkajs", 0, 0),
        ("", "shop", 0, 0),
    ]:
        script = f"{PRODUCES} --command-property client.id={client_id} && exit {code}"
        done = job.shell(f"ottla run {options} -- sh -c '{script}'", OTTLA_LOG="warn")
        assert (done.returncode, done.stderr.count("Use --strict")) == (code, notices), done


def test_a_strict_cluster_has_kafkas_rebalance_delay_unless_it_is_set(job: Job) -> None:
    key = "group.initial.rebalance.delay.ms"
    script = 'ottla kafka-configs --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --describe --all --broker 1'
    for options, wanted in [("", 0), ("--strict", 3000), (f"--strict --override {key}=0", 0)]:
        done = job.shell(f"ottla run --nodes 2 {options} -- sh -c '{script}'")
        assert f" {key}={wanted} " in done.stdout, done
