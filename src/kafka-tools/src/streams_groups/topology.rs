//! `--describe --topology` (KIP-1331), in the layout of `Topology.describe()` in Kafka Streams.

use std::collections::BTreeSet;

use ottla_client::StrBytes;
use ottla_protocol::messages::streams_group_describe_response::{
    DescribedGroup, TopologyDescription, TopologyDescriptionNode as Node,
};

use crate::jdk;

/// The protocol codes for the status of a topology description.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;
const ERROR: i8 = 2;
const AVAILABLE: i8 = 3;
/// The protocol codes for the type of a topology node.
const SOURCE: i8 = 1;
const PROCESSOR: i8 = 2;
const SINK: i8 = 3;

#[derive(Debug, thiserror::Error)]
pub(super) enum TopologyError {
    #[error("No topology description is stored for streams group '{group_id}'.")]
    NotStored { group_id: String },
    #[error(
        "The broker failed to fetch the topology description for streams group '{group_id}'. See the broker logs for \
         details."
    )]
    BrokerFailed { group_id: String },
    #[error("No topology description is available for streams group '{group_id}' (status: NOT_REQUESTED).")]
    NotRequested { group_id: String },
    #[error("No topology description is available for streams group '{group_id}' (status: {status}).")]
    Unavailable { group_id: String, status: i8 },
    #[error("Unknown topology node type: {0}")]
    UnknownNodeType(i8),
}

pub(super) fn text(group: &DescribedGroup) -> Result<String, TopologyError> {
    let id = &group.group_id;
    match (group.topology_description_status, &group.topology_description) {
        (AVAILABLE, Some(topology)) => of_topology(topology),
        (NOT_STORED, _) => Err(TopologyError::NotStored { group_id: id.to_string() }),
        (ERROR, _) => Err(TopologyError::BrokerFailed { group_id: id.to_string() }),
        (NOT_REQUESTED, _) => Err(TopologyError::NotRequested { group_id: id.to_string() }),
        (status, _) => Err(TopologyError::Unavailable { group_id: id.to_string(), status }),
    }
}

fn of_topology(
    TopologyDescription { subtopologies, global_stores, .. }: &TopologyDescription,
) -> Result<String, TopologyError> {
    let parts = subtopologies.iter().map(|it| (it.subtopology_id.to_string(), Vec::from_iter(&it.nodes)));
    let stores = global_stores.iter().zip(subtopologies.len()..).map(|(it, number)| {
        (format!("{number} for global store (will not generate tasks)"), vec![&it.source, &it.processor])
    });
    let mut text = "Topologies:\n".to_owned();
    for (title, nodes) in parts.chain(stores) {
        let lines: Result<String, TopologyError> = nodes.iter().map(|node| of_node(node, &nodes)).collect();
        text += &format!("   Sub-topology: {title}\n{}\n", lines?);
    }
    Ok(text)
}

fn of_node(node: &Node, all: &[&Node]) -> Result<String, TopologyError> {
    let Node { name, .. } = node;
    let before = arrow("<--", all.iter().filter(|it| it.successors.contains(name)).map(|it| &it.name));
    let after = arrow("-->", &node.successors);
    Ok(match node.node_type {
        SOURCE => format!(
            "    Source: {name} (topics: {})\n{after}",
            jdk::list(sorted(node.source_topics.iter().map(|topic| &topic.0)))
        ),
        PROCESSOR => format!("    Processor: {name} (stores: {})\n{after}{before}", jdk::list(sorted(&node.stores))),
        SINK => format!(
            "    Sink: {name} (topic: {})\n{before}",
            node.sink_topic.as_ref().map_or("null", |topic| topic.as_str())
        ),
        other => return Err(TopologyError::UnknownNodeType(other)),
    })
}

fn arrow<'a>(arrow: &str, names: impl IntoIterator<Item = &'a StrBytes>) -> String {
    let names = sorted(names);
    format!("      {arrow} {}\n", if names.is_empty() { "none".to_owned() } else { jdk::join(names, ", ") })
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a StrBytes>) -> BTreeSet<&'a str> {
    names.into_iter().map(StrBytes::as_str).collect()
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::streams_group_describe_response::{
        TopologyDescriptionGlobalStore, TopologyDescriptionSubtopology,
    };

    use super::*;

    /// Builds a topology node. `uses` has the names of its topics or state stores.
    fn node(node_type: i8, name: &str, uses: &[&str], successors: &[&str]) -> Node {
        let texts = |names: &[&str]| Vec::from_iter(names.iter().copied().map(ottla_client::text));
        Node::default()
            .with_name(ottla_client::text(name))
            .with_node_type(node_type)
            .with_source_topics(texts(uses).into_iter().map(Into::into).collect())
            .with_sink_topic(texts(uses).pop().map(Into::into))
            .with_stores(texts(uses))
            .with_successors(texts(successors))
    }

    #[test]
    fn nodes_are_printed_with_their_neighbours_and_global_stores_come_last() {
        let nodes = vec![
            node(SOURCE, "read", &["b", "a"], &["write", "count"]),
            node(PROCESSOR, "count", &["counts"], &["write"]),
            node(SINK, "write", &["out"], &[]),
        ];
        let (source, processor) = (node(SOURCE, "load", &["rates"], &["keep"]), node(PROCESSOR, "keep", &[], &[]));
        let topology = TopologyDescription::default()
            .with_subtopologies(vec![
                TopologyDescriptionSubtopology::default()
                    .with_subtopology_id(ottla_client::text("0"))
                    .with_nodes(nodes),
            ])
            .with_global_stores(vec![
                TopologyDescriptionGlobalStore::default().with_source(source).with_processor(processor),
            ]);
        let group = DescribedGroup::default()
            .with_topology_description(Some(topology))
            .with_topology_description_status(AVAILABLE);
        let expected = "Topologies:
   Sub-topology: 0
    Source: read (topics: [a, b])
      --> count, write
    Processor: count (stores: [counts])
      --> write
      <-- read
    Sink: write (topic: out)
      <-- count, read

   Sub-topology: 1 for global store (will not generate tasks)
    Source: load (topics: [rates])
      --> keep
    Processor: keep (stores: [])
      --> none
      <-- load

";
        assert_eq!(text(&group).unwrap(), expected);
    }
}
