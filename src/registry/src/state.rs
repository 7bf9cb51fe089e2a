//! The state that results from replaying `_schemas`, with the indexes that look-ups need.
//!
//! Invariant: the indexes name exactly the versions that `subjects` has, soft-deleted ones too.

use crate::content::Content;
use crate::errors::{Result, no_subject, no_version};
use crate::names::{self, ANY, DEFAULT, GLOBAL};
use crate::records::{Key, Record, Stored};
use crate::request::Version;
use crate::settings::CompatibilityLevel;
use crate::spellings::Spellings;
use ottla_base::ids::Uuid;
use ottla_base::json::values_in;
use ottla_metadata::MetadataImage;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// The memory that a version or a setting is charged, in addition to its texts.
pub(crate) const ENTRY_BYTES: usize = 500;

pub(crate) type SubjectVersion = (Arc<str>, i32);

#[derive(Debug, Default)]
pub(crate) struct State {
    subjects: BTreeMap<Arc<str>, BTreeMap<i32, Stored>>,
    /// A deleted context stays here with its highest id, because records with its ids may still exist.
    contexts: BTreeMap<String, Context>,
    by_guid: BTreeSet<(Uuid, SubjectVersion)>,
    /// Pairs of a version and a version that refers to it.
    referrers: BTreeSet<(SubjectVersion, SubjectVersion)>,
    /// The versions that a record with another id or content has replaced, without a tombstone between them.
    overwritten: BTreeMap<SubjectVersion, Vec<Stored>>,
    /// For a version, its direct and indirect references that were overwritten later, with the contents that they had.
    overwritten_references: BTreeMap<SubjectVersion, BTreeMap<SubjectVersion, Arc<Content>>>,
    pub spellings: Spellings,
    /// The key is a subject or a context, and `None` for the default context.
    pub configs: BTreeMap<Option<String>, Map<String, Value>>,
    pub modes: BTreeMap<Option<String>, String>,
    bytes: usize,
    pub default_level: CompatibilityLevel,
    /// The cluster metadata, which holds the retired schemas. Only a reset changes them, and it discards this state.
    pub metadata: Arc<MetadataImage>,
}

#[derive(Debug, Default)]
pub(crate) struct Context {
    by_id: BTreeSet<(i32, SubjectVersion)>,
    overwritten_by_id: BTreeSet<(i32, SubjectVersion)>,
    /// The ids that have had different contents, or an overwritten version or reference. Only these can be in conflict.
    pub suspect_ids: BTreeSet<i32>,
    pub highest_id: i32,
    /// The value of [`Record::HighestId`]: the highest id at the time of the last permanent deletion.
    pub highest_id_at_deletion: i32,
    /// Whether the context has its [`Record::Context`].
    pub has_record: bool,
}

static UNUSED: Context = Context {
    by_id: BTreeSet::new(),
    overwritten_by_id: BTreeSet::new(),
    suspect_ids: BTreeSet::new(),
    highest_id: 0,
    highest_id_at_deletion: 0,
    has_record: false,
};

fn lowest_subject_version() -> SubjectVersion {
    (Arc::from(""), i32::MIN)
}

/// Estimates the memory of a setting's value, which may be a JSON object.
fn setting_bytes(value: &Value) -> usize {
    let json = value.to_string();
    json.len() + size_of::<Value>() * values_in(json.as_bytes())
}

impl State {
    pub(crate) fn replay(&mut self, record: Record) {
        if (matches!(record, Record::Respelled { .. }) || !self.spellings.is_empty())
            && let Some(key) = record.key()
        {
            let had_value = self.has_value(&key);
            self.spellings.replay(key, &record, had_value);
        }
        self.apply(record);
    }

    fn has_value(&self, key: &Key) -> bool {
        match key {
            Key::Schema(subject, version) => self.at(subject, *version).is_some(),
            Key::Config(subject) => self.configs.contains_key(subject),
            Key::Mode(subject) => self.modes.contains_key(subject),
            Key::Context(context) => self.context(context).has_record,
            // A soft deletion changes the versions, and leaves nothing of its own.
            Key::DeleteSubject(_) => false,
        }
    }

