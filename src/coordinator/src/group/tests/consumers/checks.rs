//! The invariants checked after every event, after the faults have stopped, and after all members have left.

use super::super::fixture::G;
use super::{NEVER_MS, Set, World};
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::{ClassicGroupState, GroupState};
use crate::runtime::RequestToken;
use ottla_base::errors::KafkaError;
use std::collections::BTreeMap;

impl World {
    pub(super) fn check(&mut self) {
        self.check_owners();
        if self.rng.one_in(60) {
            self.check_replay();
        }
    }

    pub(crate) fn check_owners(&self) {
        let Some(group) = self.group() else { return };
        let mut holders = BTreeMap::new();
        for member in group.members.values() {
            for one in member.current.held() {
                let other = holders.insert((one.topic_id, one.partition), &member.id);
                assert!(other.is_none(), "a partition is held twice: {one:?} by {} and {other:?}", member.id);
            }
        }
        let mut users = BTreeMap::new();
        for client in self.clients.iter().filter(|client| group.members.contains_key(client.member_id.as_str())) {
            for one in client.uses.difference(&client.excused) {
                let other = users.insert(one, &client.member_id);
                assert!(other.is_none(), "a partition is used twice: {one:?} by {} and {other:?}", client.member_id);
            }
        }
    }

    /// Checks a replay of the complete log, or of a log with a compacted prefix.
    pub(crate) fn check_replay(&mut self) {
        let compacted_to = if self.rng.one_in(4) { 0 } else { self.batch_end(0, self.f.log.len()) };
        let replayed = self.load(compacted_to, None);
        let (live, logged) = (self.group(), replayed.state().consumer_group(G));
        assert!(live == logged, "the state is not that of the log, compacted to {compacted_to}:\n{live:?}\n{logged:?}");
        let exists = [&self.f.shard, &replayed].map(|shard| {
            shard
                .state()
                .classic_group(G)
                .is_some_and(|it| it.generation_id > 0 && it.state == ClassicGroupState::Stable)
        });
        assert!(exists != [true, false], "the log has lost a classic group, compacted to {compacted_to}");
    }

    pub(crate) fn check_response(&mut self, token: RequestToken, response: &GroupResponse) {
        assert!(self.in_flight.remove(&token), "a request is answered twice: {response:?}");
        let Some(is_stale) = self.is_stale.remove(&token) else { return };
        let error = match response {
            GroupResponse::OffsetCommit(response) => response.topics[0].partitions[0].1,
            GroupResponse::ConsumerHeartbeat(reply) => reply.as_ref().err().map_or(KafkaError::None, |it| it.error),
            other => panic!("{other:?}"),
        };
        let is_rejected = matches!(
            error,
            KafkaError::StaleMemberEpoch
                | KafkaError::FencedMemberEpoch
                | KafkaError::IllegalGeneration
                | KafkaError::UnknownMemberId
        );
        assert!(is_rejected || !is_stale, "a stale request is taken: {response:?}");
        assert!(is_stale || !is_rejected, "a member may not commit what it uses: {response:?}");
        if is_stale {
            self.saw("a stale request is refused");
        }
    }

    pub(crate) fn check_healed(&mut self) {
        let alive: Vec<_> = self.clients.iter().filter(|client| client.lives).collect();
        assert!(self.member_count() == alive.len(), "{} members are not those who live", self.member_count());
        let (mut wanted, mut used) = (Vec::new(), Vec::new());
        for topic in
            self.image.topics().filter(|topic| alive.iter().any(|client| client.wanted_topics.has(&topic.name)))
        {
            wanted.extend((0..topic.partition_count() as i32).map(|partition| (topic.id, partition)));
        }
        for client in &alive {
            let is_subscribed = client.uses.iter().all(|(topic_id, _)| client.wanted_topics.has(self.names[topic_id]));
            assert!(is_subscribed, "{} uses what it does not subscribe to", client.member_id);
            used.extend(client.uses.iter().copied());
        }
        wanted.sort_unstable();
        used.sort_unstable();
        assert!(used == wanted, "not every partition has one owner:\n{used:?}\n{wanted:?}");
        let Some(group) = self.group() else {
            assert_eq!(self.f.state(), ClassicGroupState::Stable);
            return self.saw("healed as a classic group");
        };
        assert_eq!(group.state(), GroupState::Stable);
        for client in &alive {
            let current = &group.members[client.member_id.as_str()].current;
            let held: Set = current.held().map(|one| (one.topic_id, one.partition)).collect();
            assert_eq!((client.epoch, &client.uses), (group.epoch, &held));
        }
        let has_both = alive.iter().any(|client| client.is_classic) && alive.iter().any(|client| !client.is_classic);
        let has_pattern = alive.iter().any(|client| !client.wanted_topics.pattern.is_empty());
        self.seen.extend(has_both.then_some("healed with both protocols"));
        self.seen.extend(has_pattern.then_some("healed with a pattern"));
    }

    pub(crate) fn check_nothing_is_left(&mut self) {
        for second in 0.. {
            if self.member_count() == 0 {
                break;
            }
            assert!(second < 60, "members are not those who live: all have gone");
            self.f.advance(1_000);
            self.deliver_responses();
        }
        // A classic group waits for the ids that it has handed out.
        if self.group().is_none() {
            self.f.advance(60_000);
            self.deliver_responses();
        }
        assert!(self.in_flight.is_empty(), "requests are never answered: {:?}", self.in_flight);
        assert!(self.f.shard.next_deadline().is_none_or(|ms| ms >= NEVER_MS), "a timer is left");
        assert!(self.config.memory.used() == 0, "memory is left: {} bytes", self.config.memory.used());
        self.check_replay();
        self.send(GroupRequest::DeleteGroups(vec![G.into()]));
        let left: Vec<_> = self.compacted(self.f.log.len(), false).into_iter().map(|at| self.record(at).key).collect();
        assert!(left.is_empty(), "records outlive their group: {left:?}");
    }
}
