//! Tests the registry on a simulated `_schemas`: leaders crash with unreplicated records, batches are split or
//! rejected, and the log is compacted. The suite `schema-registry` checks the responses with real clients.

mod confluent;
mod other_writers;

use crate::call::{Call, Reply};
use crate::machine::{Registry, RegistryConfig};
use crate::names::context_of;
use crate::records::Record;
use crate::request::Request;
use crate::settings::CompatibilityLevel;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_base::work_memory::Budget;
use ottla_coordinator::entries::Record as _;
use ottla_coordinator::loading::replay_encoded;
use ottla_coordinator::runtime::{Appended, Outcome, RequestToken, Shard};
use ottla_seed_runner::{Seeds, find_bugs, is_replay};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SEEDS: u64 = 200;
const STEPS: u64 = 300;
const WRITE_TIMEOUT_MS: u64 = 20;
/// Two subjects in the default context, and two in another context.
const SUBJECTS: [&str; 4] = ["a", "b", ":.team:a", ":.team:c"];

/// Deliberate bugs, which show that the checks can fail.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    RespondBeforeCommit,
    HighestIdForgotten,
    NewestRecordCompacted,
}

/// Keys and values by offset.
type Log = BTreeMap<i64, (Bytes, Option<Bytes>)>;

/// The error names the violated guarantee.
type Run = Result<(), String>;

