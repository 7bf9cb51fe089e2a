//! The Linux variant. The public functions that call these document the contracts.

use crate::process::Process;
use crate::usage::Usage;
use libc::{SO_RCVLOWAT, SOL_SOCKET};
use rustix::fs::{FallocateFlags, fallocate, sendfile, statfs, syncfs};
use rustix::io::{Errno, ReadWriteFlags, ioctl_fionread, preadv2, retry_on_intr};
use rustix::net::{SendFlags, send};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit};
use rustix::system::uname;
use socket2::Socket;
use std::fs::{self, File, TryLockError};
use std::io::{self, IoSliceMut};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

pub const READS_CACHED: bool = true;
pub const SENDS_FILES: bool = true;

pub fn read_cached_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
    match preadv2(file, &mut [IoSliceMut::new(buf)], offset, ReadWriteFlags::NOWAIT) {
        // Linux 5.9 and 5.10 may return 0 before the end of the file.
        Ok(0) => Ok((offset >= file.metadata()?.len()).then_some(0)),
        Ok(read) => Ok(Some(read)),
        Err(Errno::AGAIN | Errno::INTR) => Ok(None),
        // If the file system or kernel does not support non-blocking reads, read as if everything were cached. A
        // seccomp filter that does not list the call returns EPERM.
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::PERM) => {
            crate::file::read_at(file, buf, offset).map(Some)
        }
        Err(error) => Err(error.into()),
    }
}

/// `readahead` and `posix_fadvise` would neither wait for the pages nor read more than the device's readahead.
pub fn cache(file: &File, mut offset: u64, mut len: usize) -> io::Result<()> {
    let null = File::options().write(true).open("/dev/null")?;
    while len > 0 {
        match retry_on_intr(|| sendfile(&null, file, Some(&mut offset), len))? {
            0 => break,
            sent => len -= sent,
        }
    }
    Ok(())
}

pub fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub fn sync_all(file: &File) -> io::Result<()> {
    file.sync_all()
}

pub fn sync_tree(dir: &Path) -> io::Result<()> {
    Ok(syncfs(File::open(dir)?)?)
}

pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::empty(), offset, bytes)?)
}

pub fn is_in_memory(path: &Path) -> bool {
    // The types of the field and the constant differ between targets.
    statfs(path).is_ok_and(|volume| i128::from(volume.f_type) == i128::from(libc::TMPFS_MAGIC))
}

pub fn is_lasting_mount(point: &str) -> bool {
    has_lasting_mount(&fs::read_to_string("/proc/self/mountinfo").unwrap_or_default(), point)
}

/// Whether `mountinfo` lists a persistent mount at `wanted`. The container's own tmpfs does not count, such as the one
/// that podman mounts on /tmp with `--read-only`.
fn has_lasting_mount(mountinfo: &str, wanted: &str) -> bool {
    mountinfo.lines().any(|line| {
        let mut fields = line.split(' ').skip(3);
        let (root, point) = (fields.next(), fields.next());
        point == Some(wanted) && !(root == Some("/") && line.contains(" - tmpfs "))
    })
}

/// Takes an open file description lock. It conflicts with Apache Kafka's record lock, but unlike that one it survives
/// when this process closes another descriptor of the file. It must be the only lock: NFS and SMB turn an flock into a
/// lock of the same kind, so the process would conflict with itself.
pub fn try_lock(file: &File) -> Result<(), TryLockError> {
    match set_description_lock(file, libc::F_WRLCK) {
        Ok(()) => Ok(()),
        Err(Errno::AGAIN | Errno::ACCESS) => Err(TryLockError::WouldBlock),
        // gVisor and WSL 1 may have only record locks.
        Err(Errno::INVAL) => crate::lock::try_record_lock(file),
        Err(error) => Err(TryLockError::Error(error.into())),
    }
}

/// Closing the file is not enough, because a forked child shares the lock until it calls `exec`.
pub fn unlock(file: File) {
    let _ = set_description_lock(&file, libc::F_UNLCK);
}

