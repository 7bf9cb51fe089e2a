"""Removes, truncates, swaps and restores objects. No consumer may get a wrong record or reset its offset."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from compat.harness import OTTLA, Case

from . import segments
from .stage import EARLIEST, READ_COMMITTED, REQUEST_TIMED_OUT, TieredCluster, metadata_topic
from .stores import Directory

NAME = "long"


@dataclass
class Damage:
    what: str
    suffix: str
    # Returns the corrupted content, given this object's bytes and those of the next segment. None deletes the object.
    change: Callable[[bytes, bytes], bytes | None]


DAMAGES = [
    Damage("a segment is missing", ".log", lambda own, other: None),
    Damage("a segment is cut", ".log", lambda own, other: own[:1000]),
    Damage("a segment is another", ".log", lambda own, other: other),
    Damage("a segment has zeros", ".log", lambda own, other: bytes(len(own))),
    Damage("a record has a flipped bit", ".log", lambda own, other: own[:200] + bytes([own[200] ^ 1]) + own[201:]),
    Damage("a manifest is missing", ".rsm-manifest", lambda own, other: None),
    Damage("a manifest is cut", ".rsm-manifest", lambda own, other: own[:100]),
    Damage("indexes are missing", ".indexes", lambda own, other: None),
    Damage("indexes are cut", ".indexes", lambda own, other: own[:5]),
    Damage("indexes have zeros", ".indexes", lambda own, other: bytes(len(own))),
]


def run(case: Case) -> None:
    settings = {**metadata_topic(1), "remote.fetch.max.wait.ms": "200"}
    with Directory() as store, TieredCluster(case, store, [OTTLA], settings) as stage:
        stage.create(NAME, stage.nodes)
        stage.write(NAME, 5)
        stage.tiered(NAME)
        for damage in DAMAGES:
            names = sorted((name for name in store.objects() if name.endswith(damage.suffix)), key=segments.start_of)
            paths = [store.root / name for name in names]
            # Corrupt an object that the first Fetch needs: the first segment, or the indexes that list its aborted
            # transaction.
            at = next(at for at, path in enumerate(paths) if damage.suffix != ".indexes" or has_aborts(path))
            check_corruption(stage, damage, paths[at], paths[at + 1])
        leave_half_an_upload(stage, store)


def has_aborts(path: Path) -> bool:
    return bool(json.loads(path.with_suffix(".rsm-manifest").read_text())["segmentIndexes"]["transaction"])


def check_corruption(stage: TieredCluster, damage: Damage, path: Path, next_path: Path) -> None:
    (node,), check = stage.nodes, stage.case.check
    # Restart the node, so that it cannot serve the object from its cache.
    node.stop()
    own, warnings = path.read_bytes(), len(node.store_warnings())
    if (changed := damage.change(own, next_path.read_bytes())) is None:
        path.unlink()
    else:
        path.write_bytes(changed)
    stage.start(node)
    later = segments.start_of(next_path.name)
    stage.expect(f"{damage.what}: the next one is served", lambda: stage.fetch(NAME, later)[1])
    with stage.reading(f"{damage.what}, and is put back", NAME):
        answer = stage.fetch(NAME, 0, READ_COMMITTED)
        check(f"{damage.what}: a Fetch is answered empty, without an error", answer == (0, []), str(answer)[:300])
        found = stage.listed(node, NAME, timestamp=1, timeout_ms=200)
        is_honest = found["errorCode"] == REQUEST_TIMED_OUT or (found["errorCode"], found["offset"]) == (0, 0)
        check(f"{damage.what}: a search by time is right, or times out", is_honest, found)
        check(f"{damage.what}: the topic keeps its start", stage.offset(NAME, EARLIEST) == 0)
        stage.expect(f"{damage.what}: the log says so", lambda: len(node.store_warnings()) > warnings)
        stage.expect(f"{damage.what}: a metric says so", lambda: node.topic_metric("remotefetcherrors_total", NAME))
        mended = path.with_name("mended")
        mended.write_bytes(own)
        mended.rename(path)


def leave_half_an_upload(stage: TieredCluster, store: Directory) -> None:
    """Simulates a node that was killed between uploading a segment's first and second object."""
    (node,) = stage.nodes

    def unfinished() -> list[segments.Event]:
        events = stage.events()
        return [*segments.in_state(events, segments.STARTED), *segments.in_state(events, segments.DELETING)]

    with store.killed():
        stage.write(NAME, 2)
        attempt, *_ = stage.wait("no copy is begun", unfinished)
        node.kill()
    (store.root / attempt.name(".log")).write_bytes(b"half")
    stage.start(node)
    stage.tiered(NAME)
    stage.store_is_as_recorded("after a failed copy")
    stage.read("after a failed copy", NAME)
