"""A copy needs few round trips, and stays correct while the source changes. The sources here are Ottla."""

import json
import re
import subprocess
import threading
from functools import partial

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from compat import nodes
from compat.harness import same
from compat.support.frames import api_key
from compat.support.reader import TIMEOUT, Client, results

from .proxy import FETCH, LIST_OFFSETS, Proxy
from .source import COMPARED, PAST_MS, numbered, write
from .stage import same_items


def with_topics(process, names, partitions=1, replicas=1, config=None):
    source = Client(process.bootstrap, "read_committed")
    results(source.admin.create_topics([NewTopic(name, partitions, replicas, config=config or {}) for name in names]))
    TIMEOUT.until("the topics", lambda: set(names) <= set(source.admin.list_topics(timeout=TIMEOUT.seconds).topics))
    return source


def fill(producer, partitions, count, value):
    for topic, partition in partitions:
        for _ in range(count):
            producer.produce(topic, value, partition=partition)
    same(producer.flush(TIMEOUT.seconds), 0)


def through_proxy(stage, source, line, config=None, **options):
    proxy = stage.stack.enter_context(Proxy(source.bootstrap, **options))
    return stage.copy(line, {"security.protocol": "PLAINTEXT"} | (config or {}), proxy.address), proxy


def lines(copy):
    paths = sorted(copy.succeeds().directory.glob("topics/*"))
    return [json.loads(line) for path in paths for line in path.read_bytes().splitlines()]


def fetches_from(request, offset):
    """In a Fetch, the offset follows the leader epoch -1."""
    return api_key(request) == FETCH and position(offset) in request


def position(offset):
    return b"\xff" * 4 + offset.to_bytes(8) + b"\xff" * 4


def round_trips(topics, stage):
    source = with_topics(stage.plain().start(), [f"t{n}" for n in range(topics)], 600 // topics)
    partitions, producer = source.partitions("t.*"), Producer(source.settings | {"transactional.id": "filler"})
    producer.init_transactions(TIMEOUT.seconds)
    for value, count in (("c" * 1500, 16), ("a", 3), ("c" * 1500, 4), ("a", 3)):
        producer.begin_transaction()
        fill(producer, partitions, count, value)
        (producer.abort_transaction if value == "a" else producer.commit_transaction)(TIMEOUT.seconds)
    TIMEOUT.until("the markers", lambda: set(source.watermarks("t.*").values()) == {(0, 30)})
    committed = [*range(16), *range(21, 25)]
    for option, offsets in (("", committed), ("--last 10", committed[-10:])):
        copy, proxy = through_proxy(stage, source, f"--topic t.* {option}")
        same_items([line["offset"] for line in lines(copy)], offsets * 600)
        assert proxy.round_trips < 50, (option, proxy.round_trips)


test_600_partitions_take_few_round_trips = partial(round_trips, 1)
test_600_partitions_of_many_topics_take_few_round_trips = partial(round_trips, 200)


def test_little_is_read_past_the_end(stage):
    source = with_topics(stage.plain().start(), ["t"], 4)
    producer = Producer(source.settings | {"batch.num.messages": 10})
    for partition in range(4):
        write(producer, "t", numbered("x" * 1000, 2000), partition)
    copy, proxy = through_proxy(stage, source, f"--topic t --until {PAST_MS + 100_000} --grace 0s")
    same(len(lines(copy)), 400)
    assert proxy.fetched_bytes < 600_000, proxy.fetched_bytes


def test_brokers_are_read_in_parallel_and_a_hung_one_is_avoided(stage):
    directory = f"--dir={stage.directory() / 'cluster'}"
    source = with_topics(stage.process("cluster", directory).start(), ["t"], 30, 3)
    fill(Producer(source.settings | {"enable.idempotence": True}), source.partitions("t"), 5, "x")
    barriers = {api: threading.Barrier(3, timeout=TIMEOUT.seconds) for api in (LIST_OFFSETS, FETCH)}

    def wait_for_all_brokers(_, request):
        if barrier := barriers.get(api_key(request)):
            barrier.wait()
            barriers.pop(api_key(request), None)
        return request

    healthy, _ = through_proxy(stage, source, "--topic t", hook=wait_for_all_brokers)
    same((len(lines(healthy)), barriers), (150, {}))
    unanswered: list[int] = []

    def hang(broker, request):
        if broker != 2 or not (unanswered or api_key(request) == FETCH):
            return request
        unanswered.append(api_key(request))
        if len(unanswered) == 1:
            command = [str(nodes.ottla_binary()), "cluster", "restart", "2", directory]
            subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT.seconds)
        return None

    copy, _ = through_proxy(stage, source, "--topic t", {"request.timeout.ms": "10000"}, hook=hang)
    same(copy.succeeds().files(), healthy.files())
    same(unanswered, [FETCH])


