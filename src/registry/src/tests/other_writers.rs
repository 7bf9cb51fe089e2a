//! Topics that other registries have written: keys in other spellings, and ids with several schemas.

use super::{Log, load};
use crate::call::Call;
use crate::conflicts::Logged;
use crate::machine::{Registry, Report};
use crate::request::Request;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_coordinator::entries::Record as _;
use ottla_coordinator::runtime::{Appended, Outcome, RequestToken, Shard};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const ID_CONFLICT: i64 = 40990;
const NOT_FOUND: i64 = 40403;

/// `_schemas` and its leader.
struct Topic {
    log: Log,
    end: i64,
    leader: Shard<Registry>,
    /// The error with which the log rejects every append.
    rejection: Option<KafkaError>,
    /// Whether the log rejects every batch that can be split.
    splits: bool,
    /// The end offset of each batch that the leader has appended.
    batch_ends: Vec<i64>,
    logged: Logged,
    warnings: Vec<String>,
}

/// A key and a value, where null is a tombstone.
type Written = (String, Value);

impl Topic {
    fn new() -> Topic {
        Topic {
            log: Log::new(),
            end: 0,
            leader: load(&Log::new(), 0),
            rejection: None,
            splits: false,
            batch_ends: Vec::new(),
            logged: Logged::default(),
            warnings: Vec::new(),
        }
    }

    fn of(records: impl IntoIterator<Item = Written>) -> Topic {
        let mut topic = Topic::new();
        topic.write(records);
        topic
    }

    /// Appends records as another writer does, which makes the leader load the topic again.
    fn write(&mut self, records: impl IntoIterator<Item = Written>) {
        for (key, value) in records {
            self.log.insert(self.end, (key.into(), (!value.is_null()).then(|| value.to_string().into())));
            self.end += 1;
        }
        self.restart();
    }

    fn restart(&mut self) {
        self.leader = load(&self.log, self.end);
        let outcome = self.leader.on_loaded(self.end, Now::default());
        self.settle(outcome, Now::default());
    }

    /// Keeps the newest record of each key, unless it is a tombstone, and restarts.
    fn compact(&mut self) {
        let newest = BTreeMap::from_iter(self.log.iter().map(|(offset, (key, _))| (key.clone(), *offset)));
        self.log.retain(|offset, (key, value)| newest[key] == *offset && value.is_some());
        self.restart();
    }

    fn settle(&mut self, outcome: Outcome<Registry>, now: Now) -> Option<Value> {
        let mut replies = self.leader.settle(outcome, now, |entries| {
            if let Some(error) = self.rejection {
                return Err(error);
            } else if self.splits && entries.are_divided_at(KafkaError::RecordListTooLarge) {
                return Err(KafkaError::RecordListTooLarge);
            }
            let base_offset = self.end;
            for record in entries.records() {
                self.log.insert(self.end, record.encode().unwrap());
                self.end += 1;
            }
            self.batch_ends.push(self.end);
            Ok(Appended { base_offset, high_watermark: self.end })
        });
        for report in self.leader.take_calls() {
            if let Report::Conflicts(all) = report {
                self.warnings.extend(self.logged.warning(&all));
            }
        }
        replies.pop().map(|(_, reply)| reply.unwrap().json())
    }

    /// Sends a request such as `GET /subjects`.
    fn call(&mut self, line: &str, body: &Value) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let call = Call { method: method.to_owned(), target: target.to_owned(), body: body.to_string().into() };
        let outcome = self.leader.handle(RequestToken(0), Request::of(&call).unwrap(), Now::default());
        self.settle(outcome, Now::default()).unwrap()
    }

    #[track_caller]
    fn must(&mut self, line: &str, body: &Value) -> Value {
        let response = self.call(line, body);
        assert!(response.get("error_code").is_none(), "{line}: {response}");
        response
    }

    fn get(&mut self, target: &str) -> Value {
        self.call(&format!("GET {target}"), &Value::Null)
    }

    #[track_caller]
    fn delete_permanently(&mut self, target: &str) {
        self.must(&format!("DELETE {target}"), &Value::Null);
        self.must(&format!("DELETE {target}?permanent=true"), &Value::Null);
    }

    /// Returns the size of the [`fixed`] schema with this id, or the error code.
    fn read(&mut self, id: i32, subject: &str) -> i64 {
        number(&self.get(&format!("/schemas/ids/{id}/schema?subject={subject}")), "size")
    }

    /// Registers a [`fixed`] schema, and returns its id or the error code.
    fn register(&mut self, subject: &str, size: i64) -> i64 {
        number(&self.call(&format!("POST /subjects/{subject}/versions"), &json!({ "schema": fixed(size) })), "id")
    }

    fn keys(&self) -> Vec<Bytes> {
        self.log.values().map(|(key, _)| key.clone()).collect()
    }
}

