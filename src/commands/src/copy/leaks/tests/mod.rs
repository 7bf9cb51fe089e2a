mod shop;

use super::super::mask::Replaced;
use super::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_kafka_tools::console::schemas::Schema;
use ottla_record::schema_id::{SchemaId, Side};
use ottla_schema::{Language, avro};
use serde_json::{Value, json};

const EMAIL: &str = "ada.king@mail.test";

fn add(originals: &mut Originals, field: &str, original: &str, replacement: &str) {
    originals.add(Replaced { mask: field, field, original: original.as_bytes(), replacement: replacement.as_bytes() });
}

fn masked(field: &str, values: &[&str]) -> Originals {
    let mut originals = Originals::default();
    values.iter().for_each(|value| add(&mut originals, field, value, "x"));
    originals
}

fn record(value: Value) -> Value {
    json!({"value": value.to_string()})
}

fn scanned(originals: &Originals, records: impl IntoIterator<Item = Value>) -> Vec<Finding> {
    let (mut evidence, mut schemas) = (TopicEvidence::default(), Resolved::new());
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"to","type":"string"}]}"#;
    let schema = Schema::Avro(Box::new(avro::Schema::parse(schema, &[]).unwrap()));
    schemas.insert((Side::Value, SchemaId::Number(7)), Some(schema));
    let line = |mut record: Value| {
        if record.get("value").or(record.get("value_base64")).is_none() {
            record["value"] = Value::Null;
        }
        format!("{record}\n")
    };
    for block in Vec::from_iter(records.into_iter().map(line)).chunks(7) {
        evidence.add(scan::lines(originals, &schemas, block.concat().as_bytes()).unwrap());
    }
    evidence.findings(originals)
}

fn reported(originals: &Originals, records: impl IntoIterator<Item = Value>, allowed: &[String]) -> String {
    let mut report = Report::new(allowed);
    scanned(originals, records).iter().for_each(|finding| report.add(Leak::in_records("t", finding)));
    // Quoting depends on the system.
    report.lines(originals).join("\n").replace(['\'', '"'], "")
}

