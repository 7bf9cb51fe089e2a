//! The directory of a node with a schema registry: each type of schema, references, settings, and both kinds of deletion.
//! Since format version 4 it also has contexts, and since version 5 settings for metadata.
//!
//! `answers.json` beside the data has what the release answered. Records name their schema by id or GUID, so these and the
//! schemas' texts must never change.

use crate::harness::fixture::wait_for;
use serde_json::{Map, Value, json};
use std::path::Path;

/// The file, in a node's home, that has the registry's URL.
pub(super) const URL_FILE: &str = "registry-url";
const RESPONSES_FILE: &str = "answers.json";
/// The id of the schema that was deleted permanently. No schema has a higher one.
const HIGHEST_ID: i32 = 8;

fn call(home: &Path, method: &str, path: &str, body: Option<&Value>) -> (u16, Value) {
    super::call(&home.join(URL_FILE), method, path, body)
}

pub(super) fn ok(home: &Path, method: &str, path: &str, body: Option<&Value>) -> Value {
    let (status, response) = call(home, method, path, body);
    let expected = if method == "DELETE" && path.starts_with("/contexts/") { 204 } else { 200 };
    assert_eq!(status, expected, "{method} {path}: {response}");
    response
}

/// Returns the schema's id.
pub(super) fn register(home: &Path, subject: &str, schema: &Value) -> Value {
    ok(home, "POST", &format!("/subjects/{subject}/versions"), Some(schema))["id"].take()
}

fn avro(name: &str, fields: Value) -> Value {
    json!({ "schema": json!({ "type": "record", "name": name, "fields": fields }).to_string() })
}

