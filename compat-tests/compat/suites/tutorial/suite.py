"""Makes a case of each page, named after its path, and one of the pages that a newcomer follows in a row."""

import re
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from compat import cache, nodes
from compat.runner import Case, Run, Test
from compat.support import private_hosts

from .sessions import Reader, steps

# The example hosts get their own loopback addresses, so that a listener bound to localhost does not serve them.
HOSTS = "127.0.0.1 localhost\n127.0.1.1 broker.example\n127.0.1.2 host.docker.internal\n"
# README assumes that the reader has such a script. This one records how many brokers it was given.
RUN_TESTS = """#!/bin/sh
ottla kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" | grep -c '(id: ' >> brokers
"""
# On docs/test/match-production.md, the script also records what a client sees of the last cluster's rules.
RECORD_RULES = """exec > rules 2>&1
servers=--bootstrap-server=$KAFKA_BOOTSTRAP_SERVERS
echo paid | ottla kafka-console-producer "$servers" --topic undeclared --max-block-ms 1000 > /dev/null 2>&1
ottla kafka-topics "$servers" --describe --exclude-internal | grep ReplicationFactor
ottla kafka-topics "$servers" --create --topic single --replication-factor 1
"""
# Steps that a page describes only in prose: one session to run before the page's sessions, and one after.
BEFORE = {"README.md": "```console server\n$ ottla\n…\n… Kafka Server started …\n^C\n```\n"}
AFTER = {
    "README.md": "```console\n$ cat brokers\n1\n3\n```\n",
    "docs/start/tutorial.md": '```console\n$ ls "$TMPDIR"\n```\n',
    "docs/start/common-tasks.md": "",
    "docs/test/controls.md": "",
    "docs/run/schema-registry.md": "",
    "docs/test/seed.md": "",
    "docs/test/match-production.md": """```console
$ cat brokers rules
1
3
Topic: orders … PartitionCount: 6 ReplicationFactor: 3 Configs: …min.insync.replicas=2…
Created topic single.
```
""",
    "docs/start/connecting.md": """```console
$ ottla kafka-cluster list-endpoints --bootstrap-server host.docker.internal:19092
…
1 host.docker.internal 19092 …
$ ottla kafka-cluster list-endpoints --bootstrap-server localhost:9092
…
1 localhost 9092 …
$ env -u KAFKA_BOOTSTRAP_SERVERS ottla doctor --timeout 60 2>&1 | cat
Connecting to localhost:9092 (default). …
Cluster …: 1 broker, …
…
```
""",
}
# Each links to the next. They share one directory and one namespace, so each meets what the earlier ones have left.
NEWCOMER = ("README.md", "docs/start/tutorial.md", "docs/start/connecting.md")


def tests(_: Run) -> list[Test]:
    pages = [Test(page, partial(private_hosts.call, HOSTS, follow)) for page in AFTER]
    return [
        Test("every block of the tutorial is a session", check_blocks),
        Test("a newcomer's pages link to each other", check_newcomers_links),
        Test(
            "a newcomer follows README, the tutorial and the next page",
            partial(private_hosts.call, HOSTS, follow_in_a_row),
        ),
        *pages,
    ]


def check_blocks(_: Case) -> None:
    others = re.findall(
        r"(?m)^```(?!console( server)?$)\w.*", (cache.ROOT / "docs" / "start" / "tutorial.md").read_text()
    )
    assert not others, "one would not be run"


def check_newcomers_links(_: Case) -> None:
    readme, tutorial, following = (cache.ROOT / page for page in NEWCOMER)
    assert f"]({NEWCOMER[1]})" in readme.read_text(), "README does not link to the tutorial"
    links = re.findall(r"\]\(([^)#]+)", tutorial.read_text().rpartition("\n\n")[2])
    assert links[:1] == [following.name], f"the tutorial now continues with {links[:1]}; update NEWCOMER"


def follow(page: str, home: Path) -> None:
    follow_pages([page], home)


def follow_in_a_row(_: str, home: Path) -> None:
    follow_pages(NEWCOMER, home)


def follow_pages(pages: Sequence[str], home: Path) -> None:
    (home / "tmp").mkdir()
    (home / "ottla").symlink_to(nodes.ottla_binary())
    (home / "run-tests.sh").write_text(RUN_TESTS + (RECORD_RULES if "docs/test/match-production.md" in pages else ""))
    (home / "run-tests.sh").chmod(0o755)
    reader = Reader(home)
    for page in pages:
        own = steps((cache.ROOT / page).read_text())
        assert own, f"{page} has no session"
        for step in steps(BEFORE.get(page, "")) + own + steps(AFTER[page]):
            reader.follow(step)
        print(f"{page}: {len(own)} steps")
    while reader.servers:
        reader.interrupt()
