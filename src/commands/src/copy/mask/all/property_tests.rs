//! Masks random records of random schemas in every format, and searches the result for each original value.

use std::fmt::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_schema::{Language, avro, json as json_schema, protobuf};
use ottla_seed_runner::Seeds;
use serde_json::{Map, Value, json};

use super::super::tests::PREFIX;
use super::tests::Topic;
use super::*;

const KEPT: &str = "plan";
/// Every path to [`KEPT`] in the outermost record. Protobuf has that in a field.
const KEEPS: [&str; 5] = [KEPT, "root.plan", "@key.plan", "@key.root.plan", "@header.h.plan"];
const RECORDS: i64 = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Format {
    Json,
    JsonSchema,
    Avro,
    Protobuf,
    Text,
    Binary,
}

const FORMATS: [Format; 6] =
    [Format::Json, Format::JsonSchema, Format::Avro, Format::Protobuf, Format::Text, Format::Binary];

#[test]
fn no_value_outside_the_kept_fields_is_left_and_the_records_still_decode() {
    Seeds::at_least(60).run(|seed| {
        let mut source = Source { rng: Rng::from_seed(seed), hidden: Vec::new(), kept: Vec::new(), names: 0 };
        // Each format is a key, a value and a header within six seeds.
        let [key, value, header] = [1, 0, 2].map(|shift| source.writer(FORMATS[(seed as usize + shift) % 6]));
        for _ in 0..RECORDS {
            check_record(&mut source, [&key, &value, &header]);
        }
        Ok(())
    });
}

fn check_record(source: &mut Source, [of_key, of_value, of_header]: [&Writer; 3]) {
    (source.hidden, source.kept) = Default::default();
    // A header has no schema, so the fields of an encoded one cannot be kept.
    let header = source.payload(of_header);
    if of_header.format != Format::Json {
        source.hidden.append(&mut source.kept);
    }
    let prefix = if source.rng.one_in(3) { &[] } else { PREFIX };
    let [key, value] = [of_key, of_value].map(|writer| {
        let payload = source.payload(writer);
        if writer.schema().is_some() { [prefix, &payload].concat() } else { payload }
    });
    let [forged, other] = [(); 2].map(|()| [PREFIX, &source.binary(9)].concat());
    let header = if of_header.schema().is_some() { [PREFIX, &header].concat() } else { header };
    let mut headers = vec![(&b"h"[..], Some(&header[..])), (b"h", None), (b"h", Some(&other))];
    for (side, writer) in Side::BOTH.into_iter().zip([of_key, of_value]) {
        headers.push((side.header().as_bytes(), Some(&forged)));
        if writer.schema().is_some() {
            headers.push((side.header().as_bytes(), prefix.is_empty().then_some(PREFIX)));
        }
    }
    let parts = [(of_key, &key), (of_value, &value)].map(|(writer, bytes)| {
        let encoding =
            writer.schema().map(|schema| Encoding { schema, prefix_bytes: prefix.len(), header_indexes: &[] });
        Some(Part { bytes, encoding })
    });
    let masked = Topic::new(&KEEPS, &[]).record(parts, &headers).unwrap();

    let mut decoded = String::new();
    let mut output = Vec::from_iter(masked.headers.iter().flatten().cloned());
    for (writer, bytes) in [(of_key, masked.key.unwrap()), (of_value, masked.value.unwrap())] {
        decoded += &writer.decode(&bytes, prefix);
        output.push(bytes);
    }
    for ((_, old), new) in headers.iter().zip(&masked.headers).filter(|((_, old), _)| old.is_none_or(|it| it == PREFIX))
    {
        assert_eq!(*old, new.as_deref());
    }
    let occurs = |value: &Vec<u8>| output.iter().any(|bytes| bytes.windows(value.len()).any(|it| it == value));
    // Only decoding shows a varint. A short value would occur in its base64 by chance.
    let is_decoded = |value: &[u8]| str::from_utf8(value).is_ok_and(|text| text.len() >= 8 && decoded.contains(text));
    if let Some(value) = source.hidden.iter().find(|it| occurs(it) || is_decoded(it)) {
        panic!("{} is readable with {:?}", value.escape_ascii(), [of_key, of_value, of_header].map(|it| it.format));
    }
    assert!(source.kept.iter().all(occurs), "a kept value is missing");
}

