"""Masked keys and their partitions. Each case has its own Ottla as the source, and librdkafka places the keys."""

import json
import re
import resource
from collections import Counter

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from compat import cache, frameworks
from compat.harness import same
from compat.suites.schema_registry.stage import Body
from compat.support.reader import TIMEOUT, Client, Record, results

from .source import PAST_MS
from .stage import Copy, CopyProcesses, same_items

MASKS = "--mask email --mask @key"


def start_source(stage: CopyProcesses) -> Client:
    return Client(stage.plain("--ephemeral").start().bootstrap)


def fill(client: Client, topic: str, records: list[Body], partitioner: str = "murmur2", partitions: int = 6) -> None:
    results(client.admin.create_topics([NewTopic(topic, partitions, 1, config={"retention.ms": "-1"})]))
    producer = Producer(client.settings | {"partitioner": partitioner, "enable.idempotence": True})
    producer.list_topics(topic, TIMEOUT.seconds)
    for record in records:
        producer.produce(topic, **record)
    same(producer.flush(TIMEOUT.seconds), 0)
    same(sum(end for _, end in client.watermarks(topic).values()), len(records))


def events(count: int, keys: int = 60, first_ms: int = PAST_MS, padding: str = "") -> list[Body]:
    emails = [f"user{n % keys}@mail.test" for n in range(count)]
    return [
        {"key": email, "value": json.dumps({"email": email, "n": n, "padding": padding}), "timestamp": first_ms + n}
        for n, email in enumerate(emails)
    ]


def copy_of(stage: CopyProcesses, source: Client, line: str) -> Copy:
    return stage.copy(line, {"security.protocol": "PLAINTEXT"}, source.bootstrap)


def fixed_secret(stage: CopyProcesses) -> str:
    (secret := stage.directory() / "secret").write_text("the same secret in each copy")
    return f"--mask-key-file {secret}"


def number(record: Record) -> int:
    return int(json.loads(record.value or b"")["n"])


def joined(stage: CopyProcesses, orders: int, brokers: list[str]) -> list[int]:
    """Returns how many orders find their user in a Kafka Streams join, on each broker."""
    classes = frameworks.compiled("masked-join", frameworks.jars(), [frameworks.FOLDER / "copy/MaskedJoin.java"])
    java = [*frameworks.JAVA, "-cp", f"{classes}:{frameworks.jars()}/*", "MaskedJoin"]
    output = cache.command([*java, stage.directory(), orders, *brokers], timeout=300)
    return [int(count) for count in re.findall(r"(?m)^matched (\d+)", output)]


def test_a_streams_join_has_as_many_results_in_the_copy_as_in_the_source(stage):
    source = start_source(stage)
    # Of the 120 customers who order, 20 are unknown and 10 were deleted.
    deleted = [event | {"value": None} for event in events(10, 10, PAST_MS + 500)]
    fill(source, "users", events(100, 100) + deleted)
    orders = events(600, 120, PAST_MS + 1000)
    fill(source, "orders", [order | {"key": None, "partition": n % 6} for n, order in enumerate(orders)])
    moved = copy_of(stage, source, "--topic users|orders --mask-all --keep-names email n padding")
    loaded = stage.load(moved).bootstrap
    same(moved.containing("@mail.test"), [])
    same(joined(stage, 600, [source.bootstrap, loaded]), [450, 450])


def test_a_streams_join_matches_every_order_unless_the_records_stay(stage):
    source = start_source(stage)
    fill(source, "users", events(120, 120))
    orders = events(600, 120, PAST_MS + 1000)
    fill(source, "orders", [order | {"key": None, "partition": n % 6} for n, order in enumerate(orders)])
    line = f"--topic users|orders {MASKS} {fixed_secret(stage)}"
    kept, moved = (copy_of(stage, source, f"{line} {more}") for more in ("--no-repartition", ""))
    brokers = [stage.load(copy).bootstrap for copy in (kept, moved)]
    (misplaced,) = re.findall(r"Topic users: moved (\d+) records .*--no-repartition", moved.output)
    same(joined(stage, 600, brokers), [600 - 5 * int(misplaced), 600])
    same(re.findall(r"Topic (\w+): moved .* offsets now start at 0", moved.output), ["users"])


def test_masked_keys_follow_the_partitioner_of_the_source(stage):
    source = start_source(stage)
    for name in ("murmur2", "consistent", "fnv1a"):
        fill(source, name, events(300), name)
    fill(source, "custom", [event | {"partition": n % 6} for n, event in enumerate(events(300))])
    default, forced = (copy_of(stage, source, f"--topic .* {MASKS} {more}") for more in ("", "--repartition"))
    moved, all_moved = (Client(stage.load(copy).bootstrap) for copy in (default, forced))
    places = [[(it.partition, it.offset, number(it)) for it in each.records("custom")] for each in (moved, source)]
    same_items(places[0], places[1])
    same(re.findall(r"topic (\w+) follow no known partitioner.*--repartition", default.output), ["custom"])
    for name, local in (("murmur2", moved), ("consistent", moved), ("fnv1a", moved), ("custom", all_moved)):
        records = local.records(name)
        same(sorted(map(number, records)), list(range(300)))
        again = [{"key": it.key, "value": it.value, "timestamp": it.timestamp[1]} for it in sorted(records, key=number)]
        fill(local, f"{name}-again", again, name.replace("custom", "murmur2"))
        same_items([it[1:] for it in records], [it[1:] for it in local.records(f"{name}-again")])
    same(re.findall(r"Topic (\w+): .*custom partitioner", forced.output), ["custom"])


