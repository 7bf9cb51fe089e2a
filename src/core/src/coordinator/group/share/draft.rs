//! A decision on a share group: a copy of it, and the records that have made the copy what it is (`GroupMetadataManager.shareGroup*`).

use super::api::{Answer, Heartbeat, Operation, Standing, Start};
use super::assignor::{self, Subscriber};
use super::group::{Current, Member, ShareGroup, Subscription};
use super::records::Change;
use super::states::States;
use crate::coordinator::group::modern::{
    Assigned, LEAVE_EPOCH, Part, Partitions, Plan, Topics, check_memory, is_among, sorted_names,
};
use crate::coordinator::group::{CoordinatorRecord, GroupConfig};
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use std::sync::Arc;

/// Between two checks of a group's states. The first heartbeat after a load has one too.
const CHECK_STATES_INTERVAL_MS: u64 = 300_000;

/// See the module.
pub(super) struct Draft<'a> {
    pub group: ShareGroup,
    pub records: Vec<CoordinatorRecord>,
    pub config: &'a GroupConfig,
    pub topics: &'a Topics,
    pub now: Now,
}

impl Draft<'_> {
    pub fn decide(&mut self, operation: &Operation) -> Result<Answer, ApiError> {
        let states = self.group.states();
        let (next, answer) = match operation {
            Operation::Heartbeat(request) => return self.heartbeat(request).map(Answer::Standing),
            Operation::Alter(_) | Operation::Delete(_) if !self.group.members.is_empty() => {
                return Err(ApiError::new(KafkaError::NonEmptyGroup, "The group is not empty."));
            }
            Operation::Alter(partitions) => {
                (states.with_initializing(partitions), Answer::StateEpoch(self.group.epoch))
            }
            Operation::Initialized(partitions) => (states.with_result(partitions, true), Answer::Done),
            Operation::NotInitialized(partitions) => (states.with_result(partitions, false), Answer::Done),
            Operation::Delete(_) if self.group.states.is_none() => return Ok(Answer::ToDelete(None)),
            Operation::Delete(topics) => {
                let mut topics = topics.clone();
                topics.iter_mut().for_each(|topics| topics.sort_unstable());
                let is_meant = |id| topics.as_ref().is_none_or(|topics| topics.binary_search(&id).is_ok());
                let (next, partitions) = states.with_deleting(&is_meant, &self.topics.image);
                (next, Answer::ToDelete(Some(partitions)))
            }
            Operation::Deleted(topics) => {
                let mut next = states.clone();
                topics.iter().for_each(|topic_id| _ = next.deleting.remove(topic_id));
                (next, Answer::Done)
            }
        };
        if next != *states {
            self.set_states(&next);
        }
        Ok(answer)
    }

    pub fn into_plan(self) -> Plan {
        Plan { group_id: Arc::clone(&self.group.id), records: self.records, followup: None, soft: self.group.soft }
    }

    fn change(&mut self, change: Change) {
        self.records.push(change.record(&self.group.id));
        self.group.apply(change, &self.config.memory);
    }

    fn set_states(&mut self, states: &States) {
        self.change(Change::States(Some(states.value(&self.topics.image))));
    }

    fn heartbeat(&mut self, request: &Heartbeat) -> Result<Standing, ApiError> {
        let (member_id, config) = (request.member_id.clone(), &self.config.share.membership);
        if request.member_epoch == LEAVE_EPOCH {
            self.fence(&Arc::clone(&self.group.member(&member_id)?.id), "it has left the share group");
            return Ok(Standing { member_id, member_epoch: LEAVE_EPOCH, ..Standing::default() });
        }
        if !self.group.members.contains_key(member_id.as_str()) {
            config.check_size(self.group.members.len())?;
        }
        let before = match request.member_epoch {
            0 => {
                tracing::info!("[GroupId {}] Member {member_id} joins the share group.", self.group.id);
                Arc::new(self.group.copy_of_member(&member_id))
            }
            epoch => Arc::clone(check_epoch(self.group.member(&member_id)?, epoch)?),
        };
        let epoch = self.group.epoch;
        let has_other_topics = self.subscribe(&before, request)?;
        self.update_epoch(has_other_topics || self.has_unassigned_partitions());
        if self.group.epoch != epoch {
            self.config.meters.share_rebalances.mark(1);
        }
        self.update_targets();
        self.reconcile(&before.id, self.group.epoch != epoch);
        let to_initialize = self.begin_to_initialize();
        let checks_states = self.begin_to_check_states();
        let current = &self.group.member(&member_id)?.current;
        // A client says everything again when it may have missed an answer.
        let is_told = request.topic_names.is_some() || current.assigned != before.current.assigned;
        Ok(Standing {
            member_id,
            member_epoch: current.epoch,
            heartbeat_interval_ms: config.heartbeat_interval_ms(&self.topics.image, &self.group.id),
            assignment: is_told.then(|| current.assigned.list()),
            to_initialize,
            state_epoch: self.group.epoch,
            checks_states,
        })
    }

    /// Whether its topics are others now.
    fn subscribe(&mut self, member: &Member, request: &Heartbeat) -> Result<bool, ApiError> {
        let old = &member.subscription;
        let new = Arc::new(Subscription {
            rack_id: request.rack_id.as_ref().or(old.rack_id.as_ref()).cloned(),
            client_id: request.sender.client_id.clone(),
            client_host: request.sender.client_host.clone(),
            subscribed_topic_names: sorted_names(
                request.topic_names.as_ref().unwrap_or(&old.subscribed_topic_names).clone(),
            ),
        });
        let has_other_topics = new.subscribed_topic_names != old.subscribed_topic_names;
        if new != *old {
            let bytes = Member { subscription: Arc::clone(&new), ..member.clone() }.bytes();
            check_memory(&self.config.memory, bytes, &member.memory, &self.group.id)?;
            self.change(Change::Member(Arc::clone(&member.id), Some(new)));
        }
        Ok(has_other_topics)
    }

    /// Whether the targets count as up to date, and partitions have been initialized since.
    fn has_unassigned_partitions(&self) -> bool {
        let group = &self.group;
        if group.target_epoch < group.epoch {
            return false;
        }
        let given = Partitions::new(group.targets.values().flat_map(|target| target.all()).copied().collect());
        let mut topics = group.topic_names.iter().filter_map(|(name, _)| self.topics.image.topic(name));
        topics.any(|topic| self.assignable(&topic.name).iter().any(|one| !given.has(one)))
    }

    /// The initialized partitions of a topic. This node may not have heard yet of all that another has initialized.
    fn assignable(&self, name: &str) -> &[Assigned] {
        let Some(topic) = self.topics.image.topic(name) else { return &[] };
        let all = self.group.initialized().of_topic(topic.id);
        let below = |end: usize| all.partition_point(|one| i64::from(one.partition) < end as i64);
        &all[below(0)..below(topic.partition_count())]
    }

    /// Begins a new epoch if one is needed, or if the group's topics have changed.
    fn update_epoch(&mut self, is_needed: bool) {
        if is_needed || !self.group.is_hashed_with(self.topics) {
            let hash = self.topics.hash(&self.group.topic_names.iter().map(|(name, _)| &**name).collect::<Vec<_>>());
            if let Some(next) = self.group.next_epoch(is_needed, hash, self.topics) {
                self.change(Change::Epoch(Some(next)));
            }
        }
    }

    fn update_targets(&mut self) {
        let group = &self.group;
        if !group.needs_targets(&self.config.share.membership, self.topics, self.now) {
            return;
        }
        let members = group.members.values().map(|member| Subscriber {
            id: &member.id,
            topics: &member.subscription.subscribed_topic_names,
            before: group.target(&member.id),
        });
        let targets = assignor::assign(&members.collect::<Vec<_>>(), &|name| self.assignable(name));
        let epoch = group.epoch;
        for (id, target) in group.changed_targets(targets, assignor::NAME) {
            self.change(Change::Target(id, Some(target)));
        }
        self.change(Change::TargetEpoch(Some((epoch, self.now.wall_ms.max(0)))));
    }

    /// Gives a member its target, which may be older than its subscription.
    fn reconcile(&mut self, member_id: &Arc<str>, has_new_epoch: bool) {
        let (group, image) = (&self.group, &self.topics.image);
        let Some(member) = group.members.get(member_id) else { return };
        let (current, epoch) = (&member.current, group.target_epoch);
        if current.epoch == epoch && !has_new_epoch {
            return;
        }
        let topics = &member.subscription.subscribed_topic_names;
        let is_subscribed = |one: &Assigned| image.topic_name(one.topic_id).is_some_and(|name| is_among(topics, name));
        let previous_epoch = if current.epoch == epoch { current.previous_epoch } else { current.epoch };
        let next = Current { epoch, previous_epoch, assigned: group.target(member_id).split(&is_subscribed).0 };
        if next != *current {
            self.change(Change::Current(Arc::clone(member_id), Some(next)));
        }
    }

    /// The subscribed partitions that have no state, and that nobody is seeing to.
    fn begin_to_initialize(&mut self) -> Vec<Start> {
        let (states, mut starts) = (self.group.states(), Vec::new());
        let waited_ms = self.now.mono_ms.saturating_sub(self.group.soft.initializing_since_ms);
        let is_lost = waited_ms >= self.config.share.initialize_retry_interval_ms;
        for topic in self.group.topic_names.iter().filter_map(|(name, _)| self.topics.image.topic(name)) {
            let topic_id = topic.id;
            // All records of a partition that was added to a topic of the group are new to the group. A first attempt
            // that was interrupted makes no topic known: Kafka takes it so, and the group reads all that the topic has.
            let is_added = |partition| {
                states.initialized.has_topic(topic_id)
                    || states.initializing.has_topic(topic_id) && states.initializing.get(topic_id, partition).is_none()
            };
            let is_missing = |partition: &i32| {
                states.initialized.get(topic_id, *partition).is_none()
                    && (is_lost || states.initializing.get(topic_id, *partition).is_none())
            };
            let start = |partition| Start { topic_id, partition, offset: if is_added(partition) { 0 } else { -1 } };
            starts.extend(topic.partitions.keys().copied().filter(is_missing).map(start));
        }
        if !starts.is_empty() {
            self.set_states(&states.with_initializing(&Start::partitions(&starts)));
        }
        starts
    }

    fn begin_to_check_states(&mut self) -> bool {
        let is_due = self.now.mono_ms >= self.group.soft.check_states_at_ms && !self.group.initialized().is_empty();
        if is_due {
            self.group.soft.check_states_at_ms = self.now.mono_ms.saturating_add(CHECK_STATES_INTERVAL_MS);
        }
        is_due
    }

    /// Precondition: it is a member.
    pub fn fence(&mut self, member_id: &Arc<str>, why: &str) {
        tracing::info!("[GroupId {}] Member {member_id} is fenced from the group because {why}.", self.group.id);
        Part::of_member(member_id).into_iter().for_each(|part| self.change(Change::end_of(part)));
        self.update_epoch(true);
        if self.group.members.is_empty() {
            self.change(Change::TargetEpoch(Some((self.group.epoch, 0))));
        }
    }
}

fn check_epoch(member: &Arc<Member>, said: i32) -> Result<&Arc<Member>, ApiError> {
    let Current { epoch, previous_epoch, .. } = member.current;
    let (how, more) = match said {
        _ if said > epoch => ("greater", String::new()),
        _ if said == epoch || said == previous_epoch => return Ok(member),
        _ => ("smaller", format!(", and it does not match the previous member epoch ({previous_epoch})")),
    };
    let text = format!(
        "The share group member has a {how} member epoch ({said}) than the one known by the group coordinator ({epoch}){more}. \
         The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(KafkaError::FencedMemberEpoch, text))
}
