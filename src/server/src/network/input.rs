//! The bytes that a connection has received and not yet parsed, and the memory that they take.
//!
//! Owner: the connection's task ([`super::connection`]), which decides when to read.
//!
//! Invariants
//! - A connection may hold [`FREE_BYTES`] outside the node's budget, so that an exhausted budget stops large requests
//!   and not heartbeats. Everything above is reserved by what the connection has sent, not by what it announces.
//! - While the task waits for the socket, the low-water mark is below what the peer has yet to send of its frame.
//! - A frame has an allocation of its own size, so that it pins no larger buffer.
//! - After a stall, an unfinished frame does not wait for memory, but continues on disk (`super::spill`).

use crate::limits::budget::{Budget, Reservation};
use crate::node::spill_file::SpillFile;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_net::transport::Transport;
use std::cell::Cell;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::AsyncReadExt;

use super::spill::{Spill, Stored};
use crate::request::context::PRODUCE_KEY;

/// The size of a read when no large frame is under way. A request with one full batch of a producer's default size, 16
/// KiB, fits, so that it takes one read.
pub(crate) const READ_CHUNK: usize = 20 * 1024;
/// The size prefix of a frame, and its API key, which selects the budget.
const HEAD_BYTES: usize = 6;
/// The read size while Produces are pipelined. The batches of one read are appended in one write.
const READ_AHEAD: usize = 128 * 1024;
/// The maximum size of one read.
const READ_CHUNK_MAX: usize = 1024 * 1024;
/// The largest frame that is allocated in full before it arrives. The connection must have sent one at least half as
/// large.
const EXPECTED_MAX: usize = 4 * 1024 * 1024;
/// The most of a large frame that gathers in the kernel before the task is woken. More would save little.
const LOW_WATER_MAX: usize = 128 * 1024;
/// The low-water mark moves in these steps, since each move is a system call.
const LOW_WATER_STEP: usize = 32 * 1024;
/// The last bytes of a frame are read without a low-water mark. This margin exceeds what TLS buffers of an unfinished
/// record.
const LOW_WATER_MARGIN: usize = 20 * 1024;
/// A request up to this size, counting its frame and its decoded form, needs no reservation if no other is in flight on
/// its connection.
pub(crate) const FREE_BYTES: usize = 32 * 1024;

thread_local! {
    /// The worker's read-ahead buffer. One connection at a time borrows it, within one poll.
    static LARGE_BUFFER: Cell<BytesMut> = Cell::new(BytesMut::new());
    /// The worker's buffer for other reads. A small read is copied out, and a large one takes the buffer.
    static BUFFER: Cell<BytesMut> = Cell::new(BytesMut::new());
}

/// The size of a frame is negative or above the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameSize(pub i32);

/// The state of a frame's memory reservation.
enum Memory {
    None,
    Held(Reservation),
    Growing(Pin<Box<dyn Future<Output = Reservation> + Send>>),
}

/// The result of growing a frame's reservation.
#[derive(Debug)]
enum Growth {
    Granted,
    Waiting,
    /// The frame must not wait, because of a recent stall. This is the reservation that it had.
    Stalled(Reservation),
}

/// What a frame that waits for memory does after a stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnStall {
    Wait,
    Spill,
}

/// A connection's read buffer.
pub(crate) struct Input {
    bytes: BytesMut,
    /// Bytes that were put into the allocation of `bytes`, those of frames that were split off included.
    allocated: usize,
    /// Whether `bytes` is the worker's large buffer. If so, frames are copied out of it, and it is returned before the
    /// task waits.
    reads_ahead: bool,
    /// Memory for what was read ahead, while that is more than a connection may hold anyway.
    ahead: Option<Reservation>,
    /// Whether the last read contained Produces and suggests that the socket has more data.
    streaming: bool,
    /// Twice the largest frame so far, up to [`EXPECTED_MAX`].
    expected: usize,
    /// The socket's low-water mark (`SO_RCVLOWAT`).
    low_water: usize,
    /// The memory of the frame at the head, or of the one that was taken last and has not started.
    memory: Memory,
    /// The frame at the head, while it is on disk. `bytes` then has only its first [`HEAD_BYTES`].
    spill: Option<Spill>,
    spill_file: Arc<SpillFile>,
    /// Applies to the frame at the head. One that has come back from the disk is not spilled again.
    on_stall: OnStall,
    frame_bytes_max: usize,
}

