//! A [`Storage`] that counts the calls that are under way on each disk, so that the watchdog (`boot::watchdog`) sees
//! one that does not return. A disk is a log directory, or the metadata log.
//!
//! Any thread calls it. A call costs two atomic additions and reads no clock.
//!
//! Invariants
//! - The first call after a quiet time wakes the watchdog. An idle node is not watched.
//! - No worker of a runtime waits for a [`File::read_at`] that misses the page cache: another thread takes over its
//!   tasks. That needs Linux and a file system that can tell a miss.
//! - A sync or a removal may legitimately take long. It counts only where a request waits for it: in the metadata log,
//!   and inside [`awaited`]. During any other [`File::sync`], another thread takes over a worker's tasks.

use super::blocking::off_worker;
use ottla_disk::{DirEntry, File, OpenMode, Space, Storage};
use ottla_os::file::READS_CACHED;
use ottla_replication::progress::PendingIo;
use std::cell::Cell;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use tokio::sync::Notify;

thread_local! {
    static IS_AWAITED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, whose syncs hold up clients or replication.
pub fn awaited<R>(work: impl FnOnce() -> R) -> R {
    let before = IS_AWAITED.replace(true);
    let result = work();
    IS_AWAITED.set(before);
    result
}

/// Counts the running calls in two generations. New calls join the young generation. The generations swap when the old
/// one is empty.
#[derive(Debug, Default)]
struct Pending {
    counts: [AtomicUsize; 2],
    young: AtomicUsize,
}

impl Pending {
    /// Whether a call from before the last check is still under way.
    fn look(&self) -> bool {
        let old = 1 - self.young.load(Relaxed);
        let lasts = self.counts[old].load(SeqCst) > 0;
        if !lasts {
            self.young.store(old, Relaxed);
        }
        lasts
    }

    fn count(&self) -> usize {
        self.counts.iter().map(|count| count.load(SeqCst)).sum()
    }
}

#[derive(Debug, Default)]
struct Disk {
    path: PathBuf,
    calls: Pending,
    syncs: Pending,
    is_slow: AtomicBool,
}

/// The disks of a node: its log directories in their order, then the metadata log.
#[derive(Debug)]
pub struct Disks {
    disks: Vec<Disk>,
    /// The maximum number of workers that may block on one disk. No limit is needed while the spare worker sleeps.
    inline_max: AtomicUsize,
    is_watched: AtomicBool,
    woken: Notify,
}

impl Disks {
    pub fn new(log_dirs: impl Iterator<Item = PathBuf>, metadata_log: PathBuf) -> Arc<Disks> {
        let disks = log_dirs.chain([metadata_log]).map(|path| Disk { path, ..Disk::default() }).collect();
        let inline_max = AtomicUsize::new(usize::MAX);
        Arc::new(Disks { disks, inline_max, is_watched: AtomicBool::new(false), woken: Notify::new() })
    }

    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.disks.iter().map(|disk| &*disk.path)
    }

    /// Returns each disk's I/O that is pending since the last check. Only the watchdog may call this.
    pub fn look(&self) -> Vec<PendingIo> {
        let look = |disk: &Disk| {
            let lasting = PendingIo { call: disk.calls.look(), sync: disk.syncs.look() };
            disk.is_slow.store(lasting.call, Relaxed);
            lasting
        };
        self.disks.iter().map(look).collect()
    }

    /// Limits the workers that may block on one disk to `workers`, so that another worker is always free.
    pub fn keep_a_worker_free(&self, workers: usize) {
        self.inline_max.store(workers, Relaxed);
    }

    /// Returns when a call is under way, or has begun since this was called.
    pub async fn used(&self) {
        self.is_watched.store(false, SeqCst);
        if self.disks.iter().all(|disk| disk.calls.count() + disk.syncs.count() == 0) {
            self.woken.notified().await;
        }
        self.is_watched.store(true, SeqCst);
    }

    /// Returns the index of the disk that contains `path`. The longest match wins, because the metadata log or a log
    /// directory may be inside another log directory.
    fn of(&self, path: &Path) -> Option<usize> {
        let around = (0..self.disks.len()).filter(|at| path.starts_with(&self.disks[*at].path));
        around.max_by_key(|at| self.disks[*at].path.as_os_str().len())
    }

    fn call<R>(&self, disk: Option<usize>, call: impl FnOnce() -> R) -> R {
        match disk.map(|at| &self.disks[at]) {
            Some(disk) => self.count(disk, &disk.calls, call),
            None => call(),
        }
    }

    /// Returns the disk if a request waits for this thread's syncs on it.
    fn awaited_disk(&self, disk: Option<usize>) -> Option<&Disk> {
        disk.filter(|at| at + 1 == self.disks.len() || IS_AWAITED.get()).map(|at| &self.disks[at])
    }

    fn sync<R>(&self, disk: Option<usize>, sync: impl FnOnce() -> R) -> R {
        match self.awaited_disk(disk) {
            Some(disk) => self.count(disk, &disk.syncs, sync),
            None => sync(),
        }
    }

    fn count<R>(&self, disk: &Disk, pending: &Pending, call: impl FnOnce() -> R) -> R {
        let count = &pending.counts[pending.young.load(Relaxed)];
        count.fetch_add(1, SeqCst);
        if !self.is_watched.load(SeqCst) && !self.is_watched.swap(true, SeqCst) {
            self.woken.notify_one();
        }
        let inline_max = self.inline_max.load(Relaxed);
        let is_crowded = inline_max != usize::MAX && disk.calls.count() + disk.syncs.count() > inline_max;
        let result = if is_crowded || disk.is_slow.load(Relaxed) { off_worker(call) } else { call() };
        count.fetch_sub(1, SeqCst);
        result
    }
}

