//! The members and rebalances of groups, as their requests and responses show them.
//!
//! The coordinator's own state has neither connections nor history, so this module tracks groups separately. It handles
//! both group protocols with the same rules, and concludes from a member's silence that its session has expired.

use crate::event::{Client, Join, MemberEvent};
use crate::table::Table;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

pub(crate) const REBALANCES_MAX: usize = 20;
/// How long a group must wait for a disconnected member before the wait is reported.
const GHOST_WAIT_MS_MIN: i64 = 2_000;
/// How long a member must have no partitions to count as idle. A cooperative rebalance briefly leaves members without
/// any.
const IDLE_MS_MIN: i64 = 1_000;
/// The minimum interval at which heartbeats trigger a scan of all members of their group.
const SWEEP_INTERVAL_MS: i64 = 1_000;
/// The longest time between two dropouts that still count as part of one rebalance loop.
const LOOP_PAUSE_MS_MAX: i64 = 30 * 60_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Groups {
    pub histories: Table<String, History, 1_000>,
    /// The dropouts of each consumer, keyed by group and connection.
    pub dropouts: Table<(String, u64), Dropouts, 1_000>,
    /// The current members, keyed by group and member id. They are not serialized, because the rules do not read them.
    #[serde(skip)]
    members: Table<(String, String), Member, 10_000>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct History {
    pub rebalances: VecDeque<Rebalance>,
    pub ghost: Option<Ghost>,
    pub idle: Option<Idle>,
    /// Whether the cause of a rebalance has been recorded, so that the following rejoins are not recorded as further
    /// causes.
    is_rebalancing: bool,
    swept_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebalance {
    pub time_ms: i64,
    pub member: String,
    pub client_id: String,
    /// What the member did, as the predicate of a sentence.
    pub cause: String,
}

/// The last member that was waited for after its connection had closed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ghost {
    pub client: Client,
    pub waiter: Client,
    pub is_classic: bool,
    pub is_static: bool,
    pub session_timeout_ms: i64,
    pub waited_ms: i64,
    /// How much of the disconnected member's session timeout remained at `time_ms`.
    pub remaining_ms: i64,
    pub time_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Idle {
    pub client: Client,
    pub idle_members: usize,
    pub members: usize,
    pub partitions: usize,
    pub time_ms: i64,
    /// The idle member. If it gets partitions before any member leaves, the group was only in the middle of a
    /// rebalance, and this entry is discarded.
    member_id: Option<String>,
}

/// How often a running consumer has lost its membership and joined again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Dropouts {
    pub client: Client,
    pub count: u64,
    pub last_cause: String,
    pub rebalance_timeout_ms: i64,
    pub time_ms: i64,
    /// The member id that the consumer had when it dropped out. Cleared when it rejoins.
    former_id: Option<String>,
}

#[derive(Clone, Debug)]
struct Member {
    client: Client,
    instance_id: Option<String>,
    is_classic: bool,
    session_timeout_ms: i64,
    rebalance_timeout_ms: i64,
    /// The connection on which the member joined. Some libraries join on one connection, and send heartbeats on
    /// another.
    join_connection: u64,
    last_connection: u64,
    joined_ms: i64,
    last_ms: i64,
    /// When `last_connection` was closed.
    closed_ms: Option<i64>,
    /// When the member began to wait: for its JoinGroup response in a classic group, otherwise for its first
    /// partitions.
    waiting_ms: Option<i64>,
    epoch: i32,
    /// The number of assigned partitions. `None` until the member has an assignment, or if it is not a consumer.
    partitions: Option<usize>,
    assigned_ms: i64,
}

impl Member {
    fn session_end_ms(&self) -> i64 {
        self.last_ms + self.session_timeout_ms
    }

    /// Whether the member's session has expired. It does not expire while the member is waiting for a JoinGroup
    /// response.
    fn is_expired(&self, now_ms: i64) -> bool {
        now_ms >= self.session_end_ms() && !(self.is_classic && self.waiting_ms.is_some() && self.closed_ms.is_none())
    }
}

/// The sender of a request, and its time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<'a> {
    pub client: &'a Client,
    pub connection: u64,
    pub now_ms: i64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Departure {
    Intended,
    Dropout,
}

type Key = (String, String);

impl Groups {
    pub(crate) fn record(&mut self, group: &str, member_id: &str, event: MemberEvent<'_>, sender: Sender<'_>) {
        let now_ms = sender.now_ms;
        let member_id = if member_id.is_empty() { format!("new-{}", sender.connection) } else { member_id.to_owned() };
        let key = (group.to_owned(), member_id);
        let is_heartbeat = matches!(event, MemberEvent::Accepted { partitions: None, .. } | MemberEvent::Rebalancing);
        if is_heartbeat || matches!(event, MemberEvent::Accepted { .. }) {
            self.touch(&key, sender);
        }
        let is_swept = self.histories.get(&key.0).is_some_and(|it| now_ms < it.swept_ms + SWEEP_INTERVAL_MS);
        let is_stranger = matches!(event, MemberEvent::Left { .. }) && self.members.get(&key).is_none();
        if !(is_swept && (is_heartbeat || is_stranger)) {
            self.sweep(group, now_ms);
        }
        match event {
            MemberEvent::Joining(join) => self.on_joining(key, &join, sender),
            MemberEvent::Joined { member_id, generation } => {
                let Some(member) = self.members.remove(&key) else { return };
                let member =
                    Member { waiting_ms: None, epoch: generation, partitions: None, last_ms: now_ms, ..member };
                self.members.insert((key.0, member_id.to_owned()), member);
            }
            MemberEvent::Accepted { epoch, partitions } => self.on_accepted(&key, epoch, partitions, now_ms),
            MemberEvent::Rebalancing => {}
            MemberEvent::Fenced => {
                self.remove(&key, "was removed, because it did not respond in time", Departure::Dropout, now_ms);
                self.follow_dropout(&key, sender.connection);
            }
            MemberEvent::Failed => _ = self.members.remove(&key),
            MemberEvent::Left { instance_id, reason } => {
                let key = instance_id.and_then(|id| self.key_of_instance(group, id)).unwrap_or(key);
                self.on_left(&key, reason, now_ms);
            }
        }
    }

    pub(crate) fn on_disconnected(&mut self, connection: u64, now_ms: i64) {
        for (_, member) in self.members.iter_mut().filter(|(_, member)| member.last_connection == connection) {
            member.closed_ms.get_or_insert(now_ms);
        }
    }

    pub(crate) fn has_member(&self, group: &str, client: &Client) -> bool {
        self.members_of(group).any(|(_, member)| member.client.is(client))
    }

    /// Returns what the rules need, brought up to `now_ms`.
    pub(crate) fn snapshot(&mut self, now_ms: i64) -> Groups {
        let mut groups = Vec::from_iter(self.members.iter().map(|((group, _), _)| group.clone()));
        groups.dedup();
        groups.iter().for_each(|group| self.sweep(group, now_ms));
        Groups { histories: self.histories.clone(), dropouts: self.dropouts.clone(), members: Table::default() }
    }

    fn members_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (&'a Key, &'a Member)> {
        self.members.range((group.to_owned(), String::new())..).take_while(move |((of, _), _)| of == group)
    }

    fn key_of_instance(&self, group: &str, instance_id: &str) -> Option<Key> {
        let found = self.members_of(group).find(|(_, member)| member.instance_id.as_deref() == Some(instance_id));
        found.map(|(key, _)| key.clone())
    }

    fn history(&mut self, group: &str) -> &mut History {
        self.histories.entry(group.to_owned(), History::default)
    }

    fn touch(&mut self, key: &Key, sender: Sender<'_>) {
        if let Some(member) = self.members.get_mut(key) {
            (member.last_connection, member.last_ms, member.closed_ms) = (sender.connection, sender.now_ms, None);
        }
    }

    fn on_joining(&mut self, key: Key, join: &Join<'_>, sender: Sender<'_>) {
        let Sender { client, connection, now_ms } = sender;
        self.touch(&key, sender);
        if let Some(member) = self.members.get_mut(&key).filter(|_| join.is_classic) {
            member.waiting_ms.get_or_insert(now_ms);
            if !self.history(&key.0).is_rebalancing {
                self.note_rebalance(&key, client, with_reason("asked for a rebalance", join.reason), now_ms);
            }
            return;
        }
        // A static member takes the place of its predecessor, without a rebalance.
        let replaced = join.instance_id.and_then(|id| self.key_of_instance(&key.0, id));
        if replaced.and_then(|old| self.members.remove(&old)).is_none() {
            self.note_rebalance(&key, client, "joined the group".to_owned(), now_ms);
        }
        self.follow_dropout(&key, connection);
        if let Some(dropouts) = self.dropouts.get_mut(&(key.0.clone(), connection)) {
            dropouts.count += u64::from(dropouts.former_id.take().is_some());
        }
        let member = Member {
            client: client.clone(),
            instance_id: join.instance_id.map(str::to_owned),
            is_classic: join.is_classic,
            session_timeout_ms: join.session_timeout_ms.into(),
            rebalance_timeout_ms: join.rebalance_timeout_ms.into(),
            join_connection: connection,
            last_connection: connection,
            joined_ms: now_ms,
            last_ms: now_ms,
            closed_ms: None,
            waiting_ms: Some(now_ms),
            epoch: -1,
            partitions: (!join.is_classic).then_some(0),
            assigned_ms: now_ms,
        };
        self.members.insert(key, member);
    }

    /// Carries a consumer's dropout count over to `connection`. The consumer is recognised by its former member id.
    fn follow_dropout(&mut self, (group, member_id): &Key, connection: u64) {
        let of_group = self.dropouts.range((group.clone(), 0)..).take_while(|((of, _), _)| of == group);
        let own = of_group.map(|(_, it)| it).filter(|it| it.former_id.as_ref() == Some(member_id));
        if let Some(dropouts) = own.max_by_key(|it| it.time_ms).cloned() {
            self.dropouts.insert((group.clone(), connection), dropouts);
        }
    }

    pub(crate) fn on_evicted(&mut self, group: &str, member_id: &str, now_ms: i64) {
        self.remove(&(group.to_owned(), member_id.to_owned()), "was evicted by a test", Departure::Intended, now_ms);
    }

    fn on_accepted(&mut self, key: &Key, epoch: i32, partitions: Option<usize>, now_ms: i64) {
        let Some(member) = self.members.get_mut(key) else { return };
        // A classic member keeps sending heartbeats of its old generation until it learns of a rebalance.
        let is_new_generation = member.epoch == epoch && member.partitions.is_none();
        if member.epoch != epoch || partitions.is_some_and(|count| Some(count) != member.partitions) {
            member.assigned_ms = now_ms;
        }
        member.epoch = epoch;
        member.partitions = partitions.or(member.partitions);
        if member.partitions.is_some_and(|count| count > 0) {
            member.waiting_ms = None;
        }
        let is_idle = member.partitions == Some(0) && now_ms >= member.assigned_ms + IDLE_MS_MIN;
        let client = is_idle.then(|| member.client.clone());
        if let Some(history) = self.histories.get_mut(&key.0).filter(|_| partitions.is_some_and(|count| count > 0)) {
            history.idle.take_if(|idle| idle.member_id.as_ref() == Some(&key.1));
        }
        if is_new_generation {
            self.history(&key.0).is_rebalancing = false;
        }
        if let Some(client) = client {
            self.note_idle(key, client, epoch, now_ms);
        }
    }

    fn note_idle(&mut self, (group, member_id): &Key, client: Client, epoch: i32, now_ms: i64) {
        let is_noted = |idle: &Idle| now_ms < idle.time_ms + SWEEP_INTERVAL_MS;
        if self.members.is_partial || self.history(group).idle.as_ref().is_some_and(is_noted) {
            return;
        }
        let mut idle = Idle {
            client,
            idle_members: 0,
            members: 0,
            partitions: 0,
            time_ms: now_ms,
            member_id: Some(member_id.clone()),
        };
        for (_, member) in self.members_of(group) {
            // A member with another epoch still has partitions to give up.
            let Some(count) = member.partitions.filter(|_| member.epoch == epoch && member.closed_ms.is_none()) else {
                return;
            };
            idle.members += 1;
            idle.idle_members += usize::from(count == 0);
            idle.partitions += count;
        }
        if idle.partitions > 0 {
            self.history(group).idle = Some(idle);
        }
    }

    fn on_left(&mut self, key: &Key, reason: Option<&str>, now_ms: i64) {
        let Some(member) = self.members.get(key) else { return };
        // Only Java's classic consumer sends a reason. For other clients, assume a missed poll if the member joined at
        // least 90% of `max.poll.interval.ms` ago.
        let has_missed_poll = match reason.filter(|reason| !reason.is_empty()) {
            Some(reason) => reason.contains("poll timeout"),
            None => (now_ms - member.joined_ms) * 10 >= member.rebalance_timeout_ms * 9,
        };
        let departure = if has_missed_poll { Departure::Dropout } else { Departure::Intended };
        self.remove(key, &with_reason("left the group", reason), departure, now_ms);
    }

    /// Records which members wait for a disconnected member, and removes the members whose sessions have expired.
    fn sweep(&mut self, group: &str, now_ms: i64) {
        if self.members_of(group).next().is_none() {
            return;
        }
        let ghost = self.find_ghost(group, now_ms);
        let history = self.history(group);
        history.swept_ms = now_ms;
        history.ghost = ghost.or(history.ghost.take());
        let expired = self.members_of(group).filter(|(_, member)| member.is_expired(now_ms));
        for (key, timeout_ms, end_ms) in
            Vec::from_iter(expired.map(|(key, it)| (key.clone(), it.session_timeout_ms, it.session_end_ms())))
        {
            let cause = format!("sent no heartbeat for its session timeout of {timeout_ms} ms");
            self.remove(&key, &cause, Departure::Dropout, end_ms);
        }
    }

    fn find_ghost(&self, group: &str, now_ms: i64) -> Option<Ghost> {
        let members = || self.members_of(group).map(|(_, member)| member);
        // Prefer a member that is still connected.
        let (_, since_ms, waiter) = members()
            .filter_map(|it| Some((it.closed_ms.is_some(), it.waiting_ms?, it)))
            .min_by_key(|(is_closed, since_ms, _)| (*is_closed, *since_ms))?;
        let ghosts = members().filter(|it| it.is_classic || it.partitions != Some(0)).filter_map(|ghost| {
            let time_ms = waiter.closed_ms.unwrap_or(now_ms).min(ghost.session_end_ms());
            let waited_ms = time_ms - since_ms.max(ghost.closed_ms?);
            (waited_ms >= GHOST_WAIT_MS_MIN).then_some((ghost, time_ms, waited_ms))
        });
        let (ghost, time_ms, waited_ms) = ghosts.max_by_key(|(.., waited_ms)| *waited_ms)?;
        Some(Ghost {
            client: ghost.client.clone(),
            waiter: waiter.client.clone(),
            is_classic: ghost.is_classic,
            is_static: ghost.instance_id.is_some(),
            session_timeout_ms: ghost.session_timeout_ms,
            waited_ms,
            remaining_ms: ghost.session_end_ms() - time_ms,
            time_ms,
        })
    }

    fn remove(&mut self, key: &Key, cause: &str, departure: Departure, time_ms: i64) {
        let Some(member) = self.members.remove(key) else { return };
        self.note_rebalance(key, &member.client, cause.to_owned(), time_ms);
        self.history(&key.0).idle.iter_mut().for_each(|idle| idle.member_id = None);
        if departure == Departure::Dropout {
            let (member_id, key) = (key.1.clone(), (key.0.clone(), member.join_connection));
            let earlier = self.dropouts.get(&key).filter(|it| time_ms - it.time_ms <= LOOP_PAUSE_MS_MAX);
            let dropouts = Dropouts {
                client: member.client,
                count: earlier.map_or(0, |it| it.count),
                last_cause: cause.to_owned(),
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                time_ms,
                former_id: Some(member_id),
            };
            self.dropouts.insert(key, dropouts);
        }
    }

    fn note_rebalance(&mut self, (group, member): &Key, client: &Client, cause: String, time_ms: i64) {
        let history = self.history(group);
        history.is_rebalancing = true;
        if history.rebalances.len() == REBALANCES_MAX {
            history.rebalances.pop_front();
        }
        history.rebalances.push_back(Rebalance {
            time_ms,
            member: member.clone(),
            client_id: client.id.clone(),
            cause,
        });
    }
}

fn with_reason(action: &str, reason: Option<&str>) -> String {
    match reason.filter(|reason| !reason.is_empty()) {
        Some(reason) => format!("{action} with the reason {reason:?}"),
        None => action.to_owned(),
    }
}
