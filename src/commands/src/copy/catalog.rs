//! Collects the schema versions that a copy needs from the source's registry, with their references. It only reads.
//!
//! A copy with several contexts can include further schemas, so that its ids do not become ambiguous.

use super::error::{CopyError, Result};
use super::lookups::{CONCURRENT_REQUESTS, Lookup, Lookups};
use super::omission::Omission;
use super::progress::note;
use super::registry_settings::RegistrySettings;
use crate::words::some_of;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_kafka_tools::console::schemas::registry::{Registry, in_context_of};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const VERSIONS_MAX: usize = 10_000;
const TEXT_BYTES_MAX: usize = 64 << 20;
/// How many subjects are copied for an id that the topic's own subject does not have.
const SUBJECTS_PER_ID_MAX: usize = 20;
pub(crate) const DELETED: (&str, &str) = ("deleted", "true");

/// A subject, qualified with its context, and a version.
pub(super) type VersionKey = (String, i64);

pub(super) struct Version {
    pub id: i64,
    /// The registry's response.
    pub entry: Value,
    /// The name and target of each reference.
    pub references: Vec<(String, VersionKey)>,
    pub is_deleted: bool,
}

pub(super) struct Catalog {
    pub lookups: Lookups,
    /// The versions of each subject that are not deleted.
    live_versions: BTreeMap<String, Vec<i64>>,
    pub settings: RegistrySettings,
    pub versions: BTreeMap<VersionKey, Version>,
    /// The ids of the default context that a topic uses, although its own subject does not have them.
    borrowed_ids: BTreeSet<i64>,
    /// The subjects that are incomplete or missing for lack of a permission.
    denied: BTreeSet<String>,
    /// Those among them that may not exist, and whose keys or values have had no schema id.
    unused: BTreeSet<String>,
    is_list_denied: bool,
    text_bytes: usize,
}

impl Catalog {
    pub(super) fn new(registry: Registry) -> Catalog {
        Catalog {
            lookups: Lookups::new(registry),
            live_versions: BTreeMap::new(),
            settings: RegistrySettings::default(),
            versions: BTreeMap::new(),
            borrowed_ids: BTreeSet::new(),
            denied: BTreeSet::new(),
            unused: BTreeSet::new(),
            is_list_denied: false,
            text_bytes: 0,
        }
    }

    pub(super) fn omissions(&self) -> Vec<Omission> {
        let denied = Vec::from_iter(self.denied.difference(&self.unused).cloned());
        let denied = (!denied.is_empty()).then_some(Omission::DeniedSubjects { subjects: denied });
        let unlisted = self.is_list_denied.then_some(Omission::UnlistedSubjects);
        denied.into_iter().chain(unlisted).chain(self.settings.omission()).collect()
    }

    /// Adds the subjects that topics may have. A registry also denies those that do not exist, so a denial counts only
    /// after [`Catalog::mark_used`].
    pub(super) async fn add_possible_subjects(&mut self, subjects: &[String]) -> Result<()> {
        self.unused = self.add_subjects(subjects).await?.into_iter().collect();
        Ok(())
    }

    pub(super) fn mark_used(&mut self, subject: &str) {
        self.unused.remove(subject);
    }

    pub(super) fn report_unused(&self) {
        if !self.unused.is_empty() {
            note(&format!(
                "The registry denies access to subject {}, which may not exist. No copied record needs it.",
                some_of(&Vec::from_iter(&self.unused))
            ));
        }
    }

    pub(super) async fn add_all_subjects(&mut self) -> Result<()> {
        // A registry without contexts finds nothing under the wildcard for all contexts.
        for prefix in [":*:", ""] {
            let listed = if_allowed(self.lookups.get(&["subjects"], &[DELETED, ("subjectPrefix", prefix)]).await)?;
            self.is_list_denied = listed.is_none();
            let subjects = Vec::from_iter(listed.iter().flat_map(items).filter_map(|it| Some(it.as_str()?.to_owned())));
            if !subjects.is_empty() {
                subjects.iter().for_each(|it| self.mark_used(it));
                return self.add_subjects(&subjects).await.map(drop);
            }
        }
        Ok(())
    }

