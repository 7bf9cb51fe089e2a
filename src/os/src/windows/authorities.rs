//! The user's store of trusted root certificates, which includes the machine's.

use super::wide;
use std::ffi::CStr;
use std::path::{Path, PathBuf};
use std::ptr::{null, null_mut};
use std::{io, slice};
use windows_sys::Win32::Foundation::{CRYPT_E_NOT_FOUND, GetLastError, SetLastError};
use windows_sys::Win32::Security::Cryptography::{
    CERT_CONTEXT, CERT_STORE_PROV_SYSTEM_W, CERT_STORE_READONLY_FLAG, CERT_SYSTEM_STORE_CURRENT_USER, CTL_USAGE,
    CertCloseStore, CertEnumCertificatesInStore, CertGetEnhancedKeyUsage, CertOpenStore,
};

const SERVER_AUTHENTICATION: &CStr = c"1.3.6.1.5.5.7.3.1";

pub fn pem_locations() -> (Option<PathBuf>, Vec<PathBuf>) {
    (None, Vec::new())
}

/// Returns a value that a file shares with the symbolic links to it.
pub fn identity(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize()
}

pub fn stored_certificates() -> io::Result<Vec<Vec<u8>>> {
    let (mut trusted, distrusted) = (tls_certificates("Root")?, tls_certificates("Disallowed").unwrap_or_default());
    trusted.retain(|certificate| !distrusted.contains(certificate));
    Ok(trusted)
}

fn tls_certificates(store_name: &str) -> io::Result<Vec<Vec<u8>>> {
    let (name, flags) = (wide(store_name), CERT_SYSTEM_STORE_CURRENT_USER | CERT_STORE_READONLY_FLAG);
    // SAFETY: this provider takes a terminated UTF-16 name.
    let store = unsafe { CertOpenStore(CERT_STORE_PROV_SYSTEM_W, 0, 0, flags, name.as_ptr().cast()) };
    if store.is_null() {
        return Err(io::Error::last_os_error());
    }
    let (mut found, mut current) = (Vec::new(), null());
    // SAFETY: the store is open until the end. A context and its bytes are valid until the next call, which frees it.
    unsafe {
        loop {
            current = CertEnumCertificatesInStore(store, current);
            let Some(context) = current.as_ref() else { break };
            if is_for_tls(current) {
                found.push(slice::from_raw_parts(context.pbCertEncoded, context.cbCertEncoded as usize).to_vec());
            }
        }
        CertCloseStore(store, 0);
    }
    Ok(found)
}

/// Whether a certificate may authenticate servers. The store also has roots that may only sign code or timestamps.
///
/// # Safety
///
/// `context` must be a valid certificate context.
unsafe fn is_for_tls(context: *const CERT_CONTEXT) -> bool {
    let mut bytes = 0;
    // SAFETY: without a buffer, the call writes only the size that it needs.
    if unsafe { CertGetEnhancedKeyUsage(context, 0, null_mut(), &raw mut bytes) } == 0 {
        return false;
    }
    let mut buffer = vec![CTL_USAGE::default(); bytes as usize / size_of::<CTL_USAGE>() + 1];
    let usage = buffer.as_mut_ptr();
    // SAFETY: the buffer is aligned and has at least `bytes`. It receives the list and its terminated strings.
    unsafe {
        SetLastError(0);
        if CertGetEnhancedKeyUsage(context, 0, usage, &raw mut bytes) == 0 {
            return false;
        }
        match (*usage).cUsageIdentifier as usize {
            // An empty list means all uses with this error code, and no use without it.
            0 => GetLastError() == CRYPT_E_NOT_FOUND.cast_unsigned(),
            count => slice::from_raw_parts((*usage).rgpszUsageIdentifier, count)
                .iter()
                .any(|id| CStr::from_ptr(id.cast()) == SERVER_AUTHENTICATION),
        }
    }
}
