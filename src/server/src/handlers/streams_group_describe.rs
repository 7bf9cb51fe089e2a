//! StreamsGroupDescribe (key 89), versions 0–1.
//!
//! Behaviour
//! - A group with a topic that the caller may not describe is rejected entirely.
//! - The groups that the caller may not describe come first.
//! - While the group is ready, internal topics are shown with the partitions that they have, else as the application has named them.
//! Versions
//! - 1: the assignor; the description of the topology, of which none is ever stored (KIP-1331).

use super::encoded_list::{EncodedList, Position};
use super::{RequestContext, ResponseBudget, text, typed_api};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::streams::api::TaskOffset;
use ottla_coordinator::group::streams::tasks::Tasks;
use ottla_coordinator::group::streams::topology::{InternalTopic, Subtopology, topic_names};
use ottla_coordinator::group::streams::{ConfiguredTopology, StreamsGroup, StreamsGroupMember, assignor};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::streams_group_describe_response::{self as wire_response, DescribedGroup};
use ottla_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, TopicName};

typed_api!(#[frequent] "StreamsGroupDescribe", 0..=1, StreamsGroupDescribeRequest, handle; Describe Group, Describe Topic);

/// `TopologyDescriptionStatus`.
const NOT_STORED: i8 = 1;

async fn handle(context: RequestContext, request: StreamsGroupDescribeRequest) -> EncodedList {
    let mut groups = EncodedList::new(&context, &StreamsGroupDescribeResponse::default());
    let mut budget = ResponseBudget::new(&context);
    for id in &request.group_ids {
        let found = Box::pin(find(&context, id, &mut budget)).await;
        let steps = found.as_ref().map_or(0, StreamsGroup::steps_to_describe);
        let add = || {
            let mut group = match found.and_then(|group| admit(&context, group, &mut budget)) {
                Ok(group) => described(&group),
                Err(ApiError { error, message }) => {
                    DescribedGroup::default().with_error_code(error.code()).with_error_message(message.map(text))
                }
            };
            group.group_id = text(id.as_str()).into();
            if group.error_code == 0 && request.include_authorized_operations {
                group.authorized_operations = context.authorized_operations(Resource::Group(id));
            }
            if group.error_code == 0 && request.include_topology_description {
                group.topology_description_status = NOT_STORED;
            }
            let is_denied = group.error_code == KafkaError::GroupAuthorizationFailed.code();
            let alone = StreamsGroupDescribeResponse::default().with_groups(vec![group]);
            groups.add_item_of(if is_denied { Position::Early } else { Position::Late }, &alone);
        };
        context.node().groups.make_response(steps, add).await;
    }
    groups
}

async fn find(context: &RequestContext, id: &str, budget: &mut ResponseBudget) -> Result<StreamsGroup, ApiError> {
    let groups = &context.node().groups;
    if !groups.has_streams_protocol() {
        return Err(ApiError::bare(KafkaError::UnsupportedVersion));
    }
    context.authorize(Operation::Describe, Resource::Group(id)).map_err(ApiError::bare)?;
    budget.admit_group(id).await?;
    groups.describe_streams_group(id).await
}

/// Charges a group to `budget`. The caller must be allowed to describe its topics.
fn admit(context: &RequestContext, group: StreamsGroup, budget: &mut ResponseBudget) -> Result<StreamsGroup, ApiError> {
    budget.use_up(group.bytes());
    for name in group.topology().into_iter().flat_map(|topology| topic_names(topology)) {
        context.authorize(Operation::Describe, Resource::Topic(name)).map_err(|error| {
            ApiError::new(error, "The described group uses topics that the client is not authorized to describe.")
        })?;
    }
    Ok(group)
}

fn described(group: &StreamsGroup) -> DescribedGroup {
    let topology = group.topology().map(|topology| {
        let ids = topology.subtopologies.iter().map(|part| part.subtopology_id.as_str());
        let parts = order(ids.collect()).map(|at| subtopology(&topology.subtopologies[at], group.ready_topology()));
        wire_response::Topology::default().with_epoch(topology.epoch).with_subtopologies(Some(parts.collect()))
    });
    DescribedGroup::default()
        .with_group_state(text(group.state().name()))
        .with_group_epoch(group.epoch)
        .with_assignment_epoch(group.assignment_epoch)
        .with_topology(topology)
        .with_members(group.members.values().map(|it| member(group, it)).collect())
        .with_assignor_name(Some(text(assignor::NAME)))
}

/// Returns the indexes of `names` in alphabetical order.
fn order(names: Vec<&str>) -> impl Iterator<Item = usize> {
    let mut places: Vec<(&str, usize)> = names.into_iter().zip(0..).collect();
    places.sort_unstable();
    places.into_iter().map(|(_, at)| at)
}

fn subtopology(part: &Subtopology, configured: Option<&ConfiguredTopology>) -> wire_response::Subtopology {
    let names = |names: &[String]| {
        let mut names: Vec<TopicName> =
            order(names.iter().map(String::as_str).collect()).map(|at| text(&names[at]).into()).collect();
        if configured.is_some() {
            names.dedup();
        }
        names
    };
    let topic = |topic: &InternalTopic| {
        let mut topic_configs: Vec<_> = topic.topic_configs.iter().map(|it| pair(&it.key, &it.value)).collect();
        if configured.is_some() {
            ottla_java::hash_order(&mut topic_configs, key_hash);
        }
        let partitions = configured.map_or(topic.partitions, |configured| configured.partitions_of(topic));
        wire_response::TopicInfo::default()
            .with_name(text(&topic.name).into())
            .with_partitions(partitions)
            .with_replication_factor(topic.replication_factor)
            .with_topic_configs(topic_configs)
    };
    let topics =
        |all: &[InternalTopic]| order(all.iter().map(|it| &*it.name).collect()).map(|at| topic(&all[at])).collect();
    wire_response::Subtopology::default()
        .with_subtopology_id(text(&part.subtopology_id))
        .with_source_topics(names(&part.source_topics))
        .with_repartition_sink_topics(names(&part.repartition_sink_topics))
        .with_state_changelog_topics(topics(&part.state_changelog_topics))
        .with_repartition_source_topics(topics(&part.repartition_source_topics))
}

fn member(group: &StreamsGroup, member: &StreamsGroupMember) -> wire_response::Member {
    let profile = &member.metadata;
    let reported = group.task_offsets(&member.id);
    let mut client_tags: Vec<_> = profile.client_tags.iter().map(|tag| pair(&tag.key, &tag.value)).collect();
    ottla_java::hash_order(&mut client_tags, key_hash);
    let user_endpoint = profile
        .user_endpoint
        .as_ref()
        .map(|endpoint| wire_response::Endpoint::default().with_host(text(&endpoint.host)).with_port(endpoint.port));
    wire_response::Member::default()
        .with_member_id(text(&*member.id))
        .with_member_epoch(member.current.epoch)
        .with_instance_id(profile.instance_id.as_ref().map(text))
        .with_rack_id(profile.rack_id.as_ref().map(text))
        .with_client_id(text(&profile.client_id))
        .with_client_host(text(&profile.client_host))
        .with_topology_epoch(profile.topology_epoch)
        .with_process_id(text(&profile.process_id))
        .with_user_endpoint(user_endpoint)
        .with_client_tags(client_tags)
        .with_task_offsets(offsets(reported.map_or(&[], |it| &it.offsets)))
        .with_task_end_offsets(offsets(reported.map_or(&[], |it| &it.end_offsets)))
        .with_assignment(assignment(&member.current.assigned))
        .with_target_assignment(assignment(group.target(&member.id)))
}

fn assignment(tasks: &Tasks) -> wire_response::Assignment {
    let entry = |(id, partitions): (String, _)| {
        wire_response::TaskIds::default().with_subtopology_id(text(id)).with_partitions(partitions)
    };
    let [active_tasks, standby_tasks, warmup_tasks] = tasks.lists().map(|list| list.into_iter().map(entry).collect());
    wire_response::Assignment::default()
        .with_active_tasks(active_tasks)
        .with_standby_tasks(standby_tasks)
        .with_warmup_tasks(warmup_tasks)
}

fn offsets(all: &[TaskOffset]) -> Vec<wire_response::TaskOffset> {
    let one = |TaskOffset { subtopology, partition, offset }: &TaskOffset| {
        wire_response::TaskOffset::default()
            .with_subtopology_id(text(subtopology))
            .with_partition(*partition)
            .with_offset(*offset)
    };
    all.iter().map(one).collect()
}

fn pair(key: &str, value: &str) -> wire_response::KeyValue {
    wire_response::KeyValue::default().with_key(text(key)).with_value(text(value))
}

fn key_hash(pair: &wire_response::KeyValue) -> i32 {
    ottla_java::string_hash(&pair.key)
}
