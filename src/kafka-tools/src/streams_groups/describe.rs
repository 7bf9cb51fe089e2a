//! `--describe`: a streams group's offsets, members, state or topology.

use ottla_client::admin::streams_groups::{StreamsGroupDescription, TopologyNodes};
use ottla_client::{Client, Node, TopicPartition};
use ottla_protocol::messages::streams_group_describe_response::{Assignment, DescribedGroup};

use super::offsets::read_topics;
use super::topology;
use crate::failure::{Exception, Failure, Outcome, executed, rethrown};
use crate::groups::partitions::{EARLIEST, LATEST, offsets_at};
use crate::groups::print_error;
use crate::groups::table::Width::{AtLeast, Fixed};
use crate::groups::table::{cell, table};
use crate::jdk;
use crate::jopt::Options;

pub(super) async fn print(client: &Client, options: &Options, ids: Vec<String>) -> Outcome {
    let nodes = if options.has("topology") { TopologyNodes::With } else { TopologyNodes::Without };
    let mut outcome = Ok(());
    for id in ids {
        let described = client.describe_streams_group(&id, nodes).await.map_err(executed)?;
        let group = &described.group;
        if options.has("topology") {
            match topology::text(group) {
                Ok(text) => outln!("{text}"),
                Err(why) => {
                    print_error(why);
                    outcome = Err(Failure::Exit(1));
                }
            }
        } else if options.has("state") {
            remark_on_state(group);
            outln!("{}", state(&described, options));
        } else if group.group_state.as_str() != "Dead" && !group.members.is_empty() {
            remark_on_state(group);
            let table = match options.has("members") {
                true => members(&described, options),
                false => offsets(client, &described, options).await?,
            };
            outln!("{table}");
        }
    }
    outcome
}

fn remark_on_state(DescribedGroup { group_id, group_state, .. }: &DescribedGroup) {
    let group_id = group_id.as_str();
    match group_state.as_str() {
        "Dead" => print_error(format_args!("Streams group '{group_id}' does not exist.")),
        "Empty" => print_error(format_args!("Streams group '{group_id}' has no active members.")),
        _ => {}
    }
}

async fn offsets(client: &Client, described: &StreamsGroupDescription, options: &Options) -> Outcome<String> {
    let (id, partitions) = (described.group.group_id.as_str(), active_partitions(described)?);
    let starts = offsets_at(client, &partitions, EARLIEST).await?;
    let ends = offsets_at(client, &partitions, LATEST).await?;
    let committed = client.committed_offsets(id, None).await.map_err(rethrown)?;
    let rows = partitions.iter().map(|partition| {
        let (committed, end) = (committed.get(partition), ends[partition]);
        vec![
            id.to_owned(),
            partition.topic.clone(),
            partition.partition.to_string(),
            cell(committed.map(|it| it.offset)),
            cell(committed.map(|it| it.leader_epoch).filter(|epoch| *epoch >= 0)),
            end.to_string(),
            end.wrapping_sub(committed.map_or(starts[partition], |it| it.offset)).to_string(),
        ]
    });
    let verbose = options.has("verbose");
    let columns = [
        ("GROUP", AtLeast(15)),
        ("TOPIC", AtLeast(15)),
        ("PARTITION", Fixed(10)),
        ("CURRENT-OFFSET", Fixed(15).only_if(verbose)),
        ("LEADER-EPOCH", Fixed(15).only_if(verbose)),
        ("LOG-END-OFFSET", Fixed(15).only_if(verbose)),
        ("OFFSET-LAG", Fixed(if verbose { 15 } else { 0 })),
    ];
    Ok(table(&columns, &Vec::from_iter(rows)))
}

/// Returns the partitions that the members' active tasks read.
fn active_partitions(described: &StreamsGroupDescription) -> Result<Vec<TopicPartition>, Exception> {
    let mut partitions = Vec::new();
    for tasks in described.group.members.iter().flat_map(|member| &member.assignment.active_tasks) {
        let id = &tasks.subtopology_id;
        let subtopology = described.subtopologies.iter().find(|it| it.subtopology_id == *id);
        let subtopology = subtopology
            .ok_or_else(|| Exception::illegal_argument(format!("Subtopology {id} not found in group description!")))?;
        for topic in read_topics(subtopology) {
            partitions.extend(tasks.partitions.iter().map(|index| TopicPartition::new(topic, *index)));
        }
    }
    Ok(jdk::hash_set(partitions))
}

fn members(
    StreamsGroupDescription { group, topology_epoch, .. }: &StreamsGroupDescription,
    options: &Options,
) -> String {
    let verbose = options.has("verbose");
    let columns = [
        ("GROUP", AtLeast(15)),
        ("TARGET-ASSIGNMENT-EPOCH", Fixed(25).only_if(verbose)),
        ("TOPOLOGY-EPOCH", Fixed(14).only_if(verbose)),
        ("MEMBER", AtLeast(15)),
        ("MEMBER-PROTOCOL", Fixed(15).only_if(verbose)),
        ("MEMBER-EPOCH", Fixed(15).only_if(verbose)),
        ("PROCESS", AtLeast(15)),
        ("CLIENT-ID", AtLeast(15)),
        ("ASSIGNMENTS", Fixed(0)),
    ];
    let rows = group.members.iter().map(|member| {
        let target = if verbose { tasks(&member.target_assignment, "TARGET-") } else { String::new() };
        vec![
            group.group_id.to_string(),
            group.assignment_epoch.to_string(),
            topology_epoch.to_string(),
            member.member_id.to_string(),
            if member.is_classic { "classic" } else { "streams" }.to_owned(),
            member.member_epoch.to_string(),
            member.process_id.to_string(),
            member.client_id.to_string(),
            tasks(&member.assignment, "") + &target,
        ]
    });
    table(&columns, &Vec::from_iter(rows))
}

/// Formats tasks as `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; `, with `prefix` before each role.
fn tasks(Assignment { active_tasks, standby_tasks, warmup_tasks, .. }: &Assignment, prefix: &str) -> String {
    let roles = [("ACTIVE", active_tasks), ("STANDBY", standby_tasks), ("WARMUP", warmup_tasks)];
    let roles = roles.into_iter().filter(|(_, tasks)| !tasks.is_empty()).map(|(role, tasks)| {
        let tasks = tasks.iter().map(|it| format!("{}:[{}]; ", it.subtopology_id, jdk::join(&it.partitions, ",")));
        format!("{prefix}{role}: {}", String::from_iter(tasks))
    });
    roles.collect()
}

fn state(StreamsGroupDescription { group, coordinator, .. }: &StreamsGroupDescription, options: &Options) -> String {
    let columns = [
        ("GROUP", AtLeast(15)),
        ("COORDINATOR (ID)", AtLeast(25)),
        ("ASSIGNOR", AtLeast(15)),
        ("STATE", Fixed(25)),
        ("GROUP-EPOCH", Fixed(15).only_if(options.has("verbose"))),
        ("TARGET-ASSIGNMENT-EPOCH", Fixed(25).only_if(options.has("verbose"))),
        ("#MEMBERS", Fixed(0)),
    ];
    let Node { host, port, id, .. } = coordinator;
    let row = vec![
        group.group_id.to_string(),
        format!("{host}:{port} ({id})"),
        group.assignor_name.as_deref().unwrap_or_default().to_owned(),
        group.group_state.to_string(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    table(&columns, &[row])
}
