"""No kill, delayed request, second run or other producer leaves a duplicate or a gap unnoticed."""

import contextlib
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import Producer, TopicPartition

from compat.harness import same
from compat.suites.copy.source import PAST_MS, write
from compat.suites.copy.stage import same_items
from compat.support.reader import TIMEOUT

from .stage import ALTER_CONFIGS, CHANGES, OFFSET_COMMIT, PRODUCE, Gate, Site, Stage, contents


@contextlib.contextmanager
def transactions(site):
    """Commits and aborts transactions in a new topic until the block ends."""
    name, done = site.create(), threading.Event()
    producer = Producer(site.settings | {"transactional.id": name})
    producer.init_transactions(TIMEOUT.seconds)

    def transact(number):
        producer.begin_transaction()
        for partition in range(2):
            write(producer, name, [{"value": str(number)}], partition)
        (producer.abort_transaction if number % 2 else producer.commit_transaction)(TIMEOUT.seconds)

    def repeat():
        for number in itertools.takewhile(lambda _: not done.wait(0.05), itertools.count(1)):
            transact(number)

    transact(0)
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield name
        finally:
            done.set()
        running.result()


def killed(site, copy, topic, api, number):
    """Kills a restore at one request, and completes it. Returns False if it has sent fewer requests of that API."""
    name = f"{topic}-killed-{api}-{number}"
    with Gate(site.bootstrap, number, [api]) as gate:
        command = site.restore(copy, f"--as {name}", gate)
        if not gate.stops(command):
            command.ends_with(0)
            return False
        command.kill()
        # Every other batch arrives only after the next run has completed.
        is_late = api == PRODUCE and number % 2 == 0
        if not is_late:
            gate.deliver()
        site.restore(copy, f"--as {name}").ends_with(0)
        if is_late:
            gate.deliver()
    site.compare(name, topic)
    return True


def kill_at_each_step(make_site, stage):
    site = make_site(stage)
    topic = site.filled({"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"})
    copy = site.copy(f"--topic {topic} --group {topic}")
    with transactions(site) as busy:
        for api in CHANGES:
            kills = next(number for number in itertools.count() if not killed(site, copy, topic, api, number))
            assert kills >= (6 if api == PRODUCE else 1), (api, kills)
        site.restore(site.copy(f"--topic {busy}"), f"--as {busy}-restored").ends_with(0)
    restored, original = site.records(f"{busy}-restored"), site.committed_only.records(busy)
    for partition in range(2):
        found, wanted = (contents([it for it in each if it.partition == partition]) for each in (restored, original))
        same_items(found, wanted[: max(len(found), 1)])


test_kill_at_each_step_on_three_nodes = partial(kill_at_each_step, Stage.three_nodes)
test_kill_at_each_step_on_kafka = partial(kill_at_each_step, Stage.kafka)


def test_the_leader_is_killed(stage):
    site = stage.three_nodes()
    topic = site.filled()
    with Gate(site.bootstrap, 1) as gate:
        command = site.restore(site.copy(f"--topic {topic} --group {topic}"), "--as restored", gate)
        leader, _ = gate.stops(command)
        # The batch is written, but its acknowledgement is lost.
        gate.deliver()
        stage.run(f"cluster kill {leader} {stage.cluster}").ends_with(0)
        gate.opened.set()
        command.ends_with(0)
    stage.run(f"cluster restart {leader} {stage.cluster}").ends_with(0)
    site.compare("restored", topic)


def two_runs(make_site, stage):
    site = make_site(stage)
    topic = site.filled()
    copy, line = site.copy(f"--topic {topic} --group {topic}"), f"--as {topic}-twice"
    with Gate(site.bootstrap, 1) as gate:
        first = site.restore(copy, line, gate)
        assert gate.stops(first)
        site.restore(copy, line).ends_with(0)
        site.compare(f"{topic}-twice", topic)
        with site.consumer(topic) as consumer:
            consumer.commit(offsets=[TopicPartition(f"{topic}-twice", 0, 12)], asynchronous=False)
        gate.opened.set()
        first.ends_with(0)
    same_items(contents(site.records(f"{topic}-twice")), contents(site.committed_only.records(topic)))
    same(site.committed(topic)[f"{topic}-twice", 0][0], 12)


test_two_runs_at_once = partial(two_runs, Stage.one_node)
test_two_runs_at_once_on_kafka = partial(two_runs, Stage.kafka)


def expired_producer(make_site, stage):
    site = make_site(stage)
    source = Site(stage, stage.plain().start().bootstrap)
    topic = source.filled({"retention.ms": "-1"}, PAST_MS)
    copy = source.copy(f"--topic {topic}")
    with Gate(site.bootstrap, 4, delay=0.1) as gate:
        command = site.restore(copy, through=gate)
        assert gate.stops(command)
        command.kill()
    site.restore(copy).ends_with(0)
    same_items(contents(site.records(topic)), contents(source.committed_only.records(topic)))


