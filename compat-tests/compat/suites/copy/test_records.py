"""A copy has the source's records, offsets and group positions."""

from functools import partial

from confluent_kafka import Producer

from compat.harness import same
from compat.support.reader import TIMEOUT, Client

from .source import CODECS, COMPARED, DROPPED, NO_WAIT, write
from .stage import login, same_items

ALL = "|".join(COMPARED)
GAPS = f"{NO_WAIT},schemas:unusual"
EVERYTHING = f"--topic {ALL} --group billing {GAPS}"


def compare_everything(stage, broker):
    client = Client(broker.bootstrap)
    stage.compare(client, ALL)
    same_items(client.records("events|compacted", "billing"), stage.source.records("events|compacted", "billing"))
    assert "] ERROR " not in broker.log()


def test_three_nodes(stage):
    seed = stage.copy(EVERYTHING).succeeds().seed
    settings = ["--override=default.replication.factor=3", "--override=offsets.topic.num.partitions=1"]
    cluster = stage.process("cluster", "--dir=cluster", f"--seed={seed}", *settings).start()
    compare_everything(stage, cluster)
    same_items(Client(cluster.bootstrap).kcat("transactions"), stage.source.kcat("transactions"))


def test_restart_and_kill(stage):
    broker = stage.load(stage.copy(EVERYTHING))
    for end in (broker.kill, broker.stop):
        end()
        compare_everything(stage, broker.start())


def test_a_truncated_records_file_is_rejected(stage):
    copy = stage.copy("--topic events").succeeds()
    (file,) = copy.directory.glob("topics/*")
    file.write_bytes(b"".join(file.read_bytes().splitlines(keepends=True)[:-1]))
    broker = stage.plain("--seed", str(copy.seed)).launch()
    broker.timeout = TIMEOUT
    assert broker.ended() != 0 and "record_count is 23" in broker.log(), broker.log()


def test_a_second_copy_on_the_same_data_directory_is_rejected(stage):
    first, second = stage.copy("--topic events"), stage.copy("--topic events --last 1")
    broker = stage.load(first)
    broker.stop()
    for name, content in second.succeeds().files().items():
        (first.directory / name).write_bytes(content)
    broker.launch().timeout = TIMEOUT
    assert broker.ended() != 0 and "the topic events exists already" in broker.log(), broker.log()


def test_reset(stage):
    broker = stage.load(stage.copy(EVERYTHING), "--test-controls --admin-listener 0 --admin-file admin")
    broker.control("produce", topic="events", value="of a test")
    broker.tool("kafka-consumer-groups --group billing --reset-offsets --to-latest --topic events --execute")
    broker.control("reset")
    compare_everything(stage, broker)


def compare_with_kcat(topics, stage):
    client = stage.copied(" ".join([GAPS, *(f"--topic {topic}" for topic in topics)]))
    same({topic for topic, _ in client.partitions("[^_].*")}, set(topics))
    stage.compare(client, "|".join(topics))
    for topic in topics:
        wanted = stage.source.kcat(topic)
        assert wanted, topic
        same_items(client.kcat(topic), wanted)


test_unusual_keys_values_and_headers = partial(compare_with_kcat, ["unusual"])
test_old_future_and_missing_timestamps = partial(compare_with_kcat, ["timestamps"])
test_log_append_time = partial(compare_with_kcat, ["appended"])
test_aborted_and_open_transactions = partial(compare_with_kcat, ["transactions"])
test_compaction = partial(compare_with_kcat, ["compacted"])
test_deleted_records_and_empty_partitions = partial(compare_with_kcat, ["trimmed"])
test_every_codec = partial(compare_with_kcat, CODECS)
test_a_record_above_the_default_size_limit = partial(compare_with_kcat, ["large"])


def test_a_transaction_that_stays_open_fails_the_copy(stage):
    config = login("reader") | {"request.timeout.ms": "5000", "default.api.timeout.ms": "5000"}
    stage.copy("--topic transactions", config).fails(rf"ends the copy early in transactions-1 \(.*{NO_WAIT}")


def test_a_new_record_gets_the_sources_next_offset(stage):
    client = stage.copied(f"--topic transactions|trimmed {NO_WAIT}")
    producer = Producer(client.settings)
    ends = [(*partition, end) for partition, (_, end) in stage.source.watermarks("transactions|trimmed").items()]
    for topic, partition, _ in ends:
        write(producer, topic, [{"value": "new"}], partition)
    same([record[:3] for record in client.records("transactions|trimmed") if record.value == b"new"], ends)


def test_an_offset_finds_its_record(stage):
    client = stage.copied("--topic compacted")
    for offset in (0, 3, 7):
        same_items(client.records("compacted", offset=offset), stage.source.records("compacted", offset=offset))


def test_a_group_resumes_at_the_same_record(stage):
    client = stage.copied("--topic events|compacted --group billing")
    same(client.committed("billing"), stage.source.committed("billing"))
    same(client.groups(), ["billing"])
    with client.consumer("billing") as consumer:
        consumer.subscribe(["events"])
        first = TIMEOUT.until("a record", lambda: [each for each in consumer.consume(1, 0.1) if not each.error()])[0]
        same((first.partition(), first.offset(), first.value()), (0, 7, b"event 7"))


def test_group_positions_are_clamped_to_the_copy(stage):
    client = stage.copied(f"--topic events|transactions --last 5 --group billing --group audit {NO_WAIT}")
    positions = client.committed("billing") | client.committed("audit")
    wanted = {("events", 0): 15, ("events", 1): 3, ("transactions", 1): 20}
    same({partition: offset for partition, (offset, _) in positions.items()}, wanted)


def compare_slice(option, starts, stage):
    client = stage.copied(f"--topic events|compacted {option}")
    same(list(client.watermarks("events").values()), [(starts[0], 20), (starts[1], 3)])
    wanted = [record for record in stage.source.records("events") if record.offset >= starts[record.partition]]
    same_items(client.records("events"), wanted)
    stage.compare(client, "compacted")


test_last = partial(compare_slice, "--last 4", [16, 0])
test_since = partial(compare_slice, "--since 2020-01-01T00:00:12Z", [12, 3])


def test_last_counts_only_committed_records(stage):
    committed = stage.source.records("transactions")
    first, second = ([record for record in committed if record.partition == index] for index in (0, 1))
    client = stage.copied(f"--topic transactions --last 3 {NO_WAIT}")
    same_items(client.records("transactions"), first[-3:] + second[-3:])


def test_dropped_settings_are_listed_and_records_do_not_expire(stage):
    copy = stage.copy("--topic configured|events|compacted")
    client = Client(stage.load(copy).bootstrap)
    config = client.config("configured")
    for name, value in DROPPED.items():
        assert name in copy.output and config[name] != value, (name, config[name], copy.output)
    same([config[name] for name in ("retention.ms", "retention.bytes")], ["-1", "-1"])
    same(config["segment.bytes"], "123456789")
    same(client.config("events")["retention.ms"], "-1")
    same(client.config("compacted")["cleanup.policy"], "compact")
