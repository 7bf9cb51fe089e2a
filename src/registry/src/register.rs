//! Looks up a submitted schema in a subject, and registers it as a new version.

use crate::configured_metadata::ConfiguredMetadata;
use crate::confluent_text::{self, Purpose};
use crate::content::{Content, Reference, as_i32};
use crate::contract::java_order;
use crate::errors::{Code, Result, no_subject};
use crate::lookup::{self, Sought};
use crate::machine::Decision;
use crate::names::{self, DEFAULT};
use crate::parsed::{Parsed, Rules, invalid};
use crate::reads::version_json;
use crate::records::{Record, Stored};
use crate::request::{NORMALIZE_FIELD, Request, Route, Version};
use crate::settings::IMPORT;
use crate::state::State;
use crate::{compatibility, conflicts, retired, search, version_property};
use ottla_base::ids::Uuid;
use ottla_config::strict::Strictness;
use ottla_schema::protobuf::confluent::Normalization;
use ottla_schema::{TEXT_BYTES_MAX, Work};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// These fields are rejected, because Confluent's server would act on them. Unknown fields are ignored by both.
const UNSUPPORTED: [&str; 3] = ["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"];
/// The number of contexts is limited, because a search visits all of them.
const CONTEXTS_MAX: usize = 1000;
/// A look-up gives up after this many contexts in which the schema cannot be parsed.
const FAILED_LOOK_UPS_MAX: u64 = 20;

/// The body of a request that submits a schema. The text is still as the client sent it.
#[derive(Clone, Debug)]
pub(crate) struct SchemaRequest {
    content: Content,
    normalization: Normalization,
    id: Option<i32>,
    version: Option<Version>,
    strictness: Strictness,
    rules: Rules,
    /// Whether the search skips the versions that are [exact](Stored::is_exact).
    skips_exact: bool,
    /// Whether the body sets the field [`NORMALIZE_FIELD`].
    is_normalizing_seed: bool,
    purpose: Purpose,
}

enum Lookup<'a> {
    Found(i32, &'a Stored),
    Missing(Box<SubmittedSchema>),
}

/// A submitted schema, parsed and in its stored form.
#[derive(Debug)]
pub(crate) struct SubmittedSchema {
    pub content: Content,
    pub parsed: Parsed,
    pub work: Work,
    pub strictness: Strictness,
    pub rules: Rules,
    /// See [`Parsed::may_find_ambiguous`].
    may_find_ambiguous: bool,
    /// The id that an import asks for.
    id: Option<i32>,
    /// `Latest` asks for a new version unless the latest one has the schema.
    version: Option<Version>,
}

