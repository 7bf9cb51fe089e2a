//! Scripts whose responses and records were recorded from Apache Kafka 4.3.1 (`golden/GroupRecorder.java` drives its
//! `GroupCoordinatorShard`; `golden/record` says how). What Kafka did and what happens here must be equal, record bytes
//! included.
//!
//! A script is lines `BEGIN name initial-delay-ms max-size`, then operations:
//! `JOIN token version member instance session-ms rebalance-ms type name=metadata,…` ·
//! `SYNC token member instance generation type name member=assignment,…` · `HB token member instance generation` ·
//! `LEAVE token member:instance,…` · `COMMIT token version member instance generation retention-ms
//! topic:partition:offset:epoch:metadata:topic-id,…` · `FETCH token all|topic:partition:topic-id,…
//! stable|committed` · `ODEL token topic:partition,…` · `DEL token` · `TOPICDEL token topic topic-id` · `ADVANCE
//! ms` · `REFUSE
//! error|none` · `RELOAD`. A dash is empty or null; `@5` is the member id that the JoinGroup with token 5 got. After each operation: `<` responses by token, `+` records (key and value in hex, member ids as `@n`, members sorted), `=`
//! the group as DescribeGroups shows it and the number of groups.
//!
//! The scripts avoid cases where Kafka depends on hash map order, such as which member succeeds a departed leader.

use super::fixture::Fixture;
use crate::entries::Record;
use crate::group::api::*;
use crate::group::{CoordinatorRecord, GroupConfig};
use crate::runtime::RequestToken;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_record::generated::group::CoordinatorRecordValue;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const GROUP: &str = super::fixture::G;

/// Carries out script lines.
struct Player {
    f: Fixture,
    names: BTreeMap<String, String>,
    ids: BTreeMap<String, String>,
    printed: usize,
}

impl Player {
    fn begin(line: &str) -> Player {
        let a: Vec<&str> = line.split(' ').collect();
        let config = GroupConfig {
            initial_rebalance_delay_ms: a[2].parse().unwrap(),
            max_size: a[3].parse().unwrap(),
            ..GroupConfig::default()
        };
        Player { f: Fixture::with(config), names: BTreeMap::new(), ids: BTreeMap::new(), printed: 0 }
    }

    /// Executes one line, writes its trace to `out`, and returns the responses.
    fn step(&mut self, line: &str, out: &mut String) -> BTreeMap<RequestToken, GroupResponse> {
        let a: Vec<&str> = line.split(' ').collect();
        match a[0] {
            "ADVANCE" => self.f.advance(a[1].parse().unwrap()),
            "REFUSE" => self.f.reject = KafkaError::ALL.iter().copied().find(|e| a[1] != "none" && e.name() == a[1]),
            "RELOAD" => self.f.fail_over(),
            _ => {
                let request = self.request(&a);
                self.f.send_as(RequestToken(a[1].parse().unwrap()), request);
                // Kafka does not retry when the log rejects the offset tombstones of a deleted topic.
                self.f.shard.state_mut().undeleted.clear();
            }
        }
        let responses = self.f.take_all();
        for (token, response) in &responses {
            if let GroupResponse::JoinGroup(response) = response
                && response.member_id.len() > 36
                && !self.names.contains_key(&response.member_id)
            {
                self.names.insert(response.member_id.clone(), format!("@{}", token.0));
                self.ids.insert(format!("@{}", token.0), response.member_id.clone());
            }
        }
        for (token, response) in &responses {
            writeln!(out, "< {} {}", token.0, self.format_response(response)).unwrap();
        }
        for at in self.printed..self.f.log.len() {
            writeln!(out, "+ {}", self.record(at)).unwrap();
        }
        self.printed = self.f.log.len();
        writeln!(out, "= {}", self.group()).unwrap();
        responses
    }

