"""Kafka's console tools on Ottla, compared with Apache Kafka's answers: output and exit code must be equal.

The runs are data (compat-tests/differential/*.runs; `runs.py` has the grammar), and so are Kafka's answers to them, recorded and
normalised (`recorded.py`); with `live` a real Kafka answers beside Ottla instead. Each file begins with a new node, or a cluster of three. What may differ
in a text is in normalisers.toml, which runs differ and why in differences.toml; `self_test` and `blindness` show that neither hides
anything else.
"""

import contextlib
import itertools
import re
import sys
import tempfile
import threading
import time
from concurrent.futures import Future
from pathlib import Path

from . import nodes, recorded, runs, summary, tools
from .differences import check_document, write_document
from .normal import Answer, Normalisers, advertised_rows, mutations, normal_form, only_rows, self_test

WORKERS = 2
LEAST_RUNS = 300
# Seconds for one run. Above the 60 s after which an admin client gives up by itself: that race would decide what is seen.
LIMIT = 90
# How long an `until` is repeated. What it waits for may need a JVM that has yet to start.
UNTIL_SECONDS = 180
# A consumer with --timeout-ms ends when it has got nothing for so long. The files give it less than a busy machine needs to join a group,
# so it has this time at least. It then must not commit by its timer, which Kafka's did not reach when the answers were recorded.
CONSUMER_TIMEOUT_MS_MIN = 5000
NO_TIMED_COMMIT = ["--command-property", "auto.commit.interval.ms=600000"]
# By default the console producer waits 1.5 s for an answer. Then it prints a warning and sends its records again.
PATIENT_PRODUCER = ["--request-timeout-ms", "30000"]


class Lane:
    """One broker (or the nodes of a cluster), one JVM, one directory; goes through the steps of a file in order."""

    def __init__(self, members, jvm, directory):
        self.members, self.node, self.jvm, self.directory = members, members[0], jvm, directory
        self.last = None
        self.variables: dict[str, str] = {}
        self.running: dict[str, tuple[int, Future[tools.Outcome]]] = {}

    def environment(self):
        """Of a cluster, node 1 has the names without a number."""
        own = {"DIR": str(self.directory)}
        for node in self.members:
            number = "" if node is self.node else f"_{node.id}"
            own |= {f"DATA{number}": str(node.data), f"PROPERTIES{number}": str(node.properties)}
            own |= {f"BOOTSTRAP{number}": node.bootstrap} if "broker" in node.roles else {}
            own |= {f"CONTROLLER{number}": node.controller} if "controller" in node.roles else {}
        return own

    def filled_in(self, text):
        values = {**self.environment(), **self.variables}
        return re.sub(r"\$([A-Z_]+\d?)", lambda m: values.get(m[1], m[0]), text)

    def tool(self, tool, args, stdin):
        """Kafka's tools in the JVM; what Ottla has of its own in its binary."""
        if tool == "files":
            return tools.listing(Path(*args))
        if args[:1] and args[0] in tools.OWN.get(tool, ()) and self.node.name == "ottla" and tool not in self.jvm.native:
            return tools.own([self.node.binary, *args], stdin)
        return self.jvm.run(tool, args, stdin, seconds=LIMIT)

    def words(self, step):
        tool, *args = (self.filled_in(word) for word in step.words)
        args = [str(max(int(word), CONSUMER_TIMEOUT_MS_MIN)) if option == "--timeout-ms" and word.isdigit() else word
                for option, word in itertools.pairwise([tool, *args])]
        if tool == "kafka-console-consumer" and "--timeout-ms" in args:
            args += NO_TIMED_COMMIT
        if tool == "kafka-console-producer" and "bare" not in step.modifiers and "request.timeout" not in step.line:
            args += PATIENT_PRODUCER
        if "bare" not in step.modifiers and tool != "files":
            args += ["--bootstrap-server", self.node.bootstrap]
        return tool, args

    def named(self, step):
        return self.members[int(step.words[1]) - 1] if len(step.words) > 1 else self.node

    def run(self, step):
        """The outcome of a step with the lane's own words replaced, None if it has none."""
        if step.kind == "file":
            path = self.directory / step.name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(self.filled_in(step.pattern))
        elif step.kind == "let":
            found = re.search(step.pattern, self.last.out) if self.last else None
            self.variables[step.name] = found[1] if found else f"no-{step.name}"
        elif step.kind == "halt":
            self.named(step).stop()
        elif step.kind == "restart":
            self.named(step).stop()
            self.named(step).start()
        elif step.kind == "start":
            tool, args = self.words(step)
            self.running[step.name] = self.jvm.start(tool, args, step.stdin)
        elif step.kind == "stop":
            run, future = self.running.pop(step.name)
            self.jvm.stop(run, step.pattern)
            try:
                self.last = future.result(60)
            except tools.RunTimeout:
                self.last = tools.Outcome("timeout", "", "did not stop")
            return self.localised(self.last)
        elif step.kind in ("run", "until"):
            tool, args = self.words(step)
            deadline = time.monotonic() + UNTIL_SECONDS
            while True:
                self.last = self.tool(tool, args, step.stdin)
                if step.kind == "run" or re.search(step.pattern, self.last.out) or time.monotonic() > deadline:
                    return self.localised(self.last)
                time.sleep(0.1)
        return None

    def localised(self, outcome):
        """The lane's own addresses, directories and kept values, as the names that they have in the .runs file. Exact strings, not
        patterns; the longest first, because one directory may be in another."""
        own = {**{name: value for name, value in self.variables.items() if len(value) > 7}, **self.environment()}

        def of(text):
            for name, value in sorted(own.items(), key=lambda item: -len(item[1])):
                text = text.replace(value, name)
            return text

        return tools.Outcome(outcome.exit, of(outcome.out), of(outcome.err))


