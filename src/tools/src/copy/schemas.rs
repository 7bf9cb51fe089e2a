//! Finds the schema ids in records, and looks each one up once per topic.
//!
//! Binary data can look like a schema id by chance. After a few unknown ids, the registry's ids are therefore listed,
//! and only those are looked up.

use super::catalog::{Catalog, DELETED, items};
use super::error::{CopyError, Result};
use super::fetch::Chunk;
use super::progress::note;
use crate::console::schemas::{Schema, SchemaType};
use ottla_base::ids::Uuid;
use ottla_client::consumer::RecordView;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const MISSES_BEFORE_LISTING: usize = 8;
/// The limit of unknown ids for a topic's keys, and for its values, if the registry does not list its ids.
const MISSES_MAX: usize = 200;
const PAGE_SIZE: &str = "200";
const LISTED_MAX: usize = 500_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Key,
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    Number(i64),
    Guid(Uuid),
}

/// How a key or value names its schema.
#[derive(Clone, Copy)]
pub struct Framing<'a> {
    pub id: SchemaId,
    /// The length of the id at the start of the key or value. It is 0 if the id is in a header.
    pub prefix_bytes: usize,
    /// Protobuf's message indexes, if they follow the id in a header.
    pub indexes: &'a [u8],
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Key, Side::Value];

    fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", if self == Side::Key { "key" } else { "value" })
    }

    pub fn framing<'a>(self, record: &RecordView<'a>) -> Option<Framing<'a>> {
        let (bytes, header): (_, &[u8]) = match self {
            Side::Key => (record.key?, b"__key_schema_id"),
            Side::Value => (record.value?, b"__value_schema_id"),
        };
        match record.headers().filter(|(key, _)| *key == header).last().and_then(|(_, value)| value) {
            Some(header) => split_id(header).map(|(id, indexes)| Framing { id, prefix_bytes: 0, indexes }),
            None => {
                split_id(bytes).map(|(id, rest)| Framing { id, prefix_bytes: bytes.len() - rest.len(), indexes: &[] })
            }
        }
    }
}

impl Framing<'_> {
    /// Whether this is probably a real schema id. Registries count up from 1 or 100,000.
    pub fn is_plausible(&self) -> bool {
        self.prefix_bytes == 0 || matches!(self.id, SchemaId::Number(1..1_000_000))
    }
}

fn split_id(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            let id = i32::from_be_bytes(*id);
            (id > 0).then_some((SchemaId::Number(id.into()), rest))
        }
        (1, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Guid(Uuid::from_bytes(*id)), rest)),
        _ => None,
    }
}

/// The ids that were looked up for one topic. `None` marks an id that the registry does not have.
pub type Resolved = BTreeMap<(Side, SchemaId), Option<Schema>>;

enum Listing {
    NotRequested,
    Unavailable,
    Ids(BTreeSet<SchemaId>),
}

pub struct Schemas {
    pub catalog: Catalog,
    pub resolved: Resolved,
    /// The number of unknown ids in the current topic's keys and values.
    misses: [usize; 2],
    listing: Listing,
}

impl Schemas {
    /// Checks the URL and the credentials. With a wrong URL, every id would seem to be unknown.
    pub async fn connect(catalog: Catalog) -> Result<Schemas> {
        if !catalog.get(&["subjects"], &[("limit", "1")]).await?.is_array() {
            let why = "the server returned no list. Check the URL in --schema-registry".to_owned();
            return Err(CopyError::Registry { what: "the subjects".to_owned(), why });
        }
        Ok(Schemas { catalog, resolved: Resolved::new(), misses: [0; 2], listing: Listing::NotRequested })
    }

    pub async fn begin_topic(&mut self, topic: &str) -> Result<()> {
        (self.resolved, self.misses) = Default::default();
        for side in Side::BOTH {
            self.catalog.add_subject(&side.subject(topic)).await?;
        }
        Ok(())
    }

