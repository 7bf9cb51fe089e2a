use ottla_base::work_memory::{self, Budget, Denied};

use crate::{Extent, Invalid, Language, Work, avro, json, protobuf};

const JOB_BYTES: usize = 2 << 20;
/// An Avro array of three million items whose encoding is empty.
const MANY_ITEMS: &[u8] = b"\x80\x9b\xee\x02\x00";

#[track_caller]
fn assert_denied<T>(work: impl FnOnce() -> Result<T, Invalid>) {
    let budget = Budget::new(0, JOB_BYTES);
    let mut why = None;
    let outcome = budget.enter(|| work_memory::for_request(|| why = work().err()));
    assert_eq!(outcome, Err(Denied::TooLarge { limit_bytes: JOB_BYTES }), "{why:?}");
    assert!(why.as_ref().is_some_and(|why| why.0.contains("needs more than 2 MiB")), "{why:?}");
    assert_eq!(budget.used_bytes(), 0);
}

fn joined(count: usize, each: impl Fn(usize) -> String) -> String {
    Vec::from_iter((0..count).map(each)).join(",")
}

fn nulls() -> avro::Schema {
    avro::Schema::parse(r#"{"type":"array","items":"null"}"#, &[]).unwrap()
}

/// A message with an enum value of 200 letters, and a record that repeats that value 16,000 times.
fn long_names() -> (protobuf::Schema, Vec<u8>) {
    let text = format!("syntax = 'proto3'; message M {{ repeated E e = 1; }} enum E {{ {} = 0; }}", "X".repeat(200));
    (protobuf::Schema::parse(&text, &[]).unwrap(), [&b"\x00\x0a\x80\x7d"[..], &[0; 16_000]].concat())
}

#[test]
fn decoding_stops_at_the_size_that_is_shown() {
    let start = nulls().decode_to(MANY_ITEMS, Extent::Start(100)).unwrap().text;
    assert!(start.starts_with("[null,null,") && (101..110).contains(&start.len()), "{start}");
    assert_eq!(nulls().decode_to(b"\x04\x00", Extent::Start(100)).unwrap().text, "[null,null]");
    assert!(nulls().decode_to(MANY_ITEMS, Extent::Complete(100)).unwrap_err().0.contains("more than 100 bytes"));

    let (schema, record) = long_names();
    let start = schema.decode_to(&record, protobuf::Style::Defaults, Extent::Start(100)).unwrap().text;
    assert!(start.starts_with(r#"{"e":["XXX"#) && start.len() < 300, "{start}");

    let any = json::Schema::parse("{}", &[]).unwrap();
    assert_eq!(any.decode_to(b" [1,2,3]", Extent::Start(4)).unwrap().text, "[1,2");
    assert!(any.decode_to(b"[1,2,3]", Extent::Complete(4)).is_err());
}

#[test]
fn decoded_output_is_reserved() {
    assert_denied(|| nulls().decode(MANY_ITEMS));
    assert_denied(|| {
        let (schema, record) = long_names();
        schema.decode(&record)
    });
    // The values of a message are parsed before any of them is written.
    let packed = [&b"\x00\x0a\xa0\x8d\x06"[..], &[0; 100_000]].concat();
    assert_denied(|| long_names().0.decode_to(&packed, protobuf::Style::Brief, Extent::Start(10)));
}

#[test]
fn defaults_that_expand_a_record_are_reserved() {
    let (long, record) = ("x".repeat(20_000), format!("[{}]", joined(200, |_| "{}".to_owned())));
    let item =
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f","type":"string","default":"{long}"}}]}}"#);
    assert_denied(|| {
        avro::Schema::parse(&format!(r#"{{"type":"array","items":{item}}}"#), &[]).unwrap().encode_readable(&record)
    });
    let text = format!(r#"{{"items":{{"properties":{{"f":{{"default":"{long}"}}}}}}}}"#);
    assert_denied(|| json::Schema::parse(&text, &[]).unwrap().encode(&record));
}

#[test]
fn parsed_schemas_are_reserved() {
    let fields = joined(500, |at| format!(r#"{{"name":"f{at}","type":"E{at}"}}"#));
    let named = format!(r#"{{"type":"record","name":"R","namespace":"{}","fields":[{fields}]}}"#, "n".repeat(5000));
    assert_denied(|| avro::Schema::parse(&named, &[]));
    assert_denied(|| json::Schema::parse(&format!(r#"{{"allOf":[{}]}}"#, joined(5000, |_| "true".to_owned())), &[]));
    let messages = String::from_iter((0..2000).map(|at| format!("message M{at} {{}}")));
    assert_denied(|| protobuf::Schema::parse(&messages, &[]));
}

#[test]
fn only_the_patterns_that_a_record_uses_are_compiled() {
    let properties = joined(100, |at| format!(r#""p{at}":{{"pattern":"\\p{{L}}{{150}}{at}"}}"#));
    let text = format!(r#"{{"properties":{{{properties},"name":{{"pattern":"^\\p{{L}}{{1,255}}$"}}}}}}"#);
    let encode = |record: &str| json::Schema::parse(&text, &[]).unwrap().encode(record);
    let record = r#"{"name":"Zoë"}"#;
    assert_eq!(Budget::new(0, JOB_BYTES).enter(|| encode(record)).as_deref(), Ok(record));
    assert_denied(|| encode(r#"{"p1":"a"}"#));
}

#[test]
fn the_patterns_of_a_comparison_are_reserved() {
    let reader =
        format!(r#"{{"patternProperties":{{{}}}}}"#, joined(100, |at| format!(r#""x+{at}":{{"type":"null"}}"#)));
    assert_denied(|| {
        let writer = json::Schema::parse(r#"{"properties":{"a":{}},"additionalProperties":false}"#, &[]).unwrap();
        json::Schema::parse(&reader, &[]).unwrap().differences(&writer, &mut Work::default())
    });
}
