//! `/control/wait`: polls a group until it is stable or has caught up. It changes nothing, and holds no lock.
//!
//! Without `topics`, `caught_up` covers the existing topics that the members subscribe to, or those with offsets if
//! there are no members. Without `members`, it does not need a stable group. A share group's lag includes transaction
//! markers until a consumer has polled past them, and excludes records that are not replicated yet.

use super::backlog::{self, Backlog};
use super::groups;
use super::nodes::Nodes;
use crate::admin_client::offsets::{self, Group, OffsetSpec, Partition};
use crate::http::{Fields, HttpResult, Rejection, User};
use hyper::StatusCode;
use ottla_coordinator::group::{GroupState, GroupType};
use ottla_net::time::{self, Instant};
use ottla_replication::broker_lifecycle::Phase;
use ottla_server::node::Node;
use ottla_server::shards::group_status::GroupStatus;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Half of the limit on all controls, so that the control that would end a wait can still run.
pub(crate) const WAITS_MAX: usize = 24;
const TIMEOUT_MS_DEFAULT: i64 = 30_000;
const TIMEOUT_MS_MAX: i64 = 600_000;
/// How long the last check may run beyond the timeout. A timeout of 0 thus checks once.
const GRACE_TIME: Duration = Duration::from_secs(5);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
struct Position {
    /// The committed offset, or the start offset of a share group.
    offset: i64,
    /// The lag of a share group. Its stored start offset trails the last acknowledgement, so only this is exact.
    lag: Option<i64>,
}

type Positions = BTreeMap<Partition, Position>;

#[derive(Debug)]
struct Goal {
    group: String,
    members: Option<usize>,
    caught_up: bool,
    topics: Option<BTreeSet<String>>,
    timeout: Duration,
}

/// Why a check has not reached the goal.
#[derive(Debug)]
enum Unmet {
    NoGroup,
    /// What is still missing.
    NotYet(String),
    /// An error that waiting does not fix.
    Failed(Rejection),
}

pub(super) async fn wait(nodes: &Nodes, user: &User, waits: &Semaphore, body: Value) -> HttpResult {
    let goal = Goal::parse(body)?;
    let _permit = admit(waits)?;
    tokio::select! {
        response = time::timeout(goal.timeout + GRACE_TIME, goal.poll(nodes, user)) => {
            response.unwrap_or_else(|_| Err(goal.timed_out("its coordinator or a partition leader does not respond")))
        }
        () = nodes.node.lifecycle.reaches(Phase::PendingControlledShutdown) => Err(Rejection::stopping()),
    }
}

pub(super) fn admit(waits: &Semaphore) -> HttpResult<SemaphorePermit<'_>> {
    waits.try_acquire().map_err(|_| Rejection::unavailable(format!("{WAITS_MAX} waits are already in progress")))
}

pub(super) fn timeout(fields: &Fields) -> HttpResult<Duration> {
    let timeout_ms = fields.number("timeout_ms", 0..=TIMEOUT_MS_MAX)?.unwrap_or(TIMEOUT_MS_DEFAULT);
    Ok(Duration::from_millis(timeout_ms.unsigned_abs()))
}

impl Goal {
    fn parse(body: Value) -> HttpResult<Goal> {
        let fields = Fields::parse(body, &["group", "members", "caught_up", "topics", "timeout_ms"])?;
        let names = |value: &Value| {
            let list = value.as_array().filter(|list| !list.is_empty())?;
            list.iter().map(|name| name.as_str().map(str::to_owned)).collect()
        };
        let goal = Goal {
            group: fields.required_name("group")?.to_owned(),
            members: fields.index("members")?.map(|count| count as usize),
            caught_up: fields.flag("caught_up")?,
            topics: fields.read("topics", names, "a list of one or more topic names")?,
            timeout: timeout(&fields)?,
        };
        if goal.topics.is_some() && !goal.caught_up {
            return Err(Rejection::bad("the field topics is allowed only with \"caught_up\":true"));
        }
        Ok(goal)
    }

    async fn poll(&self, nodes: &Nodes, user: &User) -> HttpResult {
        let deadline = Instant::now() + self.timeout;
        let mut interval = POLL_INTERVAL_MIN;
        let missing = loop {
            match self.check(nodes).await {
                Ok(status) => return Ok(json!({ "state": status.state, "members": status.members.len() })),
                Err(Unmet::Failed(rejection)) => return Err(rejection),
                Err(_) if Instant::now() < deadline => time::sleep(interval).await,
                Err(Unmet::NoGroup) => break groups::not_found(&nodes.node, user, &self.group).await,
                Err(Unmet::NotYet(missing)) => break missing,
            }
            interval = POLL_INTERVAL_MAX.min(2 * interval);
        };
        Err(self.timed_out(&missing))
    }

    fn timed_out(&self, missing: &str) -> Rejection {
        let text =
            format!("the wait for group {:?} timed out after {} ms: {missing}", self.group, self.timeout.as_millis());
        Rejection::new(StatusCode::GATEWAY_TIMEOUT, text)
    }

    async fn check(&self, nodes: &Nodes) -> Result<GroupStatus, Unmet> {
        let node = &nodes.node;
        let status = groups::status(nodes, &self.group).await.map_err(|rejection| match rejection.status {
            StatusCode::SERVICE_UNAVAILABLE => Unmet::NotYet(rejection.text),
            _ => Unmet::Failed(rejection),
        });
        let status = status?.ok_or(Unmet::NoGroup)?;
        let positions = self.positions(node, &status).await?;
        if self.members.is_some() || !self.caught_up {
            self.check_members(&status)?;
            if status.is_share {
                check_started(partitions_of(node, status.topics.iter().flatten())?, &positions)?;
            }
        }
        if self.caught_up {
            let partitions = partitions_of(node, &self.topics_to_read(&status, &positions)?)?;
            check_caught_up(node, &status, &positions, partitions).await?;
        }
        Ok(status)
    }

