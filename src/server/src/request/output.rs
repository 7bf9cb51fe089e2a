//! A connection's pending output: response frames as pieces of memory and ranges of files.
//!
//! Owner: the connection's task. A large range is sent from the page cache with `sendfile`, unless there is TLS. Other
//! ranges are read when the socket is writable, through one buffer of at most `CHUNK` bytes, so that a peer that reads
//! slowly, or not at all, costs a chunk and not what it asked for. Data in memory, that buffer included, is counted in
//! the node's budget (see [`crate::limits::budget`]); once responses take half of it, the buffers are of `CHUNK_MIN`
//! bytes. Data that is not in the page cache is read on the blocking pool: a disk never blocks the other connections of
//! a worker.

use super::read_ahead::ReadAhead;
use crate::limits::budget::Budget;
use crate::limits::disk_reads;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_disk::File;
use ottla_os::socket::{SENDS_FILES, WRITE_BYTES_MAX, send_before_file, send_file};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncWrite, Interest};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// The most that is read from files ahead of the socket.
const CHUNK: usize = 256 * 1024;
/// The size of a chunk while many responses are unsent.
const CHUNK_MIN: usize = 16 * 1024;
/// Pieces of memory up to this size are copied rather than written in place.
const COPY_MAX: usize = 4 * 1024;
/// The maximum number of buffers in one system call.
const SLICES_MAX: usize = 64;

/// The minimum size of a range for `sendfile`. Smaller ranges are copied, so that several of them and the bytes between
/// them take one system call.
const SENDFILE_MIN: usize = 16 * 1024;
/// A range up to this size is taken to be in the page cache if its first and its last byte are.
const CACHED_MAX: usize = 1024 * 1024;

/// How long a peer may still need for a response with a deleted file. It must cover the request timeouts of clients,
/// because compaction can replace a segment during every attempt of a slow consumer.
const DELETED_FILE_TIME: Duration = Duration::from_secs(60);

/// A piece of a response.
#[derive(Clone, Debug)]
pub enum Part {
    Bytes(Bytes),
    FileRange { file: Arc<dyn File>, position: u64, len: usize },
}

