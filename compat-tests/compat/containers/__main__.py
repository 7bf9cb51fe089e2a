"""The part of the suite that runs inside `engine.isolated`: `cases PATTERN` or `startup RUNS`."""

import re
import sys
import time
import traceback
from collections.abc import Callable

from .. import summary
from . import bitnami, compose, contract, declared, engine, harnesses, modules, older_files, redpanda, schema_registry, startup, strict, system


def run_cases(only: str) -> int:
    report = summary.Report("containers")
    cases: dict[str, Callable[[], None] | None] = {
        **{f"contract {case.__name__}": case for case in contract.CASES},
        **{f"system {case.__name__}": case for case in system.CASES},
        **{f"declared {case.__name__}": case for case in declared.CASES},
        **{f"older-files {case.__name__}": case for case in older_files.CASES},
        **{f"bitnami {case.__name__}": case for case in bitnami.CASES},
        **{f"redpanda {case.__name__}": case for case in redpanda.CASES},
        **{f"modules {case.__name__}": case for case in modules.CASES},
        **{f"strict {case.__name__}": case for case in strict.CASES},
        **{f"schema-registry {case.__name__}": case for case in schema_registry.CASES},
        **{use.name: None if use.is_left_out() else use.check for use in harnesses.USES},
        **{f"compose {project.name}": project.check for project in compose.PROJECTS},
    }
    for name, case in cases.items():
        if not re.search(only, name):
            continue
        if case is None:
            report.skip(name, "long to fetch and build: OTTLA_CONTAINERS=full runs it")
            continue
        begin = time.monotonic()
        try:
            case()
            report.check(name, True)
        except engine.FAILURES:
            report.check(name, False, traceback.format_exc(-3) + engine.last_lines())
        engine.remove_containers()
        print(f"  {name}: {time.monotonic() - begin:.1f} s", flush=True)
    return report.close()


_, what, argument = sys.argv
with engine.running():
    sys.exit(run_cases(argument) if what == "cases" else startup.main(int(argument)))
