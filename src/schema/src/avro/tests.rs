//! Tests Avro's behaviour as registry users see it. `scripts/compat avro-oracle` compares many more cases with Java's
//! library.

use super::*;
use crate::{DECODED_BYTES_MAX, DEPTH_MAX, on_small_stack};

/// Parses a schema and its references, in which `'` stands for `"`.
fn parse_with(text: &str, references: &[&str]) -> Result<Schema, Invalid> {
    let texts: Vec<String> = references.iter().map(|text| text.replace('\'', "\"")).collect();
    let references: Vec<_> = texts.iter().map(|text| Referenced { name: "other", text }).collect();
    Schema::parse(&text.replace('\'', "\""), &references)
}

fn parse(text: &str) -> Schema {
    parse_with(text, &[]).unwrap_or_else(|why| panic!("{text:.300}: {why}"))
}

fn plain(text: String) -> String {
    text.replace('"', "'")
}

fn record(name: &str, fields: &[(&str, &str)]) -> String {
    let fields: Vec<_> = fields.iter().map(|(name, rest)| format!("{{'name':'{name}','type':{rest}}}")).collect();
    format!("{{'type':'record','name':'{name}','fields':[{}]}}", fields.join(","))
}

fn differences(reader: &str, writer: &str) -> Vec<String> {
    let found = parse(reader).differences(&parse(writer), &mut Work::default()).unwrap();
    found.iter().map(|Difference { rule, path, text }| format!("{rule} {path}: {text}")).collect()
}

#[track_caller]
fn assert_rejected<T>(result: Result<T, Invalid>, part: &str) {
    let why = result.err().unwrap_or_else(|| panic!("accepted, instead of: {part}")).0;
    assert!(why.contains(part), "{why}");
}

#[test]
fn the_stored_form_matches_java() {
    for (text, stored) in [
        (" { 'type' : 'string' } ", "'string'"),
        ("/* a */ [ // b\n 'null', {'type':'int','doc':'lost'}]", "['null','int']"),
        (
            "{'x':[1e7,0.50,-0,123456789012345678901234567890,1e999,'\\u001f\\u00e9\\/'],'type':'int'}",
            "{'type':'int','x':[1.0E7,0.5,0,123456789012345678901234567890,'Infinity','\\u001Fé/']}",
        ),
        (
            "{'aliases':['a.G','b.H'],'p':1,'size':2,'name':'a.F','type':'fixed','p':2}",
            "{'type':'fixed','name':'F','namespace':'a','size':2,'p':2,'aliases':['G','b.H']}",
        ),
        (
            &record("my-shop.R", &[("f", "'string','default':null"), ("g", "'double','default':'1'")]),
            "{'type':'record','name':'R','namespace':'my-shop','fields':[{'name':'f','type':'string','default':null},\
             {'name':'g','type':'double','default':1.0}]}",
        ),
    ] {
        assert_eq!(plain(parse(text).stored(false)), stored);
    }
}

#[test]
fn normalizing_sorts_what_has_no_order() {
    let decimal = "{'type':'bytes','a':{'z':1,'y':2},'scale':2,'precision':4,'logicalType':'decimal'}";
    let schema = parse(&record("R", &[("f", decimal), ("g", "'float','z':1,'b':2,'aliases':['y','x'],'default':1")]));
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2,'a':{'y':2,'z':1}}";
    let sorted = record("R", &[("f", decimal), ("g", "'float','default':1.0,'aliases':['x','y'],'b':2,'z':1")]);
    assert_eq!(plain(schema.stored(true)), sorted);
    assert_ne!(plain(schema.stored(false)), sorted);
}

