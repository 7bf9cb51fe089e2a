//! Models the effect of Apache Kafka's voters on their directories, without Kafka's messages. It covers elections,
//! appends, snapshots, voter changes, and fetches that truncate a log or replace it with a snapshot. A run stops at a
//! random point, so the logs differ.

use super::*;
use crate::raft::checkpoint::{NewCheckpoint, SnapshotId, Sync};
use crate::raft::metadata_log::MetadataLog;
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::recovery::Replayed;
use crate::raft::served_log::{LastPoll, ObserverFetch, ObserverFetchResult, ServedLog};
use ottla_metadata::VersionedRecord;
use ottla_record::generated::control::LeaderChangeMessage;
use ottla_record::generated::metadata::{MetadataRecord, RegisterControllerRecord};
use std::collections::BTreeMap;

/// Every change registers a controller with a new id. So the ids show which changes a state has.
pub(super) type Ids = BTreeSet<i32>;

pub(super) fn ids_of(image: &MetadataImage) -> Ids {
    image.controllers().map(|controller| controller.id).collect()
}

/// All states that were ever reported as committed, by their last offsets.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    states: BTreeMap<i64, Ids>,
    next_id: i32,
}

impl History {
    pub(super) fn new_id(&mut self) -> i32 {
        self.next_id += 1;
        100 + self.next_id
    }

    pub(super) fn show(&mut self, image: &MetadataImage) {
        let (offset, ids) = (image.last_offset(), ids_of(image));
        let before = self.states.range(..=offset).next_back();
        assert!(
            before.is_none_or(|(_, before)| before.is_subset(&ids)),
            "lost: {before:?} is not in {ids:?} at {offset}"
        );
        let after = self.states.range(offset..).next();
        assert!(after.is_none_or(|(_, after)| ids.is_subset(after)), "lost: {ids:?} at {offset} is not in {after:?}");
        self.states.insert(offset, ids);
    }

    pub(crate) fn assert_is_in(&self, image: &MetadataImage) {
        let Some((offset, ids)) = self.states.last_key_value() else { return };
        let has_all = image.last_offset() >= *offset && ids.is_subset(&ids_of(image));
        assert!(has_all, "lost: {ids:?} at {offset} is not in {:?} at {}", ids_of(image), image.last_offset());
    }
}

/// A node of Kafka's with a metadata log: a voter, or a broker.
pub(super) struct KafkaNode {
    disk: SimStorage,
    log: KafkaMetadataLog,
    epoch: i32,
}

fn dir() -> PathBuf {
    metadata_partition_dir(&log_dir())
}

impl KafkaNode {
    pub(super) fn open(disk: &SimStorage) -> KafkaNode {
        let log =
            KafkaMetadataLog::open(Arc::new(disk.clone()), &dir(), MetadataLogConfig::default(), 0, now(0)).unwrap();
        let text = disk.read(&dir().join(quorum_state::FILE_NAME)).unwrap_or_default();
        let recorded_epoch = QuorumState::parse(&String::from_utf8_lossy(&text)).map_or(0, |state| state.leader_epoch);
        let mut node = KafkaNode { disk: disk.clone(), log, epoch: recorded_epoch };
        node.epoch = recorded_epoch.max(node.end().0);
        node
    }

    fn snapshot(&self) -> Option<SnapshotId> {
        checkpoint::list(&self.disk, &dir()).unwrap().pop()
    }

    /// The last epoch and the end offset.
    pub(super) fn end(&self) -> (i32, i64) {
        (self.log.last_epoch().max(self.snapshot().map_or(0, |id| id.epoch)), self.log.end_offset())
    }

    pub(super) fn state(&mut self) -> Replayed {
        recovery::replay(&self.disk, &dir(), &mut self.log).unwrap().0
    }

    fn enter(&mut self, epoch: i32) {
        self.epoch = epoch;
        let (voted_directory_id, current_voters) = (Uuid::nil(), Vec::new());
        let state =
            QuorumState { leader_id: -1, leader_epoch: epoch, voted_id: -1, voted_directory_id, current_voters };
        self.disk.write_atomically(&dir().join(quorum_state::FILE_NAME), state.to_json(1).as_bytes()).unwrap();
    }