    /// Looks up the new ids in a chunk of the current topic.
    pub async fn resolve(&mut self, topic: &str, chunk: &Chunk) -> Result<()> {
        let mut found = BTreeSet::new();
        chunk.for_each(|record| {
            found.extend(Side::BOTH.into_iter().filter_map(|side| Some((side, side.framing(&record.fields)?.id))));
            Ok(())
        })?;
        for (side, id) in found {
            if self.resolved.contains_key(&(side, id)) || !self.may_exist(side, id).await {
                continue;
            }
            let schema = self.look_up(id, &side.subject(topic)).await?;
            if schema.is_none() {
                self.misses[side as usize] += 1;
                if self.misses[side as usize] == MISSES_MAX && matches!(self.listing, Listing::Unavailable) {
                    note(&format!(
                        "The registry has none of {MISSES_MAX} ids for {}, and does not list its schemas. \
                         Further ids are treated as binary data, so their schemas may be missing.",
                        side.subject(topic)
                    ));
                }
            }
            self.resolved.insert((side, id), schema);
        }
        Ok(())
    }

    async fn may_exist(&mut self, side: Side, id: SchemaId) -> bool {
        let misses = self.misses[side as usize];
        if misses < MISSES_BEFORE_LISTING {
            return true;
        }
        if matches!(self.listing, Listing::NotRequested) {
            self.listing = self.list_ids().await.map_or(Listing::Unavailable, Listing::Ids);
        }
        match &self.listing {
            Listing::Ids(ids) => ids.contains(&id),
            Listing::NotRequested | Listing::Unavailable => misses < MISSES_MAX,
        }
    }

    async fn list_ids(&self) -> Option<BTreeSet<SchemaId>> {
        let mut ids = BTreeSet::new();
        // A registry without contexts finds nothing under the wildcard for all contexts.
        for prefix in [":*:", ""] {
            let (mut offset, mut previous) = (0, Value::Null);
            loop {
                let query = [DELETED, ("subjectPrefix", prefix), ("limit", PAGE_SIZE), ("offset", &offset.to_string())];
                let page = self.catalog.get(&["schemas"], &query).await.ok().filter(|_| offset < LISTED_MAX)?;
                // A registry without paging repeats its response.
                if page.as_array()?.is_empty() || page == previous {
                    break;
                }
                for entry in items(&page) {
                    ids.extend(entry["id"].as_i64().map(SchemaId::Number));
                    ids.extend(entry["guid"].as_str().and_then(|it| it.parse().ok()).map(SchemaId::Guid));
                    offset += 1;
                }
                previous = page;
            }
            if !ids.is_empty() {
                break;
            }
        }
        Some(ids)
    }

    async fn look_up(&mut self, id: SchemaId, subject: &str) -> Result<Option<Schema>> {
        let (id, scope) = match id {
            SchemaId::Number(id) => (id, Some(subject.to_owned())),
            SchemaId::Guid(guid) => {
                let ids = self.catalog.get(&["schemas", "guids", &guid.to_string(), "ids"], &[]).await?;
                let first = items(&ids).filter_map(|it| Some((it["context"].as_str()?, it["id"].as_i64()?))).min();
                let Some((context, id)) = first else { return Ok(None) };
                (id, (context != ".").then(|| format!(":{context}:")))
            }
        };
        let Some(entry) = self.catalog.add_id(id, scope.as_deref(), subject).await? else { return Ok(None) };
        let schema_type = SchemaType::ALL.into_iter().find(|it| entry["schemaType"] == it.name());
        // The loader uses the same parser, so a copy with a schema that fails here could not be loaded.
        let parsed = self.catalog.registry().parse(schema_type.unwrap_or(SchemaType::Avro), &entry, "").await;
        parsed.map(Some).map_err(|it| CopyError::Registry { what: format!("schema {id}"), why: it.thrown.message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_a_number_or_a_guid() {
        assert_eq!(split_id(b"\0\0\0\0\x2ax"), Some((SchemaId::Number(42), &b"x"[..])));
        assert_eq!(split_id(&[1; 17]), Some((SchemaId::Guid(Uuid::from_bytes([1; 16])), &[][..])));
        for bytes in [&b""[..], b"\0\0\0\x01", b"\0\xff\0\0\0", &[1; 16], b"plain text"] {
            assert_eq!(split_id(bytes), None);
        }
    }
}
