//! Scripts whose answers and records were recorded from Apache Kafka 4.3.1 (`golden/GroupRecorder.java` drives its
//! `GroupCoordinatorShard`; `golden/record` says how). What Kafka did and what happens here must be equal, record bytes
//! included.
//!
//! A script is lines `BEGIN name initial-delay-ms max-size`, then operations:
//! `JOIN token version member instance session-ms rebalance-ms type name=metadata,…` ·
//! `SYNC token member instance generation type name member=assignment,…` · `HB token member instance generation` ·
//! `LEAVE token member:instance,…` · `COMMIT token version member instance generation retention-ms
//! topic:partition:offset:epoch:metadata:topic-id,…` ·
//! `FETCH token all|topic:partition:topic-id,… stable|committed` · `ODEL token topic:partition,…` · `DEL token` ·
//! `TOPICDEL token topic topic-id` · `ADVANCE ms` · `REFUSE error|none` · `RELOAD`.
//! A dash is empty or null; `@5` is the member id that the JoinGroup with token 5 got.
//! After each operation: `<` answers by token, `+` records (key and value in hex, member ids as `@n`, members sorted),
//! `=` the group as DescribeGroups shows it and the number of groups.
//!
//! Where Kafka's own order is that of a hash map (which member leads when a leader goes), scripts keep away.

