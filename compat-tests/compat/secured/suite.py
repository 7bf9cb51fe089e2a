"""`scripts/compat security`. With `--against kafka` the same cases show that what they expect is what Apache Kafka does."""

import contextlib
import importlib
import os
import tempfile
import time
from pathlib import Path
from unittest import mock

from .. import summary, tools
from . import issuer, variants, with_clients
from .stage import Stage, Tools, Unexpected

PARTS = ("stores", "clients", "tools", "cluster", "strimzi", "secrets")


def fetch() -> None:
    variants.all_forms()
    with_clients.programs()


def main(target: str, only: list[str] | None) -> int:
    report = summary.Report("security")
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-compat-security-")))
        provider = stack.enter_context(issuer.serving(directory))
        options = [provider.java_option()]
        with mock.patch.dict(os.environ, JAVA_TOOL_OPTIONS=" ".join(options)):
            jvm = stack.enter_context(tools.ToolJvm())
        stage = Stage(target, report, Tools("official", directory, options, jvm), Tools("native", directory, options), provider)
        for part in only or PARTS:
            begin = time.monotonic()
            try:
                importlib.import_module(f"{__package__}.with_{part}").run(stage)
            except (Unexpected, RuntimeError, OSError) as why:
                report.check(f"{part}: runs to its end", False, why)
            print(f"  {part}: {time.monotonic() - begin:.0f} s", flush=True)
    return report.close()
