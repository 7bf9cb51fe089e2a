//! Parts of sentences.

use std::fmt::Display;

/// "1 record", "2 records".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

pub fn seconds(ms: i64) -> String {
    format!("{} s", ms.saturating_add(500) / 1_000)
}

/// Makes the first word of a sentence of it.
pub fn capitalized(text: impl Display) -> String {
    let mut text = text.to_string();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}
