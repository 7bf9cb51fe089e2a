//! Requests to the active controller and its responses, encoded as MessagePack with field names, so that a later
//! release can add fields.

use crate::raft::voters::Voter;
use crate::voters::{AddVoter, RemoveVoter};
use bytes::{BufMut, BytesMut};
use ottla_base::errors::ApiError;
use ottla_base::ids::Uuid;
use ottla_metadata::audit::Requester;
use ottla_metadata::requests::{Request, Response};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Limits nested arrays and maps, also in unknown fields. The decoder's own limit of 1,024 can overflow the stack.
const DEPTH_MAX: usize = 64;

/// A request from a node to the active controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Question {
    Decide(Request),
    DescribeQuorum,
    ChangeVoters(VoterRequest),
    /// A controller introduces itself, and asks for the leader.
    Greet(Greeting),
}

/// The response to a [`Question`] of the corresponding kind.
#[derive(Debug, Serialize, Deserialize)]
pub enum ControllerResponse {
    Decided(Decided),
    Quorum(QuorumDescription),
    VotersChanged(Result<(), ApiError>),
    Leader(QuorumLeader),
    /// This node runs no controller that takes requests.
    NoController,
}

impl Question {
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), String> {
        encode(self, out)
    }

    /// Writes the question, and after it the client that has caused it. An earlier release ignores what follows a
    /// question.
    pub fn encode_for(&self, requester: Option<&Requester>, out: &mut BytesMut) -> Result<(), String> {
        self.encode(out)?;
        requester.map_or(Ok(()), |requester| encode(requester, out))
    }

    /// Reads what [`Self::encode_for`] has written, here or in another release.
    pub fn decode(bytes: &[u8]) -> Result<(Question, Option<Requester>), String> {
        let mut decoder = decoder(bytes);
        let question = Question::deserialize(&mut decoder).map_err(|e| e.to_string())?;
        Ok((question, Requester::deserialize(&mut decoder).ok()))
    }
}

impl ControllerResponse {
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), String> {
        encode(self, out)
    }

    /// Reads what [`Self::encode`] has written, here or in another release.
    pub fn decode(bytes: &[u8]) -> Result<ControllerResponse, String> {
        decode(bytes).map_err(|e| e.to_string())
    }
}

/// The data that Ottla's nodes add to Kafka's requests and responses, in a tagged field.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnFields {
    /// In ApiVersions: the settings of the broker's authorizer, if it has one.
    pub authorizer: Option<String>,
    /// In the ApiVersions response: whether the controller has the same authorizer settings.
    pub has_same_authorizer: bool,
    /// In the ApiVersions response: whether the broker has suspended its coordinators' lease, so that their successors
    /// need not wait for it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_lease_suspended: bool,
    /// In BrokerHeartbeat: directories that take no appends for now, because they are full or hang.
    pub full_log_dirs: Vec<Uuid>,
    /// In BrokerHeartbeat: directories that are low on disk space, and reject appends to user topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub short_log_dirs: Vec<Uuid>,
    /// In BrokerHeartbeat: the replicas' log reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_reports: Option<ottla_metadata::log_report::LogReports>,
    /// In the BrokerHeartbeat response: whether the controller acts on log reports.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compares_logs: bool,
    /// In AssignReplicasToDirs: the partitions whose logs were lost.
    pub made_anew: Option<BTreeSet<(Uuid, i32)>>,
    /// In a response: the offset of the last record that it depends on.
    pub offset: Option<i64>,
    /// In a response: why the request was rejected.
    pub message: Option<String>,
}

impl OwnFields {
    pub fn encode(&self) -> Vec<u8> {
        // Plain data can always be written to memory.
        rmp_serde::to_vec_named(self).unwrap_or_default()
    }

    /// Reads what [`Self::encode`] has written, here or in another release.
    pub fn decode(bytes: &[u8]) -> Result<OwnFields, String> {
        decode(bytes).map_err(|e| e.to_string())
    }
}

