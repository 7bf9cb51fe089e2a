use std::collections::HashSet;

use ottla_schema::Language;
use serde_json::{Value, json};

use super::*;

const SECRET: &[u8] = b"0123456789abcdef";
pub(super) const PREFIX: &[u8] = &[0, 0, 0, 0, 7];
pub(super) const EMAIL: &str = "ann@corp.test";
pub(super) const UUID: &str = "123e4567-e89b-12d3-a456-426614174000";

pub(super) fn masker(options: &[&str]) -> Masker {
    let names =
        Names::new(Some(&Vec::from_iter("a b n x id Id @id email other paid region sha256 @key @value".split(' '))));
    Masker { names: names.into(), ..Masker::new(options, SECRET).unwrap() }
}

pub(super) fn pseudonym(text: &str) -> String {
    Pseudonyms::new(SECRET).text(text.as_bytes())
}

pub(super) fn plain(bytes: &[u8]) -> Option<Part<'_>> {
    Some(Part { bytes, encoding: None })
}

pub(super) fn mask_json(options: &[&str], text: &str) -> Result<String, MaskError> {
    Ok(String::from_utf8(masker(options).record(None, plain(text.as_bytes()), &[])?.value.unwrap()).unwrap())
}

fn mask(options: &[&str], schema: Schema<'_>, payload: &[u8]) -> Result<Vec<u8>, MaskError> {
    let encoding = Some(Encoding { schema, prefix_bytes: PREFIX.len(), header_indexes: &[] });
    let masked = masker(options).record(None, Some(Part { bytes: &[PREFIX, payload].concat(), encoding }), &[])?;
    Ok(masked.value.unwrap().strip_prefix(PREFIX).unwrap().to_vec())
}