    fn request(&self, a: &[&str]) -> GroupRequest {
        let number = |s: &str| s.parse::<i32>().unwrap();
        match a[0] {
            "JOIN" => GroupRequest::JoinGroup(
                context(a[2]),
                JoinGroupRequest {
                    group_id: GROUP.into(),
                    member_id: self.id(a[3]),
                    group_instance_id: optional(a[4]),
                    session_timeout_ms: number(a[5]),
                    rebalance_timeout_ms: number(a[6]),
                    protocol_type: optional(a[7]).unwrap_or_default(),
                    protocols: items(a[8])
                        .map(|item| item.split_once('=').unwrap())
                        .map(|(name, metadata)| JoinGroupProtocol { name: name.into(), metadata: unhex(metadata) })
                        .collect(),
                    reason: None,
                },
            ),
            "SYNC" => GroupRequest::SyncGroup(SyncGroupRequest {
                group_id: GROUP.into(),
                member_id: self.id(a[2]),
                group_instance_id: optional(a[3]),
                generation_id: number(a[4]),
                protocol_type: optional(a[5]),
                protocol_name: optional(a[6]),
                assignments: items(a[7])
                    .map(|item| item.split_once('=').unwrap())
                    .map(|(member, assignment)| (self.id(member), unhex(assignment)))
                    .collect(),
            }),
            "HB" => GroupRequest::Heartbeat(HeartbeatRequest {
                group_id: GROUP.into(),
                member_id: self.id(a[2]),
                group_instance_id: optional(a[3]),
                generation_id: number(a[4]),
            }),
            "LEAVE" => {
                let members = items(a[2]).map(|item| item.split_once(':').unwrap()).map(|(member, instance)| {
                    LeavingMember { member_id: self.id(member), group_instance_id: optional(instance), reason: None }
                });
                GroupRequest::LeaveGroup(LeaveGroupRequest { group_id: GROUP.into(), members: members.collect() })
            }
            "COMMIT" => {
                let topics = items(a[7]).map(|item| item.split(':').collect::<Vec<_>>()).map(|f| OffsetCommitTopic {
                    name: f[0].into(),
                    topic_id: topic_id(f[5]),
                    partitions: vec![OffsetCommitPartition {
                        partition: number(f[1]),
                        offset: f[2].parse().unwrap(),
                        leader_epoch: number(f[3]),
                        metadata: optional(f[4]),
                    }],
                });
                let request = OffsetCommitRequest {
                    group_id: GROUP.into(),
                    member_id: self.id(a[3]),
                    group_instance_id: optional(a[4]),
                    generation_id: number(a[5]),
                    retention_time_ms: a[6].parse().unwrap(),
                    topics: topics.collect(),
                };
                GroupRequest::OffsetCommit(context(a[2]), request)
            }
            "FETCH" => {
                let topics = items(a[2]).map(|item| item.split(':').collect::<Vec<_>>()).map(|f| OffsetFetchTopic {
                    name: f[0].into(),
                    topic_id: topic_id(f[2]),
                    partitions: vec![number(f[1])],
                });
                let topics = (a[2] != "all").then(|| topics.collect());
                // Appends commit immediately here, so stable and ordinary fetches return the same offsets.
                GroupRequest::OffsetFetchStable(OffsetFetchRequest {
                    group_id: GROUP.into(),
                    topics,
                    ..Default::default()
                })
            }
            "ODEL" => {
                let topics = items(a[2]).map(|item| item.split_once(':').unwrap());
                let topics = topics.map(|(topic, partition)| (topic.to_owned(), vec![number(partition)])).collect();
                GroupRequest::OffsetDelete(OffsetDeleteRequest { group_id: GROUP.into(), topics })
            }
            "DEL" => GroupRequest::DeleteGroups(vec![GROUP.into()]),
            "TOPICDEL" => {
                GroupRequest::TopicsDeleted(vec![DeletedTopic { name: a[2].into(), topic_id: topic_id(a[3]) }])
            }
            other => panic!("{other}"),
        }
    }

