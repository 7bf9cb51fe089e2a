//! The rules for arrays. The items of a tuple are added and removed as the properties of an object are.

use super::compare::{Claim, KEYWORD_CHANGED, Pair};
use super::node::{Counts, Id, Kinds};
use crate::Invalid;

const ITEMS: (&str, [&str; 4]) =
    ("Items", ["MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"]);

impl Pair<'_, '_> {
    pub(super) fn arrays(&mut self) -> Result<(), Invalid> {
        let mut counts = self.writer_counts(|node| node.limits.items);
        for (length, rest) in self.of_writer(|node| Some((node.tuple.len(), node.items?))) {
            if self.kinds(self.writers, [rest])? == Kinds::NONE {
                counts = counts.and(Counts { min: 0, max: Some(length as u64) });
            }
        }
        self.counts(ITEMS, self.reader.limits.items, counts);
        let may_have = |index: usize| counts.max.is_none_or(|max| (index as u64) < max);
        if self.reader.limits.has_unique_items
            && may_have(1)
            && !self.writer.iter().any(|node| node.limits.has_unique_items)
        {
            self.reject("UNIQUE_ITEMS_ADDED", "/uniqueItems", "the reader has `uniqueItems`, and the writer does not");
        }
        let written_length = self.writer.iter().map(|node| node.tuple.len()).max().unwrap_or(0);
        let length = written_length.max(self.reader.tuple.len());
        for index in (0..length).take_while(|&index| may_have(index)) {
            self.item(index, written_length)?;
        }
        if let Some(rest) = self.reader.items.filter(|_| may_have(length)) {
            self.further_items(rest)?;
        }
        self.contains()?;
        self.unevaluated("unevaluatedItems", self.reader.unevaluated_items)
    }

    fn item(&mut self, index: usize, written_length: usize) -> Result<(), Invalid> {
        self.work.spend(1 + self.writer.len())?;
        let Some(read) = self.reader.tuple.get(index).copied().or(self.reader.items) else { return Ok(()) };
        let written = self.of_writer(|node| node.tuple.get(index).copied().or(node.items));
        let is_open = self.writers.flatten(written.iter().copied(), self.work)?.is_empty();
        let claim = self.accepts(read, written)?;
        let (rule, text) = match (index < self.reader.tuple.len(), index < written_length) {
            (true, true) => {
                self.claims.push(claim);
                return Ok(());
            }
            (true, _) if is_open => (
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
                "is only in the reader's tuple, and the writer allows anything there",
            ),
            (true, _) => (
                "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "is only in the reader's tuple, and accepts less than the writer allows for further items",
            ),
            _ if self.kinds(self.readers, [read])? == Kinds::NONE => (
                "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                "is only in the writer's tuple, and the reader accepts no further items",
            ),
            _ => (
                "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                "is only in the writer's tuple, and allows more than the reader accepts for further items",
            ),
        };
        self.claims.push(claim.or_else(self.reason(rule, format!("/items/{index}"), format!("item {index} {text}"))));
        Ok(())
    }

    fn further_items(&mut self, read: Id) -> Result<(), Invalid> {
        let mut claim = self.accepts(read, self.of_writer(|node| node.items))?;
        if self.kinds(self.readers, [read])? == Kinds::NONE {
            let text = "the reader accepts no further items, and the writer allows them";
            claim = claim.or_else(self.reason("ADDITIONAL_ITEMS_REMOVED", "/additionalItems", text));
        } else if !self.reader.tuple.is_empty() {
            let text = "the reader accepts less for further items than the writer allows";
            claim = Claim::Within(Box::new(claim), self.reason("ADDITIONAL_ITEMS_NARROWED", "/additionalItems", text));
        }
        self.claims.push(claim);
        Ok(())
    }

    fn contains(&mut self) -> Result<(), Invalid> {
        let counts = self.reader.limits.contained;
        let Some(read) = self.reader.contains.filter(|_| counts != Counts::default()) else { return Ok(()) };
        let mut alternatives = Vec::new();
        for (written, written_counts) in self.of_writer(|node| Some((node.contains?, node.limits.contained))) {
            if written_counts.and(counts) == written_counts {
                // With `maxContains`, the schemas must be equal: a wider one could match more items than the maximum.
                alternatives.push(if counts.max.is_some() {
                    self.is_same(read, written)
                } else {
                    self.accepts(read, [written])?
                });
            }
        }
        let text = "the reader's `contains` may reject an array that the writer allows";
        self.claims.push(Claim::any(alternatives).or_else(self.reason(KEYWORD_CHANGED, "/contains", text)));
        Ok(())
    }
}