#[test]
fn a_referenced_type_is_stored_by_name_and_is_the_same_as_written_out() {
    let address = record("a.Address", &[("city", "'string'")]);
    let written_out = record("User", &[("home", &address)]);
    let by_name = record("User", &[("home", "'a.Address'")]);
    for text in [&by_name, &written_out] {
        let schema = parse_with(text, &[&address]).unwrap();
        assert_eq!(plain(schema.stored(false)), by_name);
        assert_eq!(schema.identity(), parse(&written_out).identity());
        assert_eq!(schema.formatted("resolved"), Some(parse(&written_out).stored(false)));
        assert_eq!(schema.formatted("serialized"), None);
    }
    assert_rejected(parse_with(&written_out, &[&record("a.Address", &[])]), "'a.Address' is already defined");
    assert_rejected(parse_with("'int'", &["{"]), "in the reference 'other'");
}

#[test]
fn an_error_names_the_location_and_the_rule() {
    for (text, why) in [
        ("", "expected a value at line 1, column 1"),
        ("['int',\n ]", "expected a value at line 2, column 2"),
        ("'int' x", "expected the end of the text"),
        ("{'type':'int','x':01}", "expected a value"),
        ("['int','int']", "two branches of the type 'int'"),
        ("{'type':'fixed','name':'F','size':-1}", "in 'F', 'size' is -1; it must be an integer from 0"),
        ("{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "the default 'B' is not one of the symbols"),
        (&record("a.R", &[("f", "'Gone'")]), "in the field 'f' of 'a.R', the type 'a.Gone' is defined neither"),
        (&record("R", &[("f", "'int'"), ("f", "'int'")]), "in the field 'f' of 'R', the record has two fields"),
        (&record("R", &[("a-b", "'int'")]), "the field name 'a-b' must begin with a letter"),
    ] {
        assert_rejected(parse_with(text, &[]), why);
    }
}

#[test]
fn a_difference_names_the_field_and_javas_rule() {
    let old = record("R", &[("a", "'int'")]);
    assert!(differences(&record("R", &[("b", "'long','aliases':['a']"), ("c", "'int','default':1")]), &old).is_empty());
    assert_eq!(
        differences(&record("S", &[("a", "'string'"), ("b", "'int'")]), &old),
        [
            "NAME_MISMATCH /name: the reader's record 'S' has neither the name of the writer's record 'R' nor an alias for it",
            "READER_FIELD_MISSING_DEFAULT_VALUE /fields/1: the field 'b' of the reader's record 'S' has no default, and the writer does not have it",
            "TYPE_MISMATCH /fields/0/type: in the field 'a' of 'S', the reader's string cannot read the writer's int",
        ]
    );
    assert_eq!(
        differences(&format!("['null',{}]", record("R", &[("a", "'boolean'")])), &old),
        [
            "MISSING_UNION_BRANCH /1/fields/0/type: in the field 'a' of 'R', the reader's boolean cannot read the writer's int"
        ]
    );
}

#[test]
fn a_wide_union_takes_linear_work() {
    let union = |count| {
        let branches: Vec<_> = (0..count).map(|n| record(&format!("R{n}"), &[("f", "'int'")])).collect();
        format!("[{}]", branches.join(","))
    };
    assert!(differences(&union(5_000), &union(4_999)).is_empty());
    assert_eq!(differences(&union(4_000), &union(5_000)).len(), 100);
}

/// Builds a cycle of records, each with the next one as a field. All have the simple name `R`.
fn record_cycle(length: usize) -> Schema {
    let link = |n: usize, next: &str| record(&format!("n{n}.R"), &[("f", next)]);
    parse(&(0..length).fold("'n0.R'".to_owned(), |inner, n| link(length - 1 - n, &inner)))
}

#[test]
fn long_paths_do_not_recurse_and_respect_the_work_budget() {
    on_small_stack(|| {
        let (reader, writer) = (record_cycle(97), record_cycle(89));
        assert_eq!(reader.differences(&writer, &mut Work::default()), Ok(vec![]));
        assert_rejected(reader.differences(&writer, &mut Work(10_000)), "steps");
    });
}

#[test]
fn nesting_is_bounded_however_it_is_written() {
    on_small_stack(|| {
        let value = format!("'int','default':{}{}", "[".repeat(99), "]".repeat(99));
        let nested = |depth| (0..depth).fold(value.clone(), |inner, n| record(&format!("R{n}"), &[("f", &inner)]));
        assert!(parse(&nested(DEPTH_MAX)).decode(&[2]).unwrap().contains("{\"f\":1}"));
        assert_rejected(parse_with(&nested(DEPTH_MAX + 1), &[]), "nested more than");
        assert_rejected(parse_with(&"[".repeat(100_000), &[]), "nested more than");
        assert_rejected(parse_with(&"{'a':".repeat(100_000), &[]), "nested more than");
        let link = |n: usize| {
            record(&format!("R{n}"), &[("f", &if n == 0 { "'int'".into() } else { format!("'R{}'", n - 1) })])
        };
        let chain: Vec<String> = (0..2_000).map(link).collect();
        let references: Vec<&str> = chain.iter().map(String::as_str).collect();
        assert_rejected(parse_with("'R1999'", &references), "nested more than");
        let backwards: Vec<&str> = references.iter().rev().copied().collect();
        assert_rejected(parse_with(&format!("[{}]", backwards.join(",")), &[]), "nested more than");
        assert_rejected(parse(&record("R", &[("f", "'R'")])).decode(&[]), "nested more than");
    });
}

#[test]
fn sizes_are_bounded() {
    assert_rejected(parse_with(&format!("'int'{}", " ".repeat(TEXT_BYTES_MAX)), &[]), "1048576 are allowed");
    let uses = format!("[{}'R']", "'R',".repeat(1_000));
    assert_rejected(parse_with(&record(&format!("{}.R", "n".repeat(100_000)), &[("f", &uses)]), &[]), "the names have");
    let items = record("R", &[(&"f".repeat(200), "'null'")]);
    let endless = parse(&format!("{{'type':'array','items':{items}}}")).decode(&[0xfe, 0xff, 0xff, 0xff, 0xff, 0x7f]);
    assert_rejected(endless, &format!("more than {DECODED_BYTES_MAX} bytes"));
}

#[test]
fn records_are_decoded_for_reading() {
    let logical =
        |carrier: &str, name: &str| format!("{{'type':'{carrier}','logicalType':'{name}','precision':5,'scale':3}}");
    for (schema, payload, json) in [
        (record("R", &[("a", "['null','string']"), ("b", "'long'")]), &b"\x02\x04hi\x03"[..], "{'a':'hi','b':-2}"),
        ("{'type':'map','values':'boolean'}".into(), b"\x01\x06\x02k\x01\x02\x02l\x00\x00", "{'k':true,'l':false}"),
        ("'float'".into(), &0.1f32.to_le_bytes(), "0.1"),
        ("'double'".into(), &f64::NAN.to_le_bytes(), "'NaN'"),
        ("'bytes'".into(), b"raw\xff", "'rawÿ'"),
        (logical("int", "date"), b"\x01", "'1969-12-31'"),
        (logical("int", "time-millis"), b"\x02", "'00:00:00.001'"),
        (logical("int", "time-millis"), b"\x01", "-1"),
        (logical("long", "timestamp-micros"), b"\x01", "'1969-12-31T23:59:59.999999Z'"),
        (format!("[{}]", logical("bytes", "decimal")), b"\x00\x02\xfb", "'-0.005'"),
    ] {
        assert_eq!(plain(parse(&schema).decode(payload).unwrap()), json);
    }
    let schema = parse(&record("R", &[("a", "['null','string']")]));
    assert_rejected(
        schema.decode(b"\x04"),
        "the index 2 is out of range for the 2 branches of the union (at byte 1, in the field 'a')",
    );
    assert_rejected(schema.decode(b"\x02\x08a"), "too short");
    assert_rejected(schema.decode(b"\x00\x00"), "ends after 1 of 2 bytes");
}

#[test]
fn mutated_input_causes_no_panic_and_the_stored_form_is_stable() {
    let enumeration = "{'type':'enum','name':'E','symbols':['A','B'],'default':'A','aliases':['.D','D']}";
    let fixed = "{'type':'fixed','name':'b.F','size':2,'logicalType':'decimal','precision':3,'scale':1}";
    let original = record(
        "a.R",
        &[
            ("e", enumeration),
            ("f", fixed),
            ("t", "{'type':'long','logicalType':'timestamp-millis'},'doc':'é\\n'"),
            ("m", "{'type':'map','values':['float','E','b.F']},'default':{'y':1,'x':2.5e-9}"),
            ("next", "['null','R'],'default':null"),
        ],
    );
    let writer = parse(&original);
    let mut state = 1u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (state >> 33) as usize % bound
    };
    let (mut accepted, mut decoded) = (0, 0);
    for _ in 0..5_000 {
        let mut text: Vec<char> = original.chars().collect();
        for _ in 0..=below(2) {
            let (at, from, length) = (below(text.len() - 8), below(text.len() - 8), below(8));
            let piece = text[from..from + length].to_vec();
            text.splice(at..at + [0, length, below(8)][below(3)], piece);
        }
        let text = String::from_iter(text);
        let Ok(schema) = parse_with(&text, &[]) else { continue };
        accepted += 1;
        for normalizes in [false, true] {
            let stored = schema.stored(normalizes);
            assert_eq!(Schema::parse(&stored, &[]).unwrap().stored(normalizes), stored, "{text}");
        }
        assert_eq!(schema.differences(&schema, &mut Work::default()), Ok(vec![]), "{text}");
        assert!(schema.differences(&writer, &mut Work::default()).is_ok(), "{text}");
        let mut payload = *b"\x02\x01\x02\x80\x01\x02\x02k\x02\x00\x00\x00";
        payload[below(payload.len())] = below(256) as u8;
        if let Ok(json) = schema.decode(&payload) {
            decoded += 1;
            assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{json}");
        }
    }
    assert!(accepted > 300 && decoded > 50, "{accepted} accepted, {decoded} decoded");
}

