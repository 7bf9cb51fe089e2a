"""The requests of brokers to a controller. The simulated brokers stay fenced, so that nothing is sent to them."""

from typing import Any

from compat import nodes
from compat.benchmarks.controllers import FEATURES

from ..clients import Request
from ..codec import Fields
from ..servers import SECURED
from ..stage import Rows, Stage, Step

ROWS = Rows(SECURED)
FIRST_ID = 101


class Brokers:
    """N brokers, which are unregistered after the row. `stage.connection` is then the one to the controller."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.ids = stage, range(FIRST_ID, FIRST_ID + stage.size)
        self.cluster_id = stage.call("DescribeCluster")["ClusterId"]
        (self.port,) = nodes.free_ports(1)
        stage.connection = stage.connect(stage.server.members[0].controller)
        self.epochs = [stage.connection.call(it)["BrokerEpoch"] for it in self.registrations()]
        stage.callback(self.unregister)

    def registrations(self) -> list[Request]:
        common: Fields = {
            "ClusterId": self.cluster_id,
            "Listeners": [{"Name": "PLAINTEXT", "Host": "127.0.0.1", "Port": self.port}],
            "Features": [{"Name": f"{name}.version", "MaxSupportedVersion": 100} for name in FEATURES],
            "Rack": None,
        }
        unique = {id: self.stage.dice.randbytes(16) for id in self.ids}
        return [
            Request("BrokerRegistration", BrokerId=id, IncarnationId=it, LogDirs=[it], **common)
            for id, it in unique.items()
        ]

    def removals(self) -> list[Request]:
        return [Request("UnregisterBroker", BrokerId=id) for id in self.ids]

    def unregister(self) -> None:
        self.stage.call_each(self.removals())


@ROWS.add("BrokerRegistration: N brokers", 3)
def register(stage: Stage) -> Step:
    brokers = Brokers(stage)

    def step() -> None:
        brokers.unregister()
        stage.timed(*brokers.registrations())

    return step


@ROWS.add("UnregisterBroker: N brokers", 3)
def unregister(stage: Stage) -> Step:
    brokers = Brokers(stage)

    def step() -> None:
        stage.timed(*brokers.removals())
        stage.call_each(brokers.registrations())

    return step


@ROWS.add("BrokerHeartbeat: of one among N brokers", 3, api="BrokerHeartbeat", WantFence=True)
@ROWS.add("AllocateProducerIds: for one among N brokers", 3, api="AllocateProducerIds")
def of_one_broker(stage: Stage, api: str, **values: Any) -> Step:
    return stage.repeated(Request(api, BrokerId=FIRST_ID, BrokerEpoch=Brokers(stage).epochs[0], **values))