use super::fixture::Fixture;
use crate::entries::Record;
use crate::group::api::*;
use crate::group::{CoordinatorRecord, GroupConfig};
use crate::runtime::RequestToken;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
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

    /// Carries out one line; what happened goes to `out`, and the answers are returned.
    fn step(&mut self, line: &str, out: &mut String) -> BTreeMap<RequestToken, GroupResponse> {
        let a: Vec<&str> = line.split(' ').collect();
        match a[0] {
            "ADVANCE" => self.f.advance(a[1].parse().unwrap()),
            "REFUSE" => self.f.refuse = KafkaError::ALL.iter().copied().find(|e| a[1] != "none" && e.name() == a[1]),
            "RELOAD" => self.f.fail_over(),
            _ => {
                let request = self.request(&a);
                self.f.send_as(RequestToken(a[1].parse().unwrap()), request);
                // Kafka does not try again when the log has refused the end of a deleted topic's offsets.
                self.f.shard.state_mut().undeleted.clear();
            }
        }
        let answers = self.f.take_all();
        for (token, answer) in &answers {
            if let GroupResponse::JoinGroup(answer) = answer
                && answer.member_id.len() > 36
                && !self.names.contains_key(&answer.member_id)
            {
                self.names.insert(answer.member_id.clone(), format!("@{}", token.0));
                self.ids.insert(format!("@{}", token.0), answer.member_id.clone());
            }
        }
        for (token, answer) in &answers {
            writeln!(out, "< {} {}", token.0, self.answer(answer)).unwrap();
        }
        for at in self.printed..self.f.log.len() {
            writeln!(out, "+ {}", self.record(at)).unwrap();
        }
        self.printed = self.f.log.len();
        writeln!(out, "= {}", self.group()).unwrap();
        answers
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
                // The log commits at once here, so both ways of asking see the same.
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

    fn answer(&self, answer: &GroupResponse) -> String {
        match answer {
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
    // As Java prints its loopback address.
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

/// Tombstones of one operation come in the order of Kafka's hash maps.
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
fn answers_and_records_are_kafkas() {
    for recording in [include_str!("golden/written.txt"), include_str!("golden/random.txt")] {
        match replay(recording) {
            Ok(operations) => assert!(operations > 50),
            Err(difference) => panic!("{difference}"),
        }
    }
}

/// Replays a recording that is not kept: `OTTLA_RECORDING=file`. Scripts in which Kafka's hash map chose another leader
/// are counted, not judged.
#[test]
#[ignore = "needs a recording"]
fn replay_a_recording() {
    let path = std::env::var("OTTLA_RECORDING").expect("OTTLA_RECORDING names a file");
    let (mut operations, mut other_leader) = (0, 0);
    for script in std::fs::read_to_string(path).unwrap().split("\n\n") {
        match replay(script) {
            Ok(count) => operations += count,
            Err(difference) if difference.matches("leader=@").count() > 1 => other_leader += 1,
            Err(difference) => panic!("{difference}"),
        }
    }
    println!("{operations} operations are equal; {other_leader} scripts have another leader");
}

/// Prints random scripts for the recorder: `OTTLA_SEEDS=n`.
#[test]
#[ignore = "writes scripts for the recorder"]
fn print_random_scripts() {
    for seed in 0..ottla_seed_runner::variable("OTTLA_SEEDS").unwrap_or(20) {
        println!("{}", Generator::script(seed));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doing {
    Nothing,
    Idle,
    Joining(u64),
    Syncing(u64),
    Stable,
}

#[derive(Debug)]
struct Client {
    instance: Option<String>,
    version: u64,
    member: String,
    generation: i32,
    doing: Doing,
    range_only: bool,
}

/// Makes scripts of clients that behave, mostly, by playing them here.
struct Generator {
    player: Player,
    rng: Rng,
    lines: Vec<String>,
    clients: Vec<Client>,
    protocol_type: &'static str,
    token: u64,
    /// The script is over: from here on Kafka's hash maps would decide.
    ambiguous: bool,
}

impl Generator {
    fn script(seed: u64) -> String {
        let mut rng = Rng::from_seed(seed);
        let delay = if rng.one_in(2) { 0 } else { 3_000 };
        let begin = format!("BEGIN random-{seed} {delay} {}", if rng.one_in(5) { 2 } else { 100 });
        let clients = (0..3).map(|n| Client {
            instance: (rng.below(5) < 2).then(|| format!("i{n}")),
            version: if rng.one_in(3) { 2 + rng.below(7) } else { 9 },
            member: "-".into(),
            generation: -1,
            doing: if n == 0 { Doing::Idle } else { Doing::Nothing },
            range_only: rng.one_in(4),
        });
        let clients = clients.collect();
        let player = Player::begin(&begin);
        let protocol_type = if rng.one_in(8) { "connect" } else { "consumer" };
        let lines = vec![begin];
        let mut g = Generator { player, rng, lines, clients, protocol_type, token: 0, ambiguous: false };
        for _ in 0..100 {
            if !g.ambiguous {
                g.event();
            }
        }
        g.lines.push(String::new());
        g.lines.join("\n")
    }

    fn next(&mut self) -> u64 {
        self.token += 1;
        self.token
    }

    fn play(&mut self, line: String) {
        let leader = |player: &Player| {
            let group = player.f.shard.state().classic_group(GROUP)?;
            let leader = group.members.get(group.leader.as_ref()?)?;
            Some((leader.group_instance_id.clone().unwrap_or(leader.member_id.clone()), group.members.len()))
        };
        let before = leader(&self.player);
        let answers = self.player.step(&line, &mut String::new());
        let after = leader(&self.player);
        if let (Some((before, _)), Some((after, count))) = (before, after)
            && before != after
            && count > 1
        {
            self.ambiguous = true;
            return;
        }
        self.lines.push(line);
        for (token, answer) in answers {
            match answer {
                GroupResponse::JoinGroup(answer) => self.on_joined(token.0, &answer),
                GroupResponse::SyncGroup(answer) => {
                    if let Some(at) = self.clients.iter().position(|c| c.doing == Doing::Syncing(token.0)) {
                        self.on_result(at, answer.error, Doing::Stable);
                    }
                }
                _ => {}
            }
        }
    }

    fn on_result(&mut self, at: usize, error: KafkaError, done: Doing) {
        let client = &mut self.clients[at];
        match error {
            KafkaError::None => client.doing = done,
            KafkaError::UnknownMemberId | KafkaError::IllegalGeneration | KafkaError::GroupMaxSizeReached => {
                client.member = "-".into();
                client.doing = Doing::Idle;
            }
            KafkaError::FencedInstanceId => {
                client.member = "-".into();
                client.doing = Doing::Nothing;
            }
            _ => client.doing = Doing::Idle,
        }
    }

    fn on_joined(&mut self, token: u64, answer: &JoinGroupResponse) {
        let Some(at) = self.clients.iter().position(|c| c.doing == Doing::Joining(token)) else { return };
        if answer.error == KafkaError::MemberIdRequired {
            self.clients[at].member = self.player.name(&answer.member_id);
            self.clients[at].doing = Doing::Idle;
            return;
        }
        self.on_result(at, answer.error, Doing::Stable);
        if answer.error.is_none() {
            let sync = self.next();
            let client = &mut self.clients[at];
            client.member = self.player.name(&answer.member_id);
            client.generation = answer.generation_id;
            client.doing = Doing::Syncing(sync);
            let instance = client.instance.clone().unwrap_or("-".into());
            let assignments: Vec<String> = answer
                .members
                .iter()
                .enumerate()
                .map(|(n, m)| format!("{}={:02x}", self.player.name(&m.member_id), n))
                .filter(|_| !answer.skip_assignment)
                .collect();
            let assignments = if assignments.is_empty() { "-".into() } else { assignments.join(",") };
            let line = format!("SYNC {sync} {} {instance} {} - - {assignments}", client.member, client.generation);
            // Sometimes the leader takes its time.
            if self.rng.one_in(6) {
                self.clients[at].doing = Doing::Stable;
                return;
            }
            self.play(line);
        }
    }

    fn event(&mut self) {
        let at = self.rng.below(self.clients.len() as u64) as usize;
        let token = self.next();
        let client = &self.clients[at];
        let instance = client.instance.clone().unwrap_or("-".into());
        let (member, generation, doing) = (client.member.clone(), client.generation, client.doing);
        match self.rng.below(30) {
            0..=11 => match doing {
                Doing::Nothing | Doing::Joining(_) | Doing::Syncing(_) => {}
                Doing::Idle if self.waits(&member) => {}
                Doing::Idle => {
                    let topics: &[&str] = if self.rng.one_in(4) { &["t", "u"] } else { &["t"] };
                    let mut metadata = hex(&super::fixture::subscription(topics));
                    if self.rng.one_in(25) {
                        // Not what makes Kafka's parser throw what the group does not catch: that stops its group.
                        metadata = ["00", "00ff", "0003ffff"][self.rng.below(3) as usize].into();
                    }
                    let names: &[&str] = if client.range_only { &["range"] } else { &["rr", "range"] };
                    let protocols: Vec<String> = names.iter().map(|name| format!("{name}={metadata}")).collect();
                    let line = format!(
                        "JOIN {token} {} {member} {instance} 10000 20000 {} {}",
                        client.version,
                        self.protocol_type,
                        protocols.join(",")
                    );
                    self.clients[at].doing = Doing::Joining(token);
                    self.play(line);
                }
                Doing::Stable => {
                    let generation = if self.rng.one_in(12) { generation + 1 } else { generation };
                    self.heartbeat(at, format!("HB {token} {member} {instance} {generation}"));
                }
            },
            12..=16 => {
                if self.rng.one_in(40) {
                    let days = 1 + self.rng.below(8);
                    return self.play(format!("ADVANCE {}", days * 86_400_000));
                }
                let ms = if self.rng.one_in(8) { self.rng.below(40_000) } else { self.rng.below(4_000) };
                self.play(format!("ADVANCE {ms}"));
            }
            17..=20 => {
                let (version, retention) = if self.rng.one_in(6) { (3, 5_000) } else { (2 + self.rng.below(8), -1) };
                let topic = if self.rng.one_in(2) { "t" } else { "v" };
                let offset =
                    format!("{topic}:{}:{token}:{}:m{token}:{}", self.rng.below(3), at as i32 - 1, self.rng.below(3));
                let outside = self.rng.one_in(4);
                let (member, instance, generation) =
                    if outside { ("-".to_owned(), "-".to_owned(), -1) } else { (member, instance, generation) };
                self.play(format!("COMMIT {token} {version} {member} {instance} {generation} {retention} {offset}"));
            }
            21 => self.play(format!("FETCH {token} all committed")),
            22 => self.play(format!("FETCH {token} t:0:1,v:1:0,w:0:0 stable")),
            23 => {
                if !matches!(doing, Doing::Nothing | Doing::Syncing(_)) && member != "-" {
                    self.clients[at].member = "-".into();
                    self.clients[at].doing = Doing::Nothing;
                    let by_name = instance != "-" && self.rng.one_in(2);
                    self.play(format!("LEAVE {token} {}:{instance}", if by_name { "-".into() } else { member }));
                }
            }
            24 => {
                if matches!(doing, Doing::Nothing | Doing::Stable) {
                    // It starts, or it starts again and has forgotten everything.
                    self.clients[at].member = "-".into();
                    self.clients[at].doing = Doing::Idle;
                }
            }
            25 => {
                if doing == Doing::Stable {
                    self.clients[at].doing = Doing::Idle;
                    self.clients[at].range_only = self.rng.one_in(3);
                }
            }
            26 if self.rng.one_in(2) => {
                // Somebody else's id, or one from long ago.
                let other = &self.clients[(at + 1) % 3];
                let (member, generation) = match self.rng.below(3) {
                    0 => (other.member.clone(), other.generation),
                    1 => (format!("@{}", 1 + self.rng.below(token)), generation),
                    _ => ("nobody".to_owned(), generation),
                };
                // Kafka forgets the SyncGroup of a member that leaves, and a JoinGroup that is repeated. Here they
                // are answered.
                let line = match if self.waits(&member) { 0 } else { self.rng.below(4) } {
                    0 => format!("HB {token} {member} {instance} {generation}"),
                    1 => format!("COMMIT {token} 9 {member} {instance} {generation} -1 t:0:{token}:-1:-:0"),
                    2 => format!("LEAVE {token} {member}:-,nobody:{instance}"),
                    _ => format!("JOIN {token} 9 {member} {instance} 10000 20000 connect range=00"),
                };
                self.play(line);
            }
            26 => {
                if self.rng.one_in(2) {
                    let error = ["none", "NOT_ENOUGH_REPLICAS", "NOT_LEADER_OR_FOLLOWER"][self.rng.below(3) as usize];
                    self.play(format!("REFUSE {error}"));
                    self.play("ADVANCE 10".into());
                }
                self.play("REFUSE none".into());
            }
            27 => {
                if self.rng.one_in(3) {
                    self.play("RELOAD".into());
                }
            }
            28 => {
                let topic = if self.rng.one_in(2) { "t" } else { "v" };
                match self.rng.below(3) {
                    0 => self.play(format!("ODEL {token} {topic}:0,{topic}:2")),
                    1 => self.play(format!("TOPICDEL {token} {topic} 1")),
                    _ => self.play(format!("DEL {token}")),
                }
            }
            _ => {
                let error =
                    ["NOT_ENOUGH_REPLICAS", "KAFKA_STORAGE_ERROR", "MESSAGE_TOO_LARGE"][self.rng.below(3) as usize];
                if self.rng.one_in(2) {
                    self.play(format!("REFUSE {error}"));
                }
            }
        }
    }

    /// Whether the member has a request parked.
    fn waits(&self, member: &str) -> bool {
        self.player.f.shard.state().classic_group(GROUP).is_some_and(|group| {
            let member = group.members.get(&*self.player.id(member));
            member.is_some_and(|member| member.awaiting_sync.or(member.awaiting_join).is_some())
        })
    }

    fn heartbeat(&mut self, at: usize, line: String) {
        let before = self.lines.len();
        self.play(line);
        if self.lines.len() > before
            && let Some(group) = self.player.f.shard.state().classic_group(GROUP)
        {
            let result = match group.state {
                crate::group::ClassicGroupState::PreparingRebalance => KafkaError::RebalanceInProgress,
                _ if group.members.contains_key(&*self.player.id(&self.clients[at].member)) => KafkaError::None,
                _ => KafkaError::UnknownMemberId,
            };
            self.on_result(at, result, Doing::Stable);
        }
    }
}
