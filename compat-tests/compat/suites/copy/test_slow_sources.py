"""A copy copes with a slow connection to the brokers, and with a distant registry that changes meanwhile."""

import json
import re
import threading
import urllib.error
import urllib.request

from confluent_kafka import Producer

from compat.harness import same
from compat.support.frames import api_key
from compat.support.reader import TIMEOUT

from .gateway import http_mock
from .proxy import FETCH
from .source import numbered, write
from .test_reading import lines, through_proxy, with_topics


def test_a_failed_fetch_is_retried_with_a_smaller_size(stage):
    source = with_topics(stage.plain().start(), ["t"])
    write(Producer(source.settings | {"batch.num.messages": 10}), "t", numbered("x" * 1000, 500))

    def drop_large_fetches(_, request):
        # The limit follows the client id, the tagged fields and three integers.
        at = 14 + int.from_bytes(request[12:14]) + 13
        if api_key(request) == FETCH and int.from_bytes(request[at : at + 4]) > 200_000:
            raise ConnectionResetError
        return request

    copy, _ = through_proxy(stage, source, "--topic t", hook=drop_large_fetches)
    same([line["offset"] for line in lines(copy)], list(range(500)))


def enum(name, *symbols):
    return {"schema": json.dumps({"type": "enum", "name": name, "symbols": symbols})}


def with_id(id):
    return {"value": b"\0" + id.to_bytes(4) + b"\0"}


def test_registry_requests_overlap(stage):
    node, names = stage.node(), ["t0", "t1", "t2"]
    source = with_topics(node, names)
    for name in names:
        write(Producer(source.settings), name, [with_id(node.registry.register(f"{name}-value", enum(name, "A")))])
    barriers: dict[str, threading.Barrier] = {}

    def wait_for_all_topics(path, _):
        if not path.startswith(("/subjects?", "/config?")):
            barriers.setdefault(re.sub(r"\d", "", path), threading.Barrier(len(names))).wait(TIMEOUT.seconds)
        try:
            with urllib.request.urlopen(node.registry.url + path, timeout=TIMEOUT.seconds) as response:
                return 200, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    copy, _ = through_proxy(stage, source, f"--topic t.* --schema-registry {http_mock(stage, wait_for_all_topics)}")
    same((len(lines(copy)), len(list(copy.directory.glob("schemas/*")))), (3, 3))
    assert barriers and not any(barrier.broken for barrier in barriers.values()), barriers


def test_a_version_registered_during_the_copy_is_not_marked_as_deleted(stage):
    node = stage.node()
    source = with_topics(node, ["t"])
    write(Producer(source.settings), "t", [with_id(node.registry.register("t-value", enum("e", "A")) + 1)])

    def register(_, request):
        if api_key(request) == FETCH:
            node.registry.register("t-value", enum("e", "A", "B"))
        return request

    copy, _ = through_proxy(stage, source, f"--topic t --schema-registry {node.registry.url}", hook=register)
    same(stage.load(copy).registry.get("/subjects/t-value/versions"), [1, 2])
