//! Matches the paths of `--mask` against the current position in a record.

use std::collections::BTreeSet;

/// A field's name is copied for each of its masked values, so a longer one is left out.
const NAME_BYTES_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Field {
    pub option: String,
    /// The names that a selected path ends with. There is at least one.
    names: Vec<String>,
}

impl Field {
    pub(super) fn parse(option: &str) -> Option<Field> {
        let names = option.split('.').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect::<Option<_>>()?;
        Some(Field { option: option.to_owned(), names })
    }

    pub(super) fn spells(&self, name: &str) -> bool {
        self.option == name || self.names.iter().any(|it| it == name)
    }
}

#[derive(Default)]
struct Level<'a> {
    /// The innermost mask that selects this level.
    mask: Option<&'a str>,
    /// The name of the level, if it is selected.
    name: String,
    /// The fields that match in part if case is ignored: the position of each, how many of its names have matched, and
    /// how the record spells those.
    partial: Vec<(usize, usize, String)>,
}

pub(super) struct Selection<'a> {
    fields: &'a [Field],
    current: Level<'a>,
    outer: Vec<Level<'a>>,
    /// The masks that have matched.
    pub matched: BTreeSet<&'a str>,
    /// Masks, each with a path that is not selected and differs from it only in case.
    pub spellings: BTreeSet<(&'a str, String)>,
}

impl<'a> Selection<'a> {
    /// `whole` is the mask that selects everything, if there is one.
    pub(super) fn new(fields: &'a [Field], whole: Option<&'a str>) -> Selection<'a> {
        let current = Level { mask: whole, ..Level::default() };
        Selection {
            fields,
            current,
            outer: Vec::new(),
            matched: BTreeSet::from_iter(whole),
            spellings: BTreeSet::new(),
        }
    }

    /// Returns the mask that selects the current position, and the name of the innermost field.
    pub(crate) fn selected(&self) -> Option<(&'a str, &str)> {
        Some((self.current.mask?, &self.current.name))
    }

    /// Descends into a field that is known by each of `names`.
    pub(super) fn enter(&mut self, names: &[&str]) {
        let mut level = Level { mask: self.current.mask, ..Level::default() };
        let mut spellings = Vec::new();
        // Most names neither begin a path nor continue one.
        let begins = |name: &str| self.fields.iter().any(|field| equals_ignoring_case(&field.names[0], name));
        let may_match = !self.current.partial.is_empty()
            || names.iter().any(|name| name.bytes().any(|byte| byte == b'.') || begins(name));
        for name in if may_match { names } else { &[] } {
            let mut partial = self.current.partial.clone();
            for step in name.split('.') {
                let fresh = (0..self.fields.len()).map(|index| (index, 0, String::new()));
                for (index, count, path) in std::mem::take(&mut partial).into_iter().chain(fresh) {
                    let field = &self.fields[index];
                    if !equals_ignoring_case(&field.names[count], step) {
                        continue;
                    }
                    let path = path + step;
                    if count + 1 < field.names.len() {
                        partial.push((index, count + 1, path + "."));
                    } else if path == field.option {
                        level.mask = Some(&field.option);
                        self.matched.insert(&field.option);
                    } else {
                        spellings.push((field.option.as_str(), path));
                    }
                }
            }
            level.partial.extend(partial);
        }
        match level.mask {
            Some(_) => level.name.extend(names.last().copied().filter(|name| name.len() <= NAME_BYTES_MAX)),
            None if may_match => self.spellings.extend(spellings),
            None => {}
        }
        if may_match {
            level.partial.sort_unstable();
            level.partial.dedup();
        }
        self.outer.push(std::mem::replace(&mut self.current, level));
    }

    pub(crate) fn leave(&mut self) {
        self.current = self.outer.pop().unwrap_or_default();
    }

    /// Whether `text` has a piece of JSON with the last name of a field, such as a record quoted in an error message.
    pub(crate) fn is_named_in(&self, text: &[u8]) -> bool {
        let Some(start) = text.iter().position(|byte| *byte == b'{') else { return false };
        let text = String::from_utf8_lossy(&text[start..]);
        self.fields.iter().filter_map(|field| field.names.last()).any(|name| {
            text.match_indices(name.as_str()).any(|(at, _)| {
                let after = || text[at + name.len()..].trim_start_matches('\\').strip_prefix('"');
                text[..at].ends_with(['"', '.']) && after().is_some_and(|rest| rest.trim_start().starts_with(':'))
            })
        })
    }
}

pub(super) fn equals_ignoring_case(mask: &str, name: &str) -> bool {
    if mask.is_ascii() { mask.eq_ignore_ascii_case(name) } else { mask.to_lowercase() == name.to_lowercase() }
}
