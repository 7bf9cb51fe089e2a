"""Rights by API: principals with no right, with one, and with a few send the same requests; each reply is compared with Apache Kafka's.

The requests are in compat-tests/rights/rights.cases. Encoding, rules and the recording are those of replies.py.
"""

import itertools
import json
import re
import tomllib
from collections import defaultdict
from dataclasses import dataclass, replace
from typing import Any

from . import cache, cases, nodes, replies, summary

DATA = cache.COMPAT / "rights"
OPERATIONS = {"read": 3, "write": 4, "create": 5, "delete": 6, "alter": 7, "describe": 8, "cluster_action": 9, "describe_configs": 10,
              "alter_configs": 11, "idempotent_write": 12, "create_tokens": 13, "describe_tokens": 14, "two_phase_commit": 15}
LITERAL, PREFIXED = 3, 4
# Resource type, name and pattern type of the ACLs, and the operations that Kafka supports for the type.
RESOURCES = {
    "topic": (2, "ok", PREFIXED, "read write create delete alter describe describe_configs alter_configs"),
    "group": (3, "ok", PREFIXED, "read delete describe describe_configs alter_configs"),
    "cluster": (4, "kafka-cluster", LITERAL, "create alter describe cluster_action describe_configs alter_configs idempotent_write"),
    "txn": (5, "ok", PREFIXED, "write describe two_phase_commit"),
    "token": (6, "*", LITERAL, "describe"),
    "user": (7, "User:ok", PREFIXED, "create_tokens describe_tokens"),
}
SINGLES = [f"{kind}_{operation}" for kind, (*_, operations) in RESOURCES.items() for operation in operations.split()]
# A principal's name says which rights it has. These send every request.
EVERYBODY = ["nobody", *SINGLES, "group_read+topic_read", "group_read+topic_describe", "group_describe+topic_describe", "group_delete+topic_read",
             "txn_write+topic_write", "txn_write+group_read", "txn_write+group_read+topic_read", "txn_describe+topic_describe",
             "topic_create+topic_describe", "topic_create+topic_describe_configs", "cluster_create+topic_describe"]
# It may delete every topic, so it sends only what names it.
DESTROYER = "cluster_delete"
# Only InitProducerId v6 asks for it, which no release offers.
WITHOUT_EFFECT = {"txn_two_phase_commit"}
# The name of the largest group of principals with equal replies.
OTHERS = "others"
PASSWORD = "secret"
# Kafka prints its whole request object here, with ports, times and buffers. Ottla names the API.
REQUEST_OBJECT = re.compile(r"Request Request\(processor=.*?\) needs (?=\w+ permission)")


def acls() -> str:
    """The entries of a CreateAcls request that gives each principal its rights."""
    entries = []
    for principal in [*EVERYBODY[1:], DESTROYER]:
        for right in principal.split("+"):
            kind, _, operation = right.partition("_")
            code, name, pattern, _ = RESOURCES[kind]
            entries.append(json.dumps({"resourceType": code, "resourceName": name, "resourcePatternType": pattern, "principal": f"User:{principal}",
                                       "host": "*", "operation": OPERATIONS[operation], "permissionType": 3}))
    return ",".join(entries)


def login_name(principal: str) -> str:
    """JAAS takes no plus in the name of an option."""
    return principal.replace("+", "-")


