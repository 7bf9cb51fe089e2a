//! Share sessions: which partitions a member reads at this broker, so that it need not list them in every request
//! (`ShareSessionCache`).
//!
//! A session ends when its connection closes, which also releases the member's locks. Sessions are never evicted.

use indexmap::IndexMap;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The epoch of a request that opens a session.
pub const OPEN_EPOCH: i32 = 0;
/// The epoch of a request that closes a session.
pub const CLOSE_EPOCH: i32 = -1;

/// The memory of one partition in a session, including spare capacity.
pub const PARTITION_BYTES: usize = 128;

/// A topic's id, and a partition's number.
pub type PartitionId = (Uuid, i32);

/// The member that owns a session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberKey {
    pub group_id: Arc<str>,
    pub member_id: Arc<str>,
}

#[derive(Debug)]
struct Session {
    /// The epoch of the next request.
    epoch: i32,
    connection: u64,
    /// The rotation of the partition order. Each fetch starts at a different partition, so that none is starved.
    turn: usize,
    /// Each partition, with whether the next response must include it even if it is unchanged.
    partitions: IndexMap<PartitionId, bool>,
}

/// The share sessions of a broker.
#[derive(Debug)]
pub struct ShareSessions {
    sessions: BTreeMap<MemberKey, Session>,
    sessions_max: usize,
    /// The total number of partitions in all sessions.
    partitions: usize,
    partitions_max: usize,
}

fn epoch_after(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

impl ShareSessions {
    pub fn new(sessions_max: usize, partitions_max: usize) -> ShareSessions {
        ShareSessions { sessions: BTreeMap::new(), sessions_max, partitions: 0, partitions_max }
    }

    /// How many sessions there are, and how many partitions they have together.
    pub fn counts(&self) -> (usize, usize) {
        (self.sessions.len(), self.partitions)
    }

    /// Returns the memory of the sessions' partitions.
    pub fn used_bytes(&self) -> usize {
        self.partitions * PARTITION_BYTES
    }

    /// Handles a ShareFetch. Returns the partitions to read, in order.
    pub fn fetch(
        &mut self,
        key: &MemberKey,
        (epoch, connection): (i32, u64),
        named: &[PartitionId],
        forgotten: &[PartitionId],
    ) -> Result<Vec<PartitionId>, KafkaError> {
        if epoch == OPEN_EPOCH {
            self.close(key);
            if self.sessions.len() >= self.sessions_max || self.partitions + named.len() > self.partitions_max {
                return Err(KafkaError::ShareSessionLimitReached);
            }
            let mut partitions: IndexMap<_, _> = named.iter().map(|id| (*id, false)).collect();
            partitions.shrink_to_fit();
            self.partitions += partitions.len();
            let all = partitions.keys().copied().collect();
            self.sessions.insert(key.clone(), Session { epoch: 1, connection, turn: 0, partitions });
            return Ok(all);
        }
        self.acknowledge(key, epoch)?;
        let Some(session) = self.sessions.get_mut(key).filter(|_| epoch != CLOSE_EPOCH) else { return Ok(Vec::new()) };
        let new = named.iter().filter(|id| !session.partitions.contains_key(*id)).count();
        let mut forgotten = forgotten.to_vec();
        forgotten.sort_unstable();
        forgotten.dedup();
        let leaving = forgotten.iter().filter(|id| session.partitions.contains_key(*id)).count();
        if self.partitions + new - leaving > self.partitions_max {
            return Err(KafkaError::ShareSessionLimitReached);
        }
        self.partitions -= session.partitions.len();
        for id in named {
            session.partitions.entry(*id).or_insert(true);
        }
        if !forgotten.is_empty() {
            session.partitions.retain(|id, _| forgotten.binary_search(id).is_err());
            session.partitions.shrink_to_fit();
        }
        self.partitions += session.partitions.len();
        let mut all: Vec<PartitionId> = session.partitions.keys().copied().collect();
        session.turn = (session.turn + 1).checked_rem(all.len()).unwrap_or(0);
        all.rotate_left(session.turn);
        Ok(all)
    }

    /// Returns the partitions of `named` that a ShareFetch with `epoch` adds to its session.
    pub fn entering(&self, key: &MemberKey, epoch: i32, named: &[PartitionId]) -> Vec<PartitionId> {
        let session = self.sessions.get(key).filter(|_| epoch != OPEN_EPOCH);
        named.iter().copied().filter(|id| session.is_none_or(|it| !it.partitions.contains_key(id))).collect()
    }

    /// Handles a ShareAcknowledge.
    pub fn acknowledge(&mut self, key: &MemberKey, epoch: i32) -> Result<(), KafkaError> {
        match self.sessions.get_mut(key) {
            _ if epoch == OPEN_EPOCH => return Err(KafkaError::InvalidShareSessionEpoch),
            None => return Err(KafkaError::ShareSessionNotFound),
            Some(_) if epoch == CLOSE_EPOCH => {}
            Some(session) if session.epoch == epoch => session.epoch = epoch_after(epoch),
            Some(_) => return Err(KafkaError::InvalidShareSessionEpoch),
        }
        Ok(())
    }

    /// Whether the request with `epoch` is still the last of its session.
    pub fn is_current(&self, key: &MemberKey, (epoch, connection): (i32, u64)) -> bool {
        let is_same = |session: &Session| epoch != OPEN_EPOCH || session.connection == connection;
        self.sessions.get(key).is_some_and(|session| session.epoch == epoch_after(epoch) && is_same(session))
    }

    /// Whether the response to an incremental ShareFetch must include a partition that was read.
    pub fn must_include(&mut self, key: &MemberKey, id: PartitionId, has_records: bool, has_error: bool) -> bool {
        let must = self.sessions.get_mut(key).and_then(|session| session.partitions.get_mut(&id));
        must.is_some_and(|must| std::mem::replace(must, has_error)) || has_records || has_error
    }

    /// Closes a session, and returns its partitions.
    pub fn close(&mut self, key: &MemberKey) -> Vec<PartitionId> {
        let partitions = self.sessions.remove(key).map(|session| session.partitions).unwrap_or_default();
        self.partitions -= partitions.len();
        partitions.into_keys().collect()
    }

    /// Returns the members whose sessions were opened on a connection.
    pub fn of_connection(&self, connection: u64) -> Vec<MemberKey> {
        self.sessions.iter().filter(|(_, it)| it.connection == connection).map(|(key, _)| key.clone()).collect()
    }

    pub fn has_group(&self, group_id: &Arc<str>) -> bool {
        let first = MemberKey { group_id: Arc::clone(group_id), member_id: Arc::default() };
        self.sessions.range(first..).next().is_some_and(|(key, _)| key.group_id == *group_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgotten_partitions_make_way_for_new_ones_and_are_freed() {
        for count in [100, 1_000] {
            let key = MemberKey { group_id: "g".into(), member_id: "m".into() };
            let old = Vec::from_iter((0..count).map(|index| (Uuid::from_u128(1), index)));
            let new = [(Uuid::from_u128(2), 0)];
            let mut sessions = ShareSessions::new(1, old.len());
            sessions.fetch(&key, (OPEN_EPOCH, 7), &old, &[]).unwrap();
            assert_eq!(sessions.fetch(&key, (1, 7), &new, &old).unwrap(), new);
            assert!(sessions.sessions[&key].partitions.capacity() < 8);
        }
    }
}