    fn append_control(&mut self, records: &[ControlRecord]) {
        let batch = batches::control_batch(self.log.end_offset(), self.epoch, 0, records).unwrap();
        self.log.append(&batch, now(0)).unwrap();
    }

    fn append(&mut self, records: &[VersionedRecord]) {
        let batch = batches::data_batch(self.log.end_offset(), self.epoch, 0, records).unwrap();
        self.log.append(&batch, now(0)).unwrap();
    }

    /// One fetch of about `bytes_max` from a leader on `disk`. Returns whether this log was a prefix of the leader's.
    pub(super) fn fetch(&mut self, leader: &ServedLog, disk: &SimStorage, bytes_max: u32) -> bool {
        let (last_epoch, offset) = self.end();
        let asked = ObserverFetch { leader_epoch: leader.epoch, offset, last_epoch, high_watermark: -1 };
        match leader.read(&asked, bytes_max, 0).unwrap() {
            ObserverFetchResult::Records { mut records, .. } => {
                while let Ok(header) = BatchHeader::parse(&records)
                    && header.size_in_bytes() <= records.len()
                {
                    self.log.append(&records.split_to(header.size_in_bytes()), now(0)).unwrap();
                }
                self.log.flush(now(0)).unwrap();
                return true;
            }
            ObserverFetchResult::Diverging(theirs) => {
                let own = self.log.log().end_offset_for_epoch(theirs.epoch).map_or(i64::MAX, |own| own.offset);
                let end = own.min(theirs.offset);
                assert!(self.snapshot().is_none_or(|id| id.end_offset <= end), "lost: truncation below a snapshot");
                self.log.log().truncate_to(end, now(0)).unwrap();
                self.log.log().sync_truncation().unwrap();
            }
            ObserverFetchResult::Snapshot(id) => {
                assert!(
                    (id.epoch, id.end_offset) > (last_epoch, offset),
                    "Kafka takes no {id:?} at {offset} in {last_epoch}"
                );
                let bytes = disk.read(&dir().join(id.file_name())).unwrap();
                checkpoint::write(&self.disk, &dir(), &id.file_name(), &bytes, Sync::FileAndName).unwrap();
                self.log.start_at(id.end_offset, now(0)).unwrap();
            }
        }
        false
    }

    /// Writes a snapshot of the whole log, which is committed.
    fn write_snapshot(&mut self) {
        self.log.flush(now(0)).unwrap();
        let (state, (epoch, end_offset)) = (self.state(), self.end());
        let voters = (state.control.kraft_version >= 1).then_some(&state.control.voters);
        let records = &state.loader.image().to_records();
        let new = NewCheckpoint { epoch, last_contained_log_timestamp: 0, voters, records, wall_ms: 0 };
        let name = SnapshotId { end_offset, epoch }.file_name();
        checkpoint::write(&self.disk, &dir(), &name, &checkpoint::encode(&new).unwrap(), Sync::FileAndName).unwrap();
    }
}

/// A log as its leader serves it.
pub(super) fn served(log: &mut dyn MetadataLog, snapshot: Option<SnapshotId>, epoch: i32) -> ServedLog {
    let (log, last_poll) = (log.snapshot(), LastPoll::default());
    ServedLog { log, snapshot, leader_id: 0, epoch, is_served: true, last_poll, silence_ms_max: None }
}

/// Kafka's controllers, with the ids 1 and up.
pub(super) struct KafkaQuorum<'a> {
    pub nodes: Vec<KafkaNode>,
    /// The voter set of all nodes.
    pub all: &'a VoterSet,
    pub history: &'a mut History,
    pub rng: &'a mut Rng,
}

