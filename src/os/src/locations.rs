//! How settings refer to files on this system, and where other programs keep the files that Ottla reads.

/// Whether paths have drive letters and backslashes.
pub const HAS_DRIVES: bool = cfg!(windows);

/// The directory of Google's `gcloud`: an environment variable, and a path below its value.
pub const GCLOUD_DIR: (&str, &str) = if cfg!(windows) { ("APPDATA", "gcloud") } else { ("HOME", ".config/gcloud") };

/// Whether Java's default Kerberos ticket cache is `krb5cc_NAME` in the home directory, instead of `/tmp/krb5cc_ID`.
pub const HAS_TICKET_CACHE_IN_HOME: bool = cfg!(windows);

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
