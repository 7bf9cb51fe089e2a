"""The rows of the table. In each, node 1 loses a volume, and is restarted with the volume back.

A row is named FAULT/LAYOUT/rfN, where N is the number of nodes and of replicas. Immediately after the fault, a topic is
created and written, and then an older topic is written until its segments roll. Creating a topic makes a node examine
the directory, so the rows that end in `/rolls` or `/idle` show that it also notices without that.
"""

import copy
import re
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from compat.harness import OTTLA
from compat.runner import Case
from compat.support.partitions import Partition, PartitionState
from compat.waiting import StepFailed

from .faults import FAULTS, Fault, Unmounted, change_tree
from .stage import OFFLINE_DIRECTORIES, OFFLINE_REPLICAS, TIMEOUT, Stage, has_exited, partitions_of, staged

BEFORE, DURING, AFTER = "before", "during", "after"
DIRECTORY_OFFLINE, NODE_STOPPED, NOT_REPORTED = "directory offline", "node stopped", "not reported"
DOCTOR_FOUND_PROBLEMS = 3
# A failed replica must leave the ISR because of its failure. Otherwise producers stall until it counts as lagging.
NEVER_LAGGING = {"replica.lag.time.max.ms": "3600000"}


class Layout(StrEnum):
    """What the volume is to the node."""

    TWO_DIRECTORIES = "two-directories"
    ONLY_DIRECTORY = "only-directory"
    METADATA_DIRECTORY = "metadata-directory"


class Load(StrEnum):
    """What clients do after the fault."""

    CREATES = "creates"
    ROLLS = "rolls"
    IDLE = "idle"


@dataclass(frozen=True)
class Row:
    fault: str
    layout: Layout
    replicas: int
    load: Load = Load.CREATES

    @property
    def name(self) -> str:
        name = f"{self.fault}/{self.layout}/rf{self.replicas}"
        return name if self.load == Load.CREATES else f"{name}/{self.load}"

    @property
    def expected(self) -> str:
        return DIRECTORY_OFFLINE if self.layout == Layout.TWO_DIRECTORIES else NODE_STOPPED


@dataclass(frozen=True)
class Result:
    acknowledged: int
    # Acknowledged records that cannot be read after the restart.
    lost: int
    # Files and directories that were created, changed or removed in the wrong place.
    misplaced: int
    shown_as: str
    # Whether the node restarts, and all its replicas are then in sync and accept records.
    recovers: bool


ROWS = [
    *(Row(fault, layout, replicas) for layout in Layout for replicas in (1, 3) for fault in FAULTS),
    *(Row(fault, Layout.TWO_DIRECTORIES, 1, Load.ROLLS) for fault in FAULTS),
    *(Row(name, Layout.TWO_DIRECTORIES, 1, Load.IDLE) for name, fault in FAULTS.items() if fault.has_wrong_place),
]


def play(case: Case, row: Row) -> Result:
    """Runs a row. Only Ottla's result is judged, but both brokers get the same requests."""
    is_judged = case.target == OTTLA
    stage = case.enter(staged(case, row.replicas, NEVER_LAGGING if is_judged else {}))
    fault = FAULTS[row.fault](stage)
    on_volume = begin(stage, row.layout, fault)
    fault.lose()
    if row.load == Load.CREATES:
        stage.create(DURING)
        offer(stage, DURING, fault.path)
    if row.load != Load.IDLE:
        offer(stage, BEFORE, fault.path)
    shown_as = wait_for_report(stage, row, fault.path)
    if is_judged:
        check_report(case, stage, row, fault.path, shown_as, on_volume)
    if not stage.is_down():
        stage.create(AFTER)
        usable = sorted(stage.topics if row.replicas > 1 else stage.topics - {BEFORE})
        if is_judged:
            rejecting = stage.write(partitions_of(usable))
            why = f"{rejecting}{stage.warnings()}"
            case.check("new partitions, and those with other replicas, accept records", not rejecting, why)
        else:
            for topic in usable:
                offer(stage, topic, fault.path)

    stage.node.stop()
    misplaced = fault.restore()
    acknowledged = copy.deepcopy(stage.acknowledged)
    problem = recover(stage)
    lost, total = stage.count_lost(acknowledged), sum(map(len, acknowledged.values()))
    if is_judged:
        case.check("no acknowledged record is lost", not lost, f"{lost} of {total}")
        if fault.has_wrong_place:
            case.check("nothing is written in the wrong place", not misplaced, f"{len(misplaced)}: {misplaced[:6]}")
        case.check("everything is served after the restart", not problem, f"{problem}{stage.warnings()}")
    elif problem:
        print(f"  {row.name}: {problem}{stage.warnings()}", flush=True)
    return Result(total, lost, len(misplaced), shown_as, not problem)


