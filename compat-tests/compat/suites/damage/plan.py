"""Generates the steps of a round. They depend only on the seed, not on the cluster's behaviour.

One broker, the keeper, is never corrupted, and records are written only while it has been in sync all along. So it has
every acknowledged record, whatever happens to the two others.
"""

from dataclasses import dataclass
from random import Random

from .faults import FAULTS

BROKERS, CONTROLLER = (1, 2, 3), 4
DISK_FAULTS = ("new disk", "restored disk")


@dataclass(frozen=True)
class Step:
    """One step of a round. `action` is the name of a `DamagedCluster` method."""

    action: str
    arguments: tuple[int | str, ...]

    def __str__(self) -> str:
        return f"{self.action} {', '.join(map(str, self.arguments))}".strip()


def step(action: str, *arguments: int | str) -> Step:
    return Step(action, arguments)


def draw_round(draw: Random, partitions: list[str], *, has_controller_apart: bool) -> list[Step]:
    keeper, *others = draw.sample(BROKERS, 3)
    victims = others[: draw.choice([1, 2, 2])]
    disks = {victim: draw.choice(DISK_FAULTS) for victim in victims if draw.random() < 0.3}
    down = victims + [node for node in (keeper, *others) if node not in victims and draw.random() < 0.5]
    is_crash = draw.random() < 0.35
    if disks and not has_controller_apart:
        # A voter that loses its log counts as failed, so the other two voters must stay up to keep a quorum.
        victims = down = [next(iter(disks))]
        is_crash = False
    if is_crash:
        down = [*BROKERS, CONTROLLER] if has_controller_apart and draw.random() < 0.5 else [*BROKERS]

    steps = [step("write")]
    if copied := [victim for victim in victims if disks.get(victim) == "restored disk"]:
        steps += [*(step(draw.choice(["snapshot", "back_up"]), victim) for victim in copied), step("write")]
    lives = {node: [] if is_crash else [step(draw.choice(["stop", "kill"]), node)] for node in down}
    if is_crash:
        steps.append(step("kill", *down))
    elif draw.random() < 0.5:
        first = draw.choice([node for node in down if node != keeper])
        steps += [lives[first].pop(), step("write")]
    for node, life in lives.items():
        if node in victims:
            life += draw_damage(draw, node, disks.get(node), partitions)
        life.append(step("start", node))
        if draw.random() < 0.25:
            # A node must remember detected corruption across a restart.
            life += [step(draw.choice(["stop", "kill"]), node), step("start", node)]
    if not is_crash and draw.random() < 0.5:
        stops = [life.pop(0) for life in lives.values() if life[0].action in ("stop", "kill")]
        steps += draw.sample(stops, len(stops))
    while lives:
        node = draw.choice(list(lives))
        steps.append(lives[node].pop(0))
        if steps[-1].action == "start" and draw.random() < 0.5:
            steps += draw.choice([[step("read")], [step("prefer"), step("read")]])
        if not lives[node]:
            del lives[node]
    return steps


def draw_damage(draw: Random, node: int, disk: str | None, partitions: list[str]) -> list[Step]:
    if disk:
        return [step("replace_disk" if disk == "new disk" else "restore", node)]
    chosen = draw.sample(partitions, draw.randint(1, len(partitions)))
    faults = [*FAULTS, *["bit in any file"] * 5]
    return [step("damage", node, partition, draw.choice(faults)) for partition in chosen]
