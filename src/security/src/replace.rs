//! Java's `Matcher.replaceAll` and `replaceFirst`, for the rules that map certificates and principals to user names.

use ottla_java::pattern::{Groups, Pattern, TooManySteps};

/// Replaces the first `count` matches. A `$` that names no group stays as it is.
pub(crate) fn replace(pattern: &Pattern, text: &str, replacement: &str, count: usize) -> Result<String, TooManySteps> {
    let (mut out, mut copied) = (String::new(), 0);
    for groups in pattern.find_all(text)?.iter().take(count) {
        out.push_str(&text[copied..groups.range().start]);
        expand(pattern, groups, replacement, &mut out);
        copied = groups.range().end;
    }
    Ok(out + &text[copied..])
}

/// Whether Java accepts a replacement: each `$` names a group, and no backslash is left over at the end.
pub(crate) fn is_valid(pattern: &Pattern, replacement: &str) -> bool {
    let mut letters = replacement.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next().is_none() => return false,
            '$' if !matches!(reference(pattern, letters.as_str()), Some((Some(_), _))) => return false,
            _ => {}
        }
    }
    true
}

fn expand(pattern: &Pattern, groups: &Groups<'_>, replacement: &str, out: &mut String) {
    let mut letters = replacement.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => out.extend(letters.next()),
            '$' if let Some((number, rest)) = reference(pattern, letters.as_str()) => {
                out.extend(number.and_then(|number| groups.get(number)));
                letters = rest.chars();
            }
            other => out.push(other),
        }
    }
}

/// Parses the group reference after a `$`, and returns the group's number and the remaining text. `$12` uses as many
/// digits as form an existing group number. An unknown `${name}` has no number.
fn reference<'a>(pattern: &Pattern, text: &'a str) -> Option<(Option<usize>, &'a str)> {
    let numbered = (1..=2).rev().find_map(|len| {
        let number = text.get(..len)?.parse::<usize>().ok().filter(|number| *number <= pattern.group_count())?;
        Some((Some(number), &text[len..]))
    });
    numbered.or_else(|| {
        let (name, rest) = text.strip_prefix('{')?.split_once('}')?;
        Some((pattern.group_number(name), rest))
    })
}
