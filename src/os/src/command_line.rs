//! Windows command lines, which are one string that each program splits by the rules of Microsoft's C runtime.

use std::iter::repeat_n;

/// Quotes one argument. A quote inside it is doubled, because `cmd.exe` would take `\"` for the closing quote.
pub fn quoted(word: &str) -> String {
    let mut out = String::from('"');
    let mut backslashes = 0;
    for c in word.chars() {
        if c == '"' {
            out.extend(repeat_n('\\', backslashes).chain(['"']));
        }
        backslashes = if c == '\\' { backslashes + 1 } else { 0 };
        out.push(c);
    }
    out.extend(repeat_n('\\', backslashes).chain(['"']));
    out
}

#[cfg(any(windows, test))]
pub fn split(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut current: Option<String> = None;
    let (mut is_quoted, mut backslashes) = (false, 0_usize);
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            ' ' | '\t' if !is_quoted => words.extend(current.take()),
            // The program's name has no escapes.
            '"' if words.is_empty() => is_quoted = !is_quoted,
            '"' => {
                let word = current.get_or_insert_default();
                word.truncate(word.len() - backslashes.div_ceil(2));
                if backslashes % 2 == 1 || (is_quoted && chars.next_if_eq(&'"').is_some()) {
                    word.push('"');
                } else {
                    is_quoted = !is_quoted;
                }
            }
            _ => current.get_or_insert_default().push(c),
        }
        backslashes = if c == '\\' { backslashes + 1 } else { 0 };
    }
    words.extend(current);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backslashes_are_special_only_before_a_quote() {
        let words = split(r#""C:\a b\"p.exe  x\\y 1"2 3"4 x\\\"y x\\"y z""#);
        assert_eq!(words, [r"C:\a b\p.exe", r"x\\y", "12 34", r#"x\"y"#, r"x\y z"]);
    }

    #[test]
    fn quoted_arguments_round_trip() {
        for word in ["", "a b", r"C:\é è\", "\"", r#"a\"b"" c"#, r"\\host\share"] {
            assert_eq!(split(&format!("p {} z", quoted(word))), ["p", word, "z"]);
        }
    }
}
