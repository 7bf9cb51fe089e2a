//! Searching and paging of the UI's lists, and what a user may see of them.

use crate::http::{Answer, Fields, User};
use ottla_metadata::acl::{Operation, Resource};
use serde_json::{Value, json};

pub const ROWS_MAX: i64 = 500;

pub struct Rows {
    search: String,
    skip: usize,
    pub limit: usize,
}

impl Rows {
    pub const FIELDS: [&str; 3] = ["search", "skip", "limit"];

    pub fn parse(fields: &Fields) -> Answer<Rows> {
        Ok(Rows {
            search: fields.name("search")?.unwrap_or_default().to_lowercase(),
            skip: fields.number("skip", 0..=i32::MAX.into())?.unwrap_or(0) as usize,
            limit: fields.number("limit", 1..=ROWS_MAX)?.unwrap_or(100) as usize,
        })
    }

    pub fn matches(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    pub fn page<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        let rest = all.get(self.skip..).unwrap_or_default();
        &rest[..rest.len().min(self.limit)]
    }
}

pub fn may_describe(user: &User, topic: &str) -> bool {
    user.may(Operation::Describe, Resource::Topic(topic))
}

/// Returns `[{topic, partitions}]` for the topics that the user may describe.
pub fn visible_partitions<'a>(user: &User, topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Value {
    let visible = topics.filter(|(topic, _)| may_describe(user, topic));
    visible.map(|(topic, partitions)| json!({ "topic": topic, "partitions": partitions })).collect()
}
