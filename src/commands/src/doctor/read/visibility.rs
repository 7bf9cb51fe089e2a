//! Detects whether ACLs hide topics or transactions. Listings omit them silently, but a request by name is denied.

use super::link::{ANY_VERSION, Link};
use super::topics::metadata;
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{Snapshot, Visibility};
use ottla_base::errors::codes;
use ottla_client::text;
use ottla_protocol::messages::DescribeTransactionsRequest;
use std::collections::BTreeSet;

/// A name that only a wildcard permission covers. It appears in the authorizer's log, so it identifies this command.
pub(crate) const UNUSED_NAME: &str = "ottla-doctor-permission-check";
/// The most unlisted topics to probe. One denial is enough evidence, and each adds a line to the authorizer's log.
const NAMES_MAX: usize = 10;

pub(super) async fn check(link: &mut Link, snapshot: &Snapshot, gaps: &Gaps) -> Visibility {
    if snapshot.has_no_authorizer() {
        return Visibility { has_all_topics: true, has_all_transactional_ids: true };
    }
    let (topics, ids) = (topics(link, snapshot).await, transactional_ids(link).await);
    Visibility {
        has_all_topics: gaps.note("list of all topics", "the cluster", topics).is_some(),
        has_all_transactional_ids: gaps.note("list of all transactions", "the cluster", ids).is_some(),
    }
}

async fn topics(link: &mut Link, snapshot: &Snapshot) -> Result<(), Cause> {
    // DescribeLogDirs lists all topics, including those that a specific ACL denies.
    let on_disks = snapshot.brokers.values().flat_map(|it| &it.disks).flat_map(|it| it.topic_bytes.keys());
    probe_topics(link, on_disks.filter(|name| !snapshot.topics.contains_key(*name)).map(String::as_str)).await
}

/// Fails if the user may not describe all topics, or one of the `unlisted` ones.
pub(super) async fn probe_topics(link: &mut Link, unlisted: impl Iterator<Item = &str>) -> Result<(), Cause> {
    let unlisted = BTreeSet::from_iter(unlisted);
    // The metadata log is not a topic that a user can be allowed to describe.
    let unlisted = unlisted.into_iter().filter(|name| *name != "__cluster_metadata");
    let names = Vec::from_iter(unlisted.take(NAMES_MAX).chain([UNUSED_NAME]));
    match metadata(link, Some(&names)).await?.topics.iter().any(|it| it.error_code == codes::TOPIC_AUTHORIZATION_FAILED)
    {
        true => Err(Cause::Permission(Permission::DescribeAllTopics)),
        false => Ok(()),
    }
}

async fn transactional_ids(link: &mut Link) -> Result<(), Cause> {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![text(UNUSED_NAME).into()]);
    let states = link.send(&request, ANY_VERSION).await?.transaction_states;
    match states.iter().any(|it| it.error_code == codes::TRANSACTIONAL_ID_AUTHORIZATION_FAILED) {
        true => Err(Cause::Permission(Permission::DescribeAllTransactionalIds)),
        false => Ok(()),
    }
}
