//! A follower's requests to its leader: Fetch in version 17, in an incremental session (KIP-227;
//! `FetchSessionHandler`), and ListOffsets where the leader has nothing at its offset.
//!
//! Only the ListOffsets functions at the end of the file perform I/O.
//!
//! Invariant: a request lists only the partitions that have changed since the previous one. If the leader has evicted
//! the session, a full fetch creates a new one.

use super::fetched::{Key, Response};
use crate::errors::error_of;
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Encodable, StrBytes};
use ottla_base::errors::KafkaError;
use ottla_base::wire::{FLEXIBLE, Reader, Source, WireError};
use ottla_client::connection::Connection;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::{ApiKey, BrokerId, FetchRequest, ListOffsetsRequest};
use ottla_replication::fetch_session::next_epoch;
use ottla_replication::partition::FetchPosition;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

const LIST_OFFSETS_VERSION: i16 = 7;
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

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

impl Limits {
    /// Lowers the size of a response to at most `bytes`, in whole multiples of a partition's limit. Otherwise a lagging
    /// partition would leave the next one a small remainder in every response. The leader counts that as its turn, so it
    /// would stay behind the lagging partition, and could fall out of the ISR.
    pub(crate) fn lowered_to(self, bytes: usize) -> Limits {
        let Some(bytes) = i32::try_from(bytes).ok().filter(|bytes| *bytes < self.bytes_max) else { return self };
        let remainder = bytes.checked_rem(self.partition_bytes_max.min(bytes)).unwrap_or(0);
        Limits { bytes_max: bytes - remainder, ..self }
    }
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
    /// Without a session: the first partition that had records in the last response. The next request begins after it,
    /// so that each partition in turn may exceed the size limits. In a session, the leader rotates the partitions.
    served_first: Option<Key>,
}

impl Session {
    /// Makes the next request begin a new session.
    pub(crate) fn restart(&mut self) {
        self.epoch = 0;
        self.sent.clear();
        self.touch_all();
    }

    /// Marks a partition that may have been added or removed, or whose fetch position may have changed.
    pub(crate) fn touch(&mut self, key: Key) {
        if let Some(touched) = &mut self.touched {
            touched.insert(key);
        }
    }

    /// Makes the next request list a partition, even if its position is unchanged.
    pub(crate) fn resend(&mut self, key: Key) {
        self.sent.entry(key).and_modify(|sent| sent.fetch_offset = -1);
        self.touch(key);
    }

    /// Calls [`Session::touch`] for all partitions.
    pub(crate) fn touch_all(&mut self) {
        self.touched = None;
    }

    /// Builds the next request, which lists the changes to `partitions` since the previous request.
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
        let served = self.served_first.map_or(0, |key| touched.range(..=key).count());
        for key @ (topic, index) in touched.iter().skip(served).chain(touched.iter().take(served)) {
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

    /// Lets the next request follow one whose response has not come. Returns false if there is no session to continue.
    pub(crate) fn skip_response(&mut self) -> bool {
        let is_incremental = self.epoch > 0;
        if is_incremental {
            self.epoch = next_epoch(self.epoch);
        }
        is_incremental
    }

    /// Updates the session from a response. Returns false if the session must be recreated.
    pub(crate) fn on_response(&mut self, response: &Response) -> bool {
        if response.error != 0 {
            if response.error == KafkaError::FetchSessionIdNotFound.code() {
                self.id = 0;
            }
            self.restart();
            return false;
        }
        self.id = response.session_id;
        if response.session_id == 0 {
            // The leader's session cache is full, so every request is a full fetch.
            self.restart();
            self.served_first = response.partitions.iter().find(|it| !it.records.is_empty()).map(|it| it.key);
        } else {
            self.served_first = None;
            self.epoch = next_epoch(self.epoch);
        }
        true
    }
}

/// A partition whose log range a follower asks for.
#[derive(Clone, Copy, Debug)]
pub struct RangeOf<'a> {
    pub topic: &'a str,
    pub index: i32,
    pub leader_epoch: i32,
}