    /// Estimates the memory of the state.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.spellings.bytes
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Respelled { record, .. } => self.apply(*record),
            Record::Schema { subject, version, stored } => self.put(&subject, version, stored),
            Record::Config { subject, settings } => {
                let size = |all: &Map<String, Value>| {
                    ENTRY_BYTES * (1 + all.len()) + all.values().map(setting_bytes).sum::<usize>()
                };
                self.bytes -= self.configs.remove(&subject).as_ref().map_or(0, size);
                self.bytes += settings.as_ref().map_or(0, size);
                self.configs.extend(settings.map(|settings| (subject, settings)));
            }
            Record::Mode { subject, mode } => {
                self.bytes -= self.modes.remove(&subject).map_or(0, |_| ENTRY_BYTES);
                self.bytes += mode.as_ref().map_or(0, |_| ENTRY_BYTES);
                self.modes.extend(mode.map(|mode| (subject, mode)));
            }
            Record::DeleteSubject { subject, version: Some(version) } => {
                let versions =
                    self.subjects.get_mut(subject.as_str()).into_iter().flat_map(|all| all.range_mut(..=version));
                versions.for_each(|(_, stored)| stored.is_deleted = true);
            }
            Record::ClearSubject { subject } => {
                let all = self.in_scope(subject.as_deref().unwrap_or(GLOBAL));
                let deleted = all.filter(|(_, stored)| stored.is_deleted).map(|(place, _)| place);
                for (subject, version) in Vec::from_iter(deleted) {
                    self.put(&subject, version, None);
                    self.spellings.clear(Key::Schema(subject.to_string(), version));
                }
            }
            Record::Context { context, exists } => self.context_mut(&context).has_record = exists,
            Record::HighestId { context, id } => {
                let context = self.context_mut(&context);
                context.highest_id_at_deletion = id;
                context.highest_id = context.highest_id.max(id);
            }
            Record::Unreadable { context, id: Some(id) } => {
                let context = self.context_mut(&context);
                context.highest_id = context.highest_id.max(id);
            }
            Record::DeleteSubject { version: None, .. } | Record::Unreadable { id: None, .. } | Record::Foreign => {}
        }
    }

    fn context_mut(&mut self, context: &str) -> &mut Context {
        self.contexts.entry(context.to_owned()).or_insert_with(|| {
            self.bytes += ENTRY_BYTES + context.len();
            Context::default()
        })
    }

    fn put(&mut self, subject: &str, version: i32, stored: Option<Stored>) {
        let name =
            self.subjects.get_key_value(subject).map_or_else(|| Arc::from(subject), |(name, _)| Arc::clone(name));
        let place = (Arc::clone(&name), version);
        let context = names::context_of(subject);
        let referenced = |content: &Content| {
            let targets = content.references.iter().map(|it| (names::within(context, &it.subject).into(), it.version));
            Vec::<(SubjectVersion, SubjectVersion)>::from_iter(targets.map(|target| (target, place.clone())))
        };
        if let Some(old) = self.subjects.get_mut(subject).and_then(|versions| versions.remove(&version)) {
            let Stored { id, content, .. } = &old;
            self.context_mut(context).by_id.remove(&(*id, place.clone()));
            content.guids().for_each(|guid| _ = self.by_guid.remove(&(guid, place.clone())));
            referenced(content).iter().for_each(|pair| _ = self.referrers.remove(pair));
            self.bytes -= ENTRY_BYTES + subject.len() + content.bytes();
            if stored.as_ref().is_none_or(|new| new.id != *id) {
                self.bytes -= ENTRY_BYTES * self.overwritten_references.remove(&place).map_or(0, |all| all.len());
            }
            if stored.as_ref().is_some_and(|new| new.content != *content) {
                self.keep_for_referrers(&place, content);
            }
            match &stored {
                Some(new) if new.id == *id && new.content == *content => {}
                Some(_) => self.keep_overwritten(&place, old),
                None => self.forget_overwritten(&place),
            }
        }
        if let Some(mut stored) = stored {
            let holder = self.of_id(context, stored.id).next().map(|(_, it)| Arc::clone(&it.content));
            match holder {
                // Subjects with the same schema share its text.
                Some(content) if content == stored.content => stored.content = content,
                Some(_) => _ = self.context_mut(context).suspect_ids.insert(stored.id),
                None => {}
            }
            let own = self.context_mut(context);
            own.by_id.insert((stored.id, place.clone()));
            own.highest_id = own.highest_id.max(stored.id);
            self.by_guid.extend(stored.content.guids().map(|guid| (guid, place.clone())));
            self.referrers.extend(referenced(&stored.content));
            self.bytes += ENTRY_BYTES + subject.len() + stored.content.bytes();
            self.subjects.entry(name).or_default().insert(version, stored);
        } else if self.versions(subject, true).next().is_none() {
            self.subjects.remove(subject);
        }
    }

    fn keep_overwritten(&mut self, place: &SubjectVersion, old: Stored) {
        self.bytes += ENTRY_BYTES + old.content.bytes();
        let context = self.context_mut(names::context_of(&place.0));
        context.suspect_ids.insert(old.id);
        context.overwritten_by_id.insert((old.id, place.clone()));
        self.overwritten.entry(place.clone()).or_default().push(old);
    }

    /// Notes that the versions which refer to `target` were written for its content `old`.
    fn keep_for_referrers(&mut self, target: &SubjectVersion, old: &Arc<Content>) {
        let (mut waiting, mut ids) = (vec![target.clone()], BTreeMap::new());
        while let Some(place) = waiting.pop() {
            let new = self.referrers(place).filter(|(referrer, it)| ids.insert((*referrer).clone(), it.id).is_none());
            waiting.extend(new.map(|(referrer, _)| referrer.clone()));
        }
        for (referrer, id) in ids {
            self.context_mut(names::context_of(&referrer.0)).suspect_ids.insert(id);
            self.overwritten_references.entry(referrer).or_default().entry(target.clone()).or_insert_with(|| {
                self.bytes += ENTRY_BYTES;
                Arc::clone(old)
            });
        }
    }

    fn forget_overwritten(&mut self, place: &SubjectVersion) {
        for old in self.overwritten.remove(place).unwrap_or_default() {
            self.bytes -= ENTRY_BYTES + old.content.bytes();
            self.context_mut(names::context_of(&place.0)).overwritten_by_id.remove(&(old.id, place.clone()));
        }
    }

    pub(crate) fn context(&self, context: &str) -> &Context {
        self.contexts.get(context).unwrap_or(&UNUSED)
    }

    /// Returns the contexts that exist, the default one first.
    pub(crate) fn contexts(&self) -> impl Iterator<Item = &str> {
        let others =
            self.contexts.iter().filter(|(name, it)| *name != DEFAULT && (it.has_record || !it.by_id.is_empty()));
        std::iter::once(DEFAULT).chain(others.map(|(name, _)| name.as_str()))
    }

    /// Returns the contexts that may have assigned this id, including deleted ones.
    pub(crate) fn contexts_that_reached(&self, id: i32) -> impl Iterator<Item = (&str, &Context)> {
        self.contexts.iter().filter(move |(_, it)| id <= it.highest_id).map(|(name, it)| (name.as_str(), it))
    }

    /// Returns the subjects that begin with `prefix`, which names a context as a subject does, or all by `:*:`.
    pub(crate) fn subjects<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a BTreeMap<i32, Stored>)> {
        let in_any = prefix.strip_prefix(ANY);
        let start = if in_any.is_some() { "" } else { prefix };
        let from = self.subjects.range::<str, _>((Bound::Included(start), Bound::Unbounded));
        from.take_while(move |(subject, _)| subject.starts_with(start)).filter(move |(subject, _)| {
            let (context, name) = names::split(subject);
            in_any.map_or(context == DEFAULT || prefix.starts_with(":."), |prefix| name.starts_with(prefix))
        })
    }

    /// Returns every version of a subject or of a context. The global context stands for all.
    pub(crate) fn in_scope<'a>(&'a self, scope: &'a str) -> impl Iterator<Item = (SubjectVersion, &'a Stored)> {
        let subjects = self.subjects(if scope == GLOBAL { ANY } else { scope });
        let subjects = subjects.filter(move |(subject, _)| names::covers(scope, subject));
        subjects.flat_map(|(name, all)| all.iter().map(|(version, stored)| ((Arc::clone(name), *version), stored)))
    }

    /// Returns the subject's versions, the oldest first.
    pub(crate) fn versions<'a>(
        &'a self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, &'a Stored)> + use<'a> {
        let all = self.subjects.get(subject).into_iter().flatten();
        all.filter(move |(_, stored)| with_deleted || !stored.is_deleted).map(|(version, stored)| (*version, stored))
    }

    pub(crate) fn at(&self, subject: &str, version: i32) -> Option<&Stored> {
        self.subjects.get(subject)?.get(&version)
    }

    /// Finds a version. As in Confluent, `Latest` is never a soft-deleted one, even `with_deleted`.
    pub(crate) fn find(&self, subject: &str, version: Version, with_deleted: bool) -> Result<(i32, &Stored)> {
        self.versions(subject, with_deleted).next_back().ok_or_else(|| no_subject(subject))?;
        match version {
            Version::Latest => self.versions(subject, false).next_back().ok_or_else(|| no_version(-1)),
            Version::Number(number) => {
                let found = self.at(subject, number).filter(|stored| with_deleted || !stored.is_deleted);
                Ok((number, found.ok_or_else(|| no_version(number))?))
            }
        }
    }

    fn found<'a, K: Ord + Clone>(
        &'a self,
        index: &'a BTreeSet<(K, SubjectVersion)>,
        key: K,
    ) -> impl Iterator<Item = (&'a SubjectVersion, &'a Stored)> {
        let places = index.range((key.clone(), lowest_subject_version())..).take_while(move |(own, _)| *own == key);
        places.filter_map(|(_, place)| Some((place, self.at(&place.0, place.1)?)))
    }

    pub(crate) fn of_id<'a>(
        &'a self,
        context: &str,
        id: i32,
    ) -> impl Iterator<Item = (&'a SubjectVersion, &'a Stored)> + use<'a> {
        self.found(&self.context(context).by_id, id)
    }

    /// Returns the versions that had this id before they were overwritten.
    pub(crate) fn overwritten(&self, context: &str, id: i32) -> impl Iterator<Item = (&SubjectVersion, &Stored)> {
        let index = self.context(context).overwritten_by_id.range((id, lowest_subject_version())..);
        index.take_while(move |(own, _)| *own == id).flat_map(move |(_, place)| {
            self.overwritten.get(place).into_iter().flatten().filter(move |it| it.id == id).map(move |it| (place, it))
        })
    }

    /// Returns the references that were overwritten after this version was written, with the contents that they had.
    pub(crate) fn overwritten_references(
        &self,
        place: &SubjectVersion,
    ) -> impl Iterator<Item = (&SubjectVersion, &Arc<Content>)> {
        self.overwritten_references.get(place).into_iter().flatten()
    }

    /// Returns the subject's oldest version with this id.
    pub(crate) fn id_in_subject(&self, subject: &str, id: i32) -> Option<(&SubjectVersion, &Stored)> {
        let versions = (id, (Arc::from(subject), i32::MIN))..=(id, (Arc::from(subject), i32::MAX));
        let (_, place) = self.context(names::context_of(subject)).by_id.range(versions).next()?;
        Some((place, self.at(subject, place.1)?))
    }

    pub(crate) fn of_guid(&self, guid: Uuid) -> impl Iterator<Item = (&SubjectVersion, &Stored)> {
        self.found(&self.by_guid, guid)
    }

    pub(crate) fn referrers(&self, place: SubjectVersion) -> impl Iterator<Item = (&SubjectVersion, &Stored)> {
        self.found(&self.referrers, place)
    }
}
