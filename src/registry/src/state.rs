//! What the records of `_schemas` add up to, with the indexes that look-ups need.
//!
//! Invariant: the indexes name exactly the versions that `subjects` has, soft-deleted ones too.

use crate::content::Content;
use crate::errors::{Result, no_subject, no_version};
use crate::records::{Record, Stored};
use crate::request::Version;
use ottla_base::ids::Uuid;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// What a version or a setting counts for the limit of memory, beside its texts.
const ENTRY_BYTES: usize = 500;

/// A subject and a version.
pub type Place = (Arc<str>, i32);

#[derive(Debug, Default)]
pub struct State {
    subjects: BTreeMap<Arc<str>, BTreeMap<i32, Stored>>,
    by_id: BTreeSet<(i32, Place)>,
    by_guid: BTreeSet<(Uuid, Place)>,
    /// A version, and one that refers to it.
    referrers: BTreeSet<(Place, Place)>,
    /// By subject; `None` for all.
    pub configs: BTreeMap<Option<String>, Map<String, Value>>,
    pub modes: BTreeMap<Option<String>, String>,
    pub highest_id: i32,
    /// What [`Record::HighestId`] says.
    pub kept_id: i32,
    pub bytes: usize,
}

fn first_place() -> Place {
    (Arc::from(""), i32::MIN)
}

impl State {
    pub fn replay(&mut self, record: Record) {
        match record {
            Record::Schema { subject, version, stored } => self.put(&subject, version, stored),
            Record::Config { subject, settings } => {
                let size = |all: &Map<String, Value>| {
                    ENTRY_BYTES * (1 + all.len()) + all.values().filter_map(Value::as_str).map(str::len).sum::<usize>()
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
            Record::DeleteSubject { subject, version } => {
                let versions =
                    self.subjects.get_mut(subject.as_str()).into_iter().flat_map(|all| all.range_mut(..=version));
                versions.for_each(|(_, stored)| stored.is_deleted = true);
            }
            Record::ClearSubject { subject } => {
                let deleted =
                    self.in_scope(subject.as_deref()).filter(|(_, stored)| stored.is_deleted).map(|(place, _)| place);
                Vec::from_iter(deleted).into_iter().for_each(|(subject, version)| self.put(&subject, version, None));
            }
            Record::HighestId(id) => (self.kept_id, self.highest_id) = (id, self.highest_id.max(id)),
            Record::Unreadable(id) => self.highest_id = self.highest_id.max(id.unwrap_or(0)),
            Record::Foreign => {}
        }
    }

    fn put(&mut self, subject: &str, version: i32, stored: Option<Stored>) {
        let name =
            self.subjects.get_key_value(subject).map_or_else(|| Arc::from(subject), |(name, _)| Arc::clone(name));
        let (place, mut versions) = ((Arc::clone(&name), version), self.subjects.remove(subject).unwrap_or_default());
        let referenced = |content: &Content| {
            Vec::from_iter(content.references.iter().map(|it| ((Arc::from(&*it.subject), it.version), place.clone())))
        };
        if let Some(Stored { id, content, .. }) = versions.remove(&version) {
            self.by_id.remove(&(id, place.clone()));
            self.by_guid.remove(&(content.guid(), place.clone()));
            referenced(&content).iter().for_each(|pair| _ = self.referrers.remove(pair));
            self.bytes -= ENTRY_BYTES + subject.len() + content.bytes();
        }
        if let Some(mut stored) = stored {
            // Subjects that have one schema share its text.
            if let Some((_, same)) = self.of_id(stored.id).next().filter(|(_, it)| it.content == stored.content) {
                stored.content = Arc::clone(&same.content);
            }
            self.by_id.insert((stored.id, place.clone()));
            self.by_guid.insert((stored.content.guid(), place.clone()));
            self.referrers.extend(referenced(&stored.content));
            self.bytes += ENTRY_BYTES + subject.len() + stored.content.bytes();
            self.highest_id = self.highest_id.max(stored.id);
            versions.insert(version, stored);
        }
        if !versions.is_empty() {
            self.subjects.insert(name, versions);
        }
    }

    /// Those whose names begin with `prefix`.
    pub fn subjects<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a Arc<str>, &'a BTreeMap<i32, Stored>)> {
        let from = self.subjects.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.take_while(move |(name, _)| name.starts_with(prefix))
    }

    /// Every version of a subject, or of all.
    pub fn in_scope<'a>(&'a self, subject: Option<&'a str>) -> impl Iterator<Item = (Place, &'a Stored)> {
        let subjects =
            self.subjects(subject.unwrap_or("")).take_while(move |(name, _)| subject.is_none_or(|it| it == &***name));
        subjects.flat_map(|(name, all)| all.iter().map(|(version, stored)| ((Arc::clone(name), *version), stored)))
    }

    /// The oldest first.
    pub fn versions<'a>(
        &'a self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, &'a Stored)> + use<'a> {
        let all = self.subjects.get(subject).into_iter().flatten();
        all.filter(move |(_, stored)| with_deleted || !stored.is_deleted).map(|(version, stored)| (*version, stored))
    }

    pub fn at(&self, subject: &str, version: i32) -> Option<&Stored> {
        self.subjects.get(subject)?.get(&version)
    }

    pub fn find(&self, subject: &str, version: Version, with_deleted: bool) -> Result<(i32, &Stored)> {
        let latest = self.versions(subject, with_deleted).next_back().ok_or_else(|| no_subject(subject))?;
        match version {
            Version::Latest => Ok(latest),
            Version::Number(number) => {
                let found = self.at(subject, number).filter(|stored| with_deleted || !stored.is_deleted);
                Ok((number, found.ok_or_else(|| no_version(number))?))
            }
        }
    }

    fn found<'a, K: Ord + Clone>(
        &'a self,
        index: &'a BTreeSet<(K, Place)>,
        key: K,
    ) -> impl Iterator<Item = (&'a Place, &'a Stored)> {
        let places = index.range((key.clone(), first_place())..).take_while(move |(own, _)| *own == key);
        places.filter_map(|(_, place)| Some((place, self.at(&place.0, place.1)?)))
    }

    pub fn of_id(&self, id: i32) -> impl Iterator<Item = (&Place, &Stored)> {
        self.found(&self.by_id, id)
    }

    pub fn of_guid(&self, guid: Uuid) -> impl Iterator<Item = (&Place, &Stored)> {
        self.found(&self.by_guid, guid)
    }

    pub fn referrers(&self, place: Place) -> impl Iterator<Item = (&Place, &Stored)> {
        self.found(&self.referrers, place)
    }
}