/// Returns where the leader's logs begin and end, in the order of `partitions`. It takes two requests for any number of
/// partitions, each within `limit`.
pub async fn log_ranges(
    connection: &mut Connection,
    node_id: i32,
    partitions: &[RangeOf<'_>],
    limit: Duration,
) -> io::Result<Vec<Result<(i64, i64), KafkaError>>> {
    let starts = list_offsets(connection, node_id, partitions, EARLIEST, limit).await?;
    let ends = list_offsets(connection, node_id, partitions, LATEST, limit).await?;
    Ok(starts.into_iter().zip(ends).map(|(start, end)| Ok((start?, end?))).collect())
}

async fn list_offsets(
    connection: &mut Connection,
    node_id: i32,
    partitions: &[RangeOf<'_>],
    timestamp: i64,
    limit: Duration,
) -> io::Result<Vec<Result<i64, KafkaError>>> {
    let mut by_topic: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for it in partitions {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(it.index)
            .with_current_leader_epoch(it.leader_epoch)
            .with_timestamp(timestamp);
        by_topic.entry(it.topic).or_default().push(partition);
    }
    let topics = by_topic
        .into_iter()
        .map(|(name, partitions)| {
            ListOffsetsTopic::default()
                .with_name(StrBytes::from_string(name.to_owned()).into())
                .with_partitions(partitions)
        })
        .collect();
    let request = ListOffsetsRequest::default().with_replica_id(node_id.into()).with_topics(topics);
    let mut body = BytesMut::new();
    request.encode(&mut body, LIST_OFFSETS_VERSION).map_err(io::Error::other)?;
    // A partition takes 17 bytes in the request, and 27 in the response.
    let bytes_max = (1 << 16) + 2 * body.len();
    let response = connection.call(ApiKey::ListOffsets as i16, LIST_OFFSETS_VERSION, &body, bytes_max, limit).await?;
    listed_offsets(&response, partitions).map_err(io::Error::other)
}

/// Reads a response of version 7. A partition that is missing in it gets an error.
fn listed_offsets(body: &Bytes, partitions: &[RangeOf<'_>]) -> Result<Vec<Result<i64, KafkaError>>, WireError> {
    let positions: BTreeMap<_, _> = partitions.iter().enumerate().map(|(at, it)| ((it.topic, it.index), at)).collect();
    let mut offsets = vec![Err(KafkaError::UnknownServerError); partitions.len()];
    let r = &mut Reader::new(body);
    let _throttle_ms = r.get_i32()?;
    for _ in 0..r.get_len(FLEXIBLE)?.unwrap_or(0) {
        let topic = r.get_text(FLEXIBLE)?;
        for _ in 0..r.get_len(FLEXIBLE)?.unwrap_or(0) {
            let index = r.get_i32()?;
            let error = error_of(r.get_i16()?);
            let _timestamp = r.get_i64()?;
            let offset = r.get_i64()?;
            let _leader_epoch = r.get_i32()?;
            r.skip_tags()?;
            if let Some(at) = positions.get(&(&*topic, index)) {
                offsets[*at] = if error == KafkaError::None { Ok(offset) } else { Err(error) };
            }
        }
        r.skip_tags()?;
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::fetched::FetchedPartition;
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
    fn a_lowered_response_leaves_no_partition_a_remainder() {
        let limits = Limits { bytes_max: 12, ..LIMITS };
        assert_eq!([3, 6, 11, 12, usize::MAX].map(|bytes| limits.lowered_to(bytes).bytes_max), [3, 5, 10, 12, 12]);
        assert_eq!(Limits { partition_bytes_max: 0, ..limits }.lowered_to(6).bytes_max, 6);
    }

    #[test]
    fn without_a_session_each_busy_partition_comes_first_in_turn() {
        let mut session = Session::default();
        let partitions = BTreeMap::from([0, 1, 2].map(|index| ((Uuid::nil(), index), at(0))));
        for order in [[0, 1, 2], [1, 2, 0], [2, 0, 1], [0, 1, 2]] {
            assert_eq!(named(&session.request(&partitions, (9, 77), LIMITS)), order.map(|index| (0, index, 0)));
            let served = FetchedPartition {
                key: (Uuid::nil(), order[0]),
                error: 0,
                high_watermark: 0,
                log_start_offset: 0,
                diverging: None,
                leader: None,
                snapshot: None,
                compaction: None,
                records: Bytes::from_static(b"a batch"),
            };
            assert!(session.on_response(&Response { partitions: vec![served], ..Response::default() }));
        }
    }

    #[test]
    fn a_session_sends_only_changes_and_is_recreated_after_an_eviction() {
        let mut session = Session::default();
        let key = |topic: u128, index| (Uuid::from_u128(topic), index);
        let mut partitions = BTreeMap::from([(key(1, 0), at(5)), (key(1, 1), at(6)), (key(2, 0), at(7))]);
        let first = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((first.session_id, first.session_epoch), (0, 0));
        assert_eq!((first.replica_state.replica_id.0, first.replica_state.replica_epoch), (9, 77));
        assert_eq!(named(&first), [(1, 0, 5), (1, 1, 6), (2, 0, 7)]);
        assert!(session.on_response(&Response { session_id: 44, ..Response::default() }));
        partitions.insert(key(1, 1), at(8));
        partitions.remove(&key(2, 0));
        [key(1, 0), key(1, 1), key(2, 0)].into_iter().for_each(|key| session.touch(key));
        let second = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((second.session_id, second.session_epoch), (44, 1));
        assert_eq!(named(&second), [(1, 1, 8)]);
        assert_eq!(second.forgotten_topics_data[0].partitions, [0]);
        let lost = Response { error: KafkaError::FetchSessionIdNotFound.code(), ..Response::default() };
        assert!(!session.on_response(&lost));
        let third = session.request(&partitions, (9, 77), LIMITS);
        assert_eq!((third.session_id, third.session_epoch, third.topics[0].partitions.len()), (0, 0, 2));
    }
}
