//! The registry as a coordinator: it decides a request, writes the records, and replies once they are committed.

use crate::call::{Call, Reply};
use crate::conflicts::{self, Conflict};
use crate::errors::{Code, Result};
use crate::parameters::Parameters;
use crate::records::{Record, Stored};
use crate::request::{Aspect, Request, Route};
use crate::settings::CompatibilityLevel;
use crate::state::State;
use crate::{
    TOPIC, audit, compatibility, configuration, deletion, encrypted, names, reads, register, retired, search, spellings,
};
use ottla_base::errors::KafkaError;
use ottla_coordinator::runtime::{Cx, Replay, ReplayEnv, RequestToken, STEPS_LARGE, StateMachine, WriteFailure};
use ottla_metadata::MetadataImage;
use ottla_metadata::audit::Entry;
use ottla_metadata::notes::Note;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The memory limit for schemas and settings. Beyond it, only deletions are accepted.
const BYTES_MAX: usize = 1 << 30;
/// How long to wait before a repair that the log has rejected is tried again, as when the ISR is still too small.
const REPAIR_RETRY_MS: u64 = 10_000;

#[derive(Clone, Debug, Default)]
pub struct RegistryConfig {
    pub cluster_id: String,
    /// The compatibility level that applies where none is stored.
    pub default_level: CompatibilityLevel,
    pub commit: &'static str,
}

#[derive(Debug)]
pub struct Registry {
    config: RegistryConfig,
    state: State,
    /// How many records could not be read, and the offset of the first.
    unreadable: Option<(u64, i64)>,
    is_loaded: bool,
    high_watermark: i64,
    /// The offset of the record that assigned each uncommitted id, by context and id.
    uncommitted_ids: BTreeMap<(String, i32), i64>,
}

/// The records to write, and the reply to send once they are committed.
#[derive(Debug)]
pub struct Decision {
    pub records: Vec<Record>,
    pub reply: Reply,
}

/// What the node has to log.
#[derive(Debug)]
pub enum Report {
    /// A committed change, for the audit log.
    Change(Entry),
    /// All conflicts in the topic that has just been loaded.
    Conflicts(Vec<Conflict>),
}

impl Decision {
    pub(crate) fn response(reply: impl Into<Reply>) -> Decision {
        Decision { records: Vec::new(), reply: reply.into() }
    }
}

impl Registry {
    pub fn new(config: RegistryConfig) -> Registry {
        let mut state = State::default();
        state.default_level = config.default_level;
        Registry {
            config,
            state,
            unreadable: None,
            is_loaded: false,
            high_watermark: 0,
            uncommitted_ids: BTreeMap::new(),
        }
    }

    /// Supplies the cluster metadata, which holds the schemas that a reset of the test controls has removed.
    pub fn with_metadata(mut self, image: Arc<MetadataImage>) -> Registry {
        self.state.metadata = image;
        self
    }

    /// Returns the metadata entries that keep every schema id readable after a reset.
    pub fn notes(&self) -> Vec<Note> {
        retired::notes(&self.state)
    }

    /// Whether the request reads a schema whose id is committed, so that later records cannot change the response.
    /// Consumers need these schemas even while nothing can be committed.
    pub(crate) fn is_settled(&self, request: &Request) -> bool {
        self.is_settled_if(request, self.has_contexts())
    }

    /// Like [`Registry::is_settled`], for a replica that may lag, and so may not know that there are contexts.
    pub fn is_settled_on_follower(&self, request: &Request) -> bool {
        self.is_settled_if(request, true)
    }

    fn is_settled_if(&self, request: &Request, may_have_contexts: bool) -> bool {
        let Route::Schema(key, _) = &request.route else { return false };
        let asked = &request.parameters.subject;
        request.is_for_unchanging_data()
            && search::by_key(&self.state, key, asked).is_ok_and(|found| {
                // If no subject of that name has the id yet, the result is not final: a subject of that name in another
                // context may get the id later.
                let name = names::split(asked).1;
                let is_certain = name.is_empty() || name == names::split(&found.subject).1 || !may_have_contexts;
                is_certain
                    && !self.uncommitted_ids.contains_key(&(found.stored.content.context.clone(), found.stored.id))
            })
    }

