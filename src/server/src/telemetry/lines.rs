//! Writes log lines to standard output. Threads put lines into a bounded queue, and one thread writes them. A reader
//! that stalls blocks only that thread.
//!
//! Lines that do not fit are dropped. Their count is logged in their place once the reader resumes.

use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The maximum size of the queue. The writer thread may hold the same amount again.
const BYTES_MAX: usize = 1 << 20;
/// The capacity that stays reserved when nothing waits.
const IDLE_BYTES: usize = 4 << 10;
/// How long the end of the process waits for a reader.
const END_TIME_MAX: Duration = Duration::from_secs(1);

pub static LINES: Lines = Lines::new();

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
    dropped: u64,
    is_writing: bool,
}

impl Lines {
    const fn new() -> Lines {
        let queue = Queue { bytes: Vec::new(), dropped: 0, is_writing: false };
        Lines { queue: Mutex::new(queue), more: Condvar::new(), done: Condvar::new() }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a line, or counts it as dropped if the queue is full.
    pub(crate) fn push(&self, line: &[u8]) {
        let mut queue = self.queue();
        if queue.bytes.len() + line.len() > BYTES_MAX {
            queue.dropped += 1;
            return;
        }
        queue.bytes.extend_from_slice(line);
        self.more.notify_one();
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
#[derive(Clone, Copy, Debug, Default)]
pub struct LineWriter;

impl Write for LineWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES.push(line);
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
    fn logging_never_blocks_on_the_reader_and_dropped_lines_are_counted() {
        static LINES: Lines = Lines::new();
        let (written, lines) = mpsc::channel();
        let (reads, read) = mpsc::channel();
        std::thread::spawn(move || LINES.write_to(Pipe { written, read }));
        LINES.push(b"first\n");
        assert_eq!(lines.recv().unwrap(), b"first\n");
        // These calls return although the reader has stalled.
        let line = [b'x'; 1 << 10];
        for _ in 0..BYTES_MAX / line.len() + 3 {
            LINES.push(&line);
        }
        LINES.finish();
        assert_eq!(LINES.queue().dropped, 3);
        reads.send(()).unwrap();
        assert_eq!(lines.recv().unwrap().len(), BYTES_MAX);
        assert_eq!(LINES.queue().dropped, 0);
        reads.send(()).unwrap();
        LINES.push(b"last\n");
        assert_eq!(lines.recv().unwrap(), b"last\n");
        // The reader has gone.
        drop(reads);
        LINES.push(b"unheard\n");
        LINES.finish();
        assert!(LINES.queue().bytes.is_empty());
    }
}
