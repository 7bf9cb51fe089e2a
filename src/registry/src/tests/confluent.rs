//! Confluent's rules for `latest`, for the order of references, and for the lookups and settings of `--strict`.

use crate::call::Call;
use crate::machine::{Registry, RegistryConfig};
use crate::request::NORMALIZE_FIELD;
use crate::strict;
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
        strict::mark(&mut call.target, if self.is_strict { Strictness::strict(None) } else { Strictness::default() });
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

fn with(mut body: Value, field: &str, value: Value) -> Value {
    body[field] = value;
    body
}

#[test]
fn latest_is_never_a_deleted_version() {
    let none = &Value::Null;
    for (is_strict, latest) in [(DEFAULT, "latest"), (DEFAULT, "-1"), (STRICT, "latest"), (STRICT, "-1")] {
        let mut client = Client::new(is_strict);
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
    for (kind, is_strict) in ["AVRO", "JSON", "PROTOBUF"].into_iter().flat_map(|it| [(it, DEFAULT), (it, STRICT)]) {
        let mut client = Client::new(is_strict);
        let by_name = referrer(&mut client, kind);
        let [a, b] = [0, 1].map(|at| by_name["references"][at].clone());
        let by_subject = with(by_name.clone(), "references", json!([b, a]));
        let repeated = with(by_name.clone(), "references", json!([a, b, a]));
        // Without normalization, these store what an earlier release and Confluent's registry store with it.
        let earlier = client.must("POST /subjects/earlier/versions", &by_name)["id"].take();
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
fn strict_mode_finds_another_spelling_only_if_both_sides_normalize() {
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
        let mut client = Client::new(STRICT);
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

        client.is_strict = DEFAULT;
        assert_eq!(client.version("POST /subjects/plain/versions", &sent), 1, "{sent}");
        client.is_strict = STRICT;
        assert_eq!(client.version("POST /subjects/plain/versions", &sent), 2, "{sent}");
    }
}

#[test]
fn strict_mode_finds_a_descriptor_but_not_its_source_text() {
    let mut client = Client::new(STRICT);
    let text = schema("PROTOBUF", "syntax = 'proto3'; message A { map<string, string> labels = 1; }");
    client.must("POST /subjects/s/versions", &text);
    let descriptor = client.must("GET /schemas/ids/1?format=serialized", &Value::Null);
    assert_eq!(client.version("POST /subjects/s", &descriptor), 40403);
    assert_eq!(client.version("POST /subjects/s/versions", &descriptor), 2);
    assert_eq!([&text, &descriptor].map(|body| client.version("POST /subjects/s", body)), [1, 2]);
}

#[test]
fn strict_mode_finds_what_confluent_takes_for_the_same_schema() {
    let seeded = schema("PROTOBUF", "message A { reserved 1, 2; }");
    let fixed =
        [r#"{"type":"fixed","name":"F","size":1,"a":1,"b":2}"#, r#"{"b":2,"a":1,"size":1,"name":"F","type":"fixed"}"#];
    for (stored, sent) in [(seeded.clone(), seeded), (avro(fixed[0]), avro(fixed[1]))] {
        let mut client = Client::new(DEFAULT);
        client.must("POST /subjects/s/versions", &stored);
        client.is_strict = STRICT;
        assert_eq!(client.version("POST /subjects/s", &sent), 1, "{sent}");
    }

    let mut client = Client::new(STRICT);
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
    client.must("POST /subjects/s/versions", &proto(text));
    proto(client.must("GET /schemas/ids/1?format=serialized", &Value::Null)["schema"].as_str().unwrap())
}

#[test]
fn a_strict_registration_is_found_in_both_modes_and_in_a_copy() {
    let enums = UNSORTED_ENUMS.into_iter().flat_map(|text| [(proto(text), true), (descriptor(text), true)]);
    for (body, normalize) in enums.chain([(proto(GROUPS), false), (proto(GROUPS), true)]) {
        let mut source = Client::new(STRICT);
        let stored = source.must(&format!("POST /subjects/s/versions?normalize={normalize}"), &body);
        let mut copy = Client::new(DEFAULT);
        copy.must("(SEED) /subjects/s/versions", &stored);
        for (name, client) in [("source", &mut source), ("copy", &mut copy)] {
            for (is_strict, route) in [(STRICT, ""), (STRICT, "/versions"), (DEFAULT, ""), (DEFAULT, "/versions")] {
                client.is_strict = is_strict;
                let line = format!("POST /subjects/s{route}?normalize={normalize}");
                assert_eq!(client.version(&line, &body), 1, "{name} {is_strict} {line} {body}");
            }
        }
    }
}

#[test]
fn a_descriptor_finds_the_version_without_its_options_unless_it_can_register_them() {
    let with_option = proto(WITH_OPTION);
    for (is_strict, first) in [(STRICT, with_option.clone()), (DEFAULT, proto(WITHOUT_OPTION))] {
        let mut client = Client::new(is_strict);
        client.must("POST /subjects/s/versions", &first);
        client.is_strict = DEFAULT;
        assert_eq!(client.version("POST /subjects/s", &with_option), 1);
        for (mode, version) in [("READONLY", 1), ("READWRITE", 2)] {
            client.must("PUT /mode/s", &json!({ "mode": mode }));
            assert_eq!(client.version("POST /subjects/s/versions", &with_option), version, "{mode}");
        }
    }
}

#[test]
fn by_default_another_first_constant_is_another_version() {
    let mut client = Client::new(DEFAULT);
    for (version, constants) in [(1, "LOW = 1; HIGH = 2;"), (2, "HIGH = 2; LOW = 1;")] {
        let body = proto(&format!("enum E {{ {constants} }} message A {{ optional E e = 1; }}"));
        assert_eq!(client.version("POST /subjects/s/versions?normalize=true", &body), version);
    }
}

#[test]
fn strict_mode_does_not_find_what_only_the_default_mode_normalizes_alike() {
    let mut client = Client::new(STRICT);
    let body = proto("syntax = 'proto3'; enum E { Z = 0; N = -1; } message A { .E e = 1; }");
    client.must("POST /subjects/s/versions", &body);
    assert_eq!(client.version("POST /subjects/s?normalize=true", &body), 40403);
}

#[test]
fn a_normalized_seed_is_found_by_normalizing_clients_in_both_modes() {
    let plain = "syntax = 'proto3'; package shop; message Order { Item item = 1; } message Item {}";
    for text in UNSORTED_ENUMS.into_iter().chain([plain]) {
        let seeded = with(proto(text), NORMALIZE_FIELD, json!(true));
        let mut client = Client::new(DEFAULT);
        client.must("(SEED) /subjects/imported/versions", &with(seeded.clone(), "id", json!(7)));
        client.must("POST /subjects/earlier/versions", &proto(text));
        for (subject, version) in [("imported", 1), ("new", 1), ("earlier", 2)] {
            client.is_strict = DEFAULT;
            assert_eq!(client.version(&format!("POST /subjects/{subject}/versions"), &seeded), version, "{text}");
            for (is_strict, route) in [(STRICT, ""), (STRICT, "/versions"), (DEFAULT, ""), (DEFAULT, "/versions")] {
                client.is_strict = is_strict;
                let line = format!("POST /subjects/{subject}{route}?normalize=true");
                let found = client.version(&line, &proto(&text.replace("Item item", ".shop.Item item")));
                // The default mode may prefer the earlier version, which is the same schema.
                assert!(found == version || found == 1 && !is_strict, "{found} {is_strict} {line} {text}");
            }
        }
    }

    let mut client = Client::new(DEFAULT);
    let text = WITHOUT_OPTION.replace("a = 1", "a = 1 [(pii) = 'y']") + " enum E { Z = 0; N = -1; }";
    client.must("POST /subjects/s/versions", &with(proto(&text), NORMALIZE_FIELD, json!(true)));
    assert_eq!(client.version("POST /subjects/s/versions?normalize=true", &descriptor(&text)), 1);
}

#[test]
fn a_normalized_json_lookup_finds_an_unsorted_version_only_by_default() {
    for (is_strict, expected) in [(DEFAULT, 1), (STRICT, 40403)] {
        let mut client = Client::new(is_strict);
        let body = schema("JSON", r#"{"type": "string", "title": "a"}"#);
        client.must("POST /subjects/s/versions", &body);
        assert_eq!(client.version("POST /subjects/s", &body), 1);
        assert_eq!(client.version("POST /subjects/s?normalize=true", &body), expected);
    }
}

#[test]
fn strict_mode_completes_missing_metadata_only_from_the_latest_version() {
    let owned = |text, properties: Value| with(avro(text), "metadata", json!({ "properties": properties }));
    let (int, long) = (r#""int""#, r#""long""#);
    for (is_strict, looked_up, registered) in [(DEFAULT, 1, 1), (STRICT, 40403, 3)] {
        let mut client = Client::new(is_strict);
        client.must("PUT /config", &json!({ "compatibility": "NONE" }));
        client.must("POST /subjects/s/versions", &owned(int, json!({ "owner": "ann" })));
        client.must("POST /subjects/s/versions", &owned(long, json!({ "owner": "bob" })));
        assert_eq!(client.version("POST /subjects/s", &avro(long)), 2);
        assert_eq!(client.version("POST /subjects/s/versions", &avro(long)), 2);
        assert_eq!(client.version("POST /subjects/s", &avro(int)), looked_up);
        assert_eq!(client.version("POST /subjects/s/versions", &avro(int)), registered);
    }

    let mut client = Client::new(STRICT);
    client.must("POST /subjects/s/versions", &avro(int));
    let versioned = |version: &str| owned(int, json!({ "confluent:version": version }));
    assert_eq!(["1", "2"].map(|it| client.version("POST /subjects/s", &versioned(it))), [1, 40403]);
    client.must("POST /subjects/t/versions", &versioned("1"));
    assert_eq!(client.version("POST /subjects/t/versions", &avro(int)), 1);
}