    fn has_contexts(&self) -> bool {
        self.state.contexts().nth(1).is_some()
    }

    /// Completes deletions without waiting for a change, because compaction may drop their tombstones before one comes.
    fn repair(&self, cx: &mut Cx<'_, Self>) {
        let entries = spellings::repair(&self.state);
        if !entries.records().is_empty() {
            cx.write_entries(entries, Replay::Yes, None);
            cx.schedule((), REPAIR_RETRY_MS, ());
        }
    }

    pub fn decide(&self, request: &Request) -> Decision {
        let decided = self.route(request).and_then(|decision| {
            let adds = |record: &Record| {
                matches!(
                    record,
                    Record::Config { settings: Some(_), .. } | Record::Mode { subject: Some(_), mode: Some(_) }
                ) || matches!(record, Record::Schema { stored: Some(stored), .. } if !stored.is_deleted)
            };
            match request.write_rejection.as_ref().filter(|_| !decision.records.is_empty()) {
                Some(why) => Err(Code::Store.says(why)),
                None if self.state.bytes() > BYTES_MAX && decision.records.iter().any(adds) => Err(Code::TooLarge
                    .says(format!("The registry has more than {BYTES_MAX} bytes: delete subjects permanently"))),
                None => Ok(decision),
            }
        });
        decided.unwrap_or_else(|error| {
            let is_missing = matches!(error.code, Code::SchemaNotFound | Code::SubjectNotFound | Code::VersionNotFound);
            let retired = is_missing.then(|| retired::read(&self.state.metadata, request)).flatten();
            Decision::response(retired.unwrap_or_else(|| error.into()))
        })
    }

    /// Handles a call and applies its records immediately, without a log. This allows a dry run of several calls.
    pub fn rehearse(&mut self, call: &Call) -> Reply {
        let Decision { records, reply } = Request::of(call).map_or_else(Decision::response, |it| self.decide(&it));
        records.into_iter().for_each(|record| self.state.replay(record));
        reply
    }

