//! A schema that a client brings: finding it in a subject, and registering it.

use crate::compatibility;
use crate::content::{Content, whole};
use crate::errors::{Code, Result, no_subject};
use crate::lookup;
use crate::machine::Decision;
use crate::names::{self, DEFAULT};
use crate::parsed::Parsed;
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

/// A schema of a request, with its text as it was sent.
#[derive(Debug)]
pub struct Sent {
    content: Content,
    normalization: Normalization,
    id: Option<i32>,
    version: Option<Version>,
}

/// The source of a request for normalization. A client that asks for it may count Protobuf's messages differently.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Normalization {
    None,
    BySetting,
    ByClient,
}

enum Sought<'a> {
    Found(i32, &'a Stored),
    Missing(Box<Brought>),
}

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

impl Sent {
    /// `with_deleted`: it may refer to versions that are soft-deleted.
    pub fn of(state: &State, request: &Request, subject: &str, with_deleted: bool) -> Result<Sent> {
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
        let normalization = match state.setting(subject, "normalize") {
            _ if request.parameters.normalize => Normalization::ByClient,
            Some(Value::Bool(true)) => Normalization::BySetting,
            _ => Normalization::None,
        };
        if normalization != Normalization::None {
            content.references.sort();
            content.references.dedup();
        }
        let version = match body.get("version").and_then(whole) {
            Some(-1) => Some(Version::Latest),
            _ => positive(&body, "version")?.map(Version::Number),
        };
        Ok(Sent { content, normalization, id: positive(&body, "id")?, version })
    }

    pub fn parse(self, state: &State) -> Result<Brought> {
        let Sent { mut content, normalization, id, version } = self;
        let mut work = Work::default();
        let mut parsed = Parsed::of(&content, state, &mut work)?;
        if normalization == Normalization::ByClient {
            parsed = parsed.for_normalizing_client(&content, state, &mut work)?;
        }
        content.text = parsed.stored(normalization != Normalization::None);
        check_size(&content)?;
        Ok(Brought { content, parsed, work, id, version })
    }

    /// Looks for the newest version that has the schema.
    fn seek<'a>(self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Sought<'a>> {
        let id = self.id;
        let asked = self.version.map(|asked| state.find(subject, asked, false).ok().map(|(version, _)| version));
        let is_asked = |(version, stored): &(i32, &Stored)| {
            id.is_none_or(|id| id == stored.id) && asked.is_none_or(|it| it == Some(*version))
        };
        let versions = || state.versions(subject, with_deleted).rev().filter(is_asked);
        let as_sent = lookup::by_text(&self.content, versions()).map(|(version, it)| Sought::Found(version, it));
        let mut brought = match as_sent {
            Some(found) if self.normalization == Normalization::None => return Ok(found),
            _ => match self.parse(state) {
                Ok(brought) => brought,
                Err(error) => return as_sent.ok_or(error),
            },
        };
        let found = match lookup::by_text(&brought.content, versions()) {
            None => lookup::by_meaning(state, &brought.content, &brought.parsed, versions(), &mut brought.work)?,
            found => found,
        };
        Ok(found.map_or_else(|| Sought::Missing(Box::new(brought)), |(version, it)| Sought::Found(version, it)))
    }
}

impl Brought {
    /// Refuses what only a new text may not have. A text that the subject has already is not judged again.
    pub fn check_text(&self, state: &State, subject: &str) -> Result<()> {
        let is_stored = state.versions(subject, false).any(|(_, it)| it.content.text == self.content.text);
        if is_stored { Ok(()) } else { self.parsed.check_new() }
    }

    /// A new version has the metadata and the rules of the latest one, unless it brings its own.
    pub fn inherit(&mut self, state: &State, subject: &str) {
        if let Some((_, latest)) = state.versions(subject, false).next_back() {
            let Content { metadata, rules, .. } = &mut self.content;
            *metadata = metadata.take().or_else(|| latest.content.metadata.clone());
            *rules = rules.take().or_else(|| latest.content.rules.clone());
        }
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
        let sent = Sent::of(state, request, &subject, true).map(|sent| Sent { id: None, version: None, ..sent });
        let error = match sent.and_then(|sent| sent.seek(state, &subject, with_deleted)) {
            Ok(Sought::Found(version, stored)) => return described(state, request, &subject, version, stored),
            Ok(Sought::Missing(brought)) => {
                steps += brought.work.spent();
                Code::SchemaNotFound.says("Schema not found")
            }
            Err(error) if error.code == Code::Unavailable => return Err(error),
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
    // Before the mode is asked: serializers register at every start, also in a registry that is read-only.
    let mut brought = match Sent::of(state, request, subject, is_import)?.seek(state, subject, false)? {
        Sought::Found(version, stored) => {
            return described(state, request, subject, version, stored).map(Decision::answer);
        }
        Sought::Missing(brought) => *brought,
    };
    state.check_writable(Some(subject))?;
    brought.content.canonicalize_contract()?;
    let refused = |why: String| Err(Code::NotPermitted.says(why));
    match (is_import, brought.id) {
        (true, None) => return refused(format!("Subject {subject} is in import mode, where a schema needs its id")),
        (false, Some(id)) => {
            return refused(format!("Subject {subject} is not in import mode, so the id {id} cannot be chosen"));
        }
        (true, Some(_)) => {}
        (false, None) => {
            brought.check_text(state, subject)?;
            brought.content.check_rules()?;
            brought.inherit(state, subject);
            brought.content.canonicalize_contract().map_err(|why| {
                let advice = "The new version would inherit that from the latest version: send its own";
                why.code.says(format!("{}. {advice}", why.message))
            })?;
            compatibility::require(state, subject, &brought, default_level)?;
        }
    }
    let version = version_of(state, subject, &brought, is_import)?;
    if !is_import {
        version_property::update(state, subject, version, &mut brought.content);
    }
    check_size(&brought.content)?;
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