enum Shape {
    Kept,
    Text,
    Long,
    Double,
    Bytes,
    Fixed,
    Timestamp,
    Enum,
    Boolean,
    Optional(Box<Shape>),
    List(Box<Shape>),
    Map(Box<Shape>),
    Record(Vec<(String, Shape)>),
}

enum Parsed {
    None,
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json_schema::Schema),
}

struct Writer {
    format: Format,
    shape: Shape,
    parsed: Parsed,
}

impl Writer {
    fn schema(&self) -> Option<Schema<'_>> {
        match &self.parsed {
            Parsed::None => None,
            Parsed::Avro(schema) => Some(Schema::Avro(schema)),
            Parsed::Protobuf(schema) => Some(Schema::Protobuf(schema)),
            Parsed::Json(schema) => Some(Schema::Json(schema)),
        }
    }

    fn decode(&self, bytes: &[u8], prefix: &[u8]) -> String {
        let payload = || bytes.strip_prefix(prefix).unwrap();
        let text = match &self.parsed {
            Parsed::None if self.format == Format::Json => serde_json::from_slice::<Value>(bytes).unwrap().to_string(),
            Parsed::None => String::new(),
            Parsed::Avro(schema) => schema.decode(payload()).unwrap(),
            Parsed::Protobuf(schema) => schema.decode(payload()).unwrap(),
            Parsed::Json(schema) => schema.encode_as_given(str::from_utf8(payload()).unwrap()).unwrap(),
        };
        assert!(!text.contains("GOUT"), "an enum has kept its symbol: {text}");
        text
    }
}

/// Makes schemas and values. Each value is random enough that no pseudonym contains it by chance.
struct Source {
    rng: Rng,
    /// The values of the current record, in the forms in which a format may spell them.
    hidden: Vec<Vec<u8>>,
    kept: Vec<Vec<u8>>,
    names: usize,
}

impl Source {
    fn writer(&mut self, format: Format) -> Writer {
        let shape = self.record(0);
        let parsed = match format {
            Format::Avro => Parsed::Avro(avro::Schema::parse(&self.avro(&shape).to_string(), &[]).unwrap()),
            Format::JsonSchema => Parsed::Json(json_schema::Schema::parse(&of_json(&shape).to_string(), &[]).unwrap()),
            Format::Protobuf => {
                let mut messages = String::new();
                let root = self.protobuf(&shape, &mut messages);
                let start = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";"#;
                let text =
                    format!("{start} message Root {{ {root} root = 1; }} {messages} enum E {{ COLD = 0; GOUT = 1; }}");
                Parsed::Protobuf(protobuf::Schema::parse(&text, &[]).unwrap())
            }
            _ => Parsed::None,
        };
        Writer { format, shape, parsed }
    }

    fn name(&mut self) -> String {
        self.names += 1;
        format!("f{}", self.names)
    }

    fn record(&mut self, depth: u64) -> Shape {
        let mut fields = Vec::from_iter((0..1 + self.rng.below(4)).map(|_| (self.name(), self.shape(depth + 1))));
        fields
            .extend(self.rng.one_in(2).then(|| (KEPT.to_owned(), if depth == 0 { Shape::Kept } else { Shape::Text })));
        Shape::Record(fields)
    }

    fn shape(&mut self, depth: u64) -> Shape {
        match self.rng.below(if depth < 3 { 14 } else { 1 }) {
            0..8 => self.scalar(),
            8 | 9 => self.record(depth),
            // Protobuf allows only a scalar or a message inside these.
            kind => {
                let inner = Box::new(if self.rng.one_in(2) { self.scalar() } else { self.record(depth) });
                [Shape::Optional, Shape::List, Shape::Map, Shape::Map][kind as usize - 10](inner)
            }
        }
    }

