"""The scenarios of compat-tests/scenarios.toml with kcat, the command line tool: each step is a run of it, or one that stays under way.

It has no administration: topics are made by being used, so that each has one partition and the broker's defaults.

Usage: scenarios.py BOOTSTRAP NAME…; prints `NAME ok` or `NAME fail REASON` for each.
"""

import itertools
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

BOOTSTRAP = sys.argv[1]
SCENARIOS = {}
COUNTER = itertools.count()
SCRATCH = tempfile.TemporaryDirectory()
EVERYTHING = ("-o", "beginning", "-e", "-q")


def scenario(function):
    SCENARIOS[function.__name__.replace("_", "-")] = function
    return function


def name():
    return f"kcat-{os.getpid()}-{time.time_ns()}-{next(COUNTER)}"


def check(good, what):
    if not good:
        raise AssertionError(what)


def same(expected, got):
    check(expected == got, f"expected {expected!r}, got {got!r}")


def until(what, condition, seconds=25):
    deadline = time.monotonic() + seconds
    while not condition():
        check(time.monotonic() < deadline, f"waited in vain: {what}")
        time.sleep(0.005)


def settings(**given):
    """`a_b=c` is `-X a.b=c`."""
    return [word for key, value in given.items() for word in ("-X", f"{key.replace('_', '.')}={value}")]


def command(*args):
    # With an empty file of settings, so that those of whoever runs this do not count.
    return ["kcat", "-F", "/dev/null", "-b", BOOTSTRAP, "-X", "broker.address.family=v4", *map(str, args)]


def run(*args, stdin=b"", seconds=30):
    return subprocess.run(command(*args), input=stdin, capture_output=True, timeout=seconds)


def kcat(*args, stdin=b""):
    """The standard output of a run that has to succeed."""
    done = run(*args, stdin=stdin)
    check(done.returncode == 0, f"kcat {args}: exit code {done.returncode}: {done.stderr.decode()}")
    return done.stdout


def refused(text, *args, stdin=b""):
    """A run fails, and says `text`."""
    done = run(*args, stdin=stdin)
    check(done.returncode != 0 and text in done.stderr.decode(), f"exit code {done.returncode}: {done.stderr.decode()}")


def send(to, values, *args):
    """One record for each value, none of which contains a new line."""
    kcat("-P", "-t", to, *args, stdin=b"".join(value + b"\n" for value in values))


def lines(*args):
    return kcat(*args).decode().splitlines()


def read_all(from_topic, form, *args):
    """Every record of the topic, one line each."""
    return lines("-C", "-t", from_topic, *EVERYTHING, "-f", form + r"\n", *args)


class Running:
    """A kcat that is under way: a producer, a consumer of one topic, or with -G the member of a group. Killed at the end."""

    def __init__(self, *args):
        paths = [Path(SCRATCH.name) / f"{next(COUNTER)}.{kind}" for kind in ("out", "err")]
        self.out_path, self.err_path = paths
        with open(paths[0], "wb") as out, open(paths[1], "wb") as err:
            self.process = subprocess.Popen(command("-u", *args), stdin=subprocess.PIPE, stdout=out, stderr=err)

    def out(self):
        return self.out_path.read_text()

    def err(self):
        return self.err_path.read_text()

    def stop(self, how=signal.SIGTERM):
        if self.process.poll() is None:
            self.process.send_signal(how)
        return self.process.wait(20)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)


class Member(Running):
    def __init__(self, group, topics, *args, **more):
        strategy = more.get("partition_assignment_strategy", "range,roundrobin")
        self.cooperative = "cooperative" in strategy
        super().__init__("-G", group, *args, *settings(heartbeat_interval_ms=300, auto_offset_reset="earliest", **more), *topics)

    def changes(self):
        """Each (assigned or revoked, its partitions) so far, as kcat says them."""
        eager = r"rebalanced \(memberid [^)]*\): (assigned|revoked): ?(.*)$"
        cooperative = r"rebalanced: incremental (assignment|revoke) of \d+ partition\(s\) \([^)]*\): ?(.*)$"
        said = re.findall(cooperative if self.cooperative else eager, self.err(), re.M)
        return [(what, set(partitions.split(", ")) - {""}) for what, partitions in said]

    def assigned(self):
        now = set()
        for what, partitions in self.changes():
            if what in ("assigned", "assignment"):
                now = now | partitions
            else:
                now = now - partitions
        return now


