"""A copy completes if a broker withholds large responses, as slow tiered storage and a quota make it do."""

from confluent_kafka import Producer

from compat import nodes
from compat.harness import same
from compat.suites.schema_registry.stage import TIMEOUT_SECONDS, RegistryNodes
from compat.support.client_process import ClientProcess
from compat.support.frames import api_key
from compat.support.reader import Client

from .proxy import FETCH, Hook
from .source import numbered, write
from .stage import CopyProcesses
from .test_reading import lines, position, through_proxy, with_topics

API_VERSIONS = 18
RECORDS = 600


def set_quota(stage: RegistryNodes, bootstrap: str, client_id: str, setting: str) -> None:
    line = f"--bootstrap-server {bootstrap} --alter --client {client_id} --add-config {setting}"
    log = stage.directory() / "log"
    with ClientProcess([str(nodes.ottla_binary()), "kafka-configs", *line.split()], log, env={}) as tool:
        assert tool.process.wait(TIMEOUT_SECONDS) == 0, log.read_text()


def filled(stage: CopyProcesses) -> Client:
    """Returns a source whose topic `t` has about 600 KB."""
    source: Client = with_topics(stage.plain().start(), ["t"])
    write(Producer(source.settings | {"batch.num.messages": 10}), "t", numbered("x" * 1000, RECORDS))
    return source


def store_that_delivers(bytes_max: int) -> Hook:
    """Makes a larger Fetch return no records and no error at once, by moving it to the end of the log."""

    def hook(_: int, request: bytes) -> bytes:
        if api_key(request) != FETCH:
            return request
        # The wait follows the client id, the tagged fields and the replica id. The limit is the third integer.
        wait = 14 + int.from_bytes(request[12:14]) + 5
        if int.from_bytes(request[wait + 8 : wait + 12]) <= bytes_max:
            return request
        asked = next(it for it in map(position, range(RECORDS)) if it in request)
        return request[:wait] + bytes(4) + request[wait + 4 :].replace(asked, position(RECORDS))

    return hook


def test_an_empty_response_is_followed_by_a_smaller_request(stage: CopyProcesses) -> None:
    copy, proxy = through_proxy(stage, filled(stage), "--topic t", hook=store_that_delivers(100_000))
    same([line["offset"] for line in lines(copy)], list(range(RECORDS)))
    assert proxy.round_trips < 100, proxy.round_trips


def test_a_store_that_delivers_nothing_is_named_with_a_remedy(stage: CopyProcesses) -> None:
    config = {"request.timeout.ms": "4000", "default.api.timeout.ms": "4000"}
    copy, _ = through_proxy(stage, filled(stage), "--topic t", config, hook=store_that_delivers(0))
    copy.fails("Cannot read t-0", "tiered storage", r"remote\.fetch\.max\.wait\.ms")


def test_a_fetch_quota_only_slows_the_copy(stage: CopyProcesses) -> None:
    source, requests = filled(stage), []
    # A broker allows ten seconds of the quota at once, which is two thirds of the topic.
    set_quota(stage, source.bootstrap, "ottla-copy", "consumer_byte_rate=40000")

    def note(_: int, request: bytes) -> bytes:
        requests.append(api_key(request))
        return request

    copy, _ = through_proxy(stage, source, "--topic t", hook=note)
    same([line["offset"] for line in lines(copy)], list(range(RECORDS)))
    # Each new connection begins with ApiVersions.
    fetches = [at for at, api in enumerate(requests) if api == FETCH]
    assert API_VERSIONS not in requests[fetches[0] : fetches[-1]], requests