    fn scalar(&mut self) -> Shape {
        use Shape::*;
        let all = [Text, Text, Text, Long, Double, Bytes, Fixed, Timestamp, Enum, Boolean];
        all.into_iter().nth(self.rng.below(10) as usize).unwrap()
    }

    fn avro(&mut self, shape: &Shape) -> Value {
        match shape {
            Shape::Kept | Shape::Text => json!("string"),
            Shape::Long => json!("long"),
            Shape::Double => json!("double"),
            Shape::Bytes => json!("bytes"),
            Shape::Boolean => json!("boolean"),
            Shape::Fixed => json!({"type": "fixed", "name": self.name(), "size": 6}),
            Shape::Timestamp => json!({"type": "long", "logicalType": "timestamp-millis"}),
            Shape::Enum => json!({"type": "enum", "name": self.name(), "symbols": ["COLD", "GOUT"]}),
            Shape::Optional(inner) => json!(["null", self.avro(inner)]),
            Shape::List(inner) => json!({"type": "array", "items": self.avro(inner)}),
            Shape::Map(inner) => json!({"type": "map", "values": self.avro(inner)}),
            Shape::Record(fields) => {
                let fields =
                    Vec::from_iter(fields.iter().map(|(name, it)| json!({"name": name, "type": self.avro(it)})));
                json!({"type": "record", "name": self.name(), "fields": fields})
            }
        }
    }

    /// Returns the type of a field, and adds its messages to `out`.
    fn protobuf(&mut self, shape: &Shape, out: &mut String) -> String {
        match shape {
            Shape::Kept | Shape::Text => "string".to_owned(),
            Shape::Long => ["int64", "sint64", "fixed64"][self.rng.below(3) as usize].to_owned(),
            Shape::Double => "double".to_owned(),
            Shape::Bytes | Shape::Fixed => "bytes".to_owned(),
            Shape::Boolean => "bool".to_owned(),
            Shape::Timestamp => "google.protobuf.Timestamp".to_owned(),
            Shape::Enum => "E".to_owned(),
            Shape::Optional(inner) => format!("optional {}", self.protobuf(inner, out)),
            Shape::List(inner) => format!("repeated {}", self.protobuf(inner, out)),
            Shape::Map(inner) => format!("map<string, {}>", self.protobuf(inner, out)),
            Shape::Record(fields) => {
                let field =
                    |(number, (name, it)): (u32, &(_, _))| format!("{} {name} = {number};", self.protobuf(it, out));
                let (body, name) = (String::from_iter((1..).zip(fields).map(field)), self.name().to_uppercase());
                write!(out, "message {name} {{ {body} }} ").unwrap();
                name
            }
        }
    }

    fn payload(&mut self, writer: &Writer) -> Vec<u8> {
        match (writer.format, &writer.parsed) {
            (Format::Text, _) => [self.text(), self.text()].join(";").into_bytes(),
            (Format::Binary, _) => {
                let length = 4 + self.rng.below(40) as usize;
                [if self.rng.one_in(3) { PREFIX } else { &[] }, &self.binary(length)].concat()
            }
            (format, Parsed::Avro(schema)) => {
                let payload = schema.encode_readable(&self.value(&writer.shape, format).to_string()).unwrap().unwrap();
                [payload, if self.rng.one_in(3) { self.binary(9) } else { Vec::new() }].concat()
            }
            (format, Parsed::Protobuf(schema)) => {
                let payload = schema.encode(None, &json!({"root": self.value(&writer.shape, format)}).to_string());
                // The tag and length of a field that the schema does not have.
                let unknown = if self.rng.one_in(3) { [vec![0x7a, 9], self.binary(9)].concat() } else { Vec::new() };
                [payload.unwrap(), unknown].concat()
            }
            (format, _) => self.value(&writer.shape, format).to_string().into_bytes(),
        }
    }

