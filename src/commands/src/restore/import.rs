//! Imports the schemas that the target's registry is missing, with their ids, versions and settings.
//!
//! Invariants
//! - Nothing in the registry is replaced. Only a subject or a context without schemas gets settings, and only those that
//!   it has not set itself.
//! - Settings are written before the first schema of their scope, so that an interrupted run misses none.

use super::backup::Schema;
use super::error::{RestoreError, Result, SchemaError};
use super::registry::{CONCURRENT_REQUESTS, DELETED, Registry};
use crate::copy::registry_settings::{Config, DEFAULT_LEVEL, LEVEL, config_of, is_context, name_of, request};
use crate::progress::note;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_kafka_tools::console::schemas::registry::in_context_of;
use ottla_security::http::Method;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

const IMPORT: &str = "IMPORT";
const READ_WRITE: &str = "READWRITE";

#[derive(Default)]
pub(super) struct Import {
    /// The indexes of the missing schemas. In this order, each follows its references.
    missing: BTreeSet<usize>,
    /// The settings to write, by subject or context.
    configs: Vec<(String, Config)>,
    modes: BTreeMap<String, Mode>,
}

struct Mode {
    own: Option<String>,
    /// This is `None` if the registry does not tell.
    in_force: Option<String>,
}

impl Import {
    /// Only reads. `settings` are those of the source's subjects and contexts.
    pub(super) async fn plan(
        registry: &Registry<'_>,
        wanted: &BTreeSet<usize>,
        settings: &BTreeMap<String, Config>,
    ) -> Result<Import> {
        let checks = stream::iter(wanted).map(async |&index| Ok(is_missing(registry, index).await?.then_some(index)));
        let missing: Result<Vec<_>> = checks.buffered(CONCURRENT_REQUESTS).try_collect().await;
        let missing = BTreeSet::from_iter(missing?.into_iter().flatten());
        let subjects = |indexes: &BTreeSet<usize>| {
            BTreeSet::from_iter(indexes.iter().map(|index| registry.schemas[*index].subject.as_str()))
        };
        let changed = subjects(&missing);
        let modes = stream::iter(subjects(wanted)).map(async |it| (it.to_owned(), mode(registry, it).await));
        let modes: BTreeMap<_, _> = modes.buffered(CONCURRENT_REQUESTS).collect().await;
        for (subject, Mode { own, in_force }) in &modes {
            let is_changed = changed.contains(subject.as_str());
            if let Some(mode) = in_force.as_ref().filter(|it| is_changed && ![IMPORT, READ_WRITE].contains(&&***it)) {
                let why = format!("It is in {mode} mode");
                return Err(SchemaError::Refused { scope: name_of(subject), why }.into());
            } else if !is_changed && own.as_deref() == Some(IMPORT) {
                note(&format!(
                    "Subject {subject} is in IMPORT mode, so clients cannot register schemas in it. If an interrupted \
                     restore has left it so, send DELETE /mode/{subject} to the registry."
                ));
            }
        }
        Ok(Import { configs: configs(registry, &changed, settings).await?, missing, modes })
    }

    pub(super) fn has(&self, index: usize) -> bool {
        self.missing.contains(&index)
    }

    /// Returns the number of imported versions. `has_changed` is set at the first change.
    pub(super) async fn run(&self, registry: &Registry<'_>, has_changed: &Cell<bool>) -> Result<usize> {
        let writer = Writer { registry, has_changed };
        for (scope, config) in &self.configs {
            writer.send(scope, Method::PUT, &request(scope).0, &[], Some(json!(config))).await?;
        }
        let subject = |index: &usize| &registry.schemas[*index].subject;
        for indexes in Vec::from_iter(self.missing.iter().copied()).chunk_by(|a, b| subject(a) == subject(b)) {
            let subject = subject(&indexes[0]);
            writer.import(subject, &self.modes[subject], indexes).await?;
        }
        Ok(self.missing.len())
    }
}

/// Fails if another schema has the id, or the subject and version.
async fn is_missing(registry: &Registry<'_>, index: usize) -> Result<bool> {
    let Schema { subject, version, id, .. } = &registry.schemas[index];
    let found = registry.get(&["subjects", subject, "versions", &version.to_string()], &[DELETED]).await?;
    let is_missing = found.is_null();
    let is_free = if is_missing {
        let found = registry.get_by_id(index).await?;
        found.is_null() || registry.is_same(index, found).await? || !registry.is_id_taken(index).await?
    } else if found["id"] == *id {
        registry.is_same(index, found).await?
    } else {
        return Err(SchemaError::OtherVersion { subject: subject.clone(), version: *version }.into());
    };
    match is_free {
        true => Ok(is_missing),
        false => Err(SchemaError::OtherId { id: *id, subject: subject.clone() }.into()),
    }
}

/// Reading a mode needs a permission of its own, and the import itself shows whether it is allowed.
async fn mode(registry: &Registry<'_>, subject: &str) -> Mode {
    let read = async |query| Some(registry.get(&["mode", subject], query).await.ok()?["mode"].as_str()?.to_owned());
    Mode { own: read(&[]).await, in_force: read(&[("defaultToGlobal", "true")]).await }
}

