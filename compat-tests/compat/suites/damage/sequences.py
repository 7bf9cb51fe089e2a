"""Fixed event sequences that once lost records."""

from .load import LEDGER, NUMBERS
from .plan import Step, step

NUMBERED = [f"{NUMBERS}-{index}" for index in range(3)]


def damage(node: int, *kinds: str) -> list[Step]:
    """Returns steps that apply one fault to each `numbers` partition. Each broker is the preferred leader of one."""
    return [step("damage", node, partition, kind) for partition, kind in zip(NUMBERED, kinds, strict=True)]


def starts(*ids: int) -> list[Step]:
    return [step("start", id) for id in ids]


# These run in sequence on three brokers and a controller.
ROUNDS = {
    "two new disks do not outvote the last copy": [
        step("kill", 1, 2, 3),
        step("replace_disk", 2),
        step("replace_disk", 3),
        *starts(1, 2, 3),
    ],
    "a short log that returns last after a crash does not win": [
        step("kill", 1, 2, 3),
        *damage(3, "bit in the last segment", "short segment", "lost last segment"),
        *starts(1, 2, 3),
    ],
    "a wrong offset or leader epoch that was not synced does not make a log the best": [
        step("kill", 1, 2, 3),
        *damage(3, "first offset too high", "last offset too high", "first epoch too high"),
        *starts(3, 2, 1),
    ],
    "a last batch with a leader epoch that never was is copied again": [
        step("kill", 3),
        step("damage", 3, NUMBERED[0], "last epoch too high"),
        *starts(3),
    ],
    "a short log that stopped last and cleanly does not win": [
        *(step("stop", id) for id in (1, 2, 3)),
        *damage(3, "lost last segment", "lost directory", "lost last segment"),
        *starts(3, 2, 1),
    ],
    "a missing old segment is neither skipped nor passed on": [
        step("stop", 1),
        *damage(1, "lost middle segment", "lost first segment", "emptied segment"),
        *starts(1),
        step("prefer"),
        step("read"),
    ],
    "a leader that hands over before it has written is repaired while the topic is quiet": [
        step("stop", 1),
        step("damage", 1, NUMBERED[0], "bit in a payload"),
        *starts(1),
        step("rejoin"),
        step("prefer"),
        step("read"),
    ],
    "a leader's wrong bits reach neither a consumer nor a new replica": [
        step("stop", 2),
        *damage(2, "bit in a leader epoch", "bit in a payload", "bit in a length"),
        step("damage", 2, f"{LEDGER}-0", "lost .txnindex"),
        *starts(2),
        step("rejoin"),
        step("prefer"),
        step("stop", 3),
        step("replace_disk", 3),
        *starts(3),
        step("read"),
    ],
    "bits that flip under a running leader do not reach a new replica": [
        step("stop", 2),
        *starts(2),
        step("await_check", 2),
        step("rejoin"),
        step("prefer"),
        step("stop", 3),
        step("replace_disk", 3),
        step("damage", 2, NUMBERED[1], "bit in a base offset"),
        step("damage", 2, f"{LEDGER}-0", "bit in a payload"),
        *starts(3),
    ],
}
