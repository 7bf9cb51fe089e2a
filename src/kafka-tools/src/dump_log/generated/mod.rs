//! The fields of the records in Kafka's own logs.
//!
//! Written by `scripts/generate` from the message schemas of Apache Kafka 4.4.0; do not edit.

use super::schema::{Field, Kind::*, Schema};

pub static CONSUMER_PROTOCOL_SUBSCRIPTION: Schema = Schema::new(
    3,
    None,
    &[
        Field::new("topics", 0, 3, String).array(),
        Field::new("userData", 0, 3, Bytes),
        Field::new(
            "ownedPartitions",
            1,
            3,
            Struct(&[Field::new("topic", 1, 3, String), Field::new("partitions", 1, 3, Int32).array()]),
        )
        .array(),
        Field::new("generationId", 2, 3, Int32),
        Field::new("rackId", 3, 3, String),
    ],
);

pub static CONSUMER_PROTOCOL_ASSIGNMENT: Schema = Schema::new(
    3,
    None,
    &[
        Field::new(
            "assignedPartitions",
            0,
            3,
            Struct(&[Field::new("topic", 0, 3, String), Field::new("partitions", 0, 3, Int32).array()]),
        )
        .array(),
        Field::new("userData", 0, 3, Bytes),
    ],
);

pub static LEADER_CHANGE_MESSAGE: Schema = Schema::new(
    1,
    Some(0),
    &[
        Field::new("version", 0, 1, Int16),
        Field::new("leaderId", 0, 1, Int32),
        Field::new(
            "voters",
            0,
            1,
            Struct(&[Field::new("voterId", 0, 1, Int32), Field::new("voterDirectoryId", 1, 1, Uuid)]),
        )
        .array(),
        Field::new(
            "grantingVoters",
            0,
            1,
            Struct(&[Field::new("voterId", 0, 1, Int32), Field::new("voterDirectoryId", 1, 1, Uuid)]),
        )
        .array(),
    ],
);

pub static SNAPSHOT_HEADER_RECORD: Schema = Schema::new(
    0,
    Some(0),
    &[Field::new("version", 0, 0, Int16), Field::new("lastContainedLogTimestamp", 0, 0, Int64)],
);

pub static SNAPSHOT_FOOTER_RECORD: Schema = Schema::new(0, Some(0), &[Field::new("version", 0, 0, Int16)]);

pub static K_RAFT_VERSION_RECORD: Schema =
    Schema::new(0, Some(0), &[Field::new("version", 0, 0, Int16), Field::new("kRaftVersion", 0, 0, Int16)]);

pub static VOTERS_RECORD: Schema = Schema::new(
    0,
    Some(0),
    &[
        Field::new("version", 0, 0, Int16),
        Field::new(
            "voters",
            0,
            0,
            Struct(&[
                Field::new("voterId", 0, 0, Int32),
                Field::new("voterDirectoryId", 0, 0, Uuid),
                Field::new(
                    "endpoints",
                    0,
                    0,
                    Struct(&[
                        Field::new("name", 0, 0, String),
                        Field::new("host", 0, 0, String),
                        Field::new("port", 0, 0, Uint16),
                    ]),
                )
                .array(),
                Field::new(
                    "kRaftVersionFeature",
                    0,
                    0,
                    Struct(&[
                        Field::new("minSupportedVersion", 0, 0, Int16),
                        Field::new("maxSupportedVersion", 0, 0, Int16),
                    ]),
                ),
            ]),
        )
        .array(),
    ],
);

