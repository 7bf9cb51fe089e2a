//! Values keep their form: times as text, and the types of Kafka Connect's JSON.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::tests::{mask_json, masker, plain, pseudonym};

/// Masks a payload as a whole, and checks that its schema keeps its bytes.
fn payload(schema: &Value, payload: &str) -> String {
    let start = format!(r#"{{"schema":{schema},"payload":"#);
    let masked = mask_json(&["payload", "name", "type"], &format!("{start}{payload}}}")).unwrap();
    masked.strip_prefix(&start).unwrap().strip_suffix('}').unwrap().to_owned()
}

#[test]
fn times_keep_their_layout() {
    let layout = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "0");
    let texts = "2026-03-01|2026-03-01Z|2026/03/01 12:00|01.03.2026|20260301T120000Z|2026-03-01T12:00|12:34|\
        12:00:00.5Z|2026-03-01 12:00:00,123|2026-03-01T12:00:00.123+0100|2026-03-01 12:00:00+01|2026-03-01 12:00:00 UTC|\
        2016-12-31t23:59:60.1234567891z";
    for text in texts.split('|') {
        assert_ne!(pseudonym(text), text);
        assert_eq!(layout(&pseudonym(text)), layout(text));
    }
    for id in ["1-2-3", "01020304", "2026-03-01-0042", "2026-13-01", "12:99", "2026-03-01é", "2026-03-01 12:00:00 Ann"]
    {
        assert_eq!(pseudonym(id).bytes().filter(u8::is_ascii_hexdigit).count(), 24, "{id}");
    }
}

#[test]
fn equal_instants_stay_equal_and_lose_their_zone() {
    let utc = pseudonym("2026-03-01T12:00:00.5Z");
    assert_eq!(pseudonym("2026-03-01T08:30:00.500-03:30[America/St_Johns]"), utc.replace('Z', "00+00:00[UTC]"));
    let millis = chrono::DateTime::parse_from_rfc3339(&utc).unwrap().timestamp_millis();
    let schema = json!({"type": "int64", "name": "io.debezium.time.Timestamp"});
    assert_eq!(payload(&schema, "1772366400500"), millis.to_string());
}

#[test]
fn narrow_integers_are_permuted_within_their_type() {
    let all = Vec::from_iter(-128..128);
    let masked = payload(&json!({"type": "array", "items": {"type": "int8"}}), &json!(all).to_string());
    assert_eq!(serde_json::from_str::<HashSet<i32>>(&masked).unwrap(), HashSet::from_iter(all));
    assert_eq!(payload(&json!({"type": "int16"}), "9999"), pseudonym("9999"));
}

#[test]
fn an_envelope_is_found_in_any_order_and_at_any_depth() {
    let envelope = r#"{ "payload" : {"name":"X"} ,
        "schema" : {"type":"struct","name":"kept","fields":[{"field":"name","type":"string"}]} }"#;
    for text in [envelope.to_owned(), format!(r#"{{"data":[{envelope}]}}"#), json!({"a": envelope}).to_string()] {
        assert_eq!(mask_json(&["name"], &text).unwrap(), text.replace('X', &pseudonym("X")));
    }
}