impl Part {
    pub fn len(&self) -> usize {
        match self {
            Part::Bytes(bytes) => bytes.len(),
            Part::FileRange { len, .. } => *len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn memory(&self) -> usize {
        match self {
            Part::Bytes(bytes) => bytes.len(),
            Part::FileRange { .. } => 0,
        }
    }
}

/// A response frame that is being encoded. Fields are written to [`FrameBuilder::buf`], and records are added as they
/// are.
#[derive(Debug)]
pub struct FrameBuilder {
    /// Everything up to the first part that was put; the size is patched into it at the end.
    head: Option<BytesMut>,
    parts: Vec<Part>,
    buf: BytesMut,
    /// Bytes in `head` and `parts`.
    len: usize,
}

impl FrameBuilder {
    /// A frame that starts with `start`, whose first four bytes are reserved for its size.
    pub(crate) fn new(start: BytesMut) -> FrameBuilder {
        FrameBuilder { head: None, parts: Vec::with_capacity(4), buf: start, len: 0 }
    }

    /// Returns the buffer for the next fields.
    pub(crate) fn buf(&mut self) -> &mut BytesMut {
        &mut self.buf
    }

    /// Reserves capacity for `text_bytes`, and for those of `parts` that will be copied, so that the frame is not
    /// reallocated as it grows.
    pub(crate) fn reserve<'a>(&mut self, text_bytes: usize, parts: impl Iterator<Item = &'a Part>) {
        let copied: usize = parts.map(Part::memory).filter(|len| *len <= COPY_MAX).sum();
        self.buf.reserve(text_bytes + copied);
    }

    /// Appends `part`, by reference unless it is small.
    pub(crate) fn put(&mut self, part: Part) {
        self.put_borrowed(&part);
    }

    pub(crate) fn put_borrowed(&mut self, part: &Part) {
        match part {
            Part::Bytes(bytes) if bytes.len() <= COPY_MAX => self.buf.put_slice(bytes),
            part => {
                let fields = self.buf.split();
                self.push_fields(fields);
                self.len += part.len();
                self.parts.push(part.clone());
            }
        }
    }

    fn push_fields(&mut self, buf: BytesMut) {
        self.len += buf.len();
        match &self.head {
            None => self.head = Some(buf),
            Some(_) if buf.is_empty() => {}
            Some(_) => self.parts.push(Part::Bytes(buf.freeze())),
        }
    }

    /// Writes the size into the first four bytes. Returns `None` if the size does not fit.
    pub(crate) fn finish(mut self) -> Option<Vec<Part>> {
        let fields = std::mem::take(&mut self.buf);
        self.push_fields(fields);
        let mut head = self.head?;
        let size = i32::try_from(self.len.checked_sub(4)?).ok()?;
        *head.first_chunk_mut::<4>()? = size.to_be_bytes();
        self.parts.insert(0, Part::Bytes(head.freeze()));
        Some(self.parts)
    }
}

/// A connection's queue of unsent responses.
#[derive(Debug)]
pub struct Output {
    parts: VecDeque<Part>,
    /// Bytes in `parts` and `chunk`.
    len: usize,
    /// The buffer for bytes that were read from files or copied. `chunk[chunk_at..]` has not been written yet.
    chunk: Vec<u8>,
    chunk_at: usize,
    /// The running disk read of the next chunk.
    reading: Option<JoinHandle<io::Result<Vec<u8>>>>,
    budget: Arc<Budget>,
    /// The bytes of the parts that were counted in the budget.
    counted: usize,
    /// The bytes counted in the budget for the chunk, or for the one that is being read.
    chunk_counted: usize,
    /// The bytes that TLS has taken and the socket has not. They are part of `len`, and counted in the budget.
    unflushed: usize,
    /// How much of the first range of a file was found in the page cache, and is not sent yet.
    cached: usize,
    /// The running disk read that brings that range into the page cache.
    caching: Option<JoinHandle<io::Result<()>>>,
    /// Whether such a read has failed, or its pages were evicted at once. The rest of the output is then copied.
    cannot_cache: bool,
    read_ahead: ReadAhead,
}

impl Output {
    pub(crate) fn new(budget: &Arc<Budget>) -> Output {
        Output {
            parts: VecDeque::new(),
            len: 0,
            chunk: Vec::new(),
            chunk_at: 0,
            reading: None,
            budget: Arc::clone(budget),
            counted: 0,
            chunk_counted: 0,
            unflushed: 0,
            cached: 0,
            caching: None,
            cannot_cache: false,
            read_ahead: ReadAhead::default(),
        }
    }

    /// Bytes still to be written.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether a peer that reads `moved` bytes per `time` would keep the disk space of a deleted file in use for too
    /// long. This may ask the file system.
    pub(crate) fn delays_deletion(&self, moved: usize, time: Duration) -> bool {
        let is_slow = moved as u128 * DELETED_FILE_TIME.as_millis() < self.len as u128 * time.as_millis();
        is_slow && self.parts.iter().any(|part| matches!(part, Part::FileRange { file, .. } if file.is_deleted()))
    }

    /// Whether closing the connection would free memory that other responses need. Below the budget's ceiling, a peer
    /// that holds little, such as a slow reader of files, does not count.
    pub(crate) fn holds_needed_memory(&self) -> bool {
        let holds_little = self.counted + self.chunk_counted + self.unflushed <= 4 * CHUNK_MIN;
        self.budget.outgoing() > if holds_little { self.budget.ceiling() } else { self.budget.limit() }
    }

    pub(crate) fn push(&mut self, part: Part) {
        if part.is_empty() {
            return;
        }
        self.len += part.len();
        self.counted += part.memory();
        self.budget.add_outgoing(part.memory());
        self.parts.push_back(part);
    }

    /// Writes like [`Output::poll_write`], but uses `sendfile` where possible.
    pub(crate) fn poll_send(&mut self, cx: &mut Context<'_>, socket: &mut TcpStream) -> Poll<io::Result<usize>> {
        while self.chunk_at == self.chunk.len() && self.reading.is_none() && ready!(self.poll_cached_file(cx))? {
            ready!(socket.poll_write_ready(cx))?;
            match socket.try_io(Interest::WRITABLE, || self.send(socket)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(n @ 1..) => {
                    self.written(n);
                    return Poll::Ready(Ok(n));
                }
                // Fall back to a buffered write, which shows whether the file or the socket has failed.
                _ => break,
            }
        }
        self.cached = 0;
        self.poll_write(cx, socket)
    }

