"""The scenarios under `ottla run`: a correct program, three nodes, and `--fail-on`."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

from compat import nodes
from compat.harness import same

from .mistakes import mix_partitioners, start_at_end
from .stage import DEADLINE, GROUP, TOPIC, DiagnosedBroker

DIAGNOSED = 124


def correct_program(stage: DiagnosedBroker) -> None:
    stage.start_run(f"{TOPIC}:4", "--fail-on", "all")
    app, members, committed = stage.app(), ("first", "second"), {"isolation.level": "read_committed"}
    app.producer("till", {"transactional.id": "payer"})
    app.step("begin", "till")
    app.send("till", 20)
    app.step("commit", "till")
    app.close("till")
    for name in members:
        app.consumer(name, committed)
    DEADLINE.until("each member gets two partitions", lambda: all(app.partitions(name) == 2 for name in members))
    app.write(20)
    DEADLINE.until("all records arrive", lambda: len({each for name in members for each in app.records(name)}) == 40)
    for name in members:
        app.close(name)

    app.consumer("first", committed)
    DEADLINE.until("the second run gets all partitions", lambda: app.partitions("first") == 4)
    app.write(1)
    app.wait_for_records("first", 1)
    same(len(app.records("first")), 1)
    app.close("first")
    code, errors = stage.end_run(0)
    assert code == 0 and "diagnoses" not in errors, (code, errors)


def started_at_end_on_three_nodes(stage: DiagnosedBroker) -> None:
    """The leader and the coordinator each have half of the evidence, and a third node is queried."""
    stage.start_run(f"{TOPIC}:1:3", "--nodes", "3", "--test-controls", "--fail-on", "started-at-end")
    app = stage.app()
    # A first group triggers the creation of __consumer_offsets. It has one partition, so all groups share a
    # coordinator.
    app.consumer("pioneer", {"group.id": "other"})
    DEADLINE.until("the first group gets its partition", lambda: app.partitions("pioneer"))
    app.close("pioneer")
    place(stage, "leader", {"topic": TOPIC, "partition": 0}, 2)
    place(stage, "coordinator", {"group": GROUP}, 3)
    start_at_end(stage, app)
    check_run_fails_on(stage, "started-at-end")


def place(stage: DiagnosedBroker, control: str, what: dict[str, object], node: int) -> None:
    assert f'"to":{node}' in stage.http(f"/control/{control}", {**what, "to": node})


def mixed_partitioners_on_three_nodes(stage: DiagnosedBroker) -> None:
    stage.start_run(f"{TOPIC}:6:3", "--nodes", "3", "--diagnoses", "--fail-on", "all")
    mix_partitioners(stage, "murmur2_random")
    check_run_fails_on(stage, "mixed-partitioners")


def fail_on_its_id(stage: DiagnosedBroker, ids: str = "idle-member,unsafe-producer") -> None:
    stage.start_run(TOPIC, "--fail-on", ids)
    stage.app().write(1, {"acks": "1"})
    check_run_fails_on(stage, "unsafe-producer")


def check_run_fails_on(stage: DiagnosedBroker, id: str) -> None:
    code, errors = stage.end_run(0)
    assert code == DIAGNOSED and f"ottla: diagnoses:\n  {id}: " in errors, (code, errors)


def fail_on_another_id(stage: DiagnosedBroker, ids: str = "idle-member") -> None:
    stage.start_run(TOPIC, "--fail-on", ids)
    stage.app().write(1, {"acks": "1"})
    code, errors = stage.end_run(0)
    assert code == 0, (code, errors)


def fail_on_an_unknown_id(stage: DiagnosedBroker) -> None:
    trace = stage.home / "ran"
    command: list[str | Path] = [nodes.ottla_binary(), "run", "--fail-on", "idle-members", "--", "touch", trace]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE.seconds)
    assert done.returncode not in (0, DIAGNOSED) and "idle-members" in done.stderr and not trace.exists(), done


def failed_command(stage: DiagnosedBroker, options: Sequence[str] = ()) -> None:
    stage.start_run(TOPIC, *options)
    stage.app().write(1, {"acks": "1"})
    code, errors = stage.end_run(7)
    assert code == 7 and "ottla: diagnoses:\n  unsafe-producer: " in errors, (code, errors)