    /// Adds the settings of the default context, and of those that the subjects are in.
    pub(super) async fn add_contexts(&mut self) {
        let of_subjects = self.live_versions.keys().map(|it| in_context_of(it, ""));
        for context in BTreeSet::from_iter(of_subjects.chain([String::new()])) {
            self.settings.add(&self.lookups, &context).await;
        }
    }

    /// Adds all versions of these subjects, as far as they exist and the user may read them. Returns the subjects whose
    /// versions the user may not list.
    async fn add_subjects(&mut self, subjects: &[String]) -> Result<Vec<String>> {
        let lookups = &self.lookups;
        let requests = stream::iter(subjects)
            .map(|it| async move { if_allowed(lookups.get(&["subjects", it, "versions"], &[DELETED]).await) });
        let lists: Vec<_> = requests.buffered(CONCURRENT_REQUESTS).try_collect().await?;
        let (mut keys, mut unlisted) = (Vec::new(), Vec::new());
        for (subject, versions) in subjects.iter().zip(lists) {
            unlisted.extend(versions.is_none().then(|| subject.clone()));
            keys.extend(versions.iter().flat_map(items).filter_map(|it| Some((subject.clone(), it.as_i64()?))));
        }
        keys.retain(|key| !self.versions.contains_key(key));
        let foreseen = keys.chunk_by(|a, b| a.0 == b.0).flat_map(|versions| {
            let name = versions[0].0.as_str();
            let versions = versions
                .iter()
                .map(move |it| Lookup::new(&["subjects", name, "versions", &it.1.to_string()], &[DELETED]));
            [Lookup::new(&["subjects", name, "versions"], &[]), Lookup::new(&["config", name], &[])]
                .into_iter()
                .chain(versions)
        });
        self.lookups.prefetch(foreseen).await;
        for key in keys {
            self.add_if_allowed(key).await?;
        }
        self.denied.extend(unlisted.iter().cloned());
        Ok(unlisted)
    }

    /// Prepares for [`Catalog::add_id`] with these scopes and ids.
    pub(crate) async fn prefetch_ids(&self, ids: impl Iterator<Item = (String, i64)>) {
        let foreseen = ids.flat_map(|(scope, id)| {
            let (id, scope) = (id.to_string(), ("subject", scope.as_str()));
            [
                Lookup::new(&["schemas", "ids", &id], &[scope]),
                Lookup::new(&["schemas", "ids", &id, "versions"], &[scope, DELETED]),
            ]
        });
        self.lookups.prefetch(foreseen).await;
    }

