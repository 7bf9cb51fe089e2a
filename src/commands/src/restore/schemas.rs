//! Selects the schemas that the restored topics need, and checks that the ids in their records mean the same in the
//! target's registry.

use super::backup::{Backup, Schema};
use super::error::{Result, SchemaError};
use super::import::Import;
use super::options::{Allow, Options};
use super::registry::{CONCURRENT_REQUESTS, Registry};
use super::target::{State, Target};
use crate::copy::registry_settings::{DEFAULT_LEVEL, LEVEL, is_context};
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_client::Properties;
use ottla_kafka_tools::console::schemas::registry::in_context_of;
use ottla_record::schema_id::{SchemaId, Side};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// What remains to be done in the registry.
pub(super) struct Plan<'a> {
    registry: Registry<'a>,
    import: Import,
    /// The ids in the records, each with the index of its schema.
    used: BTreeSet<(SchemaId, usize)>,
}

/// Checks all that can be checked without a change. `targets` includes the topics that are already restored.
pub(super) async fn plan<'a>(
    options: &Options,
    properties: &Properties,
    backup: &'a Backup,
    targets: &[Target],
) -> Result<Option<Plan<'a>>> {
    let must_check = !options.allow.contains(&Allow::UncheckedSchemas);
    let (mut used, by_id) = (BTreeSet::new(), by_id(&backup.schemas));
    for Target { topic, summary, state, .. } in targets {
        let (name, must_check) = (topic.name.clone(), must_check && *state != State::Complete);
        if must_check && summary.without_schema > 0 && !topic.source.has_accepted_ids {
            return Err(SchemaError::NotCopied { topic: name, records: summary.without_schema }.into());
        }
        if must_check && options.schema_registry.is_none() && !summary.schema_ids.is_empty() {
            return Err(SchemaError::NoRegistry { topic: name }.into());
        }
        let meant = |&(side, id): &(Side, SchemaId)| Some((id, meant(&backup.schemas, by_id.get(&id)?, &name, side)?));
        used.extend(summary.schema_ids.iter().filter_map(meant));
    }
    let wanted = match options.topics.is_empty() {
        true => (0..backup.schemas.len()).collect(),
        false => of_topics(&backup.schemas, targets, &used),
    };
    let has_no_settings = options.allow.contains(&Allow::MissingRegistrySettings);
    let settings = if has_no_settings { &BTreeMap::new() } else { &backup.registry };
    let Some(url) = &options.schema_registry else {
        let contexts = settings.iter().filter(|(scope, _)| is_context(scope));
        let has_settings = contexts.flat_map(|(_, it)| it).any(|(key, value)| key != LEVEL || value != DEFAULT_LEVEL);
        let is_unfinished = targets.iter().any(|it| it.state != State::Complete);
        let is_needed = must_check && options.imports_schemas && is_unfinished && (has_settings || !wanted.is_empty());
        return if is_needed { Err(SchemaError::NotImported.into()) } else { Ok(None) };
    };
    let registry = Registry::at(url, properties, &backup.schemas)?;
    let import = match options.imports_schemas {
        true => Import::plan(&registry, &wanted, settings).await?,
        false => Import::default(),
    };
    let (later, present) = used.into_iter().partition(|(_, index)| import.has(*index));
    verify(&registry, &present).await?;
    Ok(Some(Plan { registry, import, used: later }))
}

impl Plan<'_> {
    /// Returns the number of imported versions. `has_changed` is set at the first change.
    pub(super) async fn run(&self, has_changed: &Cell<bool>) -> Result<usize> {
        let count = self.import.run(&self.registry, has_changed).await?;
        verify(&self.registry, &self.used).await.map(|()| count)
    }
}

async fn verify(registry: &Registry<'_>, used: &BTreeSet<(SchemaId, usize)>) -> Result<()> {
    let checks = stream::iter(used).map(async |&(id, index)| {
        let (text, subject) = (id.to_string(), registry.schemas[index].subject.clone());
        let found = match id {
            SchemaId::Number(_) => registry.get_by_id(index).await?,
            SchemaId::Guid(_) => registry.get(&["schemas", "guids", &text], &[]).await?,
        };
        match found.is_null() {
            true => Err(SchemaError::Missing { id: text, subject }.into()),
            false if registry.is_same(index, found).await? => Ok(()),
            false => Err(SchemaError::Differs { id: text, subject }.into()),
        }
    });
    checks.buffered(CONCURRENT_REQUESTS).try_collect().await
}

/// Returns the indexes of the schemas in the topics' subjects and records, and of their references.
fn of_topics(all: &[Schema], targets: &[Target], used: &BTreeSet<(SchemaId, usize)>) -> BTreeSet<usize> {
    let subjects =
        BTreeSet::from_iter(targets.iter().flat_map(|it| Side::BOTH.map(|side| side.subject(&it.topic.name))));
    let is_of_topic = |subject: &str| subjects.contains(&subject[in_context_of(subject, "").len()..]);
    let mut wanted = BTreeSet::from_iter(used.iter().map(|(_, index)| *index));
    // A reference is to an earlier schema.
    for (index, schema) in all.iter().enumerate().rev() {
        if is_of_topic(&schema.subject) || wanted.contains(&index) {
            wanted.extend(schema.references.iter().map(|(_, target)| *target).chain([index]));
        }
    }
    wanted
}

fn by_id(all: &[Schema]) -> BTreeMap<SchemaId, Vec<usize>> {
    let mut indexes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, Schema { id, guid, .. }) in all.iter().enumerate() {
        for id in guid.map(SchemaId::Guid).into_iter().chain([SchemaId::Number(*id)]) {
            indexes.entry(id).or_default().push(index);
        }
    }
    indexes
}

/// Chooses among the schemas that have one id. Each context has its own ids, so the topic's subject is preferred, and
/// then the default context.
fn meant(all: &[Schema], candidates: &[usize], topic: &str, side: Side) -> Option<usize> {
    let rank = |Schema { subject, .. }: &Schema| {
        (*subject != in_context_of(subject, &side.subject(topic)), !in_context_of(subject, "").is_empty())
    };
    candidates.iter().copied().min_by_key(|index| rank(&all[*index]))
}