impl SchemaRequest {
    /// Reads the request's body. With `with_deleted`, references may name soft-deleted versions.
    pub(crate) fn of(state: &State, request: &Request, subject: &str, with_deleted: bool) -> Result<SchemaRequest> {
        let body = request.body_without(&UNSUPPORTED)?;
        let strictness = request.parameters.strictness;
        if body.get("schemaType").is_some_and(|name| name == "") {
            return Err(invalid("schemaType is empty, but must be AVRO, PROTOBUF, JSON or absent"));
        }
        let types = "schema and schemaType must be strings, references a list of {name, subject, version}, metadata and ruleSet objects";
        let mut content = Content::of(&body).ok_or_else(|| invalid(types))?;
        content.context = names::context_of(subject).to_owned();
        if content.text.trim().is_empty() {
            // A request without a schema sets new metadata or rules for the latest one.
            let has_contract = content.metadata.is_some() || content.rules.is_some();
            let latest = state.versions(subject, false).next_back().filter(|_| has_contract);
            let latest = latest.ok_or_else(|| invalid("the field schema is empty or missing"))?.1.content.as_ref();
            content.schema_type = latest.schema_type.clone();
            content.text = latest.text.clone();
            content.references = latest.references.clone();
        }
        check_size(&content)?;
        for reference in &mut content.references {
            reference.subject = names::target(&content.context, &reference.subject)?;
            let version = if reference.version == -1 { Version::Latest } else { Version::Number(reference.version) };
            let target = names::within(&content.context, &reference.subject);
            let found = state.find(&target, version, with_deleted);
            let missing = |why: crate::errors::Error| {
                invalid(format!("the reference {:?} to the subject {target:?}: {}", reference.name, why.message))
            };
            reference.version = found.map_err(missing)?.0;
        }
        let is_normalizing_seed = body.get(NORMALIZE_FIELD) == Some(&Value::Bool(true));
        let normalization = match state.settings(Some(subject), strictness).get("normalize") {
            _ if request.parameters.normalize || is_normalizing_seed => Normalization::ByClient,
            Some(Value::Bool(true)) => Normalization::BySetting,
            _ => Normalization::None,
        };
        let id = positive(&body, "id")?;
        if normalization != Normalization::None {
            let by_name = sorted_by_name(&content.references);
            // An import that an earlier release has stored must remain the same schema when it is repeated.
            let imported = id.and_then(|id| state.of_id(&content.context, id).next());
            let is_stored_by_name = imported.is_some_and(|(_, it)| it.content.references == by_name);
            content.references = if is_stored_by_name { by_name } else { sorted_by_subject(&content.references) };
        }
        let version = match body.get("version").and_then(as_i32) {
            Some(-1) => Some(Version::Latest),
            _ => positive(&body, "version")?.map(Version::Number),
        };
        let purpose = Purpose::Register;
        let is_seed = matches!(request.route, Route::Seed(_)) || body.contains_key(NORMALIZE_FIELD);
        let rules = if is_seed { Rules::Semantic } else { Rules::Confluent };
        Ok(SchemaRequest {
            content,
            normalization,
            id,
            version,
            strictness,
            rules,
            skips_exact: false,
            is_normalizing_seed,
            purpose,
        })
    }

    pub(crate) fn parse(self, state: &State) -> Result<SubmittedSchema> {
        let SchemaRequest { mut content, normalization, id, version, strictness, rules, is_normalizing_seed, .. } =
            self;
        let mut work = Work::default();
        let mut parsed = Parsed::of(&content, state, &mut work)?;
        if normalization == Normalization::ByClient {
            parsed = parsed.for_normalizing_client(&content, state, &mut work)?;
        }
        let may_find_ambiguous = parsed.may_find_ambiguous();
        let as_confluent = is_normalizing_seed || rules == Rules::Confluent;
        if as_confluent && matches!(parsed, Parsed::Protobuf(_)) {
            drop(parsed);
            content.text = Parsed::protobuf_as_confluent(&content, state, normalization)?;
            parsed = Parsed::of(&content, state, &mut work)?;
        } else {
            content.text = parsed.stored(normalization != Normalization::None);
        }
        check_size(&content)?;
        Ok(SubmittedSchema { content, parsed, work, strictness, rules, may_find_ambiguous, id, version })
    }

    fn configured_metadata(&self, state: &State, subject: &str) -> Option<ConfiguredMetadata> {
        ConfiguredMetadata::of(&state.settings(Some(subject), self.strictness))
    }