    /// Adds the schema with this id, and returns it if it exists. `scope` is the subject or context in which the id is
    /// looked up first, and `own` is the topic's subject.
    pub(crate) async fn add_id(&mut self, id: i64, scope: Option<&str>, own: &str) -> Result<Option<Value>> {
        let number = id.to_string();
        let mut query = Vec::from_iter(scope.map(|scope| ("subject", scope)));
        let mut entry = self.lookups.get(&["schemas", "ids", &number], &query).await?;
        if entry.is_null() && query.pop().is_some() {
            entry = self.lookups.get(&["schemas", "ids", &number], &query).await?;
        }
        if !entry.is_object() {
            return Ok(None);
        }
        query.push(DELETED);
        let places =
            if_allowed(self.lookups.get(&["schemas", "ids", &number, "versions"], &query).await)?.unwrap_or_default();
        let places = BTreeSet::from_iter(items(&places).filter_map(key_of));
        if let Some((subject, _)) = places.first() {
            entry["subject"] = subject.as_str().into();
        }
        if let Some(key) = places.iter().find(|(subject, _)| *subject == in_context_of(subject, own)) {
            if !self.versions.contains_key(key) {
                self.add_subjects(std::slice::from_ref(&key.0)).await?;
                self.add_if_allowed(key.clone()).await?;
            }
        } else if let Some((subject, _)) = places.first() {
            if in_context_of(subject, "").is_empty() {
                self.borrowed_ids.insert(id);
            }
            for key in places.iter().take(SUBJECTS_PER_ID_MAX) {
                self.add_if_allowed(key.clone()).await?;
            }
        }
        let is_unplaced = places.iter().take(SUBJECTS_PER_ID_MAX).all(|(subject, _)| self.denied.contains(subject));
        if is_unplaced && !self.versions.values().any(|it| it.id == id && it.entry["schema"] == entry["schema"]) {
            let subject = in_context_of(entry["subject"].as_str().unwrap_or_default(), &format!("ottla-copy-{id}"));
            note(&format!("The registry names no readable subject for schema {id}, so it is copied as {subject}."));
            self.live_versions.insert(subject.clone(), vec![1]);
            let references = self.insert((subject, 1), id, entry.clone()).await?;
            self.add(references, &mut BTreeSet::new()).await?;
        }
        Ok(Some(entry))
    }

    /// Adds what the other copied contexts have under each borrowed id. The registry that loads the copy would take a
    /// gap there for a deleted schema, and reject a deserializer's request for that id as ambiguous.
    pub(crate) async fn fill_gaps(&mut self) -> Result<()> {
        for (context, id) in gaps(&self.versions, &self.borrowed_ids) {
            let path = ["schemas", "ids", &id.to_string(), "versions"];
            // No record needs this schema, so the user may have no permission to read it.
            let places = self.lookups.get(&path, &[("subject", context.as_str()), DELETED]).await.unwrap_or_default();
            if let Some(first) = items(&places).filter_map(key_of).min() {
                self.add_if_allowed(first).await?;
            }
        }
        Ok(())
    }

    /// Adds a version with all its references, or nothing if the user may not read one of them.
    async fn add_if_allowed(&mut self, key: VersionKey) -> Result<()> {
        let mut added = BTreeSet::new();
        if if_allowed(self.add(vec![key.clone()], &mut added).await)?.is_none() {
            self.versions.retain(|key, _| !added.contains(key));
            self.mark_used(&key.0);
            self.denied.insert(key.0);
        }
        Ok(())
    }

    async fn add(&mut self, mut wanted: Vec<VersionKey>, added: &mut BTreeSet<VersionKey>) -> Result<()> {
        let mut seen = BTreeSet::new();
        while let Some(key) = wanted.pop() {
            if !self.versions.contains_key(&key) && seen.insert(key.clone()) {
                let (key, id, entry) = self.read_version(&key).await?;
                added.extend((!self.versions.contains_key(&key)).then(|| key.clone()));
                wanted.extend(self.insert(key, id, entry).await?);
            }
        }
        Ok(())
    }

    /// Returns a version with its id and its actual key. The URL may add a context, and version -1 means the latest.
    async fn read_version(&self, key: &VersionKey) -> Result<(VersionKey, i64, Value)> {
        let query = (key.1 > 0).then_some(DELETED);
        let entry = self.lookups.get(&["subjects", &key.0, "versions", &key.1.to_string()], query.as_slice()).await?;
        let ((subject, version), id) =
            key_of(&entry).zip(entry["id"].as_i64()).ok_or_else(|| unusable(key, "it does not exist"))?;
        Ok(((in_context_of(&key.0, &subject), version), id, entry))
    }

