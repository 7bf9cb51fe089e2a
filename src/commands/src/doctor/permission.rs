//! The permissions that the command's requests need.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Permission {
    DescribeCluster,
    DescribeClusterConfigs,
    DescribeAllTopics,
    DescribeTopic,
    DescribeTopicConfigs,
    ReadTopic,
    DescribeAllGroups,
    DescribeGroup,
    DescribeAllTransactionalIds,
    DescribeTransactionalId,
}

impl Permission {
    pub(crate) fn is_on_cluster(self) -> bool {
        matches!(self, Permission::DescribeCluster | Permission::DescribeClusterConfigs)
    }

    pub(crate) fn is_on_one_topic(self) -> bool {
        matches!(self, Permission::DescribeTopic | Permission::DescribeTopicConfigs | Permission::ReadTopic)
    }

    /// Whether `operations`, the authorized operations that a broker reports for the resource, include this one. A
    /// negative value means that the broker does not report them.
    pub(crate) fn is_among(self, operations: i32) -> bool {
        // The codes of Kafka's `AclOperation`.
        let code = match self {
            Permission::ReadTopic => 3,
            Permission::DescribeClusterConfigs | Permission::DescribeTopicConfigs => 10,
            _ => 8,
        };
        operations >= 0 && operations & (1 << code) != 0
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Permission::DescribeCluster => "Describe on the cluster",
            Permission::DescribeClusterConfigs => "DescribeConfigs on the cluster",
            Permission::DescribeAllTopics => "Describe on all topics",
            Permission::DescribeTopic => "Describe on the topic",
            Permission::DescribeTopicConfigs => "DescribeConfigs on the topic",
            Permission::ReadTopic => "Read on the topic",
            Permission::DescribeAllGroups => "Describe on all groups",
            Permission::DescribeGroup => "Describe on the group and its topics",
            Permission::DescribeAllTransactionalIds => "Describe on all transactional ids",
            Permission::DescribeTransactionalId => "Describe on the transactional id",
        })
    }
}
