//! `--describe`: a group's offsets, members or state.

use std::collections::BTreeSet;

use ottla_client::admin::groups::GroupDescription;
use ottla_client::admin::member_description::MemberDescription;
use ottla_client::{Client, Error, Node, TopicPartition};

use crate::failure::{Outcome, executed, rethrown};
use crate::groups::partitions::{LATEST, assignment, leaders, offsets_at};
use crate::groups::table::Width::{AtLeast, Fixed};
use crate::groups::table::{cell, table};
use crate::jopt::Options;

pub(super) async fn print(client: &Client, options: &Options, ids: Vec<String>) -> Outcome {
    let mut groups = Vec::new();
    for id in ids {
        groups.push(client.describe_consumer_group(&id).await.map_err(executed)?);
    }
    groups.sort_by_cached_key(|group| group.id.clone());
    for group in &groups {
        let table = if options.has("members") {
            Some(members(group, options))
        } else if group.state == "Dead" {
            None
        } else if options.has("state") {
            Some(state(group, options))
        } else {
            offsets(client, group, options).await?
        };
        remark_on_state(group)?;
        if let Some(table) = table {
            outln!("\n{table}");
        }
    }
    Ok(())
}

fn remark_on_state(GroupDescription { id, state, .. }: &GroupDescription) -> Outcome {
    match state.as_str() {
        "Stable" => {}
        "Dead" => outln!("\nError: Consumer group '{id}' does not exist."),
        "Empty" => errln!("\nConsumer group '{id}' has no active members."),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            errln!("\nWarning: Consumer group '{id}' is rebalancing.");
        }
        _ => return Err(Error::kafka(format!("Expected a valid consumer group state, but found '{state}'.")).into()),
    }
    Ok(())
}

/// Formats the offsets table. Returns `None` for a group without partitions.
async fn offsets(client: &Client, group: &GroupDescription, options: &Options) -> Outcome<Option<String>> {
    let committed = client.committed_offsets(&group.id, None).await.map_err(rethrown)?;
    let owned = with_owners(group, committed.keys().collect());
    let mut led: Vec<_> = owned.iter().map(|(partition, _)| partition.clone()).collect();
    let leaders = leaders(client, &led).await?;
    led.retain(|partition| matches!(leaders.get(partition), Some(Some(_))));
    let ends = offsets_at(client, &led, LATEST).await?;
    let rows = owned.iter().map(|&(ref partition, owner)| {
        let (committed, end) = (committed.get(partition), ends.get(partition));
        vec![
            group.id.clone(),
            partition.topic.clone(),
            partition.partition.to_string(),
            cell(committed.map(|it| it.leader_epoch).filter(|epoch| *epoch >= 0)),
            cell(committed.map(|it| it.offset)),
            cell(end),
            cell(committed.zip(end).map(|(it, end)| end.wrapping_sub(it.offset))),
            cell(owner.map(|it| &it.id)),
            cell(owner.map(|it| &it.host)),
            cell(owner.map(|it| &it.client_id)),
        ]
    });
    let columns = [
        ("GROUP", AtLeast(15)),
        ("TOPIC", AtLeast(15)),
        ("PARTITION", Fixed(10)),
        ("LEADER-EPOCH", Fixed(15).only_if(options.has("verbose"))),
        ("CURRENT-OFFSET", Fixed(15)),
        ("LOG-END-OFFSET", Fixed(15)),
        ("LAG", Fixed(15)),
        ("CONSUMER-ID", AtLeast(15)),
        ("HOST", AtLeast(15)),
        ("CLIENT-ID", Fixed(0)),
    ];
    Ok((!owned.is_empty()).then(|| table(&columns, &Vec::from_iter(rows))))
}

/// Pairs partitions with their members, largest assignment first. Unassigned partitions with an offset come last.
fn with_owners<'a>(
    group: &'a GroupDescription,
    mut committed: BTreeSet<&TopicPartition>,
) -> Vec<(TopicPartition, Option<&'a MemberDescription>)> {
    let mut members: Vec<_> = group.members.iter().collect();
    members.sort_by_cached_key(|member| std::cmp::Reverse(member.assignment.partition_count()));
    let mut owned = Vec::new();
    for member in members {
        for partition in BTreeSet::from_iter(member.assignment.partitions()) {
            committed.remove(&partition);
            owned.push((partition, Some(member)));
        }
    }
    owned.extend(committed.into_iter().map(|partition| (partition.clone(), None)));
    owned
}

fn members(group: &GroupDescription, options: &Options) -> String {
    let (members, verbose) = (&group.members, options.has("verbose"));
    let is_migrating = [true, false].iter().all(|upgraded| members.iter().any(|it| it.upgraded == Some(*upgraded)));
    let columns = [
        ("GROUP", AtLeast(15)),
        ("CONSUMER-ID", AtLeast(15)),
        ("GROUP-INSTANCE-ID", AtLeast(17).only_if(members.iter().any(|it| !it.instance_id.is_empty()))),
        ("HOST", AtLeast(15)),
        ("CLIENT-ID", AtLeast(15)),
        // Kafka prints a space after this column even when it is the last.
        ("#PARTITIONS", Fixed(if verbose { 15 } else { 16 })),
        ("CURRENT-EPOCH", Fixed(15).only_if(verbose)),
        ("CURRENT-ASSIGNMENT", AtLeast(20).only_if(verbose)),
        ("TARGET-EPOCH", Fixed(15).only_if(verbose)),
        ("TARGET-ASSIGNMENT", AtLeast(20).only_if(verbose)),
        ("UPGRADED", Fixed(0).only_if(verbose && is_migrating)),
    ];
    let rows = members.iter().map(|member| {
        vec![
            group.id.clone(),
            member.id.clone(),
            member.instance_id.clone(),
            member.host.clone(),
            member.client_id.clone(),
            member.assignment.partition_count().to_string(),
            cell(member.epoch),
            cell(assignment(&member.assignment.partitions())),
            cell(group.target_epoch),
            cell(assignment(&member.target_assignment.partitions())),
            cell(member.upgraded),
        ]
    });
    table(&columns, &Vec::from_iter(rows))
}

fn state(group: &GroupDescription, options: &Options) -> String {
    let columns = [
        ("GROUP", AtLeast(15)),
        ("COORDINATOR (ID)", AtLeast(25)),
        ("ASSIGNMENT-STRATEGY", Fixed(20)),
        ("STATE", Fixed(20)),
        ("GROUP-EPOCH", Fixed(15).only_if(options.has("verbose"))),
        ("TARGET-ASSIGNMENT-EPOCH", Fixed(25).only_if(options.has("verbose"))),
        ("#MEMBERS", Fixed(0)),
    ];
    let Node { host, port, id, .. } = &group.coordinator;
    let row = vec![
        group.id.clone(),
        format!("{host}:{port}  ({id})"),
        cell(Some(&group.assignor).filter(|name| !name.is_empty())),
        group.state.clone(),
        cell(group.epoch),
        cell(group.target_epoch),
        group.members.len().to_string(),
    ];
    table(&columns, &[row])
}
