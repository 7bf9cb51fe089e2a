//! Writes a record as JSON text. A tree of values would take several times the CPU time and memory.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::fmt::Write;

/// A record as it appears in a response.
#[derive(Debug)]
pub(super) struct Shown {
    pub offset: i64,
    /// This is empty if the record is too large for the test controls, which never truncate one.
    pub json: String,
    /// The record's bytes, and for the test controls also those of its decoded JSON.
    pub size: usize,
    /// The approximate memory use.
    pub weight: usize,
}

/// A JSON object at the end of a text. Dropping it writes the closing brace. Names must need no escapes.
pub(super) struct Object<'a> {
    text: &'a mut String,
    is_empty: bool,
}

impl<'a> Object<'a> {
    pub(super) fn new(text: &'a mut String) -> Object<'a> {
        text.push('{');
        Object { text, is_empty: true }
    }

    pub(super) fn value(&mut self, name: &'static str, value: impl Into<Value>) {
        _ = write!(self.member(name), "{}", value.into());
    }

    pub(super) fn base64(&mut self, name: &'static str, bytes: &[u8]) {
        self.member(name).push('"');
        STANDARD.encode_string(bytes, self.text);
        self.text.push('"');
    }

    /// Adds the object that `fill` makes of `item`, or null.
    pub(super) fn object<T>(&mut self, name: &'static str, item: Option<T>, fill: impl FnOnce(&mut Object<'_>, T)) {
        match item {
            Some(item) => fill(&mut Object::new(self.member(name)), item),
            None => self.member(name).push_str("null"),
        }
    }

    /// Adds a list with the object that `fill` makes of each item.
    pub(super) fn objects<T>(
        &mut self,
        name: &'static str,
        items: impl Iterator<Item = T>,
        mut fill: impl FnMut(&mut Object<'_>, T),
    ) {
        self.member(name).push('[');
        for (at, item) in items.enumerate() {
            self.text.push_str(if at == 0 { "" } else { "," });
            fill(&mut Object::new(self.text), item);
        }
        self.text.push(']');
    }

    /// Adds a list of values that are already JSON text.
    pub(super) fn texts(&mut self, name: &'static str, items: Vec<Shown>) {
        /// The space for the members that follow.
        const SPARE_BYTES: usize = 1 << 10;
        self.member(name).push('[');
        self.text.reserve_exact(items.iter().map(|it| it.json.len() + 1).sum::<usize>() + SPARE_BYTES);
        for (at, item) in items.into_iter().enumerate() {
            self.text.push_str(if at == 0 { "" } else { "," });
            self.text.push_str(&item.json);
        }
        self.text.push(']');
    }

    /// Writes a name, and returns the text for its value.
    fn member(&mut self, name: &'static str) -> &mut String {
        self.text.push_str(if std::mem::take(&mut self.is_empty) { "\"" } else { ",\"" });
        self.text.push_str(name);
        self.text.push_str("\":");
        self.text
    }
}

impl Drop for Object<'_> {
    fn drop(&mut self) {
        self.text.push('}');
    }
}

/// Returns the text of the object that `fill` writes. `bytes` is an estimate of its length.
pub(super) fn object(bytes: usize, fill: impl FnOnce(&mut Object<'_>)) -> String {
    let mut text = String::with_capacity(bytes);
    fill(&mut Object::new(&mut text));
    text.shrink_to_fit();
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_text_is_that_of_the_equal_value() {
        let text = object(0, |it| {
            it.value("text", "\"é\n");
            it.base64("bytes", b"\xff\0");
            it.object("none", None, |_, ()| {});
            it.object("some", Some(-1), |it, number| it.value("n", number));
            it.objects("empty", 0..0, |_, _| {});
            it.objects("list", 0..2, |it, number| it.value("n", number));
            it.texts(
                "texts",
                ["{}", "7"].map(|json| Shown { offset: 0, json: json.into(), size: 0, weight: 0 }).into(),
            );
        });
        let value = json!({
            "text": "\"é\n", "bytes": "/wA=", "none": null, "some": { "n": -1 }, "empty": [],
            "list": [{ "n": 0 }, { "n": 1 }], "texts": [{}, 7],
        });
        assert_eq!(text, value.to_string());
    }
}
