//! Formats names and lists so that a row stays short.

use super::history::merged;
use crate::rules::ClientIds;
use ottla_base::words::{counted, shortened};

const NAME_CHARS_MAX: usize = 48;
const ITEMS_MAX: usize = 3;

pub(super) fn records(count: i64) -> String {
    counted(count, "record")
}

/// Quotes and escapes a name that a client has chosen. A long one keeps both ends, where generated names differ.
pub(super) fn quoted(name: &str) -> String {
    let mut chars = Vec::from_iter(name.chars());
    if chars.len() > NAME_CHARS_MAX {
        chars.splice(NAME_CHARS_MAX * 2 / 3..chars.len() - NAME_CHARS_MAX / 4, "...".chars());
    }
    format!("{:?}", String::from_iter(chars))
}

/// Returns the id of a client without a known group, if it may be shown.
pub(super) fn shown(ids: ClientIds, id: &str) -> Option<&str> {
    (ids == ClientIds::All).then_some(id)
}

/// Formats `client "app"`, or `a client` if the id is hidden.
pub(super) fn client_name(id: Option<&str>) -> String {
    id.map_or_else(|| "a client".to_owned(), |id| format!("client {}", quoted(id)))
}

/// Joins the first items, and counts the others.
pub(super) fn listed(items: impl Iterator<Item = String>, separator: &str) -> String {
    shortened(items, ITEMS_MAX, separator)
}

/// Formats `partition 0` or `partitions 0-2, 5`.
pub(super) fn partitions(indexes: impl IntoIterator<Item = i32>) -> String {
    let ranges = merged(indexes.into_iter().map(i64::from).map(|it| it..it + 1).collect());
    let is_one = matches!(&*ranges, [only] if only.end - only.start == 1);
    let texts = ranges.iter().map(|it| match it.end - 1 {
        last if last == it.start => last.to_string(),
        last => format!("{}-{last}", it.start),
    });
    format!("partition{} {}", if is_one { "" } else { "s" }, listed(texts, ", "))
}

/// Formats `offset 0 in partitions 0-1; offset 4 in partition 2` from the text for each partition.
pub(super) fn by_partition(texts: impl Iterator<Item = (i32, String)>) -> String {
    let mut alike = std::collections::BTreeMap::<String, Vec<i32>>::new();
    texts.for_each(|(index, text)| alike.entry(text).or_default().push(index));
    let mut alike = Vec::from_iter(alike);
    alike.sort_by(|a, b| a.1.cmp(&b.1));
    listed(alike.into_iter().map(|(text, indexes)| format!("offset {text} in {}", partitions(indexes))), "; ")
}
