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
    subjects: BTreeMap<String, Subject>,
}

/// A subject in the target's registry.
struct Subject {
    own_mode: Option<String>,
    /// The mode in force, or `None` if the registry does not tell.
    mode: Option<String>,
    live_versions: BTreeSet<i64>,
}

impl Import {
    /// Only reads. `settings` are those of the source's subjects and contexts.
    pub(super) async fn plan(
        registry: &Registry<'_>,
        wanted: &BTreeSet<usize>,
        settings: &BTreeMap<String, Config>,
    ) -> Result<Import> {
        let subjects = |indexes: &BTreeSet<usize>| {
            BTreeSet::from_iter(indexes.iter().map(|index| registry.schemas[*index].subject.as_str()))
        };
        let found =
            stream::iter(subjects(wanted)).map(async |it| subject(registry, it).await.map(|of| (it.to_owned(), of)));
        let found: BTreeMap<_, _> = found.buffered(CONCURRENT_REQUESTS).try_collect().await?;
        let checks = stream::iter(wanted).map(async |&index| {
            let is_needed = is_missing(registry, index).await? || must_toggle(&registry.schemas[index], &found);
            Ok::<_, RestoreError>(is_needed.then_some(index))
        });
        let missing: Vec<_> = checks.buffered(CONCURRENT_REQUESTS).try_collect().await?;
        let missing = BTreeSet::from_iter(missing.into_iter().flatten());
        let changed = subjects(&missing);
        for (subject, Subject { own_mode: own, mode: in_force, .. }) in &found {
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
        Ok(Import { configs: configs(registry, &changed, settings).await?, missing, subjects: found })
    }

    pub(super) fn has(&self, index: usize) -> bool {
        self.missing.contains(&index)
    }

    /// Returns the number of imported versions. `has_changed` is set at the first change.
    pub(super) async fn run(&self, registry: &Registry<'_>, has_changed: &Cell<bool>) -> Result<usize> {
        let writer = Writer { registry, has_changed };
        for (scope, config) in &self.configs {
            let sent = writer.send(Method::PUT, &request(scope).0, &[], Some(json!(config))).await;
            sent.map_err(|why| SchemaError::Settings { scope: name_of(scope), why })?;
        }
        let subject = |index: &usize| &registry.schemas[*index].subject;
        for indexes in Vec::from_iter(self.missing.iter().copied()).chunk_by(|a, b| subject(a) == subject(b)) {
            let subject = subject(&indexes[0]);
            let imported = writer.import(subject, &self.subjects[subject], indexes).await;
            imported.map_err(|why| SchemaError::Refused { scope: name_of(subject), why })?;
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

/// Whether to delete a version that the registry has, or to bring it back. That is done for a subject that was deleted
/// as a whole, or whose import was interrupted. A subject in use keeps its versions as they are.
fn must_toggle(Schema { subject, version, is_deleted, .. }: &Schema, found: &BTreeMap<String, Subject>) -> bool {
    let Subject { mode, live_versions, .. } = &found[subject];
    let differs = live_versions.contains(&i64::from(*version)) == *is_deleted;
    let is_in_use = !live_versions.is_empty() && mode.as_deref() != Some(IMPORT);
    if differs && is_in_use && !is_deleted {
        note(&format!("Version {version} of subject {subject} is deleted in the registry, and stays so."));
    }
    differs && !is_in_use
}

async fn subject(registry: &Registry<'_>, name: &str) -> Result<Subject> {
    // Reading a mode needs a permission of its own, and the import itself shows whether it is allowed.
    let mode = async |query| Some(registry.get(&["mode", name], query).await.ok()?["mode"].as_str()?.to_owned());
    let versions = registry.get(&["subjects", name, "versions"], &[]).await?;
    Ok(Subject {
        own_mode: mode(&[]).await,
        mode: mode(&[("defaultToGlobal", "true")]).await,
        live_versions: versions.as_array().into_iter().flatten().filter_map(Value::as_i64).collect(),
    })
}

/// Returns the settings to write. `changed` has the subjects that get versions.
async fn configs(
    registry: &Registry<'_>,
    changed: &BTreeSet<&str>,
    settings: &BTreeMap<String, Config>,
) -> Result<Vec<(String, Config)>> {
    let read = async |scope: &str| {
        let (path, query) = request(scope);
        let failed = |why: RestoreError| SchemaError::Settings { scope: name_of(scope), why: why.to_string() };
        registry.get(&path, query).await.map(config_of).map_err(failed)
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
        if config.is_empty() {
            return Ok(None);
        }
        let found = read(subject).await?;
        let is_new = found.is_none() && is_empty(registry.get(&["subjects", subject, "versions"], &[DELETED]).await?);
        if !is_new && found.as_ref() != Some(&config) {
            note(&format!("The settings of subject {subject} stay as they are. The source's were {}.", json!(config)));
        }
        Ok::<_, RestoreError>(is_new.then(|| (subject.to_owned(), config)))
    });
    let of_subjects: Vec<_> = of_subjects.buffered(CONCURRENT_REQUESTS).try_collect().await?;
    Ok(configs.into_iter().chain(of_subjects.into_iter().flatten()).collect())
}

/// The error says why the registry has refused.
type Written<T> = std::result::Result<T, String>;

struct Writer<'a> {
    registry: &'a Registry<'a>,
    has_changed: &'a Cell<bool>,
}

impl Writer<'_> {
    /// A subject is in IMPORT mode only briefly, because clients cannot register schemas in it meanwhile.
    async fn import(&self, subject: &str, found: &Subject, indexes: &[usize]) -> Written<()> {
        if found.own_mode.is_none() && found.mode.as_deref() == Some(IMPORT) {
            return self.register(subject, indexes).await;
        }
        let path = ["mode", subject];
        // Without `force`, the registry would reject a subject that has versions, and erase its deleted ones.
        let set = async |mode| self.send(Method::PUT, &path, &[("force", "true")], Some(json!({ "mode": mode }))).await;
        if let Err(why) = set(IMPORT).await {
            // The operator may have set the mode for a user who can neither read nor change it.
            return self.register(subject, indexes).await.map_err(|second| format!("{why}, and {second}"));
        }
        let registered = self.register(subject, indexes).await;
        // An interrupted run leaves IMPORT mode behind.
        let reset = match found.own_mode.as_deref().filter(|it| *it != IMPORT) {
            Some(own) => set(own).await,
            None => self.send(Method::DELETE, &path, &[], None).await,
        };
        registered.and(reset.map(drop))
    }

    async fn register(&self, subject: &str, indexes: &[usize]) -> Written<()> {
        for &index in indexes {
            let Schema { id, version, guid, is_deleted, .. } = &self.registry.schemas[index];
            let mut body = self.registry.body(index);
            (body["id"], body["version"]) = ((*id).into(), (*version).into());
            if let Some(guid) = guid {
                body["guid"] = guid.to_string().into();
            }
            let response = self.send(Method::POST, &["subjects", subject, "versions"], &[], Some(body)).await?;
            if response["id"] != *id {
                return Err(format!("The registry has given the id {} to schema {id}", response["id"]));
            }
            if *is_deleted {
                self.send(Method::DELETE, &["subjects", subject, "versions", &version.to_string()], &[], None).await?;
            }
        }
        Ok(())
    }

    async fn send(&self, method: Method, path: &[&str], query: &[(&str, &str)], body: Option<Value>) -> Written<Value> {
        let response = self.registry.client.call(method.clone(), path, query, body.as_ref()).await;
        let response = response.map_err(|it| format!("{method} /{} fails: {}", path.join("/"), it.thrown.message))?;
        self.has_changed.set(true);
        Ok(response)
    }
}
