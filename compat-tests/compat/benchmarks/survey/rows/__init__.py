"""All rows of the survey, and the reasons why some advertised APIs have none."""

from . import (
    classic_groups,
    cluster,
    commands,
    configs,
    controller,
    controls,
    new_groups,
    offsets,
    records,
    registry,
    replication,
    security,
    shares,
    topics,
    transactions,
    web_ui,
)

# Ottla's own rows come first, so that Kafka's warm-ups can share all the time that is left.
OWN = [registry, controls, web_ui, commands]
COMPARED = [replication, security, controller, records, topics, configs, cluster, offsets, classic_groups, new_groups]
ROWS = [row for module in (*OWN, *COMPARED, shares, transactions) for row in module.ROWS]

CHANGES_THE_QUORUM = "It changes the controllers, which happens a few times in a cluster's life, and has no size."
WITHOUT_ROW = {
    "AddRaftVoter": CHANGES_THE_QUORUM,
    "RemoveRaftVoter": CHANGES_THE_QUORUM,
    "UnregisterController": CHANGES_THE_QUORUM,
    "UpdateRaftVoter": "A controller sends it about itself, once for each new leader.",
    "ControllerRegistration": "A controller sends it about itself, once for each startup.",
    "FetchSnapshot": "Only a node that is behind the metadata log sends it, once for each startup.",
    "Envelope": "Only brokers send it. It is part of each row that changes metadata, such as CreateTopics.",
    "AlterPartition": "Only leaders send it. It is part of the row of AlterPartitionReassignments.",
    "AssignReplicasToDirs": "Only brokers send it. It is part of the row of AlterReplicaLogDirs.",
    "StreamsGroupTopologyDescriptionUpdate": "Ottla always rejects it, as Kafka does without a plugin.",
}