def test_a_topic_with_few_keys_stays_co_partitioned(stage):
    source = start_source(stage)
    fill(source, "many", events(60), "consistent")
    fill(source, "java", events(60))
    crc32, murmur2 = ({(number(it), it.partition) for it in source.records(name)} for name in ("many", "java"))
    fill(source, "few", [events(60)[n] for n, _ in sorted(crc32 & murmur2)], "consistent")
    both, alone, mixed = (
        copy_of(stage, source, f"--topic {topics} {MASKS} {fixed_secret(stage)}").succeeds()
        for topics in ("few|many", "few", "java|many")
    )
    local = Client(stage.load(both).bootstrap)
    few, many = ({(it.key, it.partition) for it in local.records(name)} for name in ("few", "many"))
    assert few and few <= many, both.output
    warnings = [set(re.findall("also fit|different partitioner", it.output)) for it in (both, alone, mixed)]
    same(warnings, [set(), {"also fit"}, {"different partitioner"}])


def test_one_partition_is_spread_but_records_without_a_key_stay(stage):
    source = start_source(stage)
    fill(source, "t", events(120) + [event | {"key": None, "partition": 2} for event in events(5)])
    local = Client(stage.load(copy_of(stage, source, f"--topic t --partition 2 {MASKS}")).bootstrap)
    records = local.records("t")
    same(sorted(map(number, records)), sorted(number(it) for it in source.records("t") if it.partition == 2))
    same([it.partition for it in records if it.key is None], [2] * 5)


def test_a_key_keeps_its_order_against_its_timestamps(stage):
    source = start_source(stage)
    records = [event | {"timestamp": PAST_MS + n * 37 % 101} for n, event in enumerate(events(300))]
    fill(source, "t", records + [event | {"value": None} for event in events(60)])
    local = Client(stage.load(copy_of(stage, source, f"--topic t {MASKS}")).bootstrap)
    histories: dict[object, list[int]] = {}
    for record in local.records("t"):
        histories.setdefault((record.partition, record.key), []).append(number(record) if record.value else -1)
    same(sorted(histories.values()), [[*range(first, 300, 60), -1] for first in range(60)])


def test_a_group_skips_nothing_and_its_repeats_are_counted(stage):
    source = start_source(stage)
    fill(source, "t", events(300))
    ends = {index: end for (_, index), (_, end) in source.watermarks("t").items()}
    groups = {"done": ends, "uneven": {index: ends[index] // (index + 1) for index in ends}, "partial": {0: ends[0]}}
    for name, offsets in groups.items():
        with source.consumer(name) as consumer:
            consumer.commit(offsets=[TopicPartition("t", *each) for each in offsets.items()], asynchronous=False)
    copy = copy_of(stage, source, f"--topic t {MASKS} --group done --group uneven --group partial")
    local = Client(stage.load(copy).bootstrap)
    for name, offsets in groups.items():
        unread = {number(it) for it in source.records("t") if it.offset >= offsets.get(it.partition, 0)}
        read = local.records("t", name)
        assert {number(it) for it in {it.partition: it for it in reversed(read)}.values()} <= unread, name
        assert unread <= set(map(number, read)), name
        assert re.search(f"Group {name} .* reads {len(read) - len(unread)} records? again", copy.output), copy.output


def test_a_topic_without_masked_keys_keeps_its_offsets(stage):
    source = start_source(stage)
    fill(source, "t", [event | {"key": f"k{n}"} for n, event in enumerate(events(300))])
    line = f"--topic t --last 10 --mask email {fixed_secret(stage)}"
    plain, moved = (copy_of(stage, source, f"{line} {more}").succeeds() for more in ("--no-repartition", ""))
    same(moved.files(), plain.files())
    assert "partitioner" not in plain.output + moved.output


def test_more_partitions_than_open_files(stage):
    source = start_source(stage)
    # The records exceed the writer's buffers, so they pass through temporary files.
    fill(source, "t", events(1000, 1000, padding="x" * 20_000), partitions=100)
    for options in ("", MASKS):
        copy = copy_of(stage, source, f"--topic t {options}")
        resource.prlimit(copy.process.pid, resource.RLIMIT_NOFILE, (48, 48))
        files = copy.succeeds().files()
        same(sorted(set(files) - {"masking.txt"}), ["seed.yaml", "topics/t-0.jsonl"])
        lines = [json.loads(line) for line in files["topics/t-0.jsonl"].splitlines()]
        counts = sorted(Counter(line["partition"] for line in lines).items())
        wanted = [(index, offset) for index, count in counts for offset in range(count)]
        same_items([(line["partition"], line["offset"]) for line in lines], wanted)
        same_items(sorted(line["timestamp"] - PAST_MS for line in lines), list(range(1000)))
