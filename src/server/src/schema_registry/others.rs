//! Detects another schema registry by the group in which its instances elect their writer.
//!
//! Invariant: a user who may not write to `_schemas` can make a group count only if it has the configured name. Any
//! member can choose the protocol type, so that alone proves nothing.
//!
//! A group does not store the users of its members. So the ACLs are asked who could have joined it, which gives the
//! same result on every broker, and after a change of coordinator.
//!
//! With ACLs, a group of another name counts if an ACL gives `READ` on it, and all who have that may write to
//! `_schemas`.

use crate::node::Node;
use ottla_base::errors::KafkaError;
use ottla_config::layers::{REGISTRY_GROUP, REGISTRY_GROUP_DEFAULT};
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Acl, Authorizer, Operation, Principal, Resource, ResourceType};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::messages::ListGroupsRequest;
use ottla_registry::TOPIC;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tracing::warn;

/// The timeout for listing a broker's groups. It is needed because a frozen broker is not fenced immediately.
const LIST_GROUPS_TIMEOUT: Duration = Duration::from_secs(5);
/// The protocol type of the group in which Confluent's registries, and Karapace's, elect their writer.
const PROTOCOL_TYPE: &str = "sr";
/// Stands for the hosts that no ACL names.
const ANY_HOST: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// A broker has not listed its groups, so another registry may be running.
#[derive(Debug, thiserror::Error)]
#[error("groups cannot be listed: {}", .0.name())]
pub(super) struct GroupsUnknown(KafkaError);

/// Returns the error message for changes, if another registry is running.
pub(super) async fn other_registry(node: &Arc<Node>) -> Result<Option<String>, GroupsUnknown> {
    let mut listings = JoinSet::new();
    for broker in node.metadata.image().alive_brokers() {
        listings.spawn(boxed(running_groups(Arc::clone(node), broker.id)));
    }
    let mut groups = BTreeSet::new();
    let mut failure = None;
    while let Some(listed) = listings.join_next().await {
        match listed.unwrap_or(Err(KafkaError::UnknownServerError)) {
            Ok(listed) => groups.extend(listed),
            Err(error) => failure = Some(error),
        }
    }
    if !groups.is_empty() {
        // The work grows with the numbers of groups and ACLs.
        let node = Arc::clone(node);
        let judged = tokio::task::spawn_blocking(move || rejection(&node, &groups)).await;
        if let Some(reason) = judged.map_err(|_| GroupsUnknown(KafkaError::UnknownServerError))? {
            return Ok(Some(reason));
        }
    }
    failure.map_or(Ok(None), |error| Err(GroupsUnknown(error)))
}

/// Returns the running groups with the registries' protocol type that `broker` coordinates.
async fn running_groups(node: Arc<Node>, broker: i32) -> Result<Vec<String>, KafkaError> {
    let is_running = |protocol: &str, state: &str| protocol == PROTOCOL_TYPE && !["Empty", "Dead"].contains(&state);
    if broker == node.id {
        let groups = node.groups.list(Vec::new(), Vec::new()).await?.into_iter().flatten();
        return Ok(groups.filter(|it| is_running(&it.protocol_type, it.group_state)).map(|it| it.group_id).collect());
    }
    let request = ListGroupsRequest::default();
    let response = time::timeout(LIST_GROUPS_TIMEOUT, Box::pin(node.admin_brokers.ask(broker, &request, 5..=5))).await;
    let response = response.unwrap_or(Err(KafkaError::RequestTimedOut))?;
    if response.error_code != 0 {
        return Err(KafkaError::from_code(response.error_code).unwrap_or(KafkaError::UnknownServerError));
    }
    let running = response.groups.iter().filter(|it| is_running(&it.protocol_type, &it.group_state));
    Ok(running.map(|it| it.group_id.to_string()).collect())
}

/// Returns the error message for changes, if one of `groups` counts as another registry.
fn rejection(node: &Node, groups: &BTreeSet<String>) -> Option<String> {
    const RUNS: &str = "Another schema registry runs on this cluster";
    const STOPPED: &str = "Nothing is changed here until it has stopped";
    let first = groups.first()?;
    let Some(authorization) = &node.security.authorization else {
        return Some(format!("{RUNS}, as the group {first:?}. {STOPPED}"));
    };
    let configured = node.config.settings.get(REGISTRY_GROUP).map_or(REGISTRY_GROUP_DEFAULT, |it| it.value.trim());
    let counted = groups.get(configured).or_else(|| {
        let image = node.metadata.image_full();
        let (writers, outsiders) = authorization.with(|acls| writers_and_outsiders(acls, &image));
        let may_join = |group: &str, (user, host): &User| {
            authorization.with(|acls| acls.decide(user, *host, Operation::Read, Resource::Group(group)).allows())
        };
        // A member stays in its group after its ACL is removed, so it is not enough that no outsider may join.
        let is_joined_by = |group: &str, users: &[User]| users.iter().any(|it| may_join(group, it));
        groups.iter().find(|group| is_joined_by(group, &writers) && !is_joined_by(group, &outsiders))
    });
    let Some(group) = counted else {
        let what = format!("The group {first:?} claims to be a schema registry");
        if node.rejections.admit_warning(None, REGISTRY_GROUP, &what) {
            warn!(
                "{what}, but is ignored, because the ACLs do not reserve it for writers of {TOPIC}. Two registries on \
                 that topic would assign the same ids. If it uses that topic, stop it, or set {REGISTRY_GROUP} to \
                 its name."
            );
        }
        return None;
    };
    let what = format!("{RUNS}, as the group {group:?}");
    if node.rejections.admit_warning(None, REGISTRY_GROUP, &what) {
        warn!(
            "{what}. Changes to schemas are rejected until it has stopped. If it does not use {TOPIC}, check who may \
             join that group, and the setting {REGISTRY_GROUP}."
        );
    }
    // The caller may not be allowed to describe the group, and a forwarded call does not say who the caller is.
    Some(format!("{RUNS}. {STOPPED}. The log of broker {} names its group", node.id))
}

/// A principal and the host that it connects from.
type User = (Principal, IpAddr);

/// Returns the users that may write to `_schemas`, and the others. `User:*` stands for those that no ACL names.
fn writers_and_outsiders(acls: &Authorizer, image: &MetadataImage) -> (Vec<User>, Vec<User>) {
    let is_relevant = |acl: &Acl<&str>| match acl.resource_type {
        ResourceType::Group => true,
        ResourceType::Topic => acl.name == "*" || TOPIC.starts_with(acl.name),
        _ => false,
    };
    // A range of hosts is represented by its first address.
    let address = |host: &str| host.split('/').next().and_then(|it| it.parse().ok()).unwrap_or(ANY_HOST);
    let named = image.acls().map(|record| Acl::of(record)).filter(is_relevant);
    let users = BTreeSet::from_iter(named.map(|acl| (acl.principal, address(acl.host))).chain([("User:*", ANY_HOST)]));
    let users = users.into_iter().filter_map(|(user, host)| Some((Principal::parse(user)?, host)));
    users.partition(|(user, host)| acls.decide(user, *host, Operation::Write, Resource::Topic(TOPIC)).allows())
}
