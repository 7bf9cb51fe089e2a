"""Runs the steps of .github/actions/ottla."""

import os
import re
import shutil
from pathlib import Path

from compat import cache, nodes, strict_probe
from compat.support.github_runner import ACTION, REPOSITORY, Job
from compat.waiting import eventually

from .stage import PACKAGE, Stage, program_in

# These stubs replace cargo and rustup, because a build takes minutes. Each records how it was called.
TOOL_STUB = """#!/bin/bash
echo "${0##*/} $1 in $PWD with $RUSTUP_TOOLCHAIN${RUSTFLAGS:-}" >>"$CALLS"
while [ $# -gt 0 ] && [ "$1" != --root ]; do shift; done
[ $# -eq 0 ] || cp "$READY" "$2/bin/ottla"
"""


def test_installs_a_release_and_starts_nothing_unasked(stage: Stage) -> None:
    for ref, version in (("v1.2.3", ""), ("main", "v1.2.3"), ("v9.9.9", "1.2.3")):
        with stage.job() as job:
            assert job.uses(ref, version=version) == {"bootstrap-servers": "", "log": ""}
            assert job.run("command -v ottla").startswith(str(job.temporary))
            assert "KAFKA_BOOTSTRAP_SERVERS" not in job.env and not job.cache.exists()


def test_takes_the_zip_archive_on_windows(stage: Stage) -> None:
    # The archive holds this machine's binary, so the stub of Git Bash's cygpath leaves paths as they are.
    (stage.home / "cygpath").write_text('#!/bin/sh\necho "$2"\n')
    (stage.home / "cygpath").chmod(0o755)
    with stage.job(RUNNER_OS="Windows", RUNNER_ARCH="X64", PATH=f"{stage.home}:{os.environ['PATH']}") as job:
        job.uses("v1.2.3", start="true", topics="orders")
        assert "orders" in job.run('ottla.exe kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list')


def test_says_why_it_installs_nothing(stage: Stage) -> None:
    for variables, ref, version, reason in (
        ({"RUNNER_OS": "macOS", "RUNNER_ARCH": "ARM64"}, "v1.2.3", "", r"has the SHA-256 \w+, but SHA256SUMS has \w+"),
        ({"RUNNER_OS": "macOS", "RUNNER_ARCH": "X64"}, "v1.2.3", "", "SHA256SUMS has none for it"),
        ({"RUNNER_ARCH": "X86"}, "v1.2.3", "", "the runner is Linux on X86; expected Linux or macOS"),
        ({}, "v9.9.9", "", f"cannot download {stage.server}/{REPOSITORY}/releases/download/v9.9.9/"),
        ({}, "v1.2.3", "$(id)", r"version is '\$\(id\)'; expected a release"),
    ):
        with stage.job(**variables) as job:
            expect_refusal(job, reason, ref, version=version)
            assert not list(job.temporary.rglob("ottla"))


def test_builds_another_ref_once_for_each_state_of_its_sources(stage: Stage) -> None:
    checkout, tools, calls = stage.home / "checkout", stage.home / "tools", stage.home / "calls"
    for folder in (ACTION, ".cargo", "src/cli"):
        shutil.copytree(cache.ROOT / folder, checkout / folder)
    for file in ("Cargo.toml", "Cargo.lock"):
        shutil.copy(cache.ROOT / file, checkout)
    tools.mkdir()
    for tool in ("cargo", "rustup"):
        (tools / tool).write_text(TOOL_STUB)
        (tools / tool).chmod(0o755)
    stubs = {
        "PATH": f"{tools}{os.pathsep}{os.environ['PATH']}",
        "CALLS": str(calls),
        "READY": str(program_in(stage.home)),
    }
    unpacked = stage.home / "_actions" / REPOSITORY / "main"
    a_build = [f"{call} in {unpacked} with {PACKAGE['rust-version']}" for call in ("rustup toolchain", "cargo install")]
    for source, builds in (("one", 1), ("one", 1), ("two", 2)):
        (checkout / "src" / "changing.rs").write_text(source)
        with stage.job(RUSTUP_TOOLCHAIN="of the job", RUSTFLAGS="of the job", **stubs) as job:
            job.uses("main", checkout)
            assert job.run("command -v ottla").startswith(str(job.temporary))
        assert calls.read_text().splitlines() == a_build * builds, calls.read_text()


