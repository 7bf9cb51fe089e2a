//! Splits a line into headers, key and value, according to the properties of Kafka's `LineMessageReader`.

use ottla_client::Properties;
use ottla_java::pattern::Pattern;

use super::is_true;
use crate::failure::Exception;
use crate::jdk;

type Header<'a> = (&'a str, Option<&'a [u8]>);

pub(super) struct Reader<'a> {
    /// The separator between key and value, or `None` if lines have no key.
    key_separator: Option<&'a str>,
    /// The delimiter after the headers and the separator between them, or `None` if lines have no headers.
    headers: Option<(&'a str, Pattern)>,
    header_key_separator: &'a str,
    null_marker: Option<&'a str>,
    ignores_errors: bool,
    line_number: u64,
}

pub(super) struct Fields<'a> {
    pub headers: Vec<Header<'a>>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(properties: &'a Properties) -> Result<Reader<'a>, Exception> {
        let get = |key: &str| properties.get(key).map(String::as_str);
        let [key, between, end, inside] = [
            ("key.separator", "\t"),
            ("headers.separator", ","),
            ("headers.delimiter", "\t"),
            ("headers.key.separator", ":"),
        ]
        .map(|(name, default)| (name, get(name).unwrap_or(default)));
        let mut distinct = vec![(end, between), (end, inside), (between, inside)];
        if let Some(marker) = get("null.marker") {
            distinct.extend([key, between, end, inside].map(|other| (("null.marker", marker), other)));
        }
        if let Some(((one, _), (other, _))) = distinct.iter().find(|(one, other)| one.1 == other.1) {
            return Err(invalid(format!("{one} and {other} may not be equal")));
        }
        let is_on = |key| get(key).is_some_and(is_true);
        Ok(Reader {
            key_separator: is_on("parse.key").then_some(key.1),
            headers: if is_on("parse.headers") { Some((end.1, jdk::pattern(between.1)?)) } else { None },
            header_key_separator: inside.1,
            null_marker: get("null.marker"),
            ignores_errors: is_on("ignore.error"),
            line_number: 0,
        })
    }

    pub(super) fn read<'l>(&mut self, line: &'l str) -> Result<Fields<'l>, Exception> {
        self.line_number += 1;
        let split_field = |rest: &'l str, mark: Option<&str>, name: &str| match mark.map(|mark| rest.split_once(mark)) {
            Some(Some((field, rest))) => Ok((self.unless_null(field), rest)),
            Some(None) if !self.ignores_errors => {
                Err(invalid(format!("No {name} found on line number {}: '{line}'", self.line_number)))
            }
            _ => Ok((None, rest)),
        };
        let (headers, rest) = split_field(line, self.headers.as_ref().map(|(end, _)| *end), "headers delimiter")?;
        let (key, value) = split_field(rest, self.key_separator, "key separator")?;
        let mut pairs: Vec<&str> =
            headers.zip(self.headers.as_ref()).map_or(Ok(Vec::new()), |(text, (_, between))| between.split(text))?;
        // Drop trailing empty strings, like Java's `split`.
        while headers != Some("") && pairs.pop_if(|pair| pair.is_empty()).is_some() {}
        Ok(Fields {
            headers: pairs.into_iter().map(|pair| self.header(pair)).collect::<Result<_, _>>()?,
            key: key.map(str::as_bytes),
            value: self.unless_null(value).map(str::as_bytes),
        })
    }

    fn header<'l>(&self, pair: &'l str) -> Result<Header<'l>, Exception> {
        match pair.split_once(self.header_key_separator) {
            Some((key, _)) if Some(key) == self.null_marker => Err(invalid(format!(
                "Header keys should not be equal to the null marker '{key}' as they can't be null"
            ))),
            Some((key, value)) => Ok((key, self.unless_null(value).map(str::as_bytes))),
            None if self.ignores_errors => Ok((pair, None)),
            None => Err(invalid(format!(
                "No header key separator found in pair '{pair}' on line number {}",
                self.line_number
            ))),
        }
    }

    pub(crate) fn unless_null<'l>(&self, field: &'l str) -> Option<&'l str> {
        (Some(field) != self.null_marker).then_some(field)
    }
}

fn invalid(message: String) -> Exception {
    Exception::kafka("KafkaException", message)
}
