//! Tests the conversion from JSON to records and back, in all three schema languages.

use ottla_seed_runner::fuzz;
use ottla_seed_runner::samples::{self, Sample};

use crate::{Extent, Invalid, Language, avro, json, protobuf};

/// Returns the encoded bytes, unless they are the text itself, and what a console consumer prints for them.
fn round_trip(language: &str, schema: &str, text: &str) -> Result<String, Invalid> {
    let (bytes, printed) = match language {
        "AVRO" => {
            let schema = avro::Schema::parse(schema, &[]).unwrap();
            let bytes = schema.encode(text)?.unwrap();
            (bytes.clone(), schema.decode_as_java(&bytes).unwrap())
        }
        "PROTOBUF" => {
            let schema = protobuf::Schema::parse(schema, &[]).unwrap();
            let bytes = schema.encode(None, text)?;
            (bytes.clone(), schema.decode_as(&bytes, protobuf::Style::Java).unwrap())
        }
        _ => return json::Schema::parse(schema, &[]).unwrap().encode(text),
    };
    Ok(format!("{} {printed}", String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")))))
}

#[test]
fn records_are_encoded_printed_or_rejected_as_in_the_case_file() {
    let mut lines = include_str!("encoding.cases").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let (mut schema, mut count, mut wrong) = (("", ""), 0, Vec::new());
    while let Some(line) = lines.next() {
        let Some(text) = line.strip_prefix("< ") else {
            schema = line.split_once(' ').unwrap();
            continue;
        };
        count += 1;
        match (round_trip(schema.0, schema.1, text), lines.next().unwrap().split_at(2)) {
            (Ok(result), ("> ", expected)) if result == expected => {}
            (Err(Invalid(why)), ("! ", expected)) if why.contains(expected) => {}
            (result, _) => wrong.push(format!("{text}: {result:?}")),
        }
    }
    assert!(count > 90 && wrong.is_empty(), "of {count}:\n{}", wrong.join("\n"));
}

#[test]
fn decoding_and_encoding_a_generated_record_gives_its_bytes_unless_it_is_inexact() {
    let (mut exact, mut inexact) = (0, 0);
    fuzz::cases("decoded records", 500, |rng| {
        for Sample { language, schema: text, payload, may_be_inexact } in samples::of_each_language(rng) {
            let (decoded, encoded) = match language {
                "AVRO" => {
                    let schema = avro::Schema::parse(&text, &[]).expect(&text);
                    let decoded = schema.decode_to(&payload, Extent::ALL).expect(&text);
                    let encoded = schema.encode_readable(&decoded.text).map(Option::unwrap);
                    (decoded, encoded)
                }
                "PROTOBUF" => {
                    let schema = protobuf::Schema::parse(&text, &[]).expect(&text);
                    let decoded = schema.decode_to(&payload, protobuf::Style::Readable, Extent::ALL).expect(&text);
                    let encoded = schema.encode_readable(None, &decoded.text);
                    (decoded, encoded)
                }
                _ => {
                    let schema = json::Schema::parse(&text, &[]).expect(&text);
                    let decoded = schema.decode_to(&payload, Extent::ALL).expect(&text);
                    let encoded = schema.encode_as_given(&decoded.text).map(String::into_bytes);
                    (decoded, encoded)
                }
            };
            if let Some(why) = decoded.inexact {
                assert!(may_be_inexact, "{why}: {} of {text}", decoded.text);
                inexact += 1;
            } else {
                assert_eq!(encoded, Ok(payload), "{} of {text}", decoded.text);
                exact += 1;
            }
        }
    });
    assert!(exact > inexact, "{exact} records are exact, and {inexact} are not");
}

#[test]
fn a_zero_keeps_its_sign_in_a_record_but_not_in_a_stored_json_schema() {
    let schema = json::Schema::parse(r#"{"enum":[-0.0,-0.5]}"#, &[]).unwrap();
    assert_eq!(schema.stored(false), r#"{"enum":[0.0,-0.5]}"#);
    assert_eq!(schema.encode_as_given("-0.0").unwrap(), "-0.0");
}

#[test]
fn avro_has_no_bytes_for_null_no_length_for_outermost_bytes_and_no_name_for_an_outermost_branch() {
    let parsed = |text| avro::Schema::parse(text, &[]).unwrap();
    let optional = parsed(r#"["null","int"]"#);
    assert_eq!(optional.encode("null"), Ok(None));
    assert_eq!(optional.encode(r#"{"int":1}"#), Ok(Some(vec![2, 2])));
    assert_eq!(optional.decode_as_java(&[2, 2]).unwrap(), "1");
    assert_eq!(parsed(r#""bytes""#).encode(r#""ab""#), Ok(Some(b"ab".to_vec())));
}

#[test]
fn a_writer_validates_json_but_adds_no_defaults_at_any_depth() {
    let text = r##"{"properties":{"count":{"type":"integer","default":1},"parts":{"items":{"$ref":"#"}}}}"##;
    let schema = json::Schema::parse(text, &[]).unwrap();
    assert_eq!(schema.encode_as_given(r#"{ "parts": [{}] }"#).unwrap(), r#"{"parts":[{}]}"#);
    assert_eq!(schema.encode(r#"{"parts":[{}]}"#).unwrap(), r#"{"parts":[{"count":1}],"count":1}"#);
    assert!(schema.encode_as_given(r#"{"count":"one"}"#).is_err());
}

#[test]
fn protobuf_record_begins_with_the_indexes_of_the_named_message() {
    let text = r#"syntax = "proto3"; package p; message A {} message AB { message C {} message D { int32 n_o = 1; } }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    assert_eq!(schema.encode(Some("p.AB"), "{}").unwrap(), [2, 2]);
    let nested = schema.encode(Some("AB.D"), r#"{"nO":1}"#).unwrap();
    assert_eq!(nested, [4, 2, 2, 8, 1]);
    assert_eq!(schema.decode_as(&nested, protobuf::Style::JavaWithFieldNames).unwrap(), r#"{"n_o":1}"#);
    assert_eq!(schema.message_name(Some("p.D")), Err(Invalid("the schema has no message `p.D`".into())));
}

#[test]
fn only_readable_protobuf_takes_times_beyond_rfc_3339() {
    let text = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M { google.protobuf.Timestamp t = 1; }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    let typed = r#"{"t":"2026-03-01 13:00+01"}"#;
    assert_eq!(
        schema.encode_readable(None, typed).unwrap(),
        schema.encode(None, r#"{"t":"2026-03-01T12:00:00Z"}"#).unwrap()
    );
    assert!(schema.encode(None, typed).is_err());
}

#[test]
fn protobuf_wrapper_that_wraps_itself_is_rejected() {
    let text = r#"syntax = "proto3"; package google.protobuf; message StringValue { StringValue value = 1; }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    assert!(schema.encode(None, r#""a""#).unwrap_err().0.ends_with("nested too deep"));
}

#[test]
fn deepest_records_take_a_small_stack() {
    let deep = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
    let check = move || {
        let value =
            r#"syntax = "proto3"; import "google/protobuf/struct.proto"; message M { google.protobuf.Value v = 1; }"#;
        let schema = protobuf::Schema::parse(value, &[]).unwrap();
        assert!(schema.encode(None, &format!(r#"{{"v":{}}}"#, deep(99))).is_ok());
        let schema = json::Schema::parse(r##"{"anyOf":[{"items":{"$ref":"#"}}]}"##, &[]).unwrap();
        assert_eq!(schema.encode(&deep(70)), Ok(deep(70)));
        assert!(schema.encode(&deep(100)).unwrap_err().0.contains("inside each other"));
    };
    std::thread::Builder::new().stack_size(640 << 10).spawn(check).unwrap().join().unwrap();
}
