//! An HTTP request and its response, reduced to what the registry needs, and their encoding between nodes.

use crate::errors::Error;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_metadata::audit::Requester;
use serde_json::{Value, json};

pub const BODY_BYTES_MAX: usize = 4 << 20;
pub const REPLY_BYTES_MAX: usize = 64 << 20;
/// The last query parameter of a call that a broker forwards. Earlier releases ignore it.
const REQUESTER: &str = "ottlaRequester";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub method: String,
    /// The path and the query.
    pub target: String,
    pub body: Bytes,
}

/// The kind of node that forwarded a call. The numbers are part of the protocol between releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// A broker that believes the receiver to be the leader, so the call is not forwarded again.
    Broker = 0x51,
    /// `ottla schema-registry`, which asks any broker.
    Port = 0x52,
}

impl Call {
    pub fn get(target: String) -> Call {
        Call { method: "GET".to_owned(), target, body: Bytes::new() }
    }

    /// Whether the call may be retried when its outcome is unknown. A repeated deletion would fail, or would delete
    /// another version as `latest`.
    pub fn is_repeatable(&self) -> bool {
        self.method != "DELETE"
    }

    /// Returns the call with its client, for a broker to forward. The parameter is added even without a client, so
    /// that one in the client's own query is never the last.
    #[must_use]
    pub fn with_requester(&self, requester: Option<&Requester>) -> Call {
        let text = serde_json::to_string(&requester).unwrap_or_default();
        let parameter = form_urlencoded::Serializer::new(String::new()).append_pair(REQUESTER, &text).finish();
        let separator = if self.target.contains('?') { '&' } else { '?' };
        Call { target: format!("{}{separator}{parameter}", self.target), ..self.clone() }
    }

    /// Removes and returns what [`Self::with_requester`] has added.
    pub fn take_requester(&mut self) -> Option<Requester> {
        let (target, last) = self.target.rsplit_once(['?', '&'])?;
        let (_, text) = form_urlencoded::parse(last.as_bytes()).find(|(name, _)| name == REQUESTER)?;
        let requester = serde_json::from_str(&text).ok().flatten();
        self.target = target.to_owned();
        requester
    }

    /// Writes the sender's byte, a line with the method and the target, and the body.
    pub fn encode(&self, sender: Sender) -> Vec<u8> {
        [&[sender as u8], self.method.as_bytes(), b" ", self.target.as_bytes(), b"\n", &self.body].concat()
    }

    pub fn decode(bytes: &Bytes) -> Option<(Sender, Call)> {
        let sender = [Sender::Broker, Sender::Port].into_iter().find(|it| bytes.first() == Some(&(*it as u8)))?;
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let (method, target) = std::str::from_utf8(&bytes[1..end]).ok()?.split_once(' ')?;
        Some((sender, Call { method: method.to_owned(), target: target.to_owned(), body: bytes.slice(end + 1..) }))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    pub body: Bytes,
}

impl Reply {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    pub fn encode(&self, out: &mut BytesMut) {
        out.put_u16(self.status);
        out.put_slice(&self.body);
    }

    pub fn decode(mut bytes: Bytes) -> Option<Reply> {
        Some(Reply { status: bytes.try_get_u16().ok()?, body: bytes })
    }
}

impl From<Value> for Reply {
    fn from(value: Value) -> Reply {
        Reply { status: 200, body: value.to_string().into() }
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Reply {
        let body = json!({ "error_code": error.code as u32, "message": error.message });
        Reply { status: error.code.status(), body: body.to_string().into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_call_names_the_brokers_requester_and_not_one_in_the_clients_query() {
        let user =
            |name: &str| Requester { principal: name.into(), address: [10, 0, 0, 7].into(), client_id: "".into() };
        let plain = Call::get("/config".to_owned());
        for call in [plain.with_requester(Some(&user("User:other"))), plain] {
            for requester in [None, Some(user("User:a&b?\n"))] {
                let mut forwarded = call.with_requester(requester.as_ref());
                assert_eq!(forwarded.take_requester(), requester);
                assert_eq!(forwarded, call);
            }
        }
    }
}
