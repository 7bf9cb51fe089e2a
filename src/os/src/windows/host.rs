//! The sources of this machine's names, and its size.

use super::check;
use std::path::PathBuf;
use windows_sys::Win32::System::SystemInformation::{
    ComputerNameDnsHostname, GetComputerNameExW, GlobalMemoryStatusEx, MEMORYSTATUSEX,
};

pub fn node_name() -> String {
    let mut name = [0; 256];
    let mut len = name.len() as u32;
    // SAFETY: the call writes at most `len` units to `name`, and their count to `len`.
    let result = check(unsafe { GetComputerNameExW(ComputerNameDnsHostname, name.as_mut_ptr(), &raw mut len) });
    result.map(|()| String::from_utf16_lossy(&name[..len as usize])).unwrap_or_default()
}

pub fn hosts_file() -> PathBuf {
    PathBuf::from(std::env::var_os("SystemRoot").unwrap_or(r"C:\Windows".into())).join(r"System32\drivers\etc\hosts")
}

pub fn physical_memory_bytes() -> Option<u64> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..MEMORYSTATUSEX::default() };
    // SAFETY: the call writes at most `dwLength` bytes to `status`, and keeps no pointer.
    check(unsafe { GlobalMemoryStatusEx(&raw mut status) }).ok().map(|()| status.ullTotalPhys)
}
