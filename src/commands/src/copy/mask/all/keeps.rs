//! Matches the paths of `--keep` against the current position in a record. Its buffers are reused for all records.
//!
//! Unlike a mask, a path begins at the root of the value, and matches only entire names. Otherwise `--keep name` would
//! also keep `customer.name`, and `--keep ann` the entry of `ann.lee` in a map.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::super::names::is_data;
use super::super::{HEADER, KEY, MaskError, VALUE};
use super::Root;

/// Stands for a name that may be data.
const HIDDEN: &str = "*";
const NAME_BYTES_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Keeps {
    /// All threads share them.
    options: Arc<[Keep]>,
    current: Level,
    outer: Vec<Level>,
    /// The options that match in part, for all levels.
    partial: Vec<Partial>,
    /// The current position, if it is kept or leads to a field that is.
    path: String,
}

struct Keep {
    path: String,
    /// Whether it is `@value`, or begins with `@key` or `@header.`, which no field can match.
    is_rooted: bool,
    is_matched: AtomicBool,
}

/// The index of an option, and how many of its bytes have matched.
type Partial = (usize, usize);

#[derive(Clone, Copy, Default)]
struct Level {
    is_kept: bool,
    has_fields: bool,
    /// Where the level's entries in `partial` and its name in `path` begin.
    partial_start: usize,
    path_start: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Step {
    Root,
    Field,
    MapEntry,
}

impl Keeps {
    pub(super) fn new(options: &[impl AsRef<str>]) -> Result<Keeps, MaskError> {
        let keep = |path: &str| {
            let is_rooted = path == VALUE || path.split('.').next() == Some(KEY) || path.starts_with(HEADER);
            let is_valid = path.strip_prefix(HEADER).map_or(!path.split('.').any(str::is_empty), |it| !it.is_empty());
            let keep = is_valid.then(|| Keep { path: path.to_owned(), is_rooted, is_matched: AtomicBool::new(false) });
            keep.ok_or_else(|| MaskError::InvalidKeep(path.to_owned()))
        };
        let options = options.iter().map(|it| keep(it.as_ref())).collect::<Result<_, _>>()?;
        Ok(Keeps { options, current: Level::default(), outer: Vec::new(), partial: Vec::new(), path: String::new() })
    }

    pub(crate) fn unmatched(&self) -> impl Iterator<Item = &str> {
        self.options.iter().filter(|it| !it.is_matched.load(Ordering::Relaxed)).map(|it| it.path.as_str())
    }

    pub(crate) fn has_bare_values(&self) -> bool {
        self.options.iter().any(|it| it.path == VALUE)
    }

    /// Moves to the start of a key, value or header.
    pub(super) fn start(&mut self, root: Root<'_>) {
        self.current = Level::default();
        self.outer.clear();
        self.partial.clear();
        self.path.clear();
        let is_for_root = |index: &usize| self.options[*index].is_rooted != (root == Root::Value);
        self.partial.extend((0..self.options.len()).filter(is_for_root).map(|index| (index, 0)));
        match root {
            Root::Key => self.enter(&[KEY], Step::Root),
            Root::Value => {}
            Root::BareValue => self.enter(&[VALUE], Step::Root),
            Root::Header(name) => self.enter(&[&[HEADER, name].concat()], Step::Root),
        }
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.current.is_kept
    }

    pub(crate) fn depth(&self) -> usize {
        self.outer.len()
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// Returns the current path, if it is kept and no field of it has been entered.
    pub(crate) fn kept_leaf(&self) -> Option<&str> {
        (self.current.is_kept && !self.current.has_fields).then_some(&self.path)
    }

    /// Whether an option spells out `name` as a next step. Such a name is no secret, and must stay to be found.
    pub(crate) fn spells(&self, name: &str) -> bool {
        self.partial[self.current.partial_start..]
            .iter()
            .any(|(index, at)| self.options[*index].after(*at, name).is_some())
    }

    /// Descends into a field that is known by each of `names`.
    pub(super) fn enter(&mut self, names: &[&str], step: Step) {
        let (from, to) = (self.current.partial_start, self.partial.len());
        let mut level =
            Level { is_kept: self.current.is_kept, has_fields: false, partial_start: to, path_start: self.path.len() };
        let mut spelled = None;
        for candidate in from..to {
            let (index, at) = self.partial[candidate];
            let keep = &self.options[index];
            for name in names {
                let Some(end) = keep.after(at, name) else { continue };
                spelled = Some(*name);
                if end == keep.path.len() {
                    level.is_kept = true;
                    if !keep.is_matched.load(Ordering::Relaxed) {
                        keep.is_matched.store(true, Ordering::Relaxed);
                    }
                } else if !self.partial[to..].contains(&(index, end + 1)) {
                    self.partial.push((index, end + 1));
                }
            }
        }
        if level.is_kept || spelled.is_some() {
            let is_shown = |name: &&str| step == Step::Root || (step == Step::Field && may_list(name));
            self.path += if self.path.is_empty() { "" } else { "." };
            self.path += spelled.or_else(|| names.last().copied().filter(is_shown)).unwrap_or(HIDDEN);
        }
        self.outer.push(Level { has_fields: true, ..self.current });
        self.current = level;
    }

    pub(crate) fn leave(&mut self) {
        self.partial.truncate(self.current.partial_start);
        self.path.truncate(self.current.path_start);
        self.current = self.outer.pop().unwrap_or_default();
    }
}

impl Keep {
    /// Returns where `name` ends, if it is the next one or more steps of the path after `at` bytes.
    fn after(&self, at: usize, name: &str) -> Option<usize> {
        let rest = self.path[at..].strip_prefix(name)?;
        (rest.is_empty() || rest.starts_with('.')).then_some(at + name.len())
    }
}

/// Whether a name inside a kept field is worth listing. The entries of a map are not.
fn may_list(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && !is_data(name)
}
