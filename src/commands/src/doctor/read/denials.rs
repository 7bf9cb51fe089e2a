//! Distinguishes a request that a managed service withholds from one for which the user is missing an ACL.
//!
//! Both get the same error, so the broker is asked for the user's authorized operations (KIP-430). That happens only
//! after a denial. Groups and transactional ids are not asked about: a broker reports no operations for those it denies.
//!
//! Invariant: a denial remains a missing permission unless the broker reports that the user has it.

use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use ottla_base::errors::codes;
use ottla_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use std::collections::BTreeMap;

/// The user's authorized operations, as far as the broker has reported them.
#[derive(Debug, Default)]
struct Operations {
    cluster: Option<i32>,
    topics: BTreeMap<String, i32>,
}

pub(crate) async fn explain(link: &mut Link, gaps: &Gaps) {
    let mut operations = Operations::default();
    if gaps.has_denial(Permission::is_on_cluster) {
        operations.cluster = on_cluster(link).await;
    }
    if gaps.has_denial(Permission::is_on_one_topic) {
        operations.topics = on_topics(link).await;
    }
    apply(&operations, gaps);
}

async fn on_cluster(link: &mut Link) -> Option<i32> {
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let described = link.send(&request, ANY_VERSION).await.ok().filter(|it| it.error_code == codes::NONE);
    if let Some(operations @ 0..) = described.map(|it| it.cluster_authorized_operations) {
        return Some(operations);
    }
    // DescribeCluster needs Kafka 2.8, and may be withheld too.
    let request = MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
    let response = link.send(&request.with_include_cluster_authorized_operations(true), 8..=10).await;
    response.ok().map(|it| it.cluster_authorized_operations)
}

async fn on_topics(link: &mut Link) -> BTreeMap<String, i32> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let response = link.send(&request.with_include_topic_authorized_operations(true), 8..=i16::MAX).await;
    let topics = response.into_iter().flat_map(|it| it.topics);
    topics.filter_map(|it| Some((it.name?.to_string(), it.topic_authorized_operations))).collect()
}

fn apply(operations: &Operations, gaps: &Gaps) {
    gaps.mark_withheld(|permission, subject| {
        let reported = match permission {
            _ if permission.is_on_cluster() => operations.cluster,
            _ if permission.is_on_one_topic() => topic_of(subject).and_then(|it| operations.topics.get(it).copied()),
            _ => None,
        };
        reported.is_some_and(|it| permission.is_among(it))
    });
    if gaps.has_denial(|it| it == Permission::DescribeCluster) {
        // Without this permission, ListGroups silently leaves out the groups that the user may not describe.
        gaps.add("list of all groups", Cause::Permission(Permission::DescribeCluster), "the cluster");
    }
}

/// Extracts the topic from the subject of a gap, which is `topic NAME` or `NAME-PARTITION`. A name has no space.
fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_prefix("topic ").or_else(|| Some(subject.rsplit_once('-')?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: i32 = 1 << 3;
    const DESCRIBE: i32 = 1 << 8;
    const DESCRIBE_CONFIGS: i32 = 1 << 10;

    fn check(operations: &Operations, denials: &[(&'static str, Permission, &str)], expected: &[&str]) {
        let gaps = Gaps::default();
        denials
            .iter()
            .for_each(|&(check, permission, subject)| gaps.add(check, Cause::Permission(permission), subject));
        apply(operations, &gaps);
        let lines = gaps.into_list().into_iter().map(|it| format!("{} {} {:?}", it.cause.id(), it.check, it.subjects));
        assert_eq!(Vec::from_iter(lines.map(|line| line.replace('"', ""))), expected, "{operations:?}");
    }

    #[test]
    fn a_denial_on_the_cluster_is_withheld_only_if_the_user_has_the_permission() {
        let denials =
            [("disks", Permission::DescribeCluster, "1"), ("settings", Permission::DescribeClusterConfigs, "1")];
        let with = |cluster| Operations { cluster, ..Operations::default() };
        check(
            &with(Some(DESCRIBE | DESCRIBE_CONFIGS)),
            &denials,
            &["unsupported disks [1]", "unsupported settings [1]"],
        );
        check(&with(Some(DESCRIBE)), &denials, &["permission settings [1]", "unsupported disks [1]"]);
        for unproven in [None, Some(0), Some(i32::MIN), Some(-1)] {
            let expected =
                ["permission disks [1]", "permission list of all groups [the cluster]", "permission settings [1]"];
            check(&with(unproven), &denials, &expected);
        }
    }

    #[test]
    fn each_topic_is_judged_by_its_own_permissions() {
        let topics = [("a-1".to_owned(), READ | DESCRIBE | DESCRIBE_CONFIGS), ("a".to_owned(), DESCRIBE)].into();
        let denials = [
            ("settings", Permission::DescribeTopicConfigs, "topic a-1"),
            ("settings", Permission::DescribeTopicConfigs, "topic a"),
            ("producers", Permission::ReadTopic, "a-1-0"),
            ("producers", Permission::ReadTopic, "a-1"),
            ("members", Permission::DescribeGroup, "group a-1"),
        ];
        let expected = [
            "permission settings [topic a]",
            "permission producers [a-1]",
            "permission members [group a-1]",
            "unsupported producers [a-1-0]",
            "unsupported settings [topic a-1]",
        ];
        check(&Operations { cluster: Some(i32::MAX), topics }, &denials, &expected);
    }

    #[test]
    fn no_acl_explains_a_cluster_denial_of_a_request_that_needs_no_cluster_permission() {
        let cause = |code, permission| Cause::check(code, permission).unwrap_err().id();
        assert_eq!(cause(codes::CLUSTER_AUTHORIZATION_FAILED, Permission::DescribeTransactionalId), "unsupported");
        assert_eq!(cause(codes::CLUSTER_AUTHORIZATION_FAILED, Permission::DescribeCluster), "permission");
        assert_eq!(cause(codes::GROUP_AUTHORIZATION_FAILED, Permission::DescribeGroup), "permission");
    }
}