#[allow(unsafe_code)]
fn set_description_lock(file: &File, kind: libc::c_int) -> Result<(), Errno> {
    let (l_type, l_whence) = (kind as libc::c_short, libc::SEEK_SET as libc::c_short);
    let whole_file = libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 };
    // SAFETY: the call reads `whole_file`, and keeps no pointer.
    retry_on_intr(|| match unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const whole_file) } {
        0 => Ok(()),
        _ => Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)),
    })
}

pub fn limit_unacknowledged(socket: &Socket, limit: Duration) -> io::Result<()> {
    socket.set_tcp_user_timeout(Some(limit))
}

/// Sets `TCP_NOTSENT_LOWAT`. Errors are ignored: on a kernel without the option, such as gVisor, the send buffer is the
/// only limit.
pub fn limit_unsent(socket: &Socket, bytes: u32) {
    let _ = socket.set_tcp_notsent_lowat(bytes);
}

#[allow(unsafe_code)]
pub fn set_low_water(socket: BorrowedFd<'_>, bytes: usize) -> io::Result<()> {
    static IS_SOUND: LazyLock<bool> = LazyLock::new(|| has_reliable_low_water(&uname().release().to_string_lossy()));
    if !*IS_SOUND {
        return Ok(());
    }
    let bytes = libc::c_int::try_from(bytes).unwrap_or(1);
    let len = size_of_val(&bytes) as libc::socklen_t;
    // SAFETY: the call reads `len` bytes of `bytes`, and keeps no pointer.
    match unsafe { libc::setsockopt(socket.as_raw_fd(), SOL_SOCKET, SO_RCVLOWAT, (&raw const bytes).cast(), len) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Whether `SO_RCVLOWAT` is reliable in this kernel release. Before Linux 5.12, a reader could wait for ever if the
/// mark was lowered, or if the receive window closed below it. gVisor and WSL 1 report version 4.4.
fn has_reliable_low_water(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|number| number.parse::<u32>().ok());
    numbers.next().flatten().zip(numbers.next().flatten()) >= Some((5, 12))
}

pub fn send_before_file(socket: BorrowedFd<'_>, head: &[u8]) -> io::Result<usize> {
    Ok(send(socket, head, SendFlags::MORE | SendFlags::NOSIGNAL)?)
}

pub fn send_file(socket: BorrowedFd<'_>, file: &File, position: &mut u64, len: usize) -> io::Result<usize> {
    Ok(sendfile(socket, file, Some(position), len)?)
}

pub fn ephemeral_port_min() -> Option<u16> {
    fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?.split_whitespace().next()?.parse().ok()
}

pub fn unread_bytes(pipe: BorrowedFd<'_>) -> u64 {
    ioctl_fionread(pipe).unwrap_or(0)
}

pub fn open_files_max() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

pub fn raise_open_files_max() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    }
    Ok(())
}

pub fn usage() -> Usage {
    Usage {
        open_files: fs::read_dir("/proc/self/fd").ok().map(|open| open.count() as u64),
        resident_bytes: number_after("VmRSS:", "/proc/self/status").map(|kib| kib * 1024),
        disk_read_bytes: number_after("read_bytes:", "/proc/self/io"),
        disk_written_bytes: number_after("write_bytes:", "/proc/self/io"),
    }
}

fn number_after(key: &str, file: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

pub fn terminate_at_end_of_parent() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::TERM))?)
}

pub fn processes() -> io::Result<Vec<Process>> {
    let unreadable = |error: io::Error| io::Error::new(error.kind(), format!("/proc cannot be read: {error}"));
    let process = |entry: io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        let id = entry.file_name().to_str()?.parse().ok()?;
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        let command_line = String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect();
        Some(Process { id, command_line })
    };
    Ok(fs::read_dir("/proc").map_err(unreadable)?.filter_map(process).collect())
}

