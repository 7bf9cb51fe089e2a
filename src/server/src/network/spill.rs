//! Receives a frame into the node's [`SpillFile`], while stalled peers hold the memory that it needs.
//!
//! Once its TCP window is full, a dead peer looks like one that waits for the node to read. Only reading tells them
//! apart. With memory alone, the node could read from one at a time, and would wait for each dead one in turn. Closing
//! them all instead would lose the records of live producers with `acks=0`. So after a stall, all unfinished frames
//! give up their memory and continue on disk. A live peer completes its frame, and a dead one fails the stall check.
//!
//! Owner: the connection's task, through `super::input`.
//!
//! Invariants
//! - A spilled frame keeps about one block in memory, and has no reservation.
//! - It waits for memory again when it is complete, so that it cannot stall with that memory.
//! - If the file cannot be written, the frame waits for memory as usual. It is not lost.

use crate::limits::budget::{Budget, Reservation};
use crate::limits::disk_reads;
use crate::node::spill_file::{BLOCK_BYTES, Blocks, SpillFile};
use bytes::BytesMut;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use tracing::{debug, warn};

/// The part of a frame that has arrived, including its size prefix.
pub(super) struct SpilledFrame {
    file: Arc<SpillFile>,
    blocks: Blocks,
    /// The bytes after the last block.
    tail: BytesMut,
    /// The length of the complete frame.
    frame_bytes: usize,
}

pub(super) enum Spill {
    Receiving(SpilledFrame),
    /// The frame waits for the disk or for memory, so its peer is not read.
    Waiting(Pin<Box<dyn Future<Output = io::Result<Stored>> + Send>>),
}

/// Where a frame is after [`Spill::Waiting`].
pub(super) enum Stored {
    OnDisk(SpilledFrame),
    InMemory(BytesMut, Reservation),
}

impl Spill {
    /// Moves the `received` part of a frame of `frame_bytes` to `file`, and then releases its `reservation`.
    pub(super) fn begin(
        file: &Arc<SpillFile>,
        received: BytesMut,
        frame_bytes: usize,
        reservation: Reservation,
    ) -> Spill {
        let frame = SpilledFrame { file: Arc::clone(file), blocks: Blocks::default(), tail: received, frame_bytes };
        Spill::Waiting(Box::pin(frame.store(reservation)))
    }
}

impl SpilledFrame {
    /// Returns how many bytes [`SpilledFrame::receive`] can take, which is at least one.
    pub(super) fn wanted_bytes(&self) -> usize {
        (self.frame_bytes - self.received_bytes()).min(BLOCK_BYTES - self.tail.len())
    }

    /// Adds the next bytes. The complete frame is charged to `budget`.
    pub(super) fn receive(mut self, bytes: &[u8], budget: &Arc<Budget>) -> Spill {
        self.tail.extend_from_slice(bytes);
        match self.wanted_bytes() {
            0 => Spill::Waiting(Box::pin(self.store(Reservation::new(budget)))),
            _ => Spill::Receiving(self),
        }
    }

    fn received_bytes(&self) -> usize {
        self.blocks.bytes() + self.tail.len()
    }

    /// Moves an incomplete frame to the disk if that is possible, and any other frame into memory.
    async fn store(mut self, mut reservation: Reservation) -> io::Result<Stored> {
        let missing = self.received_bytes().saturating_sub(reservation.held());
        if self.received_bytes() == self.frame_bytes {
            reservation.grow(missing).await;
            return self.load(reservation).await;
        }
        let budget = Arc::clone(reservation.budget());
        loop {
            self = disk_reads::spawn(move || Ok(self.write_blocks())).await??;
            if self.tail.len() < BLOCK_BYTES {
                return Ok(Stored::OnDisk(self));
            }
            tokio::select! {
                biased;
                // Other frames may have left the file by then.
                () = budget.next_stall() => {}
                () = reservation.grow(missing) => return self.load(reservation).await,
            }
        }
    }

    /// Moves as many blocks from the tail to the file as it takes.
    fn write_blocks(mut self) -> SpilledFrame {
        let mut rest = &self.tail[..];
        while let Some((block, after)) = rest.split_first_chunk() {
            if let Err(error) = self.file.append(&mut self.blocks, block) {
                debug!("Cannot move an unfinished request to a temporary file, so it waits for memory: {error}");
                break;
            }
            rest = after;
        }
        if rest.len() < self.tail.len() || rest.len() < BLOCK_BYTES {
            self.tail = BytesMut::from(rest);
        }
        self
    }

    async fn load(self, reservation: Reservation) -> io::Result<Stored> {
        let bytes = disk_reads::spawn(move || self.blocks.read(&self.tail)).await?.inspect_err(|error| {
            warn!(
                "Cannot read a request from its temporary file in a log directory: {error}. Its connection is closed."
            );
        })?;
        Ok(Stored::InMemory(bytes, reservation))
    }
}