    /// Stores a version, and returns the versions that it refers to.
    async fn insert(&mut self, key: VersionKey, id: i64, entry: Value) -> Result<Vec<VersionKey>> {
        if !entry["schema"].is_string() {
            return Err(unusable(&key, "the response has no schema"));
        }
        self.text_bytes += entry.to_string().len();
        if self.versions.len() >= VERSIONS_MAX || self.text_bytes > TEXT_BYTES_MAX {
            let limit = format!("{VERSIONS_MAX} versions and {} MiB of schemas", TEXT_BYTES_MAX >> 20);
            return Err(unusable(&key, &format!("a copy holds at most {limit}. Select fewer topics")));
        }
        let mut references = Vec::new();
        for reference in items(&entry["references"]) {
            let (name, (subject, version)) = reference["name"]
                .as_str()
                .zip(key_of(reference))
                .ok_or_else(|| unusable(&key, "a reference is malformed"))?;
            let mut target = (in_context_of(&key.0, &subject), version);
            if !self.versions.contains_key(&target) {
                target = self.read_version(&target).await?.0;
            }
            references.push((name.to_owned(), target));
        }
        // The version may have been registered during the copy.
        if self.live_versions.get(&key.0).is_none_or(|live| live.iter().all(|it| *it < key.1)) {
            let live = live_versions(&self.lookups, &key.0).await?;
            if self.live_versions.insert(key.0.clone(), live).is_none() {
                self.settings.add(&self.lookups, &key.0).await;
            }
        }
        let is_deleted = !self.live_versions[&key.0].contains(&key.1);
        let targets = references.iter().map(|(_, target)| target.clone()).collect();
        self.versions.insert(key, Version { id, entry, references, is_deleted });
        Ok(targets)
    }
}

/// Only newer registries flag a soft-deleted version, but all omit it from this list.
async fn live_versions(lookups: &Lookups, subject: &str) -> Result<Vec<i64>> {
    Ok(items(&lookups.get(&["subjects", subject, "versions"], &[]).await?).filter_map(Value::as_i64).collect())
}

/// Turns a missing permission into `None`, for something that the records do not need.
pub(crate) fn if_allowed<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(CopyError::RegistryDenied { .. }) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Returns each context with those of `ids` that it lacks below its highest id.
fn gaps(versions: &BTreeMap<VersionKey, Version>, ids: &BTreeSet<i64>) -> Vec<(String, i64)> {
    let mut contexts: BTreeMap<String, BTreeSet<i64>> = BTreeMap::new();
    for ((subject, _), version) in versions {
        contexts.entry(in_context_of(subject, "")).or_default().insert(version.id);
    }
    let mut found = Vec::new();
    for (context, own) in &contexts {
        found.extend(ids.difference(own).filter(|id| Some(*id) < own.last()).map(|id| (context.clone(), *id)));
    }
    found
}

/// Fails if an id has two schemas, which happens where the topic of one registry is mirrored into another.
pub(super) fn check_ids(versions: &BTreeMap<VersionKey, Version>) -> Result<()> {
    let mut first = BTreeMap::new();
    for ((subject, _), Version { id, entry, .. }) in versions {
        let text = entry["schema"].as_str().unwrap_or_default();
        let (other, other_text) = *first.entry((in_context_of(subject, ""), id)).or_insert((subject, text));
        if !is_same_text(text, other_text) {
            return Err(CopyError::SharedId { id: *id, subjects: [other.clone(), subject.clone()] });
        }
    }
    Ok(())
}

/// Registries differ in white space, and in the order of JSON's keys.
pub(crate) fn is_same_text(one: &str, other: &str) -> bool {
    one == other
        || match (serde_json::from_str::<Value>(one), serde_json::from_str::<Value>(other)) {
            (Ok(one), Ok(other)) => one == other,
            _ => one.split_whitespace().eq(other.split_whitespace()),
        }
}