def codec(which):
    def scenario():
        t = name()
        records = [b"abc " * 100 + str(i).encode() for i in range(100)]
        send(t, records, *settings(compression_codec=which, linger_ms=20))
        same([f"{i} {r.decode()}" for i, r in enumerate(records)], read_all(t, "%o %s", "-X", "check.crcs=true"))
    return scenario


for which in ("none", "gzip", "snappy", "lz4", "zstd"):
    SCENARIOS[f"codec-{which}"] = codec(which)


@scenario
def headers():
    t = name()
    send(t, [b"v"], "-H", "a=1", "-H", "b", "-H", "a=2", "-H", "c=", "-H", "a=1")
    got, = lines("-C", "-t", t, *EVERYTHING, "-J")
    same(["a", "1", "b", None, "a", "2", "c", "", "a", "1"], json.loads(got)["headers"])


@scenario
def nulls():
    t = name()
    # With -Z what is empty is null, without it empty.
    records = [b"k:", b":v", b":", b"k:v", b"v"]
    send(t, records, "-K", ":")
    send(t, records, "-K", ":", "-Z")
    same(["1 0", "0 1", "0 0", "1 1", "-1 1"] + ["1 -1", "-1 1", "-1 -1", "1 1", "-1 1"], read_all(t, "%K %S"))


@scenario
def large_record():
    t = name()
    files = []
    for size in [900_000] + [50_000] * 200:
        files.append(Path(SCRATCH.name) / f"{next(COUNTER)}.record")
        files[-1].write_bytes(os.urandom(size))
    kcat("-P", "-t", t, *files)
    check(kcat("-C", "-t", t, *EVERYTHING, "-f", "%s") == b"".join(f.read_bytes() for f in files), "a record changed")


@scenario
def acks():
    t = name()
    send(t, [b"0"] * 10, *settings(acks=0))
    # Without an acknowledgement kcat may end before the broker has read its request.
    until("the first records", lambda: len(read_all(t, "%s")) >= 10)
    for level in ("1", "all"):
        send(t, [level.encode()] * 10, *settings(acks=level))
    same(["0"] * 10 + ["1"] * 10 + ["all"] * 10, read_all(t, "%s"))


@scenario
def idempotent_order():
    t = name()
    send(t, [str(i).encode() for i in range(2000)], *settings(enable_idempotence="true", batch_num_messages=10))
    same([f"{i} {i}" for i in range(2000)], read_all(t, "%o %s"))


@scenario
def seek_offset():
    t = name()
    send(t, [str(i).encode() for i in range(20)])

    def at(offset):
        return lines("-C", "-t", t, "-o", offset, "-e", "-q", "-f", r"%o %s\n")

    everything = [f"{i} {i}" for i in range(20)]
    same(everything[12:], at(12))
    same(everything, at("beginning"))
    same(everything[-3:], at(-3))
    same([], at("end"))
    same([f"{t} [0] offset 0", f"{t} [0] offset 20"], [*lines("-Q", "-t", f"{t}:0:-2"), *lines("-Q", "-t", f"{t}:0:-1")])