pub fn program_of(id: u32) -> io::Result<PathBuf> {
    fs::read_link(format!("/proc/{id}/exe"))
}

pub fn resolve_for(id: u32, path: &Path) -> io::Result<PathBuf> {
    let (link, rest) = path.strip_prefix("/").map_or(("cwd", path), |below_root| ("root", below_root));
    Ok(Path::new(&format!("/proc/{id}/{link}")).join(rest))
}

#[allow(unsafe_code)]
pub fn thread_clock() -> Option<libc::clockid_t> {
    let mut clock = 0;
    // SAFETY: the calling thread is alive. The call writes only `clock`, and keeps no pointer.
    (unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) } == 0).then_some(clock)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn one_lock_keeps_out_this_process_too_and_survives_the_closing_of_another_descriptor() {
        let holder = tempfile::NamedTempFile::new().unwrap();
        let open = || File::options().write(true).open(holder.path()).unwrap();
        try_lock(holder.as_file()).unwrap();
        drop(open());
        assert!(matches!(try_lock(&open()), Err(TryLockError::WouldBlock)));
        assert!(matches!(crate::lock::try_record_lock(&open()), Err(TryLockError::WouldBlock)));
        assert!(open().try_lock().is_ok(), "on NFS and SMB, an flock would conflict with the node's other lock");
        unlock(holder.as_file().try_clone().unwrap());
        try_lock(&open()).unwrap();
    }

    /// Makes `preadv2` fail with EPERM in the calling thread. False if the kernel has no seccomp filters.
    #[allow(unsafe_code)]
    fn deny_preadv2() -> bool {
        let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
        let mut steps = [
            step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
            step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 1, libc::SYS_preadv2 as u32),
            step(libc::BPF_RET | libc::BPF_K, 0, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32),
            step(libc::BPF_RET | libc::BPF_K, 0, libc::SECCOMP_RET_ALLOW),
        ];
        let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
        let (on, unused, mode): (libc::c_ulong, libc::c_ulong, libc::c_ulong) =
            (1, 0, libc::SECCOMP_MODE_FILTER.into());
        // SAFETY: the second call reads `filter` and `steps`, and keeps no pointer.
        unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, on, unused, unused, unused) == 0
                && libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const filter) == 0
        }
    }

    #[test]
    fn a_file_is_read_although_a_seccomp_filter_denies_the_non_blocking_call() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"abcdef").unwrap();
        let reader = std::thread::spawn(move || {
            let mut buf = [0; 4];
            if deny_preadv2() {
                let denied = preadv2(&file, &mut [IoSliceMut::new(&mut buf)], 0, ReadWriteFlags::NOWAIT);
                assert_eq!(denied, Err(Errno::PERM));
            }
            (read_cached_at(&file, &mut buf, 1).unwrap(), buf)
        });
        assert_eq!(reader.join().unwrap(), (Some(4), *b"bcde"));
    }

    #[test]
    fn the_low_water_mark_is_used_from_linux_5_12_on() {
        let releases = ["4.18.0-553.el8", "5.10.0-9-amd64", "5.12-rc1", "6.1.0", "10.0", "", "6"];
        assert_eq!(releases.map(has_reliable_low_water), [false, false, true, true, true, false, false]);
    }

    #[test]
    fn a_volume_lasts_and_a_tmpfs_of_the_container_does_not() {
        for (line, lasts) in [
            ("36 35 8:1 /volumes/a/_data /tmp rw - ext4 /dev/sda1 rw", true),
            ("36 35 0:40 /shared /tmp rw - tmpfs tmpfs rw", true),
            ("36 35 0:40 / /tmp rw - tmpfs tmpfs rw", false),
            ("36 35 8:1 /volumes/a/_data /tmp/a rw - ext4 /dev/sda1 rw", false),
        ] {
            assert_eq!(has_lasting_mount(line, "/tmp"), lasts, "{line}");
        }
    }
}
