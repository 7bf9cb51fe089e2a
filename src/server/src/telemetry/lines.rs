//! Writes log lines to standard output. Threads put lines into a bounded queue, and one thread writes them. A reader
//! that stalls blocks only that thread.
//!
//! Lines that do not fit are dropped. Their count is logged in their place once the reader resumes. The audit log has
//! its own share of the queue, so that neither a large change nor a flood of other lines displaces the other.

use super::loggers::AUDIT;
use ottla_metadata::audit::ENTRY_BYTES_MAX;
use std::cell::Cell;
use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The maximum size of the queue's ordinary lines. The writer thread may hold a full queue again.
const BYTES_MAX: usize = 1 << 20;
/// The same for the lines of the audit log.
const AUDIT_BYTES_MAX: usize = 4 * ENTRY_BYTES_MAX;
/// The capacity that stays reserved when nothing waits.
const IDLE_BYTES: usize = 4 << 10;
/// The size of the queue at which the writer is woken even within a batch, so that a large batch loses no lines.
const BATCH_BYTES: usize = 128 << 10;
/// How long the end of the process waits for a reader.
const END_TIME_MAX: Duration = Duration::from_secs(1);

pub static LINES: Lines = Lines::new();

thread_local! {
    static BATCH: Cell<Batch> = const { Cell::new(Batch::None) };
}

/// A thread's state in [`Lines::batched`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Batch {
    /// The thread is in no batch, so each line wakes the writer.
    None,
    Empty,
    /// The batch has queued lines, for which the writer has not been woken.
    Unannounced,
}

/// Lines that wait for the thread that writes them.
#[derive(Debug)]
pub struct Lines {
    queue: Mutex<Queue>,
    /// Signals that there is something to write.
    more: Condvar,
    /// Signals that everything is written.
    done: Condvar,
}

#[derive(Debug)]
struct Queue {
    bytes: Vec<u8>,
    /// How many of `bytes` belong to the audit log.
    audit_bytes: usize,
    dropped: u64,
    is_writing: bool,
}

#[derive(Clone, Copy, Debug)]
enum Share {
    Ordinary,
    Audit,
}

