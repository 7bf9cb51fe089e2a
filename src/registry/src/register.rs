//! A schema that a client brings: finding it in a subject, and registering it.

use crate::compatibility;
use crate::content::{AVRO, Content, Reference, hash, whole};
use crate::errors::{Code, Result, no_subject};
use crate::machine::Decision;
use crate::names::{self, DEFAULT};
use crate::parsed::{Parsed, referenced};
use crate::reads::described;
use crate::records::{Record, Stored};
use crate::request::{Request, Version};
use crate::search;
use crate::settings::{IMPORT, Level};
use crate::state::State;
use crate::version_property;
use ottla_schema::{TEXT_BYTES_MAX, Work};
use serde_json::{Map, Value};
use std::sync::Arc;

/// Confluent's server honours these fields. It passes over those that it does not know, so clients send such fields.
const UNSUPPORTED: [&str; 3] = ["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"];
/// A search goes through all contexts.
const CONTEXTS_MAX: usize = 1000;
/// A look-up gives up after so many contexts in which the schema cannot be parsed.
const FAILED_LOOK_UPS_MAX: u64 = 20;

/// A schema of a request, in its stored form.
#[derive(Debug)]
pub struct Brought {
    pub content: Content,
    pub parsed: Parsed,
    pub work: Work,
    /// For an import.
    id: Option<i32>,
    /// `Latest` asks for a new version unless the latest one has the schema.
    version: Option<Version>,
}

impl Brought {
    /// `with_deleted`: it may refer to versions that are soft-deleted.
    pub fn of(state: &State, request: &Request, subject: &str, with_deleted: bool) -> Result<Brought> {
        let (body, invalid) = (request.body_without(&UNSUPPORTED)?, |why: &str| {
            Code::InvalidSchema.says(format!("Invalid schema: {why}"))
        });
        let types = "schema and schemaType are strings, references a list of {name, subject, version}, metadata and ruleSet objects";
        let mut content = Content::of(&body).ok_or_else(|| invalid(types))?;
        content.context = names::context_of(subject).to_owned();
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
            reference.subject = names::target(&content.context, &reference.subject)?;
            let version = if reference.version == -1 { Version::Latest } else { Version::Number(reference.version) };
            let target = names::within(&content.context, &reference.subject);
            let found = state.find(&target, version, with_deleted && version != Version::Latest);
            let missing = |why: crate::errors::Error| {
                invalid(&format!("the reference {:?} to the subject {target:?}: {}", reference.name, why.message))
            };
            reference.version = found.map_err(missing)?.0;
        }
        let normalizes =
            request.parameters.normalize || state.setting(subject, "normalize") == Some(&Value::Bool(true));
        if normalizes {
            content.references.sort();
            content.references.dedup();
        }
        let mut work = Work::default();
        let parsed = Parsed::of(&content, state, &mut work)?;
        content.text = parsed.stored(normalizes);
        check_size(&content)?;
        let version = match body.get("version").and_then(whole) {
            Some(-1) => Some(Version::Latest),
            _ => positive(&body, "version")?.map(Version::Number),
        };
        Ok(Brought { content, parsed, work, id: positive(&body, "id")?, version })
    }

    /// A new version has the metadata and the rules of the latest one, unless it brings its own.
    pub fn inherit(&mut self, state: &State, subject: &str) {
        if let Some((_, latest)) = state.versions(subject, false).next_back() {
            let Content { metadata, rules, .. } = &mut self.content;
            *metadata = metadata.take().or_else(|| latest.content.metadata.clone());
            *rules = rules.take().or_else(|| latest.content.rules.clone());
        }
    }

    /// The newest version that has it. Metadata and rules count only if they were brought.
    fn find<'a>(&mut self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Option<(i32, &'a Stored)>> {
        let own = &self.content;
        let is_alike = |it: &Content| {
            it.kind == own.kind
                && (own.metadata.is_none() || own.metadata == it.metadata || version_property::is_all_that_differs(own, it))
                && (own.rules.is_none() || own.rules == it.rules)
                // Avro with its references written out.
                && (has_same_references(it, own) || own.kind == AVRO && own.references.is_empty())
        };
        let asked = self.version.map(|asked| state.find(subject, asked, false).ok().map(|(version, _)| version));
        let is_asked = |version: i32, stored: &Stored| {
            self.id.is_none_or(|id| id == stored.id) && asked.is_none_or(|it| it == Some(version))
        };
        let alike = || {
            state
                .versions(subject, with_deleted)
                .rev()
                .filter(|(version, it)| is_asked(*version, it) && is_alike(&it.content))
        };
        if let Some(same) = alike().find(|(_, it)| it.content.text == own.text && has_same_references(&it.content, own))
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

/// A reference within a context may be written with that context or without it.
fn has_same_references(a: &Content, b: &Content) -> bool {
    let target = |it: &Reference| (it.name.clone(), names::within(&a.context, &it.subject), it.version);
    a.references.iter().map(target).eq(b.references.iter().map(target))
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

/// Looks in the subject, and then in its namesakes in other contexts.
pub fn look_up(state: &State, request: &Request, subject: &str) -> Result<Value> {
    let with_deleted = request.parameters.deleted;
    let subjects = std::iter::once(subject.to_owned()).chain(search::namesakes(state, subject));
    let mut first_error = None;
    let mut steps = 0;
    for subject in subjects.filter(|it| state.versions(it, with_deleted).next().is_some()) {
        if steps > Work::STEPS_MAX {
            return Err(Code::TooLarge.says("Too many contexts have a subject of this name: name the context"));
        }
        let error = match Brought::of(state, request, &subject, true) {
            Ok(brought) => {
                let mut brought = Brought { id: None, version: None, ..brought };
                if let Some((version, stored)) = brought.find(state, &subject, with_deleted)? {
                    return described(state, request, &subject, version, stored);
                }
                steps += brought.work.spent();
                Code::SchemaNotFound.says("Schema not found")
            }
            // The schema's references may exist in another context only.
            Err(error) => {
                steps += Work::STEPS_MAX / FAILED_LOOK_UPS_MAX;
                error
            }
        };
        first_error.get_or_insert(error);
    }
    Err(first_error.unwrap_or_else(|| no_subject(subject)))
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
            brought.inherit(state, subject);
            compatibility::require(state, subject, &brought, default_level)?;
        }
    }
    let version = version_of(state, subject, &brought, is_import)?;
    if !is_import {
        version_property::update(state, subject, version, &mut brought.content);
    }
    let id = id_of(state, &brought)?;
    let context = new_context(state, &brought.content.context)?;
    let stored = Stored { id, content: Arc::new(brought.content), is_deleted: false };
    let answer = described(state, request, subject, version, &stored)?;
    let record = |version, stored| Record::Schema { subject: subject.to_owned(), version, stored };
    let replaced = state.versions(subject, true).filter(|(older, it)| {
        it.is_deleted && it.id == id && *older < version && state.referrers((subject.into(), *older)).next().is_none()
    });
    let records = [record(version, Some(stored))].into_iter().chain(replaced.map(|(older, _)| record(older, None)));
    Ok(Decision { records: context.into_iter().chain(records).collect(), reply: answer.into() })
}

