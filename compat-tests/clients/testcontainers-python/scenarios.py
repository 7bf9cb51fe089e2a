"""Testcontainers' module starts the image that $IMAGE names; a group reads the $VALUE that was written."""

import os
from http.client import HTTPConnection

from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer, RedpandaContainer


def main(mode: str, image: str, value: str) -> None:
    container = RedpandaContainer(image) if mode == "redpanda" else KafkaContainer(image)
    if mode == "registry":
        container.with_env("OTTLA_SCHEMA_REGISTRY", "8081").with_exposed_ports(8081)
    with container.with_kraft() if mode == "kraft" else container as kafka:
        print("started", flush=True)
        if mode in ("registry", "redpanda"):
            registry = HTTPConnection(kafka.get_container_host_ip(), int(kafka.get_exposed_port(8081)))
            registry.request("GET", "/subjects")
            print("subjects", registry.getresponse().read().decode().strip())
        servers = {"bootstrap.servers": kafka.get_bootstrap_server()}
        producer = Producer(servers)
        producer.produce("orders", value.encode())
        producer.flush(60)
        consumer = Consumer({**servers, "group.id": "readers", "auto.offset.reset": "earliest"})
        consumer.subscribe(["orders"])
        for record in consumer.consume(1, 60):
            print("read", (record.value() or b"").decode())
        consumer.close()


main(os.environ["MODE"], os.environ["IMAGE"], os.environ["VALUE"])