def test_starts_a_broker_that_does_not_see_the_variables_of_the_job(stage: Stage) -> None:
    [port], rack = nodes.free_ports(1), """a b='c' "d" $(id) *"""
    with stage.job(KAFKA_COMPRESSION_TYPE="none", KAFKA_BOOTSTRAP_SERVERS="of the job") as job:
        outputs = job.uses(
            "v1.2.3", start="true", port=str(port), overrides=f"num.partitions=3\n\n broker.rack={rack}\n"
        )
        assert outputs["bootstrap-servers"] == job.env["KAFKA_BOOTSTRAP_SERVERS"]
        assert outputs["bootstrap-servers"].endswith(f":{port}") and job.env["KAFKA_COMPRESSION_TYPE"] == "none"
        assert "PartitionCount: 3" in create_topic(job, replicas=1)
        assert rack in job.run('ottla kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"')
        assert eventually(lambda: "Kafka Server started" in Path(outputs["log"]).read_text())


def test_later_steps_do_not_reach_a_shared_broker_or_registry(stage: Stage) -> None:
    shared = {"SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS": "shared:9092", "SCHEMA_REGISTRY_URL": "http://shared"}
    with stage.job(JAVA_OPTS="-Xmx1g\n-Dkafka.brokers=shared:9092", **shared) as job:
        address = job.uses("v1.2.3", cache.ROOT, start="true")["bootstrap-servers"]
        assert [job.env[name] for name in [*shared, "JAVA_OPTS"]] == [address, "", f"-Xmx1g -Dkafka.brokers={address}"]


def test_starts_a_cluster_that_later_steps_control(stage: Stage) -> None:
    with stage.job() as job:
        job.uses("v1.2.3", start="true", nodes="3")
        assert "ReplicationFactor: 3" in create_topic(job, replicas=3)
        assert re.search(r"(?m)^2 +down", job.run("ottla cluster kill 2; ottla cluster status || true"))
        job.run("ottla cluster stop")


def test_starts_a_schema_registry(stage: Stage) -> None:
    with stage.job() as job:
        job.uses("v1.2.3", cache.ROOT, **{"start": "true", "schema-registry": "0"})
        assert job.run('curl --silent --fail --noproxy "*" "$SCHEMA_REGISTRY_URL/subjects"').strip() == "[]"


def test_starts_chaos(stage: Stage) -> None:
    with stage.job() as job:
        expect_refusal(job, "chaos is 'much'; expected true, false", "v1.2.3", start="true", chaos="much")
        expect_refusal(job, "chaos and chaos-only need 'start: true'", "v1.2.3", chaos="true")
        job.uses("v1.2.3", cache.ROOT, **{"start": "true", "chaos": "7", "chaos-only": "evict"})
        assert job.run('echo "$OTTLA_CHAOS $OTTLA_CHAOS_ONLY"').split() == ["7", "evict"]
        assert '"seed":7' in job.run('curl --silent --fail --noproxy "*" "$OTTLA_ADMIN_URL/control/chaos"')


def test_enables_strict_mode(stage: Stage) -> None:
    with stage.job() as job:
        expect_refusal(job, "strict is 'very'; expected true or false", "v1.2.3", strict="very")
        job.uses("v1.2.3", cache.ROOT, strict="true")
        assert job.run('echo "$OTTLA_STRICT"').strip() == "true"
        for strict in ("false", "true"):
            address = job.uses("v1.2.3", cache.ROOT, start="true", strict=strict)["bootstrap-servers"]
            assert strict_probe.is_strict(address) == (strict == "true")


def test_declares_topics(stage: Stage) -> None:
    (stage.home / "seed.yaml").write_text("topics: [{name: c, records: [{value: 1}]}]")
    with stage.job() as job:
        job.uses("v1.2.3", cache.ROOT, start="true", topics="a:2\nb\n", seed=str(stage.home / "seed.yaml"))
        offsets = job.run('ottla kafka-get-offsets --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"')
        assert offsets.split() == ["a:0:0", "a:1:0", "b:0:0", "c:0:1"], offsets


def test_says_why_no_broker_starts(stage: Stage) -> None:
    with stage.job() as job:
        expect_refusal(job, "start is 'yes'; expected true or false", "v1.2.3", start="yes")
        expect_refusal(job, "'several'.*--nodes", "v1.2.3", start="true", nodes="several")
        reason = "Invalid value many for configuration num.partitions"
        expect_refusal(job, reason, "v1.2.3", start="true", overrides="num.partitions=many")


def create_topic(job: Job, replicas: int) -> str:
    """Creates a topic, and returns its description once the queried broker knows it."""
    topics = 'ottla kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t'
    describe = f"for _ in $(seq 600); do {topics} --describe && break; sleep 0.1; done"
    return job.run(f"{topics} --create --replication-factor {replicas}; {describe}")


def expect_refusal(job: Job, reason: str, ref: str, **inputs: str) -> None:
    try:
        job.uses(ref, cache.ROOT, **inputs)
    except RuntimeError as said:
        assert re.search(reason, str(said)), said
    else:
        raise AssertionError(f"the action succeeded, instead of saying: {reason}")