fn reason<T: std::fmt::Debug>(result: Result<T, MaskError>) -> Unreadable {
    match result {
        Err(MaskError::Unreadable { why, .. }) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn integers_are_permuted_and_fit_their_types() {
    let masked = |value: i128| pseudonym(&value.to_string()).parse::<i128>().unwrap();
    assert_eq!((-99..200).map(masked).collect::<HashSet<_>>().len(), 299);
    assert!((1..100).all(|value| masked(value) != value));
    assert_eq!(masked(0), 0);
    for bits in [31, 32, 53, 63, 64] {
        assert!((1..1 << bits).contains(&masked((1 << bits) - 1)));
        assert!((-(1 << bits)..0).contains(&masked(-(1 << bits))));
    }
    for digits in [38, 39, 60] {
        assert_eq!(pseudonym(&"9".repeat(digits)).len(), digits);
    }
    assert_eq!(pseudonym("12.50"), pseudonym("12.5") + "0");
    assert_eq!(pseudonym("12.0"), pseudonym("12") + ".0");
}

#[test]
fn the_same_secret_gives_the_pseudonyms_of_earlier_releases() {
    // In the second pass, the round function's results come from their tables.
    let pseudonyms = Pseudonyms::new(SECRET);
    for (value, expected) in [
        ("ann@corp.test", "2098bfdfa60dd0ce087dc694@example.com"),
        ("Ann Lee", "f7098035e296c1a2acc3583b"),
        ("7", "9"),
        ("42", "28"),
        ("-4711", "-4808"),
        ("1772366400123", "4143447556711"),
        ("9223372036854775807", "7027468275295531613"),
        ("12.50", "13.20"),
        ("0.0012", "0.0052"),
        ("123e4567-e89b-12d3-a456-426614174000", "42f5a1fd-6baf-4001-9451-b0259a245861"),
        ("192.0.2.1", "3.145.252.102"),
        ("2001:db8::1", "2df:fce5:7090:1452:3591:fe0a:76fe:f483"),
        ("https://a.test/x", "https://example.com/293248b963b81e8f8f8d2ee4"),
        ("2026-03-01", "1989-03-19"),
        ("2026-03-01T12:00:00.123+01:00", "2026-03-25T04:08:54.000+00:00"),
        ("12:34", "22:29"),
        ("04:05:06", "03:20:19"),
        ("1111111111111111111111111111111111111111", "1955576687426698651322673149561797456342"),
        ("340282366920938463463374607431768211", "316405141879868787870381578170649051"),
        ("12 Main St", "5eb68e8ffdb48a5b30e01bcc"),
        ("2026-03-01 12:00:00Z", "1986-11-15 18:26:05Z"),
        ("01.03.2026", "19.03.1989"),
    ]
    .repeat(2)
    {
        assert_eq!(pseudonyms.text(value.as_bytes()), expected);
    }
}

#[test]
fn pseudonyms_depend_on_the_secret() {
    for text in [EMAIL, UUID, "Ann", "123456789012", "2001-02-03T04:05:06Z", "192.0.2.1"] {
        assert_ne!(Pseudonyms::new(b"another").text(text.as_bytes()), pseudonym(text));
    }
}

#[test]
fn json_changes_only_in_the_selected_values() {
    let text = r#" {"email": "X", "\u0065mail":["X", null, {"a":"X"}], "n":1.10e400, "user.email":"X", "e":{ },
        "inner":"{\"email\":\"X\"}", "emails":"\u0061\"", "big":123456789012345678901234567890, "l":[[], true]} "#;
    assert_eq!(mask_json(&["email"], &text.replace('X', EMAIL)).unwrap(), text.replace('X', &pseudonym(EMAIL)));
    let text = r#"{"b":"kept","x":{"a":[{"b":"X"},{"c":{"b":"kept"}}]}}"#;
    assert_eq!(mask_json(&["a.b"], text).unwrap(), text.replace('X', &pseudonym("X")));
    assert_eq!(mask_json(&["a"], r#"{"a":[true,1.0E3]}"#), mask_json(&["a"], r#"{"a":[false,1000.0]}"#));
}

#[test]
fn invalid_json_is_an_error_without_its_contents() {
    let deep = "[".repeat(101) + &"]".repeat(101);
    for text in [EMAIL, "{} ann@corp.test", r#"{"a":"{\"email\":\"ann@corp.test"}"#, &deep] {
        let message = mask_json(&["email"], text).unwrap_err().to_string();
        assert!(message.contains("cannot be decoded") && !message.contains(EMAIL), "{message}");
    }
}

#[test]
fn a_broken_json_schema_is_reported() {
    let text = r#"{"properties":{"email":{"format":"email"},"at":{"format":"time"},"tier":{"enum":["gold"]}}}"#;
    let schema = ottla_schema::json::Schema::parse(text, &[]).unwrap();
    let record = br#"{"email":"a@b.test","at":"01:02:03Z","tier":"gold"}"#;
    assert!(mask(&["email", "at"], Schema::Json(&schema), record).is_ok());
    let broken = MaskError::BreaksSchema { place: Place::Value, options: vec!["tier".into()] };
    assert_eq!(mask(&["tier"], Schema::Json(&schema), record), Err(broken));
    assert!(mask(&["tier"], Schema::Json(&schema), br#"{"tier":"tin"}"#).is_ok());
}

#[test]
fn avro_gets_the_same_pseudonyms_as_json() {
    for (kind, value) in [
        (json!(["null", "string"]), json!(EMAIL)),
        (json!("bytes"), json!(EMAIL)),
        (json!("int"), json!(i32::MIN)),
        (json!("long"), json!(i64::MAX)),
        (json!("double"), json!(12.5)),
        (json!("boolean"), json!(true)),
        (json!({"type": "array", "items": "long"}), json!([1, 22])),
        (json!({"type": "int", "logicalType": "date"}), json!("1960-02-03")),
        (json!({"type": "int", "logicalType": "time-millis"}), json!("04:05:06")),
        (json!({"type": "long", "logicalType": "timestamp-micros"}), json!("2001-02-03T04:05:06Z")),
        (json!({"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}), json!("-123.40")),
        (
            json!({"type": "bytes", "logicalType": "decimal", "precision": 76, "scale": 38}),
            json!(format!("{:0<41}", "19.99")),
        ),
        (
            json!({"type": "fixed", "name": "D", "size": 420, "logicalType": "decimal", "precision": 1000, "scale": 500}),
            json!(format!("-{0}.{0}", "7".repeat(500))),
        ),
        (json!({"type": "fixed", "name": "U", "size": 16, "logicalType": "uuid"}), json!(UUID)),
    ] {
        let fields = json!([{"name": "a", "type": kind}, {"name": "kept", "type": "long"}]);
        let text = json!({"type": "record", "name": "R", "fields": fields}).to_string();
        let schema = avro::Schema::parse(&text, &[]).unwrap();
        let record = json!({"a": value, "kept": i64::MIN}).to_string();
        let payload = schema.encode_readable(&record).unwrap().unwrap();
        let masked = mask(&["a"], Schema::Avro(&schema), &payload).unwrap();
        assert_ne!(masked, payload);
        assert_eq!(schema.decode(&masked).unwrap(), mask_json(&["a"], &record).unwrap());
        assert_eq!(mask(&["other"], Schema::Avro(&schema), &payload).unwrap(), payload);
        for end in 0..payload.len() {
            assert_eq!(reason(mask(&["a"], Schema::Avro(&schema), &payload[..end])), Unreadable::Malformed);
        }
    }
}

#[test]
fn a_uuid_is_recognised_with_and_without_hyphens_but_not_in_braces() {
    let masked = pseudonym(UUID);
    assert_eq!((masked.len(), pseudonym(&UUID.to_uppercase())), (36, masked.clone()));
    assert_eq!(pseudonym(&UUID.replace('-', "")), masked.replace('-', ""));
    assert_eq!(pseudonym(&format!("{{{UUID}}}")).len(), 24);
}

#[test]
fn an_avro_block_gets_its_new_size() {
    let schema = avro::Schema::parse(r#"{"type":"map","values":"string"}"#, &[]).unwrap();
    let expected = [&[1, 54, 2, b'a', 48], pseudonym("X").as_bytes(), &[0]].concat();
    assert_eq!(mask(&["a"], Schema::Avro(&schema), &[1, 8, 2, b'a', 2, b'X', 0]).unwrap(), expected);
    assert_eq!(reason(mask(&["a"], Schema::Avro(&schema), &[0, 0])), Unreadable::TrailingBytes);
}

pub(super) fn protobuf_schema() -> protobuf::Schema {
    let text = r#"syntax = "proto3";
        import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
        message M {
          string e_mail = 1; google.protobuf.Any any = 2; repeated sint32 ids = 3; map<string, string> tags = 4;
          google.protobuf.Struct extra = 5; google.protobuf.Timestamp at = 6; google.protobuf.StringValue nick = 7;
          oneof one { uint64 big = 8; M next = 9; } sfixed32 low = 10;
        }"#;
    protobuf::Schema::parse(text, &[]).unwrap()
}

#[test]
fn protobuf_gets_the_same_pseudonyms_as_json() {
    let schema = protobuf_schema();
    let record = json!({
        "eMail": EMAIL, "any": {"@type": "type.googleapis.com/M", "eMail": EMAIL}, "ids": [-5, 0, i32::MAX],
        "tags": {"eMail": EMAIL, "b": "kept"}, "extra": {"a": [{"b": EMAIL}]}, "at": "2001-02-03T04:05:06Z",
        "nick": "Ann", "next": {"big": u64::MAX.to_string()}, "low": -77,
    })
    .to_string();
    let options = ["eMail", "ids", "extra.a.b", "at", "nick", "next.big", "low"];
    let payload = schema.encode(None, &record).unwrap();
    let masked = schema.decode(&mask(&options, Schema::Protobuf(&schema), &payload).unwrap()).unwrap();
    assert!(!masked.contains(EMAIL));
    assert_eq!(masked.parse::<Value>().unwrap(), mask_json(&options, &record).unwrap().parse::<Value>().unwrap());
    assert_eq!(mask(&["other"], Schema::Protobuf(&schema), &payload).unwrap(), payload);
}

#[test]
fn a_wide_decimal_gets_the_same_pseudonym_in_avro_protobuf_and_connect() {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let of_avro =
        avro::Schema::parse(r#"{"type":"bytes","logicalType":"decimal","precision":76,"scale":38}"#, &[]).unwrap();
    let in_base64 = |text: &str| BASE64_STANDARD.encode(of_avro.encode_readable(text).unwrap().unwrap());
    let (old, new) = (in_base64("-1234.99"), in_base64(&pseudonym("-1234.99")));

    let text =
        r#"syntax = "proto3"; import "confluent/type/decimal.proto"; message M { confluent.type.Decimal a = 1; }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    let record = |value: &str| schema.encode(None, &json!({"a": {"value": value, "scale": 38}}).to_string()).unwrap();
    assert_eq!(mask(&["a"], Schema::Protobuf(&schema), &record(&old)).unwrap(), record(&new));
    let too_long = record(&BASE64_STANDARD.encode([1; 1000]));
    assert!(reason(mask(&["a"], Schema::Protobuf(&schema), &too_long)).to_string().ends_with("more than 2000 digits"));

    let schema =
        json!({"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "38"}});
    let record = |value: &str| json!({"schema": schema, "payload": value}).to_string();
    assert_eq!(mask_json(&["payload"], &record(&old)).unwrap(), record(&new));
}

#[test]
fn protobuf_hides_nothing_in_unknown_or_overwritten_fields() {
    let schema = protobuf_schema();
    let schema = Schema::Protobuf(&schema);
    assert!(matches!(reason(mask(&["e_mail"], schema, b"\0\x7a\x01X")), Unreadable::UnknownField { number: 15, .. }));
    assert_eq!(reason(mask(&["e_mail"], schema, b"\0\x12\x06\x0a\x01T\x12\x01X")), Unreadable::UnknownAny);
    assert_eq!(reason(mask(&["e_mail"], schema, b"\0\x42\x01X")), Unreadable::Malformed);
    let encoding = Some(Encoding { schema, prefix_bytes: 0, header_indexes: &[0] });
    let masked = masker(&["e_mail"]).record(None, Some(Part { bytes: b"\x0a\x01X\x0a\x01X", encoding }), &[]);
    assert_eq!(masked.unwrap().value.unwrap(), [&[0x0a, 24], pseudonym("X").as_bytes()].concat().repeat(2));
}

#[test]
fn keys_and_headers_must_not_reveal_masked_values() {
    let value = plain(br#"{"email":"ann@corp.test","id":42}"#);
    let long = 42i64.to_be_bytes();
    for key in [EMAIL.as_bytes(), b"user:ann@corp.test", b"42", b"\"42\"", &long] {
        assert_eq!(masker(&["email", "id"]).record(plain(key), value, &[]), Err(MaskError::Revealed(Place::Key)));
    }
    let headers = [(&b"to"[..], Some(EMAIL.as_bytes())), (b"to", None), (b"other", Some(b"kept"))];
    assert_eq!(masker(&["email"]).record(None, value, &headers), Err(MaskError::Revealed(Place::Header("to".into()))));
    let masked = masker(&["email", "id", "@key", "@header.to"]).record(plain(&long), value, &headers).unwrap();
    assert_eq!(masked.key.unwrap(), pseudonym("42").parse::<i64>().unwrap().to_be_bytes());
    assert_eq!(masked.headers, [Some(pseudonym(EMAIL).into_bytes()), None, Some(b"kept".to_vec())]);
}

#[test]
fn mistaken_options_are_errors() {
    for option in ["", "a..b", "@header.", "@header.__value_schema_id", "@header.__KEY_SCHEMA_ID"] {
        assert!(Masker::new(&[option], SECRET).is_err(), "{option}");
    }
    assert!(Masker::new(&["a"], b"short").is_err());
}

#[test]
fn records_are_counted_once_for_each_mask() {
    let mut masker = masker(&["email", "email", "emial", "@key", "@header.to"]);
    masker.record(None, plain(br#"{"email":null}"#), &[(b"to", None)]).unwrap();
    masker.record(plain(br#"{"id":0}"#), plain(br#"[{"email":{"a":"X"}},{"email":""}]"#), &[]).unwrap();
    let counts = Vec::from_iter(masker.tally.matches.iter().map(|(mask, count)| (mask.as_str(), *count)));
    assert_eq!(counts, [("@header.to", 1), ("@key", 1), ("email", 2), ("emial", 0)]);
    let replacement = &pseudonym("X").into_bytes();
    let expected = Replaced { mask: "email", field: "a", original: b"X", replacement };
    assert_eq!(Vec::from_iter(masker.replaced.iter()), [expected]);
}

#[test]
fn a_mask_matches_in_any_letter_case() {
    let mut masker = masker(&["user.email", "jméno", "id", "ID", "@header.to", "@header.TO"]);
    let value = r#"{"User":{"eMail":"X"},"EMAIL":"kept","JMÉNO":"X","Id":"X","s":"{\"USER.Email\":\"X\"}"}"#;
    let masked = masker.record(None, plain(value.as_bytes()), &[(b"To", Some(b"Y"))]).unwrap();
    assert_eq!(masked.value.unwrap(), value.replace('X', &pseudonym("X")).as_bytes());
    assert_eq!(masked.headers, [Some(pseudonym("Y").into_bytes())]);
    assert!(masker.tally.matches.values().all(|count| *count == 1), "{:?}", masker.tally.matches);
    let quoted = json!({"error": r#"Rejected {"Email":"X"}"#}).to_string();
    assert_eq!(reason(mask_json(&["email"], &quoted)), Unreadable::EmbeddedJson);
}

#[test]
fn frequent_names_in_a_masked_object_are_masked_and_proposed() {
    let mut masker = Masker::new(&["hours"], SECRET).unwrap();
    let value = r#"{"week":1,"hours":{"Ann Lee":0}}"#;
    for _ in 0..60 {
        let masked = masker.record(None, plain(value.as_bytes()), &[]).unwrap();
        assert_eq!(masked.value.unwrap(), value.replace("Ann Lee", &pseudonym("Ann Lee")).as_bytes());
    }
    masker.tally.records = 60;
    let report = Report(vec![("shifts", &masker.tally)]);
    assert_eq!(report.proposed_names(), Some(("topic shifts".to_owned(), ["Ann Lee"].into())));
}

#[test]
fn structured_keys_and_long_headers_must_not_reveal_masked_values() {
    let value = plain(br#"{"email":["ann@corp.test","ann@corp.test a"],"age":42}"#);
    let with_key = |key: &str| masker(&["email", "age"]).record(plain(key.replace('X', EMAIL).as_bytes()), value, &[]);
    for key in [r#"{"id":"X"}"#, r#"{"email":"X","id":"X"}"#, r#"{"X":1}"#] {
        assert_eq!(with_key(key), Err(MaskError::Revealed(Place::Key)), "{key}");
    }
    assert!(with_key(r#"{"email":"X","shard":42,"id":"bob@corp.test"}"#).is_ok());
    let trace = format!("{}{EMAIL} is unknown", "at Main.java\n".repeat(1000));
    let masked = masker(&["email"]).record(None, value, &[(&b"trace"[..], Some(trace.as_bytes()))]);
    assert_eq!(masked, Err(MaskError::Revealed(Place::Header("trace".into()))));
}

#[test]
fn a_key_must_not_reveal_a_masked_date() {
    let schema = avro::Schema::parse(r#"{"type":"map","values":{"type":"int","logicalType":"date"}}"#, &[]).unwrap();
    let encoding = Some(Encoding { schema: Schema::Avro(&schema), prefix_bytes: 0, header_indexes: &[] });
    let value = Some(Part { bytes: &[2, 2, b'a', 2, 0], encoding });
    assert_eq!(masker(&["a"]).record(plain(b"1970-01-02"), value, &[]), Err(MaskError::Revealed(Place::Key)));
}

#[test]
fn a_field_in_json_inside_other_text_is_an_error() {
    for text in [r#"Rejected {"email" : "X"}"#, "\u{feff}{\"user.email\":\"X\"}", r#"{"a":"{\"email\":\"X"#] {
        let record = json!({"error": text}).to_string();
        assert_eq!(reason(mask_json(&["email"], &record)), Unreadable::EmbeddedJson);
        assert!(!mask_json(&["email", "error"], &record).unwrap().contains('X'));
    }
    let record = json!({"error": r#"[WARN] {"no_email":1} lacks "email""#}).to_string();
    assert_eq!(mask_json(&["email"], &record).unwrap(), record);
}

#[test]
fn names_that_are_data_are_masked() {
    let schema = protobuf_schema();
    let text = r#"{"extra":{"X":{"@id":{"sha256":null}}}}"#;
    for name in [EMAIL, UUID, "42", "192.0.2.1", "ann.lee", "Ann"] {
        let (record, expected) = (text.replace('X', name), text.replace('X', &pseudonym(name)));
        assert_eq!(mask_json(&["extra"], &record).unwrap(), expected);
        assert_eq!(mask_json(&["other"], &record).unwrap(), record);
        let masked = mask(&["extra"], Schema::Protobuf(&schema), &schema.encode(None, &record).unwrap());
        assert_eq!(masked.unwrap(), schema.encode(None, &expected).unwrap());
    }
}

#[test]
fn a_name_stays_if_a_schema_declares_it_or_a_mask_spells_it() {
    let record = r#"{"roles":{"owner":0,"ann":0}}"#;
    let expected = record.replace("ann", &pseudonym("ann"));
    assert_eq!(mask_json(&["roles", "owner"], record).unwrap(), expected);
    let schema = ottla_schema::json::Schema::parse(r#"{"properties":{"roles":{"required":["owner"]}}}"#, &[]).unwrap();
    assert_eq!(mask(&["roles"], Schema::Json(&schema), record.as_bytes()).unwrap(), expected.as_bytes());
}

#[test]
fn protobuf_bytes_do_not_reveal_a_boolean_or_enum() {
    let text = r#"syntax = "proto3"; import "google/protobuf/wrappers.proto"; enum E { A = 0; B = 1; }
        message M { bool a = 1; E b = 2; google.protobuf.BoolValue c = 3; optional bool d = 4; repeated E e = 5; }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    let defaults: &[u8] = b"\0\x1a\0\x20\0\x2a\x01\0";
    for payload in [defaults, b"\0\x08\x01\x10\x01\x1a\x02\x08\x01\x20\x01\x2a\x01\x01"] {
        assert_eq!(mask(&["a", "b", "c", "d", "e"], Schema::Protobuf(&schema), payload).unwrap(), defaults);
    }
}

#[test]
fn a_proto2_group_keeps_its_required_fields() {
    let text = r#"syntax = "proto2"; enum E { A = 5; B = 6; }
        message M { optional group G = 1 { required bool a = 2; required E b = 3; } }"#;
    let schema = protobuf::Schema::parse(text, &[]).unwrap();
    let masked = mask(&["g"], Schema::Protobuf(&schema), b"\0\x0b\x10\x01\x18\x06\x0c");
    assert_eq!(masked.unwrap(), b"\0\x0b\x10\0\x18\x05\x0c");
}

#[test]
fn a_long_key_may_begin_like_a_schema_id() {
    let schema = protobuf_schema();
    let encoding = Some(Encoding { schema: Schema::Protobuf(&schema), prefix_bytes: 5, header_indexes: &[] });
    let masked = masker(&["@key"]).record(Some(Part { bytes: &20_000_000i64.to_be_bytes(), encoding }), None, &[]);
    assert_eq!(masked.unwrap().key.unwrap(), pseudonym("20000000").parse::<i64>().unwrap().to_be_bytes());
}

#[test]
fn values_of_small_ranges_stay_distinct() {
    let pseudonyms = Pseudonyms::new(SECRET);
    let days = (0..600i128).map(|day| pseudonyms.time(day * 86_400_000_000_000) / 86_400);
    assert_eq!(days.collect::<HashSet<_>>().len(), 600);
    assert_eq!((0..=255).map(|byte| pseudonyms.binary(&[byte])).collect::<HashSet<_>>().len(), 256);
    assert!(pseudonyms.binary(&[]).is_empty());
}

#[test]
fn fractions_keep_their_precision_and_uuids_their_form() {
    let fractions: HashSet<String> = (0..100).map(|digits| format!("0.00{digits:02}")).collect();
    assert_eq!(fractions.iter().map(|text| pseudonym(text)).collect::<HashSet<_>>(), fractions);
    assert_ne!(pseudonym("0.0012"), "0.0012");
    assert_eq!(pseudonym(&UUID.replace('-', "")), pseudonym(UUID).replace('-', ""));
}

#[test]
fn an_avro_duration_keeps_its_magnitude() {
    let text = r#"{"type":"record","name":"R","fields":[
        {"name":"a","type":{"type":"fixed","name":"D","size":12,"logicalType":"duration"}}]}"#;
    let schema = avro::Schema::parse(text, &[]).unwrap();
    let parts = [0u32, 14, 5000];
    let expected = parts.map(|part| pseudonym(&part.to_string()).parse::<u32>().unwrap().to_le_bytes());
    assert_eq!(mask(&["a"], Schema::Avro(&schema), &parts.map(u32::to_le_bytes).concat()).unwrap(), expected.concat());
}

#[test]
fn a_masked_time_in_a_key_gives_a_warning() {
    let warnings = |key: &str| {
        let mut masker = masker(&["@key", "at"]);
        masker.record(plain(key.as_bytes()), plain(br#"{"at":"2026-03-02T08:00:00Z"}"#), &[]).unwrap();
        Report(vec![("readings", &masker.tally)]).warnings().concat()
    };
    let typed =
        r#"{"schema":{"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"},"payload":1772366400123}"#;
    for key in ["2026-03-01 12:00:00", typed] {
        assert!(warnings(key).starts_with("In topic readings, times in keys were masked."), "{key}");
    }
    assert_eq!([EMAIL, "20260301"].map(warnings), ["", ""]);
}
