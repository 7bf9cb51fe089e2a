//! A registry with versions that are found by meaning: normalized references, descriptors and inherited metadata.
//!
//! `lookups/format-N.tar.gz` holds a node that the release with data format N has filled, and that release's responses to
//! reads, lookups and repeated registrations. The current build must return the same.

use super::schemas::{URL_FILE, ok};
use super::{Released, call, options_with_registry, start_three_times, unpack};
use crate::harness::fixture::wait_for;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

const RESPONSES_FILE: &str = "responses.json";

fn schema(kind: &str, text: &str) -> Value {
    json!({ "schemaType": kind, "schema": text })
}

/// Returns a schema of each type whose references sort differently by name and by subject. Registers their targets.
fn referrers(home: &Path) -> [Value; 3] {
    let fixed = |name| json!({ "type": "fixed", "name": name, "size": 1 }).to_string();
    let message = |name| format!("syntax = 'proto3'; message {name} {{}}");
    [
        ("AVRO", ["A", "B"].map(fixed), r#"["A","B"]"#),
        (
            "JSON",
            ["A", "B"].map(|name| json!({ "title": name }).to_string()),
            r#"{"type":"array","items":[{"$ref":"A"},{"$ref":"B"}]}"#,
        ),
        (
            "PROTOBUF",
            ["A", "B"].map(message),
            "syntax = 'proto3'; import 'B'; import 'A'; message C { A a = 1; B b = 2; }",
        ),
    ]
    .map(|(kind, [a, b], own)| {
        let references = [("B", "y", b), ("A", "z", a)].map(|(name, prefix, text)| {
            let subject = format!("{prefix}-{kind}");
            ok(home, "POST", &format!("/subjects/{subject}/versions"), Some(&schema(kind, &text)));
            json!({ "name": name, "subject": subject, "version": 1 })
        });
        json!({ "schemaType": kind, "schema": own, "references": references })
    })
}

/// Returns lists of spellings of one schema.
fn spellings(home: &Path) -> Vec<Vec<Value>> {
    let proto = |fields| schema("PROTOBUF", &format!("syntax = 'proto3'; package p; message A {{ {fields} }}"));
    let by_hand = proto("reserved 7, 8; A a = 1; map<string, int32> m = 2;");
    let java = proto(
        "reserved 7; reserved 8; .p.A a = 1; repeated .p.A.MEntry m = 2;
         message MEntry { option map_entry = true; string key = 1; int32 value = 2; }",
    );
    ok(home, "POST", "/subjects/source/versions", Some(&by_hand));
    let serialized = ok(home, "GET", "/subjects/source/versions/1?format=serialized", None);
    let descriptor = schema("PROTOBUF", serialized["schema"].as_str().unwrap());
    let record = |default| {
        let fields = json!([{ "name": "a", "type": "double", "default": default }]);
        schema("AVRO", &json!({ "type": "record", "name": "R", "fields": fields }).to_string())
    };
    let mut owned = schema("AVRO", r#""int""#);
    owned["metadata"] = json!({ "properties": { "owner": "ann" } });
    let mut all = vec![
        vec![by_hand, java, descriptor],
        vec![record(json!(1)), record(json!(1.0))],
        vec![schema("JSON", r#"{"type":"string","title":"a"}"#), schema("JSON", r#"{"title": "a", "type": "string"}"#)],
        vec![owned, schema("AVRO", r#""int""#)],
    ];
    all.extend(referrers(home).map(|body| {
        let mut reversed = body.clone();
        reversed["references"].as_array_mut().unwrap().reverse();
        vec![body, reversed]
    }));
    all
}

/// Registers each spelling in three subjects: as it is, and normalized by the parameter and by the setting. Returns
/// requests that change nothing.
fn fill(home: &Path) -> Vec<(&'static str, String, Option<Value>)> {
    let mut requests = vec![("GET", "/schemas?deleted=true".to_owned(), None)];
    for (list, spellings) in spellings(home).iter().enumerate() {
        for (at, registered) in spellings.iter().enumerate() {
            for (kind, query) in [("plain", ""), ("parameter", "?normalize=true"), ("setting", "")] {
                let subject = format!("{kind}-{list}-{at}");
                if kind == "setting" {
                    ok(home, "PUT", &format!("/config/{subject}"), Some(&json!({ "normalize": true })));
                }
                let register = format!("/subjects/{subject}/versions{query}");
                let id = ok(home, "POST", &register, Some(registered))["id"].take();
                requests.push(("GET", format!("/schemas/ids/{id}"), None));
                requests.push(("POST", register, Some(registered.clone())));
                for query in ["", "?normalize=true"] {
                    let look_up = |sent: &Value| ("POST", format!("/subjects/{subject}{query}"), Some(sent.clone()));
                    requests.extend(spellings.iter().map(look_up));
                }
            }
        }
    }
    requests
}

#[test]
fn every_id_version_and_lookup_of_every_format_is_unchanged() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("formats/lookups");
    let archives = Vec::from_iter(std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    assert!(!archives.is_empty());
    for archive in archives {
        let dir = unpack(&archive);
        let home = dir.path();
        let recorded: Vec<(String, String, Option<Value>, Value)> =
            serde_json::from_slice(&std::fs::read(home.join(RESPONSES_FILE)).unwrap()).unwrap();
        assert!(recorded.len() > 200, "{}", recorded.len());
        start_three_times(
            home,
            || options_with_registry(home),
            |_, _| {
                wait_for("the registry", || call(&home.join(URL_FILE), "GET", "/subjects", None).0 == 200);
                for (method, path, body, released) in &recorded {
                    assert_eq!(ok(home, method, path, body.as_ref()), *released, "{method} {path} {body:?}");
                    // A producer that registers what it could look up gets no second version.
                    let (subject, query) = path.split_once('?').unwrap_or((path, ""));
                    if method == "POST" && !subject.ends_with("/versions") {
                        let registered = ok(home, method, &format!("{subject}/versions?{query}"), body.as_ref());
                        assert_eq!(registered, *released, "{path} {body:?}");
                    }
                }
            },
        );
    }
}

#[test]
#[ignore = "makes the archive of a data format: scripts/keep-format"]
fn keep_the_lookups_of_a_format() {
    let [binary, archive] = ["OTTLA_RELEASED", "OTTLA_ARCHIVE"].map(|name| std::env::var(name).expect(name));
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path();
    let node = Released::of(&binary, home, options_with_registry(home));
    // A later release may find more, so only the successes are kept.
    let recorded = fill(home).into_iter().filter_map(|(method, path, body)| {
        let (status, response) = call(&home.join(URL_FILE), method, &path, body.as_ref());
        (status == 200).then(|| json!([method, path, body, response]))
    });
    std::fs::write(home.join(RESPONSES_FILE), Value::from_iter(recorded).to_string()).unwrap();
    node.end("-TERM");
    super::make_reserves_sparse(home);
    std::fs::create_dir_all(Path::new(&archive).parent().unwrap()).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-C").arg(home).args(["server.properties", URL_FILE].map(|name| format!("--exclude={name}")));
    assert!(tar.args(["-Sczf", &archive, "."]).status().unwrap().success());
}
