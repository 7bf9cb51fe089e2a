//! Describes the controller quorum, and adds and removes voters (KIP-853).

use crate::settings::millis;
use crate::{Client, Error, Result, To, text};
use ottla_base::errors::codes;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, Uuid};
use ottla_protocol::messages::add_raft_voter_request::Listener;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_protocol::messages::{AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest};
use std::fmt;

pub use ottla_protocol::messages::describe_quorum_response::{PartitionData as QuorumState, ReplicaState};

#[derive(Clone, Debug)]
pub struct Quorum {
    pub state: QuorumState,
    /// Pairs of a node id and one of that node's endpoints.
    pub endpoints: Vec<(i32, VoterEndpoint)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterEndpoint {
    pub listener: String,
    pub host: String,
    pub port: u16,
}

impl fmt::Display for VoterEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VoterEndpoint { listener, host, port } = self;
        write!(f, "{listener}://{}", ottla_config::host_and_port(host, port))
    }
}

impl Client {
    pub async fn describe_quorum(&self) -> Result<Quorum> {
        let request = |_| {
            let topic = TopicData::default().with_topic_name(text(CLUSTER_METADATA_TOPIC).into());
            DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![PartitionData::default()])])
        };
        let call = self.call("describeMetadataQuorum", To::Any);
        let mut response = call
            .send_with(&request, &|response| {
                let state = response.topics.first().and_then(|topic| topic.partitions.first());
                controller_code(state.map_or(response.error_code, |state| state.error_code))
            })
            .await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let state = response.topics.pop().and_then(|mut topic| topic.partitions.pop());
        let state = state.ok_or_else(|| Error::malformed("DescribeQuorum", &"the response has no partition"))?;
        Error::check(state.error_code, state.error_message.as_deref())?;
        let mut endpoints = Vec::new();
        for node in &response.nodes {
            for it in &node.listeners {
                let endpoint =
                    VoterEndpoint { listener: it.name.to_string(), host: it.host.to_string(), port: it.port };
                endpoints.push((node.node_id.0, endpoint));
            }
        }
        Ok(Quorum { state, endpoints })
    }

    pub async fn add_voter(&self, id: i32, directory_id: Uuid, endpoints: &[VoterEndpoint]) -> Result<()> {
        let listener = |it: &VoterEndpoint| {
            Listener::default().with_name(text(&it.listener)).with_host(text(&it.host)).with_port(it.port)
        };
        let request = |_| {
            AddRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_timeout_ms(millis(self.limit(self.deadline())))
                .with_voter_id(id)
                .with_voter_directory_id(directory_id)
                .with_listeners(endpoints.iter().map(listener).collect())
                .with_ack_when_committed(true)
        };
        let call = self.call("addRaftVoter", To::Any);
        let response = call.send_with(&request, &|response| controller_code(response.error_code)).await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }

    pub async fn remove_voter(&self, id: i32, directory_id: Uuid) -> Result<()> {
        let request = |_| {
            RemoveRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_voter_id(id)
                .with_voter_directory_id(directory_id)
        };
        let call = self.call("removeRaftVoter", To::Any);
        let response = call.send_with(&request, &|response| controller_code(response.error_code)).await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }
}

/// Maps the quorum APIs' NOT_LEADER_OR_FOLLOWER to NOT_CONTROLLER, so that the call is retried.
fn controller_code(code: i16) -> i16 {
    if code == codes::NOT_LEADER_OR_FOLLOWER { codes::NOT_CONTROLLER } else { code }
}