/// Returns the record that a context needs before its first schema.
fn new_context(state: &State, context: &str) -> Result<Option<Record>> {
    if context == DEFAULT || state.context(context).is_recorded {
        Ok(None)
    } else if state.contexts().count() >= CONTEXTS_MAX {
        Err(Code::TooLarge.says(format!("The registry has {CONTEXTS_MAX} contexts: delete one that is not used")))
    } else {
        Ok(Some(Record::Context { context: context.to_owned(), exists: true }))
    }
}

fn id_of(state: &State, Brought { content, id, .. }: &Brought) -> Result<i32> {
    let Some(id) = *id else {
        let mut in_context = state.of_guid(content.guid()).filter(|(_, it)| it.content.context == content.context);
        let same = in_context.find(|(_, it)| *it.content == *content).map(|(_, it)| it.id);
        return same
            .or(state.context(&content.context).highest_id.checked_add(1))
            .ok_or_else(|| Code::Store.says(format!("No id is left: {} is given", i32::MAX)));
    };
    match state.of_id(&content.context, id).find(|(_, it)| *it.content != *content) {
        None => Ok(id),
        Some(((subject, version), _)) => Err(Code::NotPermitted
            .says(format!("The id {id} is that of another schema, version {version} of the subject {subject}"))),
    }
}

fn version_of(state: &State, subject: &str, brought: &Brought, is_import: bool) -> Result<i32> {
    let next = state.versions(subject, true).next_back().map_or(Some(1), |(highest, _)| highest.checked_add(1));
    let Some(Version::Number(version)) = brought.version else {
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
