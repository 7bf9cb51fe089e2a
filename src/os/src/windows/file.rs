//! Files. `std` opens them with all three sharing modes, so an open file can be renamed.

use super::{check, owned, wide};
use crate::file::Space;
use crate::lock::LOCK_FILE;
use crate::path::verbatim;
use std::ffi::c_void;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, IoSlice};
use std::os::windows::fs::{FileExt, OpenOptionsExt, symlink_dir, symlink_file};
use std::os::windows::io::AsRawHandle;
use std::path::Path;
use std::ptr::null_mut;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_DELETE_PENDING, ERROR_INVALID_FUNCTION, ERROR_INVALID_PARAMETER, ERROR_LOCK_VIOLATION,
    ERROR_NOT_SUPPORTED, ERROR_SHARING_VIOLATION, ERROR_USER_MAPPED_FILE, GENERIC_WRITE, LocalFree,
};
use windows_sys::Win32::Security::Authorization::{
    ConvertSidToStringSidW, ConvertStringSecurityDescriptorToSecurityDescriptorW, SDDL_REVISION_1,
};
use windows_sys::Win32::Security::{GetTokenInformation, SECURITY_ATTRIBUTES, TOKEN_QUERY, TOKEN_USER, TokenUser};
use windows_sys::Win32::Storage::FileSystem::{
    CREATE_NEW, CreateDirectoryW, CreateFileW, FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_OPEN_REPARSE_POINT,
    FILE_SHARE_DELETE, FILE_SHARE_READ, FILE_SHARE_WRITE, GetDiskFreeSpaceExW,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

pub const READS_CACHED: bool = false;
pub const RENAMES_OPEN_FILES: bool = false;

fn is_one_of(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

pub fn is_unlinked(_: &File) -> bool {
    false
}

pub fn is_busy(error: &io::Error) -> bool {
    is_one_of(error, &[ERROR_SHARING_VIOLATION, ERROR_LOCK_VIOLATION, ERROR_USER_MAPPED_FILE, ERROR_DELETE_PENDING])
}

pub fn open_file_or_dir(path: &Path) -> io::Result<File> {
    match File::open(path) {
        Err(error) if error.kind() != ErrorKind::NotFound && path.is_dir() => match open_for_sync(path) {
            Err(error) if !is_busy(&error) => {
                File::options().read(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
            }
            opened => opened,
        },
        opened => opened,
    }
}

/// A sync needs write access, and a directory opens only with the backup flag.
fn open_for_sync(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

/// Rejects offsets that Windows would read as negative, because two of those mean "append" and "at the cursor".
fn checked(offset: u64) -> io::Result<u64> {
    i64::try_from(offset).map(|_| offset).map_err(|_| ErrorKind::InvalidInput.into())
}

pub fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buf, checked(offset)?)
}

pub fn read_exact_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < buf.len() {
        match read_at(file, &mut buf[done..], offset + done as u64)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            read => done += read,
        }
    }
    Ok(())
}

pub fn read_cached_at(_: &File, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
    Ok(None)
}

