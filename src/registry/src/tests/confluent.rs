//! Confluent's rules for `latest`, for the order of references, for lookups, and for the settings of `--strict`.

use crate::admission;
use crate::call::Call;
use crate::machine::{Registry, RegistryConfig};
use crate::request::NORMALIZE_FIELD;
use ottla_config::strict::Strictness;
use serde_json::{Value, json};

const DEFAULT: bool = false;
const STRICT: bool = true;

struct Client {
    registry: Registry,
    is_strict: bool,
}

impl Client {
    fn new(is_strict: bool) -> Client {
        Client { registry: Registry::new(RegistryConfig::default()), is_strict }
    }

    /// Sends a request such as `GET /subjects`.
    fn call(&mut self, line: &str, body: &Value) -> Value {
        let (method, target) = line.split_once(' ').unwrap();
        let mut call = Call { method: method.to_owned(), target: target.to_owned(), body: body.to_string().into() };
        admission::mark(
            &mut call.target,
            if self.is_strict { Strictness::strict(None) } else { Strictness::default() },
        );
        self.registry.rehearse(&call).json()
    }

    #[track_caller]
    fn must(&mut self, line: &str, body: &Value) -> Value {
        let response = self.call(line, body);
        assert!(response.get("error_code").is_none(), "{line}: {response}");
        response
    }

    /// Returns the error code, or else the version.
    fn version(&mut self, line: &str, body: &Value) -> i64 {
        let response = self.call(line, body);
        response.get("error_code").or(response.get("version")).unwrap_or(&response).as_i64().unwrap()
    }
}

fn schema(kind: &str, text: &str) -> Value {
    json!({ "schemaType": kind, "schema": text })
}

fn avro(text: &str) -> Value {
    schema("AVRO", text)
}

/// Returns the request as a seed sends it.
fn seeded(body: &Value) -> Value {
    with(body.clone(), NORMALIZE_FIELD, json!(false))
}

fn with(mut body: Value, field: &str, value: Value) -> Value {
    body[field] = value;
    body
}

