//! Additional faults, in one seed of five. The other seeds are unaffected, so they still find the same bugs.

use super::TOPICS;
use super::network::Key;
use super::replicas::min_isr;
use super::world::{CLIENTS, Event, Task, World};
use crate::node::dir_of;
use ottla_controller::Request;
use ottla_disk::{SimStorage, Storage};
use ottla_metadata::MetadataVersion;
use ottla_metadata::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION};
use ottla_metadata::requests::{DeleteTopics, FeatureUpdate, UpdateFeatures, UpgradeType};
use ottla_replication::partition::FollowerFetch;
use ottla_storage::log::topic_id::parse_partition_metadata;

/// This is longer than a broker may lead during shutdown, and shorter than the maximum follower lag.
const HANDOVER_MS: u64 = 700;

impl World {
    pub(super) fn trouble(&mut self) {
        self.after(100, 600, Event::Trouble);
        let id = self.any();
        match self.rng.below(7) {
            0 => self.cut_leader_one_way(),
            4 if self.first_level.is_some() => self.raise_levels(),
            1 => {
                let ms = 300 + self.rng.below(2_000);
                self.machine(id).slow_until = self.now + ms;
                self.note(id, || format!("has a slow disk for {ms} ms"));
                self.saw("disk slow");
            }
            2 => self.back_up(id),
            3 => self.restore(id),
            5 => self.cut_awaited_follower(),
            _ => self.delete_topic(),
        }
    }

    /// A one-way network partition: a leader can send but not receive, or the reverse.
    fn cut_leader_one_way(&mut self) {
        let leaders = self.truth.partitions.values().map(|known| known.registration.leader).filter(|id| *id > 0);
        let leaders: Vec<i32> = leaders.collect();
        if leaders.is_empty() {
            return;
        }
        let leader = leaders[self.rng.below(leaders.len() as u64) as usize];
        let is_deaf = self.rng.one_in(2);
        for other in self.ids().chain([CLIENTS]).filter(|id| *id != leader) {
            self.cuts.insert(if is_deaf { (other, leader) } else { (leader, other) });
        }
        self.note(leader, || if is_deaf { "hears nobody".into() } else { "is heard by nobody".into() });
        self.saw("leader cut off one way");
    }

    /// A follower that the leader needs in order to commit may lose power, and is slow afterwards. Meanwhile the leader
    /// is stuck in a read for that follower, so the fetch has stale follower state when it completes.
    fn cut_awaited_follower(&mut self) {
        let mut awaited = Vec::new();
        for (key, known) in &self.truth.partitions {
            let state = &known.registration;
            let end = self.machines.get(state.leader as usize - 1).and_then(|leader| leader.replica(*key));
            let Some(end) = end.map(|replica| replica.partition.log().log_end_offset()) else { continue };
            if state.isr.len() > min_isr(self.truth.image(), &known.topic) {
                continue;
            }
            for id in &state.isr {
                let Some(process) = &self.machines[*id as usize - 1].process else { continue };
                let position = process.replicas.get(key).and_then(|replica| replica.partition.fetch_position());
                let position = position.filter(|position| position.leader == state.leader);
                awaited.extend(position.map(|position| {
                    let fetch = FollowerFetch {
                        broker: *id,
                        broker_epoch: process.epoch,
                        leader_epoch: position.leader_epoch,
                        log_end_offset: position.fetch_offset,
                        log_start_offset: position.log_start_offset,
                        leader_end: end,
                    };
                    (state.leader, *key, fetch)
                }));
            }
        }
        if awaited.is_empty() {
            return;
        }
        let (leader, key, fetch) = awaited[self.rng.below(awaited.len() as u64) as usize];
        self.due(leader, 100, 600, Task::Note(key, fetch));
        self.saw("leader stuck in a read");
        self.die(fetch.broker);
        self.machine(fetch.broker).is_slow = true;
    }

    /// A slow disk keeps another broker from applying leader changes, which delays a controlled shutdown.
    pub(super) fn hold_up_handover(&mut self, leaving: i32) {
        let others = self.machines.iter().filter(|machine| machine.is_broker && machine.id != leaving);
        let others: Vec<i32> = others.map(|machine| machine.id).collect();
        let id = others[self.rng.below(others.len() as u64) as usize];
        self.machine(id).busy_until = self.now + HANDOVER_MS;
        self.note(id, || format!("waits for its disk while {leaving} hands over"));
        self.saw("handover held up");
    }

    /// Raises the feature levels, as an operator does after upgrading all nodes.
    fn raise_levels(&mut self) {
        let levels = [(METADATA_VERSION, MetadataVersion::LATEST_PRODUCTION.0), (ELIGIBLE_LEADER_REPLICAS_VERSION, 1)];
        let update = |(feature, level): (&str, i16)| FeatureUpdate {
            feature: feature.into(),
            level,
            upgrade_type: Some(UpgradeType::Upgrade),
        };
        let request = UpdateFeatures { updates: levels.map(update).into(), validate_only: false };
        self.administrate("levels raised", Request::UpdateFeatures(request));
    }

    /// Backs up a broker's disk. Voters are skipped, because a restored voter would forget its votes and log entries.
    fn back_up(&mut self, id: i32) {
        if !self.machine(id).is_voter() {
            self.copy_disk(id);
        }
    }

    pub(super) fn copy_disk(&mut self, id: i32) {
        if self.machine(id).disk.is_stopped() {
            return;
        }
        let mut rng = self.rng.fork();
        let machine = self.machine(id);
        let copy = machine.disk.fork();
        copy.calm();
        if machine.process.is_some() {
            // A copy of a running machine's disk may be missing unsynced writes, as after a power failure.
            copy.crash(&mut rng);
        }
        machine.backup = Some(copy);
        self.note(id, || "is copied".into());
    }

    /// Restores a broker from the copy of its disk.
    fn restore(&mut self, id: i32) {
        let Some(copy) = self.machine(id).backup.as_ref().map(SimStorage::fork) else { return };
        let is_there =
            |key: &Key| self.truth.partitions.get(key).is_some_and(|known| has_log(&copy, &known.topic, *key));
        let (there, lost): (Vec<Key>, Vec<Key>) = self.truth.held_by(id).into_iter().partition(is_there);
        self.outlive(id);
        let machine = self.machine(id);
        let life = machine.life;
        machine.lost.retain(|key, _| !there.contains(key));
        machine.lost.extend(lost.into_iter().map(|key| (key, life)));
        machine.histories.clear();
        machine.process = None;
        machine.disk = copy;
        self.health.has_disk_fault = true;
        self.note(id, || "comes back with an older copy of its disk".into());
        self.after(5, 500, Event::Start(id));
    }

    /// Deletes a random topic. The administrator later recreates it with the same name.
    fn delete_topic(&mut self) {
        if self.truth.partitions.len() == self.topics().count() {
            let name = TOPICS[self.rng.below(TOPICS.len() as u64) as usize].name;
            let request = DeleteTopics {
                deleted_by: None,
                readable: Vec::new(),
                topics: vec![(Some(name.into()), Default::default())],
            };
            self.administrate("topic deleted", Request::DeleteTopics(request));
        }
    }
}

/// Whether a partition's log is on a disk. A log without a topic id matches any topic with the same name.
fn has_log(disk: &SimStorage, topic: &str, key: Key) -> bool {
    let dir = dir_of(&(topic.to_owned(), key.1));
    let id = disk.read(&dir.join("partition.metadata")).ok().and_then(|bytes| parse_partition_metadata(&bytes));
    disk.exists(&dir) && id.is_none_or(|id| id == key.0)
}
