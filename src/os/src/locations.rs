//! How settings refer to files on this system, and where Ottla and other programs keep their files.

use std::path::{Path, PathBuf};

/// Whether paths have drive letters and backslashes.
pub const HAS_DRIVES: bool = cfg!(windows);

/// The directory of Google's `gcloud`: an environment variable, and a path below its value.
pub const GCLOUD_DIR: (&str, &str) = if cfg!(windows) { ("APPDATA", "gcloud") } else { ("HOME", ".config/gcloud") };

/// Whether Java's default Kerberos ticket cache is `krb5cc_NAME` in the home directory, instead of `/tmp/krb5cc_ID`.
pub const HAS_TICKET_CACHE_IN_HOME: bool = cfg!(windows);

/// The variable that names the directory of [`state_dir`].
pub const STATE_DIR_VARIABLE: &str = if cfg!(windows) { "LOCALAPPDATA" } else { "XDG_STATE_HOME" };

/// Returns the user's directory for data that outlives a reboot, or `None` if the user has no home directory.
pub fn state_dir() -> Option<PathBuf> {
    let below_home = if cfg!(windows) { r"AppData\Local" } else { ".local/state" };
    // The XDG specification requires that a relative path is ignored.
    let chosen = std::env::var_os(STATE_DIR_VARIABLE).map(PathBuf::from).filter(|dir| dir.is_absolute());
    chosen.or_else(|| Some(std::env::home_dir()?.join(below_home)))
}

/// The owner of an entry of the temporary directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    ThisUser,
    Root,
    AnotherUser,
}

/// Returns the owner of an entry of the temporary directory, without following a link, or `None` if it is missing.
pub fn owner(path: &Path) -> Option<Owner> {
    #[cfg(unix)]
    return std::fs::symlink_metadata(path).ok().map(|entry| match std::os::unix::fs::MetadataExt::uid(&entry) {
        user if user == rustix::process::geteuid().as_raw() => Owner::ThisUser,
        0 => Owner::Root,
        _ => Owner::AnotherUser,
    });
    // Each user has a separate temporary directory.
    #[cfg(windows)]
    return std::fs::symlink_metadata(path).ok().map(|_| Owner::ThisUser);
}

/// Returns Java's default Kerberos configuration file. MIT's file below `%ProgramData%` is not a default, because any
/// user of the machine can create it, and could then choose the node's keytab.
pub fn kerberos_config_file() -> String {
    if cfg!(unix) {
        return "/etc/krb5.conf".to_owned();
    }
    format!(r"{}\krb5.ini", std::env::var("SystemRoot").as_deref().unwrap_or(r"C:\Windows"))
}

/// Returns the directory that `%{TEMP}` stands for in the name of a Kerberos ticket cache.
pub fn kerberos_temp_dir() -> String {
    if cfg!(unix) { "/tmp".to_owned() } else { std::env::temp_dir().display().to_string() }
}

/// Returns what follows the drive, such as `C:`, if this system has drives and `path` starts with one.
pub fn after_drive(path: &str) -> Option<&str> {
    path.get(2..).filter(|_| HAS_DRIVES && crate::path::has_drive(path))
}
