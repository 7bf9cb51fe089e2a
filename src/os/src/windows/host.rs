//! The sources of this machine's names.

use super::check;
use std::path::PathBuf;
use windows_sys::Win32::System::SystemInformation::{ComputerNameDnsHostname, GetComputerNameExW};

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
