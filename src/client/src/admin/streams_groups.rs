//! Describes streams groups (KIP-1071). Listing, deletion and offsets use the same APIs as consumer groups.

use super::missing_result;
use crate::{Client, Error, Node, Result, To, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::streams_group_describe_response::{DescribedGroup, Subtopology};
use ottla_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

/// Whether the description includes the topology's nodes (KIP-1331).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopologyNodes {
    Without,
    With,
}

#[derive(Clone, Debug)]
pub struct StreamsGroupDescription {
    pub coordinator: Node,
    pub topology_epoch: i32,
    pub subtopologies: Vec<Subtopology>,
    /// The rest of the coordinator's response.
    pub group: DescribedGroup,
}

impl Client {
    pub async fn describe_streams_group(&self, group: &str, nodes: TopologyNodes) -> Result<StreamsGroupDescription> {
        let request = |_| {
            StreamsGroupDescribeRequest::default()
                .with_group_ids(vec![text(group).into()])
                .with_include_topology_description(nodes == TopologyNodes::With)
        };
        let code =
            |response: &StreamsGroupDescribeResponse| response.groups.first().map_or(codes::NONE, |it| it.error_code);
        let call = self.broker_call("describeStreamsGroups", To::Coordinator(group))?;
        let mut described = call.send_with(&request, &code).await?.groups.pop().ok_or_else(missing_result)?;
        Error::check(described.error_code, described.error_message.as_deref())?;
        let topology = described.topology.take();
        let topology =
            topology.ok_or_else(|| Error::new("java.lang.IllegalStateException", "Topology information is missing"))?;
        Ok(StreamsGroupDescription {
            coordinator: self.coordinator(group).await?,
            topology_epoch: topology.epoch,
            subtopologies: topology.subtopologies.unwrap_or_default(),
            group: described,
        })
    }
}
