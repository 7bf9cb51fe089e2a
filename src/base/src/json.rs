//! A look at JSON before it is parsed.

/// About how many values a text has: its commas, colons and brackets outside strings. A value takes far more memory than
/// its text.
pub fn values_in(json: &[u8]) -> usize {
    let (mut is_text, mut is_escaped) = (false, false);
    let counts = |byte: &&u8| {
        is_text ^= **byte == b'"' && !is_escaped;
        is_escaped = **byte == b'\\' && !is_escaped;
        !is_text && b",:[{".contains(byte)
    };
    json.iter().filter(counts).count()
}

#[cfg(test)]
mod tests {
    #[test]
    fn what_stands_in_strings_is_no_value() {
        assert_eq!(super::values_in(br#"{"a,\",:":[1,"\\",2]}"#), 5);
    }
}
