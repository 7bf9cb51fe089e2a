//! The syntax of `krb5.conf`: sections, `name = value`, `name = { … }`, `include` and `includedir`.
//!
//! As in Java, sections with the same name are merged, and the first of two blocks with the same name wins. The parser
//! also accepts trailing comments and MIT's extensions: an `include` after a section, and the `*` of a final value.
//! Errors name the file and the line, but never quote its content.

use crate::Result;
use ottla_config::ConfigError;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 256;
/// The maximum nesting depth of blocks. MIT's own files use three levels.
const BLOCKS_MAX: usize = 16;

/// The values of all files, by section, blocks and name.
#[derive(Clone, Default)]
pub(super) struct Profile {
    values: BTreeMap<Vec<String>, Vec<Value>>,
    blocks: BTreeSet<Vec<String>>,
    files: BTreeSet<PathBuf>,
}

#[derive(Clone)]
pub(super) struct Value {
    pub text: String,
    /// The file and the line.
    pub place: String,
}

/// The parser's current position in the hierarchy of sections and blocks.
#[derive(Default)]
struct Position {
    /// The section, and the open blocks.
    path: Vec<String>,
    /// The depth at which the current duplicate block began, if any. Its values are ignored, since the first block
    /// wins.
    hidden_from: Option<usize>,
}

impl Profile {
    /// Returns all values at `path`, in the order in which they were read.
    pub(super) fn all(&self, path: &[&str]) -> &[Value] {
        let path: Vec<String> = path.iter().map(|name| (*name).to_owned()).collect();
        self.values.get(&path).map_or(&[], Vec::as_slice)
    }

    /// Reads a file unless it has been read already, so that includes cannot loop.
    pub(super) fn read(&mut self, file: &Path) -> Result<()> {
        let name = file.to_string_lossy();
        let unreadable = |why: String| ConfigError(format!("The Kerberos configuration {name} cannot be read: {why}"));
        if !self.files.insert(file.to_owned()) {
            return Ok(());
        }
        if self.files.len() > FILES_MAX {
            return Err(unreadable(format!("more than {FILES_MAX} files are included")));
        }
        self.add(&name, &crate::read_text(&name).map_err(|error| unreadable(error.to_string()))?)
    }

    /// Parses `text`. `file` is its name in error messages.
    pub(super) fn add(&mut self, file: &str, text: &str) -> Result<()> {
        let text = text.replace("\r\n", "\n");
        let lines = text.split(['\n', '\r']).map(str::trim).zip(1..);
        let mut lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with(['#', ';'])).peekable();
        let mut position = Position::default();
        while let Some((line, number)) = lines.next() {
            let place = format!("{file}, line {number}");
            let wrong = |why: &str| ConfigError(format!("The Kerberos configuration {place}, is wrong: {why}"));
            match line.split_once([' ', '\t']).map(|(word, rest)| (word, Path::new(rest.trim()))) {
                Some(("include" | "includedir", path)) if !path.is_absolute() => {
                    return Err(wrong("an included path has to be absolute"));
                }
                Some(("include", file)) => self.read(file)?,
                Some(("includedir", directory)) => self.read_directory(directory)?,
                // A block's opening brace may be on the next line, followed by the block's first value.
                _ => match lines.next_if(|(next, _)| line.ends_with('=') && next.starts_with('{')) {
                    Some((next, _)) => {
                        self.take(&format!("{line} {{"), &place, &mut position).map_err(wrong)?;
                        self.take(next[1..].trim(), &place, &mut position).map_err(wrong)?;
                    }
                    None => self.take(line, &place, &mut position).map_err(wrong)?,
                },
            }
        }
        match position.path.len() {
            0 | 1 => Ok(()),
            _ => Err(ConfigError(format!("The Kerberos configuration {file} is wrong: a '}}' is missing at its end"))),
        }
    }

    /// Reads the files of an `includedir`, except those that are named like backups of editors or package managers.
    fn read_directory(&mut self, directory: &Path) -> Result<()> {
        let is_included = |name: &str| {
            let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
            is_plain || (name.ends_with(".conf") && !name.starts_with('.'))
        };
        let entries = std::fs::read_dir(directory).map_err(|error| {
            ConfigError(format!("The Kerberos configuration {} cannot be read: {error}", directory.display()))
        })?;
        let named = entries.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_included));
        let files = named.map(|entry| entry.path()).filter(|path| !path.is_dir());
        let files: BTreeSet<PathBuf> = files.take(FILES_MAX + 1).collect();
        files.iter().try_for_each(|file| self.read(file))
    }

    fn take(&mut self, line: &str, place: &str, position: &mut Position) -> std::result::Result<(), &'static str> {
        let Position { path, hidden_from } = position;
        let line = without_comment(line);
        if let Some(rest) = line.strip_prefix('[') {
            let name = rest.trim_end_matches('*').strip_suffix(']').map(str::trim).filter(|name| !name.is_empty());
            if path.len() > 1 {
                return Err("a '}' is missing before this section");
            }
            *path = vec![name.ok_or("a section is written as [name]")?.to_lowercase()];
        } else if line.is_empty() || path.is_empty() {
            // Text before the first section is ignored.
        } else if matches!(line, "}" | "}*") {
            if path.len() == 1 {
                return Err("this '}' closes nothing");
            }
            path.pop();
            hidden_from.take_if(|from| *from == path.len());
        } else {
            let (name, value) = line.split_once('=').ok_or("a line is written as name = value")?;
            let own = [path.as_slice(), &[name.trim().trim_end_matches('*').to_owned()]].concat();
            match unquoted(value.trim()) {
                "{" if path.len() > BLOCKS_MAX => return Err("blocks are nested too deeply"),
                "{" => {
                    if hidden_from.is_none() && !self.blocks.insert(own.clone()) {
                        *hidden_from = Some(path.len());
                    }
                    *path = own;
                }
                _ if hidden_from.is_some() => {}
                text => self.values.entry(own).or_default().push(Value { text: text.into(), place: place.into() }),
            }
        }
        Ok(())
    }
}

/// A comment begins with `#` or `;` after whitespace, outside of double quotes.
fn without_comment(line: &str) -> &str {
    let (mut is_quoted, mut follows_whitespace) = (false, true);
    let start = line.find(|letter: char| {
        let begins = follows_whitespace && !is_quoted && matches!(letter, '#' | ';');
        is_quoted ^= letter == '"';
        follows_whitespace = letter.is_whitespace();
        begins
    });
    line[..start.unwrap_or(line.len())].trim_end()
}

fn unquoted(value: &str) -> &str {
    let inside = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(value).trim()
}
