"""A quota of the target only slows a restore down, also if one throttle outlasts the client's timeouts."""

from confluent_kafka import Producer

from compat.harness import same
from compat.suites.copy.proxy import Proxy
from compat.suites.copy.source import write
from compat.suites.copy.test_throttles import set_quota
from compat.support.frames import api_key

from .stage import PRODUCE, Stage, contents

THROTTLED = "The cluster throttles this command"


def with_short_timeouts(stage: Stage) -> str:
    path = stage.directory() / "client.properties"
    path.write_text("request.timeout.ms=4000\ndefault.api.timeout.ms=4000\n")
    return f"--command-config {path}"


def test_a_mutation_quota_that_the_validation_exhausts_is_waited_for(stage: Stage) -> None:
    source, site = stage.one_node(), stage.one_node()
    # The burst is 11 seconds of the rate, which is 55 partitions. Validating the first two topics exceeds it.
    names = [source.create(partitions) for partitions in (40, 40, 1)]
    for name in names:
        write(Producer(source.settings), name, [{"value": name}])
    set_quota(stage, site.bootstrap, "ottla-restore", "controller_mutation_rate=5")
    site.restore(source.copy(f"--topic {'|'.join(names)}"), with_short_timeouts(stage)).ends_with(0, THROTTLED)
    for name in names:
        same(contents(site.records(name)), contents(source.records(name)))


def test_kafka_topics_does_not_wait_for_a_mutation_quota(stage: Stage) -> None:
    site = stage.one_node()
    set_quota(stage, site.bootstrap, "adminclient-1", "controller_mutation_rate=1")
    create = f"kafka-topics --bootstrap-server {site.bootstrap} --create"
    # This overdraws the burst by 49 seconds, which a retry would outlast within its timeout of a minute.
    stage.run(f"{create} --topic first --partitions 60").ends_with(0)
    stage.run(f"{create} --topic second").ends_with(1, "The throttling quota has been exceeded")


def test_no_batch_is_sent_to_a_broker_that_throttles_the_producer(stage: Stage) -> None:
    source, site = stage.one_node(), stage.one_node()
    topic = source.create(1)
    write(Producer(source.settings), topic, [{"value": "x" * 100_000}] * 24)
    copy = source.copy(f"--topic {topic}")
    # Ten seconds of the quota are about two of the five batches, so the throttle of the third outlasts the timeouts.
    set_quota(stage, site.bootstrap, "ottla-restore", "producer_byte_rate=100000")
    requests = []

    def note(_: int, request: bytes) -> bytes:
        requests.append(api_key(request))
        return request

    with Proxy(site.bootstrap, hook=note) as proxy:
        site.restore(copy, with_short_timeouts(stage), through=proxy).ends_with(0, THROTTLED)
    same(contents(site.records(topic)), contents(source.records(topic)))
    # A batch that timed out on a muted connection would be sent again.
    same(requests.count(PRODUCE), 5)