def begin(stage: Stage, layout: Layout, fault: Fault) -> list[Partition]:
    """Starts the cluster and writes a topic. Returns the partitions on the volume."""
    node = stage.node
    if layout == Layout.TWO_DIRECTORIES:
        node.settings["log.dirs"] = f"{node.data},{fault.path}"
    elif layout == Layout.ONLY_DIRECTORY:
        node.settings["log.dirs"] = str(fault.path)
    else:
        node.settings |= {"metadata.log.dir": str(fault.path), "metadata.log.segment.ms": "1000"}
    stage.start()
    stage.create(BEFORE)
    stage.fill(BEFORE)
    stage.wait_until_in_sync()
    on_volume = partitions_in(fault.path, BEFORE)
    assert on_volume or layout == Layout.METADATA_DIRECTORY, "the volume has no partition"
    fault.prepare()
    return on_volume


def partitions_in(directory: Path, topic: str) -> list[Partition]:
    return [(topic, index) for _, index in partitions_of([topic]) if (directory / f"{topic}-{index}").is_dir()]


def has_gone_offline(stage: Stage, directory: Path) -> bool:
    line = rf"Stopping serving replicas in dir {re.escape(str(directory))} with uuid \S+ because the log directory has"
    return bool(stage.node.lines(line))


def offer(stage: Stage, topic: str, directory: Path) -> None:
    """Writes to a topic, but does not wait for a sole replica that has failed."""

    def is_hopeless(partition: Partition) -> bool:
        state = stage.states().get(partition)
        if not state or len(state.replicas) > 1:
            return False
        # Kafka remains the leader of a new partition whose directory failed while it was being created.
        is_elsewhere = partition in partitions_in(stage.node.data, topic)
        return state.leader < 0 or (not is_elsewhere and has_gone_offline(stage, directory))

    stage.write(partitions_of([topic]), is_hopeless)


def wait_for_report(stage: Stage, row: Row, directory: Path) -> str:
    def shown_as() -> str:
        if has_exited(stage.node):
            return NODE_STOPPED
        return DIRECTORY_OFFLINE if has_gone_offline(stage, directory) else NOT_REPORTED

    def is_final() -> bool:
        if row.layout == Layout.METADATA_DIRECTORY:
            # Its log rolls by time, and only when it is written.
            stage.change_metadata(BEFORE)
        return shown_as() in (row.expected, NODE_STOPPED)

    TIMEOUT.eventually(is_final)
    return shown_as()


def check_report(case: Case, stage: Stage, row: Row, directory: Path, shown_as: str, offline: list[Partition]) -> None:
    case.check(f"it shows as: {row.expected}", shown_as == row.expected, f"{shown_as}{stage.warnings()}")
    if shown_as == NODE_STOPPED:
        assert stage.node.process
        code = stage.node.process.returncode
        # A negative code is a signal, such as the abort after a panic.
        case.check("the exit code reports a failure", code > 0, f"{code}{stage.warnings()}")
        errors = stage.node.lines(rf"\b(ERROR|FATAL)\b.*{re.escape(str(directory))}")
        case.check("an error names the directory", errors, stage.warnings())
    elif shown_as == DIRECTORY_OFFLINE:
        count = stage.node.metric(OFFLINE_DIRECTORIES)
        case.check("OfflineLogDirectoryCount is 1", count == 1, count)
        check_offline_replicas(case, stage, offline)


