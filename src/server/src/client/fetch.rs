//! A follower's requests to its leader: Fetch in version 17, in an incremental session (KIP-227;
//! `FetchSessionHandler`), and ListOffsets where the leader has nothing at its offset.
//!
//! Pure but for the call at the end.
//!
//! Invariant: what a request says of a partition is what changed since the request before. A session that the leader has
//! forgotten begins anew with everything.

use super::Connection;
use super::fetched::{Key, Response};
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::KafkaError;
use ottla_base::wire::{FLEXIBLE, Reader, Source, WireError};
use ottla_protocol::messages::ApiKey;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};
use ottla_replication::partition::FetchPosition;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

const LIST_OFFSETS_VERSION: i16 = 7;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `replica.fetch.wait.max.ms`.
    pub wait_ms_max: i32,
    /// `replica.fetch.min.bytes`.
    pub bytes_min: i32,
    /// `replica.fetch.response.max.bytes`.
    pub bytes_max: i32,
    /// `replica.fetch.max.bytes`, for each partition.
    pub partition_bytes_max: i32,
}

/// One follower's session with one leader.
#[derive(Debug, Default)]
pub struct Session {
    id: i32,
    /// The epoch of the next request; 0 asks for a new session.
    epoch: i32,
    /// The positions that the leader knows.
    sent: BTreeMap<Key, FetchPosition>,
    /// The partitions that may differ from `sent`; `None` if any may. A request compares only these.
    touched: Option<BTreeSet<Key>>,
}

impl Session {
    /// The next request begins a new session.
    pub fn restart(&mut self) {
        self.epoch = 0;
        self.sent.clear();
        self.touch_all();
    }

    /// The position of this partition may have changed, or it may have come or gone.
    pub fn touch(&mut self, key: Key) {
        if let Some(touched) = &mut self.touched {
            touched.insert(key);
        }
    }

    /// Calls [`Session::touch`] for all partitions.
    pub fn touch_all(&mut self) {
        self.touched = None;
    }

    /// The request that fetches `partitions` as they stand.
    pub fn request(
        &mut self,
        partitions: &BTreeMap<Key, FetchPosition>,
        (node_id, broker_epoch): (i32, i64),
        limits: Limits,
    ) -> FetchRequest {
        let mut request = FetchRequest::default();
        request.replica_state = ReplicaState::default();
        request.replica_state.replica_id = BrokerId(node_id);
        request.replica_state.replica_epoch = broker_epoch;
        request.max_wait_ms = limits.wait_ms_max;
        request.min_bytes = limits.bytes_min;
        request.max_bytes = limits.bytes_max;
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        let touched = self.touched.replace(BTreeSet::new());
        let touched = touched.unwrap_or_else(|| partitions.keys().chain(self.sent.keys()).copied().collect());
        let mut gone = Vec::new();
        for key @ (topic, index) in &touched {
            let Some(position) = partitions.get(key) else {
                gone.extend(self.sent.remove(key).map(|_| *key));
                continue;
            };
            if self.sent.insert(*key, *position) == Some(*position) {
                continue;
            }
            let mut partition = FetchPartition::default();
            partition.partition = *index;
            partition.current_leader_epoch = position.leader_epoch;
            partition.fetch_offset = position.fetch_offset;
            partition.last_fetched_epoch = position.last_fetched_epoch.unwrap_or(-1);
            partition.log_start_offset = position.log_start_offset;
            partition.partition_max_bytes = limits.partition_bytes_max;
            match request.topics.last_mut() {
                Some(last) if last.topic_id == *topic => last.partitions.push(partition),
                _ => {
                    let mut named = FetchTopic::default();
                    named.topic_id = *topic;
                    named.partitions = vec![partition];
                    request.topics.push(named);
                }
            }
        }
        for (topic, index) in gone {
            match request.forgotten_topics_data.last_mut() {
                Some(last) if last.topic_id == topic => last.partitions.push(index),
                _ => {
                    let mut named = ForgottenTopic::default();
                    named.topic_id = topic;
                    named.partitions = vec![index];
                    request.forgotten_topics_data.push(named);
                }
            }
        }
        request
    }

    /// Takes note of the answer; false when the session is to begin anew.
    pub fn answered(&mut self, response: &Response) -> bool {
        if response.error != 0 {
            if response.error == KafkaError::FetchSessionIdNotFound.code() {
                self.id = 0;
            }
            self.restart();
            return false;
        }
        self.id = response.session_id;
        if response.session_id == 0 {
            // The leader had no room for one: each request says everything.
            self.restart();
        } else {
            self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
        }
        true
    }
}

