"""Requests that are data, sent to a broker in every version; each reply is compared with Apache Kafka's, field by field.

The corpus is compat-tests/replies/*.cases (the grammar is in docs/dev/testing.md), each file with a fresh node. Kafka's replies are recorded
(`--record`, into replies/recorded), so that a run starts only the broker under test. What differs by nature is in replies/rules.toml and what
Ottla does otherwise on purpose in replies/differences.toml, each with a reason; `self_test` shows that they hide nothing else.
"""

import copy
import fnmatch
import functools
import hashlib
import itertools
import json
import re
import subprocess
import time
import tomllib
from dataclasses import dataclass

from . import cache, cases, jdk, nodes, summary
from .harness import IS_GATE

DATA = cache.COMPAT / "replies"
RECORDED = DATA / "recorded"
UNTIL_SECONDS = 60
# The values of `remains`, which differences.toml explains.
REASONS_TO_REMAIN = {"protects data", "bug of Kafka", "both fail", "stricter", "not observable", "informational"}
# The files on which --strict has an effect.
STRICT_FILES = {"52-consumer-groups", "53-consumer-patterns", "58-share-groups", "61-streams-groups", "62-streams-topologies",
                "63-streams-restart", "99-leniencies"}
# Kafka answers these when its controller is done, some milliseconds before its broker has followed.
CHANGES = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs", "AlterClientQuotas", "ElectLeaders",
           "AlterPartitionReassignments", "UpdateFeatures", "AlterUserScramCredentials", "DeleteRecords", "AlterReplicaLogDirs"}


# ---- Sending ----

@dataclass
class Reply:
    case: str
    step: int
    version: int  # of the round
    api: str
    api_version: int
    listener: str  # B of the broker, C of its controller
    value: object  # the reply as JSON; or "closed", "silent"
    variables: dict

    @property
    def name(self):
        return f"{self.case}, {self.api} v{self.api_version}" + (f" (step {self.step})" if self.step else "")