test_the_broker_forgets_the_producer_of_old_records = partial(expired_producer, Stage.forgetful_node)
test_kafka_forgets_the_producer_of_old_records = partial(expired_producer, Stage.kafka)


def overtaken(make_site, stage):
    """A run pauses before its first batch. Another one completes, and the broker forgets their producer."""
    site = make_site(stage)
    source = Site(stage, stage.plain().start().bootstrap)
    topic = source.filled({"retention.ms": "-1"}, PAST_MS)
    copy = source.copy(f"--topic {topic}")
    with Gate(site.bootstrap, 0, [ALTER_CONFIGS]) as gate:
        first = site.restore(copy, through=gate)
        assert gate.stops(first)
        site.restore(copy).ends_with(0)
        TIMEOUT.until("the producer's expiry", lambda: not any(site.knows_a_producer(topic, it) for it in (0, 1)))
        gate.opened.set()
        first.ends_with(0)
    same_items(contents(site.records(topic)), contents(source.committed_only.records(topic)))


test_a_run_that_was_overtaken_repeats_nothing = partial(overtaken, Stage.forgetful_node)
test_a_run_that_was_overtaken_repeats_nothing_on_kafka = partial(overtaken, Stage.kafka)


def test_another_producer_fails_this_run_and_the_next(stage):
    site = stage.one_node()
    copy = site.copy(f"--topic {site.filled()}")
    with Gate(site.bootstrap, 1) as gate:
        command = site.restore(copy, "--as restored", gate)
        assert gate.stops(command)
        write(Producer(site.settings), "restored", [{"value": "other"}])
        gate.opened.set()
        command.ends_with(1, "other records", "no retention")
    site.restore(copy, "--as restored").ends_with(1, "other records", "Nothing was changed")


def restamped(make_site, stage):
    """A tool that manages the topic reverts a setting of the hold."""
    site = make_site(stage)
    topic, key = site.filled(), "message.timestamp.type"
    copy, name = site.copy(f"--topic {topic}"), f"{topic}-restamped"
    with Gate(site.bootstrap, 1) as gate:
        command = site.restore(copy, f"--as {name}", gate)
        assert gate.stops(command)
        line = f"--bootstrap-server {site.bootstrap} --alter --topic {name} --add-config {key}=LogAppendTime"
        stage.run(f"kafka-configs {line}").ends_with(0)
        TIMEOUT.until("the setting", lambda: site.config(name)[key] == "LogAppendTime")
        gate.opened.set()
        command.ends_with(1, "replaced the timestamps")
    site.restore(copy, f"--as {name}").ends_with(1, "replaced the timestamps", "Nothing was changed")


test_replaced_timestamps_fail_this_run_and_the_next = partial(restamped, Stage.one_node)
test_replaced_timestamps_fail_this_run_and_the_next_on_kafka = partial(restamped, Stage.kafka)


def test_a_topic_that_gets_records_during_the_checks_stays_as_it_is(stage):
    site = stage.one_node()
    copy, used = site.copy(f"--topic {site.filled()}"), site.create()
    config = site.config(used)
    # The first such request only validates the settings.
    with Gate(site.bootstrap, 0, [ALTER_CONFIGS]) as gate:
        command = site.restore(copy, f"--as {used}", gate)
        assert gate.stops(command)
        write(Producer(site.settings), used, [{"value": "other"}])
        gate.opened.set()
        command.ends_with(1, "other records", "Nothing was changed")
    same((len(site.records(used)), site.config(used)), (1, config))


def test_an_unfinished_restore_is_not_continued_with_other_records(stage):
    site = stage.one_node()
    topic = site.filled()
    with Gate(site.bootstrap, 1) as gate:
        command = site.restore(site.copy(f"--topic {topic}"), "--as restored", gate)
        assert gate.stops(command)
        command.kill()
    site.restore(site.copy(f"--topic {topic} --last 9"), "--as restored").ends_with(1, "unfinished restore")


def test_files_that_change_after_their_check_fail_the_restore(stage):
    site = stage.one_node()
    copy = site.copy(f"--topic {site.filled()}")
    with Gate(site.bootstrap, 0, CHANGES) as gate:
        command = site.restore(copy, "--as restored", gate)
        assert gate.stops(command)
        (file,) = copy.glob("topics/*")
        file.write_text(file.read_text().replace("xx", "xy", 1))
        gate.opened.set()
        command.ends_with(1, "files changed")


def test_a_later_run_does_not_rewind_a_group(stage):
    site = stage.one_node()
    topic = site.filled()
    copy = site.copy(f"--topic {topic} --group {topic}")
    site.restore(copy, "--as restored").ends_with(0)
    with site.consumer(topic) as consumer:
        consumer.commit(offsets=[TopicPartition("restored", 0, 12)], asynchronous=False)
    with Gate(site.bootstrap, 0, [OFFSET_COMMIT]) as gate:
        site.restore(copy, "--as restored", gate).ends_with(0, "already restored")
    same(site.committed(topic)["restored", 0][0], 12)