impl Input {
    pub(crate) fn new(frame_bytes_max: usize, spill_file: &Arc<SpillFile>) -> Input {
        Input {
            bytes: BytesMut::new(),
            allocated: 0,
            reads_ahead: false,
            ahead: None,
            streaming: false,
            expected: 0,
            low_water: 1,
            memory: Memory::None,
            spill: None,
            spill_file: Arc::clone(spill_file),
            on_stall: OnStall::Spill,
            frame_bytes_max,
        }
    }

    /// Sets the limit, which applies to the frame at the head too.
    pub(crate) fn set_frame_bytes_max(&mut self, bytes: usize) {
        self.frame_bytes_max = bytes;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the length of the next frame, if it has arrived completely.
    pub(crate) fn complete_frame(&self) -> Result<Option<usize>, FrameSize> {
        match self.announced()? {
            Some(len) if self.bytes.len() >= 4 + len => Ok(Some(len)),
            _ => Ok(None),
        }
    }

    fn announced(&self) -> Result<Option<usize>, FrameSize> {
        let Some(head) = self.bytes.first_chunk::<4>() else { return Ok(None) };
        let len = i32::from_be_bytes(*head);
        match usize::try_from(len) {
            Ok(n) if n <= self.frame_bytes_max => Ok(Some(n)),
            _ => Err(FrameSize(len)),
        }
    }

    /// Returns the API key of the next frame, which may be incomplete.
    pub(crate) fn next_key(&self) -> Option<i16> {
        self.bytes.get(4..6).and_then(|key| key.first_chunk()).map(|key| i16::from_be_bytes(*key))
    }

    /// Takes the complete frame at the head, without its size.
    pub(crate) fn take_frame(&mut self, frame_bytes: usize) -> Bytes {
        self.expected = self.expected.max(frame_bytes.saturating_mul(2)).min(EXPECTED_MAX);
        self.on_stall = OnStall::Spill;
        self.bytes.advance(4);
        let frame = if self.reads_ahead {
            let frame = Bytes::copy_from_slice(&self.bytes[..frame_bytes]);
            self.bytes.advance(frame_bytes);
            frame
        } else if frame_bytes == self.bytes.len() && frame_bytes >= self.allocated / 2 {
            std::mem::take(&mut self.bytes).freeze()
        } else {
            let frame = self.bytes.split_to(frame_bytes).freeze();
            // A slice of a small frame would pin the entire read buffer.
            let is_small = frame_bytes < self.allocated / 2;
            if is_small { Bytes::copy_from_slice(&frame) } else { frame }
        };
        if self.bytes.is_empty() && !self.reads_ahead {
            self.bytes = BytesMut::new();
            self.allocated = 0;
        }
        frame
    }

    /// Reads once from `stream`. Also returns `Pending` while it waits for memory. `may_start` says that the next frame
    /// can start immediately. Otherwise only a little is read, to detect a closed connection. The next frame is charged
    /// to `budget`, and read-ahead to `produces`.
    pub(crate) fn poll_read(
        &mut self,
        stream: &mut Transport,
        may_start: bool,
        (budget, produces): (&Arc<Budget>, &Arc<Budget>),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let announced = match self.announced() {
            Ok(Some(len)) if self.bytes.len() >= 4 + len => return Poll::Pending,
            Ok(announced) => announced,
            // The error is reported after the responses to the earlier requests.
            Err(_) => return Poll::Pending,
        };
        if !may_start && self.bytes.len() >= READ_CHUNK {
            return Poll::Pending;
        }
        if produces.is_lowered() {
            stream.set_reads_ahead(produces.has_headroom() && self.spill.is_none());
        }
        if self.spill.is_some() {
            return self.poll_read_spilled(stream, budget, cx);
        }
        let missing = announced.map_or(0, |len| 4 + len - self.bytes.len());
        let is_large = may_start && self.bytes.len() + missing > READ_CHUNK && self.bytes.len() >= HEAD_BYTES;
        let is_ahead = may_start && self.streaming && self.bytes.len() + missing <= READ_AHEAD / 2;
        let read = if is_ahead && self.try_reserve_read_ahead(produces) {
            self.take_large_buffer();
            let want = READ_AHEAD - self.bytes.len();
            let mut room = (&mut self.bytes).limit(want);
            let reading = pin!(stream.read_buf(&mut room));
            let polled = reading.poll(cx);
            if let Poll::Ready(Ok(n)) = &polled {
                self.streaming = *n > READ_CHUNK && self.next_key() == Some(PRODUCE_KEY);
            }
            polled
        } else if is_large {
            self.give_back_large_buffer();
            // The next frame is probably large too, and any part of it that is read ahead would have to be copied.
            self.streaming = false;
            // Allocate twice what has arrived of this frame or an earlier one. So a frame that never arrives costs
            // little, and one that does is rarely reallocated. Stop at the end of the frame, so that its allocation
            // holds nothing else.
            let doubled = self.bytes.len().max(READ_CHUNK);
            let is_expected = self.bytes.len() + missing <= self.expected;
            // TLS sizes its own reads, so only the allocation depends on what has arrived.
            let asks = missing > doubled && !(is_expected && matches!(stream, Transport::Tls(_)));
            let arrived = if asks { stream.arrived() } else { missing };
            let want = if is_expected {
                missing
            } else {
                doubled.saturating_add(arrived.saturating_mul(2)).min(missing).min(READ_CHUNK_MAX)
            };
            match self.poll_memory(self.bytes.len() + want, budget, self.on_stall, cx) {
                Growth::Granted => {}
                Growth::Waiting => return Poll::Pending,
                Growth::Stalled(reservation) => {
                    self.begin_spill(self.bytes.len() + missing, reservation);
                    // Only `poll_spill` continues from here.
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
            self.own_allocation();
            // Growing a huge frame by doubling could need twice its size while it is copied. Only one connection at a
            // time overdraws, and pages take no memory until they are written.
            let overdraws = matches!(&self.memory, Memory::Held(reservation) if reservation.overdraws());
            self.bytes.reserve(if overdraws && self.bytes.len() >= READ_CHUNK_MAX { missing } else { want });
            // Ask only for what has arrived, because a short read makes the task yield. Reading opens the TCP window
            // for the rest of the frame, which should be read while its start is still in the CPU cache.
            let mut room = (&mut self.bytes).limit(want.min(arrived.clamp(READ_CHUNK, READ_CHUNK_MAX)));
            let reading = pin!(stream.read_buf(&mut room));
            reading.poll(cx)
        } else {
            let mut chunk = BUFFER.take();
            chunk.reserve(READ_CHUNK);
            let reading = pin!(stream.read_buf(&mut chunk));
            let polled = reading.poll(cx);
            self.give_back_large_buffer();
            if self.allocated > 4 * READ_CHUNK {
                self.own_allocation();
            }
            self.streaming = chunk.len() == READ_CHUNK;
            if self.bytes.is_empty() && chunk.len() > READ_CHUNK / 2 {
                self.bytes = chunk;
            } else {
                self.bytes.extend_from_slice(&chunk);
                chunk.clear();
                BUFFER.set(chunk);
            }
            self.streaming &= self.next_key() == Some(PRODUCE_KEY);
            polled
        };
        if let Poll::Ready(Ok(n)) = &read {
            self.allocated += n;
        }
        read
    }

    fn begin_spill(&mut self, frame_bytes: usize, reservation: Reservation) {
        let head = BytesMut::from(&self.bytes[..HEAD_BYTES]);
        let received = std::mem::replace(&mut self.bytes, head);
        self.allocated = HEAD_BYTES;
        // This turns off the low-water mark, which is computed from `bytes`.
        self.expected = 0;
        self.spill = Some(Spill::begin(&self.spill_file, received, frame_bytes, reservation));
    }

    fn poll_read_spilled(
        &mut self,
        stream: &mut Transport,
        budget: &Arc<Budget>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let Some(Spill::Receiving(frame)) = self.spill.take_if(|spill| matches!(spill, Spill::Receiving(_))) else {
            return Poll::Pending;
        };
        let mut chunk = BUFFER.take();
        chunk.reserve(READ_CHUNK);
        let mut room = (&mut chunk).limit(frame.wanted_bytes().min(READ_CHUNK));
        let polled = pin!(stream.read_buf(&mut room)).poll(cx);
        self.spill = Some(frame.receive(&chunk, budget));
        chunk.clear();
        BUFFER.set(chunk);
        polled
    }

    /// Continues a spilled frame that waits for the disk or for memory. Returns whether that wait has ended.
    pub(crate) fn poll_spill(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let Some(Spill::Waiting(waiting)) = &mut self.spill else { return Ok(false) };
        let Poll::Ready(stored) = waiting.as_mut().poll(cx) else { return Ok(false) };
        self.spill = None;
        match stored? {
            Stored::OnDisk(frame) => self.spill = Some(Spill::Receiving(frame)),
            Stored::InMemory(bytes, reservation) => {
                self.allocated = bytes.len();
                self.bytes = bytes;
                self.memory = Memory::Held(reservation);
                self.on_stall = OnStall::Wait;
            }
        }
        Ok(true)
    }

    /// Whether the next frame is on disk, and waits only for its peer.
    pub(crate) fn is_receiving_to_disk(&self) -> bool {
        matches!(self.spill, Some(Spill::Receiving(_)))
    }

    /// Sets the low-water mark so that the task wakes for large parts of an expected frame, not for each packet or TLS
    /// record. Call this when a read is pending.
    pub(crate) fn adjust_low_water(&mut self, stream: &Transport) -> io::Result<()> {
        let len = self.announced().ok().flatten().map(|len| 4 + len).filter(|len| *len <= self.expected);
        let low_water = low_water_for(len.unwrap_or(0).saturating_sub(self.bytes.len()));
        if std::mem::replace(&mut self.low_water, low_water) == low_water {
            return Ok(());
        }
        stream.set_low_water(low_water)
    }

    /// Resets the low-water mark, and returns how many unread bytes had arrived below it. The rest of their frame is
    /// read as it arrives.
    pub(crate) fn drop_low_water(&mut self, stream: &Transport) -> io::Result<usize> {
        if self.low_water == 1 {
            return Ok(0);
        }
        self.expected = 0;
        self.adjust_low_water(stream).map(|()| stream.arrived())
    }

    /// Whether the node has the memory to read ahead.
    fn try_reserve_read_ahead(&mut self, budget: &Arc<Budget>) -> bool {
        if self.ahead.is_some() {
            return true;
        }
        let mut reservation = Reservation::new(budget);
        let is_taken = budget.has_headroom() && reservation.try_grow(READ_AHEAD);
        self.ahead = is_taken.then_some(reservation);
        is_taken
    }

    /// Switches to the worker's large buffer, which holds [`READ_AHEAD`] bytes in total.
    fn take_large_buffer(&mut self) {
        if !self.reads_ahead {
            let mut large = LARGE_BUFFER.take();
            large.clear();
            large.reserve(READ_AHEAD);
            large.extend_from_slice(&self.bytes);
            self.bytes = large;
            self.reads_ahead = true;
        } else {
            self.bytes.reserve(READ_AHEAD - self.bytes.len());
        }
    }

    /// Copies the unparsed bytes out of the worker's large buffer and returns it. Call this before the task waits.
    pub(crate) fn give_back_large_buffer(&mut self) {
        if self.reads_ahead {
            self.reads_ahead = false;
            self.allocated = self.bytes.len();
            let own = BytesMut::from(&self.bytes[..]);
            let large = std::mem::replace(&mut self.bytes, own);
            if large.capacity() <= 2 * READ_AHEAD {
                LARGE_BUFFER.set(large);
            }
        }
        if self.bytes.len() <= READ_CHUNK {
            self.ahead = None;
        }
    }

    /// Moves the unparsed bytes into an allocation of their own.
    fn own_allocation(&mut self) {
        if self.allocated > self.bytes.len() {
            self.bytes = BytesMut::from(&self.bytes[..]);
            self.allocated = self.bytes.len();
        }
    }

    /// Grows the reservation of the last frame taken to `wanted` bytes of `budget`, and returns it.
    pub(crate) fn poll_reservation(
        &mut self,
        wanted: usize,
        budget: &Arc<Budget>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Reservation>> {
        if !matches!(self.poll_memory(wanted, budget, OnStall::Wait, cx), Growth::Granted) {
            return Poll::Pending;
        }
        match std::mem::replace(&mut self.memory, Memory::None) {
            Memory::Held(reservation) => Poll::Ready(Some(reservation)),
            Memory::None | Memory::Growing(_) => Poll::Ready(None),
        }
    }

    /// Whether the next frame holds or is waiting for a reservation, or has disk space in its place.
    pub(crate) fn has_reservation(&self) -> bool {
        !matches!(self.memory, Memory::None) || self.spill.is_some()
    }

    /// Whether a complete frame lies in memory that was reserved for reading ahead.
    pub(crate) fn has_frame_read_ahead(&self) -> bool {
        self.ahead.is_some() && matches!(self.complete_frame(), Ok(Some(_)))
    }

    /// Releases the reservation of the last frame taken.
    pub(crate) fn release(&mut self) {
        self.memory = Memory::None;
    }

    /// Takes the memory that the next frame was waiting for, without reading. Otherwise the budget would grant it to a
    /// future that nobody polls, and [`Input::held`] would not report it.
    pub(crate) fn poll_granted(&mut self, cx: &mut Context<'_>) {
        if let Memory::Growing(growing) = &mut self.memory
            && let Poll::Ready(reservation) = growing.as_mut().poll(cx)
        {
            self.memory = Memory::Held(reservation);
        }
    }

    /// Grows the reservation to `wanted` bytes if necessary.
    fn poll_memory(&mut self, wanted: usize, budget: &Arc<Budget>, on_stall: OnStall, cx: &mut Context<'_>) -> Growth {
        loop {
            let mut reservation = match std::mem::replace(&mut self.memory, Memory::None) {
                Memory::None => Reservation::new(budget),
                Memory::Held(reservation) => reservation,
                Memory::Growing(mut growing) => match growing.as_mut().poll(cx) {
                    Poll::Ready(reservation) => reservation,
                    Poll::Pending => {
                        self.memory = Memory::Growing(growing);
                        return Growth::Waiting;
                    }
                },
            };
            let missing = wanted.saturating_sub(reservation.held());
            if missing == 0 || reservation.try_grow(missing) {
                self.memory = Memory::Held(reservation);
                return Growth::Granted;
            }
            if on_stall == OnStall::Spill && reservation.budget().has_recent_stall() {
                return Growth::Stalled(reservation);
            }
            self.memory = Memory::Growing(Box::pin(async move {
                match on_stall {
                    OnStall::Wait => reservation.grow(missing).await,
                    OnStall::Spill => reservation.grow_unless_stalled(missing).await,
                }
                reservation
            }));
        }
    }

    /// Returns an unfinished frame's reserved bytes and its reservation. Returns `None` if it has none, and while
    /// this connection is itself waiting for memory.
    pub(crate) fn held(&self) -> Option<(usize, &Reservation)> {
        let reading = match &self.memory {
            Memory::Held(reading) => Some(reading),
            Memory::None => None,
            Memory::Growing(_) => return None,
        };
        let held = reading.map_or(0, Reservation::held) + self.ahead.as_ref().map_or(0, Reservation::held);
        (held > 0).then_some((held, reading.or(self.ahead.as_ref())?))
    }
}

/// Returns the low-water mark for a frame of which `missing` bytes have not arrived yet.
fn low_water_for(missing: usize) -> usize {
    let awaited = missing.saturating_sub(LOW_WATER_MARGIN).min(LOW_WATER_MAX);
    (awaited - awaited % LOW_WATER_STEP).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_low_water_mark_is_reached_even_if_tls_holds_a_record() {
        const TLS_RECORD_MAX: usize = 16 * 1024;
        for missing in 0..2 * LOW_WATER_MAX {
            let mark = low_water_for(missing);
            assert!(mark == 1 || mark + TLS_RECORD_MAX <= missing, "{mark} for {missing}");
        }
        assert_eq!(low_water_for(EXPECTED_MAX), LOW_WATER_MAX);
    }
}
