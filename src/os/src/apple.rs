//! System calls that only macOS has. The tests on Linux do not cover them.

#![allow(unsafe_code)]

use crate::file::Space;
use socket2::Socket;
use std::ffi::{c_int, c_uint, c_void};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::ptr::null_mut;
use std::time::Duration;

/// From `netinet/tcp.h`: the seconds of retransmissions after which a connection is dropped.
const TCP_RXT_CONNDROPTIME: c_int = 0x80;

unsafe extern "C" {
    /// From `malloc/malloc.h`.
    fn malloc_zone_pressure_relief(zone: *mut c_void, goal: usize) -> usize;
}

pub fn release_memory() {
    // SAFETY: a null zone selects all zones, and a goal of 0 releases as much as possible. Memory that is in use is not
    // touched.
    unsafe { malloc_zone_pressure_relief(null_mut(), 0) };
}

/// Returns the size of the volume that holds `path`. It uses `statfs`, because the 32-bit block counts of `statvfs`
/// overflow at 16 TiB on macOS.
pub fn space(path: &Path) -> io::Result<Space> {
    let volume = rustix::fs::statfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_bsize.into());
    Ok(Space {
        total_bytes: bytes(volume.f_blocks),
        usable_bytes: bytes(volume.f_bavail),
        total_inodes: volume.f_files,
        usable_inodes: volume.f_ffree,
    })
}

pub fn limit_retransmissions(socket: &Socket, limit: Duration) -> io::Result<()> {
    let seconds = c_int::try_from(limit.as_secs()).map_err(|_| io::ErrorKind::InvalidInput)?;
    let (value, len) = ((&raw const seconds).cast(), size_of::<c_int>() as libc::socklen_t);
    // SAFETY: the socket is open. The call reads `len` bytes of `seconds`, and keeps no pointer.
    match unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, TCP_RXT_CONNDROPTIME, value, len) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Returns the arguments of a process, or `None` if it belongs to another user or has exited.
pub fn command_line(id: u32) -> Option<Vec<String>> {
    /// `ARG_MAX`. The kernel rejects a larger buffer, and leaves the first arguments out of one that is too small.
    const BYTES_MAX: usize = 1 << 20;
    let mut name = [libc::CTL_KERN, libc::KERN_PROCARGS2, c_int::try_from(id).ok()?];
    let (mut answer, mut len) = (vec![0u8; BYTES_MAX], BYTES_MAX);
    let (levels, into) = (name.len() as c_uint, answer.as_mut_ptr().cast());
    // SAFETY: the call reads `levels` numbers of `name`, writes at most `len` bytes to `answer`, and keeps no pointer.
    if unsafe { libc::sysctl(name.as_mut_ptr(), levels, into, &raw mut len, null_mut(), 0) } != 0 {
        return None;
    }
    // The result contains the number of arguments, the program's path, zeros as padding, the arguments, the
    // environment.
    let (count, strings) = answer.get(..len)?.split_first_chunk()?;
    let arguments = strings.split(|byte| *byte == 0).skip(1).skip_while(|padding| padding.is_empty());
    let count = usize::try_from(c_int::from_ne_bytes(*count)).ok()?;
    Some(arguments.take(count).map(|word| String::from_utf8_lossy(word).into_owned()).collect())
}
