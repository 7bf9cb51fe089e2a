//! Injects the faults of the test controls into one request.
//!
//! A fault selects requests by their resources, which only the handler knows. But every handler authorizes each topic,
//! group and transactional id before it works on it, and reports a denial in its API's format. So
//! `RequestContext::authorize` reports each resource here, and an injected error takes the path of a denial.
//!
//! Invariant: at most one fault hits a request, and then in every part of the request that it selects.

use crate::access::authorization::OneLine;
use crate::node::Node;
use crate::telemetry::request_log::{Names, shortened};
use crate::testing::state::controls::{Effect, Fault, Subject};
use ottla_base::errors::KafkaError;
use ottla_base::sync::Mutex;
use ottla_diagnostics::Cause;
use ottla_metadata::acl::Resource;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::ApiKey;
use ottla_record::batch::BatchHeader;
use smallvec::SmallVec;
use std::net::SocketAddr;
use std::sync::Arc;

/// The fault, the names and the errors of one request.
#[derive(Debug, Default)]
pub struct Tap(pub(crate) Mutex<Seen>);

#[derive(Debug, Default)]
pub(crate) struct Seen {
    subject: Subject,
    pub hit: Option<Arc<Fault>>,
    pub errors: SmallVec<i16, 4>,
    pub names: Names,
    pub cause: Option<Cause>,
    /// Whether a topic has failed. If so, `names` lists only the failed topics.
    has_failed_topic: bool,
    is_claimed_by_chaos: bool,
    /// Set if the request has lost an injected race. An outdated response without an error has `KafkaError::None`.
    pub race_error: Option<KafkaError>,
}

/// The thing that a handler is about to work on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FaultTarget<'a> {
    /// The request as a whole, where it names nothing.
    Request,
    Resource(Resource<'a>),
    Partition(&'a str, i32),
    /// The records for a partition. Faults apply to a Produce only through this target.
    Batch(&'a str, i32, &'a [u8]),
}

impl<'a> FaultTarget<'a> {
    fn resource(self) -> Option<Resource<'a>> {
        match self {
            FaultTarget::Request => None,
            FaultTarget::Resource(resource) => Some(resource),
            FaultTarget::Partition(topic, _) | FaultTarget::Batch(topic, ..) => Some(Resource::Topic(topic)),
        }
    }
}

impl Tap {
    /// Notes the name of `target` for the logs, and returns the error with which the handler must reject it.
    pub(crate) fn meet(
        &self,
        node: &Node,
        header: &RequestHeader,
        peer: SocketAddr,
        target: FaultTarget<'_>,
    ) -> Result<(), KafkaError> {
        let checked = self.check(node, header, peer, target);
        match (target.resource(), checked) {
            (None, _) => {}
            (Some(resource), Ok(())) => self.note(resource),
            (Some(resource), Err(_)) => self.note_failed(resource),
        }
        checked
    }

    /// Returns true at the first call, if the request has no fault.
    pub(crate) fn claim_for_chaos(&self) -> bool {
        let mut seen = self.0.lock();
        seen.hit.is_none() && !std::mem::replace(&mut seen.is_claimed_by_chaos, true)
    }

    /// Makes the logs attribute a race's error to chaos. The handler must have ended, or all its parts would fail.
    pub(crate) fn attribute_race(&self) {
        let mut seen = self.0.lock();
        if let Some(error) = seen.race_error.filter(|error| !error.is_none()) {
            seen.hit.get_or_insert_with(|| Arc::new(Fault::of_chaos(Effect::Error(error))));
        }
    }

    fn note(&self, resource: Resource<'_>) {
        let mut seen = self.0.lock();
        if !(seen.has_failed_topic && matches!(resource, Resource::Topic(_))) {
            seen.names.note(resource);
        }
    }