    fn format_response(&self, response: &GroupResponse) -> String {
        match response {
            GroupResponse::ConsumerHeartbeat(_) | GroupResponse::Share(_) | GroupResponse::StreamsHeartbeat(_) => {
                unreachable!("these scripts are of classic groups")
            }
            GroupResponse::JoinGroup(r) => {
                let mut members: Vec<String> = r
                    .members
                    .iter()
                    .map(|m| {
                        format!(
                            "{}:{}:{}",
                            self.name(&m.member_id),
                            or(m.group_instance_id.as_deref()),
                            hex(&m.metadata)
                        )
                    })
                    .collect();
                members.sort();
                format!(
                    "JOIN {} {} {} {} leader={} skip={} member={} [{}]",
                    r.error,
                    r.generation_id,
                    or(r.protocol_type.as_deref()),
                    or(r.protocol_name.as_deref()),
                    self.name(&r.leader),
                    r.skip_assignment,
                    self.name(&r.member_id),
                    members.join(" ")
                )
            }
            GroupResponse::SyncGroup(r) => {
                let names = (or(r.protocol_type.as_deref()), or(r.protocol_name.as_deref()));
                format!("SYNC {} {} {} {}", r.error, names.0, names.1, hex(&r.assignment))
            }
            GroupResponse::Heartbeat(error) => format!("HB {error}"),
            GroupResponse::LeaveGroup(r) => {
                let member = |m: &LeftMember| {
                    format!(" {}:{}:{}", self.name(&m.member_id), or(m.group_instance_id.as_deref()), m.error)
                };
                format!("LEAVE {}{}", r.error, r.members.iter().map(member).collect::<String>())
            }
            GroupResponse::OffsetCommit(r) => {
                let results =
                    r.topics.iter().flat_map(|t| t.partitions.iter().map(move |(p, e)| format!(" {}:{p}:{e}", t.name)));
                format!("COMMIT{}", results.collect::<String>())
            }
            GroupResponse::OffsetFetch(r) => {
                let result = |topic: &str, p: &FetchedOffset| {
                    let metadata = or(Some(&p.metadata)).to_owned();
                    format!("{topic}:{}:{}:{}:{metadata}:{}", p.partition, p.offset, p.leader_epoch, p.error)
                };
                let mut parts: Vec<String> =
                    r.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| result(&t.name, p))).collect();
                parts.sort();
                format!("FETCH {}", parts.join(" "))
            }
            GroupResponse::OffsetDelete(r) => {
                let results = r.topics.iter().flat_map(|(t, ps)| ps.iter().map(move |(p, e)| format!(" {t}:{p}:{e}")));
                format!("ODEL {}{}", r.error, results.collect::<String>())
            }
            GroupResponse::DeleteGroups(results) => format!("DEL {}", results[0].1),
            GroupResponse::Done(error) | GroupResponse::CompleteTransaction(error) => {
                format!("TOPICDEL {error}")
            }
        }
    }

    fn record(&self, at: usize) -> String {
        let (key, value) = &self.f.log[at];
        let Some(value) = value else { return format!("{} tombstone", hex(key)) };
        let mut record = CoordinatorRecord::decode(key, Some(value)).unwrap();
        if let Some((CoordinatorRecordValue::GroupMetadata(value), _)) = &mut record.value {
            for member in &mut value.members {
                member.member_id = self.name(&member.member_id);
            }
            value.members.sort_by(|a, b| a.member_id.cmp(&b.member_id));
            value.leader = value.leader.as_ref().map(|leader| self.name(leader));
        }
        let (key, value) = record.encode().unwrap();
        format!("{} {}", hex(&key), hex(&value.unwrap()))
    }

    fn group(&self) -> String {
        let d = self.f.shard.state().describe_group(GROUP, 6);
        let member = |m: &DescribedMember| {
            let instance = or(m.group_instance_id.as_deref());
            format!("{}:{instance}:{}:{}", self.name(&m.member_id), hex(&m.metadata), hex(&m.assignment))
        };
        let mut members: Vec<String> = d.members.iter().map(member).collect();
        members.sort();
        let names = (or(Some(&d.protocol_type)), or(Some(&d.protocol_data)));
        let count = self.f.shard.state().list_groups(&[], &[]).len();
        format!("{} {} {} {} [{}] {count}", d.error, d.group_state, names.0, names.1, members.join(" "))
    }

    fn id(&self, text: &str) -> String {
        match text {
            "-" => String::new(),
            _ => self.ids.get(text).cloned().unwrap_or_else(|| text.to_owned()),
        }
    }

    fn name(&self, id: &str) -> String {
        match self.names.get(id) {
            Some(name) => name.clone(),
            None if id.is_empty() => "-".into(),
            None if id.contains('-') => "?".into(),
            None => id.to_owned(),
        }
    }
}

