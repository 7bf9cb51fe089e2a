"""Lists a case for each program in kafka.json, compares the verdicts, and prints the tables."""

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
# By default, these miss Kafka's verdict because a development node has no initial rebalance delay.
WAITS = {
    "kafka-python/read-until-idle": "on Kafka, the job gives up while its group waits for members",
    "librdkafka/latest-after-a-sleep": "on Kafka, the record is sent before the group has a position",
    "librdkafka/poll-once": "on Kafka, the poll ends while the group waits for members",
    "librdkafka/seek-after-one-poll": "on Kafka, the poll ends before the assignment",
    "librdkafka/workers-share-records": "on Kafka, the group waits for the second worker",
}
# These pass unless --strict --chaos injects the race that they can lose on Kafka.
RACES = {
    "aiokafka/create-then-list": "late-topic",
    "franz-go/create-then-describe-settings": "late-topic",
    "franz-go/delete-then-list": "late-deletion",
    "kafka-go/create-then-produce": "late-topic",
    "kafka-go/first-group-offsets": "loading-coordinator",
    "kafka-python/first-group-offsets": "loading-coordinator",
    "kafkajs/create-then-subscribe": "late-topic",
    "librdkafka/create-then-offsets": "late-topic",
    "sarama/add-partitions-then-describe": "late-partition",
}
# These lose a race on Kafka that chaos does not inject. They count as disagreements, even if they happen to agree.
DISAGREEMENTS = {
    "librdkafka/list-reports-missing-topic": (
        "it fails on Kafka if the topic appears between librdkafka's two Metadata requests, "
        "and chaos only makes topics appear later"
    ),
}
# The verdict of these changes if the machine stalls between two steps, on Kafka too. So they get several runs.
NEED_A_PROMPT_CLIENT = {
    *WAITS,
    "java/state-after-commit",
    "kafka-go/consecutive-transactions",
    "librdkafka/committed-within-a-second",
    "librdkafka/offsets-after-commit",
    "librdkafka/partitions-of-missing-topic",
    "librdkafka/poll-once-after-assign",
    "librdkafka/poll-once-with-consumer-protocol",
}
PROMPT_RUNS_MAX = 10
# In the gate, only these clients repeat with --strict the programs that agree by default.
STRICT_IN_GATE = {"kafka-python", "librdkafka"}


@dataclass
class Comparison:
    program: Program
    kafka: Recorded
    default: Outcome
    # For a program of RACES, this is the run with the last seed that was tried. The gate omits some runs.
    strict: Outcome | None
    seed: int | None = None

    @property
    def agrees_by_default(self) -> bool:
        return str(self.program) not in WAITS | RACES | DISAGREEMENTS and matches(self.default, self.kafka)

    @property
    def agrees_if_strict(self) -> bool:
        return str(self.program) not in DISAGREEMENTS and bool(self.strict and matches(self.strict, self.kafka))


def tests(run: Run) -> list[Test]:
    if run.options.record:
        # The programs share brokers, and a new one is only known after a build. So one case takes the whole pattern.
        pattern = "|".join(run.options.only) or ".*"
        run.options.only = [pattern]
        return [Test(pattern, partial(recording.record, pattern), deadline_seconds=RECORDING_DEADLINE_SECONDS)]
    comparisons: dict[str, Comparison] = {}

    def steps(kafka: Recorded, case: Case) -> None:
        comparisons[case.name] = comparison = compare(case, programs.named(case.name), kafka)
        check_default(comparison, case.report)
        check_strict(comparison, case.report)
        if comparison.program.name.startswith("patient"):
            check_races_end(case, comparison.program)

    run.at_end(partial(print_tables, comparisons))
    listed = [Test(name, partial(steps, kafka)) for name, kafka in recording.load().items()]
    # The inventory builds all programs, so no compiler competes with the other cases.
    return [Test("inventory", inventory, is_alone=True), *listed]