    /// Whether the next part, or the one after a header, can be sent with `sendfile`. Waits until it is in the page
    /// cache.
    fn poll_cached_file(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        while self.cached == 0 && SENDS_FILES {
            let range = self.parts.iter().take(2).find(|part| matches!(part, Part::FileRange { .. }));
            let Some(Part::FileRange { file, position, len: len @ SENDFILE_MIN.. }) = range else { break };
            if file.as_std().is_none() {
                break;
            }
            if let Some(caching) = &mut self.caching {
                // The page cache itself tells whether the read has succeeded.
                let _ = ready!(Pin::new(caching).poll(cx));
            }
            let was_read = self.caching.take().is_some();
            let (position, len) = (*position, (*len).min(CACHED_MAX));
            let is_cached = |at: u64| file.read_at_now(&mut [0], at).map(|read| read == Some(1));
            if is_cached(position)? && is_cached(position + len as u64 - 1)? {
                self.cached = len;
                if was_read {
                    self.read_ahead.start(file, position + len as u64);
                }
            } else if was_read || self.cannot_cache {
                self.cannot_cache = true;
                break;
            } else {
                let file = Arc::clone(file);
                self.caching = Some(disk_reads::spawn(move || file.cache(position, len)));
            }
        }
        Poll::Ready(Ok(self.cached > 0))
    }

    fn send(&mut self, socket: &TcpStream) -> io::Result<usize> {
        match self.parts.front_mut() {
            Some(Part::Bytes(head)) => {
                // The head waits for the records, so that they share a packet.
                let n = send_before_file(socket, head)?;
                self.advance(n);
                Ok(n)
            }
            Some(Part::FileRange { file, position, len }) => {
                let file = file.as_std().ok_or(io::ErrorKind::Unsupported)?;
                let n = send_file(socket, file, position, self.cached)?;
                self.cached -= n;
                self.read_ahead.on_sent(n);
                *len -= n;
                if *len == 0 {
                    self.pop();
                }
                Ok(n)
            }
            None => Ok(0),
        }
    }

    /// Writes as much as the socket takes; ready with the number of bytes, which is not 0, or an error. A file that turns out
    /// to be shorter than planned is an error: its length has been announced.
    pub(crate) fn poll_write<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
    ) -> Poll<io::Result<usize>> {
        let n = if self.unflushed > 0 { self.unflushed } else { ready!(self.poll_hand_over(cx, stream))? };
        let is_flushed = Pin::new(stream).poll_flush(cx)?.is_ready();
        match (is_flushed, std::mem::replace(&mut self.unflushed, if is_flushed { 0 } else { n })) {
            (false, 0) => self.budget.add_outgoing(n),
            (true, 1..) => self.budget.sub_outgoing(n),
            _ => {}
        }
        if !is_flushed {
            return Poll::Pending;
        }
        self.written(n);
        Poll::Ready(Ok(n))
    }

    fn written(&mut self, n: usize) {
        self.len -= n;
        if self.len == 0 {
            // An idle connection holds no buffer.
            self.chunk = Vec::new();
            self.chunk_at = 0;
            self.count_chunk(0);
            self.cannot_cache = false;
        }
    }

