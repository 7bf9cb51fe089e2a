//! Finds the acknowledged records that an open transaction hides: those after the last stable offset that belong to no
//! transaction, or to a committed one. The records of an open or aborted transaction do not count, so a test can check
//! that they are invisible.

use crate::admin_client::ask_within;
use bytes::Bytes;
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_record::batch::{RECORDS_OFFSET, records, stored_batches};
use ottla_record::control::ControlRecordType;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

const FETCH_BYTES: i32 = 1 << 20;
/// A response has its first batch, whatever its size. This limit fits into the smallest allowance.
const FETCHED_BYTES_MAX: usize = 8 << 20;

/// Returns the offset of the last hidden record of each partition that has one within `unstable`. Precondition: the
/// caller holds an allowance.
pub(super) async fn last_offsets(
    node: &Arc<Node>,
    topic: &TopicImage,
    unstable: &BTreeMap<i32, Range<i64>>,
) -> BTreeMap<i32, i64> {
    let mut found = BTreeMap::new();
    for (&index, offsets) in unstable {
        let mut search = Search { rest: offsets.clone(), ..Search::default() };
        while !search.rest.is_empty() {
            let from = search.rest.start;
            let Some(batches) = fetch(node, topic, index, from).await else {
                // What could not be examined must not pass for an open transaction's own records.
                search.last_hidden = Some(offsets.end - 1);
                break;
            };
            search.examine(&batches);
            if search.rest.start == from {
                // The rest is above the high watermark.
                break;
            }
        }
        found.extend(search.last_hidden.map(|offset| (index, offset)));
    }
    found
}

/// Fetches with `read_uncommitted`. Returns `None` after an error.
async fn fetch(node: &Arc<Node>, topic: &TopicImage, index: i32, offset: i64) -> Option<Bytes> {
    let partition = FetchPartition::default().with_partition(index).with_fetch_offset(offset);
    let partitions = vec![partition.with_partition_max_bytes(FETCH_BYTES)];
    let topics = vec![FetchTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions)];
    let request = FetchRequest::default().with_max_bytes(FETCH_BYTES).with_topics(topics);
    let leader = topic.partition(index)?.leader;
    let mut response = ask_within(node, leader, &request, 12, FETCHED_BYTES_MAX).await.ok()?;
    let data = response.responses.pop()?.partitions.pop().filter(|data| data.error_code == 0)?;
    Some(data.records.unwrap_or_default())
}

#[derive(Debug, Default)]
struct Search {
    /// The offsets that have not been examined yet.
    rest: Range<i64>,
    /// The last offset of each transaction whose marker has not been seen, by producer id.
    undecided: BTreeMap<i64, i64>,
    last_hidden: Option<i64>,
}

impl Search {
    fn examine(&mut self, batches: &[u8]) {
        // The last batch of a response can be incomplete.
        for (header, bytes) in stored_batches(batches).map_while(Result::ok) {
            self.rest.start = self.rest.start.max(header.next_offset());
            if header.last_offset() >= self.rest.end {
                return;
            }
            let hidden = if header.is_control() {
                let payload = batches[bytes].get(RECORDS_OFFSET..).unwrap_or_default();
                let key = records(&header, payload).flatten().next().and_then(|record| record.key);
                let is_commit =
                    key.is_some_and(|key| ControlRecordType::parse_key(key) == Ok(ControlRecordType::Commit));
                self.undecided.remove(&header.producer_id).filter(|_| is_commit)
            } else if header.is_transactional() {
                self.undecided.insert(header.producer_id, header.last_offset());
                None
            } else {
                Some(header.last_offset())
            };
            self.last_hidden = self.last_hidden.max(hidden);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_record::batch::BatchBuilder;

    enum Entry {
        Plain,
        Transactional(i64),
        Marker(i64, ControlRecordType),
    }

    /// Examines the first `end` entries, of which each is a batch with one offset.
    fn last_hidden(entries: &[Entry], end: i64) -> Option<i64> {
        let mut search = Search { rest: 0..end, ..Search::default() };
        for (offset, entry) in (0..).zip(entries) {
            let mut batch = BatchBuilder::new(offset);
            match *entry {
                Entry::Plain => batch.append_kv(1, None, None),
                Entry::Transactional(id) => batch.producer(id, 0, 0).transactional(true).append_kv(1, None, None),
                Entry::Marker(id, kind) => {
                    batch.producer(id, 0, -1).transactional(true).control(true).append_kv(1, Some(&kind.key()), None)
                }
            };
            search.examine(&batch.build().unwrap());
        }
        search.last_hidden
    }

    #[test]
    fn only_plain_records_and_those_of_committed_transactions_are_hidden() {
        use ControlRecordType::{Abort, Commit};
        use Entry::*;
        assert_eq!(last_hidden(&[Transactional(1), Plain, Transactional(1), Plain], 3), Some(1));
        assert_eq!(last_hidden(&[Transactional(1), Transactional(2), Marker(2, Commit)], 3), Some(1));
        assert_eq!(last_hidden(&[Transactional(1), Transactional(2), Marker(2, Abort), Marker(2, Commit)], 4), None);
        // The records of this commit precede the open transaction.
        assert_eq!(last_hidden(&[Transactional(1), Marker(2, Commit)], 2), None);
    }
}
