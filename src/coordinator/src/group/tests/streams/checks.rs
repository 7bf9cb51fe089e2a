//! The invariants of the streams group simulation.

use super::super::fixture::{G, commit_as, version};
use super::{Bug, SESSION_MS, World};
use crate::group::GroupState;
use crate::group::api::GroupRequest;
use crate::group::streams::tasks::{Role, Task};
use ottla_base::errors::KafkaError;
use std::collections::{BTreeMap, BTreeSet};

impl World {
    /// Checks that no two live threads run the same active task, and that the coordinator gives no task to two threads
    /// of one process.
    pub(crate) fn check_owners(&mut self) {
        let Some(group) = self.f.shard.state().streams_group(G) else { return };
        let (mut active, mut in_process) = (BTreeSet::new(), BTreeMap::new());
        for thread in &mut self.threads {
            let member = group.members.get(thread.id.as_str());
            thread.is_zombie |= member.is_none() && thread.epoch != 0;
            for task in thread.running.all().iter().filter(|task| task.role == Role::Active && !thread.is_zombie) {
                assert!(active.insert(task), "a task is run twice: {task:?}");
            }
            for task in member.iter().flat_map(|member| member.current.held()) {
                let other = in_process.insert((&thread.process, &task.subtopology, task.partition), &thread.id);
                assert!(other.is_none_or(|other| *other == thread.id), "a process has a task twice: {task:?}");
            }
        }
    }

    /// Commits with a stale epoch, for a task that has moved to another member.
    pub(crate) fn commit_for_another(&mut self, which: usize) {
        let (Some(group), member_id) = (self.group(), self.threads[which].id.clone()) else { return };
        let Some(own) = group.members.get(member_id.as_str()).map(|it| &it.current).filter(|it| it.epoch > 1) else {
            return;
        };
        let is_first = |task: &Task| (task.role, &*task.subtopology, task.partition) == (Role::Active, "0", 0);
        if !own.held().any(is_first) {
            let generation_id = own.epoch - i32::from(self.bug != Some(Bug::CommitEpochUnchecked));
            let request = commit_as(&member_id, generation_id, "in", 1);
            let (written, token) = (self.f.log.len(), self.f.send(GroupRequest::OffsetCommit(version(9), request)));
            assert_eq!(self.f.log.len(), written, "a stale commit is taken");
            assert_eq!(self.f.take_commit(token), KafkaError::StaleMemberEpoch);
            self.seen.insert("a stale commit is refused");
        }
    }

    pub(crate) fn check_replay(&self) {
        assert_eq!(self.f.replayed().state().streams_group(G), self.group(), "the state is not that of the log");
    }

    pub(crate) fn check_healed(&self) {
        let processes = self.threads.iter().map(|thread| &thread.process).collect::<BTreeSet<_>>().len();
        let standbys = (self.config.streams.standbys.default as usize).min(processes - 1);
        for (id, partition) in (0..self.partitions("in")).flat_map(|at| [("0", at), ("1", at)]) {
            let count = |role| self.threads.iter().filter(|it| it.running.get(role, id, partition).is_some()).count();
            assert_eq!(count(Role::Active), 1, "a task is not run once: {id}_{partition}");
            assert_eq!(count(Role::Standby), if id == "1" { standbys } else { 0 }, "standbys of {id}_{partition}");
        }
        let group = self.group().unwrap();
        assert_eq!((group.state(), group.members.len()), (GroupState::Stable, self.threads.len()));
    }

    pub(crate) fn check_nothing_is_left(&mut self) {
        self.f.advance(SESSION_MS as u64);
        self.f.call(GroupRequest::DeleteGroups(vec![G.into()]));
        let last: BTreeMap<_, _> = self.f.log.iter().cloned().collect();
        assert_eq!(last.values().flatten().count(), 0, "records are left");
        assert_eq!((self.group(), self.config.memory.used()), (None, 0), "memory is left");
    }
}
