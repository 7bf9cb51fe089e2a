"""Makes a case of each of Kafka's tests."""

import functools

from compat.runner import Case, Run, Skipped, Test

from . import catalog, hosts, installation, results, stage
from .catalog import SystemTest
from .results import Verdict


def tests(run: Run) -> list[Test]:
    source, lists = installation.checkout(run.options.kafka_source), catalog.read_lists()
    if run.options.resume and run.options.repeat > 1:
        raise SystemExit("--resume does not go with --repeat, which would only repeat the stored results")
    known = catalog.collect(source)
    in_scope = lists.in_scope(known)
    chosen = catalog.classes_first(in_scope if run.options.all_parameters else lists.sample(in_scope))
    verdicts: dict[str, Verdict] = {}

    def steps(test: SystemTest, case: Case) -> None:
        if test.is_ignored:
            verdicts[test.name] = Verdict.IGNORED
            raise Skipped("Kafka has turned this test off with @ignore")
        software = run.shared(stage.installed, source, run.target)
        exclusion = lists.exclusion(test, run.target, source)
        result = results.load(run.target, test.name) if run.options.resume else None
        if not (result and result.still_holds(exclusion, software.fingerprint)):
            result = stage.run(case, test, software, lists.broker_variables(test))
            # Under --repeat, a later pass does not replace a failure.
            if verdicts.get(test.name) != Verdict.FAILED:
                results.store(run.target, test.name, result)
        verdict, why = result.judge(exclusion)
        if verdicts.get(test.name) != Verdict.FAILED:
            verdicts[test.name] = verdict
        if verdict == Verdict.EXCLUDED:
            raise Skipped(why)
        if verdict == Verdict.FAILED:
            stage.save_logs(test, result)
        case.report.check(test.name, verdict == Verdict.PASSED, f"{why[:6000]}\n  logs: {result.logs}")

    def finish() -> None:
        unused = lists.unused(known)
        run.report.check("each entry of tests.toml matches a test", not unused, unused)
        print(results.table({name: verdicts.get(name, Verdict.NO_RESULT) for name in run.selected}), flush=True)

    run.at_end(finish)
    deadline = 3 * hosts.TEST_SECONDS_MAX
    return [Test(test.name, functools.partial(steps, test), deadline_seconds=deadline) for test in chosen]
