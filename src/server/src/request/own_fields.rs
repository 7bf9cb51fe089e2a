//! The fields that Ottla's brokers and controllers add to Kafka's requests and responses ([`OwnFields`]).
//!
//! Runs in the connection's task. Invariant: only a request with Ottla's tag gets a response with one.

use super::reply::{Reply, body_position};
use bytes::BytesMut;
use ottla_base::sync::Mutex;
use ottla_controller::wire::OwnFields;
use ottla_protocol::audit::Side;
use ottla_protocol::frame::finish_frame;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::ApiKey;
use ottla_protocol::own_tag;

/// The APIs whose messages may have the tag.
const APIS: [ApiKey; 7] = {
    use ApiKey::*;
    [
        ApiVersions,
        AlterPartition,
        Envelope,
        BrokerRegistration,
        BrokerHeartbeat,
        AllocateProducerIds,
        AssignReplicasToDirs,
    ]
};

/// The fields of one request, and those that its handler puts into the response.
#[derive(Debug)]
pub struct Exchange {
    pub asked: OwnFields,
    pub returned: Mutex<OwnFields>,
}

impl Exchange {
    /// Reads Ottla's fields from a request. Returns `None` if they are absent or malformed.
    pub(crate) fn of(header: &RequestHeader, body: &[u8]) -> Option<Exchange> {
        let api_key = Some(header.api_key).filter(|key| APIS.iter().any(|api| *api as i16 == *key))?;
        let asked = OwnFields::decode(own_tag::find(api_key, header.api_version, Side::Request, body)?).ok()?;
        Some(Exchange { asked, returned: Mutex::default() })
    }

    /// Adds the handler's fields to the reply.
    pub(crate) fn finish(&self, header: &RequestHeader, reply: Reply) -> Reply {
        let Reply::Frame(frame) = reply else { return reply };
        let RequestHeader { api_key, api_version: version, .. } = *header;
        let tagged = frame.split_at_checked(body_position(api_key, version)).and_then(|(head, body)| {
            let body = own_tag::with(api_key, version, Side::Response, body, &self.returned.lock().encode())?;
            let mut tagged = BytesMut::from(head);
            tagged.extend_from_slice(&body);
            finish_frame(tagged)
        });
        tagged.map_or(Reply::Close("response cannot be encoded"), Reply::Frame)
    }
}
