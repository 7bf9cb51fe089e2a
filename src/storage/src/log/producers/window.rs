//! A producer's last batches, among which duplicates are detected.

use super::{BatchMetadata, NUM_BATCHES_TO_RETAIN};
use std::ops::Deref;

const UNUSED: BatchMetadata = BatchMetadata { last_seq: 0, last_offset: 0, offset_delta: 0, timestamp: 0 };

/// The batches, oldest first. It is a plain array because every append copies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    slots: [BatchMetadata; NUM_BATCHES_TO_RETAIN],
    /// The slot of the oldest batch. All slots before it are [`UNUSED`].
    first: usize,
}

impl Window {
    pub(super) const EMPTY: Window = Window { slots: [UNUSED; NUM_BATCHES_TO_RETAIN], first: NUM_BATCHES_TO_RETAIN };

    /// Adds the newest batch. A full window drops its oldest one.
    pub(super) fn push(&mut self, batch: BatchMetadata) {
        let [_, a, b, c, d] = self.slots;
        self.slots = [a, b, c, d, batch];
        self.first = self.first.saturating_sub(1);
    }

    /// Adds a batch before the oldest one, unless the window is full.
    pub(crate) fn push_older(&mut self, batch: BatchMetadata) {
        if self.first > 0 {
            self.first -= 1;
            self.slots[self.first] = batch;
        }
    }
}

impl Deref for Window {
    type Target = [BatchMetadata];

    fn deref(&self) -> &[BatchMetadata] {
        &self.slots[self.first..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_holds_the_newest_batches_from_whichever_end_it_is_filled() {
        for count in 0..8 {
            let batches = Vec::from_iter((1..=count).map(|last_seq| BatchMetadata { last_seq, ..UNUSED }));
            let (mut forwards, mut backwards) = (Window::EMPTY, Window::EMPTY);
            batches.iter().for_each(|batch| forwards.push(*batch));
            batches.iter().rev().for_each(|batch| backwards.push_older(*batch));
            assert_eq!(*forwards, batches[batches.len().saturating_sub(NUM_BATCHES_TO_RETAIN)..]);
            assert_eq!(forwards, backwards);
        }
    }
}
