//! Properties files, read as `java.util.Properties` reads them: bytes are Latin-1, a comment is skipped before anything
//! in it can be an escape, a line that ends in a backslash continues on the next, and `\uXXXX` are UTF-16 units, two of
//! which may be one character. Unlike in Java, a byte-order mark selects another encoding.

use ottla_base::text;
use ottla_os::locations::HAS_DRIVES;

/// The last words of the keys whose values are paths.
const PATH_WORDS: [&str; 8] = ["dir", "dirs", "file", "location", "path", "paths", "root", "url"];

/// One setting of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The line where the setting begins, counted from 1.
    pub line: usize,
    pub key: String,
    pub value: String,
}

/// The settings of a file in their order; of a key that comes twice the last one counts. Fails, as Java does, on a `\u`
/// without four hexadecimal digits outside of comments. On Windows it also fails on a path with single backslashes,
/// which Java would silently turn into another path.
pub fn parse(bytes: &[u8]) -> Result<Vec<Property>, String> {
    parse_text(&text::decode_or_latin1(bytes).map_err(|error| error.to_string())?)
}

/// As [`parse`], where Java reads characters and not bytes.
pub fn parse_text(text: &str) -> Result<Vec<Property>, String> {
    parse_characters(&text.chars().collect::<Vec<_>>(), HAS_DRIVES)
}

fn parse_characters(file: &[char], checks_paths: bool) -> Result<Vec<Property>, String> {
    let property = |(line, text): (usize, Vec<char>)| {
        let (key, value) = split(&text);
        if checks_paths && has_unescaped_path(key, value) {
            return Err(format!(
                "{} in line {line} has a path with single backslashes, which a properties file treats as escapes. \
                 Use forward slashes, as in C:/data, or double each backslash",
                String::from_iter(key)
            ));
        }
        let unescaped = |text| unescape(text).ok_or_else(|| format!("Malformed \\uxxxx encoding in line {line}"));
        Ok(Property { line, key: unescaped(key)?, value: unescaped(value)? })
    };
    logical_lines(file).into_iter().map(property).collect()
}

/// Whether unescaping would damage a Windows path: the value of a key that names a path, or a path with a drive inside
/// quotes or a provider's variable.
fn has_unescaped_path(key: &[char], value: &[char]) -> bool {
    let key = String::from_iter(key);
    let is_path = key.rsplit_once('.').is_some_and(|(_, word)| PATH_WORDS.contains(&word));
    let mut at = 0;
    while at < value.len() {
        let is_separator = match &value[at..] {
            ['\\', 'u', rest @ ..] => !rest.get(..4).is_some_and(|digits| digits.iter().all(char::is_ascii_hexdigit)),
            // `Properties.store` escapes these characters.
            ['\\', next, ..] => !matches!(next, '\\' | ':' | '=' | '#' | '!' | ' '),
            _ => false,
        };
        let follows_drive = matches!(value[..at], [.., '"' | ':', 'A'..='Z' | 'a'..='z', ':']);
        if is_separator && (is_path || follows_drive) {
            return true;
        }
        at += if value[at] == '\\' { 2 } else { 1 };
    }
    false
}

