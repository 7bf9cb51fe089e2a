"""Runs one form of the soak suite. The tables are printed also after a failure, SIGTERM or SIGINT."""

import contextlib
import dataclasses
import os
import re
import time
from collections import Counter

from compat import capabilities
from compat.runner import Case, Run, Test
from compat.support.markdown_table import markdown

from . import forms, samples, tables
from .stage import COMPACTED, SoakCluster

ERROR = r"\] ERROR "
COUNTED_LINES = {"compactions": COMPACTED, "repairs": "Repaired offsets", "ERROR lines": ERROR}


def tests(run: Run) -> list[Test]:
    minutes, begin = run.options.minutes or 0, time.monotonic()
    form = forms.sizing() if run.options.sizing else forms.long(minutes) if minutes else forms.short()

    def print_cpu_time() -> None:
        seconds = sum(os.times()[:4])
        print(f"  {seconds:.0f} s of CPU time in all processes, or {seconds / (time.monotonic() - begin):.2f} cores")

    run.at_end(print_cpu_time)
    return [Test(form.name, lambda case: soak(case, form), deadline_seconds=3600 + 2 * 60 * minutes)]


def soak(case: Case, form: forms.Form) -> None:
    if why := capabilities.why_no_proc():
        case.report.cannot_run("samples of memory, descriptors, threads and deleted files", why)
    stage = case.enter(SoakCluster(case, form.settings))
    sampling = contextlib.nullcontext() if why else stage.sampler.running(form.files_interval_seconds)
    try:
        with sampling, stage.start_clients():
            play(stage, form)
    finally:
        if not why:
            print_samples(stage)
        print_counts(stage)
    if form.memory_limit_bytes and not why:
        limit = form.memory_limit_bytes / samples.MIB
        for node in stage.nodes:
            peak = tables.peak(stage.phases, node.id, samples.Quantity.MEMORY)
            case.check(f"node {node.id} stays within {limit:.0f} MiB", peak and peak <= limit, f"{peak} MiB")


def play(stage: SoakCluster, form: forms.Form) -> None:
    stage.call("start", topics=[dataclasses.asdict(topic) | {"settings": topic.settings()} for topic in form.topics])
    print(f"  {sum(topic.partitions for topic in form.topics)} partitions, {stage.totals['clients']} steady clients")
    stage.wait_until_in_sync()
    form.steps(stage)
    stage.begin("reading again")
    stage.call("write", count=0)
    stage.call("drain")
    stage.call("reread")
    # The clients fail at the first wrong record, so it only remains to check that there were any.
    stage.case.check("every acknowledged record is read exactly once", stage.totals.get("records"), "none was written")
    stage.check_deleted_files("after retention and compaction")
    stage.check_alarms("under load and restarts")
    stage.begin("deleting the topics")
    stage.call("delete")

    def directories() -> list[str]:
        return [path.name for node in stage.nodes for path in node.data.glob("[!_]*-[0-9]*") if path.is_dir()]

    stage.wait("the directories of deleted topics are removed", lambda: not directories(), lambda: directories()[:10])
    stage.check_deleted_files("after the topics are deleted")
    stage.check_alarms("up to the end")
    stage.begin("empty")
    stage.hold(form.empty_seconds)
    stage.sampler.complete_phase()


def print_samples(stage: SoakCluster) -> None:
    print()
    for node in stage.nodes:
        print(tables.of_node(stage.phases, node.id))
    print(f"Peak RssAnon in MiB. The longest gap between samples was {stage.sampler.gap_seconds_max * 1000:.0f} ms.\n")
    print(tables.overview(stage.phases, [node.id for node in stage.nodes]))


def print_counts(stage: SoakCluster) -> None:
    rows = [["node", "restarts", *COUNTED_LINES]]
    for node in stage.nodes:
        counts = (len(node.lines(pattern)) for pattern in COUNTED_LINES.values())
        rows.append([str(number) for number in (node.id, stage.restarts[node.id], *counts)])
    print(markdown(rows))
    errors = (line.partition("] ")[2] for node in stage.nodes for line in node.lines(ERROR))
    for line, count in Counter(re.sub(r"\d+", "N", line) for line in errors).most_common(5):
        print(f"  {count} times: {line}")
    print("  " + ", ".join(f"{name}: {count:,}" for name, count in stage.totals.items()), flush=True)
