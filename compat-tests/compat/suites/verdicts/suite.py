"""Lists a case for each program in kafka.json, compares the verdicts, and prints the tables."""

import re
import statistics
from dataclasses import dataclass
from functools import partial

from compat import harness, nodes, summary
from compat.runner import Case, Run, Test

from . import programs, recording
from .programs import Outcome, Program
from .recording import Recorded, Verdict

RECORDING_DEADLINE_SECONDS = 4 * 3600
SEEDS = range(1, 11)
# Each change is late in four of any five consecutive seeds.
PATIENT_SEEDS = range(1, 6)
NOTICE = re.compile(r"(?m)^ottla: This can fail on Kafka: .*--strict")
# Without --strict, these get the notice. Programs that always pass on Kafka must not get it.
WITH_NOTICE = {
    "kafka-go/produce-to-missing-topic",
    "kafka-go/subscribe-to-missing-topic",
    "kafkajs/subscribe-to-missing-topic",
    "nestjs/subscribe-to-missing-topic",
}
# These fail only if the client is not stalled between two steps, on Kafka too. So they get several runs to fail.
NEED_A_PROMPT_CLIENT = {"kafka-go/first-group-offsets", "librdkafka/poll-once"}
PROMPT_RUNS_MAX = 10
# These count as disagreements, even in a run in which they happen to agree.
DISAGREEMENTS = {
    "librdkafka/list-reports-missing-topic": (
        "it fails on Kafka if the topic appears between librdkafka's two Metadata requests, "
        "and chaos only makes topics appear later"
    ),
}


@dataclass
class Comparison:
    program: Program
    kafka: Recorded
    default: Outcome | None
    # For a flaky program, this is the run with the last seed that was tried.
    strict: Outcome
    seed: int | None = None

    @property
    def agrees(self) -> bool:
        return str(self.program) not in DISAGREEMENTS and matches(self.strict, self.kafka)


def tests(run: Run) -> list[Test]:
    if run.options.record:
        # The programs share brokers, and a new one is only known after a build. So one case takes the whole pattern.
        pattern = "|".join(run.options.only) or ".*"
        run.options.only = [pattern]
        return [Test(pattern, partial(recording.record, pattern), deadline_seconds=RECORDING_DEADLINE_SECONDS)]
    comparisons: dict[str, Comparison] = {}

    def steps(kafka: Recorded, case: Case) -> None:
        comparisons[case.name] = comparison = compare(case, programs.named(case.name), kafka)
        check_verdict(comparison, case.report)
        check_notice(comparison, case.report)
        if comparison.program.name.startswith("patient"):
            check_races_end(case, comparison.program)

    if not harness.IS_GATE:
        run.at_end(partial(print_tables, comparisons))
    listed = [
        Test(name, partial(steps, kafka))
        for name, kafka in recording.load().items()
        if not (harness.IS_GATE and name in DISAGREEMENTS)
    ]
    # The inventory builds all programs, so no compiler competes with the other cases.
    return [Test("inventory", inventory, is_alone=True), *listed]


def inventory(case: Case) -> None:
    names, recorded = set(map(str, programs.matching(""))), recording.load()
    missing = "|".join(sorted(names - recorded.keys()))
    assert not missing, f"Kafka's verdict is missing. Run: scripts/compat verdicts --record --only '{missing}'"
    unknown = {*recorded, *WITH_NOTICE, *NEED_A_PROMPT_CLIENT, *DISAGREEMENTS} - names
    case.check("every listed program exists", not unknown, sorted(unknown))


def compare(case: Case, program: Program, kafka: Recorded) -> Comparison:
    default = on_ottla(case, program) if not harness.IS_GATE or is_notice_sampled(program, kafka) else None
    if kafka.verdict is not Verdict.FLAKY:
        for _ in range(PROMPT_RUNS_MAX if str(program) in NEED_A_PROMPT_CLIENT else 1):
            if (strict := on_ottla(case, program, "--strict")).code:
                break
        return Comparison(program, kafka, default, strict)
    for seed in SEEDS:
        strict = with_races(case, program, seed)
        if matches(strict, kafka):
            break
    return Comparison(program, kafka, default, strict, seed)


