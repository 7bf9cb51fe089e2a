"""One data directory, by turns Apache Kafka's and the broker's: what either wrote, the other finds and changes.

Kafka fills a directory (compat-tests/inplace/InPlace.java: codecs, transactions, compaction, groups, configurations, quotas) and stops, or is
killed. The broker opens it, must show all of it, changes it, and stops or is killed; Kafka opens it again, must show that, and so on, two
times round, or three at full size. Everything that can be read is compared; what Kafka logs as a warning or an error while it opens what the broker left is a failure, and so
is what kafka-dump-log says of any file after a clean stop.

At full size the release before the reference does the same once round. Then the broker moves that directory up, and the reference opens it.
"""

import json
import os
import queue
import re
import subprocess
import threading
import time

from . import cache, cases, jdk, nodes, oracles, replies, summary, tools

FULL = os.environ.get("OTTLA_INPLACE") == "full"
# In two rounds each of the two is stopped once and killed once.
ROUNDS = 3 if FULL else 2
# (quorum, how the nodes end by turns). The gate runs the first.
VARIANTS = [("dynamic", ("stopped", "killed")), ("static", ("stopped", "killed")), ("dynamic", ("killed",)), ("static", ("stopped",))]
# (how the nodes end, Kafka's version unless it is the reference). The gate runs the first.
TRANSACTIONS = [(how, former) for how in ("stopped", "killed") for former in (None, cache.FORMER_KAFKA)]
# What Kafka says at every start, whoever had the directory before.
USUAL = [
    r"QuorumController id=1\] Performing controller activation\.",
    # Its own registration came before its controller was active, as happens on a busy machine; it is sent again.
    r"apiKey=CONTROLLER_REGISTRATION[^\n]*\n[^\n]*NotControllerException",
    # A busy machine, too.
    r"EventPerformanceMonitor - \[QuorumController id=1\] Exceptionally slow controller event",
]
# With the line after it, where an exception is named.
COMPLAINT = re.compile(r"^\[[^\]]*\] (?:WARN|ERROR|FATAL) .*(?:\n(?!\[).*)?", re.MULTILINE)


