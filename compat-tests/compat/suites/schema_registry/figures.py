"""Measures the registry's resource use. The results are printed, and never fail the suite."""

import statistics
import time

from compat.runner import Case
from tooling import probe

from . import records
from .stage import IS_FULL, RegistryNodes, RegistryProcess, avro, has

STARTS, SCHEMAS = (21, 10_000) if IS_FULL else (1, 500)
OPTION = ["--schema-registry", "0", "--schema-registry-file", "registry"]


def show(case: Case) -> None:
    stage = case.enter(RegistryNodes(case))
    starts: dict[str, list[tuple[float, float]]] = {"without": [], "with": []}
    # Alternate the runs, so that the machine's load affects both equally.
    for name, words in [("without", []), ("with", OPTION)] * STARTS:
        node, begin = stage.plain("--ephemeral", *words), time.monotonic()
        node.start()
        starts[name].append(((time.monotonic() - begin) * 1000, resident_mib(node)))
        node.stop()
    for name, pairs in starts.items():
        ms, mib = map(statistics.median, zip(*pairs, strict=True))
        print(f"  {name} the option: ready after {ms:.0f} ms, {mib:.1f} MiB idle (medians of {STARTS} starts)")
    node = stage.node()
    records.create(node)
    bodies = [avro(f"Order{at}", None, **{f"field{number}": "string" for number in range(10)}) for at in range(SCHEMAS)]
    records.write(node, *(records.schema_record(f"s{at}", 1, at, body) for at, body in enumerate(bodies, 1)))
    node.stop()
    begin = time.monotonic()
    has(node.start().registry.get(f"/schemas/ids/{SCHEMAS}"), **bodies[-1])
    ms = (time.monotonic() - begin) * 1000
    print(
        f"  {SCHEMAS:,} schemas of ten fields: first answer {ms:.0f} ms after a restart, {resident_mib(node):.1f} MiB"
    )


def resident_mib(node: RegistryProcess) -> float:
    assert node.running
    return probe.memory(node.running.pid).resident_mib
