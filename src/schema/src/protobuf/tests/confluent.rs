//! What Confluent's registry stores, finds and rejects. In the tables of changes, the writer comes first.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_types::{DescriptorProto, FileDescriptorProto};

use super::super::confluent::{self, Normalization};
use super::*;
use crate::{Referenced, Work};

fn rules(writer: &Schema, reader: &Schema) -> String {
    let found = reader.differences_as_confluent(writer, &mut Work::default()).unwrap();
    found.iter().map(|difference| difference.rule).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn check(syntax: &str, cases: &[(&str, &str, &str)]) {
    let schema = |body| parsed(&format!("syntax = '{syntax}'; message M {{ {body} }} message A {{}}"));
    for (writer, reader, expected) in cases {
        assert_eq!(rules(&schema(writer), &schema(reader)), *expected, "{writer} → {reader}");
    }
}

#[test]
fn oneofs_are_compared_by_their_declarations() {
    let (apart, joined) = ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }");
    let (half, single) = ("oneof o { int32 a = 1; } int32 b = 2;", "oneof o { int32 a = 1; }");
    check(
        "proto3",
        &[
            (single, joined, ""),
            (joined, apart, ""),
            (apart, half, ""),
            (joined, half, "ONEOF_FIELD_REMOVED"),
            (joined, single, "ONEOF_FIELD_REMOVED"),
            (joined, "oneof o { int32 a = 1; } oneof p { int32 b = 2; }", "ONEOF_FIELD_REMOVED"),
            (apart, joined, "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
            (half, joined, "FIELD_MOVED_TO_EXISTING_ONEOF"),
            ("oneof p { int32 a = 1; } int32 b = 2;", joined, "FIELD_MOVED_TO_EXISTING_ONEOF"),
            ("oneof p { int32 a = 1; } oneof q { int32 b = 2; }", joined, ""),
            ("oneof o { string a = 1; }", single, "FIELD_SCALAR_KIND_CHANGED"),
            ("oneof p { string a = 1; }", single, ""),
            ("string a = 1;", single, ""),
            (single, "string a = 1;", ""),
            ("oneof _a { int32 a = 1; }", "optional int32 a = 1;", ""),
        ],
    );
}

#[test]
fn fields_outside_oneofs_are_compared_by_number() {
    let entry = |number, kind| {
        format!(
            "repeated AEntry a = {number};
             message AEntry {{ option map_entry = true; string key = 1; {kind} value = 2; }}"
        )
    };
    check(
        "proto3",
        &[
            ("int32 a = 1;", "int64 b = 1; string a = 2;", ""),
            ("int32 a = 1;", "repeated int32 a = 1;", ""),
            ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
            ("bytes a = 1;", "A a = 1;", "FIELD_KIND_CHANGED"),
            ("A a = 1;", "M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
            ("map<string, int32> a = 1;", &entry(1, "int64"), ""),
            (&entry(1, "int32"), "", ""),
            ("map<string, int32> a = 1;", "map<string, bytes> a = 2;", ""),
            (&entry(1, "int32"), &entry(2, "bytes"), "FIELD_SCALAR_KIND_CHANGED"),
            ("message B {}", "", "MESSAGE_REMOVED"),
        ],
    );
    check(
        "proto2",
        &[
            ("", "required int32 a = 1;", "REQUIRED_FIELD_ADDED"),
            ("required int32 a = 1;", "", "REQUIRED_FIELD_REMOVED"),
            ("required int32 a = 1;", "oneof o { int32 a = 1; }", ""),
            ("oneof o { string a = 1; }", "required string a = 1;", "REQUIRED_FIELD_ADDED"),
            ("required group G = 1 { optional int32 a = 1; }", "", ""),
            ("extensions 5; extend M { optional int32 a = 5; }", "optional string a = 5;", ""),
        ],
    );
    assert_eq!(rules(&proto3("package a; message A {}"), &proto3("package b;")), "PACKAGE_CHANGED");
}

#[test]
fn a_harmless_change_is_named_as_such() {
    let with = |own: &str, text| {
        let own = format!("import 'b.proto'; message A {{ optional B b = 1; }} {own}");
        Schema::parse(&own, &[Referenced { name: "b.proto", text }]).unwrap()
    };
    let reader = with("", "message B {}");
    for (writer, rule, is_harmless) in [
        (with("message B {}", "message C {}"), "MESSAGE_REMOVED", true),
        (with("", "message B { message Unused {} }"), "MESSAGE_REMOVED", true),
        (with("", "message B { required int32 n = 1; }"), "REQUIRED_FIELD_REMOVED", false),
    ] {
        let found = reader.differences_as_confluent(&writer, &mut Work::default()).unwrap();
        assert_eq!((found.len(), found[0].rule), (1, rule));
        assert_eq!(found[0].text.contains("harmless, but Confluent's"), is_harmless, "{}", found[0].text);
    }
}

#[test]
fn the_comparison_is_bounded() {
    let writer = proto3(&(0..150).map(|index| format!("message M{index} {{}}")).collect::<String>());
    assert_eq!(proto3("").differences_as_confluent(&writer, &mut Work::default()).unwrap().len(), 100);
    assert!(writer.differences_as_confluent(&writer, &mut Work(400)).is_err());
}

fn stored(sent: &str, normalization: Normalization) -> String {
    parsed(sent);
    let text = confluent::stored(sent, &[], normalization).unwrap();
    parsed(&text);
    text
}

/// Returns whether two submissions are the same schema, without and with normalization.
fn is_same(one: &str, other: &str) -> [bool; 2] {
    [Normalization::None, Normalization::ByClient].map(|normalization| {
        let [one, other] = [one, other].map(|sent| stored(sent, normalization));
        let is_same = confluent::identity(&one).unwrap() == confluent::identity(&other).unwrap();
        // A lookup compares the default identities first.
        assert!(!is_same || parsed(&one).identity() == parsed(&other).identity(), "{one}\n{other}");
        is_same
    })
}

/// Returns the descriptor as Python's generated code has it: without JSON names. Custom options are lost.
fn descriptor(text: &str) -> String {
    fn strip(message: &mut DescriptorProto) {
        message.field.iter_mut().for_each(|field| field.json_name = None);
        message.nested_type.iter_mut().for_each(strip);
    }
    let mut file = FileDescriptorProto::decode(&STANDARD.decode(serialized(&parsed(text))).unwrap()[..]).unwrap();
    file.message_type.iter_mut().for_each(strip);
    STANDARD.encode(file.encode_to_vec())
}

#[test]
fn texts_are_the_same_only_if_confluent_prints_them_alike() {
    const ALWAYS: [bool; 2] = [true, true];
    const NORMALIZED: [bool; 2] = [false, true];
    let entry =
        "repeated .A.MEntry m = 1; message MEntry { option map_entry = true; string key = 1; int32 value = 2; }";
    for (one, other, expected) in [
        ("message A{int32 a=0x10;} // note", "message A { int32 a = 16; }", ALWAYS),
        ("enum E { X = 0; } message A {}", "message A {} enum E { X = 0; }", ALWAYS),
        ("import public 'a'; import 'b'; import weak 'c';", "import 'b'; import public 'a';", ALWAYS),
        ("option (o) = { b: 1 c: 1 b: 2 };", "option (o) = { b: [1, 2], c: 1 };", ALWAYS),
        ("message A { A a = 1; }", "message A { .A a = 1; }", NORMALIZED),
        ("message A { int32 a = 1; int32 b = 2; }", "message A { int32 b = 2; int32 a = 1; }", NORMALIZED),
        ("message A { map<string, int32> m = 1; }", &format!("message A {{ {entry} }}"), NORMALIZED),
        ("message A { reserved 1, 2; }", "message A { reserved 1; reserved 2; }", NORMALIZED),
        ("enum E { X = 0; reserved 'a'; reserved 1; }", "enum E { X = 0; reserved 1; reserved 'a'; }", NORMALIZED),
        ("import 'a'; import 'b';", "import 'b'; import 'a';", NORMALIZED),
        ("import 'a'; import 'a';", "import 'a';", NORMALIZED),
        (
            "option go_package = 'g'; option java_package = 'j';",
            "option java_package = 'j'; option go_package = 'g';",
            NORMALIZED,
        ),
        ("option (o) = { b: [1], a: 2 };", "option (o) = { a: 2, b: 1 };", NORMALIZED),
        ("enum E { X = 0; Y = -1; }", "enum E { Y = -1; X = 0; }", NORMALIZED),
        ("message A { int32 a_b = 1; }", "message A { int32 a_b = 1 [json_name = 'aB']; }", [false, false]),
    ] {
        let [one, other] = [one, other].map(|declarations| format!("syntax = 'proto3'; {declarations}"));
        assert_eq!(is_same(&one, &other), expected, "{one}\n{other}");
    }
    assert_eq!(is_same("syntax = 'proto2'; message A {}", "message A {}"), NORMALIZED);
}

#[test]
fn a_descriptor_is_the_same_as_the_text_of_javas_serializer() {
    let head = "syntax = 'proto3'; package p; option java_package = 'j'; option java_multiple_files = true; \
                option optimize_for = SPEED;";
    let by_hand = format!("{head} message A {{ A a = 1; map<string, A> m = 2; reserved 7, 8; }}");
    let java = format!(
        "{head} message A {{ reserved 7; reserved 8; .p.A a = 1; repeated .p.A.MEntry m = 2;
         message MEntry {{ option map_entry = true; string key = 1; .p.A value = 2; }} }}"
    );
    assert_eq!(is_same(&descriptor(&by_hand), &java), [true, true]);
    assert_eq!(is_same(&descriptor(&by_hand), &by_hand), [false, true]);
    // This descriptor has JSON names, as those of buf do.
    assert_eq!(is_same(&serialized(&parsed(&by_hand)), &by_hand), [false, false]);
}

