//! `--describe`: a share group's offsets, members or state.

use ottla_client::admin::groups::GroupDescription;
use ottla_client::{Client, Node};

use crate::failure::{Outcome, executed};
use crate::groups::partitions::assignment;
use crate::groups::print_error;
use crate::groups::table::Width::{AtLeast, Fixed};
use crate::groups::table::{cell, table};
use crate::jopt::Options;

pub(super) async fn print(client: &Client, options: &Options, ids: Vec<String>) -> Outcome {
    let mut groups = Vec::new();
    for id in ids {
        groups.push(client.describe_share_group(&id).await.map_err(executed)?);
    }
    groups.sort_by_cached_key(|group| group.id.clone());
    for group in &mut groups {
        if options.has("members") {
            remark_on_state(group);
            group.members.sort_by_cached_key(|member| member.id.clone());
            if group.state != "Dead" && !group.members.is_empty() {
                outln!("\n{}", members(group, options));
            }
        } else if options.has("state") {
            remark_on_state(group);
            outln!("\n{}", state(group, options));
        } else {
            outln!("\n{}", offsets(client, &group.id, options).await?);
        }
    }
    Ok(())
}

fn remark_on_state(GroupDescription { id, state, .. }: &GroupDescription) {
    match state.as_str() {
        "Dead" => print_error(format_args!("Share group '{id}' does not exist.")),
        "Empty" => errln!("\nShare group '{id}' has no active members."),
        _ => {}
    }
}

async fn offsets(client: &Client, group: &str, options: &Options) -> Outcome<String> {
    let offsets = client.share_offsets(group).await?;
    if offsets.is_empty() {
        return Ok(format!("Share group '{group}' has no offset information."));
    }
    let columns = [
        ("GROUP", AtLeast(15)),
        ("TOPIC", AtLeast(15)),
        ("PARTITION", Fixed(10)),
        ("LEADER-EPOCH", Fixed(13).only_if(options.has("verbose"))),
        ("START-OFFSET", Fixed(13)),
        ("LAG", Fixed(0)),
    ];
    let rows = offsets.into_iter().map(|(partition, it)| {
        vec![
            group.to_owned(),
            partition.topic,
            partition.partition.to_string(),
            cell(it.leader_epoch),
            cell(it.start_offset),
            cell(it.lag),
        ]
    });
    Ok(table(&columns, &Vec::from_iter(rows)))
}

fn members(group: &GroupDescription, options: &Options) -> String {
    let columns = [
        ("GROUP", AtLeast(15)),
        ("CONSUMER-ID", AtLeast(15)),
        ("HOST", AtLeast(15)),
        ("CLIENT-ID", AtLeast(15)),
        ("#PARTITIONS", Fixed(12)),
        ("MEMBER-EPOCH", Fixed(13).only_if(options.has("verbose"))),
        ("ASSIGNMENT", Fixed(0)),
    ];
    let rows = group.members.iter().map(|member| {
        vec![
            group.id.clone(),
            member.id.clone(),
            member.host.clone(),
            member.client_id.clone(),
            member.assignment.partition_count().to_string(),
            cell(member.epoch),
            assignment(&member.assignment.partitions()).unwrap_or_default(),
        ]
    });
    table(&columns, &Vec::from_iter(rows))
}

fn state(group: &GroupDescription, options: &Options) -> String {
    let columns = [
        ("GROUP", AtLeast(15)),
        ("COORDINATOR (ID)", AtLeast(25)),
        ("STATE", Fixed(15)),
        ("GROUP-EPOCH", Fixed(12).only_if(options.has("verbose"))),
        ("ASSIGNMENT-EPOCH", Fixed(17).only_if(options.has("verbose"))),
        ("#MEMBERS", Fixed(0)),
    ];
    let Node { host, port, id, .. } = &group.coordinator;
    let row = vec![
        group.id.clone(),
        format!("{host}:{port}  ({id})"),
        group.state.clone(),
        cell(group.epoch),
        cell(group.target_epoch),
        group.members.len().to_string(),
    ];
    table(&columns, &[row])
}
