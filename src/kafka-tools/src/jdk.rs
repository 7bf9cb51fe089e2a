//! Reproduces Java library behaviour that is visible in the tools' output. `ottla_java` has the parts that the
//! broker also needs.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;

use ottla_base::ids::{Uuid, uuid_from_text};
use ottla_client::TopicPartition;
use ottla_java::long_hash;
use ottla_java::pattern::{Pattern, PatternError, TooManySteps};
pub(crate) use ottla_java::{double_text as double, hash_order, hash_order_sized, partition_hash, string_hash};
pub use ottla_java::{list_text as list, split};

use crate::failure::Exception;

/// A type with Java's `hashCode`. Kafka's tools often print values in `HashSet` order.
pub(crate) trait Hashed: Ord + Clone {
    fn hash_code(&self) -> i32;
}

impl Hashed for i32 {
    fn hash_code(&self) -> i32 {
        *self
    }
}

impl Hashed for i64 {
    fn hash_code(&self) -> i32 {
        long_hash(*self)
    }
}

impl Hashed for String {
    fn hash_code(&self) -> i32 {
        string_hash(self)
    }
}

impl Hashed for TopicPartition {
    fn hash_code(&self) -> i32 {
        partition_hash(&self.topic, self.partition)
    }
}

/// Removes duplicates, and sorts the items in Java's `HashSet` order.
pub(crate) fn hash_set<T: Hashed>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(item.clone()));
    hash_order(&mut items, T::hash_code);
    items
}

/// Returns each item that occurs more than once, in the order of the second occurrences.
pub(crate) fn duplicates<T: Ord>(items: &[T]) -> Vec<&T> {
    let (mut seen, mut repeated) = (BTreeSet::new(), BTreeSet::new());
    items.iter().filter(|item| !seen.insert(*item) && repeated.insert(*item)).collect()
}

/// Parses a number. An error is the `NumberFormatException` of Java's `Integer.parseInt` and similar methods.
pub(crate) fn number<T: FromStr>(text: &str) -> Result<T, Exception> {
    text.parse().map_err(|_| Exception::new("java.lang.NumberFormatException", format!("For input string: \"{text}\"")))
}

/// Parses a UUID like Kafka's `Uuid.fromString`.
pub(crate) fn uuid(text: &str) -> Result<Uuid, Exception> {
    uuid_from_text(text).ok_or_else(|| Exception::illegal_argument(uuid_error_message(text)))
}

fn uuid_error_message(text: &str) -> String {
    if let Some((at, _)) = text.char_indices().nth(24) {
        return format!("Input string with prefix `{}` is too long to be decoded as a base64 UUID", &text[..at]);
    }
    let digits = text.trim_end_matches('=');
    if let Some(other) = digits.bytes().find(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte)) {
        return format!("Illegal base64 character {other:x}");
    }
    match digits.len() * 3 / 4 {
        _ if text.len() == 1 => "Input byte[] should at least have 2 bytes for base64 bytes".to_owned(),
        size if size == 16 || digits.len() % 4 == 1 => "Last unit does not have enough valid bits".to_owned(),
        size => format!(
            "Input string `{text}` decoded as {size} bytes, which is not equal to the expected 16 bytes of a \
             base64-encoded UUID"
        ),
    }
}

pub fn join(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Compiles a regular expression like Java's `Pattern.compile`.
pub(crate) fn pattern(text: &str) -> Result<Pattern, Exception> {
    Pattern::new(text).map_err(|error| no_pattern(text, &error))
}

/// Returns the exception for an invalid or unsupported regular expression.
pub(crate) fn no_pattern(text: &str, error: &PatternError) -> Exception {
    Exception::new("java.util.regex.PatternSyntaxException", format!("{text}: {error}"))
}

impl From<TooManySteps> for Exception {
    fn from(error: TooManySteps) -> Self {
        Exception::illegal_argument(error.to_string())
    }
}

/// Filters the items by `is_wanted`. Fails if a regular expression exceeds its step limit on any item.
pub(crate) fn select<T>(
    items: Vec<T>,
    is_wanted: impl Fn(&T) -> Result<bool, TooManySteps>,
) -> Result<Vec<T>, Exception> {
    let judged = items.into_iter().filter_map(|item| is_wanted(&item).map(|is| is.then_some(item)).transpose());
    Ok(judged.collect::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_fails_if_a_pattern_exceeds_its_step_limit() {
        let topics = || vec!["__internal".to_owned(), "orders".to_owned(), "a".repeat(60) + "cb"];
        let selected = |text| select(topics(), |topic| pattern(text).unwrap().matches(topic));
        assert_eq!(selected("^(?!__|a).*").unwrap(), ["orders"]);
        assert!(selected(r"orders|(a|aa)+\1(?!a)b").unwrap_err().message.contains("steps"));
    }
}