/// Escapes a value for a properties file. The result is ASCII, so it is valid in both Latin-1 and UTF-8.
pub fn escape(value: &str) -> String {
    let mut out = String::with_capacity(value.len());
    for (at, c) in value.chars().enumerate() {
        match c {
            ' ' if at == 0 => out.push_str("\\ "),
            '\\' => out.push_str("\\\\"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\x0c' => out.push_str("\\f"),
            ' '..='~' => out.push(c),
            _ => c.encode_utf16(&mut [0; 2]).iter().for_each(|unit| out.push_str(&format!("\\u{unit:04x}"))),
        }
    }
    out
}

/// Joins continuation lines, and drops comments and blank lines. Returns each line with its starting line number.
fn logical_lines(file: &[char]) -> Vec<(usize, Vec<char>)> {
    let mut lines = Vec::new();
    let mut first = 0;
    let mut logical = Vec::new();
    let without_cr = |line| <[char]>::strip_suffix(line, &['\r']).unwrap_or(line);
    let natural = file.split(|c| *c == '\n').flat_map(|line| without_cr(line).split(|c| *c == '\r'));
    for (i, line) in natural.enumerate() {
        let text = skip_space(line);
        if logical.is_empty() {
            if matches!(text.first(), None | Some('#' | '!')) {
                continue;
            }
            first = i + 1;
        }
        // A pair of backslashes is an escaped backslash, so only an odd count continues the line.
        let continues = text.iter().rev().take_while(|c| **c == '\\').count() % 2 == 1;
        logical.extend_from_slice(&text[..text.len() - usize::from(continues)]);
        if !continues {
            lines.push((first, std::mem::take(&mut logical)));
        }
    }
    if !logical.is_empty() {
        lines.push((first, logical));
    }
    lines
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}

fn skip_space(text: &[char]) -> &[char] {
    &text[text.iter().take_while(|c| is_space(**c)).count()..]
}

/// Key and value, which `=`, `:` or white space separates.
fn split(line: &[char]) -> (&[char], &[char]) {
    let mut is_escaped = false;
    let ends_key = |c: &char| {
        let ends = !is_escaped && (is_space(*c) || matches!(c, '=' | ':'));
        is_escaped = !is_escaped && *c == '\\';
        ends
    };
    let (key, rest) = line.split_at(line.iter().position(ends_key).unwrap_or(line.len()));
    let rest = skip_space(rest);
    (key, skip_space(rest.strip_prefix(&['=']).or(rest.strip_prefix(&[':'])).unwrap_or(rest)))
}

fn unescape(text: &[char]) -> Option<String> {
    let mut units = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [c, after @ ..] = rest {
        rest = after;
        let c = match (c, after) {
            ('\\', ['u', after @ ..]) => {
                let (digits, after) = after.split_at_checked(4)?;
                rest = after;
                let digit = |unit: u16, c: &char| Some(unit << 4 | c.to_digit(16)? as u16);
                units.push(digits.iter().try_fold(0, digit)?);
                continue;
            }
            ('\\', [escaped, after @ ..]) => {
                rest = after;
                match escaped {
                    't' => '\t',
                    'n' => '\n',
                    'f' => '\x0c',
                    'r' => '\r',
                    other => *other,
                }
            }
            _ => *c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_parsed_as_in_java() {
        let cases: &[(&[u8], &[(usize, &str, &str)])] = &[
            (b"", &[]),
            (b"a=b", &[(1, "a", "b")]),
            (b"# C:\\users\\kafka\n  ! \\u\na=b\n", &[(3, "a", "b")]),
            (b"# no continuation \\\na=b", &[(2, "a", "b")]),
            (
                b"a b\nc : d\ne\t=\tf \ng==h\ni=:j\nk",
                &[(1, "a", "b"), (2, "c", "d"), (3, "e", "f "), (4, "g", "=h"), (5, "i", ":j"), (6, "k", "")],
            ),
            (b"a=b,\\\n   c,\\\r\n\td\r\re=f", &[(1, "a", "b,c,d"), (5, "e", "f")]),
            (b"a=b\\\n\nc=d\\\n#e", &[(1, "a", "b"), (3, "c", "d#e")]),
            (b"a=b\\", &[(1, "a", "b")]),
            (b"a=b\\\\\nc=d", &[(1, "a", "b\\"), (2, "c", "d")]),
            (b"\\\n# comment\na=b", &[(3, "a", "b")]),
            (b"a\\ b\\=\\:c=\\t\\n\\f\\r\\q\\#", &[(1, "a b=:c", "\t\n\x0c\rq#")]),
            (b"a=\xe9\x80\x9f\xc3\xa9", &[(1, "a", "\u{e9}\u{80}\u{9f}\u{c3}\u{a9}")]),
            (b"\\u0061=\\uD83D\\uDE00 \\u00e9", &[(1, "a", "\u{1f600} \u{e9}")]),
        ];
        for (file, expected) in cases {
            let read = parse(file).unwrap();
            let read: Vec<_> = read.iter().map(|p| (p.line, &*p.key, &*p.value)).collect();
            assert_eq!(read, *expected, "{}", file.escape_ascii());
        }
    }

    #[test]
    fn an_escape_without_digits_is_rejected_with_its_line() {
        for file in ["\na=\\u12", "\na=\\users", "\n\\u+123=b"] {
            assert_eq!(parse(file.as_bytes()), Err("Malformed \\uxxxx encoding in line 2".to_owned()), "{file}");
        }
    }

    #[test]
    fn a_windows_path_with_single_backslashes_is_rejected_with_the_cause() {
        let check = |text: &str| parse_characters(&text.chars().collect::<Vec<_>>(), true);
        for text in [
            r"log.dirs=C:\data\new",
            r"log.dirs=C:\users",
            r"log.dir=.\data",
            r"ssl.keystore.location=C:\\a\b",
            r"a=${file:C:\x:key}",
            r#"sasl.jaas.config=a.B required keyTab="C:\k";"#,
        ] {
            assert!(check(text).unwrap_err().contains("in line 1 has a path with single backslashes"), "{text}");
        }
        for text in ["log.dirs=C:/a,\\\n D:/b", r"log.dirs=C\:\\data\\\u00e9", r"ssl.key.password=a:\n", r"a=b\tc"] {
            assert!(check(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn escaped_text_round_trips() {
        for value in ["", " a b ", "C:\\kafka \"x\"", "\t\n\r\x0c\u{80}", "gr\u{f6}\u{df}e \u{1f600}"] {
            let escaped = escape(value);
            assert!(escaped.bytes().all(|byte| matches!(byte, b' '..=b'~')), "{escaped}");
            assert_eq!(parse(format!("a={escaped}").as_bytes()).unwrap()[0].value, value);
            assert_eq!(parse_text(&format!("a={escaped}")), parse(format!("a={escaped}").as_bytes()));
        }
        assert_eq!(escape("\"x\""), "\"x\"");
    }
}