    /// Runs `find` by the request's rules, and by meaning for the versions that are not [exact](Stored::is_exact).
    /// A match among those gives way only to an exact version, so that a producer keeps its id after an upgrade.
    fn find_keeping_ids<'a>(
        self,
        state: &'a State,
        subject: &str,
        find: impl Fn(SchemaRequest) -> Result<Lookup<'a>>,
    ) -> Result<Lookup<'a>> {
        let has = |is_exact: bool| state.versions(subject, true).any(|(_, it)| it.is_exact == is_exact);
        if self.rules == Rules::Semantic || !has(false) {
            return find(self);
        }
        let by_meaning = match find(SchemaRequest { rules: Rules::Semantic, skips_exact: true, ..self.clone() }) {
            Ok(Lookup::Found(version, stored)) => Some(Lookup::Found(version, stored)),
            Err(error) if error.code == Code::Unavailable => return Err(error),
            _ => None,
        };
        let Some(found) = by_meaning else { return find(self) };
        match has(true).then(|| find(self)) {
            Some(Ok(Lookup::Found(version, stored))) if stored.is_exact => Ok(Lookup::Found(version, stored)),
            Some(Err(error)) if error.code == Code::Unavailable => Err(error),
            _ => Ok(found),
        }
    }

    /// Looks for the version that makes a registration unnecessary. A version without the configured metadata counts
    /// only if the subject is read-only. A schema that is missing is returned with that metadata.
    fn find_registered<'a>(mut self, state: &'a State, subject: &str) -> Result<Lookup<'a>> {
        let is_read_only = state.check_writable(Some(subject)).is_err();
        if is_read_only {
            self.purpose = Purpose::LookUp;
        }
        if state.mode(Some(subject)) == IMPORT {
            return self.find_in(state, subject, false);
        } else if self.rules == Rules::Confluent {
            return self.find_registered_as_confluent(state, subject);
        }
        if let Some(configured) = self.configured_metadata(state, subject) {
            if let Lookup::Found(version, stored) = self.clone().find_in(state, subject, false)? {
                if is_read_only || configured.is_applied_to(&stored.content) {
                    return Ok(Lookup::Found(version, stored));
                }
                // A match by text hides a later version that has the metadata, but stores the text in another layout.
                if let Lookup::Found(version, stored) = self.clone().find_after(state, subject, false, version)?
                    && configured.is_applied_to(&stored.content)
                {
                    return Ok(Lookup::Found(version, stored));
                }
            }
            let inherited =
                state.versions(subject, false).next_back().and_then(|(_, it)| it.content.metadata.as_deref());
            self.content.metadata = Some(configured.apply(self.content.metadata.as_deref().or(inherited))?);
        }
        self.find_in(state, subject, false)
    }

    /// Confluent looks for the schema as it was sent, unless metadata is configured. Then it begins the registration,
    /// and looks for the completed schema. By then, it has set `confluent:version` to a version that does not exist.
    fn find_registered_as_confluent<'a>(self, state: &'a State, subject: &str) -> Result<Lookup<'a>> {
        let Some(completed) = self.completed(state, subject)? else { return self.find_in(state, subject, false) };
        if self.configured_metadata(state, subject).is_none()
            && let found @ Lookup::Found(..) = self.find_in(state, subject, false)?
        {
            return Ok(found);
        }
        let is_versioned = completed.version.is_some() || version_property::is_set(&completed.content);
        if is_versioned || state.check_writable(Some(subject)).is_err() {
            return Ok(Lookup::Missing(Box::new(completed.parse(state)?)));
        }
        completed.find_in(state, subject, false)
    }

    /// Adds the metadata and rules that a new version would get. Returns `None` if there is nothing to add.
    fn completed(&self, state: &State, subject: &str) -> Result<Option<SchemaRequest>> {
        let mut completed = self.clone();
        inherit(&mut completed.content, state, subject);
        if let Some(configured) = self.configured_metadata(state, subject) {
            completed.content.metadata = Some(configured.apply(completed.content.metadata.as_deref())?);
        } else if completed.content == self.content {
            return Ok(None);
        }
        Ok(Some(completed))
    }

    /// Confluent's lookup: it looks for the schema as it was sent, and then for the completed one.
    fn find_sent_or_completed<'a>(self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Lookup<'a>> {
        let Some(completed) = self.completed(state, subject)? else {
            return self.find_in(state, subject, with_deleted);
        };
        if let found @ Lookup::Found(..) = self.find_in(state, subject, with_deleted)? {
            return Ok(found);
        }
        completed.find_in(state, subject, with_deleted)
    }

    /// Looks for the schema with the metadata that a registration would have stored, and then as it was sent.
    fn find_merged_or_sent<'a>(self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Lookup<'a>> {
        if let Some(sent) = &self.content.metadata
            && let Some(Ok(metadata)) = self.configured_metadata(state, subject).map(|it| it.apply(Some(sent)))
        {
            let mut merged = self.clone();
            merged.content.metadata = Some(metadata);
            match merged.find_in(state, subject, with_deleted) {
                Ok(found @ Lookup::Found(..)) => return Ok(found),
                Err(error) if error.code == Code::Unavailable => return Err(error),
                _ => {}
            }
        }
        self.find_in(state, subject, with_deleted)
    }

    /// Looks for the newest version that has the schema.
    fn find_in<'a>(self, state: &'a State, subject: &str, with_deleted: bool) -> Result<Lookup<'a>> {
        self.find_after(state, subject, with_deleted, i32::MIN)
    }

    /// Like `find_in`, but considers only the versions above `after`.
    ///
    /// Earlier releases sorted normalized references by name. That order is tried first, so that a client keeps its id.
    fn find_after<'a>(self, state: &'a State, subject: &str, with_deleted: bool, after: i32) -> Result<Lookup<'a>> {
        if self.normalization != Normalization::None {
            let references = sorted_by_name(&self.content.references);
            if references != self.content.references {
                let mut by_name = self.clone();
                by_name.content.references = references;
                if let found @ Lookup::Found(..) = by_name.find_in_order(state, subject, with_deleted, after)? {
                    return Ok(found);
                }
            }
        }
        self.find_in_order(state, subject, with_deleted, after)
    }

    /// Like `find_after`, for the references in their present order.
    fn find_in_order<'a>(self, state: &'a State, subject: &str, with_deleted: bool, after: i32) -> Result<Lookup<'a>> {
        let SchemaRequest { id, rules, skips_exact, normalization, purpose, .. } = self;
        let asked = self.version.map(|asked| state.find(subject, asked, false).ok().map(|(version, _)| version));
        let is_asked = |(version, stored): &(i32, &Stored)| {
            *version > after
                && !(skips_exact && stored.is_exact)
                && id.is_none_or(|id| id == stored.id)
                && asked.is_none_or(|it| it == Some(*version))
        };
        let versions = || state.versions(subject, with_deleted).rev().filter(is_asked);
        let as_sent = lookup::by_text(&self.content, rules, versions()).map(|(version, it)| Lookup::Found(version, it));
        let mut submitted = match as_sent {
            Some(found) if normalization == Normalization::None => return Ok(found),
            _ => match self.clone().parse(state) {
                Ok(submitted) => submitted,
                Err(error) => return as_sent.ok_or(error),
            },
        };
        let SubmittedSchema { ref content, ref parsed, may_find_ambiguous, ref mut work, .. } = submitted;
        let found = match lookup::by_text(content, rules, versions()) {
            // Another layout must not count for such a seed, because the seed asks for Confluent's normalized text.
            None if !self.is_normalizing_seed => {
                let sought = Sought { content, parsed, may_find_ambiguous, rules };
                lookup::by_meaning(state, sought, versions(), work)?
                    .or_else(|| confluent_text::find(state, &self.content, normalization, purpose, sought, versions))
            }
            found => found,
        };
        Ok(found.map_or_else(|| Lookup::Missing(Box::new(submitted)), |(version, it)| Lookup::Found(version, it)))
    }
}