pub static METADATA: &[(i16, &str, Schema)] = &[
    (25, "ABORT_TRANSACTION_RECORD", Schema::new(0, Some(0), &[Field::new("reason", 0, 0, String).tagged(0)])),
    (
        18,
        "ACCESS_CONTROL_ENTRY_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("id", 0, 0, Uuid),
                Field::new("resourceType", 0, 0, Int8),
                Field::new("resourceName", 0, 0, String),
                Field::new("patternType", 0, 0, Int8),
                Field::new("principal", 0, 0, String),
                Field::new("host", 0, 0, String),
                Field::new("operation", 0, 0, Int8),
                Field::new("permissionType", 0, 0, Int8),
            ],
        ),
    ),
    (23, "BEGIN_TRANSACTION_RECORD", Schema::new(0, Some(0), &[Field::new("name", 0, 0, String).tagged(0)])),
    (
        17,
        "BROKER_REGISTRATION_CHANGE_RECORD",
        Schema::new(
            3,
            Some(0),
            &[
                Field::new("brokerId", 0, 3, Int32),
                Field::new("brokerEpoch", 0, 3, Int64),
                Field::new("fenced", 0, 3, Int8).tagged(0),
                Field::new("inControlledShutdown", 1, 3, Int8).tagged(1),
                Field::new("logDirs", 2, 3, Uuid).array().tagged(2),
                Field::new("cordonedLogDirs", 3, 3, Uuid).array().tagged(3),
            ],
        ),
    ),
    (28, "CLEAR_ELR_RECORD", Schema::new(0, Some(0), &[Field::new("topicName", 0, 0, String)])),
    (
        14,
        "CLIENT_QUOTA_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new(
                    "entity",
                    0,
                    0,
                    Struct(&[Field::new("entityType", 0, 0, String), Field::new("entityName", 0, 0, String)]),
                )
                .array(),
                Field::new("key", 0, 0, String),
                Field::new("value", 0, 0, Float64),
                Field::new("remove", 0, 0, Bool),
            ],
        ),
    ),
    (
        4,
        "CONFIG_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("resourceType", 0, 0, Int8),
                Field::new("resourceName", 0, 0, String),
                Field::new("name", 0, 0, String),
                Field::new("value", 0, 0, String),
            ],
        ),
    ),
    (
        10,
        "DELEGATION_TOKEN_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("owner", 0, 0, String),
                Field::new("requester", 0, 0, String),
                Field::new("renewers", 0, 0, String).array(),
                Field::new("issueTimestamp", 0, 0, Int64),
                Field::new("maxTimestamp", 0, 0, Int64),
                Field::new("expirationTimestamp", 0, 0, Int64),
                Field::new("tokenId", 0, 0, String),
            ],
        ),
    ),
    (24, "END_TRANSACTION_RECORD", Schema::new(0, Some(0), &[])),
    (
        12,
        "FEATURE_LEVEL_RECORD",
        Schema::new(0, Some(0), &[Field::new("name", 0, 0, String), Field::new("featureLevel", 0, 0, Int16)]),
    ),
    (
        7,
        "FENCE_BROKER_RECORD",
        Schema::new(0, Some(0), &[Field::new("id", 0, 0, Int32), Field::new("epoch", 0, 0, Int64)]),
    ),
    (20, "NO_OP_RECORD", Schema::new(0, Some(0), &[])),
    (
        5,
        "PARTITION_CHANGE_RECORD",
        Schema::new(
            2,
            Some(0),
            &[
                Field::new("partitionId", 0, 2, Int32),
                Field::new("topicId", 0, 2, Uuid),
                Field::new("isr", 0, 2, Int32).array().tagged(0),
                Field::new("leader", 0, 2, Int32).tagged(1),
                Field::new("replicas", 0, 2, Int32).array().tagged(2),
                Field::new("removingReplicas", 0, 2, Int32).array().tagged(3),
                Field::new("addingReplicas", 0, 2, Int32).array().tagged(4),
                Field::new("leaderRecoveryState", 0, 2, Int8).tagged(5),
                Field::new("directories", 1, 2, Uuid).array().tagged(8),
                Field::new("eligibleLeaderReplicas", 2, 2, Int32).array().tagged(6),
                Field::new("lastKnownElr", 2, 2, Int32).array().tagged(7),
            ],
        ),
    ),
    (
        3,
        "PARTITION_RECORD",
        Schema::new(
            2,
            Some(0),
            &[
                Field::new("partitionId", 0, 2, Int32),
                Field::new("topicId", 0, 2, Uuid),
                Field::new("replicas", 0, 2, Int32).array(),
                Field::new("isr", 0, 2, Int32).array(),
                Field::new("removingReplicas", 0, 2, Int32).array(),
                Field::new("addingReplicas", 0, 2, Int32).array(),
                Field::new("leader", 0, 2, Int32),
                Field::new("leaderRecoveryState", 0, 2, Int8).tagged(0),
                Field::new("leaderEpoch", 0, 2, Int32),
                Field::new("partitionEpoch", 0, 2, Int32),
                Field::new("directories", 1, 2, Uuid).array(),
                Field::new("eligibleLeaderReplicas", 2, 2, Int32).array().tagged(1),
                Field::new("lastKnownElr", 2, 2, Int32).array().tagged(2),
            ],
        ),
    ),
    (
        15,
        "PRODUCER_IDS_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("brokerId", 0, 0, Int32),
                Field::new("brokerEpoch", 0, 0, Int64),
                Field::new("nextProducerId", 0, 0, Int64),
            ],
        ),
    ),
    (
        0,
        "REGISTER_BROKER_RECORD",
        Schema::new(
            4,
            Some(0),
            &[
                Field::new("brokerId", 0, 4, Int32),
                Field::new("isMigratingZkBroker", 2, 4, Bool),
                Field::new("incarnationId", 0, 4, Uuid),
                Field::new("brokerEpoch", 0, 4, Int64),
                Field::new(
                    "endPoints",
                    0,
                    4,
                    Struct(&[
                        Field::new("name", 0, 4, String),
                        Field::new("host", 0, 4, String),
                        Field::new("port", 0, 4, Uint16),
                        Field::new("securityProtocol", 0, 4, Int16),
                    ]),
                )
                .array(),
                Field::new(
                    "features",
                    0,
                    4,
                    Struct(&[
                        Field::new("name", 0, 4, String),
                        Field::new("minSupportedVersion", 0, 4, Int16),
                        Field::new("maxSupportedVersion", 0, 4, Int16),
                    ]),
                )
                .array(),
                Field::new("rack", 0, 4, String),
                Field::new("fenced", 0, 4, Bool),
                Field::new("inControlledShutdown", 1, 4, Bool),
                Field::new("logDirs", 3, 4, Uuid).array().tagged(0),
                Field::new("cordonedLogDirs", 4, 4, Uuid).array().tagged(1),
            ],
        ),
    ),
    (
        27,
        "REGISTER_CONTROLLER_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("controllerId", 0, 0, Int32),
                Field::new("incarnationId", 0, 0, Uuid),
                Field::new("zkMigrationReady", 0, 0, Bool),
                Field::new(
                    "endPoints",
                    0,
                    0,
                    Struct(&[
                        Field::new("name", 0, 0, String),
                        Field::new("host", 0, 0, String),
                        Field::new("port", 0, 0, Uint16),
                        Field::new("securityProtocol", 0, 0, Int16),
                    ]),
                )
                .array(),
                Field::new(
                    "features",
                    0,
                    0,
                    Struct(&[
                        Field::new("name", 0, 0, String),
                        Field::new("minSupportedVersion", 0, 0, Int16),
                        Field::new("maxSupportedVersion", 0, 0, Int16),
                    ]),
                )
                .array(),
            ],
        ),
    ),
    (19, "REMOVE_ACCESS_CONTROL_ENTRY_RECORD", Schema::new(0, Some(0), &[Field::new("id", 0, 0, Uuid)])),
    (26, "REMOVE_DELEGATION_TOKEN_RECORD", Schema::new(0, Some(0), &[Field::new("tokenId", 0, 0, String)])),
    (9, "REMOVE_TOPIC_RECORD", Schema::new(0, Some(0), &[Field::new("topicId", 0, 0, Uuid)])),
    (
        22,
        "REMOVE_USER_SCRAM_CREDENTIAL_RECORD",
        Schema::new(0, Some(0), &[Field::new("name", 0, 0, String), Field::new("mechanism", 0, 0, Int8)]),
    ),
    (
        2,
        "TOPIC_RECORD",
        Schema::new(0, Some(0), &[Field::new("name", 0, 0, String), Field::new("topicId", 0, 0, Uuid)]),
    ),
    (
        8,
        "UNFENCE_BROKER_RECORD",
        Schema::new(0, Some(0), &[Field::new("id", 0, 0, Int32), Field::new("epoch", 0, 0, Int64)]),
    ),
    (
        1,
        "UNREGISTER_BROKER_RECORD",
        Schema::new(0, Some(0), &[Field::new("brokerId", 0, 0, Int32), Field::new("brokerEpoch", 0, 0, Int64)]),
    ),
    (29, "UNREGISTER_CONTROLLER_RECORD", Schema::new(0, Some(0), &[Field::new("controllerId", 0, 0, Int32)])),
    (
        11,
        "USER_SCRAM_CREDENTIAL_RECORD",
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("name", 0, 0, String),
                Field::new("mechanism", 0, 0, Int8),
                Field::new("salt", 0, 0, Bytes),
                Field::new("storedKey", 0, 0, Bytes),
                Field::new("serverKey", 0, 0, Bytes),
                Field::new("iterations", 0, 0, Int32),
            ],
        ),
    ),
    (21, "ZK_MIGRATION_STATE_RECORD", Schema::new(0, Some(0), &[Field::new("zkMigrationState", 0, 0, Int8)])),
];