    fn route(&self, request: &Request) -> Result<Decision> {
        let state = &self.state;
        let Parameters { permanent, default_to_global, strictness, .. } = request.parameters;
        let unaliased = |subject: &str| state.unaliased(subject);
        let response = |value: Result<Value>| value.map(Decision::response);
        match request.route.clone() {
            Route::Fixed(text) => Ok(Decision::response(Reply { status: 200, body: text.into() })),
            Route::ClusterId => {
                let clusters =
                    json!({ "kafka-cluster": self.config.cluster_id, "schema-registry-cluster": "schema-registry" });
                response(Ok(json!({ "scope": { "path": [], "clusters": clusters }, "id": "" })))
            }
            Route::ServerVersion => {
                response(Ok(json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": self.config.commit })))
            }
            Route::Contexts => reads::contexts(state, request).map(Decision::response),
            Route::DeleteContext(context) => deletion::delete_context(state, context),
            Route::Subjects => reads::subjects(state, request).map(Decision::response),
            Route::Schemas => reads::schemas(state, request).map(Decision::response),
            Route::Schema(key, aspect) => reads::schema(state, request, &key, aspect).map(Decision::response),
            Route::Versions(subject) => reads::versions(state, request, &unaliased(&subject)).map(Decision::response),
            Route::Version(subject, version, aspect) => {
                reads::version(state, request, &unaliased(&subject), version, aspect).map(Decision::response)
            }
            Route::LookUp(subject) => response(register::look_up(state, request, &unaliased(&subject))),
            Route::Register(subject) => register::register(state, request, &unaliased(&subject)),
            Route::Seed(subject) => register::seed(state, request, &subject),
            Route::Check(subject, version) => {
                response(compatibility::check(state, request, &unaliased(&subject), version))
            }
            Route::Delete(subject, None) => deletion::delete_subject(state, &unaliased(&subject), permanent),
            Route::Delete(subject, Some(version)) => {
                deletion::delete_version(state, &unaliased(&subject), version, permanent)
            }
            Route::Config(subject) => response(configuration::config(state, &subject, default_to_global, strictness)),
            Route::SetConfig(subject) => configuration::set_config(state, request, subject),
            Route::DeleteConfig(subject) => configuration::delete_config(state, subject, strictness),
            Route::Mode(subject) => response(configuration::mode(state, &subject, default_to_global)),
            Route::SetMode(subject) => configuration::set_mode(state, request, subject),
            Route::DeleteMode(subject) => configuration::delete_mode(state, request, subject),
        }
    }
}

impl StateMachine for Registry {
    type Record = Record;
    type Request = Request;
    /// The error comes from writing to the log.
    type Response = Result<Reply, KafkaError>;
    /// The only timer retries a repair.
    type TimerKey = ();
    type TimerTask = ();
    type Followup = Entry;
    type Call = Report;

    /// A request is small if it neither parses a schema nor iterates over many.
    fn steps(&self, request: &Request, _: ottla_base::clock::Now) -> usize {
        match request.route {
            Route::Schema(..) if !self.state.context(names::DEFAULT).suspect_ids.is_empty() => STEPS_LARGE,
            Route::Schema(_, Aspect::Complete) | Route::Version(_, _, Aspect::Complete)
                if request.parameters.format.is_none() && !self.has_contexts() =>
            {
                1
            }
            Route::Fixed(_) | Route::Config(_) | Route::Mode(_) => 1,
            Route::Versions(ref subject) => {
                1 + self.state.versions(&self.state.unaliased(subject), true).take(STEPS_LARGE).count()
            }
            _ => STEPS_LARGE,
        }
    }

    fn handle(&mut self, token: RequestToken, request: Request, cx: &mut Cx<'_, Self>) {
        let Decision { records, reply } = self.decide(&request);
        if self.is_settled(&request) {
            return cx.reply(token, Ok(reply));
        }
        let entry = (!records.is_empty()).then(|| audit::describe(request.requester.as_ref(), &self.state, &records));
        cx.write_entries(spellings::change(&self.state, records), Replay::Yes, entry);
        cx.reply_when_committed(token, Ok(reply));
    }

    fn replay(&mut self, offset: i64, _: i64, record: Record, _: &mut ReplayEnv<'_, Self>) {
        if self.is_loaded {
            encrypted::warn_of_record(&self.state, record.meaning());
        }
        match record.meaning() {
            Record::Unreadable { .. } => self.unreadable.get_or_insert((0, offset)).0 += 1,
            Record::Schema { stored: Some(Stored { id, content, .. }), .. }
                if offset >= self.high_watermark
                    && self.state.of_id(&content.context, *id).all(|(_, it)| it.content != *content) =>
            {
                self.uncommitted_ids.insert((content.context.clone(), *id), offset);
            }
            _ => {}
        }
        self.state.replay(record);
    }

    fn on_loaded(&mut self, cx: &mut Cx<'_, Self>) {
        self.is_loaded = true;
        self.repair(cx);
        // Only other writers cause conflicts, and the registry is loaded again to read their records.
        cx.call(Report::Conflicts(conflicts::all(&self.state)));
        encrypted::warn_of_all(&self.state);
        if let Some((count, offset)) = self.unreadable {
            tracing::warn!(
                "Skipped {count} record(s) of {TOPIC} that are not in the schema registry's format, the first at \
                 offset {offset}. All other records were loaded. Make sure that only schema registries write to this \
                 topic."
            );
        }
    }

    fn on_decided(&mut self, entry: Entry, written: Result<(), WriteFailure>, cx: &mut Cx<'_, Self>) {
        if written.is_ok() {
            cx.call(Report::Change(entry));
        }
    }

    fn on_high_watermark(&mut self, high_watermark: i64, _: &mut ReplayEnv<'_, Self>) {
        self.high_watermark = high_watermark;
        self.uncommitted_ids.retain(|_, offset| *offset >= high_watermark);
    }

    fn on_timer(&mut self, (): (), (): (), cx: &mut Cx<'_, Self>) {
        self.repair(cx);
    }

    fn on_unloaded(&mut self, _: &mut Cx<'_, Self>) {}

    fn error_response(_: Self::Response, error: KafkaError) -> Self::Response {
        Err(error)
    }
}