#[test]
fn data_in_or_like_an_envelope_is_masked() {
    for text in [
        r#"{"schema":{"name":"X"},"payload":1}"#,
        r#"{"schema":{"type":"string","name":"X"}}"#,
        r#"{"schema":{"type":"string","name":"X"},"payload":1,"more":1}"#,
        r#"{"schema":{"name":"X"},"schema":{"type":"string"}}"#,
        r#"{"schema":{"type":"string","name":"X","owner":1},"payload":1}"#,
        r#"{"schema":{"type":"string","version":{"name":"X"}},"payload":1}"#,
        r#"{"schema":{"type":"string","parameters":{"name":"X"}},"payload":1}"#,
        r#"{"schema":{"type":"string","default":"{\"name\":\"X\"}"},"payload":1}"#,
        r#"{"schema":{"type":"struct","fields":[],"default":{"name":"X"}},"payload":null}"#,
        r#"{"schema":null,"payload":{"name":"X"}}"#,
        r#"{"schema":{"type":"int8"},"payload":[{"name":"X"}]}"#,
        r#"{"schema":{"type":"struct","fields":[]},"payload":{"name":"X"}}"#,
    ] {
        assert_eq!(mask_json(&["name"], text).unwrap(), text.replace('X', &pseudonym("X")));
    }
    assert_eq!(payload(&json!({"type": "int8"}), "1000"), pseudonym("1000"));
    assert_eq!(payload(&json!({"type": "bytes"}), r#""a b""#), json!(pseudonym("a b")).to_string());
}

#[test]
fn a_name_in_a_masked_struct_is_replaced_in_its_schema_too() {
    let text = r#"{"schema":{"type":"struct","name":"Row","fields":[{"type":"int8","field":"ann"},
        {"type":"array","items":{"type":"struct","name":"X","fields":[{"type":"int8","field":"Y"}]},"field":"roles"}]},
        "payload":{"ann":0,"roles":[{"Y":0}]}}"#;
    let [original, masked] = [["roles_ann", "ann"].map(str::to_owned), ["roles_ann", "ann"].map(pseudonym)]
        .map(|[name, field]| text.replace('X', &name).replace('Y', &field));
    assert_eq!(mask_json(&["roles"], &original).unwrap(), masked);
}

#[test]
fn the_schema_of_a_key_reveals_nothing() {
    let key = br#"{"schema":{"type":"int32","name":"shop.customers.Key"},"payload":1}"#;
    let masked = masker(&["table"]).record(plain(key), plain(br#"{"table":"customers"}"#), &[]);
    assert_eq!(masked.unwrap().key.unwrap(), key);
}

#[test]
fn a_masked_key_keeps_the_default_of_its_schema() {
    let key = r#"{"schema":{"type":"string","default":"a","parameters":{"b":"c"}},"payload":"X"}"#;
    let masked = masker(&["@key"]).record(plain(key.as_bytes()), None, &[]).unwrap();
    assert_eq!(masked.key.unwrap(), key.replace('X', &pseudonym("X")).as_bytes());
}

#[test]
fn a_key_may_not_repeat_a_typed_value() {
    for (schema, value) in [
        (json!({"type": "int64", "name": "io.debezium.time.Timestamp"}), json!(1_772_366_400_123_i64)),
        (json!({"type": "string", "name": "io.debezium.data.Enum", "parameters": {"allowed": "a,b"}}), json!("b")),
        (json!({"type": "bytes"}), json!("/wABAgM=")),
    ] {
        let (key, record) = (value.to_string(), json!({"schema": schema, "payload": value}).to_string());
        let masked = masker(&["payload"]).record(plain(key.as_bytes()), plain(record.as_bytes()), &[]);
        assert_eq!(masked, Err(super::MaskError::Revealed(super::Place::Key)), "{schema}");
    }
}

#[test]
fn a_long_name_or_symbol_is_not_repeated_for_each_value() {
    let long = "n".repeat(1000);
    let record = json!({"a": {&long: ["X"]}}).to_string();
    let mut masker = masker(&["a"]);
    masker.record(None, plain(record.as_bytes()), &[]).unwrap();
    assert_eq!(masker.replaced.iter().nth(1).unwrap().field, "");
    let schema = json!({"type": "string", "name": "io.debezium.data.Enum", "parameters": {"allowed": long}});
    assert_eq!(payload(&schema, r#""X""#), json!(pseudonym("X")).to_string());
}

#[test]
fn the_public_rewrite_treats_an_envelope_as_any_other_json() {
    let mut originals = super::values::Values::default();
    let mut visitor = super::Visitor::recording(&mut originals);
    ottla_schema::json::rewrite(br#"{"schema":{"type":"int8"},"payload":null}"#, &mut visitor).unwrap();
    drop(visitor);
    assert_eq!(Vec::from_iter(originals.iter()), [b"int8"]);
}
