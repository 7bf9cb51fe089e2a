//! What stands between a client's request and its handler on a node with `--test-controls` or `--ui`: the wait during a
//! reset, faults, and the log of requests. On other nodes no request comes here.
//!
//! A fault selects by what a request is about, and only its handler knows that. But every handler asks for the right to
//! each topic, group and transactional id before it works on it, and answers a refusal in the form that its API has. So
//! [`RequestContext::authorize`] tells the tap, and an injected error takes the way of a refusal.
//!
//! Invariants
//! - One fault at most hits a request, and then in all of the request that it selects.
//! - What brokers ask each other does not wait, is not hit, and is not logged. A broker is known by its connection
//!   (`ConnectionInfo::is_of_node`), never by its client id.

use super::context::RequestContext;
use super::registry::{API_VERSIONS_KEY, Api, HandlerFuture, PRODUCE_KEY, Reply};
use super::request_time::errors_in;
use crate::node::controls::{Effect, Fault, Subject};
use crate::security::authorization::OneLine;
use crate::telemetry::request_log::{Logged, shortened};
use crate::time;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::Resource;
use ottla_record::batch::BatchHeader;
use parking_lot::Mutex;
use smallvec::SmallVec;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// One request on its way.
#[derive(Debug, Default)]
pub struct Tap(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    subject: Subject,
    hit: Option<Arc<Fault>>,
    errors: SmallVec<[i16; 4]>,
}

/// What a handler is about to work on.
#[derive(Clone, Copy, Debug)]
pub enum FaultTarget<'a> {
    /// The request as a whole, where it names nothing.
    Request,
    Resource(Resource<'a>),
    Partition(&'a str, i32),
    /// The records for a partition. A Produce is hit here only.
    Batch(&'a str, i32, &'a [u8]),
}

#[doc(hidden)]
pub use FaultTarget as Met;

/// In place of [`Api::start`].
pub fn start(api: &'static Api, mut context: RequestContext, body: Bytes) -> HandlerFuture {
    if context.connection.is_of_node() {
        return api.start(context, body);
    }
    let tap = Arc::new(Tap::default());
    context.tap = Some(Arc::clone(&tap));
    Box::pin(async move {
        let controls = context.node().controls.as_ref();
        if let Some(controls) = controls.filter(|it| it.is_held() && api.key != API_VERSIONS_KEY) {
            // Or a Produce that comes when the wait is over would overtake this one.
            context.connection.unordered.fetch_add(1, Ordering::AcqRel);
            controls.released().await;
            context.connection.unordered.fetch_sub(1, Ordering::AcqRel);
        }
        // An error needs the handler, which gives it its form.
        let reply = match tap.find(&context, |fault| !matches!(fault.effect, Effect::Error(_))) {
            Some(Effect::Disconnect) => Reply::Nothing,
            _ => api.start(context.clone(), body).await,
        };
        let effect = tap.0.lock().hit.as_ref().map(|fault| fault.effect);
        let reply = match effect {
            Some(Effect::Disconnect | Effect::LoseReply) => Reply::Close("a fault of the test controls"),
            Some(Effect::Delay(delay)) => {
                time::sleep(delay).await;
                reply
            }
            Some(Effect::Error(_)) | None => reply,
        };
        tap.log(api, &context, &reply);
        reply
    })
}

impl Tap {
    /// The error with which the handler is to refuse what it has `met`.
    pub(super) fn check(&self, context: &RequestContext, target: FaultTarget<'_>) -> Result<(), KafkaError> {
        let Some(controls) = &context.node().controls else { return Ok(()) };
        let mut seen = self.0.lock();
        let subject = &mut seen.subject;
        (subject.topic, subject.partition) = (None, None);
        match target {
            FaultTarget::Request => {}
            FaultTarget::Resource(Resource::TransactionalId(id)) => subject.transactional_id = Some(id.to_owned()),
            FaultTarget::Resource(Resource::Group(group)) => subject.group = Some(group.to_owned()),
            FaultTarget::Resource(Resource::Topic(topic)) => subject.topic = Some(topic.to_owned()),
            FaultTarget::Resource(Resource::Cluster | Resource::DelegationToken(_) | Resource::User(_)) => {
                return Ok(());
            }
            FaultTarget::Partition(topic, index) | FaultTarget::Batch(topic, index, _) => {
                (subject.topic, subject.partition) = (Some(topic.to_owned()), Some(index))
            }
        }
        drop(seen);
        if context.header.api_key == PRODUCE_KEY && !matches!(target, FaultTarget::Batch(..)) {
            return Ok(());
        }
        let injected = match self.find(context, |_| true) {
            Some(Effect::Error(error)) => Err(error),
            // It keeps the work from being done. The client never gets it.
            Some(Effect::Disconnect) => Err(KafkaError::NetworkException),
            Some(Effect::Delay(_) | Effect::LoseReply) | None => Ok(()),
        };
        let FaultTarget::Batch(topic, index, records) = target else { return injected };
        let overtakes =
            BatchHeader::parse(records).is_ok_and(|batch| controls.overtakes(topic, index, &batch, injected.is_err()));
        injected.and(if overtakes { Err(KafkaError::OutOfOrderSequenceNumber) } else { Ok(()) })
    }

    /// What the request's fault does to its present subject. While it has none, the oldest that fits becomes its fault.
    fn find(&self, context: &RequestContext, may_hit: fn(&Fault) -> bool) -> Option<Effect> {
        let (controls, mut seen) = (context.node().controls.as_ref()?, self.0.lock());
        if seen.hit.is_none() {
            let (api_key, client_id, faults) = (context.header.api_key, context.client_id(), controls.faults.load());
            let fitting = faults.iter().filter(|it| it.is_for(api_key, client_id) && it.subject.selects(&seen.subject));
            let fault = fitting.filter(|it| it.is_active()).take_while(|it| may_hit(it)).find(|it| it.hit())?;
            let api = ottla_protocol::api::Api::of(api_key).map_or("", |api| api.name);
            let (id, client_id, peer) = (fault.id, shortened(client_id), context.connection.peer);
            tracing::info!(
                "Fault {id} hits {api} of client {client_id:?} at {peer}: {}",
                OneLine(&fault.asked.to_string())
            );
            seen.hit = Some(Arc::clone(fault));
        }
        seen.hit.as_ref().filter(|fault| fault.subject.selects(&seen.subject)).map(|fault| fault.effect)
    }

    /// The error codes of a response that has records, and so is not walked for them.
    pub(super) fn note_errors(&self, codes: impl Iterator<Item = i16>) {
        let errors = &mut self.0.lock().errors;
        for code in codes.filter(|code| *code != 0) {
            if !errors.contains(&code) {
                errors.push(code);
            }
        }
    }

    fn log(&self, api: &'static Api, context: &RequestContext, reply: &Reply) {
        let node = context.node();
        let Some(log) = &node.request_log else { return };
        if let Reply::Frame(frame) = reply {
            self.note_errors(errors_in(api.key, context.version(), frame).codes());
        }
        let Seen { hit, errors, .. } = std::mem::take(&mut *self.0.lock());
        log.add(Logged {
            received_ms: context.received.wall_ms,
            duration_ms: node.clock.now().mono_ms.saturating_sub(context.received.mono_ms),
            api: api.name,
            version: context.version(),
            client_id: shortened(context.client_id()),
            address: context.connection.peer,
            user: context.caller().map(|caller| shortened(caller.principal.name())),
            errors: if matches!(reply, Reply::Close(_)) { SmallVec::new() } else { errors },
            fault: hit.map(|fault| fault.id),
        });
    }
}
