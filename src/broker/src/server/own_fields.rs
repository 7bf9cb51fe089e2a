//! What an Ottla broker adds to Kafka's requests at an Ottla controller, and what it gets back ([`OwnFields`]).
//!
//! Runs in the connection's task. Invariant: only a request with Ottla's tag gets a response with one.

use super::registry::Reply;
use super::request_time::body_position;
use bytes::BytesMut;
use ottla_controller::wire::OwnFields;
use ottla_protocol::audit::Side;
use ottla_protocol::frame::finish_frame;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::own_tag;
use parking_lot::Mutex;

/// ApiVersions, AlterPartition, Envelope, BrokerRegistration, BrokerHeartbeat, AllocateProducerIds, AssignReplicasToDirs.
const KEYS: [i16; 7] = [18, 56, 58, 62, 63, 67, 73];

/// The fields of one request, and those that its handler puts into the response.
#[derive(Debug)]
pub struct Exchange {
    pub asked: OwnFields,
    pub told: Mutex<OwnFields>,
}

impl Exchange {
    /// `None` if the request has no such fields, or they cannot be read.
    pub fn of(header: &RequestHeader, body: &[u8]) -> Option<Exchange> {
        let api_key = Some(header.api_key).filter(|key| KEYS.contains(key))?;
        let asked = OwnFields::decode(own_tag::find(api_key, header.api_version, Side::Request, body)?).ok()?;
        Some(Exchange { asked, told: Mutex::default() })
    }

    /// The reply with what the handler has told.
    pub fn finish(&self, header: &RequestHeader, reply: Reply) -> Reply {
        let Reply::Frame(frame) = reply else { return reply };
        let (api_key, version) = (header.api_key, header.api_version);
        let tagged = frame.split_at_checked(body_position(api_key, version)).and_then(|(head, body)| {
            let mut tagged = BytesMut::from(head);
            tagged.extend_from_slice(&own_tag::with(
                api_key,
                version,
                Side::Response,
                body,
                &self.told.lock().encode(),
            )?);
            finish_frame(tagged)
        });
        tagged.map_or(Reply::Close("response cannot be encoded"), Reply::Frame)
    }
}
