//! Builds the next batches of a topic on a blocking thread while earlier ones are written.

use bytes::Bytes;
use ottla_server::testing::state::seeds::batches::Sink;
use std::{io, iter};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// A partition and its next item, or `None` in a further slot that a large item occupies.
type Slot = Option<(usize, Bytes)>;

/// Dropping it makes the sink fail, which ends the building.
pub(super) struct Pipeline {
    batches: mpsc::Receiver<Slot>,
    building: JoinHandle<io::Result<()>>,
}

impl Pipeline {
    /// `build` may be `queued_max` items ahead. An item above `bytes_max` counts as several.
    pub(super) fn start(
        queued_max: usize,
        bytes_max: usize,
        build: impl FnOnce(&mut Sink<'_>) -> io::Result<()> + Send + 'static,
    ) -> Pipeline {
        let ((queue, batches), runtime) = (mpsc::channel(queued_max), Handle::current());
        let building = tokio::task::spawn_blocking(move || {
            build(&mut |index, batch| runtime.block_on(enqueue(&queue, index, batch, bytes_max)))
        });
        Pipeline { batches, building }
    }

    /// Returns a partition and its next item. After `None`, the caller must check [`Pipeline::finish`].
    pub(super) async fn next(&mut self) -> Option<(usize, Bytes)> {
        loop {
            if let Some(item) = self.batches.recv().await? {
                return Some(item);
            }
        }
    }

    /// Returns the error that has ended the building early, if there is one.
    pub(super) async fn finish(self) -> io::Result<()> {
        drop(self.batches);
        self.building.await?
    }
}

/// Returns once the next batch may be built.
async fn enqueue(queue: &mpsc::Sender<Slot>, index: usize, batch: Bytes, bytes_max: usize) -> io::Result<()> {
    // Each copy of a large record costs memory. If more empty slots follow it than the queue has, the last one fits only
    // after the record has been written.
    let empty_slots = (batch.len().saturating_sub(1) / bytes_max.max(1)).min(queue.max_capacity() + 1);
    for slot in iter::once(Some((index, batch))).chain(iter::repeat_n(None, empty_slots)) {
        queue.send(slot).await.map_err(io::Error::other)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn no_batch_is_built_while_a_large_one_is_queued_or_written() {
        let context = &mut Context::from_waker(Waker::noop());
        let (queue, mut batches) = mpsc::channel(2);
        let send = |size| enqueue(&queue, 0, vec![0; size].into(), 100);
        assert!(matches!(pin!(send(100)).poll(context), Poll::Ready(Ok(()))));
        let mut large = pin!(send(1000));
        for size in [Some(100), Some(1000), None] {
            assert!(large.as_mut().poll(context).is_pending());
            assert_eq!(batches.try_recv().unwrap().map(|(_, batch)| batch.len()), size);
        }
        assert!(matches!(large.poll(context), Poll::Ready(Ok(()))));
    }

    #[tokio::test]
    async fn an_error_follows_the_batches_that_were_built_before_it() {
        let mut pipeline = Pipeline::start(1, 100, |sink| {
            (0..3).try_for_each(|index| sink(index, vec![0; 200 * index].into()))?;
            Err(io::Error::other("corrupt"))
        });
        for index in [Some(0), Some(1), Some(2), None] {
            assert_eq!(pipeline.next().await.map(|(index, _)| index), index);
        }
        assert_eq!(pipeline.finish().await.unwrap_err().to_string(), "corrupt");
    }
}