def check_offline_replicas(case: Case, stage: Stage, offline: list[Partition]) -> None:
    """Checks that node 1's replicas of these partitions are offline in the metadata, the metrics and the doctor."""

    def is_shown(state: PartitionState | None) -> bool:
        if not state or state.offline_replicas != [1]:
            return False
        return state.leader == -1 if state.replicas == [1] else state.leader in (2, 3) and 1 not in state.isr

    def not_shown() -> dict[Partition, object]:
        states = stage.states()
        return {key: states.get(key) for key in offline if not is_shown(states.get(key))}

    def count() -> float:
        return stage.node.metric(OFFLINE_REPLICAS) or 0

    case.check("Metadata shows the offline replicas", TIMEOUT.eventually(lambda: not not_shown()), not_shown())
    case.check("OfflineReplicaCount counts them", TIMEOUT.eventually(lambda: count() >= len(offline)), count())
    doctor = stage.doctor()
    why = f"exit code {doctor.returncode}\n{doctor.stdout}{doctor.stderr}"
    case.check("ottla doctor finds a problem", doctor.returncode == DOCTOR_FOUND_PROBLEMS, why)


def recover(stage: Stage) -> str:
    """Restarts node 1, and returns what prevents it from serving all its partitions, or ""."""
    try:
        stage.restart()
        stage.wait_until_in_sync()
        # Otherwise consumers would read only the replicas of the other nodes.
        stage.elect_preferred_leaders()
        # This also moves each high watermark past the earlier records, so that a consumer does not stop short of them.
        stage.fill(*stage.topics)
    except (RuntimeError, StepFailed) as error:
        return str(error).partition("\n")[0]
    return ""


def check_recovery(case: Case, stage: Stage) -> None:
    problem = recover(stage)
    case.check("everything is served after the restart", not problem, f"{problem}{stage.warnings()}")
    lost = stage.count_lost(stage.acknowledged)
    case.check("no acknowledged record is lost", not lost, lost)


def volume_returns(case: Case) -> None:
    """A directory stays offline until the restart, although its volume is mounted again."""
    stage = case.enter(staged(case, 1))
    fault = Unmounted(stage)
    on_volume = begin(stage, Layout.TWO_DIRECTORIES, fault)
    fault.lose()
    TIMEOUT.until("the directory is offline", lambda: has_gone_offline(stage, fault.path))
    fault.restore()
    stage.create(AFTER)
    stage.fill(AFTER)
    placed = partitions_in(fault.path, AFTER)
    case.check("the directory gets no new partition", not placed, placed)
    check_offline_replicas(case, stage, on_volume)
    stage.node.stop()
    check_recovery(case, stage)


def partition_unwritable(case: Case) -> None:
    """A sole replica fails alone in a healthy directory, when it cannot roll."""
    stage = case.enter(staged(case, 1))
    fault = Unmounted(stage)
    failing = begin(stage, Layout.TWO_DIRECTORIES, fault)[0]
    folder = fault.path / f"{BEFORE}-{failing[1]}"
    change_tree(folder, "chmod", "a-w")
    offer(stage, BEFORE, fault.path)
    check_offline_replicas(case, stage, [failing])
    rejecting = stage.write(set(partitions_of([BEFORE])) - {failing})
    case.check("the other partitions accept records", not rejecting, f"{rejecting}{stage.warnings()}")
    stage.node.stop()
    change_tree(folder, "chmod", "u+w")
    check_recovery(case, stage)


CASES = {"volume-returns": volume_returns, "partition-unwritable": partition_unwritable}
