//! Bit sets of brokers, which let a search examine 64 brokers at a time.

/// Numbered sets over the brokers `0..broker_count`.
#[derive(Clone, Debug)]
pub(super) struct BrokerSets {
    words: Vec<u64>,
    /// The number of 64-bit words in one set.
    width: usize,
}

impl BrokerSets {
    /// Creates `count` empty sets.
    pub(super) fn new(count: usize, broker_count: usize) -> BrokerSets {
        let width = width(broker_count);
        BrokerSets { words: vec![0; count * width], width }
    }

    /// Appends an empty set.
    pub(super) fn push(&mut self) {
        self.words.resize(self.words.len() + self.width, 0);
    }

    pub(super) fn clear(&mut self) {
        self.words.clear();
    }

    pub(super) fn get(&self, set: usize) -> &[u64] {
        &self.words[set * self.width..][..self.width]
    }

    pub(super) fn insert(&mut self, set: usize, broker: usize) {
        self.words[set * self.width + broker / 64] |= 1 << (broker % 64);
    }

    pub(super) fn remove(&mut self, set: usize, broker: usize) {
        remove(&mut self.words[set * self.width..], broker);
    }
}

/// Returns the number of 64-bit words in one set.
pub(super) fn width(broker_count: usize) -> usize {
    broker_count.div_ceil(64).max(1)
}

pub(super) fn remove(set: &mut [u64], broker: usize) {
    set[broker / 64] &= !(1 << (broker % 64));
}

/// Removes and returns the first broker at or after `start`, wrapping around at the end.
pub(super) fn take_next(set: &mut [u64], start: usize) -> Option<usize> {
    let first = start / 64;
    let rest_of_first = set[first] & (u64::MAX << (start % 64));
    let broker = if rest_of_first != 0 {
        first * 64 + rest_of_first.trailing_zeros() as usize
    } else {
        let word = (first + 1..set.len()).chain(0..=first).find(|&word| set[word] != 0)?;
        word * 64 + set[word].trailing_zeros() as usize
    };
    remove(set, broker);
    Some(broker)
}
