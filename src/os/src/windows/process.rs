//! Finding processes, and starting a daemon.

use super::process_handle::ProcessHandle;
use super::{check, owned, wide};
use crate::command_line;
use crate::process::Process;
use std::fs::File;
use std::io;
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use std::ptr::{null, null_mut};
use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};
use windows_sys::Win32::System::Diagnostics::ToolHelp::{
    CreateToolhelp32Snapshot, PROCESSENTRY32W, Process32FirstW, Process32NextW, TH32CS_SNAPPROCESS,
};
use windows_sys::Win32::System::Threading::{
    CreateProcessW, DETACHED_PROCESS, DeleteProcThreadAttributeList, EXTENDED_STARTUPINFO_PRESENT,
    InitializeProcThreadAttributeList, PROC_THREAD_ATTRIBUTE_HANDLE_LIST, PROCESS_INFORMATION, STARTF_USESTDHANDLES,
    STARTUPINFOEXW, STARTUPINFOW, UpdateProcThreadAttribute,
};

pub fn processes() -> io::Result<Vec<Process>> {
    // SAFETY: the call takes no pointers, and the handle is new.
    let snapshot = unsafe { owned(CreateToolhelp32Snapshot(TH32CS_SNAPPROCESS, 0)) }?;
    let mut entry = PROCESSENTRY32W { dwSize: size_of::<PROCESSENTRY32W>() as u32, ..Default::default() };
    // SAFETY: the handle is open, and `entry` states its size.
    check(unsafe { Process32FirstW(snapshot.as_raw_handle(), &raw mut entry) })?;
    let mut all = Vec::new();
    loop {
        let id = entry.th32ProcessID;
        if let Ok(line) = ProcessHandle::open(id, 0).and_then(|process| process.command_line()) {
            all.push(Process { id, command_line: command_line::split(&line.to_string_lossy()) });
        }
        // SAFETY: the handle is open, and `entry` states its size.
        if unsafe { Process32NextW(snapshot.as_raw_handle(), &raw mut entry) } == 0 {
            return Ok(all);
        }
    }
}

pub fn program_of(id: u32) -> io::Result<PathBuf> {
    ProcessHandle::open(id, 0)?.program()?.canonicalize()
}

pub fn resolve_for(id: u32, path: &Path) -> io::Result<PathBuf> {
    if path.is_absolute() {
        return Ok(path.to_owned());
    }
    Ok(ProcessHandle::open(id, 0)?.working_directory()?.join(path))
}

pub fn user_id() -> u32 {
    0
}

/// `Command` would pass on every inheritable handle. A caller that reads this process's output through a pipe would
/// then wait until the daemon exits.
pub fn spawn_daemon(name: &str, arguments: &[String], log: File) -> io::Result<()> {
    let program = std::env::current_exe()?;
    let arguments = Vec::from_iter(arguments.iter().map(|word| command_line::quoted(word)));
    let mut line = wide(format!("\"{}\" {name} {}", program.display(), arguments.join(" ")));
    let program = wide(program);
    let input = File::open(r"\\.\NUL")?;
    let handles = [input.as_raw_handle(), log.as_raw_handle()];
    for handle in handles {
        // SAFETY: the handle is open.
        check(unsafe { SetHandleInformation(handle, HANDLE_FLAG_INHERIT, HANDLE_FLAG_INHERIT) })?;
    }
    let mut size = 0;
    // SAFETY: without a list, the call only reports the size that one needs.
    unsafe { InitializeProcThreadAttributeList(null_mut(), 1, 0, &raw mut size) };
    let mut buffer = vec![0_usize; size.div_ceil(size_of::<usize>())];
    let list = buffer.as_mut_ptr().cast();
    let streams = STARTUPINFOW {
        cb: size_of::<STARTUPINFOEXW>() as u32,
        dwFlags: STARTF_USESTDHANDLES,
        hStdInput: handles[0],
        hStdOutput: handles[1],
        hStdError: handles[1],
        ..Default::default()
    };
    let startup = STARTUPINFOEXW { StartupInfo: streams, lpAttributeList: list };
    let flags = DETACHED_PROCESS | EXTENDED_STARTUPINFO_PRESENT;
    let attribute = PROC_THREAD_ATTRIBUTE_HANDLE_LIST as usize;
    let mut child = PROCESS_INFORMATION::default();
    // SAFETY: the list has `size` bytes, and is deleted while `buffer` and `handles` exist. Both strings end with a
    // zero. The handles in `child` are new.
    unsafe {
        check(InitializeProcThreadAttributeList(list, 1, 0, &raw mut size))?;
        let listed = UpdateProcThreadAttribute(
            list,
            0,
            attribute,
            handles.as_ptr().cast(),
            size_of_val(&handles),
            null_mut(),
            null(),
        );
        let created = check(listed).and_then(|()| {
            check(CreateProcessW(
                program.as_ptr(),
                line.as_mut_ptr(),
                null(),
                null(),
                1,
                flags,
                null(),
                null(),
                (&raw const startup).cast(),
                &raw mut child,
            ))
        });
        DeleteProcThreadAttributeList(list);
        created?;
        drop((owned(child.hThread), owned(child.hProcess)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_is_listed_with_its_arguments_program_and_directory() {
        let own = processes().unwrap().into_iter().find(|process| process.id == std::process::id()).unwrap();
        assert_eq!(own.command_line, Vec::from_iter(std::env::args()));
        assert_eq!(own.program().unwrap(), std::env::current_exe().unwrap().canonicalize().unwrap());
        assert_eq!(own.resolve(Path::new("a")).unwrap(), std::env::current_dir().unwrap().join("a"));
    }
}
