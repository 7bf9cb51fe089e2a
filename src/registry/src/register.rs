//! A schema that a client brings: finding it in a subject, and registering it.

use crate::compatibility;
use crate::content::{AVRO, Content, hash, whole};
use crate::errors::{Code, Result, no_subject};
use crate::machine::Decision;
use crate::parsed::{Parsed, referenced};
use crate::reads::described;
use crate::records::{Record, Stored};
use crate::request::{self, Request, Version};
use crate::settings::{IMPORT, Level};
use crate::state::State;
use ottla_schema::{TEXT_BYTES_MAX, Work};
use serde_json::{Map, Value};
use std::sync::Arc;

/// A schema of a request, in its stored form.
#[derive(Debug)]
pub struct Brought {
    pub content: Content,
    pub parsed: Parsed,
    pub work: Work,
    /// For an import.
    id: Option<i32>,
    version: Option<i32>,
}

impl Brought {
    /// `with_deleted`: it may refer to versions that are soft-deleted.
    pub fn of(state: &State, request: &Request, subject: &str, with_deleted: bool) -> Result<Brought> {
        let (body, invalid) = (request.body()?, |why: &str| Code::InvalidSchema.says(format!("Invalid schema: {why}")));
        let types = "schema and schemaType are strings, references a list of {name, subject, version}, metadata and ruleSet objects";
        let mut content = Content::of(&body).ok_or_else(|| invalid(types))?;
        if content.text.trim().is_empty() {
            // New metadata or rules for the latest schema.
            let latest = state
                .versions(subject, false)
                .next_back()
                .filter(|_| content.metadata.is_some() || content.rules.is_some());
            let latest = latest.ok_or_else(|| invalid("the field schema is empty or missing"))?.1.content.as_ref();
            (content.kind, content.text, content.references) =
                (latest.kind.clone(), latest.text.clone(), latest.references.clone());
        }
        check_size(&content)?;
        for reference in &mut content.references {
            reference.subject = request::subject(&reference.subject)?;
            let version = if reference.version == -1 { Version::Latest } else { Version::Number(reference.version) };
            let found = state.find(&reference.subject, version, with_deleted && version != Version::Latest);
            let missing = |why: crate::errors::Error| {
                invalid(&format!(
                    "the reference {:?} to the subject {:?}: {}",
                    reference.name, reference.subject, why.message
                ))
            };
            reference.version = found.map_err(missing)?.0;
        }
        let normalizes = request.flag("normalize") || state.setting(subject, "normalize") == Some(&Value::Bool(true));
        if normalizes {
            content.references.sort();
            content.references.dedup();
        }
        let mut work = Work::default();
        let parsed = Parsed::of(&content, state, &mut work)?;
        content.text = parsed.stored(normalizes);
        check_size(&content)?;
        Ok(Brought { content, parsed, work, id: positive(&body, "id")?, version: positive(&body, "version")? })
    }

    /// The newest version that has it. Metadata and rules count only if they were brought.
    fn find<'a>(&mut self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Option<(i32, &'a Stored)>> {
        let own = &self.content;
        let is_alike = |it: &Content| {
            it.kind == own.kind
                && (own.metadata.is_none() || own.metadata == it.metadata)
                && (own.rules.is_none() || own.rules == it.rules)
                // Avro with its references written out.
                && (it.references == own.references || own.kind == AVRO && own.references.is_empty())
        };
        let is_asked = |version: i32, stored: &Stored| {
            self.id.is_none_or(|id| id == stored.id) && self.version.is_none_or(|it| it == version)
        };
        let alike = || {
            state
                .versions(subject, with_deleted)
                .rev()
                .filter(|(version, it)| is_asked(*version, it) && is_alike(&it.content))
        };
        if let Some(same) =
            alike().find(|(_, it)| it.content.text == own.text && it.content.references == own.references)
        {
            return Ok(Some(same));
        }
        // Another registry may have stored it in another layout.
        let identity = hash(&self.parsed.identity());
        for (version, stored) in alike() {
            if stored.content.identity.get().is_none() {
                let parsed = match Parsed::of(&stored.content, state, &mut self.work) {
                    // What is hashed by now stays so, and the next attempt gets further.
                    Err(error) if error.code == Code::TooLarge && referenced(&stored.content, state).is_ok() => {
                        return Err(Code::Unavailable.says("The subject's old versions are being read: try again"));
                    }
                    parsed => parsed.ok(),
                };
                stored.content.identity.get_or_init(|| parsed.map(|it| hash(&it.identity())));
            }
            if stored.content.identity.get() == Some(&Some(identity)) {
                return Ok(Some((version, stored)));
            }
        }
        Ok(None)
    }
}