pub fn cache(_: &File, _: u64, _: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Joins small parts, because Windows has no vectored write for cached files.
pub fn write_all_at(file: &File, parts: &[IoSlice<'_>], mut offset: u64) -> io::Result<()> {
    const JOINED_BYTES_MAX: usize = 256 << 10;
    let mut write = |mut bytes: &[u8]| {
        while !bytes.is_empty() {
            let written = file.seek_write(bytes, checked(offset)?)?;
            if written == 0 {
                return Err(io::Error::from(ErrorKind::WriteZero));
            }
            bytes = &bytes[written..];
            offset += written as u64;
        }
        Ok(())
    };
    let mut joined = Vec::new();
    for part in parts {
        if joined.len() + part.len() > JOINED_BYTES_MAX {
            write(&joined)?;
            joined.clear();
        }
        if parts.len() == 1 || part.len() > JOINED_BYTES_MAX {
            write(part)?;
        } else {
            joined.extend_from_slice(part);
        }
    }
    write(&joined)
}

pub fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// Skips a directory that cannot be synced: one on a network share, or one that this user may not write, such as `C:\`.
pub fn sync_all(file: &File) -> io::Result<()> {
    const UNSUPPORTED: &[u32] =
        &[ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_INVALID_PARAMETER, ERROR_NOT_SUPPORTED];
    match file.sync_all() {
        Err(error) if is_one_of(&error, UNSUPPORTED) && file.metadata()?.is_dir() => Ok(()),
        result => result,
    }
}

/// Syncs each file, because only an administrator may flush a volume.
pub fn sync_tree(dir: &Path) -> io::Result<()> {
    /// Two levels cover the partition directories and their files. The limit also stops a symbolic link loop.
    const LEVELS: usize = 2;
    sync_levels(&verbatim(dir), LEVELS)
}

fn sync_levels(path: &Path, levels_below: usize) -> io::Result<()> {
    if levels_below > 0 && path.is_dir() {
        // End the listing first, because its handle can block a rename.
        let paths = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        for path in paths.iter().filter(|path| !path.ends_with(LOCK_FILE)) {
            match sync_levels(path, levels_below - 1) {
                // The entry was removed concurrently, or does not belong to the node.
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {}
                outcome => outcome?,
            }
        }
    }
    sync_all(&crate::file::retry_while(is_busy, std::thread::sleep, || open_for_sync(path))?)
}

/// Extending a file allocates its clusters, because files are not sparse by default.
pub fn allocate(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    file.set_len(file.metadata()?.len().max(offset.saturating_add(bytes)))
}

pub fn space(path: &Path) -> io::Result<Space> {
    let path = verbatim(path);
    let dir = if fs::metadata(&path)?.is_dir() { &path } else { path.parent().unwrap_or(&path) };
    // The name of a network share must end with a backslash.
    let mut name = dir.as_os_str().to_owned();
    if !name.as_encoded_bytes().ends_with(b"\\") {
        name.push("\\");
    }
    let (name, mut usable_bytes, mut total_bytes) = (wide(name), 0, 0);
    // SAFETY: the name ends with a zero, and each output is a valid `u64` or null.
    check(unsafe { GetDiskFreeSpaceExW(name.as_ptr(), &mut usable_bytes, &mut total_bytes, null_mut()) })?;
    Ok(Space { total_bytes, usable_bytes, ..Space::default() })
}

pub fn is_writable(path: &Path) -> bool {
    open_for_sync(&verbatim(path)).err().is_none_or(|error| is_busy(&error))
}

pub fn is_in_memory(_: &Path) -> bool {
    false
}

pub fn is_lasting_mount(_: &str) -> bool {
    false
}

/// Calls `LockFileEx` for the whole file, as Java does.
pub fn try_lock(file: &File) -> Result<(), TryLockError> {
    file.try_lock()
}

/// Windows may release the lock of a closed file only later.
pub fn unlock(file: File) {
    let _ = file.unlock();
}

pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    let is_dir = link.parent().unwrap_or(link).join(target).is_dir();
    if is_dir { symlink_dir(target, link) } else { symlink_file(target, link) }
}

pub fn create_executable(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

pub fn create_private(path: &Path) -> io::Result<File> {
    const SHARING: u32 = FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE;
    // This flag keeps a dangling link from being followed.
    const FLAGS: u32 = FILE_FLAG_OPEN_REPARSE_POINT;
    let name = wide(&*verbatim(path));
    // SAFETY: the name ends with a zero, the attributes outlive the call, and the new handle has no other owner.
    let created = with_private_access("", |access| unsafe {
        owned(CreateFileW(name.as_ptr(), GENERIC_WRITE, SHARING, access, CREATE_NEW, FLAGS, null_mut()))
    });
    created.map(File::from)
}

pub fn create_private_dir(path: &Path) -> io::Result<()> {
    let name = wide(&*verbatim(path));
    // The entries must inherit the ACL, because Windows does not check access to the directories above a file.
    // SAFETY: the name ends with a zero, and the attributes outlive the call.
    with_private_access("OICI", |access| check(unsafe { CreateDirectoryW(name.as_ptr(), access) }))
}

pub fn reuse_private_dir(_: &Path) -> io::Result<()> {
    Ok(())
}

/// Memory that a system call has allocated for its caller.
struct LocalMemory(*mut c_void);

impl Drop for LocalMemory {
    fn drop(&mut self) {
        // SAFETY: the pointer is null or comes from `LocalAlloc`, and is freed only here.
        unsafe { LocalFree(self.0) };
    }
}

/// Calls `create` with an ACL that admits only the current user. `inheritance` has the entry's flags in SDDL.
pub(super) fn with_private_access<T>(
    inheritance: &str,
    create: impl FnOnce(&SECURITY_ATTRIBUTES) -> io::Result<T>,
) -> io::Result<T> {
    let text = wide(format!("D:P(A;{inheritance};FA;;;{})", user_sid()?));
    let mut memory = LocalMemory(null_mut());
    // SAFETY: the text ends with a zero, the output is a valid pointer, and the size is optional.
    check(unsafe {
        ConvertStringSecurityDescriptorToSecurityDescriptorW(text.as_ptr(), SDDL_REVISION_1, &mut memory.0, null_mut())
    })?;
    let length = size_of::<SECURITY_ATTRIBUTES>() as u32;
    create(&SECURITY_ATTRIBUTES { nLength: length, lpSecurityDescriptor: memory.0, bInheritHandle: 0 })
}

fn user_sid() -> io::Result<String> {
    let mut token = null_mut();
    // SAFETY: the output is a valid pointer, and the new handle has no other owner.
    let token = unsafe {
        check(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &mut token))?;
        owned(token)?
    };
    // This is aligned for a `TOKEN_USER`, and has room for the longest SID (68 bytes) after it.
    let mut user = [0u64; 16];
    let (mut size, mut text) = (size_of_val(&user) as u32, null_mut());
    // SAFETY: the buffer has `size` bytes, and holds a `TOKEN_USER` after the first call. The second call returns a
    // string that ends with a zero, which is freed after it has been copied.
    unsafe {
        check(GetTokenInformation(token.as_raw_handle(), TokenUser, user.as_mut_ptr().cast(), size, &mut size))?;
        check(ConvertSidToStringSidW((*user.as_ptr().cast::<TOKEN_USER>()).User.Sid, &mut text))?;
        let _memory = LocalMemory(text.cast());
        let length = (0..).take_while(|at| *text.add(*at) != 0).count();
        Ok(String::from_utf16_lossy(std::slice::from_raw_parts(text, length)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_held_without_sharing_is_busy() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("held");
        let _held = File::options().write(true).create_new(true).share_mode(0).open(&path).unwrap();
        assert!(is_busy(&File::open(&path).unwrap_err()));
        assert!(is_busy(&fs::rename(&path, dir.path().join("other")).unwrap_err()));
    }
}
