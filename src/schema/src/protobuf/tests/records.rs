//! Tests the decoding of Protobuf records to JSON.

use super::*;

#[test]
fn indexes_name_the_same_message_in_every_form() {
    let schema = proto3(
        "message A { int32 a = 1; }
         message B { message C { int32 c = 1; } map<int32, int32> m = 2; message D { int32 d = 1; } int32 b = 1; }",
    );
    for text in [schema.stored(false), schema.stored(true), serialized(&schema)] {
        for (indexes, name) in [(&[0][..], "a"), (&[2, 0], "a"), (&[2, 2], "b"), (&[4, 2, 0], "c"), (&[4, 2, 4], "d")] {
            assert_eq!(parsed(&text).decode(&[indexes, &[8, 7]].concat()).unwrap(), format!("{{\"{name}\":7}}"));
        }
    }
}

#[test]
fn values_are_shown_by_protobufs_mapping() {
    let known = "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/any.proto';";
    for (fields, payload, expected) in [
        ("sint64 a_b = 1;", &b"\x08\x03"[..], r#"{"aB":"-2"}"#),
        ("int32 a = 1; optional int32 b = 2;", b"\x08\x00\x10\x00\x18\x01", r#"{"b":0}"#),
        ("float a = 1; bytes b = 2;", b"\x0d\x00\x00\x80\xff\x12\x01\xff", r#"{"a":"-Infinity","b":"/w=="}"#),
        ("repeated E a = 1; enum E { X = 0; }", b"\x0a\x02\x00\x05\x08\x00", r#"{"a":["X",5,"X"]}"#),
        ("oneof o { int32 a = 1; int32 b = 2; }", b"\x08\x01\x10\x00", r#"{"b":0}"#),
        ("M m = 1; bool a = 2; bool b = 3;", b"\x0a\x02\x10\x01\x0a\x02\x18\x01", r#"{"m":{"a":true,"b":true}}"#),
        ("map<bool, string> m = 1;", b"\x0a\x03\x12\x01a\x0a\x03\x12\x01\"", r#"{"m":{"false":"\""}}"#),
        ("google.protobuf.Timestamp t = 1;", b"\x0a\x05\x08\x3d\x10\xe8\x07", r#"{"t":"1970-01-01T00:01:01.000001Z"}"#),
        ("google.protobuf.Any a = 1;", b"\x0a\x05\x0a\x03x/M", r#"{"a":{"@type":"x/M"}}"#),
        ("google.protobuf.Any a = 1;", b"\x0a\x05\x0a\x03x/N", r#"{"a":{"typeUrl":"x/N"}}"#),
    ] {
        let schema = proto3(&format!("{known} message M {{ {fields} }}"));
        assert_eq!(schema.decode(&[&[0], payload].concat()).unwrap(), expected);
    }
    let order = parsed(PROTO2).decode(b"\x00\x33\x08\x01\x34\xa2\x06\x01g").unwrap();
    assert_eq!(order, r#"{"part":[{"SIZE":-1}],"[shop.v1.gift]":"g"}"#);
}

#[test]
fn a_record_that_json_cannot_express_is_inexact() {
    use crate::{Extent, Inexact};

    let schema = proto3("import 'google/protobuf/struct.proto'; message M { M m = 1; google.protobuf.Value v = 2; }");
    for (payload, expected) in [
        (&b"\x00\x12\x02\x08\x00"[..], None),
        (b"\x00\x0a\x02\x18\x01", Some(Inexact::UnknownField)),
        (b"\x00\x08\x01", Some(Inexact::UnknownField)),
        (b"\x00\x12\x00", Some(Inexact::DynamicValue)),
        (b"\x00\x12\x09\x11\0\0\0\0\0\0\xf8\x7f", Some(Inexact::DynamicValue)),
    ] {
        let decoded = schema.decode_to(payload, crate::protobuf::Style::Defaults, Extent::ALL).unwrap();
        assert_eq!(decoded.inexact, expected, "{}", decoded.text);
    }
}

#[test]
fn a_message_is_named_only_if_the_first_one_would_accept_its_json() {
    let schema = proto3(
        "message Created { int32 id = 1; } message Cancelled { int32 id = 1; optional string why = 2; }
         message Paid { int32 cents = 1; } message Empty {}",
    );
    for (payload, expected, is_encoded) in [
        (&b"\x00\x08\x07"[..], r#"{"id":7}"#, true),
        (b"\x02\x02\x08\x07", r#"{"@type":"Cancelled","id":7}"#, true),
        (b"\x02\x06", r#"{"@type":"Empty"}"#, true),
        (b"\x02\x02\x12\x01a", r#"{"id":0,"why":"a"}"#, false),
        (b"\x02\x04", r#"{"cents":0}"#, false),
    ] {
        assert_eq!(schema.decode_as(payload, crate::protobuf::Style::Readable).unwrap(), expected);
        match schema.encode_readable(None, expected) {
            Ok(encoded) => assert!(is_encoded && encoded == payload, "{expected}"),
            Err(why) => assert!(!is_encoded && why.0.ends_with(r#"add "@type": "NAME""#), "{expected}: {why}"),
        }
    }
    let paid = r#"{"cents":7,"@type":"type.googleapis.com/Paid"}"#;
    assert_eq!(schema.encode_readable(Some("Paid"), paid).unwrap(), b"\x02\x04\x08\x07");
    let conflict = schema.encode_readable(Some("Created"), paid).unwrap_err();
    assert_eq!(conflict.0, "its @type is `Paid`, but `Created` is selected");
    assert!(schema.encode(None, paid).is_err());
}

#[test]
fn a_broken_record_is_rejected() {
    let schema = proto3("message M { string s = 1; }");
    for (payload, expected) in [
        (&b""[..], "indexes"),
        (b"\x01", "indexes"),
        (b"\x0a\x02o1", "the message indexes after the schema id are missing"),
        (b"\x02\x02", "names message 1, where the schema has 1"),
        (b"\x00\x0a\x05a", "in `M`: a value has 5 bytes, 1 are left"),
        (b"\x00\x0a\x01\xff", "`s` is not UTF-8"),
        (b"\x00\x00", "0 is not a field number"),
        (b"\x00\x13\x1c", "wire type 4"),
    ] {
        let why = schema.decode(payload).unwrap_err().0;
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn showing_defaults_keeps_unset_fields_unset() {
    for (schema, expected) in [
        (
            proto3("message M { bool a_b = 1; optional bool c = 2; M m = 3; oneof o { bool d = 4; } }"),
            r#"{"aB":false}"#,
        ),
        (
            parsed("syntax = 'proto2'; message M { optional int32 a = 1 [default = 7]; repeated int32 b = 2; }"),
            r#"{"b":[]}"#,
        ),
    ] {
        assert_eq!(schema.decode_as(&[0], crate::protobuf::Style::Defaults).unwrap(), expected);
        assert_eq!(schema.encode(None, expected).unwrap(), [0]);
    }
}
