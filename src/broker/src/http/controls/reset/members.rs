//! Coordinates running group members during a reset, so that they receive each new record exactly once.
//!
//! A member fetches from its old position until a heartbeat response reports that its group is gone. Fetches therefore
//! return nothing until every member has been notified. A member then rejoins and looks up its position, and with
//! `auto.offset.reset=latest` it would skip the first new records. To prevent that, the reset commits an offset in each
//! empty partition, where `earliest` and `latest` agree. For other partitions, it waits until the member fetches.
//! Such a group assigns its partitions only once, when all its members have rejoined.
//!
//! A disconnected member is not waited for. One that uses `latest` and is not polled during a restore gets its
//! position at its next poll, unless the snapshot has its offsets.

use super::kept::with_same_leaders;
use crate::admin_client::offsets::{self, Group, OffsetSpec, Partition};
use crate::admin_client::{alive_brokers, members};
use crate::http::controls::nodes::{Nodes, ResetStep, Step};
use crate::http::controls::snapshots;
use crate::http::controls::support::retry;
use crate::http::{HttpResult, Rejection};
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::CreatableTopic;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use ottla_server::testing::state::consumers::Fetched;
use ottla_server::testing::state::controls::Controls;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long a member may take to send a heartbeat. The default intervals are three and five seconds.
const HEARTBEAT_TIME_MAX: Duration = Duration::from_secs(7);
/// How long a group whose offsets are committed may take to rejoin. A consumer that is not polled never rejoins.
const REJOIN_GRACE_TIME: Duration = Duration::from_secs(1);
/// How long a group with `must_fetch` may take to rejoin, and then to fetch. KafkaJS may sleep for five seconds first.
const REACTION_TIME_MAX: Duration = Duration::from_secs(7);
/// How long the rebalance of a group with `must_fetch` may take. This covers two heartbeat intervals.
const REBALANCE_TIME_MAX: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The offsets of one request must fit into one batch of the coordinator.
const OFFSETS_PER_REQUEST: usize = 500;

/// A group that had connected members when the reset began.
#[derive(Debug)]
struct RunningGroup {
    group: Group,
    member_ids: Vec<String>,
    /// All partitions of the topics that the group was reading.
    partitions: Vec<Partition>,
    /// Whether the reset waits for the members to fetch, because they must choose a position or find a new leader.
    must_fetch: bool,
}

impl RunningGroup {
    fn timeout(&self, if_must_fetch: Duration) -> Duration {
        if self.must_fetch { if_must_fetch } else { REJOIN_GRACE_TIME }
    }
}

#[derive(Debug, Default)]
pub(crate) struct RunningGroups {
    groups: Vec<RunningGroup>,
    /// The offsets topic with its current leaders. Finding a new coordinator would cost a member a heartbeat interval.
    offsets_topic: Option<CreatableTopic>,
    before: Arc<MetadataImage>,
}