pub static GROUP: &[(i16, Schema, Schema)] = &[
    (
        8,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("memberEpoch", 0, 0, Int32),
                Field::new("previousMemberEpoch", 0, 0, Int32),
                Field::new("state", 0, 0, Int8),
                Field::new(
                    "assignedPartitions",
                    0,
                    0,
                    Struct(&[
                        Field::new("topicId", 0, 0, Uuid),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "partitionsPendingRevocation",
                    0,
                    0,
                    Struct(&[
                        Field::new("topicId", 0, 0, Uuid),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
            ],
        ),
    ),
    (
        5,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("instanceId", 0, 0, String),
                Field::new("rackId", 0, 0, String),
                Field::new("clientId", 0, 0, String),
                Field::new("clientHost", 0, 0, String),
                Field::new("subscribedTopicNames", 0, 0, String).array(),
                Field::new("subscribedTopicRegex", 0, 0, String),
                Field::new("rebalanceTimeoutMs", 0, 0, Int32),
                Field::new("serverAssignor", 0, 0, String),
                Field::new(
                    "classicMemberMetadata",
                    0,
                    0,
                    NullableStruct(&[
                        Field::new("sessionTimeoutMs", 0, 0, Int32),
                        Field::new(
                            "supportedProtocols",
                            0,
                            0,
                            Struct(&[Field::new("name", 0, 0, String), Field::new("metadata", 0, 0, Bytes)]),
                        )
                        .array(),
                    ]),
                )
                .tagged(0),
            ],
        ),
    ),
    (
        3,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(0, Some(0), &[Field::new("epoch", 0, 0, Int32), Field::new("metadataHash", 0, 0, Int64).tagged(0)]),
    ),
    (
        4,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new(
                "topics",
                0,
                0,
                Struct(&[
                    Field::new("topicId", 0, 0, Uuid),
                    Field::new("topicName", 0, 0, String),
                    Field::new("numPartitions", 0, 0, Int32),
                    Field::new(
                        "partitionMetadata",
                        0,
                        0,
                        Struct(&[Field::new("partition", 0, 0, Int32), Field::new("racks", 0, 0, String).array()]),
                    )
                    .array(),
                ]),
            )
            .array()],
        ),
    ),
    (
        16,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("regularExpression", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("topics", 0, 0, String).array(),
                Field::new("version", 0, 0, Int64),
                Field::new("timestamp", 0, 0, Int64),
            ],
        ),
    ),
    (
        7,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new(
                "topicPartitions",
                0,
                0,
                Struct(&[Field::new("topicId", 0, 0, Uuid), Field::new("partitions", 0, 0, Int32).array()]),
            )
            .array()],
        ),
    ),
    (
        6,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new("assignmentEpoch", 0, 0, Int32), Field::new("assignmentTimestamp", 0, 0, Int64).tagged(0)],
        ),
    ),
    (
        2,
        Schema::new(0, None, &[Field::new("group", 0, 0, String)]),
        Schema::new(
            4,
            Some(4),
            &[
                Field::new("protocolType", 0, 4, ProtocolType),
                Field::new("generation", 0, 4, Int32),
                Field::new("protocol", 0, 4, String),
                Field::new("leader", 0, 4, String),
                Field::new("currentStateTimestamp", 2, 4, Int64),
                Field::new(
                    "members",
                    0,
                    4,
                    Struct(&[
                        Field::new("memberId", 0, 4, String),
                        Field::new("groupInstanceId", 3, 4, String),
                        Field::new("clientId", 0, 4, String),
                        Field::new("clientHost", 0, 4, String),
                        Field::new("rebalanceTimeout", 1, 4, Int32),
                        Field::new("sessionTimeout", 0, 4, Int32),
                        Field::new("subscription", 0, 4, OfConsumer(&CONSUMER_PROTOCOL_SUBSCRIPTION)),
                        Field::new("assignment", 0, 4, OfConsumer(&CONSUMER_PROTOCOL_ASSIGNMENT)),
                    ]),
                )
                .array(),
            ],
        ),
    ),
    (
        0,
        Schema::new(
            0,
            None,
            &[
                Field::new("group", 0, 0, String),
                Field::new("topic", 0, 0, String),
                Field::new("partition", 0, 0, Int32),
            ],
        ),
        Schema::new(
            0,
            None,
            &[
                Field::new("offset", 0, 0, Int64),
                Field::new("metadata", 0, 0, String),
                Field::new("commitTimestamp", 0, 0, Int64),
            ],
        ),
    ),
    (
        1,
        Schema::new(
            0,
            None,
            &[
                Field::new("group", 0, 0, String),
                Field::new("topic", 0, 0, String),
                Field::new("partition", 0, 0, Int32),
            ],
        ),
        Schema::new(
            4,
            Some(4),
            &[
                Field::new("offset", 0, 4, Int64),
                Field::new("leaderEpoch", 3, 4, Int32),
                Field::new("metadata", 0, 4, String),
                Field::new("commitTimestamp", 0, 4, Int64),
                Field::new("expireTimestamp", 1, 1, Int64),
                Field::new("topicId", 4, 4, Uuid).tagged(0),
            ],
        ),
    ),
    (
        14,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("memberEpoch", 0, 0, Int32),
                Field::new("previousMemberEpoch", 0, 0, Int32),
                Field::new("state", 0, 0, Int8),
                Field::new(
                    "assignedPartitions",
                    0,
                    0,
                    Struct(&[Field::new("topicId", 0, 0, Uuid), Field::new("partitions", 0, 0, Int32).array()]),
                )
                .array(),
            ],
        ),
    ),
    (
        10,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("rackId", 0, 0, String),
                Field::new("clientId", 0, 0, String),
                Field::new("clientHost", 0, 0, String),
                Field::new("subscribedTopicNames", 0, 0, String).array(),
            ],
        ),
    ),
    (
        11,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(0, Some(0), &[Field::new("epoch", 0, 0, Int32), Field::new("metadataHash", 0, 0, Int64)]),
    ),
    (
        15,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new(
                    "initializingTopics",
                    0,
                    0,
                    Struct(&[
                        Field::new("topicId", 0, 0, Uuid),
                        Field::new("topicName", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                    ]),
                )
                .array(),
                Field::new(
                    "initializedTopics",
                    0,
                    0,
                    Struct(&[
                        Field::new("topicId", 0, 0, Uuid),
                        Field::new("topicName", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                    ]),
                )
                .array(),
                Field::new(
                    "deletingTopics",
                    0,
                    0,
                    Struct(&[Field::new("topicId", 0, 0, Uuid), Field::new("topicName", 0, 0, String)]),
                )
                .array(),
            ],
        ),
    ),
    (
        13,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new(
                "topicPartitions",
                0,
                0,
                Struct(&[Field::new("topicId", 0, 0, Uuid), Field::new("partitions", 0, 0, Int32).array()]),
            )
            .array()],
        ),
    ),
    (
        12,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new("assignmentEpoch", 0, 0, Int32), Field::new("assignmentTimestamp", 0, 0, Int64).tagged(0)],
        ),
    ),
    (
        22,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("memberEpoch", 0, 0, Int32),
                Field::new("previousMemberEpoch", 0, 0, Int32),
                Field::new("state", 0, 0, Int8),
                Field::new(
                    "activeTasks",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "standbyTasks",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "warmupTasks",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "activeTasksPendingRevocation",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "standbyTasksPendingRevocation",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
                Field::new(
                    "warmupTasksPendingRevocation",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("partitions", 0, 0, Int32).array(),
                        Field::new("assignmentEpochs", 0, 0, Int32).array().tagged(0),
                    ]),
                )
                .array(),
            ],
        ),
    ),
    (
        19,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("instanceId", 0, 0, String),
                Field::new("rackId", 0, 0, String),
                Field::new("clientId", 0, 0, String),
                Field::new("clientHost", 0, 0, String),
                Field::new("rebalanceTimeoutMs", 0, 0, Int32),
                Field::new("topologyEpoch", 0, 0, Int32),
                Field::new("processId", 0, 0, String),
                Field::new(
                    "userEndpoint",
                    0,
                    0,
                    NullableStruct(&[Field::new("host", 0, 0, String), Field::new("port", 0, 0, Uint16)]),
                ),
                Field::new(
                    "clientTags",
                    0,
                    0,
                    Struct(&[Field::new("key", 0, 0, String), Field::new("value", 0, 0, String)]),
                )
                .array(),
            ],
        ),
    ),
    (
        17,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("epoch", 0, 0, Int32),
                Field::new("metadataHash", 0, 0, Int64),
                Field::new("validatedTopologyEpoch", 0, 0, Int32).tagged(0),
                Field::new(
                    "lastAssignmentConfigs",
                    0,
                    0,
                    Struct(&[Field::new("key", 0, 0, String), Field::new("value", 0, 0, String)]),
                )
                .array()
                .tagged(1),
                Field::new("storedDescriptionTopologyEpoch", 0, 0, Int32).tagged(2),
                Field::new("failedDescriptionTopologyEpoch", 0, 0, Int32).tagged(3),
            ],
        ),
    ),
    (
        21,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String), Field::new("memberId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new(
                    "activeTasks",
                    0,
                    0,
                    Struct(&[Field::new("subtopologyId", 0, 0, String), Field::new("partitions", 0, 0, Int32).array()]),
                )
                .array(),
                Field::new(
                    "standbyTasks",
                    0,
                    0,
                    Struct(&[Field::new("subtopologyId", 0, 0, String), Field::new("partitions", 0, 0, Int32).array()]),
                )
                .array(),
                Field::new(
                    "warmupTasks",
                    0,
                    0,
                    Struct(&[Field::new("subtopologyId", 0, 0, String), Field::new("partitions", 0, 0, Int32).array()]),
                )
                .array(),
            ],
        ),
    ),
    (
        20,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[Field::new("assignmentEpoch", 0, 0, Int32), Field::new("assignmentTimestamp", 0, 0, Int64).tagged(0)],
        ),
    ),
    (
        23,
        Schema::new(0, None, &[Field::new("groupId", 0, 0, String)]),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("epoch", 0, 0, Int32),
                Field::new(
                    "subtopologies",
                    0,
                    0,
                    Struct(&[
                        Field::new("subtopologyId", 0, 0, String),
                        Field::new("sourceTopics", 0, 0, String).array(),
                        Field::new("sourceTopicRegex", 0, 0, String).array(),
                        Field::new(
                            "stateChangelogTopics",
                            0,
                            0,
                            Struct(&[
                                Field::new("name", 0, 0, String),
                                Field::new("partitions", 0, 0, Int32),
                                Field::new("replicationFactor", 0, 0, Int16),
                                Field::new(
                                    "topicConfigs",
                                    0,
                                    0,
                                    Struct(&[Field::new("key", 0, 0, String), Field::new("value", 0, 0, String)]),
                                )
                                .array(),
                            ]),
                        )
                        .array(),
                        Field::new("repartitionSinkTopics", 0, 0, String).array(),
                        Field::new(
                            "repartitionSourceTopics",
                            0,
                            0,
                            Struct(&[
                                Field::new("name", 0, 0, String),
                                Field::new("partitions", 0, 0, Int32),
                                Field::new("replicationFactor", 0, 0, Int16),
                                Field::new(
                                    "topicConfigs",
                                    0,
                                    0,
                                    Struct(&[Field::new("key", 0, 0, String), Field::new("value", 0, 0, String)]),
                                )
                                .array(),
                            ]),
                        )
                        .array(),
                        Field::new(
                            "copartitionGroups",
                            0,
                            0,
                            Struct(&[
                                Field::new("sourceTopics", 0, 0, Int16).array(),
                                Field::new("sourceTopicRegex", 0, 0, Int16).array(),
                                Field::new("repartitionSourceTopics", 0, 0, Int16).array(),
                            ]),
                        )
                        .array(),
                    ]),
                )
                .array(),
            ],
        ),
    ),
];