impl KafkaQuorum<'_> {
    fn voters_of(&mut self, node: usize) -> VoterSet {
        recovery::quorum_of(&self.nodes[node].state().control, self.all).voters
    }

    /// Holds an election among some of the nodes, and runs the winner for `steps` steps. Returns whether it committed
    /// anything.
    pub(super) fn epoch(&mut self, steps: u64) -> bool {
        let count = self.nodes.len();
        let leader = self.rng.below(count as u64) as usize;
        let present: Vec<usize> = (0..count).filter(|node| *node == leader || !self.rng.one_in(4)).collect();
        let voters = self.voters_of(leader);
        let end = self.nodes[leader].end();
        let granted = present.iter().filter(|node| self.nodes[**node].end() <= end);
        let is_elected = 2 * granted.filter(|node| voters.get(**node as i32 + 1).is_some()).count() > voters.len();
        if voters.get(leader as i32 + 1).is_none() || !(is_elected || self.rng.one_in(4)) {
            return false;
        }
        let epoch = present.iter().map(|node| self.nodes[*node].epoch).max().unwrap() + 1;
        present.iter().for_each(|node| self.nodes[*node].enter(epoch));
        is_elected && self.lead(leader, &present, voters, steps)
    }

    fn lead(&mut self, leader: usize, present: &[usize], mut voters: VoterSet, steps: u64) -> bool {
        let own = &mut self.nodes[leader];
        let found = own.state();
        self.history.assert_is_in(found.loader.image());
        let start = own.log.end_offset();
        own.append_control(&[ControlRecord::LeaderChange(LeaderChangeMessage::default())]);
        if found.loader.image().metadata_version().is_none() {
            own.append(&bootstrap_records());
        }
        let (mut ends, mut committed, mut changed) = (vec![0; self.nodes.len()], 0, start);
        let mut states = BTreeMap::new();
        for _ in 0..steps {
            let node = present[self.rng.below(present.len() as u64) as usize];
            let (node_end, own) = (self.nodes[node].log.end_offset(), &mut self.nodes[leader]);
            let end = own.log.end_offset();
            states.entry(end).or_insert_with(|| own.state().loader.image().clone());
            match self.rng.below(10) {
                0..=2 => own.append(&changes(self.history, self.rng)),
                3 if found.control.kraft_version >= 1 && committed > changed && node != leader => {
                    let voter = self.all.get(node as i32 + 1).unwrap();
                    let is_removed = voters.get(voter.id).is_some() && voters.len() > 2;
                    voters = if is_removed { voters.without(voter.id) } else { voters.with(voter.clone()) };
                    own.append_control(&[ControlRecord::KRaftVoters(voters.to_record())]);
                    changed = end;
                }
                4 if ends[node] == committed && node_end == committed && committed > start + 1 => {
                    self.nodes[node].write_snapshot();
                    if node != leader && self.rng.one_in(2) {
                        self.nodes[node].log.start_at(committed, now(0)).unwrap();
                    }
                }
                _ if node == leader => {
                    own.log.flush(now(0)).unwrap();
                    ends[leader] = end;
                }
                _ => {
                    let (snapshot, disk) = (own.snapshot(), own.disk.clone());
                    let served = served(&mut own.log, snapshot, own.epoch);
                    if self.nodes[node].fetch(&served, &disk, if self.rng.one_in(3) { 1 } else { 1 << 20 }) {
                        ends[node] = self.nodes[node].log.end_offset();
                    }
                }
            }
            let mut of_voters: Vec<i64> = voters.iter().map(|voter| ends[voter.id as usize - 1]).collect();
            of_voters.sort_unstable();
            let of_majority = of_voters[(of_voters.len() - 1) / 2];
            if let Some(state) = states.get(&of_majority).filter(|_| of_majority > committed) {
                committed = of_majority;
                self.history.show(state);
            }
        }
        // The leader appends more records while it is isolated.
        for _ in 0..self.rng.below(8).saturating_sub(4) {
            self.nodes[leader].append(&changes(self.history, self.rng));
        }
        committed > 0
    }
}

fn changes(history: &mut History, rng: &mut Rng) -> Vec<VersionedRecord> {
    let change = |_| {
        let record = RegisterControllerRecord { controller_id: history.new_id(), ..Default::default() };
        VersionedRecord::new(MetadataRecord::RegisterController(record), 0)
    };
    (0..=rng.below(2)).map(change).collect()
}
