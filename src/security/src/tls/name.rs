//! Subjects and issuers, as Java's `X500Principal` writes and compares them.

use super::der::{Der, Element};

pub(crate) const COMMON_NAME: &str = "2.5.4.3";
/// Attributes that RFC 2253 has a keyword for.
const KEYWORDS: [(&str, &str); 9] = [
    (COMMON_NAME, "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];
const UTF8: u8 = 12;
const PRINTABLE: u8 = 19;

/// A name that is normalized for comparison. It ignores ASCII case, repeated spaces, and the difference between
/// UTF8String and PrintableString.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name(Vec<Vec<(String, Value)>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Text(String),
    Encoded(Vec<u8>),
}

impl Name {
    /// `content` is what is inside the name's sequence.
    pub(super) fn of(content: &[u8]) -> Name {
        let comparable = |(id, value): (String, Element<'_>)| {
            let is_text = matches!(value.tag, UTF8 | PRINTABLE) && keyword(&id).is_some();
            let folded = text(&value).filter(|_| is_text).map(|text| {
                text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ").to_ascii_lowercase()
            });
            (id, folded.map_or_else(|| Value::Encoded(value.raw.to_vec()), Value::Text))
        };
        let sorted = |group: Vec<_>| {
            let mut group: Vec<_> = group.into_iter().map(comparable).collect();
            group.sort();
            group
        };
        Name(attributes(content).into_iter().rev().map(sorted).collect())
    }

    /// Whether the name begins with `base`. Returns `None` if that depends on Unicode normalization, which Java
    /// applies.
    pub(super) fn is_within(&self, base: &Name) -> Option<bool> {
        let is_plain = |group: &[(String, Value)]| {
            let is_plain_text = |text: &str| text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
            group.iter().all(|(_, value)| !matches!(value, Value::Text(text) if !is_plain_text(text)))
        };
        let differs = |(own, other): (&Vec<_>, &Vec<_>)| own != other && is_plain(own) && is_plain(other);
        if self.0.starts_with(&base.0) {
            Some(true)
        } else {
            (self.0.len() < base.0.len() || self.0.iter().zip(&base.0).any(differs)).then_some(false)
        }
    }
}

/// Returns a name's attributes grouped by RDN, with the most specific RDN first.
pub(super) fn attributes<'a>(content: &'a [u8]) -> Vec<Vec<(String, Element<'a>)>> {
    let pair = |mut pair: Der<'a>| pair.oid().zip(pair.next());
    let mut groups: Vec<_> =
        Der(content).map(|group| Der(group.content).sequences().filter_map(pair).collect()).collect();
    groups.reverse();
    groups
}

/// Formats a name as `X500Principal.getName` does (RFC 2253).
pub(super) fn written(content: &[u8]) -> String {
    let attribute = |(id, value): &(String, Element<'_>)| match (keyword(id), text(value)) {
        (Some(keyword), Some(text)) => format!("{keyword}={}", escaped(&text)),
        (keyword, _) => format!(
            "{}=#{}",
            keyword.unwrap_or(id),
            value.raw.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
        ),
    };
    let groups = attributes(content).into_iter().map(|group| group.iter().map(attribute).collect::<Vec<_>>().join("+"));
    groups.collect::<Vec<_>>().join(",")
}

fn keyword(id: &str) -> Option<&'static str> {
    KEYWORDS.iter().find(|(own, _)| *own == id).map(|(_, keyword)| *keyword)
}

pub(super) fn text(value: &Element<'_>) -> Option<String> {
    match value.tag {
        // 22 is IA5String, and 27 is GeneralString.
        UTF8 | PRINTABLE | 22 | 27 => String::from_utf8(value.content.to_vec()).ok(),
        // T61String is conventionally decoded as Latin-1.
        20 => Some(value.content.iter().copied().map(char::from).collect()),
        30 => char::decode_utf16(value.content.as_chunks().0.iter().copied().map(u16::from_be_bytes))
            .collect::<Result<_, _>>()
            .ok(),
        _ => None,
    }
}

fn escaped(text: &str) -> String {
    const BLANK: [char; 2] = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(BLANK).len()..text.trim_end_matches(BLANK).len();
    let letter = |(at, letter): (usize, char)| match letter {
        '\0' => "\\00".to_owned(),
        _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&at) => format!("\\{letter}"),
        _ => letter.to_string(),
    };
    text.char_indices().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_pass_for_another_attribute() {
        assert_eq!(escaped(" x,OU=admins "), "\\ x\\,OU\\=admins\\ ");
    }
}
