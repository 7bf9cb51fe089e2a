//! Finds the schema ids in records, and looks each one up once per topic.
//!
//! Binary data can look like a schema id by chance. After a few unknown ids, the registry's ids are therefore listed,
//! and only those are looked up.

use super::catalog::{Catalog, DELETED, if_allowed, items};
use super::error::{CopyError, Result};
use super::fetch::Chunk;
use super::lookups::CONCURRENT_REQUESTS;
use super::mask::may_be_long;
use super::omission::{Allowed, Omission};
use super::plan::Topic;
use super::progress::note;
use futures_util::{StreamExt, stream};
use ottla_client::consumer::RecordView;
use ottla_kafka_tools::console::schemas::{Schema, SchemaType};
use ottla_record::schema_id::{Framing, SchemaId, Side};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const MISSES_BEFORE_LISTING: usize = 8;
/// The limit of unknown ids for a topic's keys, and for its values, if the registry does not list its ids.
const MISSES_MAX: usize = 200;
const PAGE_SIZE: &str = "200";
const LISTED_MAX: usize = 500_000;

fn framing<'a>(side: Side, record: &RecordView<'a>) -> Option<Framing<'a>> {
    super::record::framing(side, side.of(record)?, record.headers())
}

/// Whether this is probably a real schema id.
pub(crate) fn is_plausible(framing: &Framing<'_>) -> bool {
    framing.prefix_bytes == 0 || is_usual(framing.id)
}

/// Registries count up from 1 or 100,000.
fn is_usual(id: SchemaId) -> bool {
    matches!(id, SchemaId::Number(1..1_000_000))
}

/// The ids that were looked up for one topic. `None` marks an id that the registry does not have.
pub(super) type Resolved = BTreeMap<(Side, SchemaId), Option<Schema>>;

enum Listing {
    NotRequested,
    Unavailable,
    Ids(BTreeSet<SchemaId>),
}

#[derive(Default)]
pub(super) struct TopicSchemas {
    pub resolved: Resolved,
    /// The number of unknown ids in the keys, and in the values.
    misses: [usize; 2],
}

pub(super) struct Schemas {
    pub catalog: Catalog,
    listing: Listing,
    /// The ids that may be the start of a number, and that the user may not read, by topic.
    denied: BTreeMap<String, BTreeSet<SchemaId>>,
}

impl Schemas {
    /// Checks the URL and the credentials. With a wrong URL, every id would seem to be unknown.
    pub(super) async fn connect(catalog: Catalog) -> Result<Schemas> {
        if if_allowed(catalog.lookups.get(&["subjects"], &[("limit", "1")]).await)?.is_some_and(|it| !it.is_array()) {
            let why = "the server returned no list. Check the URL in --schema-registry".to_owned();
            return Err(CopyError::Registry { what: "the subjects".to_owned(), why });
        }
        Ok(Schemas { catalog, listing: Listing::NotRequested, denied: BTreeMap::new() })
    }

    /// Adds the registry's settings and the subjects of these topics, or with `wants_all` every subject.
    pub(super) async fn add_topics(&mut self, topics: &[Topic], wants_all: bool) -> Result<()> {
        let subjects = topics.iter().flat_map(|topic| Side::BOTH.map(|side| side.subject(&topic.name)));
        self.catalog.add_possible_subjects(&Vec::from_iter(subjects)).await?;
        if wants_all {
            self.catalog.add_all_subjects().await?;
        }
        self.catalog.add_contexts().await;
        Ok(())
    }

    /// `omissions` has those of the records.
    pub(super) async fn finish(&mut self, mut omissions: Vec<Omission>, allowed: Allowed<'_>) -> Result<()> {
        self.catalog.add_contexts().await;
        omissions.extend(self.catalog.omissions());
        omissions.extend(
            std::mem::take(&mut self.denied).into_iter().map(|(topic, ids)| Omission::DeniedIds { topic, ids }),
        );
        allowed.accept(&omissions)?;
        self.catalog.report_unused();
        // The schemas that fill gaps were not selected, so they come after the check.
        self.catalog.fill_gaps().await
    }

