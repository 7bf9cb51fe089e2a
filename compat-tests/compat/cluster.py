"""Nodes of a cluster of three fail under load, one at a time. What was acknowledged is there, once, in order, and readers and groups saw
it (compat-tests/cluster/ClusterLoad.java checks that); while one node is away the others go on, and then it catches up.

A round has a cluster and a load of its own, and every kind of fault once, in an order that is drawn. Its seed is printed; OTTLA_SEED
repeats what is drawn from it (the interleaving is the machine's). $OTTLA_CLUSTER_HOURS: rounds follow each other for so long.
$OTTLA_CLUSTER_FAULTS: only these, as --only.
"""

import contextlib
import json
import os
import random
import re
import signal
import time

from . import cache, crashes, network, nodes, summary, tools, voters
from .harness import IS_GATE

LOAD = [crashes.LOAD, cache.COMPAT / "cluster" / "ClusterLoad.java"]
SESSION_MS = 3000
SETTINGS = {
    # A node that is silent is missed sooner than by default, so that there is time for more faults.
    "broker.session.timeout.ms": SESSION_MS, "broker.heartbeat.interval.ms": 500, "replica.lag.time.max.ms": SESSION_MS,
    # Recovery, rolled segments and producer snapshots all take part.
    "log.segment.bytes": 2_000_000, "log.roll.ms": 15_000,
}
# Of each writer and partition: more than can have been on their way when the fault began (UNANSWERED_MAX).
RECORDS = 60
# From a fault to records of everybody everywhere, and from its end to full ISRs. Clients alone may take ten, to give up a connection that is
# not answered.
SECONDS_MAX = 90
# The node whose disk becomes full, and how large that is: some times what a round writes.
SMALL = 3
DISK_BYTES = 512 << 20


class Stuck(Exception):
    """What had to happen did not."""


class Run:
    """A cluster under load. `hosts`: the network that it is on, unless that is loopback."""

    def __init__(self, cluster, hosts, load, draw):
        self.cluster, self.hosts, self.load, self.draw = cluster, hosts, load, draw

    def wait(self, condition, what):
        """Seconds until the condition holds."""
        begin = time.monotonic()
        while not condition():
            if time.monotonic() > begin + SECONDS_MAX or self.load.process.poll() is not None:
                tails = "".join(f"\nnode {node.id}:\n{node.tail(5)}" for node in self.cluster.nodes)
                raise Stuck(f"{what} within {SECONDS_MAX} s: {' '.join(self.load.ask('cluster', 'cluster'))}{tails}")
            time.sleep(0.05)
        return time.monotonic() - begin

    @contextlib.contextmanager
    def slowed(self, after=0):
        """Saves the gate CPU time while a case waits. Each writer first gets `after` more records into each partition at the full rate."""
        if IS_GATE:
            self.load.say(f"slow {after}")
        try:
            yield
        finally:
            self.load.say("fast")

    def goes_on(self):
        """Waits until records of every writer were acknowledged in every partition that were sent since. As they need the whole ISR,
        whoever is out of reach has left it by then."""
        return self.passes(self.progress())

    def recovers(self):
        """Like `goes_on`, but the partitions that are done slow down. No fault may follow at once: it would find few records in flight."""
        before = self.progress()
        with self.slowed(after=RECORDS):
            return self.passes(before)

    def passes(self, before):
        return self.wait(lambda: all(now >= then + RECORDS for now, then in zip(self.progress(), before)), "the load does not go on")

    def is_in_sync(self):
        return self.wait(self.is_whole, "not all replicas and voters are in sync")

    def progress(self):
        return list(map(int, self.load.ask("progress", "acknowledged")))

    def slowest(self):
        """How long a record took at most since this was last asked, in ms."""
        return int(self.load.ask("slowest", "slowest")[0])

    def is_whole(self):
        """Keeps what it saw."""
        controller, voters, *partitions = self.load.ask("cluster", "cluster")
        partitions = [partition.split(":") for partition in partitions]
        self.active, self.leaders = int(controller), [int(leader) for leader, _ in partitions]
        all_voters = sum("controller" in node.roles for node in self.cluster.nodes)
        return (self.active > 0 and int(voters) == all_voters and min(self.leaders) > 0
                and all(len(isr.split(",")) == 3 for _, isr in partitions))

    def leader(self):
        self.is_in_sync()
        return self.cluster.node(self.draw.choice(self.leaders))

    def controller(self):
        self.is_in_sync()
        return self.cluster.node(self.active)

    def another(self):
        """One that is not the active controller."""
        controller = self.controller()
        return self.draw.choice([node for node in self.cluster.nodes if node is not controller])

    def any(self):
        return self.draw.choice(self.cluster.nodes)


def fault(work):
    """A context manager: what goes wrong does so until its end."""
    return contextlib.contextmanager(work)


def killed(choose):
    @fault
    def work(run):
        node = choose(run)
        node.kill()
        yield
        with run.slowed():
            node.start()
    return work


@fault
def held_shortly(run):
    with held(run.any()):
        time.sleep(run.draw.uniform(0.1, 0.7) * SESSION_MS / 1000)
    yield


