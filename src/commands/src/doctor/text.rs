//! Makes names from the cluster safe for a terminal and for a shell. Any client can choose such a name.

use ottla_os::shell;
use std::fmt::Write;

/// Escapes control characters, and those that are invisible or change the direction of text.
pub(crate) fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match is_printable(c) {
            true => out.push(c),
            false => out.extend(c.escape_debug()),
        }
    }
    out
}

/// Like [`printable`], for serialized JSON, whose value is preserved. Serializers escape only code points below 32.
pub(crate) fn printable_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if c == '\n' || is_printable(c) {
            out.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            // Writing to a String cannot fail.
            let _ = write!(out, "\\u{unit:04x}");
        }
    }
    out
}

fn is_printable(c: char) -> bool {
    matches!(c, ' '..='~') || c.escape_debug().len() == 1
}

/// Quotes one argument of a command that the user may paste into a shell.
pub(crate) fn quoted(word: &str) -> String {
    if shell::RUNS_BATCH_FILES {
        return shell::quoted(if is_quotable_on_windows(word) { word } else { "(insert the name here)" });
    }
    let is_plain = !word.is_empty() && word.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-:,/@".contains(&it));
    if is_plain {
        return word.to_owned();
    }
    // A backslash goes outside the quotes too, because inside them fish would let it escape the closing quote.
    let escaped = word.chars().map(|c| if matches!(c, '\'' | '\\') { format!(r"'\{c}'") } else { c.to_string() });
    format!("'{}'", String::from_iter(escaped))
}

/// Whether double quotes make `word` safe in both `cmd.exe` and PowerShell. These expand `%` and `$` inside quotes, and
/// PowerShell drops the quotes around `a&b` when it calls a batch file.
fn is_quotable_on_windows(word: &str) -> bool {
    word.chars().all(|c| c.is_alphanumeric() || r" ._-:;,/\@=+#~'()[]{}".contains(c))
}

/// Formats an option and its quoted value. A value that starts with a dash is attached with `=`, so that it is not
/// mistaken for another option.
pub(crate) fn option(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    const HOSTILE: &str = "a\x1b[2J\n\u{9b}\u{202e}é\"";

    #[test]
    fn control_characters_in_names_are_escaped() {
        assert_eq!(printable(HOSTILE), r#"a\u{1b}[2J\n\u{9b}\u{202e}é""#);
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let json = printable_json(&Value::from(HOSTILE).to_string());
        assert_eq!(json, r#""a\u001b[2J\n\u009b\u202eé\"""#);
        assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), HOSTILE);
    }

    #[test]
    fn a_name_is_one_word_of_a_command() {
        assert_eq!(["a:1,b:2", "", "x; y", "it's"].map(quoted), ["a:1,b:2", "''", "'x; y'", r"'it'\''s'"]);
        assert_eq!(quoted(r"a\'; b"), r"'a'\\''\''; b'");
    }

    #[test]
    fn a_name_that_a_windows_shell_would_interpret_is_not_quotable() {
        assert!(["[::1]:1,b:2", r"C:\José (2)\a.properties", "it's"].into_iter().all(is_quotable_on_windows));
        for name in ["a&b", "a|b", "a>b", "$(a)", "%a%", "!a!", "a`", "a^", "a\"", "a”", "a\n"] {
            assert!(!is_quotable_on_windows(name), "{name}");
        }
    }

    #[test]
    fn a_name_is_never_taken_for_an_option() {
        assert_eq!(["t", "--help"].map(|name| option("--topic", name)), ["--topic t", "--topic=--help"]);
    }
}