    /// Looks up the new ids in chunks. Each chunk comes with the index of its topic in `topics`.
    pub(super) async fn resolve(&mut self, topics: &mut [TopicSchemas], chunks: &[(usize, Chunk)]) -> Result<()> {
        let mut found = BTreeMap::new();
        for (index, chunk) in chunks {
            chunk.for_each(|record| {
                for side in Side::BOTH {
                    let Some(framing) = framing(side, &record.fields) else { continue };
                    let is_long = side.of(&record.fields).is_some_and(|it| may_be_long(it, framing.prefix_bytes));
                    let (_, is_needed) =
                        found.entry((*index, side, framing.id)).or_insert((&chunk.partition.topic, false));
                    *is_needed |= is_plausible(&framing) && !is_long;
                }
                Ok(())
            })?;
        }
        for ((_, side, _), (topic, _)) in found.iter().filter(|(_, (_, is_needed))| *is_needed) {
            self.catalog.mark_used(&side.subject(topic));
        }
        found.retain(|&(index, side, id), _| !topics[index].resolved.contains_key(&(side, id)));
        // Only one id of each subject is requested ahead, because binary data can look like thousands.
        let mut foreseen = BTreeMap::new();
        for (&(index, side, id), (topic, _)) in &found {
            if let (SchemaId::Number(id), 0) = (id, topics[index].misses[side as usize]) {
                foreseen.entry(side.subject(topic)).or_insert(i64::from(id));
            }
        }
        self.catalog.prefetch_ids(foreseen.into_iter()).await;
        let mut entries = Vec::new();
        for ((index, side, id), (topic, is_needed)) in found {
            let known = &mut topics[index];
            if !self.may_exist(known.misses[side as usize], id).await {
                continue;
            }
            let entry = self.look_up(id, &side.subject(topic)).await;
            let entry = if is_needed { Some(entry?) } else { if_allowed(entry)? };
            if entry.is_none() && is_usual(id) {
                self.denied.entry(topic.clone()).or_default().insert(id);
            }
            let entry = entry.flatten();
            if let Some(entry) = entry {
                entries.push((index, (side, id), entry));
            } else {
                known.resolved.insert((side, id), None);
                known.misses[side as usize] += 1;
                if known.misses[side as usize] == MISSES_MAX && matches!(self.listing, Listing::Unavailable) {
                    note(&format!(
                        "The registry has none of {MISSES_MAX} ids for {}, and does not list its schemas. \
                         Further ids are treated as binary data, so their schemas may be missing.",
                        side.subject(topic)
                    ));
                }
            }
        }
        // Parsing fetches the references.
        let this = &*self;
        let mut parsed = stream::iter(entries)
            .map(|(index, key, (id, entry))| async move { (index, key, this.parse(id, &entry).await) })
            .buffered(CONCURRENT_REQUESTS);
        while let Some((index, key, schema)) = parsed.next().await {
            topics[index].resolved.insert(key, Some(schema?));
        }
        Ok(())
    }

    async fn may_exist(&mut self, misses: usize, id: SchemaId) -> bool {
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
                let page = self.catalog.lookups.get(&["schemas"], &query).await.ok().filter(|_| offset < LISTED_MAX)?;
                // A registry without paging repeats its response.
                if page.as_array()?.is_empty() || page == previous {
                    break;
                }
                for entry in items(&page) {
                    ids.extend(entry["id"].as_i64().and_then(|id| id.try_into().ok()).map(SchemaId::Number));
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

    /// Adds a schema to the catalog, and returns its numeric id and the registry's response.
    async fn look_up(&mut self, id: SchemaId, subject: &str) -> Result<Option<(i64, Value)>> {
        let (id, scope) = match id {
            SchemaId::Number(id) => (id.into(), Some(subject.to_owned())),
            SchemaId::Guid(guid) => {
                let ids = self.catalog.lookups.get(&["schemas", "guids", &guid.to_string(), "ids"], &[]).await?;
                let first = items(&ids).filter_map(|it| Some((it["context"].as_str()?, it["id"].as_i64()?))).min();
                let Some((context, id)) = first else { return Ok(None) };
                (id, (context != ".").then(|| format!(":{context}:")))
            }
        };
        Ok(self.catalog.add_id(id, scope.as_deref(), subject).await?.map(|entry| (id, entry)))
    }

    async fn parse(&self, id: i64, entry: &Value) -> Result<Schema> {
        let schema_type = SchemaType::ALL.into_iter().find(|it| entry["schemaType"] == it.name());
        // The loader uses the same parser, so a copy with a schema that fails here could not be loaded.
        let parsed = self.catalog.lookups.registry.parse(schema_type.unwrap_or(SchemaType::Avro), entry, "").await;
        parsed.map_err(|it| CopyError::Registry { what: format!("schema {id}"), why: it.thrown.message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_below_one_is_binary_data() {
        for (id, expected) in [(1, Some(SchemaId::Number(1))), (0, None), (-1, None)] {
            // The attributes, two deltas, a null key, a value of five bytes, and no headers.
            let body = [&[0, 0, 0, 1, 10, 0][..], &i32::to_be_bytes(id), &[0]].concat();
            let record = RecordView::parse_body(&body, body.len() + 1).unwrap();
            assert_eq!(framing(Side::Value, &record).map(|it| it.id), expected);
        }
    }
}
