//! Ottla's query for the age of the oldest record at or after an offset. Coordinators and `ottla doctor` send it to
//! a partition's leader.
//!
//! It is a ListOffsets request whose timestamps encode offsets, and which may name a partition several times. So it
//! needs only Describe on the topic, and other brokers respond with an error or an ordinary offset without the mark.

use crate::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use crate::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsResponse};
use kafka_protocol::protocol::StrBytes;
use std::ops::Range;

/// The version of ListOffsets to send.
pub const VERSION: i16 = 7;
/// The leader epoch of a result.
const MARK: i32 = -0x4f74;
/// The timestamp that stands for offset 0.
const FIRST_TIMESTAMP: i64 = (MARK as i64) << 48;
const OFFSETS: Range<i64> = 0..1 << 48;

/// A topic, a partition and an offset in it.
pub type Position<'a> = (&'a str, i32, i64);

/// Returns the query for `positions`, of which those of one topic must be adjacent.
pub fn request<'a>(positions: impl IntoIterator<Item = Position<'a>>) -> ListOffsetsRequest {
    let mut topics = Vec::<ListOffsetsTopic>::new();
    for (name, partition_index, offset) in positions.into_iter().filter(|it| OFFSETS.contains(&it.2)) {
        let timestamp = FIRST_TIMESTAMP + offset;
        let asked = ListOffsetsPartition::default().with_partition_index(partition_index).with_timestamp(timestamp);
        match topics.last_mut().filter(|topic| topic.name.as_str() == name) {
            Some(topic) => topic.partitions.push(asked),
            None => topics.push(
                ListOffsetsTopic::default()
                    .with_name(StrBytes::from_string(name.to_owned()).into())
                    .with_partitions(vec![asked]),
            ),
        }
    }
    ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics)
}

/// Returns the offset that a partition of a query asks about, or `None` for an ordinary timestamp.
pub fn offset_of(asked: &ListOffsetsPartition) -> Option<i64> {
    asked.timestamp.checked_sub(FIRST_TIMESTAMP).filter(|offset| OFFSETS.contains(offset))
}

/// Returns the result for one position. `age_ms` is 0 if no record follows, and `None` if it is unknown.
pub fn result(partition_index: i32, offset: i64, age_ms: Option<i64>) -> ListOffsetsPartitionResponse {
    let timestamp = age_ms.unwrap_or(-1);
    ListOffsetsPartitionResponse::default()
        .with_partition_index(partition_index)
        .with_timestamp(timestamp)
        .with_offset(offset)
        .with_leader_epoch(MARK)
}

/// Returns the positions that a broker has understood, each with its age as in [`result`].
pub fn results(response: &ListOffsetsResponse) -> impl Iterator<Item = (Position<'_>, Option<i64>)> {
    response.topics.iter().flat_map(|topic| {
        let marked = topic.partitions.iter().filter(|it| it.leader_epoch == MARK);
        marked
            .map(|it| ((topic.name.as_str(), it.partition_index, it.offset), Some(it.timestamp).filter(|ms| *ms >= 0)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::list_offsets_response::ListOffsetsTopicResponse;

    #[test]
    fn a_query_is_distinct_from_kafkas_timestamps_and_responses() {
        let asked = request([("t", 0, 0), ("t", 0, 5), ("t", 1, -1), ("t", 1, i64::MAX)]).topics.remove(0).partitions;
        assert_eq!(Vec::from_iter(asked.iter().map(offset_of)), [Some(0), Some(5)]);
        for timestamp in [i64::MIN, -7, -2, -1, 0, i64::MAX] {
            assert_eq!(offset_of(&ListOffsetsPartition::default().with_timestamp(timestamp)), None);
        }
        let of_kafka = ListOffsetsPartitionResponse::default().with_timestamp(9).with_offset(0);
        let partitions = vec![result(0, 5, Some(70)), result(1, 6, None), of_kafka];
        let topics = vec![
            ListOffsetsTopicResponse::default()
                .with_name(StrBytes::from_static_str("t").into())
                .with_partitions(partitions),
        ];
        let response = ListOffsetsResponse::default().with_topics(topics);
        assert_eq!(Vec::from_iter(results(&response)), [(("t", 0, 5), Some(70)), (("t", 1, 6), None)]);
    }
}
