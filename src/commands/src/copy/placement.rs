//! Infers a topic's partitioner from its original keys, and counts the masked keys that it would put elsewhere. Pure.
//!
//! The candidates are Java's murmur2, librdkafka's CRC32 and Sarama's FNV-1a. If a few keys fit several, the copied
//! topics with as many partitions decide, or else murmur2 is preferred. A partitioner need not explain every key, because
//! partitions may have been added to the source. Keys that fit none were placed by hand or by a custom partitioner.

use super::options::Repartition;
use crate::words::counted;
use ottla_client::producer::partitioner::{partition_by_crc32, partition_by_fnv1a, partition_of_key};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Partitioner {
    Murmur2,
    Crc32,
    Fnv1a,
}

/// The partition of a record under each partitioner.
pub(super) type Targets = [i32; Partitioner::ALL.len()];

impl Partitioner {
    const ALL: [Partitioner; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    fn partition(self, key: &[u8], partitions: usize) -> i32 {
        let partition = match self {
            Self::Murmur2 => partition_of_key(key, partitions),
            Self::Crc32 => partition_by_crc32(key, partitions),
            Self::Fnv1a => partition_by_fnv1a(key, partitions),
        };
        partition as i32
    }

    fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "Java's partitioner (murmur2)",
            Self::Crc32 => "librdkafka's partitioner (CRC32)",
            Self::Fnv1a => "Sarama's partitioner (FNV-1a)",
        }
    }
}

/// The counts cover only records whose key was changed by a mask.
#[derive(Default)]
pub(super) struct Placement {
    partitions: usize,
    records: usize,
    /// For each partitioner, the records whose original key it would put elsewhere.
    unexplained: [usize; Partitioner::ALL.len()],
    /// For each partitioner, the records whose masked key it would put elsewhere.
    misplaced: [usize; Partitioner::ALL.len()],
    /// The sum of `unexplained` over all topics with as many partitions, which may be joined with this one.
    unexplained_in_peers: [usize; Partitioner::ALL.len()],
    /// Whether one of those topics gets another partitioner.
    differs_from_peer: bool,
}

/// Compares the topics with equal partition counts, after all records are added.
pub(crate) fn compare<'a>(placements: impl Iterator<Item = &'a mut Placement>) {
    let mut by_count = BTreeMap::<usize, Vec<_>>::new();
    for placement in placements.filter(|it| it.records > 0) {
        by_count.entry(placement.partitions).or_default().push(placement);
    }
    for mut peers in by_count.into_values() {
        let sums = std::array::from_fn(|index| peers.iter().map(|it| it.unexplained[index]).sum());
        for peer in &mut peers {
            peer.unexplained_in_peers = sums;
        }
        peers.retain(|it| it.is_recognized());
        let differs = peers.iter().any(|it| it.best() != peers[0].best());
        for peer in peers {
            peer.differs_from_peer = differs;
        }
    }
}

impl Placement {
    pub(super) fn new(partitions: usize) -> Placement {
        Placement { partitions, ..Placement::default() }
    }

    pub(super) fn add(&mut self, partition: i32, original: Option<&[u8]>, masked: Option<&[u8]>) -> Targets {
        let Some((original, masked)) = original.zip(masked).filter(|_| original != masked) else {
            return Partitioner::ALL.map(|_| partition);
        };
        self.records += 1;
        Partitioner::ALL.map(|it| {
            let target = it.partition(masked, self.partitions);
            self.unexplained[it as usize] += usize::from(it.partition(original, self.partitions) != partition);
            self.misplaced[it as usize] += usize::from(target != partition);
            target
        })
    }

    /// Returns the partitioner to apply if records move, and what to tell the user.
    pub(super) fn decide(&self, topic: &str, repartition: Repartition) -> (Option<Partitioner>, Option<String>) {
        let best = self.best();
        match repartition {
            Repartition::Never => (None, None),
            Repartition::Recognized if !self.is_recognized() => (None, Some(self.warning(topic))),
            _ if self.misplaced[best as usize] == 0 => (None, None),
            _ => (Some(best), Some(self.report(topic, best))),
        }
    }

