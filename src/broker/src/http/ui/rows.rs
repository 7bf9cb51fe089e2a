//! Searching, sorting and paging of the UI's lists, and what a user may see of them.

use crate::http::{Fields, HttpResult, User};
use ottla_metadata::acl::{Operation, Resource};
use serde_json::{Value, json};
use std::cmp::Ordering;

pub(crate) const ROWS_MAX: i64 = 500;

pub(crate) struct Rows {
    search: String,
    /// The field to sort by, prefixed with `-` for descending order. If empty, rows are sorted by name.
    sort: String,
    skip: usize,
    pub limit: usize,
}

impl Rows {
    pub(crate) const FIELDS: [&str; 4] = ["search", "sort", "skip", "limit"];

    pub(crate) fn parse(fields: &Fields) -> HttpResult<Rows> {
        Ok(Rows {
            search: fields.name("search")?.unwrap_or_default().to_lowercase(),
            sort: fields.name("sort")?.unwrap_or_default().to_owned(),
            skip: fields.number("skip", 0..=i32::MAX.into())?.unwrap_or(0) as usize,
            limit: fields.number("limit", 1..=ROWS_MAX)?.unwrap_or(100) as usize,
        })
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    /// Returns the items that must be described for [`Rows::page`]. Sorting by a field requires all of them.
    pub(crate) fn needed<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        let rest = all.get(self.skip..).unwrap_or_default();
        if self.sort.is_empty() { &rest[..rest.len().min(self.limit)] } else { all }
    }

    /// Returns the rows of the page. Those without the field come last in either direction.
    pub(crate) fn page(&self, described: impl IntoIterator<Item = Value>) -> Vec<Value> {
        let mut rows = Vec::from_iter(described);
        if self.sort.is_empty() {
            return rows;
        }
        let field = self.sort.trim_start_matches('-');
        rows.sort_by(|a, b| match (&a[field], &b[field]) {
            (a, b) if a.is_null() || b.is_null() => a.is_null().cmp(&b.is_null()),
            (a, b) if self.sort.starts_with('-') => compare(b, a),
            (a, b) => compare(a, b),
        });
        rows.into_iter().skip(self.skip).take(self.limit).collect()
    }
}

/// Compares two cells for sorting. Lists are compared by their lengths.
fn compare(a: &Value, b: &Value) -> Ordering {
    let count = |value: &Value| value.as_i64().or(value.as_array().map(|list| list.len() as i64));
    (count(a), a.as_str()).cmp(&(count(b), b.as_str()))
}

pub(crate) fn may_describe(user: &User, topic: &str) -> bool {
    user.may(Operation::Describe, Resource::Topic(topic))
}

/// Returns `[{topic, partitions}]` for the topics that the user may describe.
pub(crate) fn visible_partitions<'a>(user: &User, topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Value {
    let visible = topics.filter(|(topic, _)| may_describe(user, topic));
    visible.map(|(topic, partitions)| json!({ "topic": topic, "partitions": partitions })).collect()
}