@contextlib.contextmanager
def members(target, machine):
    """The nodes that a file runs on, while they are up."""
    options = {"settings": machine.settings, "static_quorum": machine.static_quorum or machine.controller_apart}
    if machine.is_cluster:
        with nodes.Cluster(target, controllers=int(machine.controller_apart), **options) as cluster:
            yield cluster.nodes
    else:
        node = nodes.node(target, **options)
        if machine.release:
            node.format = [*node.initial_voters(), "--release-version", machine.release]
        if node.name != "kafka":
            # Drawn beforehand: a configuration that is described then names the same port as the broker's address.
            node.bootstrap, node.controller = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
        with node:
            yield [node]


def go(target, jvm, name, steps, verbose=False):
    """A file on a new node, or cluster: the outcome of each step."""
    with tempfile.TemporaryDirectory(prefix=f"ottla-differential-{name}-") as directory, \
            members(target, runs.machine(steps)) as started:
        lane, outcomes = Lane(started, jvm, Path(directory)), []
        for step in steps:
            begin = time.monotonic()
            outcome = lane.run(step)
            outcomes.append(outcome)
            if verbose:
                texts = f"exit {outcome.exit}\n{outcome.out}\n2> {outcome.err}\n" if outcome else ""
                print(f"--- {time.monotonic() - begin:.2f} s  {step.title()}\n{texts}", end="", file=sys.stderr)
        return outcomes


def verdict(step, expected: Answer, got: Answer) -> str:
    """What differs, an empty text if nothing does."""
    if "advertised" in step.modifiers:
        rows = advertised_rows(got)
        if not rows:
            return "    no row is advertised"
        expected, got = only_rows(expected, rows), only_rows(got, rows)
    lines = []
    if expected.exit != got.exit:
        lines.append(f"    exit code: kafka {expected.exit}, other {got.exit}")
    for what, left, right in zip(("stdout", "stderr"), expected.texts(), got.texts()):
        if left == right:
            continue
        old, new = left.split("\n"), right.split("\n")
        for i in range(max(len(old), len(new))):
            x, y = old[i] if i < len(old) else None, new[i] if i < len(new) else None
            if x != y:
                lines.append(f"    {what} line {i + 1}:\n      kafka: {x!r}\n      other: {y!r}")
                if len(lines) > 6:
                    return "\n".join(lines)
    return "\n".join(lines)


def blindness(compared, report, whole):
    """Shows for each tool that the comparison sees: of every answer of Kafka's that was matched, one character of each text is
    changed, then its exit code, and each time the verdict must be that it differs."""
    tried = {}
    for step, expected, got in compared:
        changed = [Answer(expected.exit + 1, expected.out, expected.err)]
        for out, err in ((expected.out, None), (None, expected.err)):
            text = out if out is not None else err
            rows = advertised_rows(got) if "advertised" in step.modifiers else None
            mutants = [mutant for _, mutant in mutations(text, [], at_most=3)]
            if rows is not None:
                # A change in a row that is left out is rightly unseen.
                mutants = [m for m in mutants if only_rows(Answer(0, m, ""), rows) != only_rows(Answer(0, text, ""), rows)]
            changed += [Answer(expected.exit, mutant if out is not None else expected.out,
                               mutant if err is not None else expected.err) for mutant in mutants]
        blind = [answer for answer in changed if answer == expected or not verdict(step, answer, got)]
        count, unseen = tried.get(step.words[0], (0, ""))
        tried[step.words[0]] = (count + len(changed) - 1, unseen or (blind and step.title()))
    for tool, (count, unseen) in sorted(tried.items()):
        if not count and not whole:
            continue  # it printed nothing in these files
        report.check(f"a changed character in an answer of {tool} is seen", count and not unseen,
                     f"not in {unseen}" if unseen else "it has printed nothing")


