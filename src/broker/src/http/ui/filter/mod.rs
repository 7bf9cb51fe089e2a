//! The filter of records by field, such as `value.status = DECLINED and value.cents > 100`. docs/test/ui.md has the syntax.
//!
//! A filter sees every part of a record as the text that the UI shows for it, and looks into that text if it is JSON.

mod json;
mod literal;
mod parse;

use json::{Leaf, Step};
use literal::Literal;
use std::borrow::Cow;
use std::cmp::Ordering;

/// A part of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Key,
    Value,
    Header(String),
    Partition,
    Offset,
    Timestamp,
}

/// The texts of one source, of which any may satisfy a condition. `None` is null. A header may be absent or repeated,
/// and a decoded record may have two spellings.
pub(super) type Texts<'a> = Vec<Option<Cow<'a, str>>>;

#[derive(Debug)]
pub(super) struct Filter {
    sources: Vec<Source>,
    root: Expression,
}

#[derive(Debug)]
enum Expression {
    All(Vec<Expression>),
    Any(Vec<Expression>),
    Not(Box<Expression>),
    /// `source` is an index of `Filter::sources`.
    Condition {
        source: usize,
        path: Vec<Step>,
        test: Test,
    },
}

#[derive(Debug)]
enum Test {
    Exists,
    IsNull,
    Equals(Literal),
    /// The field compares to the literal in one of these ways.
    Ordered(&'static [Ordering], Literal),
    /// The field contains this text, ignoring case. The text is stored in lower case.
    Contains(String),
}

impl Filter {
    pub(super) fn parse(text: &str) -> Result<Filter, parse::ParseError> {
        parse::filter(text)
    }

    /// Returns whether a record matches. Calls `read` once for each part of the record that the filter names.
    pub(super) fn matches<'a>(&self, read: impl FnMut(&Source) -> Texts<'a>) -> bool {
        let texts: Vec<_> = self.sources.iter().map(read).collect();
        self.root.holds(&texts)
    }
}

/// Returns whether the bytes are JSON with escapes, and one of its strings passes the test once these are resolved.
pub(crate) fn has_escaped(bytes: &[u8], test: impl Fn(&str) -> bool) -> bool {
    let passes = |leaf: Leaf<'_>| matches!(leaf, Leaf::Text(text) if test(text));
    bytes.contains(&b'\\') && str::from_utf8(bytes).is_ok_and(|text| json::any(text, &[], true, &passes) == Some(true))
}

impl Expression {
    fn holds(&self, texts: &[Texts<'_>]) -> bool {
        match self {
            Expression::All(parts) => parts.iter().all(|part| part.holds(texts)),
            Expression::Any(parts) => parts.iter().any(|part| part.holds(texts)),
            Expression::Not(inner) => !inner.holds(texts),
            Expression::Condition { source, path, test } => texts[*source].iter().any(|text| match text {
                Some(text) => test.holds_in(text, path),
                None => path.is_empty() && test.holds(Leaf::Null),
            }),
        }
    }
}

impl Test {
    fn holds_in(&self, text: &str, path: &[Step]) -> bool {
        let as_text = || path.is_empty() && self.holds(Leaf::Text(text));
        // The text `null` is not a tombstone.
        if path.is_empty() && matches!(self, Test::IsNull) {
            return as_text();
        }
        match json::any(text, path, matches!(self, Test::Contains(_)), &|leaf| self.holds(leaf)) {
            Some(true) => true,
            // The quotes and braces of JSON have no meaningful order.
            Some(false) if matches!(self, Test::Ordered(..)) => false,
            Some(false) | None => as_text(),
        }
    }