fn number(response: &Value, field: &str) -> i64 {
    response.get("error_code").unwrap_or(&response[field]).as_i64().unwrap()
}

fn fixed(size: i64) -> String {
    json!({ "type": "fixed", "name": "F", "size": size }).to_string()
}

fn schema(subject: &str, version: i32, id: i32, size: i64) -> Written {
    let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1 });
    (key.to_string(), json!({ "subject": subject, "version": version, "id": id, "schema": fixed(size) }))
}

fn of_subject(kind: &str, subject: Option<&str>, value: Value) -> Written {
    (json!({ "keytype": kind, "subject": subject, "magic": 0 }).to_string(), value)
}

fn level(subject: Option<&str>, level: &str) -> Written {
    of_subject("CONFIG", subject, json!({ "compatibilityLevel": level }))
}

fn tombstone((key, _): Written) -> Written {
    (key, Value::Null)
}

/// Karapace's former order of fields.
fn reordered((key, value): Written) -> Written {
    let mut key: Value = key.parse().unwrap();
    let kind = key.as_object_mut().unwrap().shift_remove("keytype").unwrap();
    key["keytype"] = kind;
    (key.to_string(), value)
}

/// Redpanda gives every write its own key.
fn sequenced((key, value): Written, seq: usize) -> Written {
    (key.replacen('{', &format!(r#"{{"seq":{seq},"node":0,"#), 1), value)
}

fn spaced((key, value): Written) -> Written {
    (key.replace(',', ", "), value)
}

/// Confluent's registry has used magic 0 for schemas, and omits a null subject.
fn of_confluent((key, value): Written) -> Written {
    (key.replace(r#""magic":1"#, r#""magic":0"#).replace(r#""subject":null,"#, ""), value)
}

fn in_other_spellings(record: &Written) -> [Written; 5] {
    let own = || record.clone();
    [reordered(own()), sequenced(own(), 1), sequenced(own(), 2), spaced(own()), of_confluent(own())]
}

#[test]
fn a_deletion_leaves_no_spelling_of_any_key() {
    let context = json!({ "keytype": "CONTEXT", "tenant": "default", "context": ".team", "magic": 0 });
    let records = [
        schema("old", 1, 1, 1),
        schema("old", 2, 2, 2),
        of_subject("DELETE_SUBJECT", Some("old"), json!({ "subject": "old", "version": 1 })),
        schema("soft", 1, 2, 2),
        of_subject("DELETE_SUBJECT", Some("soft"), json!({ "subject": "soft", "version": 1 })),
        level(Some("old"), "FULL"),
        level(None, "FULL"),
        of_subject("MODE", Some("old"), json!({ "mode": "READWRITE" })),
        of_subject("MODE", None, json!({ "mode": "IMPORT" })),
        (context.to_string(), json!({ "context": ".team" })),
    ];
    for splits in [false, true] {
        let mut topic = Topic::of(records.iter().flat_map(in_other_spellings));
        topic.splits = splits;
        topic.delete_permanently("/subjects/old");
        for line in ["DELETE /subjects/soft?permanent=true", "DELETE /config", "DELETE /mode", "DELETE /contexts/.team"]
        {
            topic.must(line, &Value::Null);
        }
        topic.compact();
        // Ottla's own soft deletion stays, but applies only to the versions before it.
        let kept = [of_subject("DELETE_SUBJECT", Some("old"), Value::Null), level(Some("__ottla_highest_id"), "NONE")];
        assert_eq!(topic.keys(), kept.map(|(key, _)| key));
        assert_eq!([topic.read(1, ""), topic.register("new", 1)], [NOT_FOUND, 3]);
    }
}

#[test]
fn an_update_replaces_the_other_spellings_in_one_batch() {
    let records = [schema("s", 1, 1, 1), level(Some("s"), "FULL")];
    let mut topic = Topic::of(records.iter().flat_map(in_other_spellings));
    topic.splits = true;
    topic.must("DELETE /subjects/s/versions/1", &Value::Null);
    topic.must("PUT /config/s", &json!({ "compatibility": "FORWARD" }));
    // The topic had 10 records. The schema has five other spellings, and the level four, because Confluent's is Ottla's.
    assert_eq!(topic.batch_ends, [10 + 6, 10 + 6 + 5]);
    topic.compact();
    assert_eq!(topic.keys(), records.map(|(key, _)| key));
    assert_eq!(topic.get("/subjects/s/versions/1?deleted=true")["deleted"], true);
    assert_eq!(topic.get("/config/s")["compatibilityLevel"], "FORWARD");
}

#[test]
fn a_key_with_thousands_of_spellings_is_updated_in_a_small_batch_and_deleted_completely() {
    let mut topic = Topic::of((0..5000).map(|seq| sequenced(level(None, "FULL"), seq)));
    topic.must("PUT /config", &json!({ "compatibility": "FORWARD" }));
    assert!(topic.end < 6000, "32 KiB hold about 500 of these keys");
    topic.compact();
    assert_eq!(topic.get("/config")["compatibilityLevel"], "FORWARD");
    topic.must("DELETE /config", &Value::Null);
    topic.compact();
    assert_eq!(topic.log, Log::new());
}

#[test]
fn a_tombstone_that_has_missed_a_spelling_is_repeated_when_the_topic_is_loaded() {
    let (old, none) = (schema("old", 1, 7, 1), level(None, "NONE"));
    for records in [
        [reordered(old.clone()), of_confluent(none.clone()), tombstone(old.clone()), tombstone(none.clone())],
        [old.clone(), none.clone(), tombstone(reordered(old.clone())), tombstone(of_confluent(none.clone()))],
    ] {
        let mut topic = Topic::of(records);
        let end = topic.end;
        topic.restart();
        assert_eq!(topic.end, end, "nothing is left to repair");
        topic.compact();
        assert_eq!(topic.keys(), [level(Some("__ottla_highest_id"), "NONE").0]);
        assert_eq!(topic.register("new", 1), 8);
    }
}

#[test]
fn a_rejected_repair_is_tried_again() {
    let mut topic = Topic { rejection: Some(KafkaError::NotEnoughReplicas), ..Topic::new() };
    topic.write([reordered(level(None, "FULL")), tombstone(level(None, "FULL"))]);
    assert_eq!(topic.end, 2);
    topic.rejection = None;
    let retry = Now { mono_ms: topic.leader.next_deadline().unwrap(), ..Now::default() };
    topic.settle(Outcome::empty(), retry);
    topic.compact();
    assert_eq!(topic.log, Log::new());
}

#[test]
fn loading_writes_nothing_if_every_deletion_is_complete() {
    let (gone, kept) = (sequenced(schema("gone", 1, 1, 1), 0), schema("kept", 1, 2, 2));
    let registered_again = [reordered(kept.clone()), tombstone(kept.clone()), kept];
    let mut topic = Topic::of([gone.clone(), tombstone(gone)].into_iter().chain(registered_again));
    assert_eq!(topic.end, 5);
    topic.compact();
    assert_eq!([topic.read(1, ""), topic.read(2, "")], [NOT_FOUND, 2]);
}

#[test]
fn cleared_versions_do_not_return_when_the_soft_deletion_is_replaced() {
    let mut topic = Topic::of([
        schema("s", 1, 1, 1),
        schema("s", 2, 2, 2),
        of_subject("DELETE_SUBJECT", Some("s"), json!({ "subject": "s", "version": 2 })),
        of_subject("CLEAR_SUBJECT", Some("s"), json!({ "subject": "s" })),
    ]);
    assert_eq!(topic.end, 4, "another registry may still be running");
    assert_eq!(topic.register("s", 3), 3);
    topic.must("DELETE /subjects/s", &Value::Null);
    topic.compact();
    assert_eq!(topic.get("/subjects/s/versions?deleted=true"), json!([1]));
    assert_eq!([topic.read(2, ""), topic.read(3, "")], [NOT_FOUND, 3]);
}

/// A registry that had the schema 10 as id 1, and then got the records of another.
fn mirrored(context: &str) -> Topic {
    let mut topic = Topic::new();
    assert_eq!(topic.register(&format!("{context}canary"), 10), 1);
    topic.write([schema(&format!("{context}orders"), 1, 1, 20), schema(&format!("{context}orders"), 2, 2, 21)]);
    topic
}

#[test]
fn an_id_with_two_schemas_is_served_only_for_a_subject_that_decides() {
    for context in ["", ":.team:"] {
        let mut topic = mirrored(context);
        for aspect in ["", "/schema", "/subjects", "/versions"] {
            let error = topic.get(&format!("/schemas/ids/1{aspect}?subject={context}"));
            assert_eq!(error["error_code"], ID_CONFLICT, "{context} {aspect}");
            let message = error["message"].as_str().unwrap();
            assert!(["id 1 ", "canary", "orders"].iter().all(|word| message.contains(word)), "{message}");
        }
        let subjects = ["orders", "canary", ":*:orders", ":*:other"];
        assert_eq!(subjects.map(|subject| topic.read(1, subject)), [20, 10, 20, ID_CONFLICT], "{context}");
        assert_eq!(topic.get("/schemas/ids/1/subjects?subject=orders"), json!([format!("{context}orders")]));
        assert_eq!(topic.read(2, context), 21);
    }
    assert_eq!(mirrored("").read(1, "other"), ID_CONFLICT);
}

#[test]
fn a_subject_with_both_schemas_does_not_decide() {
    let mut two_versions = Topic::of([schema("s", 1, 1, 10), schema("s", 2, 1, 20)]);
    let mut overwritten = Topic::of([schema("s", 1, 1, 10), schema("s", 1, 1, 20)]);
    for topic in [&mut two_versions, &mut overwritten] {
        assert_eq!([topic.read(1, ""), topic.read(1, "s")], [ID_CONFLICT; 2]);
    }
}

#[test]
fn an_overwritten_version_claims_its_id_until_it_is_deleted() {
    let mut topic = Topic::of([schema("orders", 1, 1, 10), schema("users", 1, 1, 20), schema("orders", 1, 2, 10)]);
    assert_eq!(["", "orders", "users"].map(|subject| topic.read(1, subject)), [ID_CONFLICT, ID_CONFLICT, 20]);
    assert!(topic.warnings[0].contains(r#"an overwritten version 1 of "orders""#), "{:?}", topic.warnings);
    topic.delete_permanently("/subjects/orders/versions/1");
    assert_eq!(topic.read(1, ""), 20);
}

#[test]
fn an_id_whose_reference_was_overwritten_has_two_schemas() {
    let referrer = |subject: &str, id: i32, target: &str| {
        let (key, mut value) = schema(subject, 1, id, 10 * i64::from(id));
        value["references"] = json!([{ "name": target, "subject": target, "version": 1 }]);
        (key, value)
    };
    let own = [schema("base", 1, 1, 10), referrer("direct", 2, "base"), referrer("indirect", 3, "direct")];
    let mut topic = Topic::of(own);
    topic.write([schema("base", 1, 4, 10)]);
    assert_eq!([topic.read(2, ""), topic.read(3, "")], [20, 30], "only the id of the reference has changed");

    topic.write([schema("base", 1, 5, 11), referrer("later", 6, "base")]);
    assert_eq!([topic.read(2, ""), topic.read(2, "direct"), topic.read(3, "")], [ID_CONFLICT; 3]);
    assert_eq!([topic.read(5, ""), topic.read(6, "")], [11, 60]);
    assert!(topic.warnings[0].contains(r#"overwritten reference, version 1 of "base""#), "{:?}", topic.warnings);

    topic.write([tombstone(referrer("indirect", 3, "direct")), referrer("indirect", 3, "direct")]);
    assert_eq!(topic.read(3, ""), 30, "a version that is written again means the new reference");
}

#[test]
fn one_schema_in_two_layouts_is_no_conflict() {
    let (key, mut indented) = schema("b", 1, 1, 10);
    indented["schema"] = format!("{:#}", fixed(10).parse::<Value>().unwrap()).into();
    let mut topic = Topic::of([schema("a", 1, 1, 10), schema("b", 1, 1, 10), (key, indented)]);
    assert_eq!([topic.read(1, ""), topic.read(1, "b"), topic.register("c", 10)], [10, 10, 1]);
    assert_eq!(topic.get("/schemas/ids/1/subjects"), json!(["a", "b", "c"]));
    assert_eq!(topic.warnings, [""; 0]);
}

#[test]
fn a_registration_never_returns_an_id_with_two_schemas() {
    let mut topic = mirrored("");
    assert_eq!([topic.register("canary", 10), topic.register("orders", 20)], [ID_CONFLICT; 2]);
    assert_eq!([topic.register("a", 10), topic.register("b", 10), topic.register("c", 20)], [3, 3, 4]);
    topic.must("PUT /mode/d", &json!({ "mode": "IMPORT" }));
    let import = topic.call("POST /subjects/d/versions", &json!({ "id": 1, "schema": fixed(10) }));
    assert_eq!(import["error_code"], 42205, "the operation is not permitted");
}

#[test]
fn a_permanent_deletion_ends_a_conflict_and_each_conflict_is_logged_once() {
    let mut topic = mirrored("");
    topic.write([schema("users", 1, 3, 30)]);
    assert_eq!(topic.warnings.len(), 1);
    assert!(topic.warnings[0].contains(r#"id 1 is one schema in version 1 of "canary", and another in version 1"#));

    topic.must("DELETE /subjects/canary/versions/1", &Value::Null);
    assert_eq!(topic.read(1, ""), ID_CONFLICT, "a soft-deleted schema is still read by its id");
    topic.must("DELETE /subjects/canary/versions/1?permanent=true", &Value::Null);
    assert_eq!([topic.read(1, ""), topic.register("orders", 20), topic.register("canary", 10)], [20, 1, 4]);
    topic.compact();
    assert_eq!((topic.read(1, ""), topic.warnings.len()), (20, 1));

    topic.write([schema("late", 1, 4, 40)]);
    assert!(topic.warnings[1].contains("id 4 ") && !topic.warnings[1].contains("id 1 "), "{:?}", topic.warnings);
}