impl RunningGroups {
    /// Finds the running groups, and pauses fetches if there are any. Precondition: `Step::Hold` is blocking client
    /// requests.
    pub(crate) async fn pause(nodes: &mut Nodes) -> HttpResult<RunningGroups> {
        let node = Arc::clone(&nodes.node);
        let image = node.metadata.image_full();
        let Some(offsets_topic) = image.topic(CONSUMER_OFFSETS_TOPIC) else { return Ok(RunningGroups::default()) };
        let mut is_connected = BTreeMap::new();
        for (member, is_open) in gather::<((String, String), bool)>(nodes, ResetStep::Answered).await? {
            *is_connected.entry(member).or_insert(false) |= is_open;
        }
        let mut groups = Vec::new();
        for group in list(nodes).await.into_iter().filter(|group| group.state != "Empty") {
            let mut members = members_of(&node, &group).await;
            // Drop only members known to be disconnected. A member that no node has seen may be reconnecting after a
            // restart.
            members.retain(|it| is_connected.get(&(group.name.clone(), it.id.clone())) != Some(&false));
            // Include partitions with committed offsets: a group has no assignment while it rebalances, or while its
            // topic is missing.
            let mut read = with_offsets(&node, &group).await;
            read.extend(members.iter().flat_map(|member| member.partitions.iter().cloned()));
            let names = BTreeSet::from_iter(read.iter().map(|(name, _)| Arc::clone(name)));
            for topic in names.iter().filter_map(|name| image.topic(name)) {
                read.extend(topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)));
            }
            let member_ids = members.into_iter().map(|member| member.id).collect();
            let must_fetch = read.is_empty() && group.state != "Stable";
            groups.push(RunningGroup { group, member_ids, partitions: Vec::from_iter(read), must_fetch });
        }
        groups.retain(|group| !group.member_ids.is_empty());
        if groups.is_empty() {
            return Ok(RunningGroups::default());
        }
        nodes.all(Step::Reset(ResetStep::Pause)).await?;
        let offsets_topic = Some(with_same_leaders(offsets_topic, &image));
        Ok(RunningGroups { groups, offsets_topic, before: image })
    }

    pub(crate) async fn create_coordinators(&self, nodes: &mut Nodes) -> HttpResult<()> {
        match &self.offsets_topic {
            Some(topic) => snapshots::create_topics(nodes, std::slice::from_ref(topic)).await,
            None => Ok(()),
        }
    }

    /// Commits the start of each empty partition in which a group has no offset. A missing topic will start at 0.
    /// The groups that have to look up offsets then wait for all their members.
    pub(crate) async fn commit_starts(&mut self, nodes: &mut Nodes) -> HttpResult<()> {
        if self.groups.is_empty() {
            return Ok(());
        }
        let node = Arc::clone(&nodes.node);
        let image = node.metadata.image_full();
        let all = Vec::from_iter(self.groups.iter().flat_map(|group| group.partitions.iter().cloned()));
        let starts = offsets::of_partitions(&node, all.clone(), OffsetSpec::Start).await;
        let ends = offsets::of_partitions(&node, all, OffsetSpec::End).await;
        for running in &mut self.groups {
            let Some(coordinator) = node.groups.leader_for(&running.group.name, &image) else { continue };
            running.group.coordinator = coordinator;
            let has_moved = |(topic, index): &Partition| {
                let leader = |image: &MetadataImage| Some(image.topic(topic)?.partition(*index)?.leader);
                leader(&self.before).zip(leader(&image)).is_some_and(|(before, now)| before != now)
            };
            running.must_fetch |= running.partitions.iter().any(has_moved);
            let committed = with_offsets(&node, &running.group).await;
            let mut offsets = Vec::new();
            for partition @ (topic, index) in running.partitions.iter().filter(|it| !committed.contains(*it)) {
                let exists = image.topic(topic).is_some_and(|it| it.partition(*index).is_some());
                let start = starts.get(partition).filter(|start| ends.get(partition) == Some(*start));
                match if exists { start.copied() } else { Some(0) } {
                    Some(start) if !running.group.is_share() => offsets.push((topic.to_string(), *index, start)),
                    _ => running.must_fetch |= exists,
                }
            }
            for offsets in offsets.chunks(OFFSETS_PER_REQUEST) {
                let step = ResetStep::Commit { group: running.group.name.clone(), offsets: offsets.to_vec() };
                nodes.one(coordinator, Step::Reset(step)).await?;
            }
        }
        let counts =
            self.groups.iter().filter(|it| it.must_fetch).map(|it| (it.group.name.clone(), it.member_ids.len()));
        nodes.all(Step::Reset(ResetStep::ExpectMembers { counts: counts.collect() })).await.map(drop)
    }

    /// Waits until the members have their new positions, and then resumes fetches. Precondition: `Step::Release` has
    /// unblocked client requests.
    pub(crate) async fn wait(mut self, nodes: &mut Nodes) -> HttpResult<()> {
        if self.groups.is_empty() {
            return Ok(());
        }
        let waited = self.wait_while_paused(nodes).await;
        waited.and(nodes.all(Step::Reset(ResetStep::Resume)).await).map(drop)
    }

    async fn wait_while_paused(&mut self, nodes: &mut Nodes) -> HttpResult<()> {
        self.wait_until_notified(nodes).await?;
        let has_rejoined = |running: &RunningGroup, now: &GroupState| now.members.len() >= running.member_ids.len();
        self.wait_for(nodes, REACTION_TIME_MAX, has_rejoined).await;
        nodes.all(Step::Reset(ResetStep::ExpectMembers { counts: BTreeMap::new() })).await?;
        let is_settled = |_: &RunningGroup, now: &GroupState| now.members.is_empty() || now.is_stable;
        let present = self.wait_for(nodes, REBALANCE_TIME_MAX, is_settled).await;
        if self.groups.iter().any(|running| running.must_fetch) {
            self.wait_until_positioned(nodes, &present).await?;
            // KafkaJS joins again when it finds a new leader.
            self.wait_for(nodes, REBALANCE_TIME_MAX, is_settled).await;
        }
        Ok(())
    }

    /// Waits until every member has learned that its group is gone. Members that time out are ignored from then on.
    async fn wait_until_notified(&mut self, nodes: &mut Nodes) -> HttpResult<()> {
        let deadline = Instant::now() + HEARTBEAT_TIME_MAX;
        loop {
            let responded_to = gather::<((String, String), bool)>(nodes, ResetStep::Answered).await?;
            let notified = BTreeSet::from_iter(responded_to.into_iter().map(|(member, _)| member));
            let present = self.present(nodes).await;
            let is_late = Instant::now() >= deadline;
            let mut is_done = true;
            for (RunningGroup { group, member_ids, .. }, now) in self.groups.iter_mut().zip(present) {
                let is_notified = |id: &String| notified.contains(&(group.name.clone(), id.clone()));
                // A member that learned of the reset from a rejected commit rejoins with a new id.
                if now.members.len() >= member_ids.len() || member_ids.iter().all(is_notified) {
                    continue;
                }
                is_done = false;
                if is_late {
                    tracing::warn!(
                        "A member of group {:?} sent no heartbeat within {} s of a reset. If it is still running, it \
                         may skip or repeat records. Lower its heartbeat.interval.ms, or close it before the reset.",
                        group.name,
                        HEARTBEAT_TIME_MAX.as_secs()
                    );
                    member_ids.retain(is_notified);
                }
            }
            if is_done || is_late {
                return Ok(());
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until each group fulfils `condition` or has used up its time, and returns the groups as they are then.
    async fn wait_for(
        &self,
        nodes: &Nodes,
        limit: Duration,
        condition: impl Fn(&RunningGroup, &GroupState) -> bool,
    ) -> Vec<GroupState> {
        let begin = Instant::now();
        loop {
            let present = self.present(nodes).await;
            let is_over = |running: &RunningGroup| Instant::now() >= begin + running.timeout(limit);
            if self.groups.iter().zip(&present).all(|(running, now)| condition(running, now) || is_over(running)) {
                return present;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until each member has fetched from its partitions. Fetch requests carry no member id, so connections are
    /// counted by client id. For a share group, it waits for the start offsets instead.
    async fn wait_until_positioned(&self, nodes: &mut Nodes, present: &[GroupState]) -> HttpResult<()> {
        let mut readers = BTreeMap::<(String, String, i32), usize>::new();
        let mut shared = Vec::new();
        for (running, now) in self.groups.iter().zip(present).filter(|(_, now)| now.is_stable) {
            for Member { client_id, partitions, .. } in &now.members {
                if running.group.is_share() {
                    shared.push((&running.group, partitions));
                    continue;
                }
                for (topic, index) in partitions {
                    *readers.entry((client_id.clone(), topic.to_string(), *index)).or_default() += 1;
                }
            }
        }
        nodes.all(Step::Reset(ResetStep::ShowErrors)).await?;
        let mut times_seen = BTreeMap::<Fetched, u32>::new();
        let deadline = Instant::now() + REACTION_TIME_MAX;
        while (readers.values().any(|missing| *missing > 0) || !shared.is_empty()) && Instant::now() < deadline {
            time::sleep(POLL_INTERVAL).await;
            for fetched in gather::<Fetched>(nodes, ResetStep::TakeFetched).await? {
                let (client_id, topic, index, _) = fetched.clone();
                let times = times_seen.entry(fetched).or_default();
                *times += 1;
                // Count a reader only at its second fetch. A single fetch may be the last one of the partition's former
                // owner.
                if let Some(missing) = readers.get_mut(&(client_id, topic, index)).filter(|_| *times == 2) {
                    *missing = missing.saturating_sub(1);
                }
            }
            while let Some(&(group, partitions)) = shared.last() {
                let started = with_offsets(&nodes.node, group).await;
                if !partitions.iter().all(|partition| started.contains(partition)) {
                    break;
                }
                shared.pop();
            }
        }
        Ok(())
    }

    /// Returns the present state of each group.
    async fn present(&self, nodes: &Nodes) -> Vec<GroupState> {
        let listed = list(nodes).await;
        let mut all = Vec::new();
        for running in &self.groups {
            all.push(match listed.iter().find(|it| it.name == running.group.name && it.state != "Empty") {
                Some(group) => {
                    let is_stable = group.state == "Stable";
                    GroupState { is_stable, members: members_of(&nodes.node, group).await }
                }
                None => GroupState::default(),
            });
        }
        all
    }
}

#[derive(Debug, Default)]
struct GroupState {
    is_stable: bool,
    members: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    id: String,
    client_id: String,
    /// The partitions in which the member must have a position before the reset ends.
    partitions: Vec<Partition>,
}

async fn members_of(node: &Arc<Node>, group: &Group) -> Vec<Member> {
    // Kafka Streams starts at the earliest offset, so it cannot skip a new record.
    let needs_positions = group.kind != "streams";
    let members = members::of_group(node, group).await.into_iter().map(|member| {
        let assigned = member.assignment.iter().filter(|_| needs_positions);
        let partitions = assigned.map(|(topic, index)| (Arc::clone(topic), index)).collect();
        Member { id: member.id, client_id: member.client_id, partitions }
    });
    members.collect()
}

/// Makes groups wait for their members. The wait also ends by itself, in case the node that runs the reset has died.
pub(crate) fn expect_locally(node: &Arc<Node>, state: &Controls, counts: BTreeMap<String, usize>) {
    node.groups.expected_members().set(counts);
    let node = Arc::clone(node);
    state.consumers.tasks.lock().spawn(boxed(async move {
        time::sleep(HEARTBEAT_TIME_MAX + REACTION_TIME_MAX).await;
        node.groups.expected_members().set(BTreeMap::new());
    }));
}

/// Runs a step that returns a list, and joins the lists of all nodes.
async fn gather<T: DeserializeOwned>(nodes: &mut Nodes, step: ResetStep) -> HttpResult<Vec<T>> {
    let mut all = Vec::new();
    for (id, list) in nodes.all(Step::Reset(step)).await? {
        let list = serde_json::from_value::<Vec<T>>(list);
        all.extend(
            list.map_err(|why| Rejection::unavailable(format!("node {id} returned an invalid response: {why}")))?,
        );
    }
    Ok(all)
}

/// Lists the groups of the nodes that answer, once their coordinators are loaded.
async fn list(nodes: &Nodes) -> Vec<Group> {
    let mut brokers = alive_brokers(&nodes.node);
    brokers.retain(|id| nodes.has_responded(*id));
    let listing = || async {
        match offsets::groups(&nodes.node, brokers.clone()).await {
            (_, Err(error @ KafkaError::CoordinatorLoadInProgress)) => Err(error),
            (groups, _) => Ok(groups),
        }
    };
    retry(listing).await.unwrap_or_default()
}

async fn with_offsets(node: &Arc<Node>, group: &Group) -> BTreeSet<Partition> {
    let positions = offsets::of_groups(node, std::slice::from_ref(group)).await;
    positions.into_values().flatten().map(|position| position.partition).collect()
}