class WireJvm:
    """Kafka's message classes in a JVM (compat-tests/replies/Wire.java)."""

    def __enter__(self):
        classes = cache.java_classes("replies-wire", [DATA / "Wire.java"])
        self.process = subprocess.Popen(
            [*jdk.with_kafka(classes), "Wire"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, encoding="utf-8")
        self.apis = self.ask({"op": "apis"})
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def ask(self, command, where=""):
        self.process.stdin.write(json.dumps(command) + "\n")
        self.process.stdin.flush()
        answer = json.loads(self.process.stdout.readline())
        if "error" in answer:
            raise RuntimeError(f"{where}: {answer['error']}")
        return answer


def at(value, pointer):
    """The value at a JSON pointer; an element of an array is an index or `key=value`."""
    for word in pointer.strip("/").split("/") if pointer.strip("/") else []:
        if isinstance(value, list) and "=" in word:
            key, _, wanted = word.partition("=")
            value = next((item for item in value if str(item.get(key)) == wanted), None)
        elif isinstance(value, list):
            value = value[int(word)] if int(word) < len(value) else None
        elif isinstance(value, dict):
            value = value.get(word)
        else:
            return None
    return value


def listener_of(conn):
    return "C" if conn.startswith("controller") else "B"


def restarted(node: nodes.Node) -> nodes.Node:
    node.stop()
    node.start()
    return node


class Runner:
    """`restart` is given the node, and returns the one that serves from then on."""

    def __init__(self, jvm, node, corpus, restart=restarted):
        self.jvm, self.node, self.corpus, self.restart = jvm, node, corpus, restart
        self.variables = {}
        self.pending = {}
        self.replies = []
        self.skipped = []  # cases that ask for what Ottla does not serve

    def turn_to(self, node: nodes.Node) -> None:
        self.node = node
        self.jvm.ask({"op": "target", "address": node.bootstrap, "controller": node.controller})

    def ask(self, node: nodes.Node, line: str) -> object:
        """One step that is in no file; its last reply. Each request must name its version."""
        self.turn_to(node)
        for step in self.corpus.expand([cases.parse_step(line, line)], {}):
            _, _, value = self.run_step(step, int(step.version), {**self.corpus.words, **step.words})
        return value

    def run(self):
        self.turn_to(self.node)
        lacking = {listener: {api for _, api, kafka, _, ours in compatibility() if listener in kafka and listener not in ours} for listener in "BC"}
        for case in self.corpus.cases:
            if self.node.name != "kafka" and any(step.api in lacking[listener_of(step.conn)] for step in case.steps):
                self.skipped.append(case.title)
                continue
            for choice in itertools.product(*[[(name, value) for value in values] for name, values in case.loops]):
                self.run_case(case, dict(choice))
        return self

    def run_case(self, case, choice):
        steps, ranges = list(self.corpus.expand(case.steps, choice)), []
        for step in steps:
            if step.api and not step.version:
                low, high, _ = self.jvm.apis[step.api]
                ranges.append(case.versions or (low, high))
        low, high = max(ranges, key=lambda r: r[1] - r[0]) if ranges else (0, 0)
        if case.quiet:
            low = high
        title = case.title + "".join(f" {name}={value}" for name, value in choice.items())
        for label in range(low, high + 1):
            self.variables["NEW"] = "new-" + hashlib.sha256(f"{title} {label}".encode()).hexdigest()[:12]
            for number, step in enumerate(steps):
                if step.version:
                    version = int(step.version)
                elif step.api:
                    first, last = case.versions or self.jvm.apis[step.api][:2]
                    version = min(first + label - low, last)
                else:
                    version = 0
                words = {**self.corpus.words, **choice, **step.words, "v": str(label), "version": str(version)}
                reply = self.run_step(step, version, words)
                if reply is None or case.quiet or step.quiet:
                    continue
                api, version, value = reply
                self.replies.append(Reply(title, number if len(steps) > 1 else 0, label, api, version, listener_of(step.conn), value,
                                          dict(self.variables)))

    def text(self, text, words):
        def word(found):
            name = found[1] or found[2]
            if name in words:
                return self.text(words[name], words)
            if name in self.variables:
                return str(self.variables[name])
            raise SystemExit(f"{self.corpus.name}: ${name} is not known in {text}")
        return re.sub(r"\$(?:\{(\w+)\}|(\w+))", word, text)

    def holds(self, until: tuple[str, str, str], value: object, words: dict[str, str]) -> bool:
        pointer, relation, pattern = (self.text(part, words) for part in until)
        return fnmatch.fnmatchcase(str(at(value, pointer)), pattern) == (relation == "=")

    def run_step(self, step, version, words):
        conn = self.text(step.conn, words)
        if step.kind == "close":
            self.jvm.ask({"op": "close", "conn": conn})
            return None
        if step.kind == "restart":
            self.turn_to(self.restart(self.node))
            return None
        begin = time.monotonic()
        deadline = begin + UNTIL_SECONDS
        while True:
            if step.kind != "receive":
                if step.kind != "post":
                    self.pending.setdefault(conn, []).append((step.api, version))
                request = {"api": step.api, "version": version, "body": self.text(step.body, words)}
            if step.kind in ("send", "post"):
                self.jvm.ask({"op": "send", "conn": conn, "post": step.kind == "post", **request}, step.where)
                return None
            if step.kind == "receive":
                answer = self.jvm.ask({"op": "receive", "conn": conn}, step.where)
            else:
                answer, = self.jvm.ask({"op": "each", "conns": [conn], **request}, step.where)["answers"]
            api, sent = self.pending[conn].pop(0)
            value = answer.get("reply", "closed" if "closed" in answer else "silent")
            if step.until is None or self.holds(step.until, value, words):
                break
            if time.monotonic() > deadline:
                break
            time.sleep(min(0.02, time.monotonic() - begin))
        if time.monotonic() > begin + 2:
            print(f"  slow: {step.where} v{version} took {time.monotonic() - begin:.0f} s: {str(value)[:200]}", flush=True)
        for name, pointer in step.captures.items():
            found = at(value, self.text(pointer, words))
            self.variables[self.text(name, words)] = "?" if found is None else found
        if api in CHANGES and self.node.name == "kafka" and "validateOnly:true" not in step.body:
            time.sleep(0.06)
        return api, sent, value


# ---- Rules ----

def pattern_of(path):
    """`/brokers/*/port` as a pattern; `**` is any way down."""
    return re.compile("".join({"**": ".*", "*": "[^/]+"}.get(part, re.escape(part)) for part in re.split(r"(\*\*|\*)", path)) + "$")


class Rules:
    def __init__(self, entries):
        self.entries = entries
        self.of = functools.cache(self.matching)
        for entry in entries:
            entry["at"] = pattern_of(entry["path"])
            entry["used"] = 0
            if entry["rule"] == "text":
                entry["text"] = re.compile(entry["pattern"])

    @classmethod
    def load(cls):
        return cls(tomllib.loads((DATA / "rules.toml").read_text())["rule"])

    def matching(self, api, path):
        return [entry for entry in self.entries if fnmatch.fnmatchcase(api, entry["api"]) and entry["at"].match(path)]

    def normal(self, reply, node, known=None):
        """The reply with what differs by nature replaced by a word in angle brackets.

        `known` keeps each part's result, for later calls with a reply that shares most of its parts with this one."""
        strings = sorted(((name, value) for name, value in reply.variables.items() if isinstance(value, str) and len(value) > 15),
                         key=lambda item: -len(item[1]))
        numbers = {value: name for name, value in reply.variables.items() if isinstance(value, int)}
        return self.walk(reply.value, reply.api, "", node, strings, numbers, {} if known is None else known)

    def walk(self, value, api, path, node, strings, numbers, known):
        if path in known and known[path][0] is value:
            return known[path][1]
        original = value
        if isinstance(value, dict):
            value = {key: self.walk(item, api, f"{path}/{key}", node, strings, numbers, known) for key, item in value.items()}
        elif isinstance(value, list):
            value = [self.walk(item, api, f"{path}/{index}", node, strings, numbers, known) for index, item in enumerate(value)]
        elif isinstance(value, str):
            for name, text in strings:
                value = value.replace(text, f"<${name}>")
        for entry in self.of(api, path):
            changed = self.replace(entry, value, node, numbers)
            if changed is not value:
                entry["used"] += 1
                value = changed
        known.setdefault(path, (original, value))
        return value

    @staticmethod
    def replace(entry, value, node, numbers):
        rule, integer = entry["rule"], isinstance(value, int) and not isinstance(value, bool)
        if rule == "unordered" and isinstance(value, list):
            return sorted(value, key=json.dumps)
        if rule == "keyed" and isinstance(value, list):
            keyed = {str(item[entry["by"]]): item for item in value if isinstance(item, dict)}
            return keyed if len(keyed) == len(value) else value
        if rule == "port" and value == int(node.bootstrap.rsplit(":", 1)[1]):
            return "<port>"
        if rule == "controller port" and value == int(node.controller.rsplit(":", 1)[1]):
            return "<controller port>"
        if rule == "time" and integer and abs(value - time.time() * 1000) < 3_600_000:
            return "<time>"
        if rule == "words" and isinstance(value, str) and len(value) > 10:
            return "<words>"
        if rule == "positive" and integer and value > 0:
            return "<positive>"
        if rule == "uuid" and isinstance(value, str) and re.fullmatch(r"[\w-]{22}", value) and value.strip("A"):
            return "<id>"
        if rule == "captured" and integer and value in numbers:
            return f"<${numbers[value]}>"
        if rule == "directory" and isinstance(value, str) and str(node.data) in value:
            return value.replace(str(node.data), "<directory>")
        if rule == "text" and isinstance(value, str):
            # Back to front, so that the places stay right.
            for found in reversed(list(entry["text"].finditer(value))):
                value = f"{value[:found.start('x')]}<{entry['name']}>{value[found.end('x'):]}"
            return value
        return value


def differing(kafka, ours, path=""):
    """[(path, kafka's, ours)] of every place where two replies differ."""
    if kafka is ours:
        return []
    if isinstance(kafka, dict) and isinstance(ours, dict):
        return [found for key in {**kafka, **ours} for found in differing(kafka.get(key, "<absent>"), ours.get(key, "<absent>"), f"{path}/{key}")]
    if isinstance(kafka, list) and isinstance(ours, list) and len(kafka) == len(ours):
        return [found for index, (a, b) in enumerate(zip(kafka, ours)) for found in differing(a, b, f"{path}/{index}")]
    return [] if kafka == ours and type(kafka) is type(ours) else [(path, kafka, ours)]


class Differences:
    """What Ottla answers otherwise on purpose. An entry names the case, the place, both values, and the reason."""

    def __init__(self, path=DATA / "differences.toml", strict: bool = False):
        entries = tomllib.loads(path.read_text()).get("difference", [])
        self.entries = [entry for entry in entries if not (strict and "strict" in entry)]
        for entry in self.entries:
            entry["at"], entry["used"] = pattern_of(entry["path"]), 0
        # APIs that docs/reference/apis.md says are not there.
        self.absent = {listener: {f"/apiKeys/{key}" for key, _, kafka, _, ours in compatibility() if listener in kafka and listener not in ours}
                       for listener in "BC"}

    def unclassified(self) -> list[str]:
        """Returns the entries that do not have exactly one valid `strict` or `remains`."""
        # A Rust test keeps this section equal to the broker's table of rules.
        page = (cache.ROOT / "docs" / "reference" / "strict.md").read_text()
        section = page.partition("\n## What strict mode changes")[2].partition("\n## ")[0]
        valid = {(name, None) for name in re.findall(r"^\| `([\w-]+)`", section, re.MULTILINE)} | {(None, why) for why in REASONS_TO_REMAIN}
        return [f"{entry['case']} {entry['path']}" for entry in self.entries if (entry.get("strict"), entry.get("remains")) not in valid]

    def declared(self, corpus, reply, found):
        path, kafka, ours = found
        if reply.api == "ApiVersions" and path in self.absent[reply.listener] and ours == "<absent>":
            return True
        for entry in self.entries:
            if (fnmatch.fnmatchcase(f"{corpus}: {reply.case}", entry["case"]) and entry.get("api", reply.api) == reply.api and entry["at"].match(path)
                    and ("kafka" not in entry or entry["kafka"] == kafka) and ("ours" not in entry or entry["ours"] == ours)):
                entry["used"] += 1
                return True
        return False


# ---- Recorded replies ----

def write_recorded(name, replies):
    """Versions whose replies are equal share a line."""
    groups = {}
    for reply, value in replies:
        groups.setdefault((reply.case, reply.step, reply.api), []).append((reply.version, json.dumps(value, ensure_ascii=False)))
    lines = ["# Apache Kafka 4.4.0's replies, as `scripts/compat replies --record` writes them: versions, reply."]
    for (case, step, api), versions in groups.items():
        lines.append(f"= {case} | {step} | {api}")
        for text, same in itertools.groupby(versions, key=lambda item: item[1]):
            same = [version for version, _ in same]
            lines.append(f"{same[0]}-{same[-1]} {text}")
    RECORDED.mkdir(exist_ok=True)
    (RECORDED / f"{name}.replies").write_text("\n".join(lines) + "\n")


def read_recorded(name):
    recorded, key = {}, None
    path = RECORDED / f"{name}.replies"
    for line in path.read_text().splitlines() if path.exists() else []:
        if line.startswith("= "):
            case, step, api = line[2:].rsplit(" | ", 2)
            key = (case, int(step), api)
        elif not line.startswith("#"):
            versions, _, text = line.partition(" ")
            low, _, high = versions.partition("-")
            for version in range(int(low), int(high) + 1):
                recorded[(*key, version)] = text
    return recorded


# ---- Self-test ----

def leaves(value, path=()):
    if isinstance(value, (dict, list)):
        items = value.items() if isinstance(value, dict) else enumerate(value)
        for key, item in items:
            yield from leaves(item, (*path, key))
        if isinstance(value, list):
            yield path, value
    else:
        yield path, value


def mutants(value, rules):
    """What the value could wrongly be. Where a rule replaces, only what cannot be meant."""
    if isinstance(value, list):
        yield value + [copy.deepcopy(value[0]) if value else 0]
        if value:
            yield value[1:]
    elif isinstance(value, bool):
        yield not value
    elif isinstance(value, (int, float)):
        yield -7777
        if not rules:
            yield value + 1
    elif value is None:
        yield 0
    else:
        yield "?" + value
        if not rules:
            yield None


def with_part(value, path, part):
    """A copy with another part at the path. It shares everything else with the original."""
    if not path:
        return part
    changed = value.copy()
    changed[path[0]] = with_part(value[path[0]], path[1:], part)
    return changed


def self_test(samples, rules, report):
    """Each field of a reply is changed in turn: the change must be seen. The gate tries a field that no rule names in one reply only."""
    tried = blind = 0
    example, fields = "", set()
    for reply, node in samples:
        if not isinstance(reply.value, dict):
            continue
        places, known = list(leaves(reply.value)), {}
        normal, changed = rules.normal(reply, node, known), copy.copy(reply)
        for path, value in places[::len(places) // 40 + 1]:
            name = "".join(f"/{word}" for word in path)
            field = reply.api, name, type(value)
            if IS_GATE and field in fields and not rules.of(reply.api, name):
                continue
            fields.add(field)
            for mutant in mutants(value, rules.of(reply.api, name)):
                changed.value = with_part(reply.value, path, mutant)
                tried += 1
                if not differing(normal, rules.normal(changed, node, known)):
                    blind += 1
                    example = example or f"{reply.name}: {name} = {mutant!r} instead of {value!r}"
    report.check("every field counts", tried > 0 and blind == 0, f"{blind} of {tried} changes were not seen, e.g. {example}")


# ---- The suite ----

def run_file(jvm, corpus, target, strict=False):
    node = nodes.node(target, settings=corpus.settings, static_quorum=corpus.static_quorum)
    node.strict = strict
    with node:
        return node, Runner(jvm, node, corpus).run()


def advertised(listener):
    """{API: (lowest, highest)} that docs/reference/apis.md says Ottla serves on such listeners: B of brokers, C of controllers."""
    ranges = {api: re.match(r"(\d+)–(\d+)", versions) for _, api, _, versions, listeners in compatibility() if listener in listeners}
    return {api: (int(found[1]), int(found[2])) for api, found in ranges.items()}


@functools.cache
def compatibility():
    """The rows of docs/reference/apis.md: key, API, the listeners that have it in Kafka, what Ottla serves, on which listeners."""
    page = (cache.ROOT / "docs" / "reference" / "apis.md").read_text()
    rows = re.findall(r"^\| (\w+) \((\d+)\) \| ([^|]+) \| ([^|]+) \|[^|]*\|$", page, re.MULTILINE)
    assert rows, "docs/reference/apis.md has no table of APIs"
    return [(key, api, on, "–", "–") if versions == "not served" else (key, api, on, versions, on) for api, key, versions, on in rows]


def record(jvm, corpora, report):
    rules = Rules.load()
    for corpus in corpora:
        normal = []
        for _ in range(2):
            node, run = run_file(jvm, corpus, "kafka")
            normal.append([(reply, rules.normal(reply, node)) for reply in run.replies])
        for (reply, first), (_, second) in zip(*normal):
            report.check(f"{corpus.name}: {reply.name} is stable", first == second,
                         "".join(f"\n    {path}: {a!r} then {b!r}" for path, a, b in differing(first, second)))
        write_recorded(corpus.name, normal[0])
    return report.close()


def compare(run: Runner, rules: Rules, differences: Differences | None, report: summary.Report, name: str) -> list[tuple[Reply, object]]:
    """Checks each reply against the recorded one; returns them, and what the rules made of them."""
    recorded = read_recorded(run.corpus.name)
    for title in run.skipped:
        recorded = {key: text for key, text in recorded.items() if not key[0].startswith(title)}
        print(f"  {name}: {title}: is not served")
    replies = [(reply, rules.normal(reply, run.node)) for reply in run.replies]
    for reply, normal in replies:
        text = recorded.pop((reply.case, reply.step, reply.api, reply.version), None)
        if text is None:
            report.check(f"{name}: {reply.name}", False, "is not recorded: scripts/compat replies --record")
            continue
        found = [f for f in differing(json.loads(text), normal) if not (differences and differences.declared(run.corpus.name, reply, f))]
        report.check(f"{name}: {reply.name}", not found, "".join(f"\n    {path}: kafka {a!r}, other {b!r}" for path, a, b in found))
    report.check(f"{name}: every recorded reply has its request", not recorded, f"{len(recorded)} have none, e.g. {list(recorded)[:2]}")
    return replies


def main(target, only, to_record, verbose, strict=False):
    report = summary.Report("replies-strict" if strict else "replies")
    for directory in ("replies", "tiered"):
        unclassified = Differences(cache.COMPAT / directory / "differences.toml").unclassified()
        report.check(f"every entry of {directory}/differences.toml has a valid `strict` or `remains`", not unclassified, "; ".join(unclassified))
    if strict and not only:
        only = STRICT_FILES
    corpora = [cases.parse(path) for path in sorted(DATA.glob("*.cases")) if not only or path.stem in only]
    with WireJvm() as jvm:
        if to_record:
            return record(jvm, corpora, report)
        rules, differences, samples, seen, apis = Rules.load(), Differences(strict=strict), [], set(), set()
        for corpus in corpora:
            node, run = run_file(jvm, corpus, target, strict)
            apis |= {(reply.listener, reply.api, reply.api_version) for reply in run.replies}
            for reply, normal in compare(run, rules, None if target == "kafka" else differences, report, corpus.name):
                if verbose:
                    print(f"{corpus.name}: {reply.name} {json.dumps(normal)}")
                key = (reply.api, json.dumps(normal))
                if key not in seen:
                    seen.add(key)
                    samples.append((reply, node))
        if not only and target != "kafka":
            for listener, whose in (("B", "a broker"), ("C", "a controller")):
                missing = [f"{api} v{v}" for api, (low, high) in advertised(listener).items() for v in range(low, high + 1)
                           if (listener, api, v) not in apis]
                report.check(f"every version that {whose} advertises is asked", not missing, f"no request of {', '.join(missing)}")
        used = [entry["used"] for entry in rules.entries]
        if not only:
            for entry, count in zip(rules.entries, used):
                if entry.get("target", target) != target:
                    continue
                report.check(f"rule {entry['api']} {entry['path']} is needed", count > 0, "it changed nothing: remove it")
            if target != "kafka":
                for entry in differences.entries:
                    report.check(f"difference {entry['case']} {entry['path']} is needed", entry["used"] > 0, "there is none: remove it")
        if not strict:
            self_test(samples, rules, report)
        print(f"  {len(apis)} versions of {len({api for _, api, _ in apis})} APIs")
    return report.close()
