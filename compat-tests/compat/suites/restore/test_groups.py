"""Every group of a topic returns without `--group`, and one that cannot return stops the restore before any change."""

import socket
import struct
from functools import partial

from confluent_kafka import Producer, TopicPartition

from compat.harness import same
from compat.suites.copy.source import write
from compat.support.frames import frames
from compat.support.reader import TIMEOUT

from .stage import UNCHANGED, Site, Stage

STREAMS_GROUP_HEARTBEAT = 88


def consumed(site, **positions):
    """Returns a topic with ten records, in which each group has committed its position."""
    topic = site.create(1)
    write(Producer(site.settings), topic, [{"value": str(n)} for n in range(10)])
    for group, offset in positions.items():
        with site.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset, "note")], asynchronous=False)
    return topic


def join_as_streams_member(site, group, topic):
    """No stock client but Kafka Streams speaks this protocol. The member stays until its session times out."""
    null, empty, one, tags = b"\0", b"\1", b"\2", b"\0"

    def text(value):
        return bytes([len(value) + 1]) + value.encode()

    subtopology = text("0") + one + text(topic) + empty * 5 + tags
    fields = {
        "ids": text(group) + text("member"),
        "epochs": struct.pack(">ii", 0, 0),
        "instance and rack": null * 2,
        "rebalance timeout": struct.pack(">i", 60_000),
        "topology": b"\1" + struct.pack(">i", 0) + one + subtopology + tags,
        "tasks": empty * 3,
        "process": text("process") + b"\xff" + empty,
        "task offsets": null * 2,
        "shutdown": b"\0",
    }
    request = struct.pack(">hhih", STREAMS_GROUP_HEARTBEAT, 0, 0, -1) + tags + b"".join(fields.values()) + tags
    host, port = site.bootstrap.split(":")

    def has_joined():
        with socket.create_connection((host, int(port)), TIMEOUT.seconds) as broker:
            broker.sendall(len(request).to_bytes(4) + request)
            return next(frames(broker))[13:15] == b"\0\0"

    # This request creates the offsets topic.
    site.committed(group)
    TIMEOUT.until("the streams member", has_joined)


def test_all_groups_return_but_a_seed_has_only_the_named_ones(stage):
    source, site = stage.one_node(), stage.three_nodes()
    consumed(source, elsewhere=1)
    topic = consumed(source, billing_eu=6, billing_us=7, shipping=8)
    copy = source.copy(f"--topic {topic} --group billing.* --group elsewhere --group absent")
    command = site.restore(copy)
    command.ends_with(0, "1 topic and 3 groups")
    assert "may" not in command.output().replace("Retention may", ""), command.output()
    same([len(site.records(topic, group)) for group in site.groups()], [4, 3, 2])
    same(site.committed("shipping"), {(topic, 0): (8, "note")})
    seeded = Site(stage, stage.plain("--seed", str(copy / "seed.yaml")).start().bootstrap)
    same(seeded.groups(), ["billing_eu", "billing_us"])


def test_a_masked_copy_has_only_the_named_groups(stage):
    source, site = stage.one_node(), stage.one_node()
    copy = source.copy(f"--topic {consumed(source, named=1, private=2)} --mask-all --group nam.+")
    assert "private" not in (copy / "seed.yaml").read_text()
    site.restore(copy, "--allow masked").ends_with(0, "may be missing groups")
    same(site.groups(), ["named"])


def share_group(make_site, stage):
    source, site = stage.one_node(), make_site(stage)
    topic = consumed(source)
    source.tool(f"kafka-share-groups --reset-offsets --group {topic} --topic {topic} --to-offset 7 --execute")
    copy = source.copy(f"--topic {topic}")
    site.restore(copy).ends_with(0, "1 group")
    line = f"kafka-console-share-consumer --group {topic} --topic {topic} --max-messages 3 --timeout-ms 30000"
    same([it for it in site.tool(line).split("\n") if it.isdigit()], ["7", "8", "9"])
    old = Site(stage, stage.plain("--as-version", "3.9").start().bootstrap)
    old.restore(copy).ends_with(1, "does not support share groups", UNCHANGED)
    old.restore(copy, "--allow missing-share-groups").ends_with(0)


test_a_share_group_returns = partial(share_group, Stage.one_node)
test_a_share_group_returns_on_kafka = partial(share_group, Stage.kafka)


def streams_member(make_site, stage):
    source, site = stage.one_node(), make_site(stage)
    topic = consumed(source, streams=7)
    join_as_streams_member(site, "streams", topic)
    site.restore(source.copy(f"--topic {topic}")).ends_with(1, "Group streams has active members", UNCHANGED)
    assert topic not in site.topics()


test_a_streams_group_with_members_stops_the_restore = partial(streams_member, Stage.one_node)
test_a_streams_group_with_members_stops_the_restore_on_kafka = partial(streams_member, Stage.kafka)


def test_a_group_of_another_type_stops_the_restore(stage):
    source, site = stage.one_node(), stage.one_node()
    other = consumed(site)
    site.tool(f"kafka-share-groups --reset-offsets --group workers --topic {other} --to-earliest --execute")
    copy = source.copy(f"--topic {consumed(source, workers=7)}")
    site.restore(copy).ends_with(1, "workers is a share group only in this cluster", UNCHANGED)


def test_every_permission_is_checked_before_any_change(stage):
    source = stage.one_node()
    topic = consumed(source, billing=7)
    copy = source.copy(f"--topic {topic}")
    authorizer = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    site = Site(stage, stage.plain(settings=authorizer | {"allow.everyone.if.no.acl.found": "true"}).start().bootstrap)
    site.tool("kafka-acls --add --allow-principal User:* --operation All --topic * --group *")
    denials = [(f"--topic {topic}", it) for it in ("Read", "Write", "AlterConfigs")] + [("--group billing", "Read")]
    for resource, operation in denials:
        acl = f"--deny-principal User:* --operation {operation} {resource}"
        site.tool(f"kafka-acls --add {acl}")
        name = operation.upper().replace("CONFIGS", "_CONFIGS")
        site.restore(copy).ends_with(1, f"permission {name} on {resource[2:]} is missing", UNCHANGED)
        site.tool(f"kafka-acls --remove --force {acl}")
    same((topic in site.topics(), site.groups()), (False, []))
    site.restore(copy).ends_with(0, "1 group")
