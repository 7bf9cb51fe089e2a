//! The buffer of a follower's last response, which the next one reuses. A new buffer costs a page fault for each page
//! that the allocator has returned to the system, and a copy when it grows.
//!
//! Owner: a fetcher, for as long as it keeps its connection.
//!
//! Invariants
//! - A buffer is reused only if nothing else refers to it.
//! - A fetch takes the buffer only when its response arrives, so abandoned fetches wait without one.

use bytes::Bytes;
use ottla_base::sync::Mutex;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(crate) struct SpareBuffer(Arc<Mutex<Vec<u8>>>);

impl SpareBuffer {
    /// Returns a function that takes the buffer, or returns an empty one.
    pub(super) fn taker(&self) -> impl Fn() -> Vec<u8> + Send + Sync + use<> {
        let spare = Arc::downgrade(&self.0);
        move || spare.upgrade().map(|spare| std::mem::take(&mut *spare.lock())).unwrap_or_default()
    }

    /// Keeps the buffer of `body`, unless it is too large for a fetcher that may ask for `records_bytes_max`.
    pub(crate) fn keep(&self, body: Bytes, records_bytes_max: usize) {
        let Ok(mut unshared) = body.try_into_mut() else { return };
        // Clear it first, because the conversion moves the contents to the front.
        unshared.clear();
        let buffer = Vec::from(unshared);
        // A full response also has the fields around its records.
        if buffer.capacity() <= records_bytes_max.saturating_add(records_bytes_max / 8) {
            *self.0.lock() = buffer;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Buf;

    /// A body after its header, as a connection returns it.
    fn body() -> Bytes {
        let mut frame = Vec::with_capacity(900);
        frame.resize(100, 7);
        let mut body = Bytes::from(frame);
        body.advance(5);
        body
    }

    #[test]
    fn a_buffer_is_kept_only_if_it_is_unshared_and_within_the_limit() {
        let spare = SpareBuffer::default();
        let take = spare.taker();
        spare.keep(body(), 800);
        assert_eq!([take().capacity(), take().capacity()], [900, 0]);
        spare.keep(body(), 799);
        assert_eq!(take().capacity(), 0);
        let shared = body();
        let _records = shared.slice(10..20);
        spare.keep(shared, 800);
        assert_eq!(take().capacity(), 0);
    }

    #[test]
    fn an_abandoned_fetch_keeps_no_buffer_alive() {
        let spare = SpareBuffer::default();
        let take = spare.taker();
        spare.keep(body(), 800);
        drop(spare);
        assert_eq!(take().capacity(), 0);
    }
}
