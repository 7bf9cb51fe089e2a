//! The voters of the quorum (`VoterSet`, KIP-853).

use crate::raft::batches::{self, BatchCodecError, Payload};
use ottla_base::ids::Uuid;
use ottla_record::batch::BatchHeader;
use ottla_record::control::ControlRecord;
use ottla_record::generated::control::{
    Endpoint, KRaftVersionFeature, KRaftVersionRecord, VotersRecord, VotersRecordVoter,
};
use serde::{Deserialize, Serialize};

/// A voter: a node id and the directory that its vote belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voter {
    pub id: i32,
    /// Id of the metadata directory; zero in a static quorum, where it is not known.
    pub directory_id: Uuid,
    /// Controller listeners: (name, host, port).
    pub endpoints: Vec<(String, String, u16)>,
    /// Levels of `kraft.version` that it supports.
    pub kraft_versions: (i16, i16),
}

/// All voters, by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterSet {
    voters: Vec<Voter>,
}

impl VoterSet {
    /// Builds a set from voters in any order. If an id is repeated, the last voter wins.
    pub fn new(voters: impl IntoIterator<Item = Voter>) -> VoterSet {
        let mut set = VoterSet::default();
        for voter in voters {
            set.put(voter);
        }
        set
    }

    /// Builds the voters of a static quorum, which have only ids.
    pub fn of_ids(ids: impl IntoIterator<Item = i32>) -> VoterSet {
        VoterSet::new(ids.into_iter().map(|id| Voter {
            id,
            directory_id: Uuid::nil(),
            endpoints: Vec::new(),
            kraft_versions: (0, 0),
        }))
    }

    fn put(&mut self, voter: Voter) {
        match self.voters.binary_search_by_key(&voter.id, |v| v.id) {
            Ok(at) => self.voters[at] = voter,
            Err(at) => self.voters.insert(at, voter),
        }
    }

    /// Returns the set with a voter added or replaced.
    #[must_use]
    pub fn with(&self, voter: Voter) -> VoterSet {
        let mut set = self.clone();
        set.put(voter);
        set
    }

    /// Returns the set without a voter.
    #[must_use]
    pub fn without(&self, id: i32) -> VoterSet {
        VoterSet { voters: self.voters.iter().filter(|voter| voter.id != id).cloned().collect() }
    }

    /// Whether a node with this directory votes. Where the voters are not in the log, any directory of the node does.
    pub(crate) fn is_voter(&self, id: i32, directory_id: Uuid) -> bool {
        self.get(id).is_some_and(|voter| voter.directory_id.is_nil() || voter.directory_id == directory_id)
    }

    pub fn get(&self, id: i32) -> Option<&Voter> {
        self.voters.binary_search_by_key(&id, |v| v.id).ok().and_then(|at| self.voters.get(at))
    }

    /// Iterates in the order of ids.
    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter()
    }

    pub fn len(&self) -> usize {
        self.voters.len()
    }

    pub fn is_empty(&self) -> bool {
        self.voters.is_empty()
    }

    /// Whether `id` is the only voter.
    pub(crate) fn is_only(&self, id: i32) -> bool {
        self.voters.len() == 1 && self.get(id).is_some()
    }

    pub(crate) fn from_record(record: &VotersRecord) -> VoterSet {
        VoterSet::new(record.voters.iter().map(|v| Voter {
            id: v.voter_id,
            directory_id: v.voter_directory_id,
            endpoints: v.endpoints.iter().map(|e| (e.name.clone(), e.host.clone(), e.port)).collect(),
            kraft_versions: (
                v.k_raft_version_feature.min_supported_version,
                v.k_raft_version_feature.max_supported_version,
            ),
        }))
    }

    pub(crate) fn to_record(&self) -> VotersRecord {
        VotersRecord {
            version: 0,
            voters: self
                .voters
                .iter()
                .map(|v| VotersRecordVoter {
                    voter_id: v.id,
                    voter_directory_id: v.directory_id,
                    endpoints: v
                        .endpoints
                        .iter()
                        .map(|(name, host, port)| Endpoint { name: name.clone(), host: host.clone(), port: *port })
                        .collect(),
                    k_raft_version_feature: KRaftVersionFeature {
                        min_supported_version: v.kraft_versions.0,
                        max_supported_version: v.kraft_versions.1,
                    },
                })
                .collect(),
        }
    }
}

/// The quorum's state according to the control records of the metadata log (`KRaftControlRecordStateMachine`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlState {
    /// `kraft.version`: from 1 on the voters are in the log.
    pub kraft_version: i16,
    /// The voters, which are empty until a record lists them.
    pub voters: VoterSet,
    /// Offset of the record with the voters; -1 when the log has none (`format` leaves them in a snapshot).
    pub voters_offset: i64,
}

impl Default for ControlState {
    fn default() -> ControlState {
        ControlState { kraft_version: 0, voters: VoterSet::default(), voters_offset: -1 }
    }
}

impl ControlState {
    /// Applies the control record at `offset`.
    pub(crate) fn replay(&mut self, offset: i64, record: &ControlRecord) {
        match record {
            ControlRecord::KRaftVersion(version) => self.kraft_version = version.k_raft_version,
            ControlRecord::KRaftVoters(voters) => {
                self.voters = VoterSet::from_record(voters);
                self.voters_offset = offset;
            }
            _ => {}
        }
    }

    /// Returns the records that describe this state.
    pub fn to_records(&self) -> [ControlRecord; 2] {
        let version = KRaftVersionRecord { version: 0, k_raft_version: self.kraft_version };
        [ControlRecord::KRaftVersion(version), ControlRecord::KRaftVoters(self.voters.to_record())]
    }

    /// Applies a batch, if it is a control batch.
    pub(crate) fn replay_batch(&mut self, bytes: &[u8]) -> Result<(), BatchCodecError> {
        if !BatchHeader::parse(bytes)?.is_control() {
            return Ok(());
        }
        let (batch, _) = batches::decode_batch(bytes)?;
        if let Payload::Control(records) = &batch.payload {
            (batch.base_offset..).zip(records).for_each(|(offset, record)| self.replay(offset, record));
        }
        Ok(())
    }
}
