//! Follows a path into JSON text. It builds no tree, which could take thirty times the memory of a record.
//!
//! serde_json reads only the scalars and the skipped values, because its visitors get numbers after they are rounded.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

/// Bounds the stack.
const DEPTH_MAX: usize = 128;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Name(String),
    Index(usize),
}

/// What a path leads to. `true` and `false` are text.
#[derive(Clone, Copy, Debug)]
pub(super) enum Leaf<'a> {
    Null,
    /// A number as it is written.
    Number(&'a str),
    Text(&'a str),
    /// An object or an array.
    Nested,
}

/// Returns whether any value at `path` passes the test, or `None` if the text is not JSON. Without an index, a path
/// continues into every element of an array. With `descends`, all nested members are tested too.
pub(super) fn any(text: &str, path: &[Step], descends: bool, test: &dyn Fn(Leaf<'_>) -> bool) -> Option<bool> {
    let mut walk = Walk { rest: text, descends, test, is_found: false };
    walk.value(path, 0)?;
    walk.peek().is_none().then_some(walk.is_found)
}

struct Walk<'a> {
    rest: &'a str,
    descends: bool,
    test: &'a dyn Fn(Leaf<'_>) -> bool,
    is_found: bool,
}

impl<'a> Walk<'a> {
    fn value(&mut self, path: &[Step], depth: usize) -> Option<()> {
        if depth > DEPTH_MAX {
            return None;
        } else if self.take(b'[') {
            self.elements(path, depth)?;
            self.note(path, Leaf::Nested);
        } else if self.take(b'{') {
            self.members(path, depth)?;
            self.note(path, Leaf::Nested);
        } else if self.peek() == Some(b'"') {
            let text: String = self.read()?;
            self.note(path, Leaf::Text(&text));
        } else {
            let leaf = match self.read::<&RawValue>()?.get() {
                "null" => Leaf::Null,
                word @ ("true" | "false") => Leaf::Text(word),
                number => Leaf::Number(number),
            };
            self.note(path, leaf);
        }
        Some(())
    }

    fn note(&mut self, path: &[Step], leaf: Leaf<'_>) {
        self.is_found = self.is_found || (path.is_empty() && (self.test)(leaf));
    }

    fn elements(&mut self, path: &[Step], depth: usize) -> Option<()> {
        self.list(b']', |walk, index| match path {
            [Step::Index(wanted), rest @ ..] if *wanted == index => walk.value(rest, depth + 1),
            [Step::Index(_), ..] => walk.skip(),
            _ => walk.value(path, depth + 1),
        })
    }

    fn members(&mut self, path: &[Step], depth: usize) -> Option<()> {
        self.list(b'}', |walk, _| {
            let name: String = walk.read()?;
            walk.take(b':').then_some(())?;
            match path {
                [Step::Name(wanted), rest @ ..] if *wanted == name => walk.value(rest, depth + 1),
                [] if walk.descends => walk.value(path, depth + 1),
                _ => walk.skip(),
            }
        })
    }

    /// Reads the items of an array or object, and its closing bracket.
    fn list(&mut self, end: u8, mut item: impl FnMut(&mut Self, usize) -> Option<()>) -> Option<()> {
        let mut index = 0;
        while !self.take(end) {
            if index > 0 && !self.take(b',') {
                return None;
            }
            item(self, index)?;
            index += 1;
        }
        Some(())
    }

    fn skip(&mut self) -> Option<()> {
        self.read::<IgnoredAny>().map(|_| ())
    }

    fn read<T: Deserialize<'a>>(&mut self) -> Option<T> {
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter();
        let value = values.next()?.ok()?;
        self.rest = self.rest.get(values.byte_offset()..)?;
        Some(value)
    }

    /// Skips white space, and then the ASCII character `sign` if it comes next.
    fn take(&mut self, sign: u8) -> bool {
        let is_next = self.peek() == Some(sign);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        while let [b' ' | b'\t' | b'\r' | b'\n', ..] = self.rest.as_bytes() {
            self.rest = &self.rest[1..];
        }
        self.rest.as_bytes().first().copied()
    }
}