/// Where the leader's log of a partition begins and ends, each of the two within `limit`.
pub async fn log_range(
    connection: &mut Connection,
    node_id: i32,
    topic: &str,
    index: i32,
    leader_epoch: i32,
    limit: Duration,
) -> io::Result<Result<(i64, i64), KafkaError>> {
    let mut ends = [0; 2];
    for (end, timestamp) in ends.iter_mut().zip([-2, -1]) {
        let partition = ListOffsetsPartition { partition_index: index, current_leader_epoch: leader_epoch, timestamp };
        let named = ListOffsetsTopic { name: StrBytes::from_string(topic.to_owned()), partitions: vec![partition] };
        let request = ListOffsetsRequest { replica_id: node_id, topics: vec![named], ..ListOffsetsRequest::default() };
        let mut body = BytesMut::new();
        request.encode(&mut body, LIST_OFFSETS_VERSION).map_err(io::Error::other)?;
        let answer = connection.call(ApiKey::ListOffsets as i16, LIST_OFFSETS_VERSION, &body, 1 << 16, limit).await?;
        match listed_offset(&answer).map_err(io::Error::other)? {
            (KafkaError::None, offset) => *end = offset,
            (error, _) => return Ok(Err(error)),
        }
    }
    Ok(Ok((ends[0], ends[1])))
}

/// Error and offset of the one partition that was asked for, in version 7.
fn listed_offset(body: &Bytes) -> Result<(KafkaError, i64), WireError> {
    let r = &mut Reader::new(body);
    let _throttle_ms = r.get_i32()?;
    if r.get_len(FLEXIBLE)?.unwrap_or(0) == 0 {
        return Err(WireError::Invalid("no topic is answered".to_owned()));
    }
    r.get_text(FLEXIBLE)?;
    if r.get_len(FLEXIBLE)?.unwrap_or(0) == 0 {
        return Err(WireError::Invalid("no partition is answered".to_owned()));
    }
    let _index = r.get_i32()?;
    let error = r.get_i16()?;
    let _timestamp = r.get_i64()?;
    let offset = r.get_i64()?;
    Ok((KafkaError::from_code(error).unwrap_or(KafkaError::UnknownServerError), offset))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;

    const LIMITS: Limits = Limits { wait_ms_max: 500, bytes_min: 1, bytes_max: 10, partition_bytes_max: 5 };

    fn at(fetch_offset: i64) -> FetchPosition {
        FetchPosition {
            leader: 1,
            leader_epoch: 3,
            fetch_offset,
            last_fetched_epoch: Some(2),
            log_start_offset: 0,
            is_confirming: false,
        }
    }

    fn named(request: &FetchRequest) -> Vec<(u128, i32, i64)> {
        let of = |t: &FetchTopic| -> Vec<_> {
            t.partitions.iter().map(|p| (t.topic_id.as_u128(), p.partition, p.fetch_offset)).collect()
        };
        request.topics.iter().flat_map(of).collect()
    }

    #[test]
    fn a_session_says_what_changed_and_begins_anew_when_it_is_forgotten() {
        let mut session = Session::default();
        let key = |topic: u128, index| (Uuid::from_u128(topic), index);
        let mut partitions = BTreeMap::from([(key(1, 0), at(5)), (key(1, 1), at(6)), (key(2, 0), at(7))]);
        let first = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((first.session_id, first.session_epoch), (0, 0));
        assert_eq!((first.replica_state.replica_id.0, first.replica_state.replica_epoch), (9, 77));
        assert_eq!(named(&first), [(1, 0, 5), (1, 1, 6), (2, 0, 7)]);
        assert!(session.answered(&Response { session_id: 44, ..Response::default() }));
        partitions.insert(key(1, 1), at(8));
        partitions.remove(&key(2, 0));
        [key(1, 0), key(1, 1), key(2, 0)].into_iter().for_each(|key| session.touch(key));
        let second = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((second.session_id, second.session_epoch), (44, 1));
        assert_eq!(named(&second), [(1, 1, 8)]);
        assert_eq!(second.forgotten_topics_data[0].partitions, [0]);
        let lost = Response { error: KafkaError::FetchSessionIdNotFound.code(), ..Response::default() };
        assert!(!session.answered(&lost));
        let third = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((third.session_id, third.session_epoch, third.topics[0].partitions.len()), (0, 0, 2));
    }
}
