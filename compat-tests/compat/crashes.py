"""kill -9 under load, with compaction and retention running: what was acknowledged is there, once, in order, and of a compacted topic
the newest of each key (compat-tests/crashes/CrashLoad.java checks it).

The broker is killed $OTTLA_KILLS times at random moments and started again on the same directory and port; once in a while it is killed
again while it recovers, or while it stops. A round has at most twenty kills, a broker and a load of its own: writers, codecs and batch
sizes are drawn for each. The seed is printed; OTTLA_SEED repeats what is drawn from it (the interleaving is the machine's).
"""

import os
import queue
import random
import signal
import subprocess
import threading
import time

from . import cache, jdk, nodes, summary

CODECS = ("none", "lz4", "zstd", "snappy", "gzip")
ROUND = 20
LOAD = cache.COMPAT / "crashes" / "CrashLoad.java"


def classes(sources):
    return cache.java_classes(sources[-1].stem, sources)


class Load:
    """A load in a JVM of its own: the class of the last of the sources. `host`: the words that run a command elsewhere. `log`: a file for what the clients
    complain about."""

    def __init__(self, sources, *args, host=(), log=None):
        name = sources[-1].stem
        self.process = subprocess.Popen(
            [*host, *jdk.with_kafka(classes(sources), log_level="warn" if log else "off"), "-Xmx768m",
             "-Dorg.slf4j.simpleLogger.showDateTime=true",
             "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss,SSS", name, *map(str, args)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.lines = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()
        self.writers = []
        while (line := self.lines.get(timeout=120)) != "started":
            if line is None:
                raise RuntimeError("the load did not start")
            self.writers.append(line)

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.rstrip("\n"))
        self.lines.put(None)

    def expect(self, start, seconds=120):
        line = self.lines.get(timeout=seconds)
        if line is None or not line.startswith(start):
            raise RuntimeError(f"the load said {line!r} instead of {start!r}")
        return line

    def say(self, word):
        self.process.stdin.write(word + "\n")
        self.process.stdin.flush()

    def ask(self, word, answer):
        """The words that follow the first of the answer."""
        self.say(word)
        return self.expect(answer).split()[1:]

    def acknowledged(self):
        return int(self.ask("progress", "acknowledged")[0])

    def close(self, report, name, seconds=400):
        """Ends the load, which then checks what it finds."""
        self.say("stop")
        while (line := self.lines.get(timeout=seconds)) is not None:
            if line.endswith(" ok"):
                report.check(f"{name}: {line.removesuffix(' ok')}", True)
            elif " fail " in line:
                promise, _, answer = line.partition(" fail ")
                report.check(f"{name}: {promise}", False, "; ".join([answer, *self.writers]))
            else:
                print(f"  {name}: {line}", flush=True)
        report.check(f"{name}: the load ran to its end", self.process.wait(10) == 0, "it did not")


def kill(node, draw):
    """Ends the broker and starts it again; how long the start took."""
    if draw.random() < 0.15:
        node.process.send_signal(signal.SIGTERM)  # killed while it stops
        time.sleep(draw.uniform(0, 0.03))
    node.kill()
    if draw.random() < 0.3:
        try:
            node.start(seconds=draw.uniform(0.002, 0.05))  # killed again in the middle of its start
        except RuntimeError:
            pass
        node.kill()
    begin = time.monotonic()
    node.start(60)
    return time.monotonic() - begin


def main(target):
    report = summary.Report("crashes")
    kills = int(os.environ.get("OTTLA_KILLS", "10"))
    seed = int(os.environ.get("OTTLA_SEED", "1"))
    draw = random.Random(seed)
    rounds = max(2, -(-kills // ROUND))
    print(f"{kills} kills in {rounds} rounds, seed {seed}", flush=True)
    for index in range(rounds):
        codec = CODECS[index % len(CODECS)]
        count = kills // rounds + (index < kills % rounds)
        # Small segments: recovery, rolled segments and producer snapshots all take part. The cleaner and retention hardly rest, and
        # the offsets topic is compacted like the one that the load rewrites.
        settings = {"log.segment.bytes": "2000000", "log.cleaner.backoff.ms": "50", "log.cleaner.min.cleanable.ratio": "0.01",
                    "log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0", "log.segment.delete.delay.ms": "200",
                    "offsets.topic.num.partitions": "1"}
        with nodes.node(target, settings=settings) as node:
            load = Load([LOAD], node.bootstrap, codec, draw.randrange(1 << 32))
            try:
                recoveries, alive = [], load.acknowledged()
                for number in range(count):
                    deadline = time.monotonic() + 120
                    while load.acknowledged() <= alive + 500:  # the load goes on before the next kill
                        if time.monotonic() > deadline or load.process.poll() is not None:
                            raise RuntimeError(f"the load does not go on after kill {number}: {alive} acknowledged\n{node.tail()}")
                        time.sleep(0.02)
                    time.sleep(draw.uniform(0, 0.6))
                    alive = load.acknowledged()
                    recoveries.append(kill(node, draw))
                name = f"round {index + 1}, {codec}"
                load.close(report, name)
                print(f"  {name}: {count} kills; a start after one took {min(recoveries):.3f} to {max(recoveries):.3f} s", flush=True)
            finally:
                load.process.kill()
    return report.close()
