"""Decides from measurements whether Kafka is warm, and which figures do not compare like with like.

These are pure functions. The marks apply to both brokers alike, and none depends on which broker is ahead.
"""

import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

RATE, P50, P99, CPU = "rate", "latency p50", "latency p99", "CPU"
# On loopback, the kernel charges the sending of a packet to whichever side triggers it. This figure includes both.
MACHINE_CPU = "CPU of the machine"
# A broker that needs at most this multiple of the floor's CPU time is at the floor.
FLOOR_RATIO_MAX = 1.25
LEVEL_ROUNDS, LEVEL_GAIN_MAX, COMPILER_CORES_MAX = 4, 0.05, 0.1
PACE_MIN, QUEUE_MS_MAX, MACHINE_BUSY_MAX = 0.95, 20, 0.8
# If neither a client nor its broker waits for a timer or a disk, one of them is always running, which takes one core.
WORKING_CORES_MIN = 2 / 3
DISK_BUSY_MIN = 0.9
# Two equal brokers differ by this many standard deviations in one comparison of ten. Three rounds can just exceed it.
NOISE_DEVIATIONS, NOISE_ROUNDS_MIN = 1.645, 3
ABOUT_THE_SAME = "about the same"


@dataclass(frozen=True)
class Usage:
    """Seconds of work per second of a round."""

    broker_cores: float = 0
    compiler_cores: float = 0
    client_cores: float = 0
    # The average of all cores, including other processes.
    machine_busy: float = 0


@dataclass(frozen=True)
class Round:
    figures: dict[str, float]
    # The rate that a paced producer reached, as a fraction of its target rate.
    pace: float | None = None
    # The protocol and cipher of TLS.
    cipher: str = ""
    linger_ms: float = 0
    # The fraction of the time with a request at the disk, in a case that the disk is meant to limit.
    disk_busy: float | None = None
    usage: Usage = Usage()


class Mark(Enum):
    NOT_LEVEL = "still warming up"
    BEHIND = "fell behind"
    MACHINE = "no spare CPU"
    CLIENT = "limited by the client"
    WAITING = "limited by waiting"
    NOT_DISK = "not limited by the disk"


def median(rounds: Sequence[Round], figure: str) -> float:
    return statistics.median(each.figures[figure] for each in rounds)


def median_usage(rounds: Sequence[Round]) -> Usage:
    return Usage(*(statistics.median(vars(each.usage)[name] for each in rounds) for name in vars(Usage())))


def is_within_noise(ours: Sequence[float], theirs: Sequence[float]) -> bool:
    """Whether the rounds are too mixed to show a difference. Too few rounds do not show the noise, and give False.

    This is the Mann-Whitney U test. Unlike a comparison of ranges, it lets no single outlier hide a clear difference.
    """
    if min(len(ours), len(theirs)) < NOISE_ROUNDS_MIN:
        return False
    lead = sum((our > their) - (our < their) for our in ours for their in theirs)
    deviation = math.sqrt(len(ours) * len(theirs) * (len(ours) + len(theirs) + 1) / 3)
    return abs(lead) < NOISE_DEVIATIONS * deviation


def is_level(rounds: Sequence[Round]) -> bool:
    """Whether the last rounds are no better than those before them.

    Noise can hide a gain, so the JIT compiler must also be nearly idle. Neither p99 nor the whole machine shows
    its trend.
    """
    if len(rounds) < 2 * LEVEL_ROUNDS:
        return False
    earlier, last = rounds[-2 * LEVEL_ROUNDS : -LEVEL_ROUNDS], rounds[-LEVEL_ROUNDS:]

    def gain(figure: str) -> float:
        change = median(last, figure) / median(earlier, figure) - 1
        return change if figure == RATE else -change

    has_improved = any(gain(figure) > LEVEL_GAIN_MAX for figure in last[0].figures.keys() - {P99, MACHINE_CPU})
    return not has_improved and median_usage(last).compiler_cores <= COMPILER_CORES_MAX


def marks(figure: str, rounds: Sequence[Round], warming: Sequence[Round]) -> list[Mark]:
    """Returns the reasons not to compare one broker's figure. `warming` is empty if it needed no warm-up rounds."""
    usage = median_usage(rounds)
    if disk := [each.disk_busy for each in rounds if each.disk_busy is not None]:
        if statistics.median(disk) < DISK_BUSY_MIN:
            return [Mark.NOT_DISK]
        # Background syncs can keep a request in flight even while the cores set the rate.
        return [Mark.MACHINE] if usage.machine_busy > MACHINE_BUSY_MAX else []
    found = [Mark.NOT_LEVEL] if warming and not is_level(warming) else []
    # A queue makes batches larger, so it changes the CPU time as well as the latency.
    if paces := [each.pace for each in rounds if each.pace is not None]:
        queue_ms = statistics.median(each.figures.get(P50, 0) - each.linger_ms for each in rounds)
        if statistics.median(paces) < PACE_MIN or queue_ms > QUEUE_MS_MAX:
            found.append(Mark.BEHIND)
        elif usage.machine_busy > MACHINE_BUSY_MAX:
            found.append(Mark.MACHINE)
    if RATE in rounds[0].figures and figure in (RATE, CPU, MACHINE_CPU):
        # A broker that waits spreads its idle CPU time over few operations.
        if usage.broker_cores + usage.client_cores < WORKING_CORES_MIN:
            found.append(Mark.WAITING)
        # Both brokers still move the same data, so their CPU time remains comparable.
        elif figure == RATE and usage.client_cores > usage.broker_cores:
            found.append(Mark.CLIENT)
    return found
