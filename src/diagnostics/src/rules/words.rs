//! Formatting helpers for the text of diagnoses.

use std::fmt::Display;

pub(super) use ottla_base::words::counted;

pub(super) fn seconds(ms: i64) -> String {
    format!("{} s", ms.saturating_add(500) / 1_000)
}

/// Returns `text` with its first letter in upper case.
pub(crate) fn capitalized(text: impl Display) -> String {
    let mut text = text.to_string();
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}
