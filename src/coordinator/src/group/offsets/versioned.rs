//! A committed value together with its uncommitted changes.
//!
//! Decisions read the latest value, pure reads the one at the high watermark. Invariant: the pending changes are
//! in the order of their offsets, and all of them are at or above the high watermark.

/// A value, or its absence, at two points of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Versioned<V> {
    committed: Option<V>,
    pending: Vec<(i64, Option<V>)>,
}

impl<V> Default for Versioned<V> {
    fn default() -> Self {
        Versioned { committed: None, pending: Vec::new() }
    }
}

impl<V> Versioned<V> {
    /// The value at the end of the log.
    pub(crate) fn latest(&self) -> Option<&V> {
        match self.pending.last() {
            Some((_, value)) => value.as_ref(),
            None => self.committed.as_ref(),
        }
    }

    /// The value at the high watermark.
    pub(crate) fn committed(&self) -> Option<&V> {
        self.committed.as_ref()
    }

    /// Applies `value` from the record at `offset`. Returns whether it still has to be committed.
    pub(crate) fn set(&mut self, offset: i64, value: Option<V>, high_watermark: i64) -> bool {
        if offset < high_watermark && self.pending.is_empty() {
            self.committed = value;
            return false;
        }
        if self.pending.is_empty() {
            // Usually only one change is pending, and `push` would allocate for four.
            self.pending.reserve_exact(1);
        }
        self.pending.push((offset, value));
        true
    }

    /// Applies the pending changes below `high_watermark` to the committed value.
    pub(crate) fn commit(&mut self, high_watermark: i64) {
        let done = self.pending.partition_point(|(offset, _)| *offset < high_watermark);
        if let Some((_, value)) = self.pending.drain(..done).next_back() {
            self.committed = value;
        }
        if self.pending.is_empty() {
            // Free the buffer: most values have no pending change, and it would double their size.
            self.pending = Vec::new();
        }
    }

    /// The size of this value and of its buffer.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.pending.capacity() * size_of::<(i64, Option<V>)>()
    }

    /// Whether there is no committed value and no pending change.
    pub(crate) fn is_vacant(&self) -> bool {
        self.committed.is_none() && self.pending.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_see_a_change_when_the_high_watermark_has_passed_it() {
        let mut value = Versioned::default();
        assert!(!value.set(3, Some("a"), 10));
        assert!(value.set(10, Some("b"), 10));
        assert!(value.set(11, None, 10));
        assert_eq!((value.latest(), value.committed()), (None, Some(&"a")));
        value.commit(11);
        assert_eq!((value.latest(), value.committed()), (None, Some(&"b")));
        assert!(!value.is_vacant());
        value.commit(12);
        assert!(value.is_vacant());
    }
}