    fn holds(&self, leaf: Leaf<'_>) -> bool {
        match (self, leaf) {
            (Test::Exists, _) | (Test::IsNull, Leaf::Null) => true,
            (Test::IsNull, _) | (_, Leaf::Null | Leaf::Nested) => false,
            (Test::Equals(literal), leaf) => literal.equals(leaf),
            (Test::Ordered(orders, literal), leaf) => literal.order_of(leaf).is_some_and(|it| orders.contains(&it)),
            (Test::Contains(part), Leaf::Text(text) | Leaf::Number(text)) => {
                text.to_lowercase().contains(part.as_str())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &str = r#"{"status":"DECLINED","cents":250,"id":9007199254740993,"price":"10.50","rate":0.1,"ok":true,
        "note":null,"items":[{"sku":"a"},{"sku":"b c"}],"tags":["x","y"],"odd.name":{"é":1},"day":"2024-03-01"}"#;

    fn matches(filter: &str) -> bool {
        let text = |text: &'static str| vec![Some(Cow::Borrowed(text))];
        Filter::parse(filter).unwrap().matches(|source| match source {
            Source::Key => text("order-7"),
            Source::Value => text(VALUE),
            Source::Header(name) if name == "trace.id" => vec![Some("1".into()), Some("\"two\"".into())],
            Source::Header(name) if name == "empty" => vec![None],
            Source::Header(_) => vec![],
            Source::Partition => text("2"),
            Source::Offset => text("100"),
            Source::Timestamp => text("1704067200000"),
        })
    }

    #[test]
    fn each_condition_matches_the_record_and_a_similar_one_does_not() {
        for (hit, miss) in [
            ("value.status = DECLINED and value.cents > 100", "value.status = DECLINED AND value.cents > 250"),
            ("value.status=='DECLINED'", "value.status = declined"),
            ("value.status contains cline", "value.status contains paid"),
            ("value contains CENTS", "value > a"),
            ("value.items contains \"B C\"", "value.items[0] contains b"),
            ("value.cents>=250.0", "value.cents < 99"),
            ("value.id = 9007199254740993", "value.id = 9007199254740992"),
            ("value.price > 9", "value.status > 9"),
            ("value.rate = 0.1", "value.rate <= -1e3"),
            ("value.ok = true", "value.ok = false"),
            ("value.note = null", "value.note = \"null\""),
            ("value.note exists and value.items exists", "value.absent exists"),
            ("value.absent != 1", "value.cents != 250"),
            ("value.items.sku = \"b c\"", "value.items[0].sku = “b c”"),
            ("value.items[1].sku exists", "value.items[2] exists"),
            ("value.tags = y", "value.tags != y"),
            ("value.\"odd.name\".é = 1", "value.odd.name exists"),
            ("value.day >= 2024-02-29", "value.day > 2024-03-01"),
            ("key = order-7", "key.id = order-7"),
            ("header.trace.id = 1 and header.\"trace.id\" = two", "header.trace exists"),
            ("header.empty = null", "header.absent = null"),
            ("partition = 2 or offset = 0 and key = x", "(partition = 2 or offset = 0) and key = x"),
            ("not offset < 100 and partition = 02", "not (offset < 100 or partition = 2)"),
            ("timestamp = 2024-01-01T05:30:00+05:30", "timestamp > 2024-01-01T00:00:00Z"),
            ("timestamp = 2024-01-01T01:00+0100[Europe/Prague]", "timestamp > '2024-01-01 00:00:00+00'"),
        ] {
            assert!(matches(hit), "{hit}");
            assert!(!matches(miss), "{miss}");
        }
    }

    #[test]
    fn keys_that_are_equal_as_json_are_distinguished() {
        for (filter, hit, miss) in [
            ("key exists", Some(""), None),
            ("key = null", None, Some("null")),
            ("key = null", None, Some("[1,null]")),
            ("key = 007", Some("007"), Some("7")),
            ("key = +4930123", Some("+4930123"), Some("4930123")),
            ("key = 89014103211118510720", Some("89014103211118510720"), Some("89014103211118510721")),
            ("key > 89014103211118510720", Some("89014103211118510721"), Some("89014103211118510720")),
            ("key contains müller", Some(r#"{"a":{"name":"M\u00fcller"}}"#), Some(r#"{"a":{"name":"Muller"}}"#)),
        ] {
            let matches =
                |key: Option<&'static str>| Filter::parse(filter).unwrap().matches(|_| vec![key.map(Cow::Borrowed)]);
            assert!(matches(hit) && !matches(miss), "{filter}");
        }
    }

    #[test]
    fn a_decimal_in_a_string_is_ordered_by_all_its_digits() {
        let (zeros, nines) = ("0".repeat(900), "9".repeat(900));
        for (condition, hit, miss) in [
            ("> 1".to_owned(), format!("1.{zeros}1"), format!("1.{zeros}")),
            ("> 1e3".to_owned(), format!("{nines}.5"), format!("-{nines}.5")),
            (format!("< {nines}"), "19.99".to_owned(), format!("1{zeros}")),
        ] {
            let filter = Filter::parse(&format!("value.amount {condition}")).unwrap();
            let matches = |amount: &str| filter.matches(|_| vec![Some(format!(r#"{{"amount":"{amount}"}}"#).into())]);
            assert!(matches(&hit) && !matches(&miss), "{condition}");
        }
    }

    #[test]
    fn a_value_is_compared_in_its_own_type() {
        for (condition, hit, miss) in [
            ("= 100000000000000000001", "100000000000000000001", "100000000000000000002"),
            ("> 0.1", "0.10000000000000000001", "0.100"),
            ("= 1e400", "10e399", "1e401"),
            ("contains 10.50", "10.50", "10.5"),
            ("> 5", r#""Infinity""#, r#""NaN""#),
            ("> 2030-01-31T10:30:00+01:00", r#""2030-01-31T10:00:00Z""#, r#""2030-01-31T09:00:00Z""#),
            ("> 2030-01-31T09:00:00Z", r#""2030-01-31T09:00:00.001Z""#, r#""soon""#),
            ("= 2030-01-31T10:00+01", r#""2030-01-31T09:00:00Z""#, r#""2030-01-31T10:00:00Z""#),
            ("= '2030-01-31 09:00'", r#""2030-01-31T09:00:00""#, r#""2030-01-31T09:00:01""#),
            ("<= 09:30", r#""09:30:00""#, r#""09:30:00.001""#),
            ("> 9s", r#""10.500s""#, r#""9.000s""#),
            ("= 1.1", "1.10", r#""1.10""#),
        ] {
            let filter = Filter::parse(&format!("value.a {condition}")).unwrap();
            let matches = |json: &str| filter.matches(|_| vec![Some(format!(r#"{{"b":[1],"a": {json} }}"#).into())]);
            assert!(matches(hit) && !matches(miss), "{condition}");
        }
    }

    #[test]
    fn a_path_finds_nothing_in_malformed_json() {
        let filter = Filter::parse("value.a = 1").unwrap();
        let deep = "[".repeat(100_000);
        for text in
            [r#"{"a":1,}"#, r#"{"a":1"#, r#"{"a" 1}"#, r#"{"a":1 "b":2}"#, r#"{"a":1} x"#, r#"[,{"a":1}]"#, &deep]
        {
            assert!(!filter.matches(|_| vec![Some(text.into())]), "{text:.20}");
        }
    }

    #[test]
    fn a_syntax_error_says_what_was_expected() {
        for (filter, sentence) in [
            ("status = PAID", r#"has "status" where a field is needed: key, value"#),
            ("value.status", "ends where an operator is needed"),
            ("value.a ~ 1", r#"has "~" where an operator is needed"#),
            ("value.a =", "ends where a value is needed"),
            ("value.a = two words", r#"has "words" where and, or or the end is needed"#),
            ("value.a = 1 && key = 2", r#"has "&&" where"#),
            ("(key = 1", "ends where ) is needed"),
            ("key = \"open", "ends where the closing quote is needed"),
            ("value.a[x] = 1", "where an index"),
            ("header = 1", "where the header's name"),
            ("offset > many", r#"has "many" where a whole number is needed"#),
            ("timestamp > 2024-01-01", "where milliseconds or a time with its zone"),
            (&"(".repeat(900), "more than 20 levels"),
        ] {
            let why = Filter::parse(filter).unwrap_err().to_string();
            assert!(why.contains(sentence), "{filter}: {why}");
        }
    }
}
