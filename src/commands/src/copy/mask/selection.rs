//! Matches the paths of `--mask` against the current position in a record, in any letter case.

use std::borrow::Cow;

use smallvec::SmallVec;

/// A field's name is copied for each of its masked values, so a longer one is left out.
const NAME_BYTES_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Field {
    pub option: String,
    /// The names that a selected path ends with. There is at least one.
    names: Vec<String>,
    is_ascii: bool,
}

impl Field {
    pub(super) fn parse(option: &str) -> Option<Field> {
        let names = option.split('.').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect::<Option<_>>()?;
        Some(Field { option: option.to_owned(), names, is_ascii: option.is_ascii() })
    }

    pub(super) fn spells(&self, name: &str) -> bool {
        self.option == name || self.names.iter().any(|it| it == name)
    }

    /// Whether `name`, or a part of it between dots, may be the first name of the path in some letter case.
    #[inline]
    fn may_begin_in(&self, name: &str) -> bool {
        let first = &self.names[0];
        !self.is_ascii
            || (name.len() > first.len() && name.as_bytes().contains(&b'.'))
            || first.eq_ignore_ascii_case(name)
    }
}

/// A level of the current path that is selected, or that continues the path of a mask.
struct Level<'a> {
    depth: usize,
    /// The innermost mask that selects this level.
    mask: Option<&'a str>,
    /// The name of the level, if it is selected.
    name: Cow<'a, str>,
    partial: Vec<Partial>,
}

/// A field that matches in part: its position, and how many of its names have matched.
type Partial = (usize, usize);

pub(super) struct Selection<'a> {
    fields: &'a [Field],
    whole: Option<&'a str>,
    depth: usize,
    /// Most levels have nothing to do with any mask, and are only counted in `depth`.
    levels: SmallVec<Level<'a>, 1>,
    /// The masks that have matched, each once.
    pub matched: SmallVec<&'a str, 2>,
}

impl<'a> Selection<'a> {
    /// `whole` is the mask that selects everything, if there is one.
    #[inline]
    pub(super) fn new(fields: &'a [Field], whole: Option<&'a str>) -> Selection<'a> {
        let (levels, mut matched) = (SmallVec::new(), SmallVec::new());
        if let Some(whole) = whole {
            matched.push(whole);
        }
        Selection { fields, whole, depth: 0, levels, matched }
    }

    /// Returns the mask that selects the current position, and the name of the innermost field.
    #[inline]
    pub(crate) fn selected(&self) -> Option<(&'a str, &str)> {
        match self.levels.last() {
            Some(level) => Some((level.mask?, &level.name)),
            None => Some((self.whole?, "")),
        }
    }

    /// Descends into a field that is known by each of `names`.
    #[inline]
    pub(super) fn enter(&mut self, names: &[&str]) {
        let begins = |name: &&str| self.fields.iter().any(|field| field.may_begin_in(name));
        let continues = self.levels.last().map_or(self.whole.is_some(), |it| it.depth == self.depth);
        if continues || names.iter().any(begins) {
            self.add_level(names);
        }
        self.depth += 1;
    }

    fn add_level(&mut self, names: &[&str]) {
        let (fields, mut mask) = (self.fields, self.selected().map(|(mask, _)| mask));
        let outer = self.levels.last().filter(|it| it.depth == self.depth).map_or(&[][..], |it| &it.partial);
        let mut continued = Vec::new();
        for name in names {
            let mut partial = outer.to_vec();
            for step in name.split('.') {
                let fresh = (0..fields.len()).map(|index| (index, 0));
                for (index, count) in std::mem::take(&mut partial).into_iter().chain(fresh) {
                    let Field { option, names, .. } = &fields[index];
                    if !equals_ignoring_case(&names[count], step) {
                        continue;
                    }
                    if count + 1 < names.len() {
                        partial.push((index, count + 1));
                    } else {
                        mask = Some(option);
                        if !self.matched.contains(&option.as_str()) {
                            self.matched.push(option);
                        }
                    }
                }
            }
            continued.extend(partial);
        }
        continued.sort_unstable();
        continued.dedup();
        let name = match mask.zip(names.last()) {
            Some((mask, name)) if mask == *name && name.len() <= NAME_BYTES_MAX => mask.into(),
            Some((_, name)) if name.len() <= NAME_BYTES_MAX => Cow::Owned((*name).to_owned()),
            _ => "".into(),
        };
        if mask.is_some() || !continued.is_empty() {
            self.levels.push(Level { depth: self.depth + 1, mask, name, partial: continued });
        }
    }

    #[inline]
    pub(crate) fn leave(&mut self) {
        if self.levels.last().is_some_and(|it| it.depth == self.depth) {
            self.levels.pop();
        }
        self.depth = self.depth.saturating_sub(1);
    }

    /// Whether `text` has a piece of JSON with the last name of a field, such as a record quoted in an error message.
    #[inline]
    pub(crate) fn is_named_in(&self, text: &[u8]) -> bool {
        memchr::memchr(b'{', text).is_some_and(|start| self.is_named_in_json(&String::from_utf8_lossy(&text[start..])))
    }

    fn is_named_in_json(&self, text: &str) -> bool {
        let ends = text.match_indices('"').filter(|(at, _)| text[at + 1..].trim_start().starts_with(':'));
        let mut names = ends.filter_map(|(at, _)| text[..at].trim_end_matches('\\').rsplit_once(['"', '.']));
        let masks = self.fields.iter().filter_map(|field| field.names.last());
        names.any(|(_, name)| masks.clone().any(|mask| equals_ignoring_case(mask, name)))
    }
}

pub(super) fn equals_ignoring_case(mask: &str, name: &str) -> bool {
    if mask.is_ascii() { mask.eq_ignore_ascii_case(name) } else { mask.to_lowercase() == name.to_lowercase() }
}
