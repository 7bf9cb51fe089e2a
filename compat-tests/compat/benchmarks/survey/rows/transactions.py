"""Producer ids, the steps of a transaction, and lists of transactions."""

from collections.abc import Callable
from typing import Any

from .. import fixtures, inputs
from ..clients import Request, items
from ..codec import Fields
from ..fixtures import GROUP_KEY, TRANSACTION_KEY
from ..inputs import ProducerId
from ..servers import SINGLE
from ..stage import Rows, Stage, Step

ROWS = Rows(SINGLE)
PARTITIONS, IDS = 20, 100
# The last version in which clients add partitions and offsets themselves, and EndTxn keeps the epoch.
EXPLICIT = 3


class Producer:
    def __init__(self, stage: Stage) -> None:
        for key_type in (GROUP_KEY, TRANSACTION_KEY):
            fixtures.find_coordinator(stage, key_type)
        self.stage, self.name = stage, stage.name()
        self.adopt(stage.connection.call(fixtures.init_producer_id(self.name)))

    def adopt(self, response: Fields) -> None:
        self.id = ProducerId(response["ProducerId"], response["ProducerEpoch"])

    def request(self, api: str, version: int | None = None, **values: Any) -> Request:
        identity: Fields = {"TransactionalId": self.name, "ProducerId": self.id.id, "ProducerEpoch": self.id.epoch}
        return Request(api, version, **identity, **values)

    def writing(self, topic: fixtures.Topic) -> Request:
        return fixtures.produce([topic], inputs.batch([b"record"], inputs.TRANSACTIONAL, self.id), self.name)

    def commit(self, send: Callable[[Request], Fields] | None = None, version: int | None = None) -> None:
        """Waits for the markers, because the next transaction would otherwise be rejected or delayed."""
        response = (send or self.stage.connection.call)(self.request("EndTxn", version, Committed=True))
        if "ProducerId" in response:
            self.adopt(response)
        describe = Request("DescribeTransactions", TransactionalIds=[self.name])
        self.stage.call_until(
            describe, lambda it: items(it, "TransactionStates.TransactionState") == ["CompleteCommit"]
        )


@ROWS.add("InitProducerId: idempotent, beside N transactional ids", IDS)
def init_idempotent(stage: Stage) -> Step:
    """Retries like a client, because a broker rejects the request while it waits for its next block of ids."""
    fixtures.many_transactional_ids(stage)
    request = fixtures.init_producer_id(None)
    return stage.repeated_call({request.api}, lambda: stage.connection.call(request))


@ROWS.add("InitProducerId: one among N transactional ids", IDS)
def init_transactional(stage: Stage) -> Step:
    return stage.repeated(fixtures.init_producer_id(stage.dice.choice(fixtures.many_transactional_ids(stage))))


@ROWS.add("ListTransactions: N transactional ids", IDS)
def list_transactions(stage: Stage) -> Step:
    fixtures.many_transactional_ids(stage)
    return stage.repeated(Request("ListTransactions"), "TransactionStates")


@ROWS.add("DescribeTransactions: N transactional ids", IDS)
def describe_transactions(stage: Stage) -> Step:
    request = Request("DescribeTransactions", TransactionalIds=fixtures.many_transactional_ids(stage))
    return stage.repeated(request, "TransactionStates")


@ROWS.add("AddPartitionsToTxn: N partitions", PARTITIONS)
def add_partitions(stage: Stage) -> Step:
    producer, topic = Producer(stage), fixtures.wide_topic(stage)
    values = {
        "TransactionalId": producer.name,
        "ProducerId": producer.id.id,
        "ProducerEpoch": producer.id.epoch,
        "Topics": [{"Name": topic.name, "Partitions": topic.partitions}],
    }
    request = Request("AddPartitionsToTxn", EXPLICIT, (), **{f"V3AndBelow{key}": it for key, it in values.items()})

    def step() -> None:
        stage.timed(request)
        producer.commit(version=EXPLICIT)

    return step


@ROWS.add("AddOffsetsToTxn: beside N transactional ids", IDS)
def add_offsets(stage: Stage) -> Step:
    fixtures.many_transactional_ids(stage)
    producer = Producer(stage)
    request = producer.request("AddOffsetsToTxn", EXPLICIT, GroupId=stage.name())

    def step() -> None:
        stage.timed(request)
        producer.commit(version=EXPLICIT)

    return step


@ROWS.add("Produce: the first records of a transaction in N partitions", PARTITIONS)
def produce(stage: Stage) -> Step:
    producer, topic = Producer(stage), fixtures.wide_topic(stage)

    def step() -> None:
        stage.timed(producer.writing(topic))
        producer.commit()

    return step


@ROWS.add("TxnOffsetCommit: N partitions", PARTITIONS)
def commit_offsets(stage: Stage) -> Step:
    producer, group, offsets = Producer(stage), stage.name(), fixtures.offsets(fixtures.wide_topic(stage))

    def step() -> None:
        stage.timed(producer.request("TxnOffsetCommit", GroupId=group, Topics=offsets))
        producer.commit()

    return step


@ROWS.add("EndTxn: a commit in N partitions, with its markers", PARTITIONS)
def end(stage: Stage) -> Step:
    producer, topic = Producer(stage), fixtures.wide_topic(stage)

    def step() -> None:
        stage.connection.call(producer.writing(topic))
        producer.commit(stage.timed)

    return step


@ROWS.add("WriteTxnMarkers: an abort in N partitions", PARTITIONS)
def write_markers(stage: Stage) -> Step:
    producer, topic = Producer(stage), fixtures.wide_topic(stage)
    marker = {"ProducerId": producer.id.id, "Topics": [{"Name": topic.name, "PartitionIndexes": topic.partitions}]}
    return stage.repeated(Request("WriteTxnMarkers", Markers=[marker]), "Markers.Topics.Partitions")
