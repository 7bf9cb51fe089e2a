//! Generates schemas with one record each, to test that decoding and encoding again changes nothing.
//!
//! The bytes are written here, not by Ottla's encoders, in the one spelling that those choose. Values come from small
//! sets, so that the branches of a union often accept each other's.

use crate::fuzz::index;
use ottla_base::rng::Rng;

const TEXTS: [&str; 8] =
    ["", "A", "NaN", "1.50", "2030-01-31", "1970-01-01T00:00:00Z", "1970-01-01T00:00:00.000001Z", "é\r\n\"😀"];
const DOUBLES: [f64; 9] = [0.0, -0.0, 1.0, 0.1, 12_345_678.0, 1e30, 5e-324, f64::NEG_INFINITY, f64::NAN];
const JSON_VALUES: [(&str, &str); 8] = [
    ("number", "-0.0"),
    ("number", "10.50"),
    ("number", "0.12345678901234567890123"),
    ("number", "1.5E+300"),
    ("integer", "100000000000000000001"),
    ("string", r#""é\r\n\"😀""#),
    ("boolean", "false"),
    ("null", "null"),
];
const VARINT: u8 = 0;
const FIXED64: u8 = 1;
const DELIMITED: u8 = 2;
const FIXED32: u8 = 5;

#[derive(Debug)]
pub struct Sample {
    /// The registry's name of the schema type.
    pub language: &'static str,
    pub schema: String,
    /// The bytes after the schema id.
    pub payload: Vec<u8>,
    /// Whether the record may have data that JSON cannot express.
    pub may_be_inexact: bool,
}

pub fn of_each_language(rng: &mut Rng) -> [Sample; 3] {
    let (schema, payload) = avro_record(rng, "R", 0);
    // A map can hide the name of another branch.
    let avro = Sample { language: "AVRO", may_be_inexact: schema.contains(r#""map""#), schema, payload };

    // A twin declares the same fields, so only the indexes distinguish it from the first message.
    let is_twin = rng.one_in(3);
    let (mut messages, fields) = message(rng, "M", 0);
    if is_twin {
        messages = messages.replace("message M", "message First") + &messages;
    }
    let position = messages.matches("message First").count() as i64;
    let indexes = if is_twin { [zigzag(1), zigzag(position)].concat() } else { vec![0] };
    let imports = ["any", "field_mask", "struct", "timestamp", "wrappers"];
    let imports = imports.map(|name| format!("import \"google/protobuf/{name}.proto\"; ")).concat();
    let schema = format!("syntax = \"proto3\"; {imports}{messages} enum E {{ A = 0; B = 1; }}");
    let unknown = if rng.one_in(8) { field(15, VARINT, &[1]) } else { Vec::new() };
    let may_be_inexact = !unknown.is_empty();
    let protobuf =
        Sample { language: "PROTOBUF", schema, payload: [indexes, fields, unknown].concat(), may_be_inexact };

    let (schema, text) = json_object(rng, 0);
    [avro, protobuf, Sample { language: "JSON", schema, payload: text.into_bytes(), may_be_inexact: false }]
}

fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[index(rng, all.len())]
}

fn long(rng: &mut Rng) -> i64 {
    let any = rng.next_u64() as i64 >> rng.below(64);
    pick(rng, &[0, 1, -1, (1 << 53) + 1, i64::MIN, i64::MAX, any, any, any])
}

fn varint(mut bits: u64) -> Vec<u8> {
    let mut out = Vec::new();
    while bits > 127 {
        out.push(bits as u8 | 128);
        bits >>= 7;
    }
    out.push(bits as u8);
    out
}

fn zigzag(number: i64) -> Vec<u8> {
    varint(((number << 1) ^ (number >> 63)) as u64)
}

fn float(rng: &mut Rng) -> Vec<u8> {
    pick(rng, &[0.0, -0.0, 1.0, 0.1, f32::MAX, f32::INFINITY, f32::NAN]).to_le_bytes().to_vec()
}

/// Returns a type and a value. The names of nested types begin with `name`.
fn avro_record(rng: &mut Rng, name: &str, depth: u32) -> (String, Vec<u8>) {
    let (mut fields, mut bytes) = (Vec::new(), Vec::new());
    for at in 0..=rng.below(3) {
        let inner = format!("{name}_{at}");
        let (kind, value) =
            if rng.one_in(3) { avro_branch(rng, &inner, depth + 1).1 } else { avro_union(rng, &inner, depth + 1) };
        fields.push(format!(r#"{{"name":"f{at}","type":{kind}}}"#));
        bytes.extend(value);
    }
    (format!(r#"{{"type":"record","name":"{name}","fields":[{}]}}"#, fields.join(",")), bytes)
}

fn avro_union(rng: &mut Rng, name: &str, depth: u32) -> (String, Vec<u8>) {
    let (mut names, mut kinds, mut values) = (Vec::new(), Vec::new(), Vec::new());
    let mut seed = 0;
    for at in 0..2 + rng.below(4) {
        // A repeated seed gives the same type under another name.
        if at == 0 || !rng.one_in(3) {
            seed = rng.next_u64();
        }
        let (branch, (kind, value)) = avro_branch(&mut Rng::from_seed(seed), &format!("{name}_{at}"), depth);
        if !names.contains(&branch) {
            names.push(branch);
            kinds.push(kind);
            values.push(value);
        }
    }
    let chosen = index(rng, values.len());
    (format!("[{}]", kinds.join(",")), [zigzag(chosen as i64), values.swap_remove(chosen)].concat())
}

/// Also returns the name that the type has in a union.
fn avro_branch(rng: &mut Rng, name: &str, depth: u32) -> (String, (String, Vec<u8>)) {
    let plain = |word: &str, value: Vec<u8>| (word.to_owned(), (format!("\"{word}\""), value));
    let with =
        |word: &str, rest: &str, value: Vec<u8>| (word.to_owned(), (format!(r#"{{"type":"{word}",{rest}}}"#), value));
    let named = |word: &str, rest: &str, value: Vec<u8>| {
        (name.to_owned(), with(word, &format!(r#""name":"{name}",{rest}"#), value).1)
    };
    let logical = |word: &str, kind: &str, value: Vec<u8>| with(word, &format!(r#""logicalType":"{kind}""#), value);
    let sized = |bytes: &[u8]| [&zigzag(bytes.len() as i64), bytes].concat();
    let int = |rng: &mut Rng| zigzag((long(rng) as i32).into());
    let times = ["time-micros", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"];
    match rng.below(if depth < 3 { 19 } else { 14 }) {
        0 => plain("null", Vec::new()),
        1 => plain("boolean", vec![1]),
        2 => plain("int", int(rng)),
        3 => plain("long", zigzag(long(rng))),
        4 => plain("float", float(rng)),
        5 => plain("double", pick(rng, &DOUBLES).to_le_bytes().to_vec()),
        6 => plain("string", sized(pick(rng, &TEXTS).as_bytes())),
        7 => plain("bytes", sized(pick(rng, &TEXTS).as_bytes())),
        8 => named("enum", r#""symbols":["A","NaN"]"#, zigzag(rng.below(2) as i64)),
        9 => named("fixed", r#""size":1"#, vec![pick(rng, &[b'A', 0, 255])]),
        10 => named("fixed", r#""size":16,"logicalType":"uuid""#, rng.next_u64().to_le_bytes().repeat(2)),
        11 => logical("int", pick(rng, &["date", "time-millis"]), int(rng)),
        12 => logical("long", pick(rng, &times), zigzag(long(rng))),
        13 => {
            let unscaled: [&[u8]; 4] = [&[0], &[0, 150], &[255], &[1; 12]];
            with("bytes", r#""logicalType":"decimal","precision":30,"scale":2"#, sized(pick(rng, &unscaled)))
        }
        14 => {
            let (kind, value) = avro_union(rng, name, depth + 1);
            with("array", &format!(r#""items":{kind}"#), [zigzag(2), value.repeat(2), vec![0]].concat())
        }
        15 => {
            let (kind, value) = avro_union(rng, name, depth + 1);
            with("map", &format!(r#""values":{kind}"#), [zigzag(1), sized(b"f0"), value, vec![0]].concat())
        }
        _ => (name.to_owned(), avro_record(rng, name, depth)),
    }
}

fn field(number: u8, wire_type: u8, value: &[u8]) -> Vec<u8> {
    let length = if wire_type == DELIMITED { varint(value.len() as u64) } else { Vec::new() };
    [&[(number << 3) | wire_type][..], &length, value].concat()
}

/// Returns the message followed by those that it uses, and a value.
fn message(rng: &mut Rng, name: &str, depth: u32) -> (String, Vec<u8>) {
    let (mut body, mut used, mut bytes) = (String::new(), String::new(), Vec::new());
    for number in 1..=1 + rng.below(5) as u8 {
        let inner = format!("{name}{number}");
        let (kind, wire_type, value) = if depth < 2 && rng.one_in(5) {
            let (text, value) = message(rng, &inner, depth + 1);
            used += &text;
            (inner.as_str(), DELIMITED, value)
        } else {
            protobuf_value(rng)
        };
        let is_zero = value.iter().all(|byte| *byte == 0);
        let (one, declared) = (field(number, wire_type, &value), format!("f_{number} = {number};"));
        let (declaration, written) = match rng.below(6) {
            0 => (format!("optional {kind} {declared}"), Vec::new()),
            1 => (format!("oneof o{number} {{ {kind} {declared} }}"), one),
            2 if wire_type == DELIMITED => (format!("repeated {kind} {declared}"), one.repeat(2)),
            2 => (format!("repeated {kind} {declared}"), field(number, DELIMITED, &value.repeat(2))),
            3 if !is_zero => {
                let entry = [field(1, DELIMITED, b"k"), field(2, wire_type, &value)].concat();
                (format!("map<string, {kind}> {declared}"), field(number, DELIMITED, &entry))
            }
            4 => (format!("{kind} {declared}"), if is_zero { Vec::new() } else { one }),
            _ => (format!("optional {kind} {declared}"), one),
        };
        body += &declaration;
        bytes.extend(written);
    }
    (format!("message {name} {{ {body} }} {used}"), bytes)
}

/// Returns a type, its wire type, and a value without its length.
fn protobuf_value(rng: &mut Rng) -> (&'static str, u8, Vec<u8>) {
    let text = pick(rng, &TEXTS).as_bytes();
    let not_zero = varint((long(rng) | 1) as u64);
    let (kind, value) = match rng.below(14) {
        0 => return (pick(rng, &["int64", "uint64", "sint64"]), VARINT, varint(long(rng) as u64)),
        1 => return (pick(rng, &["int32", "E"]), VARINT, varint(i64::from(long(rng) as i32) as u64)),
        2 => return ("bool", VARINT, vec![rng.below(2) as u8]),
        3 => return (pick(rng, &["fixed64", "sfixed64"]), FIXED64, long(rng).to_le_bytes().to_vec()),
        4 | 5 => return ("double", FIXED64, pick(rng, &DOUBLES).to_le_bytes().to_vec()),
        6 => return ("float", FIXED32, float(rng)),
        7 | 8 => (pick(rng, &["string", "bytes"]), text.to_vec()),
        9 => (pick(rng, &["google.protobuf.Timestamp", "google.protobuf.Int64Value"]), field(1, VARINT, &not_zero)),
        10 => ("google.protobuf.FieldMask", field(1, DELIMITED, pick(rng, &["a_b", "aB", "a_1", ""]).as_bytes())),
        11 => ("google.protobuf.Any", [field(1, DELIMITED, b"x/Unknown"), field(2, DELIMITED, &[8, 1])].concat()),
        12 => ("google.protobuf.Value", field(1, VARINT, &[0])),
        _ => ("google.protobuf.Value", field(3, DELIMITED, text)),
    };
    (kind, DELIMITED, value)
}

/// Returns a schema and a value.
fn json_object(rng: &mut Rng, depth: u32) -> (String, String) {
    let (mut properties, mut members) = (Vec::new(), Vec::new());
    for at in (0..=rng.below(4)).rev() {
        let (kind, value) = pick(rng, &JSON_VALUES);
        let (schema, value) = match rng.below(5) {
            0 if depth < 2 => json_object(rng, depth + 1),
            1 => (format!(r#"{{"type":"array","items":{{"type":"{kind}"}}}}"#), format!("[{value},{value}]")),
            _ => (format!(r#"{{"type":"{kind}","default":{value}}}"#), value.to_owned()),
        };
        properties.push(format!(r#""f{at}":{schema}"#));
        if !rng.one_in(4) {
            members.push(format!(r#""f{at}":{value}"#));
        }
    }
    (format!(r#"{{"type":"object","properties":{{{}}}}}"#, properties.join(",")), format!("{{{}}}", members.join(",")))
}