struct World {
    rng: Rng,
    bug: Option<Bug>,
    now: Now,
    /// The leader's log.
    log: Log,
    end: i64,
    committed: i64,
    leader: Shard<Registry>,
    /// The pending registrations: subject, schema, and the subject's deletion count when the request was sent.
    asked: BTreeMap<u64, (&'static str, u64, u64)>,
    /// The number of requested deletions, by subject.
    deletions: BTreeMap<&'static str, u64>,
    /// The schema of each id that a client has received, by id and context.
    given: BTreeMap<(i64, &'static str), u64>,
    /// The ids of acknowledged registrations, by subject and schema, unless a deletion was requested since.
    acknowledged: BTreeMap<(&'static str, u64), i64>,
}

fn request(method: &str, target: String, schema: Option<u64>) -> Request {
    let text = schema.map(|size| json!({ "type": "fixed", "name": "F", "size": size }).to_string());
    let body = json!({ "schema": text }).to_string().into();
    Request::of(&Call { method: method.to_owned(), target, body }).unwrap()
}

fn load(log: &Log, end: i64) -> Shard<Registry> {
    let config =
        RegistryConfig { default_level: CompatibilityLevel::parse("NONE").unwrap(), ..RegistryConfig::default() };
    let mut shard = Shard::new(Registry::new(config), Rng::from_seed(0), WRITE_TIMEOUT_MS);
    for (offset, (key, value)) in log {
        replay_encoded(&mut shard, *offset, -1, (key, value.as_deref()), Now::default()).unwrap();
    }
    shard.skip(end - 1);
    shard
}

/// Returns three listings: all versions, the versions that are not deleted, and the contexts.
fn listing(shard: &Shard<Registry>) -> [Value; 3] {
    let targets = ["/schemas?subjectPrefix=:*:&deleted=true", "/schemas?subjectPrefix=:*:", "/contexts"];
    targets.map(|it| shard.state().decide(&request("GET", it.into(), None)).reply.json())
}

impl World {
    fn step(&mut self, number: u64) -> Run {
        self.now.mono_ms += 1;
        let (subject, token) = (SUBJECTS[self.rng.below(4) as usize], RequestToken(number));
        let outcome = match self.rng.below(22) {
            0..7 => {
                // Mostly register new schemas, and sometimes a schema that other subjects may have or have had.
                let schema = if self.rng.one_in(3) { self.rng.below(4) } else { number };
                self.asked.insert(number, (subject, schema, *self.deletions.entry(subject).or_default()));
                let register = request("POST", format!("/subjects/{subject}/versions"), Some(schema));
                self.leader.handle(token, register, self.now)
            }
            7..13 => {
                *self.deletions.entry(subject).or_default() += 1;
                self.acknowledged.retain(|(own, _), _| *own != subject);
                let what = ["", "", "/versions/latest", "/versions/1", "/versions/2"][self.rng.below(5) as usize];
                let target = format!("/subjects/{subject}{what}?permanent={}", self.rng.one_in(2));
                self.leader.handle(token, request("DELETE", target, None), self.now)
            }
            13..17 => {
                self.committed = self.uncommitted_offset();
                self.leader.on_high_watermark(self.committed, self.now)
            }
            17 => return self.compact(),
            18 => return self.read(token, context_of(subject)),
            19 => self.leader.handle(token, request("DELETE", "/contexts/.team".into(), None), self.now),
            _ => self.fail_over()?,
        };
        self.settle(outcome)
    }

    /// Reads an id as a consumer would. An acknowledged id that is not deleted must not wait for other writes.
    fn read(&mut self, token: RequestToken, context: &'static str) -> Run {
        let id =
            self.given.keys().rfind(|(_, own)| *own == context).map_or(0, |(id, _)| *id) + 2 - self.rng.below(4) as i64;
        let mut outcome = self.leader.handle(
            token,
            request("GET", format!("/schemas/ids/{id}/schema?subject={context}"), None),
            self.now,
        );
        match outcome.replies.pop() {
            Some((_, Ok(reply))) if reply.status == 200 => {
                self.record_id(context, id, reply.json()["size"].as_u64().ok_or("no schema is read")?)?
            }
            _ if self.acknowledged.iter().any(|((subject, _), it)| (context_of(subject), *it) == (context, id)) => {
                return Err(format!("the id {id} has to wait"));
            }
            _ => {}
        }
        self.settle(outcome)
    }

    fn uncommitted_offset(&mut self) -> i64 {
        self.committed + self.rng.below((self.end - self.committed + 1) as u64) as i64
    }

    fn settle(&mut self, outcome: Outcome<Registry>) -> Run {
        let replies = self.leader.settle(outcome, self.now, |entries| {
            if self.rng.one_in(20) {
                return Err(KafkaError::NotEnoughReplicas);
            } else if entries.records().len() > 1 && self.rng.one_in(2) {
                return Err(KafkaError::RecordListTooLarge);
            }
            let base_offset = self.end;
            for record in entries.records() {
                if !(self.bug == Some(Bug::HighestIdForgotten) && matches!(record, Record::HighestId { .. })) {
                    self.log.insert(self.end, record.encode().unwrap());
                }
                self.end += 1;
            }
            let responds_early = self.bug == Some(Bug::RespondBeforeCommit);
            Ok(Appended { base_offset, high_watermark: if responds_early { self.end } else { self.committed } })
        });
        replies.into_iter().try_for_each(|(token, reply)| self.on_response(token, reply))
    }

    fn on_response(&mut self, token: RequestToken, reply: Result<Reply, KafkaError>) -> Run {
        let (Some((subject, schema, deletions)), Ok(reply)) = (self.asked.remove(&token.0), reply) else {
            return Ok(());
        };
        let id = reply.json()["id"].as_i64().ok_or_else(|| format!("a registration is refused: {}", reply.json()))?;
        if self.deletions[subject] == deletions {
            self.acknowledged.insert((subject, schema), id);
        }
        self.record_id(context_of(subject), id, schema)
    }

    fn record_id(&mut self, context: &'static str, id: i64, schema: u64) -> Run {
        match self.given.insert((id, context), schema) {
            Some(other) if other != schema => Err(format!("the id {id} is given twice")),
            _ => Ok(()),
        }
    }

    /// Elects a leader that has all committed records and some uncommitted ones. The old leader crashes or resigns.
    fn fail_over(&mut self) -> Result<Outcome<Registry>, String> {
        if self.rng.one_in(2) {
            self.leader.unload(self.now).into_iter().try_for_each(|(token, reply)| self.on_response(token, reply))?;
        }
        self.end = self.uncommitted_offset();
        self.log.split_off(&self.end);
        self.leader = load(&self.log, self.end);
        for ((subject, schema), id) in &self.acknowledged {
            let found = self.leader.state().decide(&request("POST", format!("/subjects/{subject}"), Some(*schema)));
            if found.reply.json()["id"] != *id {
                return Err(format!("the schema with the id {id} is lost"));
            }
        }
        Ok(self.leader.on_loaded(self.committed, self.now))
    }

    /// Keeps the newest committed record of each key, and randomly drops tombstones.
    fn compact(&mut self) -> Run {
        let mut records = Vec::from_iter(self.log.range(..self.committed).map(|(offset, it)| (*offset, it.clone())));
        if self.bug == Some(Bug::NewestRecordCompacted) {
            records.reverse();
        }
        let kept = BTreeMap::from_iter(records.into_iter().map(|(offset, (key, _))| (key, offset)));
        self.log.retain(|offset, (key, value)| {
            *offset >= self.committed || kept[key] == *offset && (value.is_some() || self.rng.one_in(2))
        });
        if listing(&load(&self.log, self.end)) == listing(&self.leader) {
            Ok(())
        } else {
            Err("compaction has changed the schemas".to_owned())
        }
    }
}

/// Runs one seed and returns the number of assigned ids.
fn run(seed: u64, bug: Option<Bug>) -> Result<usize, String> {
    let mut world = World {
        rng: Rng::from_seed(seed),
        bug,
        now: Now::default(),
        log: Log::new(),
        end: 0,
        committed: 0,
        leader: load(&Log::new(), 0),
        asked: BTreeMap::new(),
        deletions: BTreeMap::new(),
        given: BTreeMap::new(),
        acknowledged: BTreeMap::new(),
    };
    (0..STEPS).try_for_each(|number| world.step(number)).map(|()| world.given.len())
}

#[test]
fn no_id_is_given_twice_and_no_schema_is_lost_through_failovers_deletions_and_compaction() {
    let given = Seeds::fixed(0..SEEDS).sampled(30).run(|seed| run(seed, None));
    assert!(given.iter().sum::<usize>() > 10 * given.len() || is_replay(), "too few ids were given: {given:?}");
}

#[test]
fn planted_bugs_are_found() {
    let expected = [
        (Bug::RespondBeforeCommit, "is given twice"),
        (Bug::RespondBeforeCommit, "is lost"),
        (Bug::HighestIdForgotten, "is given twice"),
        (Bug::NewestRecordCompacted, "compaction"),
    ];
    find_bugs(expected, SEEDS, run);
}

#[test]
fn the_id_of_an_unreadable_record_is_not_reused() {
    for context in ["", ":.team:"] {
        let key =
            json!({ "keytype": "SCHEMA", "subject": format!("{context}a"), "version": 1, "magic": 1 }).to_string();
        let log = Log::from([(0, (key.into(), Some(json!({ "id": 8, "references": 1 }).to_string().into())))]);
        let register = request("POST", format!("/subjects/{context}b/versions"), Some(1));
        assert_eq!(load(&log, 1).state().decide(&register).reply.json()["id"], 9);
    }
}

#[test]
fn a_call_that_the_previous_release_forwards_keeps_its_meaning() {
    for target in [
        "/schemas/ids/1?subject=:.team:a",
        "/contexts/./schemas/ids/1/schema?subject=%3A.a%2Fb%3A",
        "/contexts/.team/schemas/ids/1",
    ] {
        let before = Request::of(&Call::get(target.to_owned())).unwrap();
        let after = Request::of(&Call::get(format!("/contexts/%3A%2Eteam%3A/contexts/.{target}"))).unwrap();
        assert_eq!(after.parameters.base, before.parameters.base, "{target}");
        assert_eq!((after.route, after.parameters.subject), (before.route, before.parameters.subject));
    }
}

#[test]
fn a_long_history_of_a_wide_table_is_compared_in_full() {
    let table = |columns: usize| {
        let field = |at| json!({ "name": format!("column_{at}"), "type": ["null", "string"], "default": null });
        json!({ "type": "record", "name": "Wide", "fields": Vec::from_iter((0..columns).map(field)) }).to_string()
    };
    let history = table(400);
    let version = |version: i64| {
        let key = json!({ "keytype": "SCHEMA", "subject": "a", "version": version, "magic": 1 });
        // Only the oldest version, which is compared last, is incompatible.
        (key, json!({ "id": version, "schema": if version == 1 { r#""int""# } else { &history } }))
    };
    let level = (json!({ "keytype": "CONFIG", "magic": 0 }), json!({ "compatibilityLevel": "FULL_TRANSITIVE" }));
    let records = (1..=250).map(version).chain([level]);
    let log = (0..).zip(records.map(|(key, value)| (key.to_string().into(), Some(value.to_string().into())))).collect();
    let body = json!({ "schema": table(401) }).to_string().into();
    let call = Call { method: "POST".to_owned(), target: "/subjects/a/versions".to_owned(), body };
    let response = load(&log, 251).state().decide(&Request::of(&call).unwrap()).reply.json();
    assert!(response["message"].as_str().unwrap().contains("as reader of version 1:"), "{response}");
}

#[test]
fn a_follower_serves_an_id_only_for_a_subject_that_has_it() {
    let key = json!({ "keytype": "SCHEMA", "subject": "a", "version": 1, "magic": 1 });
    let value = json!({ "id": 1, "schema": r#""int""# });
    let mut shard = load(&Log::from([(0, (key.to_string().into(), Some(value.to_string().into())))]), 1);
    drop(shard.on_high_watermark(1, Now::default()));
    // The subject `b` may have this id in a context that the follower has not heard of.
    for (subject, is_served) in [("", true), ("a", true), ("b", false)] {
        let asked = request("GET", format!("/schemas/ids/1?subject={subject}"), None);
        assert!(shard.state().is_settled(&asked), "{subject}");
        assert_eq!(shard.state().is_settled_on_follower(&asked), is_served, "{subject}");
    }
}

/// Each change registers a schema, or deletes the subject permanently. The registry is loaded from the compacted log.
fn compacted_after(changes: &[(&str, Option<u64>)]) -> Shard<Registry> {
    let mut log = Log::new();
    let mut end = 0;
    for (subject, schema) in changes {
        let delete = |query| request("DELETE", format!("/subjects/{subject}{query}"), None);
        let requests = match schema {
            Some(_) => vec![request("POST", format!("/subjects/{subject}/versions"), *schema)],
            None => vec![delete(""), delete("?permanent=true")],
        };
        for request in requests {
            let decision = load(&log, end).state().decide(&request);
            assert_eq!(decision.reply.status, 200, "{}", decision.reply.json());
            for record in decision.records {
                let (key, value) = record.encode().unwrap();
                log.retain(|_, (own, _)| *own != key);
                log.extend(value.map(|value| (end, (key, Some(value)))));
                end += 1;
            }
        }
    }
    load(&log, end)
}

#[test]
fn a_deleted_id_is_not_taken_from_another_context() {
    // Returns the size of the schema that id 1 stands for, or the error code.
    let read = |shard: &Shard<Registry>, subject: &str| {
        let asked = request("GET", format!("/schemas/ids/1/schema?subject={subject}"), None);
        let response = shard.state().decide(&asked).reply.json();
        response.get("size").unwrap_or(&response["error_code"]).as_u64().unwrap()
    };
    let deleted = [("people", Some(1)), (":.team:pay", Some(2)), (":.team:pay", None)];
    let kept_elsewhere = [&[(":.team:bills", Some(2))], &deleted[..]].concat();
    for changes in [&deleted[..], &kept_elsewhere[..]] {
        let shard = compacted_after(changes);
        let responses = ["pay", ":*:pay", ":.team:pay", "people", ":*:people", ""].map(|it| read(&shard, it));
        assert_eq!(responses, [40490, 40490, 40403, 1, 1, 1], "{changes:?}");
    }

    let moved = compacted_after(&[("pay", Some(1)), ("pay", None), (":.team:pay", Some(2))]);
    assert_eq!(["pay", ":*:pay", ":.team:pay"].map(|it| read(&moved, it)), [40490, 40490, 2]);

    // The record may have been copied within the context that has the topic's subject.
    let copied = compacted_after(&[("people", Some(1)), (":.team:bills", Some(2)), (":.team:pay", Some(3))]);
    assert_eq!(["pay", "copied"].map(|it| read(&copied, it)), [40490, 1]);

    let without_contexts = compacted_after(&[("people", Some(1)), ("pay", Some(1)), ("pay", None)]);
    assert_eq!(read(&without_contexts, "pay"), 1);
}

/// `format-7.tsv` has the keys and values that the release e119305c wrote for a hand-written `.proto` file, and for an
/// Avro schema with the namespace `my-shop`.
#[test]
fn the_producers_of_an_earlier_release_keep_their_ids_and_can_add_versions() {
    // What Confluent's serializer for Python sends for that file.
    const DESCRIPTOR: &str = "CgtvcmRlci5wcm90bxIEc2hvcCITCgRJdGVtEgsKA3NrdRgBIAEoCSIiCgVPcmRlchIZCgVpdGVtcxgBIAMoCzIKLnNob3AuSXRlbWIGcHJvdG8z";
    let records = include_str!("tests/format-7.tsv").lines().map(|line| line.split_once('\t').unwrap());
    let log = (0..).zip(records.map(|(key, value)| (key.into(), Some(value.into())))).collect();
    let shard = load(&log, 2);
    let post = |target: &str, kind: &str, schema: &str| {
        let body = json!({ "schemaType": kind, "schema": schema }).to_string().into();
        let call = Call { method: "POST".to_owned(), target: format!("/subjects/{target}"), body };
        let decision = shard.state().decide(&Request::of(&call).unwrap());
        let response = decision.reply.json();
        (response.get("error_code").unwrap_or(&response["id"]).as_i64().unwrap(), decision.records.len())
    };
    for target in ["orders-value", "orders-value?normalize=true", "orders-value/versions"] {
        assert_eq!(post(target, "PROTOBUF", DESCRIPTOR), (1, 0), "{target}");
    }
    let fields = json!([{ "name": "cents", "type": "long" }]);
    let payment = json!({ "type": "record", "name": "Payment", "namespace": "my-shop", "fields": fields }).to_string();
    assert_eq!(post("payments-value/versions", "AVRO", &payment), (3, 1));
    assert_eq!(post("refunds-value/versions", "AVRO", &payment), (42201, 0));
}

#[test]
fn a_version_stays_exact_through_a_soft_deletion_and_a_restart() {
    let record = |default: f64| {
        let fields = json!([{ "name": "a", "type": "double", "default": default }]);
        json!({ "type": "record", "name": "R", "fields": fields }).to_string()
    };
    let post = |target: &str, schema: String| {
        let body = json!({ "schema": schema }).to_string().into();
        Request::of(&Call { method: "POST".to_owned(), target: target.to_owned(), body }).unwrap()
    };
    let mut log = Log::new();
    for request in [post("/subjects/s/versions", record(1.0)), request("DELETE", "/subjects/s/versions/1".into(), None)]
    {
        // Each record replaces the one before, as after a compaction.
        let records = load(&log, 1).state().decide(&request).records;
        log.insert(0, records[0].encode().unwrap());
        let look_up = post("/subjects/s?deleted=true", record(1.0).replace("1.0", "1"));
        assert_eq!(load(&log, 1).state().decide(&look_up).reply.json()["error_code"], 40403);
    }
}

#[test]
fn a_soft_deleted_reference_is_not_taken_from_another_context() {
    let references = json!([{ "name": "F", "subject": "common", "version": 1 }]);
    let versions = [
        ("common", json!({ "id": 1, "schema": r#""int""#, "deleted": true })),
        ("pay", json!({ "id": 2, "schema": r#""int""#, "references": references, "deleted": true })),
        (":.team:common", json!({ "id": 7, "schema": r#""long""# })),
    ];
    let records = versions.map(|(subject, value)| {
        let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1 });
        (key.to_string().into(), Some(value.to_string().into()))
    });
    let shard = load(&(0..).zip(records).collect(), 3);
    let get = |query| shard.state().decide(&request("GET", format!("/subjects/common/versions/1{query}"), None)).reply;
    assert_eq!(get("").status, 404);
    assert_eq!(get("?deleted=true").json()["id"], 1);
}

#[test]
fn an_old_version_beyond_the_memory_limit_is_skipped_only_for_a_small_schema() {
    let schema = |bytes: usize| json!({ "description": "x".repeat(bytes) });
    // The stored texts are indented, so they are found only by meaning.
    let records = [(1, 400_000), (2, 1)].map(|(version, bytes)| {
        let key = json!({ "keytype": "SCHEMA", "subject": "s", "version": version, "magic": 1 });
        let value = json!({ "id": version, "schemaType": "JSON", "schema": format!("{:#}", schema(bytes)) });
        (key.to_string().into(), Some(value.to_string().into()))
    });
    let shard = load(&(0..).zip(records).collect(), 2);
    let register = |bytes: usize| {
        let body = json!({ "schemaType": "JSON", "schema": schema(bytes).to_string() }).to_string().into();
        let call = Call { method: "POST".to_owned(), target: "/subjects/s/versions".to_owned(), body };
        let reply = shard.state().decide(&Request::of(&call).unwrap()).reply;
        (reply.status, reply.json()["id"].as_i64())
    };
    // A parsed schema takes about four times its size, so the large one fits once, but not twice.
    assert_eq!(Budget::new(0, 5 << 19).enter(|| register(400_000)), (503, None));
    assert_eq!(Budget::new(0, 1 << 20).enter(|| register(2)), (200, Some(3)));
    assert_eq!(register(400_000), (200, Some(1)), "the skipped version is not cached as invalid");
}
