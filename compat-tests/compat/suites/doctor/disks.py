"""Findings about log directories and logs that are offline."""

import contextlib
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

from compat.harness import OTTLA, same
from compat.runner import Case

from .stage import DEADLINE, User, single


@contextlib.contextmanager
def spoiled(spoil: Callable[[Path], None]) -> Iterator[User]:
    """Runs a node with the four partitions of `orders` in two log directories, after `spoil` has changed the second."""
    with single(OTTLA, {"log.dirs": "$DATA,$DATA-spare"}) as cluster:
        user, node = User(cluster.bootstrap), cluster.node(1)
        user.tool("kafka-topics --create --topic orders --partitions 4")
        DEADLINE.until("all logs", lambda: user.run("kafka-get-offsets --topic orders").stdout.count("\n") == 4)
        user.expect(0, [])
        node.stop()
        spoil(Path(f"{node.data}-spare"))
        cluster.start(node)
        yield user


def an_offline_log_directory_is_reported_once_with_its_partitions(_: Case) -> None:
    def replace_with_file(directory: Path) -> None:
        shutil.rmtree(directory)
        directory.write_text("a file")

    with spoiled(replace_with_file) as user:
        result = user.expect(3, ["offline-partition", "offline-disk"])
        same(([len(it["subject"]["partitions"]) for it in result.report["findings"]], result.gaps()), ([2, 2], ""))
        assert "data-spare of broker 1 is offline" in result.finding("offline-disk")["evidence"], result


def a_log_that_cannot_be_opened_is_a_problem_and_not_a_gap(_: Case) -> None:
    def spoil_one_log(directory: Path) -> None:
        file = min(directory.glob("orders-*")) / "partition.metadata"
        file.unlink()
        file.mkdir()

    with spoiled(spoil_one_log) as user:
        result = user.doctor()
        subject = result.finding("offline-replica")["subject"]
        same((result.code, subject["brokers"], len(subject["partitions"]), result.gaps()), (3, [1], 1, ""))
        assert "offline-disk" not in result.outcome()[1], result