    /// Notes a resource that gets an error. Topics that fail take the place of the others.
    pub(crate) fn note_failed(&self, resource: Resource<'_>) {
        let mut seen = self.0.lock();
        if matches!(resource, Resource::Topic(_)) && !std::mem::replace(&mut seen.has_failed_topic, true) {
            seen.names.topics.clear();
            seen.names.more = false;
        }
        seen.names.note(resource);
    }

    /// Returns the error with which the handler must reject `target`.
    fn check(
        &self,
        node: &Node,
        header: &RequestHeader,
        peer: SocketAddr,
        target: FaultTarget<'_>,
    ) -> Result<(), KafkaError> {
        let Some(controls) = &node.testing.controls else { return Ok(()) };
        let mut seen = self.0.lock();
        let subject = &mut seen.subject;
        subject.topic = None;
        subject.partition = None;
        match target {
            FaultTarget::Request => {}
            FaultTarget::Resource(Resource::TransactionalId(id)) => subject.transactional_id = Some(id.to_owned()),
            FaultTarget::Resource(Resource::Group(group)) => subject.group = Some(group.to_owned()),
            FaultTarget::Resource(Resource::Topic(topic)) => subject.topic = Some(topic.to_owned()),
            FaultTarget::Resource(Resource::Cluster | Resource::DelegationToken(_) | Resource::User(_)) => {
                return Ok(());
            }
            FaultTarget::Partition(topic, index) | FaultTarget::Batch(topic, index, _) => {
                subject.topic = Some(topic.to_owned());
                subject.partition = Some(index);
            }
        }
        drop(seen);
        if header.api_key == ApiKey::Produce as i16 && !matches!(target, FaultTarget::Batch(..)) {
            return Ok(());
        }
        let injected = match self.effect(node, header, peer, |_| true) {
            Some(Effect::Error(error)) => Err(error),
            // The error only stops the work: the client never gets it.
            Some(Effect::Disconnect) => Err(KafkaError::NetworkException),
            Some(Effect::Delay(_) | Effect::LoseReply) | None => Ok(()),
        };
        let FaultTarget::Batch(topic, index, records) = target else { return injected };
        let leader_epoch = node.find_replica(topic, index).map_or(-1, |replica| replica.view().leader_epoch);
        let overtakes = BatchHeader::parse(records)
            .is_ok_and(|batch| controls.overtakes(topic, index, leader_epoch, &batch, injected.is_err()));
        injected.and(if overtakes { Err(KafkaError::OutOfOrderSequenceNumber) } else { Ok(()) })
    }

    /// Returns the effect of the request's fault on the current subject. The oldest match becomes the request's fault.
    pub(crate) fn effect(
        &self,
        node: &Node,
        header: &RequestHeader,
        peer: SocketAddr,
        may_hit: fn(&Fault) -> bool,
    ) -> Option<Effect> {
        let controls = node.testing.controls.as_ref()?;
        let mut seen = self.0.lock();
        if seen.hit.is_none() {
            let client_id = header.client_id();
            let faults = controls.faults.load();
            let fitting =
                faults.iter().filter(|it| it.is_for(header.api_key, client_id) && it.subject.selects(&seen.subject));
            let fault = fitting.filter(|it| it.is_active()).take_while(|it| may_hit(it)).find(|it| it.hit())?;
            let api = ottla_protocol::api::Api::of(header.api_key).map_or("", |api| api.name);
            let id = fault.id;
            let client_id = shortened(client_id);
            tracing::info!(
                "Fault {id} was applied to {api} of client {client_id:?} at {peer}: {}",
                OneLine(&fault.asked.to_string())
            );
            seen.hit = Some(Arc::clone(fault));
        }
        seen.hit.as_ref().filter(|fault| fault.subject.selects(&seen.subject)).map(|fault| fault.effect)
    }

    /// Records error codes for the request log. A response with records is not scanned for them.
    pub(crate) fn note_errors(&self, codes: impl Iterator<Item = i16>) {
        let errors = &mut self.0.lock().errors;
        for code in codes.filter(|code| *code != 0) {
            if !errors.contains(&code) {
                errors.push(code);
            }
        }
    }
}
