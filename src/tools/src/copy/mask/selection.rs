//! Matches the paths of `--mask` against the current position in a record.

use std::collections::BTreeSet;

/// The names that a selected path ends with. There is at least one.
pub(super) struct Field(Vec<String>);

impl Field {
    pub fn parse(option: &str) -> Option<Field> {
        option.split('.').map(|name| (!name.is_empty()).then(|| name.to_owned())).collect::<Option<_>>().map(Field)
    }

    pub fn option(&self) -> String {
        self.0.join(".")
    }
}

#[derive(Default)]
struct Level {
    is_selected: bool,
    /// The fields that match in part: the position of each, and how many of its names have matched.
    partial: Vec<(usize, usize)>,
}

pub(super) struct Selection<'a> {
    fields: &'a [Field],
    current: Level,
    outer: Vec<Level>,
    /// The positions of the fields that have occurred.
    pub matched: BTreeSet<usize>,
}

impl<'a> Selection<'a> {
    pub fn new(fields: &'a [Field], selects_all: bool) -> Selection<'a> {
        let current = Level { is_selected: selects_all, partial: Vec::new() };
        Selection { fields, current, outer: Vec::new(), matched: BTreeSet::new() }
    }

    pub fn is_selected(&self) -> bool {
        self.current.is_selected
    }

    /// Descends into a field that is known by each of `names`.
    pub fn enter(&mut self, names: &[&str]) {
        let mut level = Level { is_selected: self.is_selected(), partial: Vec::new() };
        for name in names {
            let mut partial = self.current.partial.clone();
            for step in name.split('.') {
                let fresh = (0..self.fields.len()).map(|index| (index, 0));
                for (index, count) in std::mem::take(&mut partial).into_iter().chain(fresh) {
                    match &self.fields[index].0[count..] {
                        [last] if last == step => {
                            level.is_selected = true;
                            self.matched.insert(index);
                        }
                        [next, ..] if next == step => partial.push((index, count + 1)),
                        _ => {}
                    }
                }
            }
            level.partial.extend(partial);
        }
        level.partial.sort_unstable();
        level.partial.dedup();
        self.outer.push(std::mem::replace(&mut self.current, level));
    }

    pub fn leave(&mut self) {
        self.current = self.outer.pop().unwrap_or_default();
    }

    /// Whether `text` has a piece of JSON with the last name of a field, such as a record quoted in an error message.
    pub fn is_named_in(&self, text: &[u8]) -> bool {
        let Some(start) = text.iter().position(|byte| *byte == b'{') else { return false };
        let text = String::from_utf8_lossy(&text[start..]);
        self.fields.iter().filter_map(|field| field.0.last()).any(|name| {
            text.match_indices(name.as_str()).any(|(at, _)| {
                let after = || text[at + name.len()..].trim_start_matches('\\').strip_prefix('"');
                text[..at].ends_with(['"', '.']) && after().is_some_and(|rest| rest.trim_start().starts_with(':'))
            })
        })
    }
}
