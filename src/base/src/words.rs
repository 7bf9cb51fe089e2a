//! Formats words, lists and columns for messages.

use std::fmt::Display;

/// Formats a count with its noun, as in `1 copy`, `2 copies` or `2 keys`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    match noun.strip_suffix('y') {
        _ if count == "1" => format!("1 {noun}"),
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{count} {stem}ies"),
        _ => format!("{count} {noun}s"),
    }
}

/// Joins the first `shown_max` items and counts the others, as in `a, b, c and 7 more`.
pub fn shortened(items: impl IntoIterator<Item: Display>, shown_max: usize, separator: &str) -> String {
    let mut items = items.into_iter().fuse();
    let shown = Vec::from_iter(items.by_ref().take(shown_max).map(|item| item.to_string())).join(separator);
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Pads each cell with spaces to the width of its column. Precondition: all rows have the same number of cells.
pub fn padded(rows: &[impl AsRef<[String]>], width_min: usize, length: fn(&str) -> usize) -> Vec<Vec<String>> {
    let width = |column: usize| rows.iter().map(|row| length(&row.as_ref()[column])).fold(width_min, usize::max);
    let widths = Vec::from_iter((0..rows.first().map_or(0, |row| row.as_ref().len())).map(width));
    let pad = |(cell, width): (&String, &usize)| cell.clone() + &" ".repeat(width - length(cell));
    rows.iter().map(|row| row.as_ref().iter().zip(&widths).map(pad).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noun_is_plural_unless_the_count_is_one() {
        assert_eq!([0, 1, 11].map(|count| counted(count, "copy")), ["0 copies", "1 copy", "11 copies"]);
        assert_eq!(["move", "key"].map(|noun| counted(2, noun)), ["2 moves", "2 keys"]);
    }

    #[test]
    fn a_list_counts_the_items_that_it_does_not_show() {
        assert_eq!([0, 2, 3].map(|count| shortened(0..count, 2, "; ")), ["", "0; 1", "0; 1 and 1 more"]);
    }

    #[test]
    fn cells_are_padded_to_the_longest_of_their_column() {
        let rows = [["a", "ü"], ["long", ""]].map(|row| row.map(str::to_owned));
        assert_eq!(padded(&rows, 2, |cell| cell.chars().count()), [["a   ", "ü "], ["long", "  "]]);
        assert!(padded(&rows[..0], 2, str::len).is_empty());
    }
}
