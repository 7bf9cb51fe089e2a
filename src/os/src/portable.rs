//! The variant for macOS, made of calls that Linux has too, so that it can be tested there. The public functions that
//! call these document the contracts. It reads no `/proc`: `ps` and `lsof` provide process information.

use crate::lock::LOCK_FILE;
use crate::process::Process;
use crate::signal::Signal;
use crate::usage::Usage;
use rustix::fs::{fstat, fsync};
use rustix::io::{Errno, ioctl_fionread, retry_on_intr};
use rustix::process::{Resource, Rlimit, getppid, getrlimit, setrlimit};
use socket2::{Socket, TcpKeepalive};
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

pub const READS_CACHED: bool = false;
pub const SENDS_FILES: bool = false;

pub fn read_cached_at(_: &File, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
    Ok(None)
}

pub fn cache(_: &File, _: u64, _: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn sync_data(file: &File) -> io::Result<()> {
    or_fsync(file, file.sync_data())
}

pub fn sync_all(file: &File) -> io::Result<()> {
    or_fsync(file, file.sync_all())
}

/// Falls back to `fsync` if the file system does not support `full_sync`, but never after an I/O error. On macOS, `std`
/// syncs with `F_FULLFSYNC`, which network shares lack. It is slow but preferred, because `fsync` leaves the data in
/// the drive's cache.
fn or_fsync(file: &File, full_sync: io::Result<()>) -> io::Result<()> {
    match full_sync.as_ref().err().and_then(Errno::from_io_error) {
        Some(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL) => Ok(retry_on_intr(|| fsync(file))?),
        _ => full_sync,
    }
}

/// Calls `fsync` on each file, and then flushes the drive's cache with one full sync. `sync` is no alternative: it
/// writes all disks, and may return before they are done.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    /// Two levels cover the partition directories and their files. The limit also stops a symbolic link loop.
    const LEVELS: usize = 2;
    fsync_entries(dir, LEVELS)?;
    sync_all(&File::open(dir)?)
}

fn fsync_entries(dir: &Path, levels: usize) -> io::Result<()> {
    // Closing a descriptor of the lock file would release the lock.
    let paths = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    for path in paths.iter().filter(|path| !path.ends_with(LOCK_FILE)) {
        match fsync_entry(path, levels - 1) {
            // The entry was removed concurrently, or does not belong to the node, such as `lost+found`.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => {}
            outcome => outcome?,
        }
    }
    Ok(())
}

fn fsync_entry(path: &Path, levels_below: usize) -> io::Result<()> {
    let kind = fs::metadata(path)?.file_type();
    if kind.is_dir() && levels_below > 0 {
        fsync_entries(path, levels_below)?;
    }
    // Opening a named pipe would block.
    if kind.is_dir() || kind.is_file() {
        let file = File::open(path)?;
        retry_on_intr(|| fsync(&file))?;
    }
    Ok(())
}

pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    const STEP_BYTES: usize = 256 << 10;
    let zeros = vec![0; STEP_BYTES];
    let write = |done: u64| file.write_all_at(&zeros[..(bytes - done).min(STEP_BYTES as u64) as usize], offset + done);
    (0..bytes).step_by(STEP_BYTES).try_for_each(write)
}

pub fn is_in_memory(_: &Path) -> bool {
    false
}

/// Always returns false, because containers run only on Linux.
pub fn is_lasting_mount(_: &str) -> bool {
    false
}

/// Takes the record lock alone, as Apache Kafka does. macOS keeps flock and record locks in one list under different
/// owners, so a process that took both would conflict with itself.
pub fn try_lock(file: &File) -> Result<(), TryLockError> {
    crate::lock::try_record_lock(file)
}

/// Closing the file ends a record lock, which no child shares.
pub fn unlock(_: File) {}

pub fn set_low_water(_: BorrowedFd<'_>, _: usize) -> io::Result<()> {
    Ok(())
}

/// Does nothing. The send buffer is a sufficient limit, because macOS lets it grow far less than Linux does.
pub fn limit_unsent(_: &Socket, _: u32) {}

/// Enables keep-alive probes, which detect a dead peer on an idle connection. On macOS it also limits retransmissions.
pub fn limit_unacknowledged(socket: &Socket, limit: Duration) -> io::Result<()> {
    const PROBES: u32 = 3;
    // These options count whole seconds.
    let limit = limit.max(Duration::from_secs(1));
    #[cfg(target_vendor = "apple")]
    crate::apple::limit_retransmissions(socket, limit)?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(limit).with_interval(limit).with_retries(PROBES))
}

pub fn send_before_file(_: BorrowedFd<'_>, _: &[u8]) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn send_file(_: BorrowedFd<'_>, _: &File, _: &mut u64, _: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn ephemeral_port_min() -> Option<u16> {
    None
}

/// On the write end of a pipe, Linux supports `FIONREAD`. macOS returns 0 for it, and reports the count as the file
/// size.
pub fn unread_bytes(pipe: BorrowedFd<'_>) -> u64 {
    let size = fstat(pipe).ok().and_then(|stat| u64::try_from(stat.st_size).ok());
    ioctl_fionread(pipe).unwrap_or(0).max(size.unwrap_or(0))
}

/// Returns the effective limit, which on macOS is the lower of the soft limit and `kern.maxfilesperproc`.
#[allow(unsafe_code)]
pub fn open_files_max() -> Option<u64> {
    // SAFETY: the call has no arguments and changes nothing.
    u64::try_from(unsafe { libc::getdtablesize() }).ok()
}

pub fn raise_open_files_max() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let Some(current) = current else { return Ok(()) };
    raise(current, maximum, |wanted| Ok(setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })?))
}

