//! Reads the text of a filter, by recursive descent: `or` binds least, then `and`, then `not`.

use super::json::Step;
use super::{Expression, Filter, Literal, Source, Test};
use ottla_base::typed_time;
use std::cmp::Ordering::{self, Equal, Greater, Less};

const DEPTH_MAX: usize = 20;
const FIELDS: &str = "key, value, key.NAME, value.NAME, header.NAME, partition, offset or timestamp";
/// Each operator is listed before any shorter one that is its prefix.
const ORDERS: [(&str, &[Ordering]); 4] =
    [("<=", &[Less, Equal]), (">=", &[Greater, Equal]), ("<", &[Less]), (">", &[Greater])];
/// Curly quotes are accepted because some keyboards insert them automatically.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// Why the text of a filter is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ParseError {
    #[error("The filter has more than {DEPTH_MAX} levels of parentheses and not.")]
    TooDeep,
    #[error("The filter ends where {needed} is needed{}.", after_colon(hint))]
    UnexpectedEnd { needed: &'static str, hint: &'static str },
    #[error("The filter has {word:?} where {needed} is needed{}.", after_colon(hint))]
    UnexpectedWord { word: String, needed: &'static str, hint: &'static str },
}

fn after_colon(hint: &str) -> String {
    if hint.is_empty() { String::new() } else { format!(": {hint}") }
}

type Parsed<T> = Result<T, ParseError>;

pub(super) fn filter(text: &str) -> Parsed<Filter> {
    let mut parser = Parser { rest: text, sources: Vec::new() };
    let root = parser.any(0)?;
    if !parser.rest.trim().is_empty() {
        return Err(parser.needs("and, or or the end", "put a value with spaces in quotes"));
    }
    Ok(Filter { sources: parser.sources, root })
}