#[derive(Debug)]
pub struct WatchedStorage {
    pub storage: Arc<dyn Storage>,
    pub disks: Arc<Disks>,
}

impl WatchedStorage {
    fn call<R>(&self, path: &Path, call: impl FnOnce() -> R) -> R {
        self.disks.call(self.disks.of(path), call)
    }

    fn sync<R>(&self, path: &Path, sync: impl FnOnce() -> R) -> R {
        self.disks.sync(self.disks.of(path), sync)
    }
}

impl Storage for WatchedStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let disk = self.disks.of(path);
        let file = self.disks.call(disk, || self.storage.open(path, mode))?;
        Ok(Arc::new(WatchedFile { file, disks: Arc::clone(&self.disks), disk }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.sync(path, || self.storage.read_dir(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.call(path, || self.storage.create_dir_all(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.sync(path, || self.storage.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.sync(path, || self.storage.remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call(to, || self.storage.rename(from, to))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.sync(path, || self.storage.sync_dir(path))
    }

    fn exists(&self, path: &Path) -> bool {
        self.call(path, || self.storage.exists(path))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.storage.sync_all(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.call(path, || self.storage.space(path))
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.call(path, || self.storage.create_private(path))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.sync(path, || self.storage.read(path))
    }

    fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.sync(path, || self.storage.write_atomically(path, content))
    }
}

struct WatchedFile {
    file: Arc<dyn File>,
    disks: Arc<Disks>,
    disk: Option<usize>,
}

impl std::fmt::Debug for WatchedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.file.fmt(f)
    }
}

impl File for WatchedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disks.call(self.disk, || {
            if !READS_CACHED {
                return self.file.read_at(buf, offset);
            }
            // A short read is repeated, so that the result is short only at the end of the file.
            match self.file.read_at_now(buf, offset)? {
                Some(read) if read == buf.len() => Ok(read),
                _ => off_worker(|| self.file.read_at(buf, offset)),
            }
        })
    }

    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.file.read_at_now(buf, offset)
    }

    fn cache(&self, offset: u64, len: usize) -> io::Result<()> {
        self.disks.call(self.disk, || self.file.cache(offset, len))
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.disks.call(self.disk, || self.file.write_vectored_at(parts, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.disks.call(self.disk, || self.file.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disks.call(self.disk, || self.file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        if self.disks.awaited_disk(self.disk).is_some() {
            return self.disks.sync(self.disk, || self.file.sync());
        }
        // A roll syncs an entire segment on the appending thread if the background flushes are far behind.
        off_worker(|| self.file.sync())
    }

    fn set_modified_ms(&self, wall_ms: i64) -> io::Result<()> {
        self.disks.call(self.disk, || self.file.set_modified_ms(wall_ms))
    }

    fn is_deleted(&self) -> bool {
        self.disks.call(self.disk, || self.file.is_deleted())
    }

    fn as_std(&self) -> Option<&std::fs::File> {
        self.file.as_std()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    fn disks() -> Arc<Disks> {
        Disks::new(["/a", "/ab"].map(PathBuf::from).into_iter(), "/a/__cluster_metadata-0".into())
    }

    /// A file with one byte in the page cache. A read from its disk blocks until the test releases it.
    #[derive(Debug)]
    struct Cold {
        is_asked: mpsc::Sender<()>,
        may_respond: ottla_base::sync::Mutex<mpsc::Receiver<()>>,
    }

    impl File for Cold {
        fn read_at(&self, buf: &mut [u8], _: u64) -> io::Result<usize> {
            self.is_asked.send(()).unwrap();
            self.may_respond.lock().recv_timeout(Duration::from_secs(120)).map_err(io::Error::other)?;
            buf.fill(7);
            Ok(buf.len())
        }

        fn read_at_now(&self, buf: &mut [u8], _: u64) -> io::Result<Option<usize>> {
            buf[0] = 7;
            Ok(Some(1))
        }

        fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn len(&self) -> io::Result<u64> {
            Ok(2)
        }

        fn set_len(&self, _: u64) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn sync(&self) -> io::Result<()> {
            self.read_at(&mut [], 0).map(drop)
        }
    }

    #[test]
    fn the_only_worker_continues_while_a_sync_waits_for_the_disk() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let ((is_asked, was_asked), (response, may_respond)) = (mpsc::channel(), mpsc::channel());
        let cold = Cold { is_asked, may_respond: ottla_base::sync::Mutex::new(may_respond) };
        let file = WatchedFile { file: Arc::new(cold), disks: disks(), disk: Some(0) };
        let syncing = runtime.spawn(async move { file.sync() });
        was_asked.recv().unwrap();
        runtime.spawn(async move { response.send(()) });
        assert!(runtime.block_on(syncing).unwrap().is_ok());
    }

    #[test]
    fn the_only_worker_continues_while_a_read_waits_for_the_disk() {
        // Without cache-only reads, the storage cannot detect that a read would block.
        if !READS_CACHED {
            return;
        }
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let ((is_asked, was_asked), (response, may_respond)) = (mpsc::channel(), mpsc::channel());
        let cold = Cold { is_asked, may_respond: ottla_base::sync::Mutex::new(may_respond) };
        let file = WatchedFile { file: Arc::new(cold), disks: disks(), disk: Some(0) };
        assert_eq!((file.read_at(&mut [0], 0).unwrap(), was_asked.try_recv().is_ok()), (1, false));
        let reading = runtime.spawn(async move {
            let mut buf = [0; 2];
            file.read_at(&mut buf, 0).map(|read| (read, buf))
        });
        was_asked.recv().unwrap();
        runtime.spawn(async move { response.send(()) });
        assert_eq!(runtime.block_on(reading).unwrap().unwrap(), (2, [7, 7]));
    }

    #[test]
    fn a_path_belongs_to_the_innermost_disk() {
        let paths = ["/a/t-0/0.log", "/ab/t-0", "/a/__cluster_metadata-0/0.log", "/c"];
        assert_eq!(paths.map(|path| disks().of(Path::new(path))), [Some(0), Some(1), Some(2), None]);
    }

    #[test]
    fn only_a_call_that_spans_two_checks_counts_as_long_running() {
        let disks = disks();
        let lasts = || disks.look()[0].call;
        for _ in 0..5 {
            assert!(!disks.call(Some(0), lasts), "each check sees a different call");
        }
        disks.call(Some(0), || {
            assert!(!lasts());
            assert!(disks.call(Some(0), lasts) && lasts(), "short calls do not hide a long-running call");
        });
        assert!(!lasts());
    }

    #[test]
    fn a_sync_counts_only_if_somebody_waits_for_it() {
        let disks = disks();
        let lasts = |at: usize| disks.sync(Some(at), || [disks.look(), disks.look()][1][at].sync);
        assert_eq!([lasts(0), awaited(|| lasts(0)), lasts(2)], [false, true, true]);
    }
}
