"""Compares Kafka's and Ottla's responses to compat-tests/tiered/tiered.cases and to Kafka's tools."""

import contextlib
from dataclasses import replace

from compat import cases, nodes, replies, tools
from compat.harness import KAFKA, Case
from compat.waiting import StepFailed

from .stage import REQUEST_TIMED_OUT, TieredCluster, metadata_topic
from .stores import DATA, AivenDirectory

GROUP = 32
TIMES = [
    "earliest",
    "latest",
    "max-timestamp",
    "earliest-local",
    "latest-tiered",
    "earliest-pending-upload",
    "1700000004001",
]
# This count matches the topic `long` in the cases file.
RECORDS = 14


class Runner(replies.Runner):
    def run_step(self, step: cases.Step, version: int, words: dict[str, str]) -> object:
        """Fails if an awaited condition never holds, because two brokers that do nothing would also match."""
        if self.node.name == KAFKA and step.api == "ListOffsets" and not step.until:
            # Kafka occasionally times out a remote lookup even though the store is available.
            step = replace(step, until=("/topics/0/partitions/0/errorCode", "!=", str(REQUEST_TIMED_OUT)))
        reply = super().run_step(step, version, words)  # type: ignore[no-untyped-call]
        if step.until and not self.holds(step.until, reply[2], words):
            awaited = self.text("".join(step.until), words)
            raise StepFailed(
                f"{step.where}: {self.node.name} does not come to {awaited}: {reply[2]}\n{self.node.tail(5)}"
            )
        return reply


def run(case: Case) -> None:
    corpus = cases.parse(DATA / "tiered.cases")
    settings = {**metadata_topic(1), **corpus.settings, "broker.session.timeout.ms": "60000"}
    with contextlib.ExitStack() as stack:
        stages = [
            TieredCluster(case, stack.enter_context(AivenDirectory()), [kind], settings)
            for kind in (KAFKA, case.target)
        ]
        for stage in stages:
            stack.enter_context(stage)
        runners = [Runner(stage.wire, stage.nodes[0], corpus) for stage in stages]
        nodes.together(*(runner.run for runner in runners))
        compare(case, *runners)
        jvm = stack.enter_context(tools.ToolJvm())
        for time in TIMES:
            kafkas, ours = (get_offsets(jvm, stage, time) for stage in stages)
            case.check(
                f"kafka-get-offsets --time {time}", kafkas == ours and ours.out.startswith("long:0:"), (kafkas, ours)
            )
        for stage in stages:
            share(jvm, stage)


def compare(case: Case, kafka: Runner, ours: Runner) -> None:
    rules, differences = replies.Rules.load(), replies.Differences(DATA / "differences.toml")
    for expected, reply in zip(kafka.replies, ours.replies, strict=True):
        found = replies.differing(rules.normal(expected, kafka.node), rules.normal(reply, ours.node))
        odd = [each for each in found if not differences.declared(ours.corpus.name, reply, each)]
        shown = "".join(f"\n    {path}: kafka {a!r}, other {b!r}"[:600] for path, a, b in odd)
        case.check(reply.name, not odd, shown)
    for entry in differences.entries if case.target != KAFKA else []:
        name = f"difference {entry['case']} {entry['path']} is needed"
        case.check(name, entry["used"], "there is none: remove it")


def get_offsets(jvm: tools.ToolJvm, stage: TieredCluster, time: str) -> tools.Outcome:
    return jvm.run(
        "kafka-get-offsets", ["--bootstrap-server", stage.nodes[0].bootstrap, "--topic", "long", "--time", time]
    )


def share(jvm: tools.ToolJvm, stage: TieredCluster) -> None:
    (node,) = stage.nodes
    stage.configure(GROUP, "sharing", {"share.auto.offset.reset": "earliest"})
    shown = [word for key in ("print.offset=true", "print.value=false") for word in ("--formatter-property", key)]
    options = ["--bootstrap-server", node.bootstrap, "--topic", "long", "--group", "sharing", "--max-messages", RECORDS]
    ran = jvm.run("kafka-console-share-consumer", [*options, *shown])
    expected = [f"Offset:{offset}" for offset in range(RECORDS)]
    stage.case.check(f"a share consumer of {node.name} gets the tiered records", ran.out.split() == expected, ran)