pub static TRANSACTION: &[(i16, Schema, Schema)] = &[(
    0,
    Schema::new(0, None, &[Field::new("transactionalId", 0, 0, String)]),
    Schema::new(
        1,
        Some(1),
        &[
            Field::new("producerId", 0, 1, Int64),
            Field::new("previousProducerId", 1, 1, Int64).tagged(0),
            Field::new("nextProducerId", 1, 1, Int64).tagged(1),
            Field::new("producerEpoch", 0, 1, Int16),
            Field::new("nextProducerEpoch", 1, 1, Int16).tagged(3),
            Field::new("transactionTimeoutMs", 0, 1, Int32),
            Field::new("transactionStatus", 0, 1, TransactionState),
            Field::new(
                "transactionPartitions",
                0,
                1,
                Struct(&[Field::new("topic", 0, 1, String), Field::new("partitionIds", 0, 1, Int32).array()]),
            )
            .array(),
            Field::new("transactionLastUpdateTimestampMs", 0, 1, Int64),
            Field::new("transactionStartTimestampMs", 0, 1, Int64),
            Field::new("clientTransactionVersion", 1, 1, Int16).tagged(2),
        ],
    ),
)];

pub static SHARE: &[(i16, Schema, Schema)] = &[
    (
        0,
        Schema::new(
            0,
            None,
            &[
                Field::new("groupId", 0, 0, String),
                Field::new("topicId", 0, 0, Uuid),
                Field::new("partition", 0, 0, Int32),
            ],
        ),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("snapshotEpoch", 0, 0, Int32),
                Field::new("stateEpoch", 0, 0, Int32),
                Field::new("leaderEpoch", 0, 0, Int32),
                Field::new("startOffset", 0, 0, Int64),
                Field::new("deliveryCompleteCount", 0, 0, Int32).tagged(0),
                Field::new("createTimestamp", 0, 0, Int64),
                Field::new("writeTimestamp", 0, 0, Int64),
                Field::new(
                    "stateBatches",
                    0,
                    0,
                    Struct(&[
                        Field::new("firstOffset", 0, 0, Int64),
                        Field::new("lastOffset", 0, 0, Int64),
                        Field::new("deliveryState", 0, 0, Int8),
                        Field::new("deliveryCount", 0, 0, Int16),
                    ]),
                )
                .array(),
            ],
        ),
    ),
    (
        1,
        Schema::new(
            0,
            None,
            &[
                Field::new("groupId", 0, 0, String),
                Field::new("topicId", 0, 0, Uuid),
                Field::new("partition", 0, 0, Int32),
            ],
        ),
        Schema::new(
            0,
            Some(0),
            &[
                Field::new("snapshotEpoch", 0, 0, Int32),
                Field::new("leaderEpoch", 0, 0, Int32),
                Field::new("startOffset", 0, 0, Int64),
                Field::new("deliveryCompleteCount", 0, 0, Int32).tagged(0),
                Field::new(
                    "stateBatches",
                    0,
                    0,
                    Struct(&[
                        Field::new("firstOffset", 0, 0, Int64),
                        Field::new("lastOffset", 0, 0, Int64),
                        Field::new("deliveryState", 0, 0, Int8),
                        Field::new("deliveryCount", 0, 0, Int16),
                    ]),
                )
                .array(),
            ],
        ),
    ),
];