fn context(version: &str) -> Requester {
    // The host is the loopback address as Java prints it.
    Requester {
        api_version: version.parse().unwrap(),
        client_id: "client".into(),
        client_host: "localhost/127.0.0.1".into(),
    }
}

fn optional(text: &str) -> Option<String> {
    (text != "-").then(|| text.to_owned())
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').filter(|item| *item != "-")
}

fn or(text: Option<&str>) -> &str {
    match text {
        None => "null",
        Some("") => "-",
        Some(text) => text,
    }
}

fn hex(bytes: &[u8]) -> String {
    if bytes.is_empty() { "-".into() } else { bytes.iter().map(|b| format!("{b:02x}")).collect() }
}

fn unhex(text: &str) -> Bytes {
    let digits = if text == "-" { "" } else { text };
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

fn topic_id(text: &str) -> Uuid {
    Uuid::from_u128(text.parse().unwrap())
}

/// Runs a recording. The first difference is an error that shows the script up to there.
fn replay(recording: &str) -> Result<usize, String> {
    let mut player: Option<Player> = None;
    let (mut script, mut operations) = (Vec::new(), 0);
    let mut lines = recording.lines().peekable();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line.starts_with("BEGIN ") {
            script = vec![line];
            player = Some(Player::begin(line));
            continue;
        }
        operations += 1;
        script.push(line);
        let mut expected = String::new();
        while let Some(line) = lines.next_if(|line| line.starts_with(['<', '+', '='])) {
            writeln!(expected, "{line}").unwrap();
        }
        let mut actual = String::new();
        player.as_mut().ok_or("no BEGIN")?.step(line, &mut actual);
        let (expected, actual) = (sort_tombstones(&expected), sort_tombstones(&actual));
        if actual != expected {
            return Err(format!("script:\n{}\n\nKafka:\n{expected}\nhere:\n{actual}", script.join("\n")));
        }
    }
    Ok(operations)
}

/// Sorts the tombstone lines of one operation, because Kafka writes them in hash map order.
fn sort_tombstones(lines: &str) -> String {
    let is_tombstone = |line: &&str| line.starts_with('+') && line.ends_with(" tombstone");
    let mut sorted: Vec<&str> = lines.lines().filter(is_tombstone).collect();
    sorted.sort_unstable();
    let mut sorted = sorted.into_iter();
    lines.lines().map(|line| if is_tombstone(&line) { sorted.next().unwrap_or(line) } else { line }).fold(
        String::new(),
        |mut out, line| {
            out.push_str(line);
            out.push('\n');
            out
        },
    )
}

#[test]
fn responses_and_records_match_kafka() {
    for recording in [include_str!("golden/written.txt"), include_str!("golden/random.txt")] {
        match replay(recording) {
            Ok(operations) => assert!(operations > 50),
            Err(difference) => panic!("{difference}"),
        }
    }
}