impl SubmittedSchema {
    /// Runs the checks for new versions, unless the subject already has this text.
    pub(crate) fn check_text(&self, state: &State, subject: &str) -> Result<()> {
        if state.versions(subject, false).any(|(_, it)| it.content.text == self.content.text) {
            return Ok(());
        }
        // A subject that already has a namespace such as `my-shop` could otherwise get no compatible version.
        if self.rules == Rules::Confluent
            && let Err(error) = self.parsed.check_as_confluent()
            && !is_latest_invalid_for_confluent(state, subject)?
        {
            return Err(error);
        }
        self.parsed.check_defaults()
    }

    pub(crate) fn inherit(&mut self, state: &State, subject: &str) {
        inherit(&mut self.content, state, subject);
    }
}

fn is_latest_invalid_for_confluent(state: &State, subject: &str) -> Result<bool> {
    let Some((_, latest)) = state.versions(subject, false).next_back() else { return Ok(false) };
    match Parsed::of(&latest.content, state, &mut Work::default()) {
        Ok(parsed) => Ok(parsed.check_as_confluent().is_err()),
        Err(error) if error.code == Code::Unavailable => Err(error),
        Err(_) => Ok(false),
    }
}

/// Takes the metadata and the rule set from the latest version, where the client has sent none.
fn inherit(Content { metadata, rules, .. }: &mut Content, state: &State, subject: &str) {
    if let Some((_, latest)) = state.versions(subject, false).next_back() {
        *metadata = metadata.take().or_else(|| latest.content.metadata.clone());
        *rules = rules.take().or_else(|| latest.content.rules.clone());
    }
}