/// Sorts versions so that each follows its references and, where possible, the earlier versions of its subject.
pub(crate) fn in_load_order(versions: &BTreeMap<VersionKey, Version>) -> Result<Vec<(&VersionKey, &Version)>> {
    let (mut left, mut ordered) = (BTreeMap::from_iter(versions), Vec::new());
    while let Some((&first, _)) = left.first_key_value() {
        let mut ready = left
            .iter()
            .filter(|(_, it)| it.references.iter().all(|(_, target)| !left.contains_key(target)))
            .map(|(key, _)| *key);
        let is_oldest = |key: &&VersionKey| {
            left.range::<VersionKey, _>(..*key).next_back().is_none_or(|(before, _)| before.0 != key.0)
        };
        let next = ready
            .clone()
            .find(is_oldest)
            .or_else(|| ready.next())
            .ok_or_else(|| unusable(first, "its references form a cycle"))?;
        ordered.extend(left.remove_entry(next));
    }
    Ok(ordered)
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn key_of(entry: &Value) -> Option<VersionKey> {
    Some((entry["subject"].as_str()?.to_owned(), entry["version"].as_i64()?))
}

fn unusable((subject, version): &VersionKey, why: &str) -> CopyError {
    CopyError::Registry { what: format!("version {version} of subject {subject}"), why: why.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(subject: &str, number: i64, target: Option<&str>) -> (VersionKey, Version) {
        let references = Vec::from_iter(target.map(|it| (String::new(), (it.to_owned(), 1))));
        ((subject.to_owned(), number), Version { id: 1, entry: Value::Null, references, is_deleted: false })
    }

    #[test]
    fn registry_accepts_an_applications_properties() {
        let accepts =
            |pair: &str| Registry::at("http://localhost", ottla_kafka_tools::properties::of_pairs(&[pair])).is_ok();
        assert!(accepts("specific.avro.reader=true"));
        assert!(!accepts("schema.registry.proxy.host=localhost"));
    }

    #[test]
    fn unescaped_password_is_not_taken_for_a_path() {
        let failure = |url: &str| Registry::at(url, ottla_client::Properties::new()).err().map(|it| it.message);
        for url in ["http://user:/secret@localhost", "http://user:1#secret@localhost", "http://user:a/secret@localhost"]
        {
            assert!(failure(url).is_some_and(|it| it.contains("%2F") && !it.contains("secret")), "{url}");
        }
        assert_eq!(failure("http://user:a%2Fb@localhost/,http://user:b@localhost/contexts/.a"), None);
    }

    #[test]
    fn gaps_lie_below_the_highest_id_of_a_context() {
        let all = [("a", 2), ("b", 4), ("c", 9), (":.x:a", 4), (":.x:b", 5)].map(|(subject, id)| {
            let (key, plain) = version(subject, 1, None);
            (key, Version { id, ..plain })
        });
        assert_eq!(gaps(&BTreeMap::from(all), &BTreeSet::from([2, 4, 9])), [(":.x:".to_owned(), 2)]);
    }

    #[test]
    fn an_id_may_have_one_schema_in_each_context() {
        let passes = |all: [(&str, &str); 2]| {
            check_ids(&BTreeMap::from(all.map(|(subject, text)| {
                let (key, plain) = version(subject, 1, None);
                (key, Version { entry: serde_json::json!({ "schema": text }), ..plain })
            })))
            .is_ok()
        };
        assert!(passes([("a", "{}"), ("b", "{ }")]) && passes([("a", "{}"), (":.x:a", "true")]));
        assert!(!passes([("a", "{}"), ("b", "true")]));
    }

    #[test]
    fn references_and_earlier_versions_come_first() {
        let mut all = BTreeMap::from([version("a", 1, Some("z")), version("a", 3, None), version("z", 1, None)]);
        let order = Vec::from_iter(in_load_order(&all).unwrap().iter().map(|(key, _)| format!("{}{}", key.0, key.1)));
        assert_eq!(order, ["z1", "a1", "a3"]);
        all.extend([version("z", 1, Some("a"))]);
        assert!(in_load_order(&all).is_err());
    }
}
