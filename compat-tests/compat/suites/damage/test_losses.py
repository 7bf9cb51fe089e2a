"""Partitions without an intact replica, and a backup that has missed a tombstone."""

import shlex
import subprocess

from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

from compat import nodes
from compat.runner import Case
from compat.support import segments

from . import faults
from .load import NUMBERS, PRODUCER, STATE, TIMEOUT_SECONDS, send
from .plan import BROKERS, CONTROLLER, step
from .sequences import NUMBERED, starts
from .stage import OFFSETS, SEGMENT_BYTES, DamagedCluster, staged, wait_until_resolved


def test_a_partition_waits_for_an_absent_replica_until_an_unclean_election(case: Case) -> None:
    stage = case.enter(staged(has_controller_apart=True))
    partition = NUMBERED[0]
    stage.play([step("write")])
    wait_until_resolved(lambda: not has_checkpointed(stage, 1) and "broker 1 does not write its high watermark")
    stage.kill(1, 2, 3)
    # Broker 2 comes first in the assignment, but has the shorter log.
    cut(stage, 2, partition, kept_segments=1)
    end_offset = cut(stage, 3, partition, kept_segments=3)
    stage.play(starts(2, 3))
    waits = r"have no leader.* wait for brokers \[1\]"
    wait_until_resolved(
        lambda: not stage.cluster.node(CONTROLLER).lines(waits) and "the controller does not say for whom it waits"
    )
    # Poll, because brokers learn of the change at different times. A wrongly elected leader would stay elected, so
    # polling cannot hide that bug.
    wait_until_resolved(lambda: (id := leader(stage)) != -1 and f"broker {id} leads, although broker 1 may have more")

    said = run_as_logged(stage.cluster.node(CONTROLLER).lines(waits)[-1]).stdout
    wait_until_resolved(
        lambda: (id := leader(stage)) != 3 and f"the leader is {id}, although broker 3 has more, after: {said}"
    )
    wait_until_resolved(lambda: (count := readable(stage)) != end_offset and f"{count} records instead of {end_offset}")

    # New records reuse the offsets that the unclean election gave up. When broker 1 returns, it must move its
    # conflicting records to an `aside-*` path.
    written = stage.load.acknowledged[NUMBERS, 0]
    stage.load.acknowledged[NUMBERS, 0] = {offset: written[offset] for offset in range(end_offset)}
    stage.load.numbered = [(NUMBERS, 0)]
    stage.load.write_numbers()
    stage.play([*starts(1), step("heal")])
    assert stage.cluster.node(1).metric("ottla_truncations_set_aside_total"), "no truncation is counted"
    assert any(stage.replica(1, partition).glob("aside-*")), "broker 1 has kept nothing aside"


def test_a_single_node_refuses_lost_offsets_and_names_them(case: Case) -> None:
    stage = case.enter(staged(brokers=1))
    stage.play([step("write"), step("stop", 1)])
    flipped, removed = (segments.files(stage.replica(1, partition)) for partition in NUMBERED[:2])
    batch = next(batch for batch in log(stage, 1, NUMBERED[0]) if batch.base_offset == int(flipped[1].stem))
    faults.flip(flipped[1], segments.HEADER.size + 20, 0)
    removed[1].unlink()
    lost = [range(batch.base_offset, batch.end_offset), range(int(removed[1].stem), int(removed[2].stem))]
    stage.play(starts(1))

    for index, offsets in enumerate(lost):
        check_refusal(stage, index, offsets)
    assert stage.cluster.node(1).metric("ottla_damaged_replicas") == 2
    wait_until_resolved(
        lambda: not stage.cluster.node(1).metric("ottla_log_losses_found_total") and "no loss is counted"
    )
    assert stage.cluster.node(1).get("/in-sync")[0] == 200, (
        "no peer can repair it, so a restart has nothing to wait for"
    )
    stage.load.write_numbers()


def test_offsets_that_no_replica_has_are_given_up_by_the_logged_command(case: Case) -> None:
    stage = case.enter(staged(has_controller_apart=True))
    stage.play([step("write"), *(step("stop", id) for id in BROKERS)])
    lost = {topic: corrupt_everywhere(stage, f"{topic}-0") for topic in (NUMBERS, STATE, OFFSETS)}
    stage.play(starts(*BROKERS))
    for topic, offsets in lost.items():
        give_up(stage, topic, offsets)
    wait_until_resolved(lambda: stage.out_of_sync() or stage.failing_probes())
    stage.load.fence()

    for offset in lost[NUMBERS]:
        del stage.load.acknowledged[NUMBERS, 0][offset]
    for offset in lost[STATE]:
        stage.load.acknowledged[STATE, 0].pop(offset, None)
    for id in BROKERS:
        stage.play([step("stop", id), step("start", id), step("rejoin")])
        wait_until_resolved(stage.load.lacks)
        wait_until_resolved(stage.load.check_offsets)
    stage.play([step("write")])


def corrupt_everywhere(stage: DamagedCluster, partition: str) -> range:
    """Flips a bit in the second batch of records that all replicas have. Returns its offsets."""
    logs = [log(stage, id, partition) for id in BROKERS]
    data = [batch for batch in logs[0] if batch.count and not batch.attributes & segments.CONTROL]
    if partition.startswith(OFFSETS):
        # Corrupt an offset commit of the last two transactions. They are aborted and open, so no group loses a
        # committed offset.
        data = data[-3:]
    batch = next(batch for batch in data[1:] if all(batch in other for other in logs))
    for id in BROKERS:
        for segment in segments.files(stage.replica(id, partition)):
            if (position := segment.read_bytes().find(batch.content)) >= 0:
                faults.flip(segment, position + segments.HEADER.size + 2, 0)
    return range(batch.base_offset, batch.end_offset)