def keyed(keys, minute):
    return [{"key": str(key), "value": "x" * 2000, "timestamp": PAST_MS + 60_000 * minute} for key in keys]


def cleaner_runs_before_fetches(numbers, stage):
    node = stage.plain(settings={"log.cleaner.backoff.ms": 50}).start()
    source = with_topics(node, ["t"], config=COMPARED["compacted"])
    producer = Producer(source.settings | {"batch.num.messages": 1})
    write(producer, "t", keyed(range(100), 0))
    fetches = []

    def overwrite_and_compact(_, request):
        if api_key(request) == FETCH:
            fetches.append(request)
            if len(fetches) in numbers:
                end = source.watermarks("t")["t", 0][1]
                # Each later timestamp rolls the segment.
                write(producer, "t", keyed(range(100), 2 * len(fetches)) + keyed([0], 2 * len(fetches) + 1))
                TIMEOUT.until("compaction", lambda: source.records("t")[0].offset >= end)
        return request

    copy, _ = through_proxy(stage, source, "--topic t --rate 200K", hook=overwrite_and_compact)
    records = Client(stage.load(copy).bootstrap).records("t")
    same(len({record.key for record in records}), 100)
    assert len(fetches) >= max(numbers) and "t-0 includes records that were written after" in copy.output, copy.output


test_compaction_before_the_first_fetch_loses_no_key = partial(cleaner_runs_before_fetches, [1])
test_repeated_compaction_between_fetches_loses_no_key = partial(cleaner_runs_before_fetches, [2, 3])


def test_a_timeout_is_not_a_gap(stage):
    source = with_topics(stage.plain().start(), ["t"], config={"cleanup.policy": "compact"})
    # With equal timestamps, a lookup by time cannot show that the second record exists either.
    write(Producer(source.settings | {"batch.num.messages": 1}), "t", numbered("x" * 20_000, 1) * 2)

    def empty(_, request):
        return request.replace(position(1), position(2)) if fetches_from(request, 1) else request

    def silent(_, request):
        return None if fetches_from(request, 1) else request

    config = {"request.timeout.ms": "4000", "default.api.timeout.ms": "4000"}
    for copy, _ in [through_proxy(stage, source, "--topic t", config, hook=hook) for hook in (empty, silent)]:
        copy.fails("Cannot read t-0 at offset 1")


def test_retention_moves_the_start_on_request_but_leaves_no_hole(stage):
    source = with_topics(stage.plain().start(), ["t"])
    write(Producer(source.settings | {"batch.num.messages": 1}), "t", numbered("x" * 20_000, 10))

    def deleting(at, below, option=""):
        def hook(_, request):
            if fetches_from(request, at):
                results(source.admin.delete_records([TopicPartition("t", 0, below)]))
            return request

        return through_proxy(stage, source, f"--topic t {option}", hook=hook)[0]

    allowed = "--allow-missing deleted-records"
    deleting(0, 1).fails(f"deleted before they could be read.*{allowed}")
    copy = deleting(1, 2, allowed)
    same([line["offset"] for line in lines(copy)], list(range(2, 10)))
    assert "starts at offset 2 instead of 1" in copy.output, copy.output
    same([line["offset"] for line in lines(deleting(4, 5, f"--last 7 {allowed}"))], list(range(5, 10)))
    deleting(6, 8, allowed).fails("deleted before they could be read")
    deleting(9, 10, f"--last 1 {allowed}").fails("deleted before they could be read")


