//! The conventions of the system's shell: how it names and finds programs, and how it quotes arguments.

use crate::command_line;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// Whether scripts are batch files for `cmd.exe`, rather than scripts for `sh`.
pub const RUNS_BATCH_FILES: bool = cfg!(windows);

/// The variable that `std::env::temp_dir` reads first.
pub const TEMP_DIR_VARIABLE: &str = if cfg!(windows) { "TMP" } else { "TMPDIR" };

/// The extensions that Windows can run without a file association, in their default order.
const EXTENSIONS: [&str; 4] = [".com", ".exe", ".bat", ".cmd"];

/// Returns the command that a file name stands for. On Windows, that is in lower case and without `.exe` or `.bat`.
pub fn command_name(file_name: &str) -> String {
    if !RUNS_BATCH_FILES {
        return file_name.to_owned();
    }
    let name = file_name.to_ascii_lowercase();
    EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(&name).to_owned()
}

/// Returns what `Command::new` needs to run the same program as the shell. On Windows, `Command` by itself neither
/// finds `npm.cmd` for `npm` nor looks in the working directory.
pub fn find_program(name: &OsStr) -> PathBuf {
    if !RUNS_BATCH_FILES {
        return name.into();
    }
    let is_bare = Path::new(name).file_name() == Some(name);
    let searches_here = !is_bare || std::env::var_os("NoDefaultCurrentDirectoryInExePath").is_none();
    let mut dirs = Vec::from_iter(searches_here.then(PathBuf::new));
    if let Some(path) = std::env::var_os("PATH").filter(|_| is_bare) {
        dirs.extend(std::env::split_paths(&path).filter(|dir| !dir.as_os_str().is_empty()));
    }
    let found = search(name, &dirs, &std::env::var("PATHEXT").unwrap_or_default());
    found.and_then(|path| std::path::absolute(path).ok()).unwrap_or_else(|| name.into())
}

/// Skips a file without an extension: `npm` and `mvnw` are scripts for `sh` that lie beside their batch files.
fn search(name: &OsStr, dirs: &[PathBuf], pathext: &str) -> Option<PathBuf> {
    let pathext = pathext.to_ascii_lowercase();
    let mut suffixes = Vec::from_iter(pathext.split(';').filter(|extension| EXTENSIONS.contains(extension)));
    if suffixes.is_empty() {
        suffixes.extend(EXTENSIONS);
    }
    let lower_case = name.to_string_lossy().to_ascii_lowercase();
    if EXTENSIONS.iter().any(|extension| lower_case.ends_with(extension)) {
        suffixes.insert(0, "");
    }
    let files = Vec::from_iter(suffixes.iter().map(|suffix| [name, OsStr::new(suffix)].join(OsStr::new(""))));
    dirs.iter().flat_map(|dir| files.iter().map(|file| dir.join(file))).find(|path| path.is_file())
}

/// Quotes one argument of a command that the user may paste into the shell.
pub fn quoted(word: &str) -> String {
    if RUNS_BATCH_FILES { quoted_for_cmd(word) } else { quoted_for_sh(word) }
}

fn is_plain(word: &str, punctuation: &[u8]) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

fn quoted_for_sh(word: &str) -> String {
    // zsh expands a word that begins with `=`.
    if is_plain(word, b"._-:,/@=") && !word.starts_with('=') {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The result also suits PowerShell, unless the word contains `%`, `$`, a quote or a backtick.
fn quoted_for_cmd(word: &str) -> String {
    // PowerShell splits `-Da.b` at the dot.
    let is_split = word.starts_with('-') && !word.starts_with("--") && word.contains('.');
    if is_plain(word, br"._-:/\=") && !is_split {
        return word.to_owned();
    }
    // A percent sign can be escaped only outside quotes.
    Vec::from_iter(word.split('%').map(command_line::quoted)).join("^%")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_by_directory_and_then_by_extension() {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["a", "b"].map(|name| root.path().join(name));
        dirs.iter().for_each(|dir| std::fs::create_dir(dir).unwrap());
        for file in ["a/npm", "a/npm.js", "a/npm.cmd", "b/npm.exe", "b/python3.11.exe"] {
            std::fs::write(root.path().join(file), "").unwrap();
        }
        let find = |name: &str, pathext| search(name.as_ref(), &dirs, pathext);
        assert_eq!(find("npm", ".JS;.EXE;.CMD"), Some(dirs[0].join("npm.cmd")));
        assert_eq!(find("npm", ".EXE"), Some(dirs[1].join("npm.exe")));
        assert_eq!(find("npm.exe", ""), Some(dirs[1].join("npm.exe")));
        assert_eq!(find("python3.11", ""), Some(dirs[1].join("python3.11.exe")));
        assert_eq!(find("mvnw", ""), None);
    }

    #[test]
    fn special_characters_are_quoted_for_cmd() {
        let words = [r"C:\a\b.exe", "--chaos=1", "", "a&b c", "-Da.b", "a%B%c"].map(quoted_for_cmd);
        assert_eq!(words.join(" "), r#"C:\a\b.exe --chaos=1 "" "a&b c" "-Da.b" "a"^%"B"^%"c""#);
    }
}