def inventory(case: Case) -> None:
    names, recorded = set(map(str, programs.matching(""))), recording.load()
    missing = "|".join(sorted(names - recorded.keys()))
    assert not missing, f"Kafka's verdict is missing. Run: scripts/compat verdicts --record --only '{missing}'"
    unknown = {*recorded, *RACES, *NEED_A_PROMPT_CLIENT, *DISAGREEMENTS} - names
    case.check("every listed program exists", not unknown, sorted(unknown))


def compare(case: Case, program: Program, kafka: Recorded) -> Comparison:
    name = str(program)
    if name in RACES:
        for seed in SEEDS:
            if matches(strict := with_races(case, program, seed), kafka):
                break
        return Comparison(program, kafka, on_ottla(case, program), strict, seed)
    default = on_ottla(case, program) if name in WAITS else closest_run(case, program, kafka)
    is_repeated = not harness.IS_GATE or name in WAITS or program.client in STRICT_IN_GATE
    return Comparison(program, kafka, default, closest_run(case, program, kafka, "--strict") if is_repeated else None)


def closest_run(case: Case, program: Program, kafka: Recorded, *flags: str) -> Outcome:
    for _ in range(PROMPT_RUNS_MAX if str(program) in NEED_A_PROMPT_CLIENT else 1):
        if matches(outcome := on_ottla(case, program, *flags), kafka):
            break
    return outcome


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


def check_default(comparison: Comparison, report: summary.Report) -> None:
    name, kafka, default = str(comparison.program), comparison.kafka, comparison.default
    if name in RACES:
        report.check(f"{name} passes without the race {RACES[name]}", default.code == 0, default)
    elif reason := (WAITS | DISAGREEMENTS).get(name):
        print(f"  {name} differs by default: {reason}")
    else:
        details = f"\nKafka: {kafka}\nOttla: {default.error or default}"
        report.check(f"{name} {kafka.verdict.value}", comparison.agrees_by_default, details)


def check_strict(comparison: Comparison, report: summary.Report) -> None:
    name, kafka, strict = str(comparison.program), comparison.kafka, comparison.strict
    if not strict or name in DISAGREEMENTS:
        return
    details = f"\nKafka: {kafka}\nOttla: {strict.error or strict}"
    report.check(f"{name} {kafka.verdict.value} with --strict", comparison.agrees_if_strict, details)
    if comparison.agrees_if_strict and comparison.seed:
        print(f"  {name}: fails with seed {comparison.seed}")


def check_races_end(case: Case, program: Program) -> None:
    failed = {seed: run.error or str(run) for seed in PATIENT_SEEDS if (run := with_races(case, program, seed)).code}
    case.report.check(f"{program} outlasts the races", not failed, f"it fails with these seeds: {failed}")


def print_tables(by_name: dict[str, Comparison]) -> None:
    if comparisons := [by_name[name] for name in sorted(by_name)]:
        print_agreement(comparisons)
        print_times([each for each in comparisons if each.kafka.first_record_ms])


def print_agreement(comparisons: list[Comparison]) -> None:
    print_row("same verdict as on Kafka", "default", "--strict --chaos")
    rows = {verdict.value: [each for each in comparisons if each.kafka.verdict is verdict] for verdict in Verdict}
    for title, row in (rows | {"total": comparisons}).items():
        by_default = f"{sum(each.agrees_by_default for each in row)} of {len(row)}"
        strict = [each.agrees_if_strict for each in row if each.strict]
        print_row(title, by_default, f"{sum(strict)} of {len(strict)}")


def print_times(comparisons: list[Comparison]) -> None:
    if comparisons:
        print_row("ms to a group's first record", "Kafka", "default", "--strict", "added")
    for each in comparisons:
        default, strict = each.default.first_record_ms, each.strict.first_record_ms if each.strict else None
        if default is not None and strict is not None:
            kafka = statistics.median_low(each.kafka.first_record_ms)
            print_row(each.program.client, kafka, default, strict, strict - default)


def print_row(title: str, *cells: int | str) -> None:
    print(f"  {title:<30}", *(f"{cell:>16}" for cell in cells))
