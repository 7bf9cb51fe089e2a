"""Lists a case for each service and seed, and prints the results for each client."""

from collections.abc import Callable
from functools import partial

from compat import clients
from compat.harness import IS_GATE
from compat.runner import Case, Run, Test
from compat.suites.chaos import stage

from .services import CLIENTS

DOUBLE_COUNT = stage.Bug(stage.FOLDER / "count_orders.py", r"Counted \d+ orders, but the topic has", "redelivered")
TOPICS = ["--topic=orders:3", "--topic=results:3"]
# Creating the default 50 partitions of each internal topic would take much of a run's CPU time.
TOPICS += ["--override=offsets.topic.num.partitions=3", "--override=transaction.state.log.num.partitions=3"]
# The gate runs these seeds of the correct services, and the double count of one client on one node.
SAMPLE = {"aiokafka": [1], "kafkajs": [1], "sarama": [1]}
SAMPLED_DOUBLE_COUNT = "aiokafka"
# The Rust client's first case compiles librdkafka.
DEADLINE_SECONDS = 3600


def tests(run: Run) -> list[Test]:
    assert set(clients.COMMANDS) <= set(CLIENTS), "a tested client has no order service"
    services = {name: Service(name) for name in (SAMPLE if IS_GATE else CLIENTS)}
    steps: dict[str, Callable[[Case], None]] = {}
    for name, service in services.items():
        if not IS_GATE or name == SAMPLED_DOUBLE_COUNT:
            steps[f"double-count/{name} without chaos"] = service.double_count_without_chaos
            for nodes in [1] if IS_GATE else [1, 3]:
                steps[f"double-count/{name} --nodes={nodes}"] = partial(service.double_count, nodes)
        for seed in SAMPLE[name] if IS_GATE else stage.seeds_of(run):
            steps[f"correct/{name} seed {seed}"] = partial(service.correct, seed)
    for service in reversed(services.values()):
        run.at_end(service.print_results)
    return [Test(name, each, family=name.split()[0], deadline_seconds=DEADLINE_SECONDS) for name, each in steps.items()]


class Service:
    """Runs the service of one client, and collects the results."""

    def __init__(self, name: str) -> None:
        self.name, self.client = name, CLIENTS[name]
        self.passes: list[bool] = []
        self.double_counts: list[str] = []

    def correct(self, seed: int, case: Case) -> None:
        flags = [f"--nodes={stage.Variant.of(seed).nodes}", f"--chaos={seed}"]
        outcome = self.run(case, "correct", flags, *self.client.steps)
        stage.check(case, f"passes with {' '.join(flags)}", outcome, outcome.failure_under_chaos())
        self.passes.append(not outcome.failure_under_chaos())

    def double_count_without_chaos(self, case: Case) -> None:
        outcome = self.run(case, "double-count", ["--test-controls"])
        stage.check(case, "passes", outcome, outcome.failure())
        self.double_counts.append(f"{'failed' if outcome.failure() else 'passed'} without chaos")

    def double_count(self, nodes: int, case: Case) -> None:
        outcome = self.run(case, "double-count", [f"--nodes={nodes}", *stage.FIVE_SEEDS])
        missed = outcome.missed(DOUBLE_COUNT)
        stage.check(case, "is found within five seeds", outcome, missed)
        result = "missed" if missed else f"found by seed {outcome.chaos['seed']}"
        self.double_counts.append(f"{result} with --nodes={nodes}")

    def run(self, case: Case, mode: str, flags: list[str], *steps: str) -> stage.Outcome:
        service = [*case.run.shared(stage.built, self.client.build), "write", *steps, "serve"]
        return stage.ottla_run(case, [*flags, *TOPICS], stage.python(DOUBLE_COUNT.source, mode, *service))

    def print_results(self) -> None:
        if self.passes:
            print(f"  correct/{self.name}: passed {sum(self.passes)} of {len(self.passes)} seeds")
        if self.double_counts:
            print(f"  double-count/{self.name}: {', '.join(self.double_counts)}")