fn check_size(content: &Content) -> Result<()> {
    let beside = content.bytes() - content.text.len();
    match content.text.len().max(beside) {
        0..=TEXT_BYTES_MAX => Ok(()),
        bytes => Err(Code::TooLarge.says(format!(
            "The schema has {bytes} bytes: allowed are {TEXT_BYTES_MAX}, and as many for its references, metadata and rules"
        ))),
    }
}

/// Clients send 0 or -1 for none.
fn positive(body: &Map<String, Value>, name: &str) -> Result<Option<i32>> {
    let read = |value| {
        whole(value).ok_or_else(|| Code::BadRequest.says(format!("{name} is {value}: allowed are 1 to {}", i32::MAX)))
    };
    Ok(body.get(name).map(read).transpose()?.filter(|number| *number > 0))
}

pub fn look_up(state: &State, request: &Request, subject: &str) -> Result<Value> {
    let with_deleted = request.flag("deleted");
    state.versions(subject, with_deleted).next().ok_or_else(|| no_subject(subject))?;
    let found = Brought { id: None, version: None, ..Brought::of(state, request, subject, true)? }.find(
        state,
        subject,
        with_deleted,
    )?;
    let (version, stored) = found.ok_or_else(|| Code::SchemaNotFound.says("Schema not found"))?;
    described(state, request, subject, version, stored)
}

pub fn register(state: &State, request: &Request, subject: &str, default_level: Level) -> Result<Decision> {
    let is_import = state.mode(Some(subject)) == IMPORT;
    let mut brought = Brought::of(state, request, subject, is_import)?;
    // Before the mode is asked: serializers register at every start, also in a registry that is read-only.
    if let Some((version, stored)) = brought.find(state, subject, false)? {
        return described(state, request, subject, version, stored).map(Decision::answer);
    }
    state.check_writable(Some(subject))?;
    let refused = |why: String| Err(Code::NotPermitted.says(why));
    match (is_import, brought.id) {
        (true, None) => return refused(format!("Subject {subject} is in import mode, where a schema needs its id")),
        (false, Some(id)) => {
            return refused(format!("Subject {subject} is not in import mode, so the id {id} cannot be chosen"));
        }
        (true, Some(_)) => {}
        (false, None) => {
            if let Some((_, latest)) = state.versions(subject, false).next_back() {
                let Content { metadata, rules, .. } = &mut brought.content;
                *metadata = metadata.take().or_else(|| latest.content.metadata.clone());
                *rules = rules.take().or_else(|| latest.content.rules.clone());
            }
            compatibility::require(state, subject, &mut brought, default_level)?;
        }
    }
    let (id, version) = (id_of(state, &brought)?, version_of(state, subject, &brought, is_import)?);
    let stored = Stored { id, content: Arc::new(brought.content), is_deleted: false };
    let answer = described(state, request, subject, version, &stored)?;
    let record = |version, stored| Record::Schema { subject: subject.to_owned(), version, stored };
    let replaced = state.versions(subject, true).filter(|(older, it)| {
        it.is_deleted && it.id == id && *older < version && state.referrers((subject.into(), *older)).next().is_none()
    });
    let records = [record(version, Some(stored))].into_iter().chain(replaced.map(|(older, _)| record(older, None)));
    Ok(Decision { records: records.collect(), reply: answer.into() })
}

fn id_of(state: &State, Brought { content, id, .. }: &Brought) -> Result<i32> {
    let Some(id) = *id else {
        let same = state.of_guid(content.guid()).find(|(_, it)| *it.content == *content).map(|(_, it)| it.id);
        return same
            .or(state.highest_id.checked_add(1))
            .ok_or_else(|| Code::Store.says(format!("No id is left: {} is given", i32::MAX)));
    };
    match state.of_id(id).find(|(_, it)| *it.content != *content) {
        None => Ok(id),
        Some(((subject, version), _)) => Err(Code::NotPermitted
            .says(format!("The id {id} is that of another schema, version {version} of the subject {subject}"))),
    }
}

fn version_of(state: &State, subject: &str, brought: &Brought, is_import: bool) -> Result<i32> {
    let next = state.versions(subject, true).next_back().map_or(Some(1), |(highest, _)| highest.checked_add(1));
    let Some(version) = brought.version else {
        return next.ok_or_else(|| {
            Code::InvalidVersion.says(format!("Subject {subject} has the highest version that there is"))
        });
    };
    match state.at(subject, version) {
        _ if !is_import && Some(version) != next => Err(Code::InvalidSchema
            .says(format!("The version is {version}: allowed is only the next one, {}", next.unwrap_or(i32::MAX)))),
        Some(there) if *there.content != brought.content => {
            Err(Code::NotPermitted.says(format!("Version {version} of the subject {subject} is another schema")))
        }
        Some(there) if Some(there.id) != brought.id => {
            Err(Code::IdDoesNotMatch
                .says(format!("Version {version} of the subject {subject} has the id {}", there.id)))
        }
        _ => Ok(version),
    }
}
