"""Makes a case of each program, with the patterns that its report must match."""

import re
import subprocess
from functools import partial

from compat import cache, clients, nodes
from compat.harness import IS_GATE
from compat.runner import Case, Run, Test

PROGRAM = cache.COMPAT / "diagnoses" / "silent_mistakes.py"
HEADING = "ottla: what happened to the records:\n"
PROGRAM_FAILED = 3
LINES_MAX = 22

# The patterns that each report must match. Those that begin with "! " must also cover all of its notes.
MISTAKES = {
    "reused_group": ['! A consumer of group "billing" resumed at its committed offset, after 6 records'],
    "no_group_at_end": ['! Client "rdkafka" started at the end, after 6 records', "! Nobody read 6 records"],
    "topic_prefix": [
        '"dev.orders" .*: 6 records written, 6 unread',
        "! Nobody read this topic",
        '"orders" .*: 0 records written',
        "! A consumer waited, but nobody wrote",
    ],
    "never_flushed": ["! A consumer waited, but nobody wrote"],
    "shared_group": ['! Group "billing" divided the records among 2 consumers', "read 3 records.*\n.*read 3 records"],
    "commits_own_offset": ['! Group "billing" committed the offset of the last record', "offset 2 of 3"],
    "never_commits": ['! Group "billing" read 6 records, but never committed'],
    "only_partition_0": ["! Nobody read 3 records in partition 1", "read 3 records from offset 0 in partition 0\n"],
    "reads_aborted": ["! .* read 6 records of aborted transactions", "6 records written, 6 aborted"],
    "timestamps_in_seconds": [r"! The timestamp \d{10} is in 1970"],
}
# The report shows only that nobody wrote, because the producer has the consumer's client id.
WITHOUT_CAUSE = {"never_flushed"}
OTHERS = {
    "never_flushed_with_own_id": ['Client "shop" connected, but wrote', "! A consumer waited, but nobody wrote"],
    "correct_with_cleanup": [r"\(deleted\): 6 records written\n", '"billing" read 6 records', "offset [34] of 4"],
    "members_with_own_offsets": ['of group "classic" read 6 records', 'of group "consumer" read 6 records'],
    "share_group": ["6 records written\n", '"billing" read 6 records', 'share group "billing" accepted 6 records'],
    "hundred_topics": ['^  topic "orders"', "! Nobody read (3 records|this topic)", r"and 9\d more topics"],
    "no_client": [r"^  No client connected\.\n$"],
    "gives_up_before_assignment": [
        '^  A member of group "billing" was still waiting.*\n.*group.initial.rebalance.delay.ms is 200000',
        "! Nobody read this topic",
    ],
    "swallows_rejected_schema": [r"^  Clients used only the schema registry\.\n$"],
}
FLAGS = {
    "gives_up_before_assignment": ["--override=group.initial.rebalance.delay.ms=200000"],
    "swallows_rejected_schema": ["--schema-registry=0"],
}
# A pattern for each failed request on one node. In a cluster, a retry can succeed on another node.
FAILED_REQUESTS = {
    "gives_up_before_assignment": [],
    "swallows_rejected_schema": ['status 409: subject "orders-value"; cause: .*incompatible'],
}


def tests(run: Run) -> list[Test]:
    shown: set[str] = set()

    def steps(name: str, node_count: int, _: Case) -> None:
        check_report(name, node_count)
        if node_count == 1 and name in MISTAKES.keys() - WITHOUT_CAUSE:
            shown.add(name)

    if not run.options.only:
        run.at_end(lambda: print(f"The report shows the cause of {len(shown)} of {len(MISTAKES)} mistakes."))
    return [
        Test(
            f"{name}, --nodes {count}",
            partial(steps, name, count),
            is_default=count == 1 or not IS_GATE or name == "shared_group",
        )
        for count in (1, 3)
        for name in MISTAKES | OTHERS
    ]


def check_report(name: str, node_count: int) -> None:
    python = clients.python("librdkafka")[0]
    # Retention must not delete the records from 1970 during a slow run.
    settings = ["--override=num.partitions=2", "--override=log.retention.ms=-1"]
    # Creating the default 50 partitions of each internal topic would take much of a run's CPU time.
    internal = ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
    settings += [f"--override={topic}.num.partitions=3" for topic in internal]
    settings += FLAGS.get(name, [])
    broker = [str(nodes.ottla_binary()), "run", f"--nodes={node_count}", "--topic=orders:2", *settings]
    done = subprocess.run(
        [*broker, "--", python, PROGRAM, name], capture_output=True, text=True, timeout=300, check=False
    )
    text = done.stderr.partition(HEADING)[2]
    patterns = (MISTAKES | OTHERS)[name]
    missing = [pattern for pattern in patterns if not re.search(pattern, text)]
    unexpected = [note for note in re.findall("! .*", text) if not any(re.match(it, note) for it in patterns)]
    if done.returncode != PROGRAM_FAILED or missing or unexpected or len(text.splitlines()) > LINES_MAX:
        raise AssertionError(f"exit code {done.returncode}, missing {missing}, unexpected {unexpected}:\n{done.stderr}")
    if node_count == 1 and name in FAILED_REQUESTS:
        failed = re.findall("(?m)^.*(?: failed with |The schema registry rejected ).*", done.stderr)
        expected = FAILED_REQUESTS[name]
        assert len(failed) == len(expected), done.stderr
        assert all(map(re.search, expected, failed, strict=False)), done.stderr
