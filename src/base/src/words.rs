//! Formats words for messages.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noun_is_plural_unless_the_count_is_one() {
        assert_eq!([0, 1, 11].map(|count| counted(count, "copy")), ["0 copies", "1 copy", "11 copies"]);
        assert_eq!(["move", "key"].map(|noun| counted(2, noun)), ["2 moves", "2 keys"]);
    }
}
