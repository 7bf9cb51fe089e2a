"""Controllers join a quorum and leave it while it runs, by `kafka-metadata-quorum`: one grows to three, its leader is removed, and those
whose disks are lost are replaced, the last one by itself. With `--target kafka` the same is done to Apache Kafka.
"""

import contextlib
import os
import re
import shutil
import tempfile
import time
from pathlib import Path

from . import nodes, tools


class Quorum:
    """Three nodes that are broker and controller, of which the first has the only vote, and a fourth that is a broker only."""

    def __init__(self, target, jvm, directory):
        self.jvm = jvm
        made = nodes.Kafka if target == "kafka" else nodes.Ottla
        ports = nodes.free_ports(8)
        servers = ",".join(f"127.0.0.1:{port}" for port in ports[4:7])
        settings = {**nodes.CLUSTER_SETTINGS, "controller.quorum.bootstrap.servers": servers, "default.replication.factor": "1",
                    "min.insync.replicas": "1", "broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "500"}
        self.nodes = {}
        for id in (1, 2, 3, 4):
            node = made(settings, directory=directory / str(id), id=id)
            node.directory.mkdir()
            node.bootstrap, node.controller = f"127.0.0.1:{ports[id - 1]}", f"127.0.0.1:{ports[id + 3]}"
            node.roles = ("broker",) if id == 4 else node.roles
            node.format = ["--standalone" if id == 1 else "--no-initial-controllers"]
            node.properties = node.write_properties(node.bootstrap, node.controller)
            self.nodes[id] = node

    def run(self, *args, config=None, through_broker=False):
        """The tool, at the controllers that are up, or at the broker that is no controller."""
        up = ",".join(node.controller for node in self.nodes.values() if node.process and "controller" in node.roles)
        at = ["--bootstrap-server", self.nodes[4].bootstrap] if through_broker else ["--bootstrap-controller", up]
        options = ["--command-config", config] if config else []
        return self.jvm.run("kafka-metadata-quorum", [*at, *options, *args])

    def lose_disk(self, id):
        node = self.nodes[id]
        node.kill()
        shutil.rmtree(node.data)
        node.format = ["--no-initial-controllers"]

    def until(self, condition, seconds=90):
        deadline = time.monotonic() + seconds
        while True:
            found = condition()
            if found or time.monotonic() > deadline:
                return found
            time.sleep(0.05)

    def status(self):
        """(leader, ids of voters, ids of observers)"""
        out = self.run("describe", "--status").out
        ids = lambda name: {int(id) for id in re.findall(r'"id": (\d+)', re.search(rf"{name}: +(.*)", out)[1])}
        return (int(re.search(r"LeaderId: +(-?\d+)", out)[1]), ids("CurrentVoters"), ids("CurrentObservers")) if "LeaderId" in out else None

    def replicas(self):
        """(id, lag, what it is)"""
        rows = [line.split() for line in self.run("describe", "--replication").out.splitlines()[1:]]
        return sorted((row[0], row[3], row[6]) for row in rows if len(row) > 6)

    def voters(self):
        """Ids of their directories."""
        rows = [line.split() for line in self.run("describe", "--replication").out.splitlines()[1:]]
        return [row[1] for row in rows if row[-1] in ("Leader", "Follower")]

    def becomes(self, voters, observers):
        """Whether these are the voters, one of which leads, and these the observers, in the end."""
        seen = self.until(lambda: (s := self.status()) and s[0] in voters and s[1:] == (voters, observers) and s)
        return bool(seen), seen or self.status()

    def add(self, id, **how):
        """Kafka refuses a controller that has not caught up yet."""
        ran = None

        def succeeds():
            nonlocal ran
            ran = self.run("add-controller", config=self.nodes[id].properties, **how)
            return ran.exit == 0 or "already part" in ran.out + ran.err
        return self.until(succeeds), ran

    def remove(self, id, directory_id, *options: str):
        """Kafka refuses, too, while a new leader has committed nothing."""
        ran = None

        def succeeds():
            nonlocal ran
            ran = self.run("remove-controller", "--controller-id", id, "--controller-directory-id", directory_id, *options)
            return ran.exit == 0 or "waiting for leader to establish HWM" not in ran.out + ran.err
        self.until(succeeds)
        return ran

    def registered(self) -> set[int]:
        """Ids of the controllers that the metadata names."""
        up = ",".join(node.controller for node in self.nodes.values() if node.process and "controller" in node.roles)
        out = self.jvm.run("kafka-cluster", ["list-endpoints", "--bootstrap-controller", up]).out
        return {int(id) for id in re.findall(r"^(\d+) ", out, re.MULTILINE)}

    def directory_id(self, id):
        return re.search(r"directory.id=(.*)", (self.nodes[id].data / "meta.properties").read_text())[1].replace("\\", "")


def main(target, report):
    directory = Path(tempfile.mkdtemp(prefix="ottla-compat-voters-"))
    try:
        with contextlib.ExitStack() as stack, tools.ToolJvm() as jvm:
            quorum = Quorum(target, jvm, directory)
            for node in quorum.nodes.values():
                stack.enter_context(node)
            # The last ones would wait for a majority.
            stack.callback(lambda: [node.kill() for node in quorum.nodes.values()])
            change(quorum, report)
    finally:
        if not os.environ.get("OTTLA_KEEP"):
            shutil.rmtree(directory, ignore_errors=True)


def change(quorum, report):
    check = lambda name, good, why="": report.check(f"voters: {name}", good, why)
    good, seen = quorum.becomes({1}, {2, 3, 4})
    check("controllers without a vote follow, and a broker", good, seen)
    # Apache Kafka writes something twice a second: now and then one of them lags.
    good = quorum.until(lambda: quorum.replicas() == [("1", "0", "Leader"), *((id, "0", "Observer") for id in "234")])
    check("and have everything", good, quorum.replicas())

    check("they have registered", quorum.until(lambda: quorum.registered() == {1, 2, 3}), quorum.registered())
    unregister = ["unregister-controller", "--id", "2", "--bootstrap-server", quorum.nodes[4].bootstrap]
    for what in ("one that runs is unregistered", "and has registered again"):
        check(what, quorum.until(lambda: quorum.jvm.run("kafka-cluster", unregister).exit == 0))

    for id in (2, 3):
        good, ran = quorum.add(id, through_broker=id == 3)
        check(f"{id} is added", good and "Added controller" in ran.out, ran)
    good, seen = quorum.becomes({1, 2, 3}, {4})
    check("one has grown to three", good, seen)
    begin = time.monotonic()
    quorum.nodes[1].kill()
    good, seen = quorum.becomes({1, 2, 3}, {4})
    check("two go on without the first", good and seen[0] != 1, seen)
    print(f"  another led {time.monotonic() - begin:.1f} s after the first was killed", flush=True)
    quorum.nodes[1].start()

    # The tool fails while an election is under way.
    leader = quorum.until(quorum.status)[0]
    others = {1, 2, 3} - {leader}
    begin = time.monotonic()
    ran = quorum.remove(leader, quorum.directory_id(leader))
    check("the leader is removed", ran.exit == 0 and "Removed" in ran.out, ran)
    good, seen = quorum.becomes(others, {leader, 4})
    check("and follows one of the others", good, seen)
    print(f"  another led {time.monotonic() - begin:.1f} s after it was asked", flush=True)
    good, ran = quorum.add(leader)
    check("and comes back", good, ran)

    lost = max(others)
    former = quorum.directory_id(lost)
    quorum.lose_disk(lost)
    ran = quorum.remove(lost, former, "--unregister")
    check("a voter whose disk is lost is removed", ran.exit == 0, ran)
    check("and unregistered", quorum.until(lambda: quorum.registered() == {1, 2, 3} - {lost}), quorum.registered())
    quorum.nodes[lost].start()
    good, ran = quorum.add(lost)
    check("and replaced", good and quorum.directory_id(lost) != former, ran)
    good, seen = quorum.becomes({1, 2, 3}, {4})
    check("three vote again", good, seen)

    former = quorum.directory_id(lost)
    quorum.lose_disk(lost)
    node = quorum.nodes[lost]
    node.settings["controller.quorum.auto.join.enable"] = "true"
    node.properties = node.write_properties(node.bootstrap, node.controller)
    node.start()
    new = quorum.directory_id(lost)
    # Apache Kafka shows the former directory as an observer for a while.
    good = quorum.until(lambda: (s := quorum.status()) and s[1] == {1, 2, 3} and new in quorum.voters())
    check("one that may joins by itself", good and new != former, quorum.voters())
    for node in quorum.nodes.values():
        node.kill()
    for node in quorum.nodes.values():
        node.prepare()
        node.launch()
    for node in quorum.nodes.values():
        node.wait_until_served()
    good, seen = quorum.becomes({1, 2, 3}, {4})
    check("and after all were killed", good, seen)