    fn poll_hand_over<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
    ) -> Poll<io::Result<usize>> {
        if self.chunk_at == self.chunk.len() && self.starts_with_file() {
            ready!(self.poll_fill(cx))?;
        }
        let n = if self.chunk_at < self.chunk.len() {
            let n = ready!(Pin::new(stream).poll_write(cx, &self.chunk[self.chunk_at..]))?;
            self.chunk_at += n;
            n
        } else {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let count = self.gather(&mut slices, WRITE_BYTES_MAX);
            let n = ready!(Pin::new(stream).poll_write_vectored(cx, &slices[..count]))?;
            self.advance(n);
            n
        };
        Poll::Ready(if n == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(n) })
    }

    /// Fills `slices` with at most `remaining` bytes of the leading parts that are in memory. Returns how many it
    /// filled.
    fn gather<'a>(&'a self, slices: &mut [IoSlice<'a>], mut remaining: usize) -> usize {
        let mut count = 0;
        for (slice, part) in slices.iter_mut().zip(&self.parts) {
            let (Part::Bytes(bytes), 1..) = (part, remaining) else { break };
            *slice = IoSlice::new(&bytes[..bytes.len().min(remaining)]);
            remaining -= slice.len();
            count += 1;
        }
        count
    }

    /// Sets the bytes that are charged to the budget for the chunk.
    fn count_chunk(&mut self, bytes: usize) {
        self.budget.add_outgoing(bytes);
        self.budget.sub_outgoing(std::mem::replace(&mut self.chunk_counted, bytes));
    }

    fn chunk_bytes_max(&self) -> usize {
        let of_others = self.budget.outgoing().saturating_sub(self.chunk_counted);
        if of_others < self.budget.limit() / 2 { CHUNK } else { CHUNK_MIN }
    }

    /// Whether the next part is a file range, possibly after a few bytes that can be sent with it.
    fn starts_with_file(&self) -> bool {
        let mut ahead = 0;
        for part in self.parts.iter().take(SLICES_MAX) {
            match part {
                Part::FileRange { .. } => return true,
                Part::Bytes(bytes) => ahead += bytes.len(),
            }
            if ahead > COPY_MAX {
                return false;
            }
        }
        false
    }

    /// Fills the chunk: with what is in the page cache, or, if nothing is, from the disk.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.reading.is_none() {
            let max = self.chunk_bytes_max();
            self.fill(max)?;
            if !self.chunk.is_empty() {
                return Poll::Ready(Ok(()));
            }
        }
        // Read as many bytes as were charged to the budget for the chunk.
        let max = self.chunk_counted;
        let Some(Part::FileRange { file, position, len }) = self.parts.front_mut() else { return Poll::Ready(Ok(())) };
        let reading = self.reading.get_or_insert_with(|| {
            self.chunk = Vec::new();
            let file = Arc::clone(file);
            let position = *position;
            let n = (*len).min(max);
            disk_reads::spawn(move || {
                let mut chunk = vec![0; n];
                file.read_exact_at(&mut chunk, position).map(|()| chunk)
            })
        });
        let read = ready!(Pin::new(reading).poll(cx));
        self.reading = None;
        self.chunk = read.map_err(io::Error::other)??;
        self.chunk_at = 0;
        *position += self.chunk.len() as u64;
        *len -= self.chunk.len();
        if *len == 0 {
            self.pop();
        }
        Poll::Ready(Ok(()))
    }

    /// Fills the chunk with up to `max` bytes that are available without blocking.
    fn fill(&mut self, max: usize) -> io::Result<()> {
        self.chunk_at = 0;
        if self.chunk.capacity() > max {
            self.chunk = Vec::new();
        }
        let max = self.len.min(max);
        // The last chunk is written over, not cleared first.
        self.chunk.reserve_exact(max.saturating_sub(self.chunk.len()));
        self.chunk.resize(max, 0);
        self.count_chunk(self.chunk.capacity());
        let filled = self.fill_chunk();
        self.chunk.truncate(*filled.as_ref().unwrap_or(&0));
        filled.map(drop)
    }

    /// Returns how many bytes of the chunk were filled.
    fn fill_chunk(&mut self) -> io::Result<usize> {
        let mut at = 0;
        while at < self.chunk.len() {
            let remaining = &mut self.chunk[at..];
            match self.parts.front_mut() {
                Some(Part::Bytes(bytes)) if bytes.len() <= COPY_MAX.min(remaining.len()) => {
                    remaining[..bytes.len()].copy_from_slice(bytes);
                    at += bytes.len();
                    self.pop();
                }
                Some(Part::FileRange { file, position, len }) => {
                    let n = (*len).min(remaining.len());
                    let got = match file.read_at_now(&mut remaining[..n], *position)? {
                        Some(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                        Some(got) => got,
                        None => break,
                    };
                    at += got;
                    *position += got as u64;
                    *len -= got;
                    if *len == 0 {
                        self.pop();
                    }
                }
                Some(Part::Bytes(_)) | None => break,
            }
        }
        Ok(at)
    }

    fn advance(&mut self, mut n: usize) {
        while n > 0 {
            let Some(Part::Bytes(bytes)) = self.parts.front_mut() else { return };
            if n < bytes.len() {
                bytes.advance(n);
                self.counted -= n;
                self.budget.sub_outgoing(n);
                return;
            }
            n -= bytes.len();
            self.pop();
        }
    }

    fn pop(&mut self) {
        if let Some(part) = self.parts.pop_front() {
            self.counted -= part.memory();
            self.budget.sub_outgoing(part.memory());
        }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.budget.sub_outgoing(self.counted + self.chunk_counted + self.unflushed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::{DiskStorage, OpenMode, Storage, SyncMode};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::io::AsyncReadExt;

    fn pattern(len: usize, salt: usize) -> Vec<u8> {
        (0..len).map(|i| ((i * 31 + salt) % 251) as u8).collect()
    }

    fn segment(content: &[u8]) -> (tempfile::TempDir, Arc<dyn File>) {
        let dir = tempfile::tempdir().unwrap();
        let file = DiskStorage::new(SyncMode::Ephemeral).open(&dir.path().join("segment"), OpenMode::Create).unwrap();
        file.write_all_at(content, 0).unwrap();
        (dir, file)
    }

    #[test]
    fn only_a_reader_that_needs_over_a_minute_for_a_removed_file_delays_its_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let storage = DiskStorage::new(SyncMode::Ephemeral);
        let [live, renamed] = ["segment", "segment.deleted"].map(|name| dir.path().join(name));
        let mut output = Output::new(&Budget::new(1 << 20));
        output.push(Part::FileRange { file: storage.open(&live, OpenMode::Create).unwrap(), position: 0, len: 60 });
        let delays = |moved| output.delays_deletion(moved, Duration::from_secs(10));
        storage.rename(&live, &renamed).unwrap();
        assert!(!delays(0));
        storage.remove_file(&renamed).unwrap();
        assert_eq!([0, 9, 10, 60].map(delays), [true, true, false, false]);
    }

    #[test]
    fn one_write_is_limited_in_size() {
        let mut output = Output::new(&Budget::new(1 << 20));
        (0..3).for_each(|salt| output.push(Part::Bytes(pattern(10, salt).into())));
        for (remaining, count, lens) in [(10, 1, [10, 0, 0]), (15, 2, [10, 5, 0]), (usize::MAX, 3, [10; 3])] {
            let mut slices = [IoSlice::new(&[]); 3];
            assert_eq!(output.gather(&mut slices, remaining), count);
            assert_eq!(slices.map(|slice| slice.len()), lens);
        }
    }

    #[tokio::test]
    async fn pieces_of_memory_and_of_files_leave_in_order() {
        let content = pattern(3 * CHUNK, 5);
        let (_dir, file) = segment(&content);

        let budget = Budget::new(1 << 20);
        let mut output = Output::new(&budget);
        let mut expected = Vec::new();
        let memory = |output: &mut Output, expected: &mut Vec<u8>, len: usize| {
            let bytes = pattern(len, len);
            expected.extend_from_slice(&bytes);
            output.push(Part::Bytes(bytes.into()));
        };
        let range = |output: &mut Output, expected: &mut Vec<u8>, from: usize, len: usize| {
            expected.extend_from_slice(&content[from..from + len]);
            output.push(Part::FileRange { file: Arc::clone(&file), position: from as u64, len });
        };
        memory(&mut output, &mut expected, 10);
        range(&mut output, &mut expected, 7, 2 * CHUNK + 3);
        memory(&mut output, &mut expected, 100_000);
        memory(&mut output, &mut expected, 1);
        range(&mut output, &mut expected, 0, 1);
        range(&mut output, &mut expected, 2 * CHUNK, CHUNK);
        for _ in 0..100 {
            memory(&mut output, &mut expected, 3000);
        }
        assert_eq!(output.len(), expected.len());
        assert_eq!(budget.outgoing(), expected.len() - (2 * CHUNK + 3) - 1 - CHUNK);

        let (mut near, mut far) = tokio::io::duplex(10_000);
        let reader = tokio::spawn(async move {
            let mut got = Vec::new();
            far.read_to_end(&mut got).await.unwrap();
            got
        });
        while !output.is_empty() {
            std::future::poll_fn(|cx| output.poll_write(cx, &mut near)).await.unwrap();
        }
        drop(near);
        assert_eq!(reader.await.unwrap(), expected);
        assert_eq!(budget.outgoing(), 0);
    }

    #[tokio::test]
    async fn large_ranges_are_sent_without_a_buffer_and_a_truncated_file_is_an_error() {
        let content = pattern(2 * CACHED_MAX + SENDFILE_MIN + 7, 5);
        let (dir, file) = segment(&content);
        let (mut near, reader) = connect().await;
        ottla_os::socket::configure_accepted(&near, Some(10_000)).unwrap();
        let mut output = Output::new(&Budget::new(1 << 20));
        let push = |output: &mut Output| {
            output.push(Part::Bytes(Bytes::from_static(b"head")));
            output.push(Part::FileRange { file: Arc::clone(&file), position: 7, len: content.len() - 7 });
            output.push(Part::Bytes(Bytes::from_static(b"tail")));
        };
        push(&mut output);
        while !output.is_empty() {
            std::future::poll_fn(|cx| output.poll_send(cx, &mut near)).await.unwrap();
            assert!(output.chunk.capacity() == 0 || !SENDS_FILES);
        }
        push(&mut output);
        assert_eq!(std::future::poll_fn(|cx| output.poll_send(cx, &mut near)).await.unwrap(), 4);
        let cut = dir.path().join("segment");
        std::fs::OpenOptions::new().write(true).open(cut).unwrap().set_len(0).unwrap();
        let error = std::future::poll_fn(|cx| output.poll_send(cx, &mut near)).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        drop(near);
        assert!(reader.await.unwrap() == [b"head", &content[7..], b"tail", b"head"].concat());
    }

    #[tokio::test]
    async fn bytes_buffered_before_the_socket_are_counted_as_unsent() {
        let budget = Budget::new(1 << 20);
        let mut output = Output::new(&budget);
        output.push(Part::Bytes(pattern(5_000, 1).into()));
        let (near, mut far) = tokio::io::duplex(1_000);
        let mut buffered = tokio::io::BufWriter::with_capacity(8_000, near);
        let mut cx = Context::from_waker(std::task::Waker::noop());
        for _ in 0..4 {
            assert!(output.poll_write(&mut cx, &mut buffered).is_pending());
            assert_eq!((output.len(), budget.outgoing()), (5_000, 5_000));
            far.read_exact(&mut [0; 1_000]).await.unwrap();
        }
        assert!(matches!(output.poll_write(&mut cx, &mut buffered), Poll::Ready(Ok(5_000))));
        assert_eq!((output.len(), budget.outgoing()), (0, 0));
    }

    #[tokio::test]
    async fn a_file_that_is_too_short_is_an_error_and_what_is_dropped_is_not_counted() {
        let (_dir, file) = segment(&[]);
        let budget = Budget::new(1 << 20);
        let mut output = Output::new(&budget);
        output.push(Part::Bytes(Bytes::from_static(b"head")));
        output.push(Part::FileRange { file, position: 0, len: 10 });
        output.push(Part::Bytes(Bytes::from_static(b"tail")));
        let (mut near, _far) = tokio::io::duplex(10_000);
        if !ottla_os::file::READS_CACHED {
            // The head leaves before the file is read.
            assert_eq!(std::future::poll_fn(|cx| output.poll_write(cx, &mut near)).await.unwrap(), 4);
        }
        let result = std::future::poll_fn(|cx| output.poll_write(cx, &mut near)).await;
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert!(budget.outgoing() >= 4);
        drop(output);
        assert_eq!(budget.outgoing(), 0);
    }

    #[tokio::test]
    async fn buffers_of_stalled_peers_are_counted_and_shrink_when_there_are_many() {
        const PEERS: usize = 100;
        let (_dir, file) = segment(&pattern(2 * CHUNK, 1));
        let budget = Budget::new(8 * CHUNK);
        let mut peers = Vec::new();
        for _ in 0..PEERS {
            let mut output = Output::new(&budget);
            output.push(Part::FileRange { file: Arc::clone(&file), position: 0, len: 2 * CHUNK });
            let (mut near, far) = tokio::io::duplex(1);
            // The first byte is taken, no more.
            assert_eq!(std::future::poll_fn(|cx| output.poll_write(cx, &mut near)).await.unwrap(), 1);
            peers.push((output, near, far));
        }
        let held: usize = peers.iter().map(|(output, ..)| output.chunk.capacity()).sum();
        assert_eq!(budget.outgoing(), held);
        assert_eq!(held, 4 * CHUNK + (PEERS - 4) * CHUNK_MIN);
        drop(peers);
        assert_eq!(budget.outgoing(), 0);
    }

    #[test]
    fn below_the_ceiling_only_a_peer_that_holds_much_memory_is_in_the_way() {
        let budget = Budget::lowered(2 * CHUNK, 4 * CHUNK);
        let holding = |bytes: usize| {
            let mut output = Output::new(&budget);
            output.push(Part::Bytes(vec![0; bytes].into()));
            output
        };
        let peers = [holding(CHUNK_MIN), holding(CHUNK)];
        for (others, expected) in [(0, [false, false]), (CHUNK, [false, true]), (3 * CHUNK, [true, true])] {
            let _others = holding(others);
            assert_eq!(peers.each_ref().map(Output::holds_needed_memory), expected, "{others}");
        }
    }

    /// A file of which the page cache holds only some pieces.
    #[derive(Debug)]
    struct Cold {
        content: Vec<u8>,
        warm: Vec<std::ops::Range<u64>>,
        waited: AtomicUsize,
    }

    impl File for Cold {
        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            assert!(tokio::runtime::Handle::try_current().is_ok());
            assert_ne!(std::thread::current().name(), Some("worker"), "a worker waits for a disk");
            self.waited.fetch_add(buf.len(), Ordering::Relaxed);
            let rest = &self.content[offset as usize..];
            let n = rest.len().min(buf.len());
            buf[..n].copy_from_slice(&rest[..n]);
            Ok(n)
        }

        fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
            let Some(warm) = self.warm.iter().find(|range| range.contains(&offset)) else { return Ok(None) };
            let n = buf.len().min((warm.end - offset) as usize);
            buf[..n].copy_from_slice(&self.content[offset as usize..][..n]);
            Ok(Some(n))
        }

        fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn len(&self) -> io::Result<u64> {
            Ok(self.content.len() as u64)
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            unreachable!()
        }
    }

    #[test]
    fn uncached_ranges_are_read_on_another_thread() {
        let worker = std::thread::Builder::new().name("worker".into()).spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let content = pattern(2 * CHUNK + 10, 3);
                let warm = vec![100..200, 5_000..9_000];
                let file = Arc::new(Cold { content: content.clone(), warm, waited: AtomicUsize::new(0) });
                let mut output = Output::new(&Budget::new(1 << 20));
                output.push(Part::Bytes(Bytes::from_static(b"head")));
                let mut expected = b"head".to_vec();
                for (from, len) in [(0, 2 * CHUNK + 10), (100, 50), (150, 100), (5_000, 4_000)] {
                    expected.extend_from_slice(&content[from..from + len]);
                    output.push(Part::FileRange { file: file.clone(), position: from as u64, len });
                }
                let mut got = Vec::new();
                while !output.is_empty() {
                    std::future::poll_fn(|cx| output.poll_write(cx, &mut Pin::new(&mut got))).await.unwrap();
                }
                assert!(got == expected);
                // The disk reads cover all of the first range, and the cold half of the third.
                assert_eq!(file.waited.load(Ordering::Relaxed), 2 * CHUNK + 10 + 50);
            });
        });
        worker.unwrap().join().unwrap();
    }

    /// A real file that counts as evicted, except for what [`File::cache`] has read.
    #[derive(Debug)]
    struct Evicted {
        file: Arc<dyn File>,
        can_cache: bool,
        cached_end: AtomicUsize,
        attempts: AtomicUsize,
    }

    impl Evicted {
        fn new(file: &Arc<dyn File>, can_cache: bool) -> Arc<Evicted> {
            let [cached_end, attempts] = Default::default();
            Arc::new(Evicted { file: Arc::clone(file), can_cache, cached_end, attempts })
        }
    }

    /// Returns a socket, and a task that reads from its peer until it is closed.
    async fn connect() -> (TcpStream, JoinHandle<Vec<u8>>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        let reader = tokio::spawn(async move {
            let mut got = Vec::new();
            far.read_to_end(&mut got).await.map(|_| got).unwrap()
        });
        (near, reader)
    }

    impl File for Evicted {
        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            assert!(!self.can_cache || !SENDS_FILES, "the range is copied");
            self.file.read_at(buf, offset)
        }

        fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
            let is_cached = offset as usize + buf.len() <= self.cached_end.load(Ordering::Relaxed);
            is_cached.then(|| self.file.read_at(buf, offset)).transpose()
        }

        fn cache(&self, offset: u64, len: usize) -> io::Result<()> {
            self.attempts.fetch_add(1, Ordering::Relaxed);
            if !self.can_cache {
                return Err(io::ErrorKind::Unsupported.into());
            }
            self.file.cache(offset, len).map(|()| self.cached_end.store(offset as usize + len, Ordering::Relaxed))
        }

        fn as_std(&self) -> Option<&std::fs::File> {
            self.file.as_std()
        }

        fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn len(&self) -> io::Result<u64> {
            self.file.len()
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&self) -> io::Result<()> {
            unreachable!()
        }
    }

    #[tokio::test]
    async fn an_evicted_range_is_cached_and_sent_or_else_copied() {
        let content = pattern(3 * CACHED_MAX, 9);
        let (_dir, file) = segment(&content);
        for (can_cache, attempts) in [(true, 3), (false, 1)] {
            let (mut near, reader) = connect().await;
            let file = Evicted::new(&file, can_cache);
            let mut output = Output::new(&Budget::new(1 << 20));
            output.push(Part::Bytes(Bytes::from_static(b"head")));
            output.push(Part::FileRange { file: file.clone(), position: 7, len: content.len() - 7 });
            while !output.is_empty() {
                std::future::poll_fn(|cx| output.poll_send(cx, &mut near)).await.unwrap();
            }
            drop(near);
            assert!(reader.await.unwrap() == [b"head", &content[7..]].concat());
            assert_eq!(file.attempts.load(Ordering::Relaxed), if SENDS_FILES { attempts } else { 0 });
        }
    }

    /// Fetches `count` ranges of 1 MiB from an evicted file, each `step` MiB after the one before. Returns how many of
    /// them were missing, and how many MiB were read from disk.
    async fn fetch_evicted(count: usize, step: usize) -> (usize, usize) {
        let (_dir, file) = segment(&[]);
        file.set_len((count * step * CACHED_MAX) as u64).unwrap();
        let file = Evicted::new(&file, true);
        let (mut near, reader) = connect().await;
        let mut output = Output::new(&Budget::new(1 << 20));
        let mut missing = 0;
        for position in (0..count).map(|index| index * step * CACHED_MAX) {
            missing += usize::from(file.cached_end.load(Ordering::Relaxed) < position + CACHED_MAX);
            output.push(Part::FileRange { file: file.clone(), position: position as u64, len: CACHED_MAX });
            while !output.is_empty() {
                std::future::poll_fn(|cx| output.poll_send(cx, &mut near)).await.unwrap();
            }
            output.read_ahead.finish().await;
        }
        drop(near);
        assert_eq!(reader.await.unwrap().len(), count * CACHED_MAX);
        (missing, file.attempts.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn a_sequential_reader_finds_most_ranges_read_ahead() {
        // Six ranges earn the first readahead. After them, one of seven is missing.
        assert_eq!(fetch_evicted(6 + 3 * 7, 1).await, if SENDS_FILES { (6 + 3, 27) } else { (27, 0) });
    }

    #[tokio::test]
    async fn a_reader_that_seeks_wastes_no_more_than_it_reads() {
        assert_eq!(fetch_evicted(19, 10).await, (19, if SENDS_FILES { 19 + 18 } else { 0 }));
    }

    #[test]
    fn a_frame_is_split_only_around_large_parts() {
        let mut frame = FrameBuilder::new(BytesMut::from(&[0, 0, 0, 0, 1][..]));
        frame.put(Part::Bytes(Bytes::from_static(b"small")));
        frame.put(Part::Bytes(vec![7; COPY_MAX + 1].into()));
        frame.buf().put_slice(b"end");
        let parts = frame.finish().unwrap();
        let lens: Vec<usize> = parts.iter().map(Part::len).collect();
        assert_eq!(lens, [10, COPY_MAX + 1, 3]);
        let Part::Bytes(head) = &parts[0] else { panic!("the head should be in memory") };
        assert_eq!(head[..4], (6 + COPY_MAX as i32 + 1 + 3).to_be_bytes());
    }
}
