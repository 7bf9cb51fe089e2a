//! Describes the nodes of a cluster and their API versions, and unregisters nodes.

use super::acls::Authorized;
use crate::call::MissingTopics;
use crate::{Client, Error, Node, Result, To};
use ottla_base::errors::codes;
use ottla_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_protocol::messages::{
    ApiVersionsResponse, DescribeClusterRequest, UnregisterBrokerRequest, UnregisterControllerRequest,
};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fenced {
    Omit,
    Include,
}

#[derive(Clone, Debug)]
pub struct ClusterDescription {
    pub id: Option<String>,
    /// The brokers, or the controllers if `bootstrap.controllers` is set.
    pub nodes: Vec<Node>,
    /// The ids of the fenced nodes.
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
        let response = match call.clone().versions(oldest..=i16::MAX).send(&request).await {
            // Kafka before 2.8 and some other brokers do not support DescribeCluster, so fall back to Metadata.
            Err(error) if error.code == codes::UNSUPPORTED_VERSION && !to_controllers && fenced == Fenced::Omit => {
                let id = call.metadata(Some(&[]), MissingTopics::Leave).await?.cluster_id.map(|id| id.to_string());
                return Ok(ClusterDescription { id, nodes: self.all_nodes(), fenced: Vec::new() });
            }
            response => response?,
        };
        Error::check(response.error_code, response.error_message.as_deref())?;
        let node = |it: &DescribeClusterBroker| Node::new(it.broker_id.0, &it.host, it.port, it.rack.as_deref());
        Ok(ClusterDescription {
            id: Some(response.cluster_id.to_string()),
            nodes: response.brokers.iter().map(node).collect(),
            fenced: response.brokers.iter().filter(|it| it.is_fenced).map(|it| it.broker_id.0).collect(),
        })
    }

    /// Returns the user's authorized operations on the cluster.
    pub async fn authorized_on_cluster(&self) -> Result<Authorized> {
        let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
        let response = self.broker_call("listNodes", To::Any)?.send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        Ok(Authorized(response.cluster_authorized_operations))
    }

    /// Returns each broker's API versions. Each address is tried once, so a health check fails fast on a closed port.
    pub async fn probe_brokers(&self) -> Result<Vec<(Node, Result<Arc<ApiVersionsResponse>>)>> {
        self.call("fetchMetadata", To::Bootstrap).once().metadata(Some(&[]), MissingTopics::Leave).await?;
        let mut probed = Vec::new();
        for node in self.all_nodes() {
            let versions = self.call("apiVersions", To::Node(node.id)).once().api_versions().await;
            probed.push((node, versions));
        }
        Ok(probed)
    }

    pub async fn unregister_broker(&self, id: i32) -> Result<()> {
        let request = |_| UnregisterBrokerRequest::default().with_broker_id(id.into());
        let response =
            self.call("unregisterBroker", To::Any).send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }

    pub async fn unregister_controller(&self, id: i32) -> Result<()> {
        let request = |_| UnregisterControllerRequest::default().with_controller_id(id);
        let response =
            self.call("unregisterController", To::Any).send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())
    }
}
