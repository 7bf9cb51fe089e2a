"""Requests forwarded to the controller must get the same responses through Ottla's broker as through Kafka's.

Both brokers use the same Kafka controller. The requests are in compat-tests/live-move/forwarded.cases. Each is sent in
every version, by a super user, by a user with permissions on some topics, and by one without permissions.
"""

import json
import re

from compat import cache, cases, replies, rights
from compat.harness import Case, Node
from compat.secured.stage import jaas
from compat.waiting import StepFailed

from .stage import MigratingCluster

CASES = cache.COMPAT / "live-move" / "forwarded.cases"
USERS = ("admin", "topic_create", "nobody")
CLIENT = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.jaas.config": jaas("PLAIN", username="admin", password=rights.PASSWORD),
}


def run(case: Case) -> None:
    corpus, rules = cases.parse(CASES), replies.Rules.load()
    settings = {**rights.settings(), **corpus.settings}
    with replies.WireJvm() as jvm, MigratingCluster(case, 2, 1, settings, CLIENT, moved=[1]) as stage:
        stage.place("there", "1:2")
        allow = "--allow-principal User:topic_create --operation Create --topic new- --resource-pattern-type prefixed"
        stage.tool(f"kafka-acls --add {allow}")
        ours, kafka = (ask(replies.Runner(jvm, node, corpus), node) for node in stage.brokers)
        for one, other in zip(ours, kafka, strict=True):
            got, expected = (normal(rules, reply, stage) for reply in (one, other))
            case.check(one.name, got == expected, f"\n  {got}\ninstead of\n  {expected}")


def ask(runner: replies.Runner, node: Node) -> list[replies.Reply]:
    runner.turn_to(node)
    for user in USERS:
        secret = json.dumps({"authBytes": f"\0{user}\0{rights.PASSWORD}"})
        for line in (f"@{user} SaslHandshake@1 {{mechanism:'PLAIN'}}", f"@{user} SaslAuthenticate@2 {secret}"):
            step = cases.parse_step(line, line)
            _, _, reply = runner.run_step(step, int(step.version), {})
            if replies.at(reply, "/errorCode") != 0:
                raise StepFailed(f"{user} cannot log in at node {node.id}: {reply}")
        for case in runner.corpus.cases:
            # The title includes the broker, so that $NEW is a different name for each broker.
            runner.run_case(case, {"who": user, "broker": str(node.id)})
    return list(runner.replies)


def normal(rules: replies.Rules, reply: replies.Reply, stage: MigratingCluster) -> str:
    text = json.dumps(rules.normal(reply, stage.node(1)))
    text = re.sub(r'(?<="resourceType": 8, "resourceName": ")\d', "<the broker>", text)
    return rights.REQUEST_OBJECT.sub(f"Request {reply.api} needs ", text)
