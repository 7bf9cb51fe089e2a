"""The report of a failed `ottla run` shows the facts behind ten mistakes that fail no request.

diagnoses/silent_mistakes.py makes each with librdkafka. The full size repeats all cases on three nodes.
"""

import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import clients, nodes, summary

PROGRAM = Path(__file__).parent.parent / "diagnoses" / "silent_mistakes.py"
HEADING = "ottla: what happened to the records:\n"
PROGRAM_FAILED = 3
LINES_MAX = 22
CASES_AT_ONCE = 4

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
}


def failure_of(python: Path, name: str, node_count: int) -> str | None:
    """Returns what is wrong with the report, or None."""
    # Retention must not delete the records from 1970 during a slow run.
    settings = ["--override=num.partitions=2", "--override=log.retention.ms=-1"]
    # Creating the default 50 partitions of each internal topic would take much of a run's CPU time.
    internal = ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")
    settings += [f"--override={topic}.num.partitions=3" for topic in internal]
    broker = [str(nodes.ottla_binary()), "run", f"--nodes={node_count}", "--topic=orders:2", *settings]
    done = subprocess.run(
        [*broker, "--", python, PROGRAM, name], capture_output=True, text=True, timeout=300, check=False
    )
    text = done.stderr.partition(HEADING)[2]
    patterns = (MISTAKES | OTHERS)[name]
    missing = [pattern for pattern in patterns if not re.search(pattern, text)]
    unexpected = [note for note in re.findall("! .*", text) if not any(re.match(it, note) for it in patterns)]
    if done.returncode != PROGRAM_FAILED or missing or unexpected or len(text.splitlines()) > LINES_MAX:
        return f"exit code {done.returncode}, missing {missing}, unexpected {unexpected}:\n{done.stderr}"
    return None


def main() -> int:
    python = clients.python("librdkafka")[0]
    names = [*MISTAKES, *OTHERS]
    on_three = ["shared_group"] if os.environ.get("OTTLA_TEST_SIZE") == "gate" else names
    cases = [(name, 1) for name in names] + [(name, 3) for name in on_three]
    with ThreadPoolExecutor(CASES_AT_ONCE) as pool:
        failures = dict(zip(cases, pool.map(lambda case: failure_of(python, *case), cases), strict=True))
    report = summary.Report("activity")
    for (name, node_count), failure in failures.items():
        report.check(f"{name}, --nodes {node_count}", failure is None, failure)
    shown = sum(failures[name, 1] is None for name in MISTAKES.keys() - WITHOUT_CAUSE)
    print(f"The report shows the cause of {shown} of {len(MISTAKES)} mistakes.")
    return int(report.close())
