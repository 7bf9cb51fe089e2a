//! The nodes of a cluster: who they are, which APIs they have, and the end of their registrations.

use super::acls::Authorized;
use crate::call::Missing;
use crate::messages::describe_cluster_response::DescribeClusterBroker;
use crate::messages::{
    ApiVersionsResponse, DescribeClusterRequest, UnregisterBrokerRequest, UnregisterControllerRequest,
};
use crate::{Client, Error, Node, Result, To, codes};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fenced {
    Omit,
    Include,
}

#[derive(Clone, Debug)]
pub struct ClusterDescription {
    pub id: Option<String>,
    /// The brokers; with `bootstrap.controllers` the controllers.
    pub nodes: Vec<Node>,
    /// The ids of those among them that are fenced.
    pub fenced: Vec<i32>,
}

impl Client {
    pub async fn describe_cluster(&self, fenced: Fenced) -> Result<ClusterDescription> {
        let to_controllers = self.config().to_controllers;
        let request = DescribeClusterRequest::default()
            .with_endpoint_type(if to_controllers { 2 } else { 1 })
            .with_include_fenced_brokers(fenced == Fenced::Include);
        let oldest = if fenced == Fenced::Include { 2 } else { 0 };
        let call = self.call("listNodes", To::Any);
        let answer = match call.clone().versions(oldest..=i16::MAX).send(&request).await {
            // Before Kafka 2.8, and in some other brokers, there is only Metadata.
            Err(error) if error.code == codes::UNSUPPORTED_VERSION && !to_controllers && fenced == Fenced::Omit => {
                let id = call.metadata(Some(&[]), Missing::Leave).await?.cluster_id.map(|id| id.to_string());
                return Ok(ClusterDescription { id, nodes: self.all_nodes(), fenced: Vec::new() });
            }
            answer => answer?,
        };
        Error::check(answer.error_code, answer.error_message.as_deref())?;
        let node = |it: &DescribeClusterBroker| Node::new(it.broker_id.0, &it.host, it.port, it.rack.as_deref());
        Ok(ClusterDescription {
            id: Some(answer.cluster_id.to_string()),
            nodes: answer.brokers.iter().map(node).collect(),
            fenced: answer.brokers.iter().filter(|it| it.is_fenced).map(|it| it.broker_id.0).collect(),
        })
    }

    /// What the user may do to the cluster.
    pub async fn authorized_on_cluster(&self) -> Result<Authorized> {
        let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
        let answer = self.broker_call("listNodes", To::Any)?.send(&request).await?;
        Error::check(answer.error_code, answer.error_message.as_deref())?;
        Ok(Authorized(answer.cluster_authorized_operations))
    }

    /// Each broker with its APIs. Every address gets one attempt, so a health check fails at once where nobody listens.
    pub async fn probe_brokers(&self) -> Result<Vec<(Node, Result<Arc<ApiVersionsResponse>>)>> {
        self.call("fetchMetadata", To::Bootstrap).once().metadata(Some(&[]), Missing::Leave).await?;
        let mut probed = Vec::new();
        for node in self.all_nodes() {
            let versions = self.call("apiVersions", To::Node(node.id)).once().api_versions().await;
            probed.push((node, versions));
        }
        Ok(probed)
    }

    pub async fn unregister_broker(&self, id: i32) -> Result<()> {
        let request = |_| UnregisterBrokerRequest::default().with_broker_id(id.into());
        let answer = self.call("unregisterBroker", To::Any).send_with(&request, &|answer| answer.error_code).await?;
        Error::check(answer.error_code, answer.error_message.as_deref())
    }

    pub async fn unregister_controller(&self, id: i32) -> Result<()> {
        let request = |_| UnregisterControllerRequest { controller_id: id };
        let answer =
            self.call("unregisterController", To::Any).send_with(&request, &|answer| answer.error_code).await?;
        Error::check(answer.error_code, answer.error_message.as_deref())
    }
}