#[test]
fn a_value_is_found_in_every_spelling() {
    let long = "A long letter. ".repeat(40);
    for (value, text) in [
        (EMAIL, "UPDATE users SET email='ADA.King@Mail.test' WHERE id=1"),
        (EMAIL, "LIKE '%ada.king@mail.test%'"),
        (EMAIL, "/reset?to%3Dada.king%40mail.test&x=1"),
        (EMAIL, r#"failed: {\"to\":\"\\nada.king\\u0040mail.test"#),
        (EMAIL, &STANDARD.encode(format!("{EMAIL}:secret"))),
        (EMAIL, r#"{"a":"ada.king@mail.test","a":1}"#),
        (EMAIL, r#"{"a":1e999,"b":"ada.king@mail.test"}"#),
        (EMAIL, r#"{"schema":{"type":"string","default":"ada.king@mail.test"},"payload":null}"#),
        ("Seán O'Brien", "VALUES ('SEÁN O''BRIEN')"),
        ("Иван Петров", "для иван петров."),
        ("Ada Lovelace  ", "?q=Ada+Lovelace"),
        ("+44 20 7946 0958", "tel+44 20 7946 0958"),
        ("078-05-1120", "ssn:078-05-1120"),
        ("4111111111111111", "[4111111111111111]"),
        ("7302918465", "account-7302918465"),
        ("10.1.2.3", "10.1.2.3:443"),
        (&long, &format!("> {}", &long[..300])),
    ] {
        assert_eq!(scanned(&masked("f", &[value]), [record(json!({"text": text}))]).len(), 1, "{text}");
    }
}

#[test]
fn a_value_is_found_in_binary_data() {
    let long = "augusta.ada.king@mail.test";
    let originals = masked("f", &[long, "7302918465", "01234567-89ab-cdef-0123-456789abcdef"]);
    let between = |before: &[u8], after: &[u8]| [before, long.as_bytes(), after].concat();
    for bytes in [
        between(b"\xff", b"\xff"),
        between(b"\0\x34", b"B"),
        between(b"\n\x1a", b"2"),
        between(b"\xba", b"a"),
        7_302_918_465_i64.to_be_bytes().to_vec(),
        0x0123_4567_89ab_cdef_u64.to_be_bytes().repeat(2),
    ] {
        assert_eq!(scanned(&originals, [json!({"key_base64": STANDARD.encode(&bytes)})]).len(), 1, "{bytes:?}");
    }
}

#[test]
fn a_value_is_found_at_every_position_between_any_bytes() {
    for value in [EMAIL, "Иван Петров", "𠮷田 太郎 1"] {
        let originals = masked("f", &[value]);
        let finds = |bytes: &[u8]| is_certain(&originals, |search| search.binary(bytes));
        for (before, after) in (0x80..=0xff).flat_map(|before| [0x80, 0xc3, 0xe0, 0xff].map(|after| (before, after))) {
            assert!(finds(&[&[b' ', before], value.as_bytes(), &[after]].concat()), "{value} {before} {after}");
        }
        for spaces in 0..140 {
            assert!(finds(format!("{}{value}", " ".repeat(spaces)).as_bytes()), "{value} after {spaces} spaces");
        }
    }
}

#[test]
fn common_values_and_parts_of_other_values_are_no_leak() {
    let common = "DE|unknown|Not Provided|PAYMENT_FAILED|4711|1234567|10000000|12345.678|2026-03-01|01/03/2026|20260301|\
        2026-03-01T12:00:00.123+01:00|Sun, 01 Mar 2026 12:00:00 GMT|March 1, 2026|12:00:00.123456|1772366400123|127.0.0.1|\
        00000000-0000-0000-0000-000000000000|noreply@shop.test|2147483647|thank you";
    let parts = [(EMAIL, "nada.king@mail.test"), ("CUST-0001", "CUST-00012"), ("10.1.2.3", "10.1.2.34")];
    for (value, text) in common.split('|').map(|it| (it, it)).chain(parts) {
        assert_eq!(scanned(&masked("f", &[value]), [record(json!({"text": text}))]), [], "{text}");
    }
    assert_eq!(scanned(&masked("last_name", &["De Vries"]), [record(json!({"shop": "De Vries BV"}))]), []);
    for originals in [masked("billingCountry", &["Costa Rica"]), masked("land", &["Costa Rica"; 3])] {
        let report = reported(&originals, [record(json!({"to": "Costa Rica"}))], &[]);
        assert!(report.contains("cannot be searched for: 100% of") && !report.contains("readable"), "{report}");
    }
}

#[test]
fn users_who_recur_are_found_as_names() {
    for users in
        ["ann.lee|bob.roy|eva.kim|ivo.fox|uma.day", "Anna Leeson|Bob Royston|Éva Kimball|Ivo Foxley|Uma Daynes"]
    {
        let users = Vec::from_iter(users.split('|')).repeat(10);
        let records = users.iter().map(|user| record(json!({"roles": {*user: "editor"}})));
        let report = reported(&masked("owner", &users), records, &[]);
        assert!(report.contains("in field roles.* of 50 records. Add --mask-in t roles,"), "{report}");
    }
}

#[test]
fn a_replacement_that_equals_another_original_is_no_leak() {
    let mut originals = Originals::default();
    add(&mut originals, "ip", "10.1.2.3", "10.4.5.6");
    add(&mut originals, "ip", "10.4.5.6", "10.1.2.3");
    assert_eq!(scanned(&originals, [record(json!({"ip": ["10.4.5.6", "10.1.2.3"]}))]), []);
}

#[test]
fn the_report_names_the_field_and_the_option_but_no_value() {
    let originals = masked("f", &[EMAIL, "Ada", "Ada Byron"]);
    // The second has the address after the end of its record.
    let [in_field, trailing] = ["", "\0"].map(|it| STANDARD.encode(format!("\0\0\0\0\x07{it}\x24{EMAIL}")));
    for (record, expected) in [
        (record(json!({"a": [{"b": EMAIL}, {"b": EMAIL}]})), "field a.b of 2 records. Add --mask-in t a.b,"),
        (record(json!({"seen": {EMAIL: 1}})), "field seen.* of 2 records. Add --mask-in t seen,"),
        (record(json!({"users": {"ada": {"to": EMAIL}}})), "field users.*.to of 2 records. Add --mask-in t to,"),
        (record(json!({"by": {"ada_byron": EMAIL}})), "field by.* of"),
        (json!({"key": EMAIL}), "Add --mask-in t @key, or accept it with --allow-readable t:@key"),
        (json!({"headers": [{"key": "to", "value": EMAIL}]}), "Add --mask-in t @header.to,"),
        (json!({"headers": [{"key": EMAIL, "value": null}]}), "header * of 2 records. Leave the topic out"),
        (json!({"value_base64": in_field}), "field to of"),
        (json!({"value_base64": trailing}), "the value of"),
    ] {
        let report = reported(&originals, [record.clone(), record], &[]);
        assert!(report.contains(expected) && report.matches("still readable").count() == 1, "{report}");
        assert!(!report.replace("readable", "").contains("ada"), "{report}");
    }
}

#[test]
fn a_value_that_all_records_share_gets_advice_too_and_no_finding_gives_no_line() {
    let originals = masked("tenant", &["TENANT-0042"; 100]);
    let report = reported(&originals, [record(json!({"a": "TENANT-0042"}))], &[]);
    assert!(report.ends_with("Add --mask-in t a, or accept it with --allow-readable t:a"), "{report}");
    assert_eq!(reported(&originals, [record(json!({"a": "nothing"}))], &[]), "");
}

#[test]
fn only_the_named_place_is_allowed() {
    let originals = masked("f", &[EMAIL]);
    let allows = |it: &str| reported(&originals, [record(json!({"a": EMAIL}))], &[it.to_owned()]).contains("accepts");
    assert_eq!(["a", "t:a", "t:@all", "@all"].map(allows), [true; 4]);
    assert_eq!(["b", "u:a", "u:@all", "t", ""].map(allows), [false; 5]);
}

#[test]
fn too_many_values_are_sampled_and_the_report_says_so() {
    let mut originals = Originals::default();
    originals.entries_max = 200;
    (0..5_000).for_each(|n| add(&mut originals, "email", &format!("user{n}@mail.test"), "x"));
    let report = |numbers: std::ops::Range<u32>| {
        reported(&originals, numbers.map(|n| json!({"key": format!("user{n}@mail.test")})), &[])
    };
    assert!(report(0..500).contains("still readable") && report(4_500..5_000).contains("still readable"));
    assert!(report(5_000..9_000).starts_with("The search was partial: only 1 in 32 "));
    assert_eq!(Report::new(&[]).problem(&originals), Some(Problem::Partial));
    for allowed in ["@partial", "@all"] {
        assert_eq!(Report::new(&[allowed.to_owned()]).problem(&originals), None);
    }
}

#[test]
fn too_many_fields_still_count() {
    let fields = (0..3_000).map(|n| record(json!({format!("a{}", n / 100): {format!("b{}", n % 100): EMAIL}})));
    let found = scanned(&masked("f", &[EMAIL]), fields);
    assert_eq!((found.len(), found.iter().map(|it| it.records).sum()), (2_001, 3_000_u64));
}

#[test]
#[ignore = "takes minutes"]
fn twenty_million_values_give_no_false_alarm_and_no_silent_pass() {
    let mut originals = Originals::default();
    (0..20_000_000).for_each(|n| add(&mut originals, "", &format!("{n}@m.io"), "x"));
    let report =
        |numbers: std::ops::Range<u32>| reported(&originals, numbers.map(|n| json!({"key": format!("{n}@m.io")})), &[]);
    assert!(report(0..200).contains("still readable"));
    assert!(report(20_000_000..20_500_000).starts_with("The search was partial: only 1 in 16 "));
}