class Client:
    """InPlace.java in a JVM of its own."""

    def __enter__(self):
        classes = cache.java_classes("in-place", [cache.COMPAT / "inplace" / "InPlace.java"])
        self.process = subprocess.Popen(
            [*jdk.with_kafka(classes), "InPlace"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, encoding="utf-8")
        self.lines = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put(json.dumps({"error": "the client ended"}))

    def ask(self, *words, seconds=300):
        self.process.stdin.write(" ".join(map(str, words)) + "\n")
        self.process.stdin.flush()
        begin = time.monotonic()
        answer = json.loads(self.lines.get(timeout=seconds))
        if os.environ.get("OTTLA_TIMES"):
            print(f"  {words[0]}: {time.monotonic() - begin:.1f} s", flush=True)
        if "error" in answer:
            raise RuntimeError(f"{' '.join(map(str, words))}: {answer['error']}")
        return answer


def log_since(node, position):
    with open(node.log, "rb") as log:
        log.seek(position)
        return log.read().decode(errors="replace")


def complaints(text):
    return [line for line in COMPLAINT.findall(text) if not any(re.search(usual, line) for usual in USUAL)]


def compare(report, case, before, look, how):
    """`look()` is asked again for a while as long as it lacks groups: they load in the background."""
    deadline = time.monotonic() + 60
    while len((after := look()).get("committed offsets", [])) < len(before["committed offsets"]) and time.monotonic() < deadline:
        pass
    for what, lines in before.items():
        found = after.get(what)
        if how == "killed":
            # Where a log begins is checkpointed once a minute: who is killed before may show again what was deleted from its front.
            lines, found = ([line for line in side or [] if not line.startswith("cut-0 ")] for side in (lines, found))
        missing, added = sorted(set(lines) - set(found or [])), sorted(set(found or []) - set(lines))
        report.check(f"{case}: {what}", not missing and not added, f"{len(missing)} lost {missing[:4]}, {len(added)} new {added[:4]}")


def check_files(jvm, data, report, case):
    """kafka-dump-log over every file of a directory that was left in order."""
    problems, count = [], 0
    for folder in sorted(path for path in data.iterdir() if path.is_dir() and not path.name.endswith(("-delete", "-stray"))):
        for log in folder.glob("*.log"):
            if not log.stat().st_size:
                continue
            decoder = {"__cluster_metadata-0": ["--cluster-metadata-decoder", "--skip-record-metadata"]}.get(folder.name, ["--deep-iteration"])
            runs = [(log, decoder)] + [(log.with_suffix(suffix), [option]) for suffix in (".index", ".timeindex")
                                       for option in ("--index-sanity-check", "--verify-index-only") if log.with_suffix(suffix).exists()]
            runs += [(path, []) for path in [*folder.glob("*.snapshot"), *folder.glob("*.txnindex")] if path.stat().st_size]
            for path, options in runs:
                outcome = jvm.run("kafka-dump-log", ["--files", str(path), *options])
                count += 1
                holes = folder.name.startswith("compacted-")  # which it takes for a complaint
                problems += [f"{path.relative_to(data)}: {line}" for line in oracles.complaints(outcome)
                             if not (holes and re.search("Non-consecutive offsets|is followed by", line))]
    report.check(f"{case}: kafka-dump-log of {count} files", count > 50 and not problems, problems[:5])


def end(node, how, report, case):
    if how == "killed":
        node.kill()
        return
    code, _ = node.stop()
    report.check(f"{case}: SIGTERM ends it well", code == (143 if node.name == "kafka" else 0), f"code {code}\n{node.tail()}")


def refuses(report, case, other, holder):
    """A second node on a directory that is held ends by itself, names the lock, and harms nobody."""
    broker, controller = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
    keep = other.bootstrap, other.controller, other.log, other.properties
    other.log = other.directory / f"refused-{other.name}.log"
    other.properties = other.write_properties(broker, controller)
    try:
        other.launch()
        deadline = time.monotonic() + 90
        while other.process.poll() is None and time.monotonic() < deadline:
            time.sleep(0.02)
        code = other.process.poll()
        said = other.log.read_text(errors="replace")
        report.check(f"{case}: {other.name} does not open what {holder.name} holds", code not in (0, None) and "lock" in said, f"code {code}: {said[-500:]}")
        report.check(f"{case}: {holder.name} lives on", holder.process.poll() is None, holder.tail())
    finally:
        other.kill()
        other.bootstrap, other.controller, other.log, _ = keep
        other.properties = other.write_properties(other.bootstrap, other.controller)


def keeps_kafka_out(report: summary.Report, target: str) -> None:
    """In a directory of its own: Kafka's controller has written to the metadata log by the time its broker finds the lock."""
    with nodes.Kafka().directory_only() as kafka:
        kafka.prepare()
        with in_place_of(kafka, target) as holder:
            refuses(report, "a directory in use", kafka, holder)


def moved_up(jvm: tools.ToolJvm, client: Client, report: summary.Report, case: str, kafka: nodes.Kafka, other: nodes.Node) -> None:
    """From the former release, which runs, by way of the broker to the reference."""
    before = client.ask("look", kafka.bootstrap)
    kafka.stop()
    other.start()
    ran = tools.move_up(jvm, other.bootstrap)
    report.check(f"{case}: kafka-features", ran.exit == 0, ran)
    other.stop()
    kafka.version = None
    kafka.start()
    level = tools.metadata_version(jvm, kafka.bootstrap)
    report.check(f"{case}: the reference finds its level", level == tools.LATEST_LEVEL, level)
    compare(report, case, before, lambda: client.ask("look", kafka.bootstrap), "stopped")


def in_place_of(kafka: nodes.Kafka, target: str) -> nodes.Node:
    other = nodes.node(target, settings=kafka.settings, directory=kafka.directory, static_quorum=kafka.static_quorum)
    other.bootstrap, other.controller, other.log = kafka.bootstrap, kafka.controller, kafka.directory / "broker.log"
    other.prepare()
    return other


def hand_over(report: summary.Report, target: str, file: str, how: str, former: str | None) -> None:
    """Each leaves transactions or groups to the other, at the restarts in a file of cases. The replies must be those of a Kafka that only restarted."""
    case = f"{former or 'the reference'}, {file}, {how}"
    corpus = cases.parse(replies.DATA / f"{file}.cases")
    with nodes.Kafka(settings=corpus.settings, version=former) as kafka, replies.WireJvm() as jvm:
        other = in_place_of(kafka, target)

        def change_hands(holder: nodes.Node) -> nodes.Node:
            end(holder, how, report, f"{case}: {holder.name}")
            heir = other if holder is kafka else kafka
            if isinstance(heir, nodes.Kafka) and corpus.settings.get("controlled.shutdown.enable") == "false":
                fence_former_life(heir)
            heir.start()
            return heir

        try:
            run = replies.Runner(jvm, kafka, corpus, change_hands).run()
        finally:
            other.kill()
        replies.compare(run, replies.Rules.load(), None, report, case)


def fence_former_life(kafka: nodes.Kafka) -> None:
    """By Kafka's controller alone. Its broker would coordinate by the metadata of the life that ended without a controlled shutdown. When
    that life is fenced, it takes partitions without a leader for deleted ones, and may complete a transaction without its markers."""
    overrides = ["process.roles=controller", f"listeners=CONTROLLER://{kafka.controller}",
                 "broker.session.timeout.ms=200", "broker.heartbeat.interval.ms=100"]
    position, deadline = kafka.log.stat().st_size, time.monotonic() + 120
    kafka.spawn(kafka.java("kafka.Kafka", kafka.properties, *(word for override in overrides for word in ("--override", override))))
    # The decision is in the next batch or the one after it. An idle controller goes on writing.
    sizes: set[int] = set()
    while len(sizes) < 3:
        assert kafka.process.poll() is None and time.monotonic() < deadline, f"the former life is not fenced:\n{kafka.tail()}"
        if f"Fencing broker {kafka.id} " in log_since(kafka, position):
            sizes.add(sum(segment.stat().st_size for segment in kafka.data.glob("__cluster_metadata-0/*.log")))
        time.sleep(0.02)
    kafka.stop()


def variant(jvm, client, report, target, quorum, ends, former: str | None) -> None:
    name = f"{former or 'the reference'}, {quorum}, {' and '.join(ends)}"
    with nodes.Kafka(static_quorum=quorum == "static", version=former) as kafka:
        client.ask("fill", kafka.bootstrap)
        client.ask("transactions", kafka.bootstrap, 0)
        before = client.ask("look", kafka.bootstrap)
        report.check(f"{name}: the look sees", len(before["records, read_uncommitted"]) > len(before["records, read_committed"]) > 3000
                     and all(before.get(what) for what in ("quotas", "credentials", "groups", "committed offsets", "configurations")), "not all")
        other = in_place_of(kafka, target)
        try:
            for round in range(1, (1 if former else ROUNDS) + 1):
                how = ends[(round - 1) % len(ends)]
                case = f"{name}, round {round}"
                if round == 1 and not former:
                    refuses(report, case, other, kafka)
                end(kafka, how, report, f"{case}: kafka {how}")
                other.start()
                compare(report, f"{case}: what Kafka left ({how})", before,
                        lambda: client.ask("look", other.bootstrap), how)
                level = tools.metadata_version(jvm, other.bootstrap)
                report.check(f"{case}: the level stays", level == (tools.FORMER_LEVEL if former else tools.LATEST_LEVEL), level)
                client.ask("change", other.bootstrap, 2 * round - 1)
                client.ask("transactions", other.bootstrap, 2 * round - 1)
                before = {**before, **client.ask("look", other.bootstrap)}
                how = ends[round % len(ends)]
                end(other, how, report, f"{case}: broker {how}")
                if how == "stopped":
                    check_files(jvm, kafka.data, report, case)
                position = kafka.log.stat().st_size
                kafka.start()
                compare(report, f"{case}: what the broker left ({how})", before,
                        lambda: client.ask("look", kafka.bootstrap), how)
                said = complaints(log_since(kafka, position))
                report.check(f"{case}: Kafka opens it without a complaint", not said, f"{len(said)}: {said[:6]}")
                client.ask("change", kafka.bootstrap, 2 * round)
                client.ask("transactions", kafka.bootstrap, 2 * round)
                before = client.ask("look", kafka.bootstrap)
            if former:
                moved_up(jvm, client, report, f"{name}, moved up", kafka, other)
        finally:
            other.kill()


def main(target):
    report = summary.Report("inplace")
    variants = VARIANTS if FULL else VARIANTS[:1]
    if FULL:
        keeps_kafka_out(report, target)
    for how, former in TRANSACTIONS if FULL else TRANSACTIONS[:1]:
        hand_over(report, target, "95-txn-restart", how, former)
    for how in ("stopped", "killed") if FULL else ():
        hand_over(report, target, "57-consumer-restart", how, None)
        hand_over(report, target, "59-share-restart", how, None)
        hand_over(report, target, "97-share-state-restart", how, None)
        hand_over(report, target, "63-streams-restart", how, None)
    with tools.ToolJvm() as jvm:
        for quorum, ends in variants:
            for former in (None, cache.FORMER_KAFKA) if FULL else (None,):
                with Client() as client:
                    variant(jvm, client, report, target, quorum, ends, former)
    return report.close()
