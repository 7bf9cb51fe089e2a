//! Compares our assignors with the results of Kafka's own classes, which `scripts/compat assignor-oracle` writes into a
//! file.

use ottla_base::ids::Uuid;
use ottla_coordinator::group::consumer::assignor::{Assignor, Subscriber};
use ottla_coordinator::group::modern::Partitions;
use ottla_coordinator::group::share;
use ottla_coordinator::group::streams::api::TaskOffset;
use ottla_coordinator::group::streams::assignor::{AssignmentMemberSpec, ConfiguredSubtopology, assign};
use ottla_coordinator::group::streams::tasks::{Role, Task, Tasks};
use std::collections::HashMap;
use std::io::{BufRead, BufReader};

struct Member {
    id: String,
    instance_id: String,
    topics: [Vec<String>; 2],
    before: Partitions,
    expected: Partitions,
}

fn id(hex: &str) -> Uuid {
    Uuid::from_u128(u128::from_str_radix(hex, 16).unwrap())
}

/// Parses a list of topic ids with their partitions, such as `id,0,1 id,7`.
fn partitions(text: &str) -> Partitions {
    let topic = |text: &str| {
        let mut words = text.split(',');
        (id(words.next().unwrap()), words.map(|number| number.parse().unwrap()).collect())
    };
    Partitions::listed(&text.split_whitespace().map(topic).collect::<Vec<_>>(), 0)
}

type Topics = HashMap<String, (Uuid, usize)>;

fn of_consumers(assignor: Assignor, is_homogeneous: bool, members: &[Member], topics: &Topics) -> Vec<Partitions> {
    let subscribers = members.iter().map(|member| Subscriber {
        id: &member.id,
        instance_id: Some(member.instance_id.as_str()).filter(|id| !id.is_empty()),
        topics: [&member.topics[0], &member.topics[1]],
        before: &member.before,
    });
    assignor.assign(&subscribers.collect::<Vec<_>>(), is_homogeneous, &|name| topics.get(name).copied())
}

fn of_share_group(members: &[Member], topics: &Topics) -> Vec<Partitions> {
    let all = Partitions::of(&mut topics.values().flat_map(|&(id, count)| (0..count as i32).map(move |at| (id, at))));
    let subscribers =
        members.iter().map(|it| share::assignor::Subscriber { id: &it.id, topics: &it.topics[0], before: &it.before });
    share::assignor::assign(&subscribers.collect::<Vec<_>>(), &|name| {
        topics.get(name).map_or(&[], |(id, _)| all.of_topic(*id))
    })
}

#[test]
#[ignore = "needs a JVM's cases: scripts/compat assignor-oracle runs it"]
fn our_assignors_assign_as_kafkas() {
    let file = std::fs::File::open(std::env::var("OTTLA_ASSIGNOR_CASES").unwrap()).unwrap();
    let (mut topics, mut members, mut asked, mut wrong) = (HashMap::new(), Vec::new(), 0, Vec::new());
    for (number, line) in (1..).zip(BufReader::new(file).lines().map(Result::unwrap)) {
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["topic", name, hex, count] => drop(topics.insert(name.to_owned(), (id(hex), count.parse().unwrap()))),
            ["member", id, instance_id, names, matched, before, expected] => members.push(Member {
                id: id.to_owned(),
                instance_id: instance_id.to_owned(),
                topics: [names, matched].map(|names| names.split_whitespace().map(str::to_owned).collect()),
                before: partitions(before),
                expected: partitions(expected),
            }),
            ["assign", assignor, is_homogeneous] => {
                let targets = match Assignor::named(assignor) {
                    Some(assignor) => of_consumers(assignor, is_homogeneous == "true", &members, &topics),
                    None => of_share_group(&members, &topics),
                };
                if !targets.iter().eq(members.iter().map(|member| &member.expected)) {
                    wrong.push(format!("line {number}: {line}, {} members, {} topics", members.len(), topics.len()));
                }
                asked += 1;
                topics.clear();
                members.clear();
            }
            _ => panic!("line {number}: {line}"),
        }
    }
    assert!(asked > 0 && wrong.is_empty(), "{} of {asked} differ: {:#?}", wrong.len(), &wrong[..wrong.len().min(20)]);
}

/// Parses a space-separated list of `subtopology,partition` or `subtopology,partition,offset`.
fn task_offsets(text: &str) -> Vec<TaskOffset> {
    let one = |text: &str| {
        let words: Vec<&str> = text.split(',').collect();
        let offset = words.get(2).map_or(0, |offset| offset.parse().unwrap());
        TaskOffset { subtopology: words[0].to_owned(), partition: words[1].parse().unwrap(), offset }
    };
    text.split_whitespace().map(one).collect()
}

fn tasks(active: &str, standby: &str) -> Tasks {
    let task =
        |role, it: TaskOffset| Task { role, subtopology: it.subtopology.into(), partition: it.partition, epoch: 0 };
    let of = |role, text| task_offsets(text).into_iter().map(move |it| task(role, it));
    Tasks::new(of(Role::Active, active).chain(of(Role::Standby, standby)).collect())
}

#[test]
#[ignore = "needs a JVM's cases: scripts/compat assignor-oracle runs it"]
fn our_task_assignor_assigns_as_kafkas() {
    let text = std::fs::read_to_string(std::env::var("OTTLA_ASSIGNOR_CASES").unwrap()).unwrap();
    let (mut parts, mut members, mut results) = (Vec::new(), Vec::new(), Vec::new());
    for line in text.lines() {
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["subtopology", id, tasks, is_stateful] => {
                parts.push(ConfiguredSubtopology {
                    id: id.to_owned(),
                    tasks: tasks.parse().unwrap(),
                    is_stateful: is_stateful == "true",
                });
            }
            ["member", id, process_id, active, standby, offsets, to_run, to_copy] => {
                members.push((id, process_id, tasks(active, standby), task_offsets(offsets), tasks(to_run, to_copy)));
            }
            ["assign", standbys] => {
                let runners = members.iter().map(|(id, process_id, assigned, offsets, _)| AssignmentMemberSpec {
                    id,
                    process_id,
                    assigned,
                    offsets,
                });
                let targets =
                    assign(&runners.collect::<Vec<_>>(), &std::mem::take(&mut parts), standbys.parse().unwrap());
                results.push((members.len(), targets.into_iter().eq(members.drain(..).map(|member| member.4))));
            }
            _ => panic!("{line}"),
        }
    }
    let wrong: Vec<_> = results.iter().enumerate().filter(|(_, (_, is_equal))| !is_equal).collect();
    assert!(!results.is_empty() && wrong.is_empty(), "(group, members) that differ: {wrong:?}");
}