def test_the_estimate_allows_for_compression_and_headers(stage):
    source = with_topics(stage.plain().start(), ["t"])
    producer = Producer(source.settings | {"compression.type": "zstd", "batch.num.messages": 500})
    write(producer, "t", [{"value": "x" * 640, "headers": [("h", "v")] * 3}] * 10_000)
    copy, _ = through_proxy(stage, source, "--topic t")
    assert re.search(r"(?s)KiB on the brokers.*needs about 10\.\d MiB", copy.succeeds().output), copy.output


def test_an_estimate_above_the_limit_warns_but_does_not_fail(stage):
    source = with_topics(stage.plain().start(), ["t"])
    for value, count in (("x" * 900_000, 1), ("x", 20_000)):
        write(Producer(source.settings), "t", [{"value": value}] * count)
    copy, _ = through_proxy(stage, source, "--topic t")
    assert len(lines(copy)) == 20_001 and "will probably exceed that limit" in copy.output, copy.output


def test_markers_and_aborted_records_do_not_decide_since_and_until(stage):
    source = with_topics(stage.plain().start(), ["t"])
    producer, records = Producer(source.settings | {"transactional.id": "replay"}), numbered("x", 100)
    producer.init_transactions(TIMEOUT.seconds)
    # The markers have the current time, which is years after that of the records.
    for part, is_committed in ((records[:10], True), (records[90:], False), (records[10:], True)):
        producer.begin_transaction()
        write(producer, "t", part)
        (producer.commit_transaction if is_committed else producer.abort_transaction)(TIMEOUT.seconds)
    TIMEOUT.until("the markers", lambda: source.watermarks("t")["t", 0] == (0, 113))
    since, until = f"--since {PAST_MS + 30_000}", f"--until {PAST_MS + 80_000}"
    cases = {since: range(30, 100), until: range(80), f"{since} {until}": range(30, 80), f"--last 1 {until}": [79]}
    for options, numbers in cases.items():
        copy, _ = through_proxy(stage, source, f"--topic t {options}")
        same([line["key"] for line in lines(copy)], [f"k{n}" for n in numbers])


def test_until_finds_the_records_after_one_from_a_fast_clock(stage):
    source, records = with_topics(stage.plain().start(), ["t"]), numbered("x", 100)
    records[5]["timestamp"] += 2 * 3_600_000
    write(Producer(source.settings), "t", [*records, {"key": "k100", "timestamp": PAST_MS}])
    before = [*range(5), *range(6, 80), 100]
    cases = {"": before, "--last 76": before[-76:], "--grace 3h": before, "--grace 1h": before[:5]}
    for option, numbers in cases.items():
        copy, _ = through_proxy(stage, source, f"--topic t --until {PAST_MS + 80_000} {option}")
        same([line["key"] for line in lines(copy)], [f"k{n}" for n in numbers])


def test_the_copy_waits_for_an_open_transaction(stage):
    source = with_topics(stage.plain().start(), ["t"])
    producer, records = Producer(source.settings | {"transactional.id": "slow"}), numbered("x", 5)
    producer.init_transactions(TIMEOUT.seconds)
    producer.begin_transaction()
    write(producer, "t", records[:2])
    write(Producer(source.settings), "t", records[2:])
    copy, _ = through_proxy(stage, source, "--topic t")
    TIMEOUT.until("the wait", lambda: "for an open transaction in t-0" in copy.output)
    producer.commit_transaction(TIMEOUT.seconds)
    same([line["offset"] for line in lines(copy)], list(range(5)))