/// Normalizes references as Confluent does. Those to the same version keep their order.
fn sorted_by_subject(references: &[Reference]) -> Vec<Reference> {
    let mut seen = BTreeSet::new();
    let mut sorted = Vec::from_iter(references.iter().filter(|reference| seen.insert(*reference)).cloned());
    sorted.sort_by(|one, other| java_order(&one.subject, &other.subject).then(one.version.cmp(&other.version)));
    sorted
}

/// Normalizes references as earlier releases did.
fn sorted_by_name(references: &[Reference]) -> Vec<Reference> {
    BTreeSet::from_iter(references).into_iter().cloned().collect()
}

fn check_size(content: &Content) -> Result<()> {
    let other_bytes = content.bytes() - content.text.len();
    match content.text.len().max(other_bytes) {
        0..=TEXT_BYTES_MAX => Ok(()),
        bytes => Err(Code::TooLarge.says(format!(
            "The schema has {bytes} bytes, but the limit is {TEXT_BYTES_MAX}. The same limit applies to its \
             references, metadata and rules"
        ))),
    }
}

/// Reads an optional id or version. Clients send 0 or -1 for none.
fn positive(body: &Map<String, Value>, name: &str) -> Result<Option<i32>> {
    let read = |value| {
        as_i32(value)
            .ok_or_else(|| Code::BadRequest.says(format!("{name} is {value}, but must be from 1 to {}", i32::MAX)))
    };
    Ok(body.get(name).map(read).transpose()?.filter(|number| *number > 0))
}

/// Handles a lookup. If the subject has the schema in another spelling, the error says so.
pub(crate) fn look_up(state: &State, request: &Request, subject: &str) -> Result<Value> {
    look_up_in_contexts(state, request, subject, None).map_err(|error| {
        if error.code != Code::SchemaNotFound {
            return error;
        }
        let Ok(found) = look_up_in_contexts(state, request, subject, Some(Rules::Semantic)) else { return error };
        error.code.says(format!(
            "{}. Version {} is the same schema, but Confluent's registry does not find it, because it is written \
             differently or has other metadata or rules. Register and look up the schema with normalize=true \
             (normalize.schemas=true in a serializer), or register exactly what the client sends",
            error.message, found["version"]
        ))
    })
}

