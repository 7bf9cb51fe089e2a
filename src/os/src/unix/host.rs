//! The sources of this machine's names, and its size.

use std::path::PathBuf;

pub fn node_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

pub fn hosts_file() -> PathBuf {
    "/etc/hosts".into()
}

#[allow(unsafe_code)]
pub fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: the call takes no pointer, and returns -1 for a name that it does not know.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}