struct Parser<'a> {
    rest: &'a str,
    sources: Vec<Source>,
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Parsed<Expression> {
        let mut parts = vec![self.all(depth)?];
        while self.keyword("or") {
            parts.push(self.all(depth)?);
        }
        Ok(Expression::Any(parts))
    }

    fn all(&mut self, depth: usize) -> Parsed<Expression> {
        let mut parts = vec![self.one(depth)?];
        while self.keyword("and") {
            parts.push(self.one(depth)?);
        }
        Ok(Expression::All(parts))
    }

    fn one(&mut self, depth: usize) -> Parsed<Expression> {
        if depth > DEPTH_MAX {
            Err(ParseError::TooDeep)
        } else if self.keyword("not") {
            Ok(Expression::Not(Box::new(self.one(depth + 1)?)))
        } else if self.symbol("(") {
            let inner = self.any(depth + 1)?;
            if self.symbol(")") { Ok(inner) } else { Err(self.needs(")", "")) }
        } else {
            self.condition()
        }
    }

    fn condition(&mut self) -> Parsed<Expression> {
        let source = self.source()?;
        let path = if matches!(source, Source::Key | Source::Value) { self.path()? } else { Vec::new() };
        let mut is_negated = self.symbol("!=");
        let test = if is_negated || self.symbol("==") || self.symbol("=") {
            if self.keyword("null") { Test::IsNull } else { Test::Equals(self.literal(&source)?) }
        } else if let Some((_, orders)) = ORDERS.into_iter().find(|(symbol, _)| self.symbol(symbol)) {
            Test::Ordered(orders, self.literal(&source)?)
        } else if self.keyword("contains") {
            Test::Contains(self.value()?.to_lowercase())
        } else if self.keyword("exists") {
            // Every record has a key field and a value field, so for them `exists` means "is not null".
            is_negated = path.is_empty() && matches!(source, Source::Key | Source::Value);
            if is_negated { Test::IsNull } else { Test::Exists }
        } else {
            return Err(self.needs("an operator", "=, !=, <, <=, >, >=, contains or exists"));
        };
        if !self.sources.contains(&source) {
            self.sources.push(source.clone());
        }
        let source = self.sources.iter().position(|known| *known == source).unwrap_or_default();
        let condition = Expression::Condition { source, path, test };
        Ok(if is_negated { Expression::Not(Box::new(condition)) } else { condition })
    }

    fn source(&mut self) -> Parsed<Source> {
        if self.keyword("header") || self.keyword("headers") {
            let name = if self.take(".") { self.text("=!<>()")? } else { None };
            return name.map(Source::Header).ok_or_else(|| self.needs("the header's name", "header.NAME"));
        }
        let plain = [
            ("key", Source::Key),
            ("value", Source::Value),
            ("partition", Source::Partition),
            ("offset", Source::Offset),
            ("timestamp", Source::Timestamp),
        ];
        let found = plain.into_iter().find(|(name, _)| self.keyword(name));
        found.map(|(_, source)| source).ok_or_else(|| self.needs("a field", FIELDS))
    }

    fn path(&mut self) -> Parsed<Vec<Step>> {
        let mut path = Vec::new();
        loop {
            if self.take(".") {
                let name = self.text(".[=!<>()")?;
                path.push(Step::Name(name.ok_or_else(|| self.needs("a name after the dot", ""))?));
            } else if self.take("[") {
                let index = self.rest.split_once(']').and_then(|(index, rest)| Some((index.parse().ok()?, rest)));
                let (index, rest) = index.ok_or_else(|| self.needs("an index", "value.items[0]"))?;
                self.rest = rest;
                path.push(Step::Index(index));
            } else {
                return Ok(path);
            }
        }
    }

    fn literal(&mut self, source: &Source) -> Parsed<Literal> {
        let before = self.rest;
        let text = self.value()?;
        let (needed, hint) = match (source, text.parse::<i64>()) {
            (Source::Key | Source::Value | Source::Header(_), _) => return Ok(Literal::new(text)),
            (_, Ok(integer)) => return Ok(Literal::new(integer.to_string())),
            (Source::Timestamp, _) => match typed_time::zoned(&text) {
                Some(time) => return Ok(Literal::new(time.timestamp_millis().to_string())),
                None => ("milliseconds or a time with its zone", "2030-01-31T23:59:00Z, 2030-01-31T23:59:00+01:00"),
            },
            (Source::Partition | Source::Offset, _) => ("a whole number", ""),
        };
        self.rest = before;
        Err(self.needs(needed, hint))
    }

    fn value(&mut self) -> Parsed<String> {
        self.rest = self.rest.trim_start();
        let text = if self.rest.starts_with(['=', '<', '>']) { None } else { self.text("()")? };
        text.ok_or_else(|| self.needs("a value", "a number, a word, or a text in quotes"))
    }

    /// Reads a text in quotes, or else a word up to a space or one of `ends`.
    fn text(&mut self, ends: &str) -> Parsed<Option<String>> {
        let mut letters = self.rest.chars();
        let first = letters.next();
        let Some((_, closing)) = QUOTES.into_iter().find(|(opening, _)| Some(*opening) == first) else {
            let word = self.word(|letter| !letter.is_whitespace() && !ends.contains(letter));
            self.rest = &self.rest[word.len()..];
            return Ok((!word.is_empty()).then(|| word.to_owned()));
        };
        let mut text = String::new();
        while let Some(letter) = letters.next() {
            if letter == closing {
                self.rest = letters.as_str();
                return Ok(Some(text));
            }
            let is_escape = letter == '\\' && letters.as_str().starts_with([closing, '\\']);
            text.extend(if is_escape { letters.next() } else { Some(letter) });
        }
        self.rest = "";
        Err(self.needs("the closing quote", ""))
    }

    fn word(&self, belongs: impl Fn(char) -> bool) -> &'a str {
        &self.rest[..self.rest.find(|letter: char| !belongs(letter)).unwrap_or(self.rest.len())]
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        self.rest = self.rest.trim_start();
        let word = self.word(|letter| letter.is_alphanumeric() || "_-".contains(letter));
        word.eq_ignore_ascii_case(keyword) && self.take(word)
    }

    fn symbol(&mut self, symbol: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.take(symbol)
    }

    fn take(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn needs(&self, needed: &'static str, hint: &'static str) -> ParseError {
        match self.rest.split_whitespace().next() {
            Some(word) => ParseError::UnexpectedWord { word: word.to_owned(), needed, hint },
            None => ParseError::UnexpectedEnd { needed, hint },
        }
    }
}