impl Lines {
    const fn new() -> Lines {
        let queue = Queue { bytes: Vec::new(), audit_bytes: 0, dropped: 0, is_writing: false };
        Lines { queue: Mutex::new(queue), more: Condvar::new(), done: Condvar::new() }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a line, or counts it as dropped if its share of the queue is full.
    fn push(&self, share: Share, line: &[u8]) {
        let mut queue = self.queue();
        match share {
            Share::Ordinary if queue.bytes.len() - queue.audit_bytes + line.len() <= BYTES_MAX => {}
            Share::Audit if queue.audit_bytes + line.len() <= AUDIT_BYTES_MAX => queue.audit_bytes += line.len(),
            Share::Ordinary | Share::Audit => {
                queue.dropped += 1;
                return;
            }
        }
        queue.bytes.extend_from_slice(line);
        if BATCH.get() != Batch::None && queue.bytes.len() < BATCH_BYTES {
            BATCH.set(Batch::Unannounced);
        } else {
            self.wake(queue);
        }
    }

    /// Runs `work`, which must not block, and wakes the writer once for the lines that it logs. Waking it for each line
    /// costs more than most of the changes that the lines describe.
    pub(crate) fn batched<R>(&self, work: impl FnOnce() -> R) -> R {
        let outer = BATCH.replace(Batch::Empty);
        let result = work();
        if BATCH.replace(outer) == Batch::Unannounced {
            self.wake(self.queue());
        }
        result
    }

    fn wake(&self, queue: MutexGuard<'_, Queue>) {
        // A busy writer looks at the queue before it sleeps.
        let is_asleep = !queue.is_writing;
        drop(queue);
        if is_asleep {
            self.more.notify_one();
        }
    }

    /// Writes queued lines to `out` until the process ends.
    pub fn write_to(&self, mut out: impl Write) {
        let mut bytes = Vec::new();
        loop {
            let mut queue = self.queue();
            queue.is_writing = false;
            while queue.bytes.is_empty() {
                self.done.notify_all();
                queue = self.more.wait(queue).unwrap_or_else(PoisonError::into_inner);
            }
            queue.is_writing = true;
            std::mem::swap(&mut bytes, &mut queue.bytes);
            queue.audit_bytes = 0;
            let dropped = std::mem::take(&mut queue.dropped);
            drop(queue);
            super::report::copy_warnings(&bytes);
            // The node keeps running when its reader is gone.
            let _ = out.write_all(&bytes).and_then(|()| out.flush());
            bytes.clear();
            bytes.shrink_to(IDLE_BYTES);
            if dropped > 0 {
                tracing::warn!(target: "kafka.Kafka$", "{dropped} lines of the log are missing here, because standard output was not read fast enough. Check the program that reads it, or lower the log level.");
            }
        }
    }

    /// Waits until all lines are written, for at most `END_TIME_MAX`.
    pub fn finish(&self) {
        // A panic can interrupt a batch.
        self.wake(self.queue());
        let is_busy = |queue: &mut Queue| queue.is_writing || !queue.bytes.is_empty();
        let _ = self.done.wait_timeout_while(self.queue(), END_TIME_MAX, is_busy);
    }
}

/// Ends the process when its last lines are written.
pub(crate) fn exit(code: i32) -> ! {
    LINES.finish();
    std::process::exit(code)
}

/// The writer for `tracing`, which hands a line over whole.
#[derive(Clone, Copy, Debug)]
pub struct LineWriter(Share);

impl LineWriter {
    /// Returns the writer for the lines of a `tracing` target.
    pub fn of(target: &str) -> LineWriter {
        LineWriter(if target == AUDIT { Share::Audit } else { Share::Ordinary })
    }
}

impl Write for LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES.push(self.0, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    /// Standard output that is read only when the test says so.
    struct Pipe {
        written: mpsc::Sender<Vec<u8>>,
        read: mpsc::Receiver<()>,
    }

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.written.send(bytes.to_vec()).unwrap();
            self.read.recv().map_err(|_| io::ErrorKind::BrokenPipe)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn audit_lines_and_other_lines_do_not_displace_each_other() {
        let shares = [(AUDIT, AUDIT_BYTES_MAX), ("kafka.Kafka$", BYTES_MAX)];
        for order in [shares, [shares[1], shares[0]]] {
            let (lines, line) = (Lines::new(), [b'x'; 1 << 10]);
            for (target, bytes_max) in order {
                (0..=bytes_max / line.len()).for_each(|_| lines.push(LineWriter::of(target).0, &line));
            }
            let queue = lines.queue();
            assert_eq!((queue.bytes.len(), queue.dropped), (AUDIT_BYTES_MAX + BYTES_MAX, 2));
        }
    }

    #[test]
    fn a_batch_is_written_at_its_end_when_it_is_large_or_at_the_exit() {
        static LINES: Lines = Lines::new();
        let (written, lines) = mpsc::channel();
        let (reads, read) = mpsc::channel();
        std::thread::spawn(move || LINES.write_to(Pipe { written, read }));
        let push = |line: &[u8]| LINES.push(Share::Ordinary, line);
        let expect = |expected: &[u8]| {
            assert_eq!(lines.recv().unwrap(), expected);
            reads.send(()).unwrap();
            // Wait until the writer sleeps.
            drop(LINES.done.wait_while(LINES.queue(), |queue| queue.is_writing));
        };
        push(b"alone\n");
        expect(b"alone\n");
        LINES.batched(|| {
            push(b"first\n");
            LINES.batched(|| ());
        });
        expect(b"first\n");
        LINES.batched(|| {
            push(&[b'x'; BATCH_BYTES]);
            expect(&[b'x'; BATCH_BYTES]);
            push(b"last\n");
            reads.send(()).unwrap();
            LINES.finish();
            assert_eq!(lines.recv().unwrap(), b"last\n");
        });
    }

    #[test]
    fn logging_never_blocks_on_the_reader_and_dropped_lines_are_counted() {
        static LINES: Lines = Lines::new();
        let (written, lines) = mpsc::channel();
        let (reads, read) = mpsc::channel();
        std::thread::spawn(move || LINES.write_to(Pipe { written, read }));
        LINES.push(Share::Ordinary, b"first\n");
        assert_eq!(lines.recv().unwrap(), b"first\n");
        // These calls return although the reader has stalled.
        let line = [b'x'; 1 << 10];
        for _ in 0..BYTES_MAX / line.len() + 3 {
            LINES.push(Share::Ordinary, &line);
        }
        LINES.finish();
        assert_eq!(LINES.queue().dropped, 3);
        reads.send(()).unwrap();
        assert_eq!(lines.recv().unwrap().len(), BYTES_MAX);
        assert_eq!(LINES.queue().dropped, 0);
        reads.send(()).unwrap();
        LINES.push(Share::Ordinary, b"last\n");
        assert_eq!(lines.recv().unwrap(), b"last\n");
        // The reader has gone.
        drop(reads);
        LINES.push(Share::Ordinary, b"unheard\n");
        LINES.finish();
        assert!(LINES.queue().bytes.is_empty());
    }
}
