//! The forms of a path. On Unix there is only one, and the conversions return their argument.
//!
//! Windows treats a last component such as `aux.events-0` as a device, and limits a path to 260 characters, unless the
//! path is verbatim: absolute, with backslashes only, and prefixed with `\\?\`. Use that form for system calls only.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// Whether the names of [`is_device_name`] need a [`verbatim`] path.
pub const RESERVES_NAMES: bool = cfg!(windows);

/// Returns the form of `path` in which any topic name is an ordinary file name.
#[inline]
pub fn verbatim(path: &Path) -> Cow<'_, Path> {
    if !cfg!(windows) || path.as_os_str().is_empty() {
        return path.into();
    }
    // The extra component keeps Windows from resolving the last one to a device.
    let absolute = std::path::absolute(path.join("x")).ok();
    let text = absolute.as_deref().and_then(Path::parent).and_then(Path::to_str);
    text.map_or(path.into(), |text| PathBuf::from(add_prefix(text)).into())
}

/// Returns the form of `path` for messages and other programs. On Windows, `canonicalize` returns verbatim paths.
pub fn ordinary(path: &Path) -> Cow<'_, Path> {
    path.to_str().filter(|_| cfg!(windows)).and_then(remove_prefix).map_or(path.into(), |it| PathBuf::from(it).into())
}

/// Converts the path of a `file:` URL to a path of this system: `/C:/data` is `C:/data` on Windows.
pub fn from_url_path(path: &str) -> &str {
    if cfg!(windows) { without_slashes_before_drive(path) } else { path }
}

/// The inverse of [`from_url_path`]. Returns `None` for a network path, whose URL would need a host.
pub fn to_url_path(path: &Path) -> Option<String> {
    let text = ordinary(path).to_string_lossy().into_owned();
    if cfg!(windows) { has_drive(&text).then(|| format!("/{}", text.replace('\\', "/"))) } else { Some(text) }
}

/// Whether `path` names a network share or a device instead of a drive. This does not access the path. To access a
/// share, Windows logs in to its host with the user's credentials.
pub fn is_share_or_device(path: &Path) -> bool {
    cfg!(windows) && !has_drive(&ordinary(&verbatim(path)).to_string_lossy())
}

/// Whether Windows treats a file with this name as a device. The result is the same on all systems.
pub fn is_device_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end_matches(' ').to_ascii_lowercase();
    matches!(
        stem.as_bytes(),
        b"con" | b"prn" | b"aux" | b"nul" | [b'c', b'o', b'm', b'0'..=b'9'] | [b'l', b'p', b't', b'0'..=b'9']
    )
}

fn without_slashes_before_drive(path: &str) -> &str {
    let trimmed = path.trim_start_matches('/');
    if has_drive(trimmed) { trimmed } else { path }
}

pub(crate) fn has_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic())
}

fn add_prefix(absolute: &str) -> String {
    let local = absolute.strip_prefix(r"\\?\").or_else(|| absolute.strip_prefix(r"\\.\")).unwrap_or(absolute);
    match local.strip_prefix(r"\\") {
        Some(share) => format!(r"\\?\UNC\{share}"),
        None => format!(r"\\?\{local}"),
    }
}

fn remove_prefix(verbatim: &str) -> Option<String> {
    let rest = verbatim.strip_prefix(r"\\?\")?;
    match rest.strip_prefix(r"UNC\") {
        Some(share) => Some(format!(r"\\{share}")),
        None => has_drive(rest).then(|| rest.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_added_once_and_can_be_removed() {
        for (plain, prefixed) in [(r"C:\a b\aux.x-0", r"\\?\C:\a b\aux.x-0"), (r"\\host\c\d", r"\\?\UNC\host\c\d")] {
            assert_eq!([add_prefix(plain), add_prefix(prefixed)], [prefixed; 2]);
            assert_eq!(remove_prefix(prefixed).as_deref(), Some(plain));
            assert_eq!(remove_prefix(plain), None);
        }
        assert_eq!(remove_prefix(r"\\?\Volume{1}\d"), None);
    }

    #[test]
    fn shares_and_devices_are_recognized_in_each_form() {
        for path in [r"\\host\c\d", "//host/c/d", r"\\?\UNC\host\c\d", r"\\.\pipe\a"] {
            assert_eq!(is_share_or_device(Path::new(path)), cfg!(windows), "{path}");
        }
        for path in ["C:/a", r"\\?\C:\a"] {
            assert!(!is_share_or_device(Path::new(path)), "{path}");
        }
    }

    #[test]
    fn a_device_name_ends_at_the_first_dot() {
        assert!(["aux", "CON.x-0", "nul.", "com1.a.b", "Lpt9"].into_iter().all(is_device_name));
        assert!(!["aux-0", "console", "com10", "x.aux", ""].into_iter().any(is_device_name));
    }

    #[test]
    fn any_topic_name_makes_a_directory() {
        let root = tempfile::tempdir().unwrap();
        for topic in ["aux", "con.x", "nul.", "dots..", &"x".repeat(249)] {
            let name = format!("{topic}-0");
            let dir = root.path().join(format!("./{name}"));
            std::fs::create_dir(verbatim(&dir)).unwrap();
            std::fs::write(verbatim(&dir.join("0.log")), topic).unwrap();
            // The tools and the directory store open files by their ordinary paths.
            assert_eq!(std::fs::read_to_string(dir.join("0.log")).unwrap(), topic);
            assert_eq!(root.path().read_dir().unwrap().next().unwrap().unwrap().file_name(), *name);
            std::fs::remove_dir_all(verbatim(&dir)).unwrap();
        }
    }

    #[test]
    fn a_path_survives_the_conversion_to_a_url() {
        let path = std::env::temp_dir().join("a b");
        let url = to_url_path(&verbatim(&path)).unwrap();
        assert!(url.starts_with('/') && url.ends_with("/a b"), "{url}");
        assert_eq!(Path::new(from_url_path(&url)), path);
    }

    #[test]
    fn a_url_path_loses_only_the_slashes_before_a_drive() {
        for path in ["C:/a", "/C:/a", "///C:/a"] {
            assert_eq!(without_slashes_before_drive(path), "C:/a");
        }
        for path in ["", "/a/b", "//host/share", "/ab:c", "/1:"] {
            assert_eq!(without_slashes_before_drive(path), path);
        }
    }
}