def is_notice_sampled(program: Program, kafka: Recorded) -> bool:
    """The notice is about missing topics, so the sample has those programs of every client, and the others of two."""
    is_checked = str(program) in WITH_NOTICE or kafka.verdict is Verdict.PASSES
    # These are the libraries that can get the notice.
    return is_checked and ("missing-topic" in program.name or program.client in ("kafka-go", "kafkajs"))


def on_ottla(case: Case, program: Program, *flags: str) -> Outcome:
    options = [f"--seed={programs.FOLDER / 'seed.yaml'}", *flags]
    options += harness.overrides(program.settings)
    # Raised waits also make the races last longer, and a patient program tests their real lifetimes.
    real_waits = ["env", "-u", "OTTLA_TEST_WAIT_MS_MIN"] if program.name.startswith("patient") else []
    return programs.run(case, [*real_waits, nodes.ottla_binary(), "run", *options, "--", *program.command])


def with_races(case: Case, program: Program, seed: int) -> Outcome:
    return on_ottla(case, program, "--strict", f"--chaos={seed}", "--chaos-only=races")


def matches(run: Outcome, kafka: Recorded) -> bool:
    return run.code == 0 if kafka.verdict is Verdict.PASSES else run.code != 0 and run.error in kafka.failures


def check_verdict(comparison: Comparison, report: summary.Report) -> None:
    name, kafka, strict = str(comparison.program), comparison.kafka, comparison.strict
    case = f"{name} {kafka.verdict.value}"
    if name in DISAGREEMENTS:
        report.skip(case, f"a known disagreement: {DISAGREEMENTS[name]}")
        return
    report.check(case, comparison.agrees, f"\nKafka: {kafka}\nOttla with --strict: {strict.error or strict}")
    if comparison.agrees and comparison.seed:
        print(f"  {name}: fails with seed {comparison.seed}")


def check_races_end(case: Case, program: Program) -> None:
    failed = {seed: run.error or str(run) for seed in PATIENT_SEEDS if (run := with_races(case, program, seed)).code}
    case.report.check(f"{program} outlasts the races", not failed, f"it fails with these seeds: {failed}")


def check_notice(comparison: Comparison, report: summary.Report) -> None:
    name, default, strict = str(comparison.program), comparison.default, comparison.strict
    if not default:
        return
    notices = len(NOTICE.findall(default.output))
    if name in WITH_NOTICE:
        report.check(f"{name} passes with one notice by default", (default.code, notices) == (0, 1), default)
        report.check(f"{name} gets no notice with --strict", not NOTICE.search(strict.output), strict)
    elif comparison.kafka.verdict is Verdict.PASSES:
        report.check(f"{name} passes without a notice by default", (default.code, notices) == (0, 0), default)
    elif comparison.kafka.verdict is Verdict.FAILS and (default.code, notices) == (0, 0):
        print(f"  {name}: always fails on Kafka, but passes by default without a notice")


def print_tables(by_name: dict[str, Comparison]) -> None:
    if comparisons := [by_name[name] for name in sorted(by_name)]:
        print_agreement(comparisons)
        print_times([each for each in comparisons if each.kafka.first_record_ms])


def print_agreement(comparisons: list[Comparison]) -> None:
    print_row("same verdict as on Kafka", "programs", "default", "--strict")
    rows = {verdict.value: [each for each in comparisons if each.kafka.verdict is verdict] for verdict in Verdict}
    for title, row in (rows | {"total": comparisons}).items():
        by_default = sum(matches(each.default, each.kafka) for each in row if each.default)
        print_row(title, len(row), by_default, sum(each.agrees for each in row))


def print_times(comparisons: list[Comparison]) -> None:
    if comparisons:
        print_row("ms to a group's first record", "Kafka", "default", "--strict", "added")
    for each in comparisons:
        default, strict = each.default.first_record_ms if each.default else None, each.strict.first_record_ms
        if default is not None and strict is not None:
            kafka = statistics.median_low(each.kafka.first_record_ms)
            print_row(each.program.client, kafka, default, strict, strict - default)


def print_row(title: str, *cells: int | str) -> None:
    print(f"  {title:<30}", *(f"{cell:>9}" for cell in cells))
