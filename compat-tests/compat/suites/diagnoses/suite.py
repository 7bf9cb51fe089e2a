"""Makes a case of each scenario with each library and group protocol."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from compat.harness import IS_GATE
from compat.runner import Case, Run, Skipped, Test

from . import mistakes, runs
from .stage import LIBRARIES, DiagnosedBroker, built_drivers

PROTOCOLS = ("classic", "consumer")


@dataclass(frozen=True)
class Scenario:
    name: str
    play: Callable[[DiagnosedBroker], None]
    concerns_groups: bool = False
    libraries: Sequence[str] = tuple(LIBRARIES)
    # The libraries that cannot make the mistake, with the reason.
    impossible: dict[str, str] = field(default_factory=dict)
    every_library: bool = False


ONE = ["librdkafka"]
WITH_MURMUR2 = ["java", "franz-go", "kafkajs"]
# The slow ones come first, so that none runs alone at the end.
SCENARIOS = [
    Scenario(
        "rebalance-loop by slow processing",
        mistakes.rebalance_loop_by_slow_processing,
        concerns_groups=True,
        impossible={"franz-go": "it sends heartbeats however long the processing takes"},
    ),
    Scenario("rebalance-loop by pauses", mistakes.rebalance_loop_by_pauses, concerns_groups=True),
    Scenario("started-at-end on three nodes", runs.started_at_end_on_three_nodes, concerns_groups=True, libraries=ONE),
    Scenario("mixed-partitioners on three nodes", runs.mixed_partitioners_on_three_nodes, libraries=ONE),
    Scenario("a correct program", runs.correct_program, concerns_groups=True, every_library=True),
    Scenario("unreachable-address", mistakes.unreachable_address),
    Scenario("open-transaction", mistakes.open_transaction, concerns_groups=True),
    Scenario("ghost-member with two partitions", partial(mistakes.ghost_member, partitions=2), concerns_groups=True),
    Scenario("ghost-member with one partition", partial(mistakes.ghost_member, partitions=1), True, libraries=ONE),
    Scenario("stuck-at-offset by seeking back", mistakes.stuck_by_seeking_back, concerns_groups=True),
    Scenario("stuck-at-offset by restarting", mistakes.stuck_by_restarting, concerns_groups=True),
    Scenario("too-few-brokers", mistakes.too_few_brokers, concerns_groups=True),
    Scenario("wrong-protocol, TLS to plaintext", mistakes.tls_to_plaintext),
    Scenario("wrong-protocol, plaintext to TLS", mistakes.plaintext_to_tls),
    Scenario("wrong-protocol, plaintext to SASL", mistakes.plaintext_to_sasl),
    Scenario("idle-member", mistakes.idle_member, concerns_groups=True),
    Scenario("started-at-end", mistakes.started_at_end, concerns_groups=True),
    Scenario("topic-nobody-writes", mistakes.topic_nobody_writes, concerns_groups=True, every_library=True),
    Scenario("topic-nobody-reads", mistakes.topic_nobody_reads),
    Scenario(
        "mixed-partitioners, CRC-32",
        partial(mistakes.mixed_partitioners, other="consistent_random"),
        False,
        WITH_MURMUR2,
    ),
    Scenario(
        "mixed-partitioners, murmur2", partial(mistakes.mixed_partitioners, other="murmur2_random"), libraries=ONE
    ),
    Scenario("mixed-partitioners, FNV-1a", partial(mistakes.mixed_partitioners, other="fnv1a_random")),
    Scenario("unsafe-producer with acks=0", partial(mistakes.unsafe_setting, settings={"acks": "0"}, fact="acks=0")),
    Scenario("unsafe-producer with acks=1", partial(mistakes.unsafe_setting, settings={"acks": "1"}, fact="acks=1")),
    Scenario(
        "unsafe-producer without idempotence",
        partial(mistakes.unsafe_setting, settings={"enable.idempotence": "false"}, fact="idempoten"),
        impossible=dict.fromkeys(["librdkafka", "kafkajs"], "idempotence is off by default"),
    ),
    Scenario("unsafe-producer for each record", mistakes.producer_for_each_record),
    Scenario("record-too-large", mistakes.record_too_large),
    Scenario("--fail-on its id", runs.fail_on_its_id, libraries=ONE),
    Scenario("--fail-on another id", runs.fail_on_another_id, libraries=ONE),
    Scenario("--fail-on excludes its id", partial(runs.fail_on_another_id, ids="all,-unsafe-producer"), libraries=ONE),
    Scenario("--fail-on excludes another id", partial(runs.fail_on_its_id, ids="-idle-member"), libraries=ONE),
    Scenario("--fail-on an unknown id", runs.fail_on_an_unknown_id, libraries=ONE),
    Scenario(
        "--fail-on after a failed command", partial(runs.failed_command, options=["--fail-on=all"]), libraries=ONE
    ),
    Scenario("a failed command shows diagnoses", runs.failed_command, libraries=ONE),
]


@dataclass(frozen=True)
class Variant:
    scenario: Scenario
    library: str
    protocol: str

    @property
    def name(self) -> str:
        protocol = f", {self.protocol} protocol" if self.scenario.concerns_groups else ""
        return f"{self.scenario.name}: {self.library}{protocol}"

    @property
    def reason_to_skip(self) -> str | None:
        if (self.library, self.protocol) == ("kafkajs", "consumer"):
            return "it has only the classic protocol"
        return self.scenario.impossible.get(self.library)


def tests(run: Run) -> list[Test]:
    def play(variant: Variant, case: Case) -> None:
        if variant.reason_to_skip:
            raise Skipped(variant.reason_to_skip)
        libraries = frozenset(it.library for it in all_variants() if it.name in run.selected)
        drivers, home = run.shared(built_drivers, libraries), case.directory()
        try:
            variant.scenario.play(DiagnosedBroker(variant.library, variant.protocol, home, drivers, case.stack))
        except Exception as error:
            if (home / "log").exists():
                error.add_note("\n".join((home / "log").read_text().splitlines()[-8:]))
            raise

    return [Test(variant.name, partial(play, variant)) for variant in all_variants()]


def all_variants() -> Iterator[Variant]:
    turns = Counter[tuple[str, str]]()
    for scenario in SCENARIOS:
        for protocol in PROTOCOLS if scenario.concerns_groups else PROTOCOLS[:1]:
            variants = [Variant(scenario, library, protocol) for library in scenario.libraries]
            if IS_GATE and not scenario.every_library:
                possible = [variant for variant in variants if not variant.reason_to_skip]
                variants = [min(possible, key=lambda variant: turns[variant.library, variant.protocol])]
                turns[variants[0].library, protocol] += 1
            yield from variants