    fn check_members(&self, status: &GroupStatus) -> Result<(), Unmet> {
        let count = status.members.len();
        Err(Unmet::NotYet(if self.members.map_or(count == 0, |wanted| count != wanted) {
            let wanted = self.members.map_or("at least 1".to_owned(), |wanted| wanted.to_string());
            format!("it has {count} member(s) instead of {wanted}; its members: {}", groups::listed_members(status))
        } else if count == 0 {
            return Ok(());
        } else if status.state != GroupState::Stable.name() {
            format!("it is in state {}; its members: {}", status.state, groups::listed_members(status))
        } else if let Some(member) = status.members.iter().find(|member| !member.has_assignment) {
            format!("the member {:?} (client id {:?}) has not received its assignment", member.id, member.client_id)
        } else if let Some((topic, index)) = &status.unassigned {
            format!("{topic}-{index} is not assigned to a member")
        } else {
            return Ok(());
        }))
    }

    async fn positions(&self, node: &Arc<Node>, status: &GroupStatus) -> Result<Positions, Unmet> {
        if !status.is_share {
            return Ok(status
                .offsets
                .iter()
                .map(|(topic, index, at)| ((topic.as_str().into(), *index), Position { offset: *at, lag: None }))
                .collect());
        }
        let group = Group {
            name: self.group.clone(),
            kind: GroupType::Share.name().to_owned(),
            state: status.state.clone(),
            coordinator: groups::coordinator(node, &self.group),
        };
        let found = offsets::of_groups(node, &[group]).await.remove(&self.group);
        let found = found.ok_or_else(|| Unmet::NotYet("its start offsets cannot be read".to_owned()))?;
        Ok(found.into_iter().map(|it| (it.partition, Position { offset: it.offset, lag: it.lag })).collect())
    }

    fn topics_to_read(&self, status: &GroupStatus, positions: &Positions) -> Result<BTreeSet<String>, Unmet> {
        let (topics, if_none): (BTreeSet<_>, _) = match (&self.topics, &status.topics) {
            (Some(topics), _) => return Ok(topics.clone()),
            _ if status.members.is_empty() => {
                let committed = positions.keys().map(|(topic, _)| topic.to_string());
                let pending = status.pending.iter().map(|(topic, _)| topic.clone());
                (committed.chain(pending).collect(), "it has neither members nor committed offsets")
            }
            (None, Some(topics)) => (topics.iter().cloned().collect(), "it subscribes to no topic that exists"),
            (None, None) => (BTreeSet::new(), "its subscriptions are not known; name them in the field topics"),
        };
        if topics.is_empty() { Err(Unmet::NotYet(if_none.to_owned())) } else { Ok(topics) }
    }
}

fn partitions_of<'a>(node: &Node, topics: impl IntoIterator<Item = &'a String>) -> Result<Vec<Partition>, Unmet> {
    let image = node.metadata.image();
    let mut partitions = Vec::new();
    for name in topics {
        let topic = image.topic(name).ok_or_else(|| Unmet::NotYet(format!("there is no topic {name:?}")))?;
        partitions.extend(topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)));
    }
    Ok(partitions)
}

/// A share group gets its start offset at the first fetch, and by default skips all records that were written before.
fn check_started(partitions: Vec<Partition>, positions: &Positions) -> Result<(), Unmet> {
    match partitions.iter().find(|partition| !positions.contains_key(*partition)) {
        Some((topic, index)) => Err(Unmet::NotYet(format!("no member has fetched from {topic}-{index}"))),
        None => Ok(()),
    }
}

/// The end offsets are read after the positions. They therefore include what the group has written to its own topics
/// before it committed, as Kafka Streams does to repartition.
async fn check_caught_up(
    node: &Arc<Node>,
    status: &GroupStatus,
    positions: &Positions,
    partitions: Vec<Partition>,
) -> Result<(), Unmet> {
    let starts = offsets::of_partitions(node, partitions.clone(), OffsetSpec::Start).await;
    // The high watermark would leave out records that were acknowledged with `acks=1`.
    let ends = offsets::of_partitions(node, partitions.clone(), OffsetSpec::LogEnd).await;
    for partition @ (topic, index) in &partitions {
        let not_yet = |what: &str| Err(Unmet::NotYet(format!("{topic}-{index} {what}")));
        let Some((&start, &end)) = starts.get(partition).zip(ends.get(partition)) else {
            return not_yet("has no leader that responds");
        };
        if status.pending.contains(&(topic.to_string(), *index)) {
            return not_yet("has an offset of the group in a transaction that is still open");
        }
        let position = positions.get(partition);
        if position.is_some_and(|it| it.lag == Some(0)) {
            continue;
        }
        let unread = position.map_or(start, |it| it.offset.max(start))..end;
        return not_yet(&match backlog::of(node, partition, unread).await {
            Ok(Backlog::None) => continue,
            Ok(Backlog::Records) => match position {
                Some(Position { lag: Some(lag), .. }) => format!("has {lag} unacknowledged record(s)"),
                Some(Position { offset, .. }) => format!("ends at offset {end}, and the group has committed {offset}"),
                None => format!("ends at offset {end}, and the group has committed no offset"),
            },
            Ok(Backlog::OpenTransaction(first)) => format!("has an open transaction at offset {first}"),
            Err(error) => format!("cannot be read: {}", error.name()),
        });
    }
    Ok(())
}
