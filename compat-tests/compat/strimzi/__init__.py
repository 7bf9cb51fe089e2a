"""What Strimzi's operator expects of the Kafka container. The suite plays the operator, as no package has it.

The change from a real Kafka runs on loopback. The pods then run on the chart suite's Kubernetes, from __main__.py.
"""

import re
import shutil
import tempfile
from pathlib import Path

from .. import clients, harness, summary
from ..chart import kubernetes
from ..containers import engine
from . import from_kafka


def main(only: str) -> int:
    report = summary.Report("strimzi")
    for run in (from_kafka.three_controllers, from_kafka.one_controller):
        if re.search(only, name := f"from_kafka_{run.__name__}"):
            harness.run_case(harness.Case(name, harness.OTTLA, report), run)
    if only.startswith("from_kafka"):
        return int(report.close())
    why = engine.missing() if shutil.which("micromamba") else "there is no micromamba to install Kubernetes with"
    if why:
        report.cannot_run("on Kubernetes", why)
    return max(int(report.close()), 0 if why else abs(on_kubernetes(only)))


def on_kubernetes(only: str) -> int:
    python = clients.virtual_environment("librdkafka", clients.CLIENTS / "librdkafka" / "requirements.txt")
    with tempfile.TemporaryDirectory(prefix="ottla-strimzi-") as directory:
        engine.build_image(Path(directory, engine.ARCHIVE))
        return kubernetes.isolated(python, Path(directory), only, package=__name__)
