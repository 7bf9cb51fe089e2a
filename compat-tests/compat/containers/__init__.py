"""The container image under a real engine: its contract, the modules of testcontainers, and compose files.

What has to be fetched or built is so first. The cases then run in namespaces without a way out (engine.py), from __main__.py.
"""

import re
import tempfile
from pathlib import Path

from .. import cache, summary
from . import engine, harnesses


def main(only: str, startup_runs: int | None) -> int:
    if why := engine.missing():
        report = summary.Report("containers")
        report.cannot_run("all", why)
        report.close()
        return len(report.failed)
    with tempfile.TemporaryDirectory(prefix="ottla-containers-") as directory:
        engine.build_image(Path(directory, engine.ARCHIVE))
        cache.kafka_jars()
        if startup_runs:
            return engine.isolated(Path(directory), "startup", str(startup_runs))
        for use in harnesses.USES:
            if re.search(only, use.name) and not use.is_left_out():
                use.command()
        return engine.isolated(Path(directory), "cases", only)