def work(target, files, verbose, live, on_done):
    """Runs the files on WORKERS nodes at a time; with `live` on a Kafka beside each, one at a time."""
    waiting, lock, errors = list(files.items()), threading.Lock(), []

    def worker():
        with tools.ToolJvm() as jvm, tools.ToolJvm() if live else contextlib.nullcontext() as other:
            while not errors:
                with lock:
                    if not waiting:
                        return
                    name, steps = waiting.pop(0)
                calls = [lambda: go(target, jvm, name, steps, verbose)]
                if live:
                    calls.append(lambda: go("kafka", other, name, steps))
                on_done(name, *nodes.together(*calls))

    def guarded():
        try:
            worker()
        except BaseException as error:  # handed to the caller below
            errors.append(error)

    # One Kafka is enough for a machine.
    threads = [threading.Thread(target=guarded) for _ in range(1 if live or target == "kafka" else WORKERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


def record(only=None, verbose=False):
    files, normalisers = runs.files(only), Normalisers.load()

    def done(name, outcomes):
        endless = [step.title() for step, outcome in zip(files[name], outcomes) if outcome and outcome.exit == "timeout"]
        if endless:
            raise SystemExit(f"no end within {LIMIT} s, which is no answer to record: {'; '.join(endless)}")
        answers = [normal_form(step, outcome, normalisers) if outcome else None
                   for step, outcome in zip(files[name], outcomes)]
        recorded.save(name, files[name], answers)
        print(f"{name}: {sum(step.compared() for step in files[name])} answers", flush=True)

    work("kafka", files, verbose, False, done)
    if not only:
        for left in set(recorded.DIRECTORY.glob("*.txt")) - {recorded.path(name) for name in files}:
            left.unlink()
    write_document()
    return 0


def main(target, only=None, verbose=False, live=False):
    report = summary.Report("differential")
    files, normalisers = runs.files_for(target, only), Normalisers.load()
    answers, results = {}, {}
    for name in list(files):
        try:
            answers[name] = None if live else recorded.load(name, files[name])
        except recorded.Stale as why:
            report.check(name, False, f"{why}: `scripts/compat differential --record --only {name}`")
            del files[name]
    work(target, files, verbose, live, lambda name, *outcomes: results.__setitem__(name, outcomes))

    differences, compared, outputs, counts = runs.differences(), [], [], {}
    for name, steps in files.items():
        reference = results[name][1] if live else answers[name]
        for step, expected, outcome in zip(steps, reference, results[name][0]):
            if not step.compared():
                continue
            got = normal_form(step, outcome, normalisers)
            expected = normal_form(step, expected, normalisers) if live else expected
            problem = verdict(step, expected, got)
            if step.difference and target != "kafka":
                difference = differences[step.difference]
                counts[difference.name] = counts.get(difference.name, 0) + 1
                if not problem:
                    report.check(step.title(), False, f"is equal now: take `differs {difference.name}` away")
                elif difference.pending:
                    report.skipped.append((step.title(), difference.reason))
                else:
                    report.passed.append(step.title())
            elif report.check(step.title(), not problem, "\n" + problem):
                compared.append((step, expected, got))
            outputs += [(step.words[0], text) for text in (outcome.out, outcome.err) if text]
    for name, count in sorted(counts.items()):
        print(f"{'pending' if differences[name].pending else 'declared'}: {name}: {count} runs differ", flush=True)
    used = dict(normalisers.used)
    self_test(normalisers, outputs, report, least=0 if only else 1000)
    blindness(compared, report, whole=not only)
    if not only:
        # `optional` entries match only when the timing is unlucky, or at Kafka only; the others must earn their place.
        for entry in normalisers.entries:
            if not entry.get("optional"):
                report.check(f"normaliser {entry['name']} is needed", used[entry["name"]] > 0,
                             "it matched nothing: remove it")
        total = sum(step.compared() and not step.difference for steps in files.values() for step in steps)
        report.check(f"{total} runs are equal", total >= LEAST_RUNS, f"{LEAST_RUNS} are promised")
        check_document(report)
    return report.close()
