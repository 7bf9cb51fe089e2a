"""The producers and listeners of an application that keeps running. See compat/suites/resets."""

import json
import os
import sys
import threading
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer

Step = dict[str, Any]
STEP_SECONDS = 60


class Writer:
    def __init__(self, step: Step) -> None:
        self.is_transactional = step["transactional_id"] is not None
        own = {"transactional.id": step["transactional_id"]} if self.is_transactional else {}
        self.producer = Producer({"bootstrap.servers": step["bootstrap"], "log_level": 0, **own})
        if self.is_transactional:
            self.producer.init_transactions(STEP_SECONDS)

    def send(self, step: Step) -> None:
        if self.is_transactional:
            self.producer.begin_transaction()
        errors: list[KafkaError | None] = []
        for value in step["values"]:
            self.producer.produce(step["topic"], value, value, on_delivery=lambda error, _: errors.append(error))
        self.producer.flush(STEP_SECONDS)
        assert errors == [None] * len(step["values"]), errors
        if self.is_transactional:
            self.producer.commit_transaction(STEP_SECONDS)

    def close(self, _: Step) -> None:
        self.producer.purge()


class Listener:
    def __init__(self, step: Step) -> None:
        own = {"group.id": step["group"], "group.protocol": step["protocol"], "auto.offset.reset": step["start"]}
        if step["protocol"] == "classic":
            own["heartbeat.interval.ms"] = step["heartbeat_ms"]
        self.consumer = Consumer({"bootstrap.servers": step["bootstrap"], "log_level": 0, **own})
        self.consumer.subscribe([step["topic"]])
        self.values: list[str] = []
        self.is_open = True
        threading.Thread(target=self.listen).start()

    def listen(self) -> None:
        while self.is_open:
            message = self.consumer.poll(0.1)
            # Non-fatal errors, such as a missing topic, are only informational.
            if message is not None and (not (error := message.error()) or error.fatal()):
                self.values.append((message.value() or b"").decode())
        self.consumer.close()

    def received(self, _: Step) -> list[str]:
        return list(self.values)

    def close(self, _: Step) -> None:
        self.is_open = False


KINDS = {"producer": Writer, "listener": Listener}
CLIENTS: dict[str, object] = {}
OUTPUT = threading.Lock()


def take(step: Step) -> object:
    if step["step"] in KINDS:
        CLIENTS[step["client"]] = KINDS[step["step"]](step)
        return None
    client = CLIENTS.pop(step["client"]) if step["step"] == "close" else CLIENTS[step["client"]]
    return getattr(client, step["step"])(step)


def answer(step: Step) -> None:
    try:
        outcome = {"result": take(step)}
    except Exception as error:
        outcome = {"error": repr(error)}
    with OUTPUT:
        print(json.dumps({"id": step["id"], **outcome}), flush=True)


for line in sys.stdin:
    threading.Thread(target=answer, args=[json.loads(line)]).start()
os._exit(0)  # without waiting for steps that were given up
