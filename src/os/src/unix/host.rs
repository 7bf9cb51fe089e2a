//! The sources of this machine's names.

use std::path::PathBuf;

pub fn node_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

pub fn hosts_file() -> PathBuf {
    "/etc/hosts".into()
}