@fault
def held_long(run):
    """Others have taken over when it goes on, of which it knows nothing."""
    begin = time.monotonic()
    with held(run.leader()):
        yield
        time.sleep(max(0, begin + 1.2 * SESSION_MS / 1000 - time.monotonic()))


@contextlib.contextmanager
def held(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@fault
def restarted(run):
    """Each in turn, as for an upgrade."""
    for node in run.cluster.nodes:
        code, _ = node.stop()
        if code not in (0, 128 + signal.SIGTERM):  # the latter is what a JVM calls clean
            raise Stuck(f"node {node.id} ended with code {code}")
        with run.slowed():
            node.start()
        run.is_in_sync()
    yield


def cut(links):
    @fault
    def work(run):
        links(run)
        yield
        run.hosts.mend()
    return work


def alone(run):
    """Clients still reach it, and it does not know that others lead."""
    run.hosts.isolate(run.leader().id, [node.id for node in run.cluster.nodes])


def silent(run):
    run.hosts.isolate(run.leader().id, run.hosts.hosts)


def mute(run):
    node = run.any().id
    for other in run.cluster.nodes:
        run.hosts.cut(node, other.id)


def bridged(run):
    one, other = run.draw.sample([node.id for node in run.cluster.nodes], 2)
    run.hosts.isolate(one, [other])


@fault
def full(run):
    node = run.cluster.node(SMALL)
    ballast = node.data / "ballast"
    with open(ballast, "wb", buffering=0) as file:
        for size in (1 << 20, 1 << 10):
            with contextlib.suppress(OSError):
                while file.write(bytes(size)):
                    pass
    yield
    ballast.unlink()
    if isinstance(node, nodes.Kafka):
        # It gives up a full disk, and ends with its last one.
        node.process.wait(SECONDS_MAX)
        node.start()


FAULTS = {
    "kill -9 of a leader": killed(Run.leader),
    "kill -9 of the active controller": killed(Run.controller),
    "kill -9 of another": killed(Run.another),
    "a process held for less than its session": held_shortly,
    "a process held for more than its session": held_long,
    "clean restarts of all nodes": restarted,
}
# Those that need network.Network, and a file system of their own.
ROOT_FAULTS = {
    "a leader without the other nodes": cut(alone),
    "a leader that nobody reaches": cut(silent),
    "a node that nobody hears": cut(mute),
    "two nodes that do not reach each other": cut(bridged),
    "a full disk": full,
}
LAST = "two of three brokers die for good"
GUEST = "a broker of Apache Kafka among ours"
THROTTLED = "a throttled reassignment"
VOTERS = "voters come and go"


@contextlib.contextmanager
def under_load(target, report, name, draw, settings=None, hosts=None, afterwards=None, **options):
    """`afterwards` looks at the cluster when all is written and checked."""
    with nodes.Cluster(target, settings={**SETTINGS, **(settings or {})}, hosts=hosts, **options) as cluster:
        with open(cluster.directory / "clients.log", "w") as log:
            load = crashes.Load(LOAD, cluster.bootstrap, draw.randrange(1 << 32), host=hosts.command(network.CLIENTS) if hosts else [], log=log)
        try:
            run = Run(cluster, hosts, load, draw)
            try:
                with run.slowed():
                    run.is_in_sync()
                yield run
            except Stuck as stuck:
                report.check(f"{name}: it goes on", False, stuck)
            # Also of what got stuck: nothing may be lost.
            load.close(report, name)
            if afterwards and not report.failed:
                afterwards(cluster)
            cluster.has_failed = bool(report.failed)
        finally:
            load.process.kill()


def one_at_a_time(target, report, seed, faults, hosts):
    draw = random.Random(seed)
    with under_load(target, report, f"seed {seed}", draw, hosts=hosts, disks={SMALL: DISK_BYTES} if hosts else {}) as run:
        for name in draw.sample(list(faults), len(faults)):
            run.goes_on()
            run.slowest()
            with faults[name](run):
                try:
                    took, why = run.recovers(), ""
                except Stuck as stuck:
                    took, why = SECONDS_MAX, stuck
            report.check(f"seed {seed}: {name}: the others go on", not why, why)
            whole = run.is_in_sync()
            print(f"  {name}: the others went on after {took:.1f} s, all were in sync {whole:.1f} s after its end; "
                  f"the slowest record took {run.slowest()} ms", flush=True)
            gone = [node.id for node in run.cluster.nodes if node.process.poll() is not None]
            report.check(f"seed {seed}: {name}: all nodes are alive", not gone, f"{gone} ended")


def last_replica(target, report, seed):
    """Two of three brokers die for good, and the third has everything. The controllers are elsewhere: their majority must outlive them."""
    settings = {"min.insync.replicas": 1, "offsets.topic.num.partitions": 1}
    with under_load(target, report, f"seed {seed}: {LAST}", random.Random(seed), controllers=1, settings=settings) as run:
        run.goes_on()
        # With min.insync.replicas 1 the load also goes on while a slow broker, perhaps the survivor, is out of sync.
        run.is_in_sync()
        for node in run.draw.sample(run.cluster.nodes[:3], 2):
            node.kill()
        print(f"  {LAST}: the third went on after {run.goes_on():.1f} s", flush=True)


def guest(report, seed):
    """Controllers of ours, two brokers of ours and one of Apache Kafka: it leads some partitions and follows in others, leaves and
    comes back, and all have the same bytes."""
    def compare(cluster):
        contents = []
        for node in cluster.nodes[:3]:
            code, _ = node.stop()
            report.check(f"{GUEST}: node {node.id} stops cleanly", code in (0, 128 + signal.SIGTERM), f"code {code}")
            logs = {log.name: b"".join(segment.read_bytes() for segment in sorted(log.glob("*.log"))) for log in node.data.glob("load-*")}
            contents.append(logs)
        report.check(f"{GUEST}: there is something to compare", len(contents[0]) > 0 and all(contents[0].values()), sorted(contents[0]))
        differ = [name for name in contents[0] if len({logs.get(name) for logs in contents}) > 1]
        report.check(f"{GUEST}: all replicas have the same bytes", not differ, f"{differ} differ")

    with under_load("ottla", report, f"seed {seed}: {GUEST}", random.Random(seed), controllers=1, kinds={3: "kafka"}, afterwards=compare) as run:
        kafka = run.cluster.node(3)
        run.goes_on()
        # On a machine that stood still for a moment a broker may have lost what it led.
        run.wait(lambda: run.is_whole() and run.load.ask("elect", "elected") == ["0"], "not every partition has its first replica as leader")
        # The broker that is asked may not have heard of the election yet.
        run.wait(lambda: run.is_whole() and set(run.leaders) == {1, 2, 3}, "not each of them leads")
        kafka.stop()
        print(f"  {GUEST}: it left, and the others went on after {run.recovers():.1f} s", flush=True)
        with run.slowed():
            kafka.start()
        print(f"  {GUEST}: all were in sync {run.is_in_sync():.1f} s after its return", flush=True)


def throttled(target, report):
    """A replica of some megabytes is made anew elsewhere, at a megabyte per second. A fetch begins only while what was moved before is
    within the rate, so all but the last one's bytes take at least their time."""
    rate, records, fetch_bytes = 1_000_000, 6_000, 1 << 20
    with nodes.Cluster(target) as cluster, tools.ToolJvm() as jvm:
        def run(tool, *args):
            ran = jvm.run(tool, [*args, "--bootstrap-server", cluster.bootstrap])
            if ran.exit != 0:
                raise SystemExit(f"{tool}: {ran.out}{ran.err}")
            return ran.out

        run("kafka-topics", "--create", "--topic", "slow", "--replica-assignment", "1", "--config", "min.insync.replicas=1")
        run("kafka-producer-perf-test", "--topic", "slow", "--num-records", records, "--record-size", 1000, "--throughput", -1)
        plan = cluster.directory / "plan.json"
        plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "slow", "partition": 0, "replicas": [2]}]}))
        begin = time.monotonic()
        run("kafka-reassign-partitions", "--execute", "--reassignment-json-file", plan, "--throttle", rate)
        while "is completed" not in run("kafka-reassign-partitions", "--verify", "--reassignment-json-file", plan):
            if time.monotonic() > begin + SECONDS_MAX:
                break
            time.sleep(0.25)
        took, least = time.monotonic() - begin, (records * 1000 - fetch_bytes) / rate
        print(f"  {THROTTLED}: {records / 1000:.0f} MB at {rate / 1e6:.0f} MB/s took {took:.1f} s", flush=True)
        report.check(f"{THROTTLED} takes its time", took >= least, f"{took:.1f} s; at least {least:.1f} s")
        report.check(f"{THROTTLED} ends", took < SECONDS_MAX, f"not within {SECONDS_MAX} s")


def main(target, only):
    report = summary.Report("cluster")
    only = only or os.environ.get("OTTLA_CLUSTER_FAULTS", "")
    why = network.missing()
    for name in ROOT_FAULTS if why else []:
        if re.search(only, name):
            report.cannot_run(name, why)
    faults = {name: fault for name, fault in {**FAULTS, **({} if why else ROOT_FAULTS)}.items() if re.search(only, name)}
    if re.search(only, THROTTLED):
        throttled(target, report)
    end = time.monotonic() + 3600 * float(os.environ.get("OTTLA_CLUSTER_HOURS", "0"))
    seed = int(os.environ.get("OTTLA_SEED", "1"))
    while True:
        print(f"seed {seed}", flush=True)
        if faults:
            with contextlib.nullcontext() if why else network.Network(3) as hosts:
                one_at_a_time(target, report, seed, faults, hosts)
        if re.search(only, LAST):
            last_replica(target, report, seed)
        if target == "ottla" and re.search(only, GUEST):
            guest(report, seed)
        if re.search(only, VOTERS):
            voters.main(target, report)
        if time.monotonic() >= end:
            return report.close()
        seed += 1