    fn value(&mut self, shape: &Shape, format: Format) -> Value {
        match shape {
            Shape::Text => self.text().into(),
            Shape::Long => self.long().into(),
            Shape::Double => {
                let value = (self.long() / 1000) as f64 + 0.5;
                self.hidden.extend([value.to_le_bytes().to_vec(), value.to_string().into_bytes()]);
                value.into()
            }
            Shape::Bytes | Shape::Fixed if format == Format::Protobuf => BASE64_STANDARD.encode(self.binary(6)).into(),
            Shape::Bytes | Shape::Fixed => self.word(6).into(),
            Shape::Timestamp => {
                let millis = self.rng.below(1 << 31) as i64 * 1000 + 123;
                let text = format!("{:?}", chrono::DateTime::from_timestamp_millis(millis).unwrap());
                self.hide(text).into()
            }
            Shape::Enum if format == Format::Json => self.word(4).into(),
            Shape::Enum => json!("GOUT"),
            Shape::Boolean => json!(true),
            Shape::Optional(_) if self.rng.one_in(3) => Value::Null,
            Shape::Optional(inner) => self.value(inner, format),
            Shape::List(inner) => (0..self.rng.below(3)).map(|_| self.value(inner, format)).collect(),
            Shape::Map(inner) => (0..self.rng.below(3)).map(|_| (self.word(5), self.value(inner, format))).collect(),
            Shape::Record(fields) => fields.iter().map(|(name, it)| (name.clone(), self.value(it, format))).collect(),
            Shape::Kept => {
                let word = format!("kept-{}", self.rng.next_u64());
                self.kept.push(word.clone().into_bytes());
                word.into()
            }
        }
    }

    fn text(&mut self) -> String {
        match self.rng.below(8) {
            0 => format!("{}@{}.test", self.word(4), self.word(6)),
            1 => format!("https://{}/?to={}", self.word(5), self.word(4)),
            2 => format!("<a>{} é {}</a>", self.word(4), self.word(30)),
            3 => json!({"inner": [self.text()], self.word(5): self.long()}).to_string(),
            4 => format!("{{\"cut\":\"{}", self.word(4)),
            5 => self.long().to_string(),
            6 => {
                let uuid = Uuid::from_u64_pair(self.rng.next_u64(), self.rng.next_u64());
                self.hide(uuid.to_string())
            }
            _ => self.word(4),
        }
    }

    fn long(&mut self) -> i64 {
        let value = (self.rng.next_u64() >> 14 | 1 << 49) as i64;
        self.hidden.extend([value.to_le_bytes().to_vec(), value.to_string().into_bytes()]);
        value
    }

    /// Returns capitals, which no pseudonym of text has.
    fn word(&mut self, length: usize) -> String {
        let word = String::from_iter((0..length).map(|_| char::from(b'H' + self.rng.below(19) as u8)));
        self.hide(word)
    }

    fn binary(&mut self, length: usize) -> Vec<u8> {
        let bytes = Vec::from_iter((0..length).map(|_| self.rng.next_u64() as u8 | 0x80));
        self.hidden.push(bytes.clone());
        bytes
    }

    fn hide(&mut self, text: String) -> String {
        self.hidden.push(text.clone().into_bytes());
        text
    }
}

fn of_json(shape: &Shape) -> Value {
    match shape {
        Shape::Kept | Shape::Text | Shape::Bytes | Shape::Fixed => json!({"type": "string"}),
        Shape::Long => json!({"type": "integer"}),
        Shape::Double => json!({"type": "number"}),
        Shape::Boolean => json!({"type": "boolean"}),
        Shape::Timestamp => json!({"type": "string", "format": "date-time"}),
        Shape::Enum => json!({"enum": ["GOUT", "COLD"]}),
        Shape::Optional(inner) => json!({"oneOf": [{"type": "null"}, of_json(inner)]}),
        Shape::List(inner) => json!({"type": "array", "items": of_json(inner)}),
        Shape::Map(inner) => json!({"type": "object", "additionalProperties": of_json(inner)}),
        Shape::Record(fields) => {
            let properties = Map::from_iter(fields.iter().map(|(name, it)| (name.clone(), of_json(it))));
            json!({"type": "object", "properties": properties, "additionalProperties": false})
        }
    }
}
