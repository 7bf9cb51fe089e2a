//! Converts patterns of Java's `SimpleDateFormat` to `strftime` formats.

use crate::failure::Exception;

pub(super) fn strftime(pattern: &str) -> Result<String, Exception> {
    let (mut format, mut is_quoted) = (String::new(), false);
    for run in Vec::from_iter(pattern.chars()).chunk_by(|one, next| one == next) {
        match run[0] {
            '\'' => {
                format += &"'".repeat(run.len() / 2);
                is_quoted ^= run.len() % 2 == 1;
            }
            '%' => format += &"%%".repeat(run.len()),
            letter if letter.is_ascii_alphabetic() && !is_quoted => format += field(letter, run.len())?,
            _ => format.extend(run),
        }
    }
    if is_quoted { Err(Exception::illegal_argument("Unterminated quote")) } else { Ok(format) }
}

fn field(letter: char, count: usize) -> Result<&'static str, Exception> {
    let by_count: &[&str] = match letter {
        'y' => &["%Y", "%y", "%Y"],
        'Y' => &["%G", "%g", "%G"],
        'M' | 'L' => &["%-m", "%m", "%b", "%B"],
        'd' => &["%-d", "%d"],
        'E' => &["%a", "%a", "%a", "%A"],
        'a' => &["%p"],
        'H' => &["%-H", "%H"],
        'h' => &["%-I", "%I"],
        'm' => &["%-M", "%M"],
        's' => &["%-S", "%S"],
        'S' => &["%3f"],
        'Z' => &["%z"],
        'X' => &["%:::z", "%z", "%:z"],
        _ => return Err(Exception::illegal_argument(format!("Illegal pattern character '{letter}'"))),
    };
    Ok(by_count[count.min(by_count.len()) - 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_fields_unless_they_are_quoted() {
        assert_eq!(strftime("yyyy-MM-dd'T'H 'o''clock' SSS%").unwrap(), "%Y-%m-%dT%-H o'clock %3f%%");
        assert_eq!(strftime("q").unwrap_err().message, "Illegal pattern character 'q'");
    }
}