#[test]
fn a_descriptor_keeps_only_the_options_that_confluent_reads() {
    let text = "import 'confluent/meta.proto'; import 'google/protobuf/descriptor.proto';
        extend google.protobuf.FieldOptions { optional int32 own = 5000; }
        message A { optional A a = 1 [lazy = true, (own) = 1,
                                       (confluent.field_meta) = { params: { key: 'scale' value: '2' } }]; }";
    let stored = stored(&serialized(&parsed(text)), Normalization::None);
    let words = stored.split_whitespace().collect::<Vec<_>>().join(" ");
    let field = r#"a = 1 [ json_name = "a", (confluent.field_meta) = { params: [ { value: "2", key: "scale" } ] } ];"#;
    assert!(words.contains(field) && !words.contains("syntax"), "{stored}");
}

#[test]
fn the_stored_text_is_stable_and_keeps_the_positions_of_messages() {
    let names = |text: &str| Vec::from_iter(parsed(text).pool.messages.iter().map(|message| message.name.clone()));
    for text in [PROTO2, PROTO3] {
        assert_eq!(stored(text, Normalization::None), text);
        for sent in [text.to_owned(), serialized(&parsed(text))] {
            for normalization in [Normalization::None, Normalization::BySetting] {
                let once = stored(&sent, normalization);
                assert_eq!(stored(&once, normalization), once);
                assert_eq!(names(&once), names(text), "{once}");
            }
        }
    }
}

#[test]
fn only_reserved_statements_are_taken_for_them() {
    let text = "message reserved {} enum E { reserved -2, 5 to 6; X = 0; }
        message A { optional reserved r = 1; option (o) = { reserved: 1; }; reserved 'x', 'y';
                    oneof o { group G = 2 { reserved 3, 4; } } }";
    let stored = stored(text, Normalization::None);
    let statements = Vec::from_iter(stored.lines().map(str::trim).filter(|line| line.starts_with("reserved ")));
    assert_eq!(statements, [r#"reserved "x", "y";"#, "reserved 3, 4;", "reserved -2, 5 to 6;"]);
}
