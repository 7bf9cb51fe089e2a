"""Lists the cases for each language and seed."""

import re
from functools import partial

from compat.runner import Case, Run, Test

from .figures import figures
from .programs import LANGUAGES
from .stage import run_tests

# The packages print the broker's warning if a run under chaos has shown nothing.
NO_FAULT = "injected no fault"


def tests(run: Run) -> list[Test]:
    modes: dict[str, dict[str, str]] = {"default": {}}
    for seed in range(1, run.options.seeds + 1):
        modes[f"seed-{seed}"] = {"OTTLA_STRICT": "1", "OTTLA_CHAOS": str(seed)}
    return [
        *(Test(f"calls/{language}", partial(calls, language)) for language in LANGUAGES if language != "python"),
        *(
            Test(f"checkout/{language}/{mode}", partial(checkout, language, variables), family=f"checkout/{language}")
            for mode, variables in modes.items()
            for language in LANGUAGES
        ),
        Test("figures", figures, is_alone=True),
    ]


def calls(language: str, case: Case) -> None:
    program = LANGUAGES[language]()
    output = run_tests(case, program.calls)
    assert re.search(program.passed.format(program.calls_count), output), output


def checkout(language: str, variables: dict[str, str], case: Case) -> None:
    program = LANGUAGES[language]()
    output = run_tests(case, program.checkout, **variables)
    assert re.search(program.passed.format(1), output) and NO_FAULT not in output, output
