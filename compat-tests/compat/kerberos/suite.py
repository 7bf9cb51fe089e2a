"""Implements `scripts/compat kerberos`. Running the cases on Apache Kafka validates their expectations.

The full size runs them on both brokers, and adds Sarama and a cluster of both.
"""

import contextlib
import os
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from unittest import mock

from .. import summary, tools
from ..secured.stage import Tools, Unexpected
from ..waiting import StepFailed
from . import with_clients, with_cluster, with_manual, with_tickets, with_tools
from .realm import Realm
from .stage import OTHER, KerberosNodes, Realms

ON_A_NODE = {"clients": with_clients.run, "tickets": with_tickets.run, "tools": with_tools.run}
OF_OTTLA = {"manual": with_manual.run, "cluster": with_cluster.run}


def main(target: str, only: list[str] | None) -> int:
    report, parts = summary.Report("kerberos"), only or [*ON_A_NODE, *OF_OTTLA]
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-compat-kerberos-")))
        realms = Realms(directory, stack.enter_context(Realm(directory)), stack.enter_context(Realm(directory, OTHER)))
        realms.populate()
        options = realms.java_options()
        with mock.patch.dict(os.environ, JAVA_TOOL_OPTIONS=" ".join(options)):
            jvm = stack.enter_context(tools.ToolJvm())
        official, native = Tools("official", directory, options, jvm), Tools("native", directory, options)
        stage = KerberosNodes(target, report, official, native, realms)
        if chosen := [part for part in parts if part in ON_A_NODE]:
            for broker in dict.fromkeys([target, "kafka"] if stage.is_full else [target]):
                timed(report, f"a node of {broker}", partial(on_a_node, replace(stage, target=broker), chosen))
        for part in parts:
            if part in OF_OTTLA and target == "ottla":
                timed(report, part, partial(OF_OTTLA[part], stage))
    return report.close()


def on_a_node(stage: KerberosNodes, parts: list[str]) -> None:
    with stage.node() as single:
        for part in parts:
            timed(stage.report, f"{stage.target}: {part}", partial(ON_A_NODE[part], stage, single))
        stage.keeps_secrets(stage.target, single.node)


def timed(report: summary.Report, part: str, run: Callable[[], None]) -> None:
    begin = time.monotonic()
    try:
        run()
    except (Unexpected, StepFailed, RuntimeError, OSError) as why:
        report.check(f"{part}: runs to its end", False, why)
    print(f"  {part}: {time.monotonic() - begin:.0f} s", flush=True)
