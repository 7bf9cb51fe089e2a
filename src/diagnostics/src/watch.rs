//! Turns the fetches and produces of one connection into events. Steady traffic gives none.

use crate::activity::Tracker;
use crate::event::{Event, TopicPartition};
use std::collections::BTreeMap;

/// The maximum number of consumed partitions, and separately of produced topics, tracked per connection.
const TRACKED_MAX: usize = 1_000;
/// A consumer that waits for a transaction for less than this is not reported.
const BLOCKED_MS_MIN: i64 = 3_000;
const BLOCKED_REPORT_INTERVAL_MS: i64 = 1_000;
/// Keys are sampled only from a connection's first batches for a topic.
const SAMPLED_BATCHES_MAX: u32 = 64;

#[derive(Debug, Default)]
pub struct Watch {
    readers: BTreeMap<(u128, i32), Reader>,
    writers: BTreeMap<u128, Writer>,
    is_full: bool,
    transactional_producer_id: Option<i64>,
    tracker: Option<Tracker>,
}

#[derive(Debug, Default)]
struct Reader {
    /// The fetch offset of the last response with records.
    delivered: Option<i64>,
    blocked: Option<Blocked>,
}

#[derive(Debug)]
struct Blocked {
    offset: i64,
    since_ms: i64,
    reported_ms: Option<i64>,
}

#[derive(Debug)]
struct Writer {
    topic: String,
    batches: u32,
    records: u64,
}

/// One partition of a response to a consumer, without an error.
#[derive(Clone, Copy, Debug)]
pub struct Fetched<'a> {
    pub topic: &'a str,
    pub topic_id: u128,
    pub index: i32,
    pub offset: i64,
    pub has_records: bool,
    pub is_read_committed: bool,
    pub last_stable_offset: i64,
    pub high_watermark: i64,
}

/// A valid batch of a producer.
#[derive(Clone, Copy, Debug)]
pub struct Produced<'a> {
    pub topic: &'a str,
    pub topic_id: u128,
    pub acks: i16,
    /// The producer id, which is negative if the producer is not idempotent.
    pub producer_id: i64,
    pub transactional_id: Option<&'a str>,
    pub records: u32,
}

impl Watch {
    /// The connection's part in the record activity, once it has one.
    pub fn tracker(&mut self) -> &mut Option<Tracker> {
        &mut self.tracker
    }

    /// Forgets which events it has emitted.
    pub fn restart(&mut self) {
        *self = Watch { tracker: self.tracker.take(), ..Watch::default() };
    }

    /// Emits the events for one fetched partition. `producer_at` finds the producer whose open transaction begins at an
    /// offset.
    pub fn on_fetched(
        &mut self,
        fetched: &Fetched<'_>,
        now_ms: i64,
        producer_at: impl FnOnce(i64) -> Option<i64>,
        mut emit: impl FnMut(Event<'_>),
    ) {
        let &Fetched { topic_id, offset, last_stable_offset, high_watermark, .. } = fetched;
        let partition = || TopicPartition::new(fetched.topic, fetched.index);
        let key = (topic_id, fetched.index);
        if self.readers.len() >= TRACKED_MAX && !self.readers.contains_key(&key) {
            return self.overflow(emit);
        }
        let reader = self.readers.entry(key).or_insert_with(|| {
            emit(Event::BeganReading { partition: partition(), offset });
            Reader::default()
        });
        if fetched.has_records {
            let before = reader.delivered.replace(offset);
            if before.is_none_or(|before| offset <= before) {
                emit(Event::Delivered {
                    partition: partition(),
                    offset,
                    is_rewind: before.is_some(),
                    topic_id,
                    last_stable_offset,
                });
            }
        }
        let is_blocked =
            fetched.is_read_committed && offset >= last_stable_offset && last_stable_offset < high_watermark;
        let ended = reader.blocked.take_if(|blocked| !is_blocked || blocked.offset != last_stable_offset);
        if ended.is_some_and(|blocked| blocked.reported_ms.is_some()) {
            emit(Event::Unblocked(partition()));
        }
        if !is_blocked {
            return;
        }
        let blocked =
            reader.blocked.get_or_insert(Blocked { offset: last_stable_offset, since_ms: now_ms, reported_ms: None });
        let due_ms =
            blocked.reported_ms.map_or(blocked.since_ms + BLOCKED_MS_MIN, |ms| ms + BLOCKED_REPORT_INTERVAL_MS);
        if now_ms >= due_ms {
            let is_first = blocked.reported_ms.replace(now_ms).is_none();
            emit(Event::Blocked {
                partition: partition(),
                offset: last_stable_offset,
                since_ms: blocked.since_ms,
                records: high_watermark - last_stable_offset,
                producer_id: is_first.then(|| producer_at(last_stable_offset)).flatten(),
            });
        }
    }

    /// Returns whether the keys of this batch are to be sampled.
    pub fn on_produced(&mut self, produced: &Produced<'_>, mut emit: impl FnMut(Event<'_>)) -> bool {
        let &Produced { topic, topic_id, acks, producer_id, .. } = produced;
        if let Some(transactional_id) = produced.transactional_id
            && self.transactional_producer_id.replace(producer_id) != Some(producer_id)
        {
            emit(Event::Transactional { producer_id, transactional_id });
        }
        if self.writers.len() >= TRACKED_MAX && !self.writers.contains_key(&topic_id) {
            self.overflow(emit);
            return false;
        }
        let writer = self.writers.entry(topic_id).or_insert_with(|| {
            emit(Event::BeganWriting { topic, acks, is_idempotent: producer_id >= 0 });
            Writer { topic: topic.to_owned(), batches: 0, records: 0 }
        });
        writer.batches = writer.batches.saturating_add(1);
        writer.records += u64::from(produced.records);
        writer.batches <= SAMPLED_BATCHES_MAX
    }

    pub fn on_closed(&self, mut emit: impl FnMut(Event<'_>)) {
        if let Some(writer) = self.writers.values().next().filter(|it| self.writers.len() == 1 && it.records == 1) {
            emit(Event::WroteOneRecord(&writer.topic));
        }
    }

    fn overflow(&mut self, mut emit: impl FnMut(Event<'_>)) {
        if !std::mem::replace(&mut self.is_full, true) {
            emit(Event::Untracked);
        }
    }
}