/// Looks in the subject, and then in the subjects of the same name in other contexts. `rules` replaces the request's.
fn look_up_in_contexts(state: &State, request: &Request, subject: &str, rules: Option<Rules>) -> Result<Value> {
    let with_deleted = request.parameters.deleted;
    let subjects = std::iter::once(subject.to_owned()).chain(search::in_other_contexts(state, subject));
    let mut first_error = None;
    let mut steps = 0;
    for subject in subjects.filter(|it| state.versions(it, with_deleted).next().is_some()) {
        if steps > Work::STEPS_MAX {
            return Err(Code::TooLarge.says("Too many contexts have a subject of this name: name the context"));
        }
        let find = |sent: SchemaRequest| {
            let rules = rules.unwrap_or(sent.rules);
            let sent = SchemaRequest { id: None, version: None, purpose: Purpose::LookUp, rules, ..sent };
            sent.find_keeping_ids(state, &subject, |sent| match sent.rules {
                Rules::Semantic => sent.find_merged_or_sent(state, &subject, with_deleted),
                Rules::Confluent => sent.find_sent_or_completed(state, &subject, with_deleted),
            })
        };
        let error = match SchemaRequest::of(state, request, &subject, true).and_then(find) {
            Ok(Lookup::Found(version, stored)) => return version_json(state, request, &subject, version, stored),
            Ok(Lookup::Missing(submitted)) => {
                steps += submitted.work.spent();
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

pub(crate) fn register(state: &State, request: &Request, subject: &str) -> Result<Decision> {
    let is_import = state.mode(Some(subject)) == IMPORT;
    // Look up before checking the mode, because serializers register at every startup, even in a read-only registry.
    let sent = SchemaRequest::of(state, request, subject, is_import)?;
    let mut own =
        Content { metadata: sent.content.metadata.clone(), rules: sent.content.rules.clone(), ..Content::default() };
    let mut submitted = match sent.find_keeping_ids(state, subject, |sent| sent.find_registered(state, subject))? {
        Lookup::Found(version, stored) => {
            // The producer would write more records whose schema is unknown.
            conflicts::check(state, &stored.content.context, stored.id, None)?;
            return version_json(state, request, subject, version, stored).map(Decision::response);
        }
        Lookup::Missing(submitted) => *submitted,
    };
    state.check_writable(Some(subject))?;
    // The search may have added what the latest version has, which is checked with other advice.
    own.canonicalize_contract()?;
    let rejected = |why: String| Err(Code::NotPermitted.says(why));
    match (is_import, submitted.id) {
        (true, None) => return rejected(format!("Subject {subject} is in import mode, where a schema needs its id")),
        (false, Some(id)) => {
            return rejected(format!("Subject {subject} is not in import mode, so the id {id} cannot be chosen"));
        }
        (true, Some(_)) => {
            submitted.content.canonicalize_contract()?;
            // Records may name the schema by the GUID that its last registry had computed.
            let guid = other_guid(&request.body()?, &submitted.content);
            submitted.content.stored_guid =
                guid.filter(|guid| state.of_guid(*guid).all(|(_, it)| *it.content == submitted.content));
        }
        (false, None) => {
            submitted.check_text(state, subject)?;
            own.check_rules()?;
            submitted.inherit(state, subject);
            submitted.content.canonicalize_contract().map_err(|why| {
                let advice = "The new version would inherit that from the latest version: send its own";
                why.code.says(format!("{}. {advice}", why.message))
            })?;
            compatibility::require(state, request, subject, &submitted)?;
        }
    }
    let version = assign_version(state, subject, &submitted, is_import)?;
    if !is_import {
        version_property::update(state, subject, version, &mut submitted.content);
    }
    check_size(&submitted.content)?;
    let id = assign_id(state, &submitted)?;
    let context = new_context(state, &submitted.content.context)?;
    let is_exact = submitted.rules == Rules::Confluent;
    let stored = Stored { id, content: Arc::new(submitted.content), is_deleted: false, is_exact };
    let response = version_json(state, request, subject, version, &stored)?;
    let record = |version, stored| Record::Schema { subject: subject.to_owned(), version, stored };
    let replaced = state.versions(subject, true).filter(|(older, it)| {
        it.is_deleted && it.id == id && *older < version && state.referrers((subject.into(), *older)).next().is_none()
    });
    let records = [record(version, Some(stored))].into_iter().chain(replaced.map(|(older, _)| record(older, None)));
    Ok(Decision { records: context.into_iter().chain(records).collect(), reply: response.into() })
}

/// Imports a schema with its id, and with the optional fields `version`, `guid` and `deleted`. With `dryRun`, a schema
/// that could be imported is reported as not found.
///
/// This needs no import mode, which brokers that start together would switch off for each other, and which a killed
/// broker would leave on.
pub(crate) fn seed(state: &State, request: &Request, subject: &str) -> Result<Decision> {
    let body = request.body()?;
    let is_set = |name: &str| body.get(name) == Some(&Value::Bool(true));
    let sent = SchemaRequest::of(state, request, subject, true)?;
    let normalization = if sent.is_normalizing_seed { sent.normalization } else { Normalization::None };
    let mut submitted = SchemaRequest { normalization, ..sent }.parse(state)?;
    submitted.content.canonicalize_contract()?;
    check_size(&submitted.content)?;
    submitted.content.stored_guid = other_guid(&body, &submitted.content);
    let id = assign_id(state, &submitted)?;
    let version = match state.versions(subject, true).rfind(|(_, stored)| stored.id == id) {
        Some((version, _)) if submitted.version.is_none() => version,
        _ => assign_version(state, subject, &submitted, true)?,
    };
    let response = json!({ "id": id, "version": version });
    if state.at(subject, version).is_some_and(|stored| is_set("deleted") || !stored.is_deleted) {
        return Ok(Decision::response(response));
    }
    state.check_writable(Some(subject))?;
    let context = new_context(state, &submitted.content.context)?;
    if is_set("dryRun") {
        return Err(Code::SchemaNotFound.says("Schema not found"));
    }
    let stored =
        Some(Stored { id, content: Arc::new(submitted.content), is_deleted: is_set("deleted"), is_exact: false });
    let record = Record::Schema { subject: subject.to_owned(), version, stored };
    Ok(Decision { records: context.into_iter().chain([record]).collect(), reply: response.into() })
}

/// Returns the GUID of an import, unless it is the one that this registry computes.
fn other_guid(body: &Map<String, Value>, content: &Content) -> Option<Uuid> {
    body.get("guid").and_then(|guid| guid.as_str()?.parse().ok()).filter(|guid| *guid != content.guid())
}

/// Returns the record that a context needs before its first schema.
fn new_context(state: &State, context: &str) -> Result<Option<Record>> {
    if context == DEFAULT || state.context(context).has_record {
        Ok(None)
    } else if state.contexts().count() >= CONTEXTS_MAX {
        Err(Code::TooLarge.says(format!("The registry has {CONTEXTS_MAX} contexts: delete one that is not used")))
    } else {
        Ok(Some(Record::Context { context: context.to_owned(), exists: true }))
    }
}

fn assign_id(state: &State, SubmittedSchema { content, id, .. }: &SubmittedSchema) -> Result<i32> {
    let Some(id) = *id else {
        let in_context = state.of_guid(content.guid()).filter(|(_, it)| it.content.context == content.context);
        let mut tried = BTreeSet::new();
        for (_, same) in in_context.filter(|(_, it)| *it.content == *content && tried.insert(it.id)) {
            if conflicts::find(state, &content.context, same.id, None)?.is_none() {
                return Ok(same.id);
            }
        }
        let highest = state.context(&content.context).highest_id;
        return retired::id_of(state, content)
            .or(highest.max(retired::highest_id(&state.metadata, &content.context)).checked_add(1))
            .ok_or_else(|| Code::Store.says(format!("No id is left: the highest, {}, has been assigned", i32::MAX)));
    };
    let is_other = |it: &Stored| conflicts::is_same(state, &it.content, content) != Ok(true);
    let current = state.of_id(&content.context, id).find(|(_, it)| *it.content != *content);
    match current.or_else(|| state.overwritten(&content.context, id).find(|(_, it)| is_other(it))) {
        None => Ok(id),
        Some(((subject, version), _)) => Err(Code::NotPermitted
            .says(format!("The id {id} belongs to another schema, version {version} of the subject {subject}"))),
    }
}

fn assign_version(state: &State, subject: &str, submitted: &SubmittedSchema, is_import: bool) -> Result<i32> {
    let next = state.versions(subject, true).next_back().map_or(Some(1), |(highest, _)| highest.checked_add(1));
    let Some(Version::Number(version)) = submitted.version else {
        return next.ok_or_else(|| {
            Code::InvalidVersion.says(format!("Subject {subject} has reached the highest possible version"))
        });
    };
    match state.at(subject, version) {
        _ if !is_import && Some(version) != next => Err(Code::InvalidSchema
            .says(format!("The version is {version}, but must be the next one, {}", next.unwrap_or(i32::MAX)))),
        Some(existing) if *existing.content != submitted.content => {
            Err(Code::NotPermitted.says(format!("Version {version} of the subject {subject} is another schema")))
        }
        Some(existing) if Some(existing.id) != submitted.id => {
            Err(Code::IdDoesNotMatch
                .says(format!("Version {version} of the subject {subject} has the id {}", existing.id)))
        }
        _ => Ok(version),
    }
}