def give_up(stage: DamagedCluster, topic: str, offsets: range) -> None:
    way_out = f"ottla accept-loss .* --topic {topic} "
    wait_until_resolved(
        lambda: [
            f"broker {node.id} does not log the accept-loss command"
            for node in stage.brokers
            if not node.lines(way_out)
        ]
    )
    line = stage.brokers[0].lines(way_out)[-1]
    # In a compacted topic the reported range may include an adjacent compaction gap, so exact offsets are not checked.
    named = f"offsets {offsets.start} to {offsets[-1]} of {topic}-0" if topic == NUMBERS else f" of {topic}-0: up to"
    wait_until_resolved(lambda: named not in (asked := run_as_logged(line, "no")).stdout and asked)
    declined = run_as_logged(line, "no")
    assert (declined.returncode, named in declined.stdout) == (3, True), declined
    wait_until_resolved(lambda: (accepted := run_as_logged(line, "yes")).returncode and accepted)
    audited = f'"User:ANONYMOUS" at .* gave up offsets .* of topic "{topic}"'
    wait_until_resolved(lambda: not any(node.lines(audited) for node in stage.brokers) and "no line in the audit log")


def run_as_logged(line: str, typed: str = "") -> subprocess.CompletedProcess[str]:
    """Runs the command that a log line quotes."""
    command = [str(nodes.ottla_binary()), *shlex.split(line.split("`")[1])[1:]]
    return subprocess.run(command, input=typed, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def test_a_backup_that_has_missed_a_tombstone_does_not_bring_the_key_back(case: Case) -> None:
    stage = case.enter(staged(has_controller_apart=True))
    config = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "1"}
    table = NewTopic("table", 1, replica_assignment=[[*BROKERS]], config={SEGMENT_BYTES: "1024", **config})
    admin = stage.load.admin()
    admin.create_topics([table], request_timeout=TIMEOUT_SECONDS)["table"].result()
    wait_until_resolved(lambda: stage.out_of_sync(["table"]))
    producer = Producer(stage.load.settings | PRODUCER)

    def has_key(id: int) -> bool:
        send(producer, [(("table", 0), (b"filler", stage.load.value() * 3))])
        try:
            return any(b"deleted" in path.read_bytes() for path in segments.files(stage.replica(id, "table-0")))
        except FileNotFoundError:
            return True

    send(producer, [(("table", 0), (b"deleted", b"a value"))])
    stage.play([step("back_up", 3), step("rejoin")])
    send(producer, [(("table", 0), (b"deleted", None))])
    wait_until_resolved(lambda: [f"broker {id} keeps the tombstone" for id in BROKERS if has_key(id)])
    stage.play([step("stop", 3), step("restore", 3)])
    assert has_key(3), "the backup does not have the key"
    stage.play(starts(3))
    wait_until_resolved(
        lambda: not stage.cluster.node(3).lines("table-0 is copied again") and "broker 3 does not copy the log"
    )
    wait_until_resolved(lambda: stage.out_of_sync(["table"]) or (has_key(3) and "broker 3 still has the deleted key"))


def check_refusal(stage: DamagedCluster, index: int, offsets: range) -> None:
    def lacks_error() -> str:
        reading = stage.load.read(1, [(NUMBERS, index)])
        count = len(reading.records[NUMBERS, index])
        assert reading.unfinished and count <= offsets.start, f"{count} records were read, though {offsets} is lost"
        return "" if reading.errors and count == offsets.start else f"{count} records, and errors {reading.errors}"

    wait_until_resolved(lacks_error)
    named = rf"(?=.*{NUMBERED[index]}\b).*\b{offsets.start} to {offsets[-1]}\b"
    wait_until_resolved(lambda: not stage.cluster.node(1).lines(named) and f"the log does not name {offsets}")
    series = f'ottla_partition_lost_offsets{{partition="{index}",topic="{NUMBERS}"}}'
    wait_until_resolved(
        lambda: (found := stage.cluster.node(1).metric(series)) != len(offsets) and f"{series} is {found}"
    )


def log(stage: DamagedCluster, id: int, partition: str) -> list[segments.Batch]:
    return segments.batches(stage.replica(id, partition))


def cut(stage: DamagedCluster, id: int, partition: str, kept_segments: int) -> int:
    """Truncates a log, and returns its new end offset."""
    removed = segments.files(stage.replica(id, partition))[kept_segments:]
    for segment in removed:
        for path in list(segment.parent.glob(f"{segment.stem}.*")):
            path.unlink()
    return int(removed[0].stem)


def has_checkpointed(stage: DamagedCluster, id: int) -> bool:
    checkpoint = stage.replica(id, "replication-offset-checkpoint")
    line = f"{NUMBERS} 0 {len(stage.load.acknowledged[NUMBERS, 0])}"
    return checkpoint.exists() and line in checkpoint.read_text().rstrip().splitlines()


def leader(stage: DamagedCluster) -> int:
    return int(stage.metadata()[NUMBERS].partitions[0].leader)


def readable(stage: DamagedCluster) -> int:
    return len(stage.load.read(2, [(NUMBERS, 0)]).records[NUMBERS, 0])