#[test]
fn latest_is_never_a_deleted_version() {
    let none = &Value::Null;
    for latest in ["latest", "-1"] {
        let mut client = Client::new(DEFAULT);
        let path = format!("/subjects/s/versions/{latest}");
        client.must("POST /subjects/s/versions", &avro(r#""int""#));
        client.must("POST /subjects/s/versions", &avro(r#""long""#));
        assert_eq!(client.version(&format!("DELETE {path}"), none), 2);
        assert_eq!(client.version(&format!("GET {path}?deleted=true"), none), 1);
        assert_eq!(client.must(&format!("GET {path}/schema?deleted=true"), none), "int");
        assert_eq!(client.version(&format!("DELETE {path}?permanent=true"), none), 40407);

        assert_eq!(client.version(&format!("DELETE {path}"), none), 1);
        for (method, rest, code) in [
            ("GET", "", 40401),
            ("GET", "?deleted=true", 40402),
            ("GET", "/schema?deleted=true", 40402),
            ("GET", "/referencedby", 40402),
            ("DELETE", "", 40402),
            ("DELETE", "?permanent=true", 40402),
        ] {
            assert_eq!(client.version(&format!("{method} {path}{rest}"), none), code, "{method} {rest}");
        }
        assert_eq!(client.must("GET /subjects/s/versions?deleted=true", none), json!([1, 2]));

        client.must("POST /subjects/:.team:s/versions", &avro(r#""string""#));
        assert_eq!(client.must(&format!("GET {path}?deleted=true"), none)["subject"], ":.team:s");
    }
}

/// Registers the schemas `A` in `z` and `B` in `y`. Returns a schema that refers to them in this order.
fn referrer(client: &mut Client, kind: &str) -> Value {
    let (texts, own) = match kind {
        "AVRO" => {
            (["A", "B"].map(|name| json!({ "type": "fixed", "name": name, "size": 1 }).to_string()), r#"["A","B"]"#)
        }
        "JSON" => (["{}", r#"{"type":"null"}"#].map(str::to_owned), "{}"),
        _ => (["A", "B"].map(|name| format!("message {name} {{}}")), "syntax = 'proto3'; import 'A'; import 'B';"),
    };
    client.must("POST /subjects/z/versions", &schema(kind, &texts[0]));
    client.must("POST /subjects/y/versions", &schema(kind, &texts[1]));
    let reference = |name, subject| json!({ "name": name, "subject": subject, "version": 1 });
    with(schema(kind, own), "references", json!([reference("A", "z"), reference("B", "y")]))
}

#[test]
fn normalization_sorts_references_by_subject_and_finds_both_orders() {
    for kind in ["AVRO", "JSON", "PROTOBUF"] {
        let mut client = Client::new(DEFAULT);
        let by_name = referrer(&mut client, kind);
        let [a, b] = [0, 1].map(|at| by_name["references"][at].clone());
        let by_subject = with(by_name.clone(), "references", json!([b, a]));
        let repeated = with(by_name.clone(), "references", json!([a, b, a]));
        // Without normalization, these store what an earlier release and Confluent's registry store with it.
        let earlier = client.must("POST /subjects/earlier/versions", &seeded(&by_name))["id"].take();
        let migrated = client.must("POST /subjects/migrated/versions", &by_subject)["id"].take();
        assert_ne!(earlier, migrated);
        for (subject, id) in [("earlier", &earlier), ("migrated", &migrated), ("new", &migrated)] {
            for body in [&by_name, &by_subject, &repeated] {
                for route in ["/versions", ""] {
                    let found = client.must(&format!("POST /subjects/{subject}{route}?normalize=true"), body);
                    assert_eq!((&found["id"], &found["version"]), (id, &json!(1)), "{kind} {subject} {body}");
                }
            }
        }
        client.must("PUT /config", &json!({ "normalize": true }));
        assert_eq!(client.must("POST /subjects/configured/versions", &by_name)["references"], json!([b, a]));
        let import = with(by_subject, "id", earlier.clone());
        assert_eq!(client.must("(SEED) /subjects/earlier/versions", &import), json!({ "id": earlier, "version": 1 }));
    }
}

#[test]
fn the_reported_level_is_the_applied_one() {
    for (is_strict, level, second) in [(DEFAULT, "NONE", 2), (STRICT, "BACKWARD", 40901)] {
        for (wider, own, subject) in
            [("", "s", "s"), (":.team:", ":.team:s", ":.team:s"), (":.__GLOBAL:", ":.team:", ":.team:s")]
        {
            let mut client = Client::new(is_strict);
            client.must(&format!("PUT /config/{wider}"), &json!({ "compatibility": "NONE", "validateFields": true }));
            let inherited = client.must(&format!("GET /config/{subject}?defaultToGlobal=true"), &Value::Null);
            assert_eq!(inherited, json!({ "compatibilityLevel": "NONE", "validateFields": true }));

            client.must(&format!("PUT /config/{own}"), &json!({ "normalize": true }));
            let expected = json!({ "compatibilityLevel": level, "normalize": true });
            assert_eq!(client.must(&format!("GET /config/{own}"), &Value::Null), expected);
            let applied = client.must(&format!("GET /config/{subject}?defaultToGlobal=true"), &Value::Null);
            assert_eq!(applied["compatibilityLevel"], level);
            assert_eq!(applied.get("validateFields").is_some(), !is_strict);

            let register = format!("POST /subjects/{subject}/versions");
            client.must(&register, &avro(r#""int""#));
            let checked =
                client.must(&format!("POST /compatibility/subjects/{subject}/versions"), &avro(r#""string""#));
            assert_eq!(checked["is_compatible"], !is_strict);
            assert_eq!(client.version(&register, &avro(r#""string""#)), second);
            assert_eq!(client.must(&format!("DELETE /config/{own}"), &Value::Null), expected);
        }
    }
}

#[test]
fn another_spelling_is_found_only_if_both_sides_normalize() {
    let proto = |field: &str| schema("PROTOBUF", &format!("syntax = 'proto3'; package p; message A {{ {field} }}"));
    let record = |default: &str| {
        avro(&format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":"double","default":{default}}}]}}"#
        ))
    };
    let entry =
        "repeated .p.A.MEntry m = 1; message MEntry { option map_entry = true; int32 key = 1; int32 value = 2; }";
    for (registered, sent) in [
        (proto("A a = 1;"), proto(".p.A a = 1;")),
        (proto("reserved 1, 2;"), proto("reserved 1; reserved 2;")),
        (proto(entry), proto("map<int32, int32> m = 1;")),
        (record("1"), record("1.0")),
    ] {
        let mut client = Client::new(DEFAULT);
        client.must("POST /subjects/plain/versions", &registered);
        client.must("POST /subjects/normal/versions?normalize=true", &registered);
        assert_eq!(client.version("POST /subjects/plain", &registered), 1, "{registered}");
        assert_eq!(client.version("POST /subjects/normal?normalize=true", &sent), 1, "{sent}");
        assert_eq!(client.version("POST /subjects/plain?normalize=true", &registered), 40403, "{registered}");
        let missed = client.call("POST /subjects/plain", &sent);
        let message = missed["message"].as_str().unwrap_or_default();
        assert!(
            missed["error_code"] == 40403 && message.contains("Version 1 is") && message.contains("normalize=true"),
            "{missed}"
        );

        assert_eq!(client.version("POST /subjects/plain/versions", &seeded(&sent)), 1, "{sent}");
        assert_eq!(client.version("POST /subjects/plain/versions", &sent), 2, "{sent}");
    }
}

#[test]
fn a_descriptor_does_not_find_its_source_text() {
    let mut client = Client::new(DEFAULT);
    let text = schema("PROTOBUF", "syntax = 'proto3'; message A { map<string, string> labels = 1; }");
    client.must("POST /subjects/s/versions", &text);
    let descriptor = client.must("GET /schemas/ids/1?format=serialized", &Value::Null);
    assert_eq!(client.version("POST /subjects/s", &descriptor), 40403);
    assert_eq!(client.version("POST /subjects/s/versions", &descriptor), 2);
    assert_eq!([&text, &descriptor].map(|body| client.version("POST /subjects/s", body)), [1, 2]);
}

#[test]
fn what_confluent_takes_for_the_same_schema_is_found() {
    let mut client = Client::new(DEFAULT);
    client.must("POST /subjects/f/versions", &avro(r#"{"type":"fixed","name":"F","size":1,"a":1,"b":2}"#));
    assert_eq!(client.version("POST /subjects/f", &avro(r#"{"b":2,"a":1,"size":1,"name":"F","type":"fixed"}"#)), 1);

    let referrer = referrer(&mut client, "PROTOBUF");
    client.must("POST /subjects/s/versions", &referrer);
    assert_eq!(client.version("POST /subjects/s", &with(referrer, "references", json!([]))), 1);
    assert_eq!(client.call("POST /subjects/s", &avro(r#""int""#))["message"], "Schema not found");
}

/// Schemas in which Confluent's normalization moves an enum's first constant.
const UNSORTED_ENUMS: [&str; 3] = [
    "syntax = 'proto3'; enum E { Z = 0; N = -1; } message A { E e = 1; }",
    "syntax = 'proto3'; enum E { option allow_alias = true; UNKNOWN = 0; DEFAULT = 0; } message A { E e = 1; }",
    "syntax = 'proto2'; enum E { HIGH = 2; LOW = 1; } message A { optional E e = 1; }",
];
/// The descriptor of a proto2 message with a group, a nested message and another group.
const GROUPS: &str = "CgdhLnByb3RvEgFzIl4KAUESEQoBZxgCIAEoCjIGLnMuQS5HEhEKAWgYASABKAoyBi5zLkEuSBoOCgFHEgkKAXgYASABKAUaDgoB\
    SRIJCgFpGAEgASgFGhMKAUgSCQoBeBgBIAEoBRoDCgFL";
/// A text that declares the option `pii`, and the descriptor from protoc after the field has got that option.
const WITHOUT_OPTION: &str = "syntax = 'proto3'; package s; import 'google/protobuf/descriptor.proto'; \
    message A { string a = 1; } extend .google.protobuf.FieldOptions { string pii = 50000; }";
const WITH_OPTION: &str = "CgdhLnByb3RvEgFzGiBnb29nbGUvcHJvdG9idWYvZGVzY3JpcHRvci5wcm90byIVCgFBEhAKAWEYASABKAlCBYK1GAF5\
    OiwKA3BpaRIdLmdvb2dsZS5wcm90b2J1Zi5GaWVsZE9wdGlvbnMY0IYDIAEoCWIGcHJvdG8z";

fn proto(text: &str) -> Value {
    schema("PROTOBUF", text)
}

/// Returns a descriptor with default JSON names.
fn descriptor(text: &str) -> Value {
    let mut client = Client::new(DEFAULT);
    client.must("POST /subjects/s/versions", &seeded(&proto(text)));
    proto(client.must("GET /schemas/ids/1?format=serialized", &Value::Null)["schema"].as_str().unwrap())
}

#[test]
fn a_registration_is_found_by_clients_and_seeds_and_in_a_copy() {
    let enums = UNSORTED_ENUMS.into_iter().flat_map(|text| [(proto(text), true), (descriptor(text), true)]);
    for (body, normalize) in enums.chain([(proto(GROUPS), false), (proto(GROUPS), true)]) {
        let mut source = Client::new(DEFAULT);
        let stored = source.must(&format!("POST /subjects/s/versions?normalize={normalize}"), &body);
        let mut copy = Client::new(DEFAULT);
        copy.must("(SEED) /subjects/s/versions", &stored);
        for (name, client) in [("source", &mut source), ("copy", &mut copy)] {
            for route in ["", "/versions"] {
                let line = format!("POST /subjects/s{route}?normalize={normalize}");
                assert_eq!([&body, &seeded(&body)].map(|it| client.version(&line, it)), [1, 1], "{name} {line} {body}");
            }
        }
    }
}

#[test]
fn a_descriptor_finds_a_seeded_version_without_its_options() {
    let mut client = Client::new(DEFAULT);
    client.must("POST /subjects/s/versions", &seeded(&proto(WITHOUT_OPTION)));
    assert_eq!(client.version("POST /subjects/s", &proto(WITH_OPTION)), 1);
    for (mode, version) in [("READONLY", 1), ("READWRITE", 2)] {
        client.must("PUT /mode/s", &json!({ "mode": mode }));
        assert_eq!(client.version("POST /subjects/s/versions", &seeded(&proto(WITH_OPTION))), version, "{mode}");
    }
}

#[test]
fn in_a_seed_another_first_constant_is_another_version() {
    let mut client = Client::new(DEFAULT);
    for (version, constants) in [(1, "LOW = 1; HIGH = 2;"), (2, "HIGH = 2; LOW = 1;")] {
        let body = proto(&format!("enum E {{ {constants} }} message A {{ optional E e = 1; }}"));
        assert_eq!(client.version("POST /subjects/s/versions?normalize=true", &seeded(&body)), version);
    }
}

#[test]
fn what_only_ottla_normalizes_alike_is_not_found() {
    let mut client = Client::new(DEFAULT);
    let body = proto("syntax = 'proto3'; enum E { Z = 0; N = -1; } message A { .E e = 1; }");
    client.must("POST /subjects/s/versions", &body);
    assert_eq!(client.version("POST /subjects/s?normalize=true", &body), 40403);
}

#[test]
fn a_normalized_seed_is_found_by_normalizing_clients() {
    let plain = "syntax = 'proto3'; package shop; message Order { Item item = 1; } message Item {}";
    for text in UNSORTED_ENUMS.into_iter().chain([plain]) {
        let normalized = with(proto(text), NORMALIZE_FIELD, json!(true));
        let mut client = Client::new(DEFAULT);
        client.must("(SEED) /subjects/imported/versions", &with(normalized.clone(), "id", json!(7)));
        client.must("POST /subjects/earlier/versions", &seeded(&proto(text)));
        for (subject, version) in [("imported", 1), ("new", 1), ("earlier", 2)] {
            assert_eq!(client.version(&format!("POST /subjects/{subject}/versions"), &normalized), version, "{text}");
            for route in ["", "/versions"] {
                let line = format!("POST /subjects/{subject}{route}?normalize=true");
                let found = client.version(&line, &proto(&text.replace("Item item", ".shop.Item item")));
                // The earlier version is the same schema.
                assert!(found == version || found == 1, "{found} {line} {text}");
            }
        }
    }

    let mut client = Client::new(DEFAULT);
    let text = WITHOUT_OPTION.replace("a = 1", "a = 1 [(pii) = 'y']") + " enum E { Z = 0; N = -1; }";
    client.must("POST /subjects/s/versions", &with(proto(&text), NORMALIZE_FIELD, json!(true)));
    assert_eq!(client.version("POST /subjects/s/versions?normalize=true", &descriptor(&text)), 1);
}

#[test]
fn a_normalized_json_lookup_finds_an_unsorted_version_only_if_it_was_seeded() {
    let body = schema("JSON", r#"{"type": "string", "title": "a"}"#);
    for (registered, expected) in [(&seeded(&body), 1), (&body, 40403)] {
        let mut client = Client::new(DEFAULT);
        client.must("POST /subjects/s/versions", registered);
        assert_eq!(client.version("POST /subjects/s", &body), 1);
        assert_eq!(client.version("POST /subjects/s?normalize=true", &body), expected);
    }
}

#[test]
fn a_seeded_proto_file_is_found_by_a_serializer_until_an_exact_version_replaces_it() {
    let text = "syntax = 'proto3'; package shop; message Item {} message Order { repeated Item items = 1; }";
    let (file, sent) = (proto(text), descriptor(text));
    let mut client = Client::new(DEFAULT);
    client.must("POST /subjects/s/versions", &seeded(&file));
    client.must("POST /subjects/s/versions", &proto(&format!("{text} message Other {{}}")));
    assert_eq!(["", "/versions"].map(|route| client.version(&format!("POST /subjects/s{route}"), &sent)), [1, 1]);
    assert_eq!(client.version("POST /subjects/s", &descriptor(&format!("{text} message Other {{}}"))), 40403);

    client.must("PUT /config", &json!({ "compatibility": "NONE" }));
    assert_eq!(client.version("POST /subjects/s/versions", &with(sent.clone(), "version", json!(-1))), 3);
    assert_eq!(client.version("POST /subjects/s", &sent), 3);
}

#[test]
fn only_a_subject_that_has_an_invalid_schema_gets_more_of_them() {
    let record = |kind| {
        let fields = json!([{ "name": "a", "type": kind }]);
        avro(&json!({ "type": "record", "name": "my-shop.Order", "fields": fields }).to_string())
    };
    let draft_4 =
        |title| schema("JSON", &json!({ "title": title, "minimum": 0, "exclusiveMinimum": true }).to_string());
    for [first, second] in [["int", "long"].map(record), ["a", "b"].map(draft_4)] {
        let mut client = Client::new(DEFAULT);
        client.must("POST /subjects/s/versions", &seeded(&first));
        assert_eq!(client.version("POST /subjects/s/versions", &second), 2, "{second}");
        assert_eq!(client.version("POST /subjects/t/versions", &second), 42201, "{second}");
    }
}

#[test]
fn missing_metadata_is_completed_only_from_the_latest_version_unless_it_was_seeded() {
    let owned = |text, properties: Value| with(avro(text), "metadata", json!({ "properties": properties }));
    let (int, long) = (r#""int""#, r#""long""#);
    let ann = owned(int, json!({ "owner": "ann" }));
    for (first, looked_up, registered) in [(&seeded(&ann), 1, 1), (&ann, 40403, 3)] {
        let mut client = Client::new(DEFAULT);
        client.must("PUT /config", &json!({ "compatibility": "NONE" }));
        client.must("POST /subjects/s/versions", first);
        client.must("POST /subjects/s/versions", &owned(long, json!({ "owner": "bob" })));
        assert_eq!(client.version("POST /subjects/s", &avro(long)), 2);
        assert_eq!(client.version("POST /subjects/s/versions", &avro(long)), 2);
        assert_eq!(client.version("POST /subjects/s", &avro(int)), looked_up);
        assert_eq!(client.version("POST /subjects/s/versions", &avro(int)), registered);
    }

    let mut client = Client::new(DEFAULT);
    client.must("POST /subjects/s/versions", &avro(int));
    let versioned = |version: &str| owned(int, json!({ "confluent:version": version }));
    assert_eq!(["1", "2"].map(|it| client.version("POST /subjects/s", &versioned(it))), [1, 40403]);
    client.must("POST /subjects/t/versions", &versioned("1"));
    assert_eq!(client.version("POST /subjects/t/versions", &avro(int)), 1);
}
