"""The JVM that loads the brokers in the benchmarks of tiered storage: `bench/Tiers.java`."""

import contextlib
import json
import subprocess
from collections.abc import Iterator

from compat import cache
from compat.harness import Node


class Client:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def ask(self, node: Node, *words: object) -> list[float]:
        assert self.process.stdout
        print(node.bootstrap, "-", *words, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        if not answer:
            raise RuntimeError(f"the client has failed at {words} on {node.name}\n{node.tail()}")
        return [float(number) for number in json.loads(answer)]


@contextlib.contextmanager
def java_client() -> Iterator[Client]:
    classes = cache.java_classes("bench-tiers", [cache.COMPAT / "bench" / "Tiers.java"])
    flags = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    command = ["java", *flags, "-cp", cache.classpath(classes), "Tiers"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Client(process)
        finally:
            process.kill()
