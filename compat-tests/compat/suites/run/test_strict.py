"""What `--strict` changes in a cluster."""

from .stage import Job


def test_a_strict_cluster_has_kafkas_rebalance_delay_unless_it_is_set(job: Job) -> None:
    key = "group.initial.rebalance.delay.ms"
    script = 'ottla kafka-configs --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --describe --all --broker 1'
    for options, wanted in [("", 0), ("--strict", 3000), (f"--strict --override {key}=0", 0)]:
        done = job.shell(f"ottla run --nodes 2 {options} -- sh -c '{script}'")
        assert f" {key}={wanted} " in done.stdout, done
