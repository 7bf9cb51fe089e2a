//! Decides how much it means to find a masked value again. Pure.

use regex::Regex;
use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::LazyLock;

pub(crate) const WORD_BYTES_MIN: usize = 6;
const CODE_BYTES_MIN: usize = 8;
/// From this length, two sets of millions of random numbers are unlikely to share one.
const UNIQUE_DIGITS_MIN: usize = 15;
/// The length of a phone or social security number.
const FORMATTED_DIGITS_MIN: usize = 9;
const SENTENCE_BYTES_MIN: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    /// An email address, a UUID, or a phone or card number. One match is a leak.
    Unique,
    /// A full name, a street or an IP address. One match is a leak, unless the value is common.
    Phrase,
    /// A surname, which may also be a town or a colour.
    Word,
    /// A number that unrelated ids can equal.
    Id,
}

/// Values that say nothing about anybody when they occur in another field.
static COMMON: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x-u) ^(?:
        # Dates and times.
          (?: \d{4}[-/.]\d\d?[-/.]\d\d? | \d\d?[-/.]\d\d?[-/.](?:\d\d){1,2} | (?:19|20)\d\d[01]\d[0-3]\d(?:\d{6})?
            | (?:[a-z]+,?\s)? (?:\d\d?[-\s])? (?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6} [-\s]
              (?:\d\d?,?\s)? (?:19|20)\d\d
          ) (?: z | [t\s,+]+ \d\d?:?\d\d [[:print:]]{0,40} )?
        | \d\d?:\d\d (?::\d\d(?:\.\d+)?)? (?: z | \s?[ap]m | [-+][\d:]+ )?
        | 1[4-9]\d{8} (?:\d{3}){0,3}
        # Amounts, round numbers and the limits of types.
        | [\d,]+\.\d+ (?:e[-+]?\d+)? (?:\s[a-z]{3})? | \d{1,9}000 | 214748364[78] | 4294967295 | 922337203685477580[78]
        # Placeholders.
        | [0\W]+ | [9\W]+ | [x\W]+ | [f\W]+ | 127\.0\.0\.1 | (?:https?://)?example\.com/?
        | (?: no-?reply | unknown | none | null | anonymous | deleted | redacted ) @ [a-z.-]+
        | \W* (?: unknown | undefined | unspecified | anonymous | deleted | redacted | default | guest | system | test
                | not | no ) (?:[\s_][a-z]+)? \W*
    )$";
    // `\W` would also match the letters of other alphabets.
    Regex::new(&pattern.replace(r"\W", r"[[:punct:]\s]")).expect("the pattern is valid")
});

/// What the name of a masked field suggests. A few records cannot show whether "Costa Rica" is a person.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Hint {
    Name,
    /// Many people and companies share one, even if it has several words.
    PartOfName,
    Category,
    #[default]
    None,
}

impl Hint {
    pub(super) fn of(field: &str) -> Hint {
        const CATEGORIES: &str = "country city state region province status type category currency language zone agent";
        let field = field.to_ascii_lowercase();
        let stem = field.trim_end_matches("name").trim_end_matches(['_', '-']);
        match CATEGORIES.split(' ').any(|it| stem.ends_with(it)) {
            true => Hint::Category,
            false if ["first", "last", "sur", "given", "family"].iter().any(|it| stem.ends_with(it)) => {
                Hint::PartOfName
            }
            false if field.ends_with("name") => Hint::Name,
            false => Hint::None,
        }
    }
}

impl Kind {
    /// Returns `None` for a value that is too short or too common. `lower` is `text` in lower case.
    pub(super) fn of(text: &str, lower: &str, hint: Hint) -> Option<Kind> {
        if lower.len() < WORD_BYTES_MIN || lower.contains('\0') || COMMON.is_match(lower) {
            return None;
        }
        let digits = lower.bytes().filter(u8::is_ascii_digit).count();
        let (has_space, is_long) = (lower.contains(' '), lower.len() >= CODE_BYTES_MIN);
        if digits > 0 && is_id(lower.as_bytes()) {
            return Some(Kind::Id);
        }
        if lower.parse::<IpAddr>().is_ok() {
            return Some(Kind::Phrase);
        }
        if !lower.contains(char::is_alphabetic) {
            return (digits >= FORMATTED_DIGITS_MIN).then_some(Kind::Unique);
        }
        if !has_space && (lower.contains('@') || (is_long && digits >= 4)) {
            return Some(Kind::Unique);
        }
        let capitalized = text.split(' ').filter(|word| word.starts_with(char::is_uppercase)).count();
        let is_name = (capitalized > 1 && hint != Hint::PartOfName) || (has_space && hint == Hint::Name);
        let is_phrase = is_long && (is_name || digits > 0 || lower.len() >= SENTENCE_BYTES_MIN);
        (hint != Hint::Category).then_some(if is_phrase { Kind::Phrase } else { Kind::Word })
    }
}

pub(super) fn lowercase(text: &str) -> Cow<'_, str> {
    // Without an early exit, the compiler checks many bytes at once.
    let may_change = text.bytes().fold(false, |may, byte| may | byte.is_ascii_uppercase() | !byte.is_ascii());
    if may_change { text.to_lowercase().into() } else { text.into() }
}

pub(super) fn is_id(text: &[u8]) -> bool {
    (CODE_BYTES_MIN..UNIQUE_DIGITS_MIN).contains(&text.len()) && text.iter().all(u8::is_ascii_hexdigit)
}

/// Whether a programmer could have chosen `name`, unlike most keys of a map.
pub(crate) fn is_identifier(name: &str) -> bool {
    let name = name.trim_start_matches(['@', '$', '_']);
    name.len() <= 64
        && name.starts_with(char::is_alphabetic)
        && name.chars().all(|it| it.is_alphanumeric() || "_-.".contains(it))
        && name.bytes().filter(u8::is_ascii_digit).count() < 4
}