/// Encodes any message of Ottla's own API.
pub fn encode(message: &impl Serialize, out: &mut BytesMut) -> Result<(), String> {
    rmp_serde::encode::write_named(&mut out.writer(), message).map_err(|e| e.to_string())
}

/// Reads what [`encode`] has written, here or in another release.
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, rmp_serde::decode::Error> {
    T::deserialize(&mut decoder(bytes))
}

fn decoder(bytes: &[u8]) -> rmp_serde::Deserializer<rmp_serde::decode::ReadRefReader<'_, [u8]>> {
    let mut decoder = rmp_serde::Deserializer::from_read_ref(bytes);
    decoder.set_max_depth(DEPTH_MAX);
    decoder
}

/// The result of a request, and the offset of the last record that it produced (−1 for none).
pub type Decided = (Result<Response, ApiError>, i64);

/// A controller's introduction of itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Greeting {
    /// The sender as a voter, whether or not it is one.
    pub voter: Voter,
    /// Whether the sender wants to become a voter (`controller.quorum.auto.join.enable`).
    pub joins: bool,
}

/// A request to change the voters, at any of its steps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum VoterRequest {
    Add(AddVoter),
    Remove(RemoveVoter),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumLeader {
    /// The leader's node id, or −1 if there is no leader.
    pub id: i32,
    pub epoch: i32,
    /// The leader's controller listeners: (listener, host, port).
    pub endpoints: Vec<(String, String, u16)>,
}

/// One voter or observer of the quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumReplica {
    pub id: i32,
    /// The id of the replica's metadata directory, or zero if unknown.
    pub directory_id: Uuid,
    /// One past the last offset that it has.
    pub log_end_offset: i64,
    /// The time of the last fetch, in milliseconds since the Unix epoch; −1 if unknown.
    pub last_fetch_timestamp: i64,
    /// When the replica was last caught up, in milliseconds since the Unix epoch; −1 if unknown.
    pub last_caught_up_timestamp: i64,
}

/// The state of the metadata quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    /// The leader's node id, or −1 if there is no leader.
    pub leader_id: i32,
    pub leader_epoch: i32,
    /// One past the last committed offset.
    pub high_watermark: i64,
    pub voters: Vec<QuorumReplica>,
    pub observers: Vec<QuorumReplica>,
    /// Controller listeners of the voters: (node id, [(listener, host, port)]).
    pub nodes: Vec<(i32, Vec<(String, String, u16)>)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requester_follows_its_question_where_an_earlier_release_ignores_it() {
        let alice = Requester { principal: "User:alice".into(), address: [10, 0, 0, 7].into(), client_id: "a".into() };
        for requester in [None, Some(alice)] {
            let mut bytes = BytesMut::new();
            let question = Question::Decide(Request::UnregisterBroker { broker_id: 2 });
            question.encode_for(requester.as_ref(), &mut bytes).unwrap();
            assert_eq!(Question::decode(&bytes).unwrap().1, requester);
            assert!(matches!(decode(&bytes), Ok(Question::Decide(Request::UnregisterBroker { broker_id: 2 }))));
        }
    }

    #[test]
    fn an_unknown_field_is_skipped_unless_it_is_nested_too_deeply() {
        // An array with one element, and a map with one key.
        for level in [&b"\x91"[..], b"\x81\xa1x"] {
            let nested = |depth: usize| [&b"\x81\xa1x"[..], &level.repeat(depth), b"\xc0"].concat();
            assert_eq!(OwnFields::decode(&nested(50)), Ok(OwnFields::default()));
            let errors = [
                OwnFields::decode(&nested(1000)).unwrap_err(),
                Question::decode(&[&b"\x81\xa5Greet"[..], &nested(1000)].concat()).unwrap_err(),
                ControllerResponse::decode(&[&b"\x81\xa6Leader"[..], &nested(1000)].concat()).unwrap_err(),
            ];
            assert_eq!(errors, ["depth limit exceeded"; 3]);
        }
    }
}