/// Subjects and schemas, in the order of their ids.
fn live_schemas() -> [(&'static str, Value); 6] {
    let item = json!({ "name": "item", "type": "string" });
    let mut invoice = avro("Invoice", json!([{ "name": "order", "type": "Order" }]));
    invoice["references"] = json!([{ "name": "Order", "subject": "orders-value", "version": 1 }]);
    let customer = r#"syntax = "proto3"; message Customer { string name = 1; }"#;
    let visit = r#"syntax = "proto3"; import "customer.proto"; message Visit { Customer by = 1; }"#;
    let imports = json!([{ "name": "customer.proto", "subject": "customer.proto", "version": 1 }]);
    let click = r#"{"type":"object","properties":{"x":{"type":"integer"}},"additionalProperties":false}"#;
    [
        ("orders-value", avro("Order", json!([item]))),
        ("orders-value", avro("Order", json!([item, { "name": "count", "type": "int", "default": 1 }]))),
        ("invoices-value", invoice),
        ("customer.proto", json!({ "schemaType": "PROTOBUF", "schema": customer })),
        ("visits-value", json!({ "schemaType": "PROTOBUF", "schema": visit, "references": imports })),
        ("clicks-value", json!({ "schemaType": "JSON", "schema": click })),
    ]
}

/// Stores everything that [`check`] looks for.
pub(super) fn fill(home: &Path) {
    let deleted = [("soft", avro("Soft", json!([]))), ("permanent", avro("Permanent", json!([])))];
    for (id, (subject, schema)) in (1..).zip(live_schemas().into_iter().chain(deleted)) {
        assert_eq!(register(home, subject, &schema), id);
    }
    for path in ["/subjects/soft", "/subjects/permanent", "/subjects/permanent?permanent=true"] {
        ok(home, "DELETE", path, None);
    }
    ok(home, "PUT", "/config", Some(&json!({ "compatibility": "NONE" })));
    ok(home, "PUT", "/config/orders-value", Some(&json!({ "compatibility": "FULL" })));
    ok(home, "PUT", "/mode/frozen", Some(&json!({ "mode": "READONLY" })));

    let mut paths = Vec::from(["/config", "/config/orders-value", "/mode/frozen"].map(str::to_owned));
    paths.push("/subjects/orders-value/versions/1/referencedby".to_owned());
    paths.push("/subjects/soft/versions?deleted=true".to_owned());
    paths.extend((1..HIGHEST_ID).map(|id| format!("/schemas/ids/{id}")));
    for (subject, _) in live_schemas() {
        let latest = format!("/subjects/{subject}/versions/latest");
        paths.push(format!("/schemas/guids/{}", ok(home, "GET", &latest, None)["guid"].as_str().unwrap()));
        paths.push(latest);
    }
    let responses: Map<_, _> = paths.iter().map(|path| (path.clone(), ok(home, "GET", path, None))).collect();
    std::fs::write(home.join(RESPONSES_FILE), Value::from(responses).to_string()).unwrap();
}

/// Adds a context with its own ids and settings, and one that was deleted. Precondition: [`fill`] has run.
pub(super) fn fill_contexts(home: &Path) {
    for subject in [":.team:orders-value", ":.gone:orders-value"] {
        assert_eq!(register(home, subject, &avro("Other", json!([]))), 1);
    }
    for path in ["/subjects/:.gone:orders-value", "/subjects/:.gone:orders-value?permanent=true", "/contexts/.gone"] {
        ok(home, "DELETE", path, None);
    }
    ok(home, "PUT", "/config/:.team:", Some(&json!({ "compatibility": "FORWARD" })));

    save_responses(
        home,
        &["/contexts", "/config/:.team:", "/contexts/.team/schemas/ids/1", "/contexts/.team/subjects"],
    );
}

/// Adds a subject whose schema gets its metadata from the settings. Precondition: [`fill_contexts`] has run.
pub(super) fn fill_metadata_settings(home: &Path) {
    let settings = json!({
        "defaultMetadata": { "properties": { "owner": "ann" } },
        "overrideMetadata": { "properties": { "tier": "gold" } },
        "validateFields": true,
    });
    ok(home, "PUT", "/config/:.team:owned", Some(&settings));
    assert_eq!(register(home, ":.team:owned", &avro("Owned", json!([]))), 2);
    save_responses(home, &["/config/:.team:owned", "/subjects/:.team:owned/versions/1", "/contexts/.team/subjects"]);
}

fn save_responses(home: &Path, paths: &[&str]) {
    let mut replies = responses(home);
    for &path in paths {
        replies.insert(path.to_owned(), ok(home, "GET", path, None));
    }
    std::fs::write(home.join(RESPONSES_FILE), Value::from(replies).to_string()).unwrap();
}

fn responses(home: &Path) -> Map<String, Value> {
    serde_json::from_slice(&std::fs::read(home.join(RESPONSES_FILE)).unwrap()).unwrap()
}

/// Checks that everything of [`fill`] is there, and that the registry still works. `round` counts the earlier calls.
pub(super) fn check(home: &Path, round: i32) {
    wait_for("the registry", || call(home, "GET", "/subjects", None).0 == 200);
    let replies = responses(home);
    assert!(replies.len() > HIGHEST_ID as usize);
    for (path, released) in replies {
        let mut today = ok(home, "GET", &path, None);
        // A later release may add fields.
        if let Some(fields) = today.as_object_mut() {
            fields.retain(|name, _| released.get(name).is_some());
        }
        assert_eq!(today, released, "{path}");
    }
    for (id, (subject, schema)) in (1..).zip(live_schemas()) {
        assert_eq!(register(home, subject, &schema), id, "a serializer that starts again gets the id that it had");
    }
    for path in ["/subjects/soft/versions", "/subjects/permanent/versions?deleted=true"] {
        assert_eq!(call(home, "GET", path, None).0, 404, "{path}");
    }
    let new = avro(&format!("New{round}"), json!([]));
    assert_eq!(call(home, "POST", "/subjects/orders-value/versions", Some(&new)).0, 409);
    assert_eq!(register(home, "new", &new), HIGHEST_ID + 1 + round, "no id is given twice");
}