/// Returns the settings to write. `changed` has the subjects that get versions.
async fn configs(
    registry: &Registry<'_>,
    changed: &BTreeSet<&str>,
    settings: &BTreeMap<String, Config>,
) -> Result<Vec<(String, Config)>> {
    let read = async |scope: &str| {
        let (path, query) = request(scope);
        registry.get(&path, query).await.map(config_of)
    };
    let is_empty = |list: Value| list.as_array().is_none_or(Vec::is_empty);
    // The settings that a new subject would not inherit, by context.
    let (mut configs, mut pinned) = (Vec::new(), BTreeMap::new());
    for (context, wanted) in settings.iter().filter(|(scope, _)| is_context(scope)) {
        let prefix = (!context.is_empty()).then_some(("subjectPrefix", context.as_str()));
        let query = [&[DELETED, ("limit", "1")], prefix.as_slice()].concat();
        let is_new = is_empty(registry.get(&["subjects"], &query).await?);
        if !is_new && !changed.iter().any(|it| in_context_of(it, "") == *context) {
            continue;
        }
        let found = read(context).await?.unwrap_or_default();
        let is_unset = |key: &String| found.get(key).is_none_or(|it| key == LEVEL && it == DEFAULT_LEVEL);
        let differing = wanted.clone().into_iter().filter(|(key, value)| found.get(key) != Some(value));
        let (set, kept): (Config, Config) = differing.partition(|(key, _)| is_new && is_unset(key));
        configs.extend((!set.is_empty()).then(|| (context.clone(), set)));
        if !kept.is_empty() {
            let (scope, kept) = (name_of(context), json!(kept));
            note(&format!("The settings of {scope} stay as they are. Only new subjects get the source's: {kept}."));
        }
        pinned.insert(context.as_str(), kept);
    }
    let of_subjects = stream::iter(changed).map(async |&subject| {
        let mut config = pinned.get(in_context_of(subject, "").as_str()).cloned().unwrap_or_default();
        config.extend(settings.get(subject).cloned().unwrap_or_default());
        let is_new = !config.is_empty()
            && is_empty(registry.get(&["subjects", subject, "versions"], &[DELETED]).await?)
            && read(subject).await?.is_none();
        Ok::<_, RestoreError>(is_new.then(|| (subject.to_owned(), config)))
    });
    let of_subjects: Vec<_> = of_subjects.buffered(CONCURRENT_REQUESTS).try_collect().await?;
    Ok(configs.into_iter().chain(of_subjects.into_iter().flatten()).collect())
}

struct Writer<'a> {
    registry: &'a Registry<'a>,
    has_changed: &'a Cell<bool>,
}

impl Writer<'_> {
    /// A subject is in IMPORT mode only briefly, because clients cannot register schemas in it meanwhile.
    async fn import(&self, subject: &str, mode: &Mode, indexes: &[usize]) -> Result<()> {
        if mode.own.is_none() && mode.in_force.as_deref() == Some(IMPORT) {
            return self.register(subject, indexes).await;
        }
        let path = ["mode", subject];
        // Without `force`, the registry would reject a subject that has versions, and erase its deleted ones.
        let set = async |mode| {
            self.send(subject, Method::PUT, &path, &[("force", "true")], Some(json!({ "mode": mode }))).await
        };
        set(IMPORT).await?;
        let registered = self.register(subject, indexes).await;
        // An interrupted run leaves IMPORT mode behind.
        let reset = match mode.own.as_deref().filter(|it| *it != IMPORT) {
            Some(own) => set(own).await,
            None => self.send(subject, Method::DELETE, &path, &[], None).await,
        };
        registered.and(reset.map(drop))
    }

    async fn register(&self, subject: &str, indexes: &[usize]) -> Result<()> {
        for &index in indexes {
            let Schema { id, version, guid, is_deleted, .. } = &self.registry.schemas[index];
            let mut body = self.registry.body(index);
            (body["id"], body["version"]) = ((*id).into(), (*version).into());
            if let Some(guid) = guid {
                body["guid"] = guid.to_string().into();
            }
            let response =
                self.send(subject, Method::POST, &["subjects", subject, "versions"], &[], Some(body)).await?;
            if response["id"] != *id {
                let why = format!("It has given the id {} to schema {id}", response["id"]);
                return Err(SchemaError::Refused { scope: name_of(subject), why }.into());
            }
            if *is_deleted {
                let path = ["subjects", subject, "versions", &version.to_string()];
                self.send(subject, Method::DELETE, &path, &[], None).await?;
            }
        }
        Ok(())
    }

    async fn send(
        &self,
        scope: &str,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<Value>,
    ) -> Result<Value> {
        let response = self.registry.client.call(method.clone(), path, query, body.as_ref()).await;
        let why = |message| format!("{method} /{} fails: {message}", path.join("/"));
        let response =
            response.map_err(|it| SchemaError::Refused { scope: name_of(scope), why: why(it.thrown.message) })?;
        self.has_changed.set(true);
        Ok(response)
    }
}