#[test]
fn the_order_of_attributes_does_not_make_another_schema() {
    let with = |attributes: &str| parse(&format!("{{'type':'bytes','logicalType':'decimal',{attributes}}}"));
    let first = with("'precision':9,'scale':2,'x':{'a':1,'b':2}");
    assert_eq!(first.identity(), with("'x':{'b':2,'a':1},'scale':2,'precision':9").identity());
    assert_ne!(first.identity(), with("'precision':9,'scale':3,'x':{'a':1,'b':2}").identity());
}

#[test]
fn a_default_must_fit_its_type_in_a_new_schema() {
    let inner = record("I", &[("a", "'int'"), ("b", "'int','default':1")]);
    for (kind, good, bad) in [
        ("'string'", "'a'", "null"),
        ("'int'", "2147483647", "2147483648"),
        ("'long'", "-1", "1.0"),
        ("'double'", "'NaN'", "true"),
        ("'boolean'", "false", "'false'"),
        ("['null','string']", "'a'", "1"),
        ("{'type':'array','items':'int'}", "[1]", "[1,'2']"),
        ("{'type':'map','values':'null'}", "{'a':null}", "[]"),
        (inner.as_str(), "{'a':1}", "{'b':1}"),
    ] {
        let check = |default| parse(&record("R", &[("f", &format!("{kind},'default':{default}"))])).check_defaults();
        assert_eq!(check(good), Ok(()), "{kind}");
        assert!(check(bad).unwrap_err().0.starts_with("in the field 'f' of 'R', the default "), "{kind}");
    }
    let old = r#"{"type":"record","name":"Old","fields":[{"name":"a","type":"int","default":null}]}"#;
    let new = r#"{"type":"array","items":"Old"}"#;
    assert_eq!(Schema::parse(new, &[Referenced { name: "Old", text: old }]).unwrap().check_defaults(), Ok(()));
}