    /// Whether the best partitioner leaves at most two thirds as many records unexplained as a random one would.
    fn is_recognized(&self) -> bool {
        let [unexplained, records, partitions] =
            [self.unexplained[self.best() as usize], self.records, self.partitions].map(|it| it as u64);
        3 * unexplained * partitions <= 2 * records * partitions.saturating_sub(1)
    }

    fn best(&self) -> Partitioner {
        Partitioner::ALL.into_iter().min_by_key(|it| self.misfit(*it)).unwrap_or(Partitioner::Murmur2)
    }

    /// A few keys can fit several partitioners. The peers then decide, so that the topics stay co-partitioned.
    fn misfit(&self, partitioner: Partitioner) -> [usize; 2] {
        // Each one explains some keys by chance, so another must be clearly better than that of Kafka Streams.
        let weight = if partitioner == Partitioner::Murmur2 { 1 } else { 2 };
        [self.unexplained, self.unexplained_in_peers].map(|counts| counts[partitioner as usize] * weight)
    }

    fn warning(&self, topic: &str) -> String {
        format!(
            "The keys of topic {topic} follow no known partitioner, so its records keep their partitions. If a custom \
             partitioner places them by key, it will put the masked keys elsewhere. To move them according to {}, add \
             --repartition.",
            self.best().name()
        )
    }

    fn report(&self, topic: &str, partitioner: Partitioner) -> String {
        let mut text = format!(
            "Topic {topic}: moved {} with a masked key according to {}. The topic's offsets now start at 0, and differ \
             from the source's. To keep partitions and offsets, add --no-repartition.{}",
            counted(self.misplaced[partitioner as usize], "record"),
            partitioner.name(),
            self.doubt(partitioner)
        );
        let fits_too = |it: &Partitioner| *it != partitioner && self.misfit(*it) == [0, 0];
        if let Some(other) = Partitioner::ALL.into_iter().find(fits_too) {
            text += &format!(" Its few keys also fit {}. If your producers use that, copy more keys.", other.name());
        }
        if self.differs_from_peer {
            text +=
                " Another topic with as many partitions has a different partitioner, so a join with it misses records.";
        }
        text
    }

    fn doubt(&self, partitioner: Partitioner) -> String {
        match self.unexplained[partitioner as usize] {
            0 => String::new(),
            count => format!(
                " In the source, {count} of {} did not follow this partitioner either. The cause may be added \
                 partitions, or a custom partitioner.",
                counted(self.records, "record")
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decides for 600 keys in 6 partitions. `place` gets a key and its number.
    fn decided(repartition: Repartition, place: impl Fn(&[u8], usize) -> i32) -> Option<Partitioner> {
        let mut placement = Placement::new(6);
        for number in 0..600 {
            let (key, masked) = (format!("user-{number}"), format!("masked-{number}"));
            placement.add(place(key.as_bytes(), number), Some(key.as_bytes()), Some(masked.as_bytes()));
            assert_eq!(placement.add(4, None, None), [4; 3]);
        }
        placement.decide("t", repartition).0
    }

    #[test]
    fn masked_keys_follow_the_partitioner_of_the_original_ones() {
        for partitioner in Partitioner::ALL {
            let place = |key: &[u8], _: usize| partitioner.partition(key, 6);
            assert_eq!(decided(Repartition::Recognized, place), Some(partitioner));
            assert_eq!(decided(Repartition::Never, place), None);
        }
    }

    #[test]
    fn a_topic_that_has_grown_is_recognized() {
        let place = |key: &[u8], number: usize| Partitioner::Murmur2.partition(key, if number < 300 { 5 } else { 6 });
        assert_eq!(decided(Repartition::Recognized, place), Some(Partitioner::Murmur2));
    }

    #[test]
    fn records_that_were_placed_by_hand_move_only_on_request() {
        let place = |_: &[u8], number: usize| number as i32 % 6;
        assert_eq!(decided(Repartition::Recognized, place), None);
        assert_eq!(decided(Repartition::Always, place), Some(Partitioner::Murmur2));
    }
}