@scenario
def seek_timestamp():
    t = name()
    for i in range(3):
        send(t, [str(i).encode()])
        before = time.time_ns() // 1_000_000
        until("another millisecond", lambda: time.time_ns() // 1_000_000 > before + 1)
    times = [int(line) for line in read_all(t, "%T")]

    def asked(timestamp):
        return lines("-Q", "-t", f"{t}:0:{timestamp}")

    def at(offset):
        return [f"{t} [0] offset {offset}"]

    same([at(0), at(1), at(2), at(-1)], [asked(0), asked(times[1]), asked(times[1] + 1), asked(times[2] + 1)])
    same(["1", "2"], lines("-C", "-t", t, "-o", f"s@{times[1]}", "-e", "-q", "-f", r"%s\n"))
    same(["0", "1"], lines("-C", "-t", t, "-o", "s@0", "-o", f"e@{times[2]}", "-q", "-f", r"%s\n"))


@scenario
def offset_out_of_range():
    t = name()
    send(t, [b"x"] * 3)
    refused("Offset out of range", "-C", "-t", t, "-o", 50, "-e", *settings(auto_offset_reset="error"))
    same(["0", "1", "2"], lines("-C", "-t", t, "-o", 50, "-e", "-q", "-f", r"%o\n", *settings(auto_offset_reset="earliest")))


@scenario
def empty_fetch():
    t = name()
    until("it is made", lambda: b"leader 1" in kcat("-L", "-t", t, *settings(allow_auto_create_topics="true")))
    with Running("-C", "-t", t, "-o", "beginning", "-f", r"%s\n", *settings(fetch_wait_max_ms=50, fetch_error_backoff_ms=10)) as consumer:
        until("the end of the empty topic", lambda: "at offset 0" in consumer.err())
        same("", consumer.out())
        send(t, [b"x"])
        until("the record", lambda: consumer.out() == "x\n")
        check(consumer.process.poll() is None, consumer.err())


@scenario
def group_resume():
    t, group = name(), name()
    send(t, [str(i).encode() for i in range(10)])
    # It commits what it has printed when it ends; there is no way to hand metadata to it.
    given = [*settings(auto_offset_reset="earliest"), "-f", r"%o %s\n", t]
    same([f"{i} {i}" for i in range(4)], lines("-G", group, "-q", "-c", 4, *given))
    same([f"{i} {i}" for i in range(4, 10)], lines("-G", group, "-q", "-c", 6, *given))
    same([], lines("-G", group, "-q", "-e", *given))


def four_topics():
    topics = [name() for _ in range(4)]
    for t in topics:
        send(t, [b"x"])
    return topics, {f"{t} [0]" for t in topics}


def shared(first, second, everything):
    """Two and two, and none in both hands."""
    mine, others = first.assigned(), second.assigned()
    return len(mine) == len(others) == 2 and mine | others == everything


def two_members(strategy):
    (topics, everything), group = four_topics(), name()
    with Member(group, topics, partition_assignment_strategy=strategy) as first:
        until("all partitions", lambda: first.assigned() == everything)
        with Member(group, topics, partition_assignment_strategy=strategy) as second:
            until("two and two", lambda: shared(first, second, everything))
            second.stop()
        until("all partitions again", lambda: first.assigned() == everything)


@scenario
def group_eager():
    two_members("roundrobin")


@scenario
def group_cooperative():
    two_members("cooperative-sticky")


@scenario
def group_killed_member():
    (topics, everything), group = four_topics(), name()
    more = {"partition_assignment_strategy": "roundrobin", "session_timeout_ms": 6000}
    with Member(group, topics, **more) as first, Member(group, topics, **more) as second:
        until("two and two", lambda: shared(first, second, everything))
        second.stop(signal.SIGKILL)
        until("all partitions again", lambda: first.assigned() == everything)


@scenario
def static_member():
    (topics, everything), group = four_topics(), name()
    more = {"partition_assignment_strategy": "roundrobin", "session_timeout_ms": 20000}
    with Member(group, topics, **more, group_instance_id="a") as first:
        with Member(group, topics, **more, group_instance_id="b") as second:
            until("two and two", lambda: shared(first, second, everything))
            had, before = second.assigned(), first.changes()
            second.stop()
        with Member(group, topics, **more, group_instance_id="b") as back:
            until("the same partitions", lambda: back.assigned() == had)
            back.stop()
        same(before, first.changes())


@scenario
def static_member_fenced():
    t, group = name(), name()
    send(t, [b"x"])
    with Member(group, [t], group_instance_id="a") as first:
        until("all partitions", lambda: first.assigned() == {f"{t} [0]"})
        with Member(group, [t], group_instance_id="a") as second:
            until("the older is fenced", lambda: first.process.poll() is not None)
            check("Static consumer fenced" in first.err(), first.err())
            until("all partitions", lambda: second.assigned() == {f"{t} [0]"})


@scenario
def pattern_subscription():
    prefix = name()
    send(f"{prefix}-one", [b"1"])
    with Member(name(), [f"^{prefix}-.*"], "-f", r"%t %s\n", topic_metadata_refresh_interval_ms=300) as consumer:
        until("a record of the first topic", lambda: consumer.out() == f"{prefix}-one 1\n")
        send(f"{prefix}-two", [b"2"])
        until("a record of the later topic", lambda: f"{prefix}-two 2\n" in consumer.out())


@scenario
def read_committed():
    t = name()
    send(t, [b"x"] * 5)
    same(["x"] * 5, read_all(t, "%s", *settings(isolation_level="read_committed")))


def listed():
    return [topic["topic"] for topic in json.loads(kcat("-L", "-J"))["topics"]]


@scenario
def auto_create_producer():
    t = name()
    send(t, [b"x"])
    same(["0"], read_all(t, "%o"))
    check(t in listed(), "not listed")


@scenario
def auto_create_consumer():
    t = name()
    # -E: to it a topic that is not there yet is an error.
    with Running("-C", "-t", t, "-E", *settings(allow_auto_create_topics="true")):
        until("it is made", lambda: t in listed())


@scenario
def auto_create_refused():
    t = name()
    refused("Unknown topic or partition", "-C", "-t", t, "-e", *settings(allow_auto_create_topics="false"))
    check(t not in listed(), "it was made")


@scenario
def admin_cluster():
    # The cluster's id is not among what it asks for.
    seen = json.loads(kcat("-L", "-J"))
    same([{"id": 1, "name": BOOTSTRAP}], seen["brokers"])
    same(1, seen["controllerid"])
    t = name()
    send(t, [b"x"])
    topic, = json.loads(kcat("-L", "-J", "-t", t))["topics"]
    same({"topic": t, "partitions": [{"partition": 0, "leader": 1, "replicas": [{"id": 1}], "isrs": [{"id": 1}]}]}, topic)


@scenario
def error_topic_name():
    for bad in ("a b", "a/b", "..", "x" * 250):
        refused("Broker: Invalid topic", "-P", "-t", bad, stdin=b"x\n")


@scenario
def error_message_too_large():
    t = name()
    small, large = Path(SCRATCH.name) / "small", Path(SCRATCH.name) / "large"
    small.write_bytes(b"small")
    large.write_bytes(os.urandom(1_500_000))
    # -E: it goes on after an error.
    done = run("-P", "-t", t, "-E", *settings(message_max_bytes=2_000_000, linger_ms=0, batch_num_messages=1), small, large, small)
    check("Broker: Message size too large" in done.stderr.decode(), done.stderr.decode())
    same(["small", "small"], read_all(t, "%s"))


@scenario
def error_session_timeout():
    t = name()
    send(t, [b"x"])
    refused("Invalid session timeout", "-G", name(), *settings(session_timeout_ms=1000, heartbeat_interval_ms=300), t)


@scenario
def error_inconsistent_protocol():
    t, group = name(), name()
    send(t, [b"x"])
    with Member(group, [t], partition_assignment_strategy="range") as member:
        until("all partitions", lambda: member.assigned() == {f"{t} [0]"})
        refused("Inconsistent group protocol", "-G", group, *settings(partition_assignment_strategy="roundrobin"), t)


class Transaction(Running):
    """A producer's run is one transaction: the end of its input commits it, unless a signal has come."""

    def __init__(self, to: str, transactional_id: str) -> None:
        super().__init__("-P", "-t", to, "-m", 30, *settings(transactional_id=transactional_id))
        self.topic = to

    def write(self, value: str) -> None:
        # It reads whole blocks, and skips empty lines.
        self.process.stdin.write(value.encode().ljust(4096, b"\n"))
        self.process.stdin.flush()
        until(f"{value} is in the log", lambda: any(line.endswith(value) for line in seen(self.topic, "read_uncommitted")))

    def end(self) -> str:
        self.process.communicate(timeout=30)
        return self.err()


def seen(t: str, isolation: str) -> list[str]:
    return read_all(t, "%o %s", *settings(isolation_level=isolation, fetch_wait_max_ms=20))


@scenario
def transaction_isolation() -> None:
    t, shared_id = name(), name()
    send(t, [b"a"], "-m", 30, *settings(transactional_id=shared_id))
    with Transaction(t, shared_id) as aborted:
        aborted.write("b")
        aborted.process.terminate()
        check("Aborting transaction" in aborted.end(), aborted.err())
    with Transaction(t, shared_id) as last:
        last.write("c")
        same(["0 a", "2 b", "4 c"], seen(t, "read_uncommitted"))
        same(["0 a"], seen(t, "read_committed"))
        check("successfully committed" in last.end(), last.err())
    until("the commit is seen", lambda: seen(t, "read_committed") == ["0 a", "4 c"])


@scenario
def transaction_fenced() -> None:
    t, shared_id = name(), name()
    send(t, [b"plain"])
    with Transaction(t, shared_id) as first:
        first.write("a")
        send(t, [b"b"], "-m", 30, *settings(transactional_id=shared_id))
        check("fenced" in first.end(), first.err())
    until("the commit is seen", lambda: seen(t, "read_committed") == ["0 plain", "3 b"])


def main():
    for wanted in sys.argv[2:]:
        try:
            SCENARIOS[wanted]()
            answer = "ok"
        except KeyError as e:
            answer = "fail not implemented" if wanted not in SCENARIOS else f"fail {e!r}"
        except Exception as e:
            here = [f.lineno for f in traceback.extract_tb(e.__traceback__) if f.filename == __file__ and f.name not in
                    ("check", "same", "refused", "until", "run", "kcat", "send", "lines", "read_all")]
            answer = f"fail line {here[-1] if here else 0}: {e!r}".replace("\n", " ")
        print(f"{wanted} {answer}", flush=True)


main()