/// Raises the soft limit as far as possible. The hard limit of macOS is "unlimited", and some releases reject a soft
/// limit above `kern.maxfilesperproc`. The value is halved until `set` accepts it.
fn raise(current: u64, maximum: Option<u64>, mut set: impl FnMut(u64) -> io::Result<()>) -> io::Result<()> {
    /// The first value to try without a hard limit. It is 128 times `OPEN_MAX`, so that halving reaches `OPEN_MAX`
    /// exactly.
    const FOR_UNLIMITED: u64 = 10_240 << 7;
    let (mut wanted, mut outcome) = (maximum.unwrap_or(FOR_UNLIMITED), Ok(()));
    while wanted > current {
        outcome = set(wanted);
        if outcome.is_ok() {
            break;
        }
        wanted /= 2;
    }
    outcome
}

/// Returns the resource usage without disk I/O, which Kafka also reports only on Linux.
pub fn usage() -> Usage {
    let resident_kib = output_of("ps", &["-o", "rss=", "-p", &std::process::id().to_string()]);
    Usage {
        open_files: fs::read_dir("/dev/fd").ok().map(|open| open.count() as u64),
        resident_bytes: resident_kib.ok().and_then(|text| text.trim().parse::<u64>().ok()).map(|kib| kib * 1024),
        disk_read_bytes: None,
        disk_written_bytes: None,
    }
}

/// Starts a thread that polls the parent's process id, which changes when the parent exits. A pipe from the parent
/// would signal its exit immediately, but the released packages pass none.
pub fn terminate_at_end_of_parent() -> io::Result<()> {
    const LOOK_INTERVAL: Duration = Duration::from_millis(200);
    let parent = getppid();
    let watch = move || {
        while getppid() == parent {
            std::thread::sleep(LOOK_INTERVAL);
        }
        // A process may always signal itself.
        let _ = Signal::TERM.send_to(std::process::id());
    };
    std::thread::Builder::new().name("parent".to_owned()).spawn(watch).map(drop)
}

pub fn processes() -> io::Result<Vec<Process>> {
    let process = |line: &str| {
        let mut words = line.split_whitespace();
        let id = words.next()?.parse().ok()?;
        // `ps` joins the arguments, so one with a space looks like two. macOS returns them exactly, if asked by root or
        // by the owner of the process.
        #[cfg(target_vendor = "apple")]
        if let Some(command_line) = crate::apple::command_line(id) {
            return Some(Process { id, command_line });
        }
        Some(Process { id, command_line: words.map(str::to_owned).collect() })
    };
    Ok(output_of("ps", &["-A", "-ww", "-o", "pid=", "-o", "args="])?.lines().filter_map(process).collect())
}

pub fn program_of(id: u32) -> io::Result<PathBuf> {
    first_open_file(id, "txt")
}

pub fn resolve_for(id: u32, path: &Path) -> io::Result<PathBuf> {
    if path.is_absolute() { Ok(path.to_owned()) } else { Ok(first_open_file(id, "cwd")?.join(path)) }
}

/// Returns the first file of process `id` that `lsof` lists with `role` in its FD column.
fn first_open_file(id: u32, role: &str) -> io::Result<PathBuf> {
    let fields = output_of("lsof", &["-a", "-p", &id.to_string(), "-d", role, "-Fn"])?;
    let name = fields.lines().find_map(|field| field.strip_prefix('n'));
    name.map(PathBuf::from).ok_or_else(|| io::Error::other(format!("lsof names no {role} of process {id}")))
}

fn output_of(program: &str, arguments: &[&str]) -> io::Result<String> {
    let failed = |reason: &dyn std::fmt::Display| io::Error::other(format!("{program} has failed: {reason}"));
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output().map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns `None`, because macOS has no clock id by which one thread can read the CPU time of another.
pub fn thread_clock() -> Option<libc::clockid_t> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_files_rises_as_far_as_the_system_takes_it_and_never_falls() {
        let raised = |current, maximum, allowed| {
            let mut limit = current;
            let set = |wanted| {
                limit = if wanted <= allowed { wanted } else { return Err(Errno::INVAL.into()) };
                Ok(())
            };
            (raise(current, maximum, set).is_ok(), limit)
        };
        assert_eq!(raised(256, None, 10_240), (true, 10_240));
        assert_eq!(raised(256, None, 24_576), (true, 20_480));
        assert_eq!(raised(256, Some(4096), u64::MAX), (true, 4096));
        assert_eq!(raised(4096, Some(4096), 0), (true, 4096));
        assert_eq!(raised(24_576, None, 24_576), (false, 24_576));
    }

    #[test]
    fn fsync_follows_a_full_sync_that_is_not_supported_and_none_that_has_failed() {
        let file = tempfile::tempfile().unwrap();
        assert!(or_fsync(&file, Err(Errno::NOTSUP.into())).is_ok());
        assert_eq!(Errno::from_io_error(&or_fsync(&file, Err(Errno::IO.into())).unwrap_err()), Some(Errno::IO));
    }
}