def settings() -> dict[str, str]:
    users = " ".join(f'user_{login_name(user)}="{PASSWORD}"' for user in ["admin", DESTROYER, *EVERYBODY])
    jaas = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="{PASSWORD}" {users};'
    return {"listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN",
            "listener.name.plaintext.plain.sasl.jaas.config": jaas, "listener.name.controller.plain.sasl.jaas.config": jaas,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin"}


@dataclass
class Round:
    """One request, and what each principal got for it: as it came, and after the rules."""

    request: replies.Reply
    raw: dict[str, Any]
    normal: dict[str, Any]

    def grouped(self) -> dict[str, Any]:
        """Each reply once, under the names of those who got it."""
        groups = defaultdict(list)
        for principal, value in self.normal.items():
            groups[json.dumps(value)].append(principal)
        largest = max(groups.values(), key=len)
        return {OTHERS if names is largest and len(names) > 1 else " ".join(names): self.normal[names[0]] for names in groups.values()}


class Asker(replies.Runner):
    def __init__(self, jvm: replies.WireJvm, node: nodes.Node, corpus: cases.Corpus, rules: replies.Rules) -> None:
        super().__init__(jvm, node, corpus)
        self.rules = rules
        self.logged_in: set[str] = set()
        self.rounds: list[Round] = []

    def each(self, conns: list[str], api: str, version: int, body: str, where: str) -> list[Any]:
        answers = self.jvm.ask({"op": "each", "conns": conns, "api": api, "version": version, "body": body}, where)["answers"]
        return [answer.get("reply", "closed" if "closed" in answer else "silent") for answer in answers]

    def connection(self, prefix: str, principal: str) -> str:
        conn = prefix + principal
        if conn not in self.logged_in:
            secret = json.dumps({"authBytes": f"\0{login_name(principal)}\0{PASSWORD}"})
            for api, version, body in (("SaslHandshake", 1, "{mechanism:'PLAIN'}"), ("SaslAuthenticate", 2, secret)):
                [reply] = self.each([conn], api, version, body, conn)
                if replies.at(reply, "/errorCode") != 0:
                    raise RuntimeError(f"{conn} cannot log in: {reply}\n{self.node.tail()}")
            self.logged_in.add(conn)
        return conn

    def send(self, step: cases.Step, version: int, words: dict[str, str]) -> dict[str, Any]:
        """The replies to a step, by principal."""
        prefix = "controller_" if replies.listener_of(step.conn) == "C" else ""
        if step.conn in ("main", "broker", "controller"):
            conns = {principal: self.connection(prefix, principal) for principal in EVERYBODY}
            values = self.each(list(conns.values()), step.api, version, self.text(step.body, words), step.where)
        else:
            principal = step.conn.removeprefix(prefix)
            conns = {principal: self.connection(prefix, principal)}
            answer = self.run_step(step, version, words)
            if answer is None:
                return {}
            values = [answer[2]]
            if step.until and not self.holds(step.until, values[0], words):
                raise RuntimeError(f"{step.where}: {''.join(step.until)} did not come: {values[0]}\n{self.node.tail()}")
        self.logged_in -= {conn for conn, value in zip(conns.values(), values) if isinstance(value, str)}
        return dict(zip(conns, values))

    def run_case(self, case: cases.Case, choice: dict[str, str]) -> None:
        """A step is sent in each of its versions once."""
        title = case.title + "".join(f" {name}={value}" for name, value in choice.items())
        words = {**self.corpus.words, **choice}
        steps = [replace(step, conn=self.text(step.conn, words)) for step in case.steps]
        ranges = [(int(step.version),) * 2 if step.version else case.versions or self.jvm.apis[step.api][:2] for step in steps]
        for turn in range(max(high - low for low, high in ranges) + 1):
            self.variables["NEW"] = cache.digest(title, str(turn))
            for number, (step, (low, high)) in enumerate(zip(steps, ranges)):
                quiet = case.quiet or step.quiet
                if low + turn > high and not quiet:
                    continue
                version = min(low + turn, high)
                raw = self.send(step, version, words)
                if raw and not quiet:
                    self.keep(replies.Reply(title, number, version, step.api, version, replies.listener_of(step.conn), None, dict(self.variables)), raw)

    def keep(self, request: replies.Reply, raw: dict[str, Any]) -> None:
        known: dict[str, Any] = {}
        normal = {}
        for principal, value in raw.items():
            text = json.dumps(value)
            if request.api == "CreateDelegationToken":
                text = text.replace(f'"{login_name(principal)}"', '"<itself>"')
            if self.node.name == "kafka":
                text = REQUEST_OBJECT.sub(f"Request {request.api} needs ", text)
            if text not in known:
                known[text] = self.rules.normal(replace(request, value=json.loads(text)), self.node)
            normal[principal] = known[text]
        self.rounds.append(Round(request, raw, normal))


def ask(jvm: replies.WireJvm, target: str, rules: replies.Rules, only: str) -> Asker:
    corpus = cases.parse(DATA / "rights.cases")
    corpus.words["RIGHTS"] = login_name(acls())
    node = nodes.node(target, settings={**corpus.settings, **settings()})
    # A node that formats itself has a cluster id of its own, which some replies name.
    node.format = ["--standalone"]
    # Otherwise heartbeat intervals depend on what is pending.
    node.strict = True
    with node:
        asker = Asker(jvm, node, corpus, rules)
        asker.turn_to(node)
        for case in corpus.cases:
            if case.quiet or re.search(only, case.title):
                for choice in itertools.product(*[[(name, value) for value in values] for name, values in case.loops]):
                    asker.run_case(case, dict(choice))
        return asker


def faults(expected: dict[str, Any], asked: Round, differences: replies.Differences | None) -> str:
    """Where the replies are not the expected ones, once for all principals to whom the same happened."""
    by_name = {name: value for names, value in expected.items() for name in names.split()}
    groups, compared = defaultdict(list), {}
    for principal, value in asked.normal.items():
        wanted = by_name.get(principal, by_name.get(OTHERS))
        # Principals with equal replies share one object.
        if (pair := (id(wanted), id(value))) not in compared:
            compared[pair] = [place for place in replies.differing(wanted, value)
                              if not (differences and differences.declared("rights", asked.request, place))]
        if found := compared[pair]:
            groups["".join(f"\n      {path}: kafka {a!r}, other {b!r}" for path, a, b in found)].append(principal)
    return "".join(f"\n    as {' '.join(names)}:{text}" for text, names in groups.items())


def record(jvm: replies.WireJvm, rules: replies.Rules, report: summary.Report) -> None:
    first, second = (ask(jvm, "kafka", rules, "").rounds for _ in range(2))
    for one, other in zip(first, second, strict=True):
        text = faults(one.grouped(), other, None)
        report.check(f"{one.request.name} is stable", not text, text)
    replies.write_recorded("rights", [(asked.request, asked.grouped()) for asked in first])


def check_coverage(rounds: list[Round], report: summary.Report) -> None:
    by_all = [asked for asked in rounds if len(asked.normal) == len(EVERYBODY)]
    sent = {(asked.request.listener, asked.request.api, asked.request.api_version) for asked in by_all}
    for listener, whose in (("B", "a broker"), ("C", "a controller")):
        missing = [f"{api} v{version}" for api, (low, high) in replies.advertised(listener).items() for version in range(low, high + 1)
                   if (listener, api, version) not in sent]
        report.check(f"everybody asks every version that {whose} advertises", not missing, f"no request of {', '.join(missing)}")
    for right in set(SINGLES) - WITHOUT_EFFECT:
        report.check(f"{right} changes a reply", any(asked.normal[right] != asked.normal["nobody"] for asked in by_all), "no case needs it")
    print(f"  {sum(len(asked.normal) for asked in rounds)} replies, to {len(sent)} versions of APIs on two listeners")


def main(target: str, only: str, to_record: bool) -> int:
    report = summary.Report("rights")
    own = tomllib.loads((DATA / "rules.toml").read_text())["rule"]
    rules = replies.Rules(replies.Rules.load().entries + own)
    with replies.WireJvm() as jvm:
        if to_record:
            record(jvm, rules, report)
            return report.close()
        asker = ask(jvm, target, rules, only)
    differences = None if target == "kafka" else replies.Differences(DATA / "rules.toml")
    recorded = replies.read_recorded("rights")
    for asked in asker.rounds:
        request = asked.request
        line = recorded.pop((request.case, request.step, request.api, request.version), None)
        text = faults(json.loads(line), asked, differences) if line else "is not recorded: scripts/compat rights --record"
        report.check(request.name, not text, text)
    if not only:
        report.check("every recorded reply has its request", not recorded, f"{len(recorded)} have none, e.g. {list(recorded)[:2]}")
        check_coverage(asker.rounds, report)
        for entry in own + (differences.entries if differences else []):
            report.check(f"the entry for {entry.get('api') or entry['case']} {entry['path']} is needed", entry["used"] > 0, "it changed nothing: remove it")
        # The rules of the suite `replies` are tried there.
        latest = {asked.request.api: asked for asked in asker.rounds if any(entry["api"] == asked.request.api for entry in own)}
        samples = {json.dumps(value): replace(asked.request, value=value) for asked in latest.values() for value in asked.raw.values()}
        replies.self_test([(reply, asker.node) for reply in samples.values()], rules, report)
    return report.close()
