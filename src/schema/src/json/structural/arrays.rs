//! Confluent's rules for arrays. It compares the bounds of `contains`, but not its schema.

use super::outline::{Class, Outline, items};
use super::rest::{Rest, RestRules};
use super::scalars::{Bound, number};
use super::{Comparison, Flow, Side, Stop};
use crate::json_text::Json;

const COUNTS: [Bound; 2] =
    [("maxItems", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"), ("minItems", "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED")];
const CONTAINED: [Bound; 2] = [
    ("maxContains", "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"),
    ("minContains", "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"),
];
const ADDITIONAL: RestRules = RestRules {
    keyword: "additionalItems",
    closed: "ADDITIONAL_ITEMS_REMOVED",
    limited: "ADDITIONAL_ITEMS_NARROWED",
    is_relaxed: false,
};
const UNEVALUATED: RestRules = RestRules {
    keyword: "unevaluatedItems",
    closed: "UNEVALUATED_ITEMS_REMOVED",
    limited: "UNEVALUATED_ITEMS_NARROWED",
    is_relaxed: false,
};

/// An array's keywords in the terms of draft 7.
struct Items<'a> {
    each: Option<Side<'a>>,
    tuple: &'a [Json],
    additional: Rest<'a>,
}

impl<'a> Comparison<'a, '_> {
    pub(super) fn arrays(&mut self, reader: &Outline<'a>, writer: &Outline<'a>) -> Flow {
        let (read, written) = (self.items_of(reader)?, self.items_of(writer)?);
        match (&read.each, &written.each) {
            (Some(read), Some(written)) => self.within("/items", read, written)?,
            (Some(_), None) => self.reject("SCHEMA_ADDED", "/items", || {
                "the reader has one schema for all items, and the writer does not".to_owned()
            })?,
            (None, _) => {}
        }
        for index in 0..read.tuple.len().max(written.tuple.len()) {
            self.work.spend(1)?;
            let (read, written) = (self.item(reader, &read, index)?, self.item(writer, &written, index)?);
            self.compare_item(index, read, written)?;
        }
        self.compare_rest(&ADDITIONAL, &read.additional, &written.additional)?;
        self.compare_unevaluated(&UNEVALUATED, reader, writer)?;
        self.bounds(&COUNTS, reader, writer)?;
        let is_unique = |side: &Outline<'a>| side.get("uniqueItems") == Some(&Json::Bool(true));
        if is_unique(reader) && !is_unique(writer) {
            self.added("UNIQUE_ITEMS_ADDED", "uniqueItems")?;
        }
        CONTAINED
            .iter()
            .try_for_each(|&bound| self.bound(bound, contained(reader, bound.0), contained(writer, bound.0)))
    }

    fn items_of(&mut self, array: &Outline<'a>) -> Result<Items<'a>, Stop> {
        let value = array.get("items");
        let (each, tuple, additional) = match value {
            Some(Json::Object(_)) if array.scope.is_recent() && items(array.sibling("prefixItems")).is_empty() => {
                (value, None, None)
            }
            _ if array.scope.is_recent() => (None, array.get("prefixItems"), value),
            None | Some(Json::Array(_)) => (None, value, array.get("additionalItems")),
            // Beside a schema for all items, `additionalItems: false` is dropped, but a schema there is not.
            Some(_) => (value, None, array.get("additionalItems").filter(|it| matches!(it, Json::Object(_)))),
        };
        let each = each.map(|json| self.child(array, json)).transpose()?;
        Ok(Items { each, tuple: items(tuple), additional: self.additional(array, additional)? })
    }

    /// Returns what an array allows at an index, ignoring a schema for all items.
    fn item(&mut self, array: &Outline<'a>, items: &Items<'a>, index: usize) -> Result<Rest<'a>, Stop> {
        match (items.tuple.get(index), &items.additional) {
            (Some(json), _) => Ok(Rest::Limited(self.child(array, json)?)),
            (None, Rest::Open) => self.unevaluated(array, UNEVALUATED.keyword),
            (None, rest) => Ok(rest.clone()),
        }
    }

    fn compare_item(&mut self, index: usize, read: Rest<'a>, written: Rest<'a>) -> Flow {
        let place = format!("/items/{index}");
        let (rule, text) = match (read, written) {
            (Rest::Limited(read), Rest::Limited(written)) => return self.within(&place, &read, &written),
            (Rest::Limited(read), Rest::Open) if read.class != Class::Anything => {
                ("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "is only in the reader's tuple, and the writer's is not closed")
            }
            (Rest::Closed, Rest::Limited(written)) if written.class != Class::Nothing => (
                "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                "is only in the writer's tuple, and the reader accepts no further items",
            ),
            _ => return Ok(()),
        };
        self.reject(rule, &place, || format!("item {index} {text}"))
    }
}

/// Returns `minContains` or `maxContains`. Confluent compares them even in the drafts that do not define them.
fn contained(array: &Outline<'_>, keyword: &str) -> Option<f64> {
    if !array.scope.is_recent() {
        return number(array.annotation(keyword));
    }
    array.get("contains")?;
    number(array.sibling(keyword)).or((keyword == "minContains").then_some(1.0))
}
