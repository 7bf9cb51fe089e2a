//! Reads the age of the oldest unread record at committed offsets. It needs only Describe on the topic.
//!
//! Ottla's leaders know the age. For other brokers, it is estimated by searches by timestamp. An age that cannot be
//! read is no gap, because no check needs one.

use super::Reader;
use super::link::{Link, concurrently};
use crate::doctor::snapshot::{Age, Snapshot};
use ottla_client::settings::millis;
use ottla_client::{TopicPartition, by_topic};
use ottla_protocol::messages::ListOffsetsRequest;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::unread_age;
use std::collections::BTreeSet;

const POSITIONS_PER_REQUEST: usize = 2000;
/// The most ages that are estimated. Each takes [`BISECTIONS`] searches.
const ESTIMATES_MAX: usize = 20;
/// An estimate is 2 to the power of at most this, in seconds. The bisections find it to within 5 %.
const EXPONENT_MAX: f64 = 30.0;
const BISECTIONS: usize = 9;

impl Reader<'_> {
    /// Asks for the age at each committed offset of the second sample that is below the high watermark.
    pub(super) async fn read_ages(&mut self, snapshot: &mut Snapshot) {
        let seen = &*snapshot;
        let Some(sample) = &seen.second else { return };
        let behind = sample.committed.values().flatten().filter(|(partition, offset)| {
            sample.offsets.get(*partition).is_some_and(|log| **offset < log.high_watermark)
        });
        let behind = &BTreeSet::from_iter(behind.map(|(partition, offset)| (partition, *offset)));
        let reads = self.peers.iter_mut().map(async |peer| {
            let led = behind.iter().filter(|(partition, _)| seen.leader_of(partition) == Some(peer.id));
            let led = Vec::from_iter(led.map(|(it, offset)| (it.topic.as_str(), it.partition, *offset)));
            ask(&mut peer.link, &led).await
        });
        let ages = concurrently(reads).await;
        for (partition, offset, ms) in ages.into_iter().flatten() {
            snapshot.ages.entry(partition).or_default().insert(offset, Age { ms, is_estimate: false });
        }
    }

    /// Estimates the age at the first few of `positions`, each a partition and a committed offset.
    pub(crate) async fn estimate_ages(&mut self, snapshot: &mut Snapshot, positions: Vec<(TopicPartition, i64)>) {
        for (partition, offset) in positions.into_iter().take(ESTIMATES_MAX) {
            let Some(sample) = &snapshot.second else { return };
            let first = sample.offsets.get(&partition).map_or(offset, |log| offset.max(log.log_start));
            if let Some(peer) = self.peers.iter_mut().find(|it| snapshot.leader_of(&partition) == Some(it.id))
                && let Some(ms) = estimate(&mut peer.link, &partition, first, sample.time_ms).await
            {
                snapshot.ages.entry(partition).or_default().insert(offset, Age { ms, is_estimate: true });
            }
        }
    }
}

/// Begins with one position, so that a broker that does not know the query gets no large one.
async fn ask(link: &mut Link, positions: &[unread_age::Position<'_>]) -> Vec<(TopicPartition, i64, i64)> {
    let (probe, others) = positions.split_at(positions.len().min(1));
    let mut ages = Vec::new();
    for chunk in probe.chunks(1).chain(others.chunks(POSITIONS_PER_REQUEST)) {
        let request = unread_age::request(chunk.iter().copied());
        let response = link.send(&request, unread_age::VERSION..=unread_age::VERSION).await.unwrap_or_default();
        if unread_age::results(&response).next().is_none() {
            break;
        }
        ages.extend(
            unread_age::results(&response)
                .filter_map(|((topic, index, offset), ms)| Some((TopicPartition::new(topic, index), offset, ms?))),
        );
    }
    ages
}

/// Finds the age of the newest timestamp up to `offset`. So old timestamps count only if no newer one precedes them.
async fn estimate(link: &mut Link, partition: &TopicPartition, offset: i64, now_ms: i64) -> Option<i64> {
    let age_ms = |exponent: f64| (exponent.exp2() * 1000.0) as i64;
    let (mut low, mut high) = (0.0, EXPONENT_MAX);
    for _ in 0..BISECTIONS {
        let middle = f64::midpoint(low, high);
        let timestamp = now_ms.saturating_sub(age_ms(middle)).max(0);
        let asked = ListOffsetsPartition::default().with_partition_index(partition.partition).with_timestamp(timestamp);
        let topics = by_topic([(partition, asked)].into_iter());
        let topics = topics
            .map(|(name, partitions)| ListOffsetsTopic::default().with_name(name.into()).with_partitions(partitions));
        let request = ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_topics(topics.collect())
            .with_timeout_ms(millis(link.response_timeout()));
        let response = link.send(&request, 1..=i16::MAX).await.ok()?;
        let found = response.topics.first()?.partitions.first().filter(|it| it.error_code == 0)?;
        if (0..=offset).contains(&found.offset) {
            high = middle;
        } else {
            low = middle;
        }
    }
    (high < EXPONENT_MAX).then(|| age_ms(high))
}
