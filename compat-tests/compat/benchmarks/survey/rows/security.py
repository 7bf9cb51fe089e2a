"""Logins, users, ACLs and delegation tokens."""

import itertools

from .. import fixtures, inputs, scram
from ..clients import Request, items
from ..codec import Fields
from ..servers import SECURED, USER
from ..stage import Rows, Stage, Step

ROWS = Rows(SECURED)
ANY, TOPIC, LITERAL, ALLOW, READ, WRITE = 1, 2, 3, 3, 3, 4
USERS, ACLS, TOKENS = 10, 100, 3
DAY_MS = 86_400_000
EVERY_ACL: Fields = {
    **dict.fromkeys(["ResourceTypeFilter", "PatternTypeFilter", "Operation", "PermissionType"], ANY),
    **dict.fromkeys(["ResourceNameFilter", "PrincipalFilter", "HostFilter"]),
}


def become_user(stage: Stage) -> None:
    """Makes `stage.connection` that of a user who is no super user."""
    scram.many_users(stage)
    stage.connection = stage.connect(stage.server.sasl_address)
    scram.log_in(stage.connection, inputs.word(stage.dice))


@ROWS.add("SaslHandshake, SaslAuthenticate: a SCRAM login of one among N users", USERS)
def log_in(stage: Stage) -> Step:
    scram.many_users(stage)

    def once() -> None:
        with stage.server.connect(stage.server.sasl_address) as connection:
            scram.log_in(connection, inputs.word(stage.dice))

    return stage.repeated_call({"SaslHandshake", "SaslAuthenticate"}, once)


@ROWS.add("DescribeUserScramCredentials: N users", USERS)
def describe_users(stage: Stage) -> Step:
    request = Request("DescribeUserScramCredentials", Users=[{"Name": name} for name in scram.many_users(stage)])
    return stage.repeated(request, "Results.CredentialInfos")


@ROWS.add("AlterUserScramCredentials: N users", USERS)
def alter_users(stage: Stage) -> Step:
    names = stage.names()
    turns = itertools.cycle([scram.upsertion(names, stage.dice.randbytes(16)) for _ in range(2)])
    return lambda: stage.timed(next(turns))


def acl(topic: str, user: str, operation: int) -> Fields:
    resource = {"ResourceType": TOPIC, "ResourceName": topic, "ResourcePatternType": LITERAL}
    return {**resource, "Principal": f"User:{user}", "Host": "*", "Operation": operation, "PermissionType": ALLOW}


class Acls:
    """N ACLs of different topics and users, which exist at first, and are deleted after the row."""

    def __init__(self, stage: Stage, *first: Fields) -> None:
        entries = [*first, *(acl(name, stage.name(), READ) for name in stage.names()[len(first) :])]
        self.stage, self.creation = stage, Request("CreateAcls", Creations=entries)
        self.deletion, self.description = (
            Request("DeleteAcls", Filters=[EVERY_ACL]),
            Request("DescribeAcls", **EVERY_ACL),
        )
        self.create()
        stage.callback(stage.connection.call, self.deletion)

    def create(self) -> None:
        self.stage.connection.call(self.creation)
        self.stage.call_until(self.description, lambda it: len(items(it, "Resources.Acls")) == self.stage.size)


@ROWS.add("CreateAcls: N ACLs", ACLS)
def create_acls(stage: Stage) -> Step:
    acls = Acls(stage)

    def step() -> None:
        stage.require_all(items(stage.connection.call(acls.deletion), "FilterResults.MatchingAcls"))
        stage.timed(acls.creation)

    return step


@ROWS.add("DeleteAcls: N ACLs", ACLS)
def delete_acls(stage: Stage) -> Step:
    acls = Acls(stage)

    def step() -> None:
        stage.require_all(items(stage.timed(acls.deletion), "FilterResults.MatchingAcls"))
        stage.connection.call(acls.creation)

    return step


@ROWS.add("DescribeAcls: N ACLs", ACLS)
def describe_acls(stage: Stage) -> Step:
    return stage.repeated(Acls(stage).description, "Resources.Acls")


@ROWS.add("Produce: a record of a user with one among N ACLs", ACLS)
def authorize(stage: Stage) -> Step:
    topic = fixtures.narrow_topic(stage)
    Acls(stage, acl(topic.name, USER, WRITE))
    become_user(stage)
    return stage.repeated(fixtures.produce([topic], inputs.batch(inputs.orders(stage.dice, 1))))


class Tokens:
    """N tokens of a user, which expire after the row."""

    def __init__(self, stage: Stage) -> None:
        become_user(stage)
        self.stage, self.description = stage, Request("DescribeDelegationToken", Owners=None)
        self.creation = Request(
            "CreateDelegationToken", OwnerPrincipalType=None, OwnerPrincipalName=None, MaxLifetimeMs=-1
        )
        self.create()
        stage.callback(self.expire)

    def create(self) -> None:
        self.stage.call_each([self.creation] * self.stage.size)
        self.hmacs(self.stage.size)

    def hmacs(self, count: int) -> list[bytes]:
        """Waits until the broker lists this many tokens."""
        return items(self.stage.call_until(self.description, lambda it: len(it["Tokens"]) == count), "Tokens.Hmac")

    def expirations(self) -> list[Request]:
        return [Request("ExpireDelegationToken", Hmac=it, ExpiryTimePeriodMs=-1) for it in self.hmacs(self.stage.size)]

    def expire(self) -> None:
        self.stage.call_each(self.expirations())
        self.hmacs(0)


@ROWS.add("CreateDelegationToken: N tokens", TOKENS)
def create_tokens(stage: Stage) -> Step:
    tokens = Tokens(stage)

    def step() -> None:
        tokens.expire()
        stage.timed(*[tokens.creation] * stage.size)

    return step


@ROWS.add("ExpireDelegationToken: N tokens", TOKENS)
def expire_tokens(stage: Stage) -> Step:
    tokens = Tokens(stage)

    def step() -> None:
        stage.timed(*tokens.expirations())
        tokens.hmacs(0)
        tokens.create()

    return step


@ROWS.add("RenewDelegationToken: one among N tokens", TOKENS)
def renew_token(stage: Stage) -> Step:
    hmac = Tokens(stage).hmacs(stage.size)[0]
    return stage.repeated(Request("RenewDelegationToken", Hmac=hmac, RenewPeriodMs=DAY_MS))


@ROWS.add("DescribeDelegationToken: N tokens", TOKENS)
def describe_tokens(stage: Stage) -> Step:
    return stage.repeated(Tokens(stage).description, "Tokens")
