//! Parsing of seed files, `--topic` and `KAFKA_CREATE_TOPICS`, and their error messages.

use super::ORDER;
use ottla_broker::boot::{Options, configuration};
use ottla_broker::seed::{self, Sources};
use ottla_seed_files::entry::{Entry, Payload, Record};
use ottla_server::testing::state::seeds::Declared;
use std::sync::Arc;

#[derive(Debug)]
struct Loaded {
    declared: Arc<Declared>,
    /// The records of the topics, in their order.
    records: Vec<Record>,
    warnings: Vec<String>,
}

/// Writes the files, and loads the first as the seed. The temporary directory is stripped from error messages.
fn load(files: &[(&str, &[u8])], change: impl FnOnce(&mut Sources<'_>)) -> Result<Loaded, String> {
    let dir = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, bytes)| std::fs::write(dir.path().join(name), bytes).unwrap());
    let path = files.first().map(|(name, _)| dir.path().join(name));
    let config = configuration(&Options::default()).unwrap();
    let mut sources = Sources {
        topics: &[],
        seed: path.as_deref(),
        variable: None,
        separators: None,
        config: &config,
        brokers: Some(1),
        registry: Some(Default::default()),
        now_ms: 1_800_000_000_000,
    };
    change(&mut sources);
    let (seed, warnings) = seed::load(&sources, sources.registry.unwrap_or_default())
        .map_err(|why| why.to_string().replace(&format!("{}/", dir.path().display()), ""))?;
    let mut records = Vec::new();
    for content in seed.declared.topics.iter().filter_map(|topic| seed.contents.get(&topic.name)) {
        let mut keep = |record: &Entry<'_>| {
            records.push(record.to_record());
            true
        };
        content.records.all().consume_while(&mut keep).unwrap();
    }
    Ok(Loaded { declared: seed.declared, records, warnings })
}

fn records(files: &[(&str, &[u8])]) -> Vec<Record> {
    load(files, |_| ()).unwrap().records
}

fn payload(bytes: &[u8]) -> Option<Payload> {
    Some(Payload { schema: None, bytes: bytes.to_vec() })
}

#[test]
fn a_value_is_what_its_writer_sees() {
    for (written, expected) in [
        ("no", "no"),
        ("010", "010"),
        ("1e3", "1e3"),
        ("''", ""),
        ("'null'", "null"),
        ("'{ \"a\": 1 }'", "{ \"a\": 1 }"),
        ("|\n        one\n        two", "one\ntwo\n"),
        ("{z: 1.50, a: 1e3, n: 12345678901234567890123}", r#"{"z":1.50,"a":1e3,"n":12345678901234567890123}"#),
        ("[no, on, '1', 2026-03-01, 1.2.3, True, ~, -0]", r#"["no","on","1","2026-03-01","1.2.3",true,null,-0]"#),
        ("Hello, world", "Hello, world"),
        ("{a: 'x, y', b: , c: [d: , e], f: }", r#"{"a":"x, y","b":null,"c":[{"d":null},"e"],"f":null}"#),
        ("{a: 1,}", r#"{"a":1}"#),
        ("[&a {x: 1, y: 2}, {<<: *a, y: 3}]", r#"[{"x":1,"y":2},{"x":1,"y":3}]"#),
        ("{text: \"é\\t\\\"\"}", r#"{"text":"é\t\""}"#),
    ] {
        let seed = format!("topics:\n- name: t\n  records:\n    - value: {written}\n");
        assert_eq!(records(&[("s.yaml", seed.as_bytes())])[0].value, payload(expected.as_bytes()), "{written}");
    }
}

#[test]
fn a_seed_is_the_same_however_it_is_saved() {
    let yaml = "topics:\n- name: t\n  records:\n  - key: é😀\n    value: |\n      a\n      b\n  - {value: null}\n";
    let json = "{\n\t\"topics\":\t[{\"name\":\"t\",\"records\":[\n\t\t{\"key\":\"\\u00e9\\ud83d\\ude00\",\
                \"value\":\"a\\nb\\n\"},{\"value\":null}]}]\n}";
    let lines = "{\"key\": \"é😀\", \"value\": \"a\\nb\\n\", \"offset\": 7}\n\n{\"value\": null}";
    let expected =
        [Record { key: payload("é😀".as_bytes()), value: payload(b"a\nb\n"), ..Record::default() }, Record::default()];
    let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(unit));
    for (name, text) in [("s.yaml", yaml), ("s.json", json), ("seed", json), ("r.jsonl", lines)] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [
            text.into(),
            windows.clone().into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            format!("\n{text}").into_bytes(),
            utf16(&windows, u16::to_le_bytes),
            utf16(&windows, u16::to_be_bytes),
        ] {
            let files = [("s.yml", &b"topics: [{name: t, records_file: r.jsonl}]"[..]), (name, &bytes[..])];
            assert_eq!(records(&files[usize::from(name != "r.jsonl")..]), expected, "{name}: {bytes:?}");
        }
    }
}

#[test]
fn a_record_has_bytes_headers_a_partition_and_a_time() {
    let seed = "topics:\n- name: t\n  partitions: 2\n  records:\n  - {key_base64: /w==, value_base64: AAE, partition: 1, \
                timestamp: 1970-01-01T01:00:01+01:00, headers: [{key: h, value: 1}, {key: h}, {key: b, value_base64: /w==}]}";
    let loaded = load(&[("s.yaml", seed.as_bytes())], |_| ()).unwrap();
    let headers = vec![("h".into(), Some(b"1".to_vec())), ("h".into(), None), ("b".into(), Some(vec![0xff]))];
    let expected = Record {
        key: payload(&[0xff]),
        value: payload(&[0, 1]),
        headers,
        partition: Some(1),
        timestamp_ms: Some(1000),
        ..Record::default()
    };
    assert_eq!(loaded.records, [expected]);
    assert_eq!(loaded.warnings, [""; 0]);
}

#[test]
fn a_time_zone_needs_no_colon() {
    for time in ["1970-01-01T00:00:01+0000", "1970-01-01T01:30:01.000+0130", "1970-01-01T02:00:01+02"] {
        let seed = format!("topics:\n- name: t\n  records:\n  - {{value: a, timestamp: {time}}}");
        assert_eq!(records(&[("s.yaml", seed.as_bytes())])[0].timestamp_ms, Some(1000), "{time}");
    }
}

#[test]
fn records_are_encoded_by_schemas_with_references() {
    let seed = "schemas:
- {subject: money, file: money.proto}
- {subject: t-value, file: pay.proto, references: [{name: money.proto, subject: money}]}
- {subject: t-key, schema: '\"string\"'}
- {subject: shared, type: json, schema: {type: object, required: [a]}}
topics:
- {name: t, value_message: Pay, records: [{key: 010, value: {sum: {cents: 5}}}, {key: 7, value: null}]}
- {name: u, value_subject: shared, records: [{value: '{\"a\": 1}'}]}";
    let money = b"syntax = \"proto3\"; message Money { int32 cents = 1; }";
    let pay = b"syntax = \"proto3\"; import \"money.proto\"; message Other {} message Pay { Money sum = 1; }";
    let loaded = load(&[("s.yaml", seed.as_bytes()), ("money.proto", money), ("pay.proto", pay)], |_| ()).unwrap();
    let all = loaded.records.into_iter();
    let encoded = |schema, bytes: &[u8]| Some(Payload { schema: Some(schema), bytes: bytes.to_vec() });
    let expected = [
        (encoded(2, b"\x06010"), encoded(1, &[2, 2, 0x0a, 2, 8, 5])),
        (encoded(2, b"\x027"), None),
        (None, encoded(3, b"{\"a\":1}")),
    ];
    assert_eq!(Vec::from_iter(all.map(|record| (record.key, record.value))), expected);
}

#[test]
fn a_mistake_names_its_line() {
    let in_topic = |text: &str| format!("topics:\n- name: t\n  {text}\n");
    let in_record = |text: &str| in_topic(&format!("records:\n  - {text}"));
    let with_schema = |text: String| format!("{text}schemas:\n- subject: t-value\n  schema: {ORDER}\n");
    let kept = |text: &str| in_topic(&format!("keep_offsets: true\n  {text}"));
    let at = |offset: i64| format!("{{value: a, partition: 0, offset: {offset}}}");
    let in_group = |text: &str| format!("topics: [{{name: t}}]\ngroups: [{{name: g, offsets: [{text}]}}]");
    let doubled = |level: i32| format!("a{level}: &a{level} [*a{0}, *a{0}]", level - 1);
    let bomb = format!("{{a0: &a0 {}, {}}}", "x".repeat(100_000), Vec::from_iter((1..20).map(doubled)).join(", "));
    for (seed, line, expected) in [
        (in_topic("keep_offsets: yes"), 3, "must be true or false"),
        (in_topic("offsets: []"), 3, "offsets needs `keep_offsets: true`"),
        (in_topic("raw: true\n  value_subject: s"), 4, "needs a topic without `raw: true`"),
        (in_record("{value: a, timestamp_type: LogAppendTime}"), 4, "needs `keep_offsets: true`"),
        (kept("records: [{value: a, offset: 1}]"), 4, "partition and offset in every record"),
        (kept(&format!("records: [{}, {}]", at(5), at(5))), 4, "at least 6"),
        (kept(&format!("records: [{}, {}]", at(0), at(1 << 40))), 4, "below 1099511627776"),
        (kept(&format!("offsets: [{{partition: 0, end: 5}}]\n  records: [{}]", at(5))), 5, "below 5"),
        (kept("offsets: [{partition: 0, start: 5, end: 4}]"), 4, "from 5 to"),
        (kept("offsets: [{partition: 0}, {partition: 0}]"), 4, "partition 0 is given twice"),
        (in_group("{topic: u, partition: 0, offset: 0}"), 2, "a topic of this seed"),
        (in_group("{topic: t, partition: 1, offset: 0}"), 2, "from 0 to 0"),
        ("schemas:\n- {subject: s, version: 2, schema: x}".to_owned(), 2, "version needs the field id"),
        (in_topic("partitons: 3"), 3, "did you mean partitions?"),
        (in_topic("replication_factor: 1"), 3, "did you mean replicas?"),
        (in_topic("replicationFactor: 1"), 3, "did you mean replicas?"),
        (in_topic("partitions: 0"), 3, "partitions is \"0\", but must be a whole number from 1 to 9000"),
        (in_topic("partitions: 1e3"), 3, "a whole number"),
        (in_topic("replicas: 2"), 2, "more replicas than there are brokers"),
        (in_topic("name: u"), 3, "the key \"name\" appears twice"),
        (in_topic("config: {retention.msec: 1}"), 3, "did you mean retention.ms?"),
        (in_topic("config: {preallocate: no}"), 3, "Invalid value no for configuration preallocate"),
        (in_topic("config: {ottla.seeding: x}"), 3, "is not a topic setting"),
        (in_topic("records_file: none.jsonl"), 3, "none.jsonl cannot be read"),
        (in_topic("value_subject: other"), 3, "no schema for the subject \"other\""),
        (in_topic("config: {cleanup.policy: compact}\n  records: [{value: a}]"), 4, "needs a key"),
        (in_topic("config: {max.message.bytes: 70}\n  records: [{value: abc}]"), 4, "the record takes 71 bytes"),
        ("topics:\n- name: a b\n".to_owned(), 2, "Topic name is invalid"),
        ("topics:\n- name: __consumer_offsets\n".to_owned(), 2, "internal topic"),
        ("topics:\n- name: a\n- name: a\n".to_owned(), 3, "a is already declared in s.yaml, line 2"),
        ("topics:\n- name: a.b\n- name: a_b\n".to_owned(), 3, "collides"),
        ("topics:\n\t- name: a\n".to_owned(), 2, "indented with a tab"),
        ("topics: []\n---\ntopics: []\n".to_owned(), 3, "a second document"),
        ("topics: []\n\x1a".to_owned(), 2, "a control character must be written as \"\\u001a\""),
        ("topics: []\n\0topics: []\n".to_owned(), 2, "it has a NUL byte"),
        (in_record("key: a"), 4, "a tombstone has `value: null`"),
        (in_record("value: {zip: 010}"), 4, "JSON has no number 010"),
        (in_record("value: {id:1}"), 4, "needs a space after its colon"),
        (in_record("value: {note: Hello, world, n: 1}"), 4, "\"world\" is read as a key without a value"),
        (in_record("value: {note: é,\n      price: 1,50}"), 5, "\"50\" is read as a key without a value"),
        (in_record("{value: a, headers: {accept: b,c}}"), 4, "put text that contains a comma in quotes"),
        (in_record("{value: lost, key}"), 4, "put text that contains a comma in quotes"),
        (in_topic("config: {cleanup.policy: compact,delete}"), 3, "put text that contains a comma in quotes"),
        (in_record("value: {{name}}"), 4, "a value that begins with {{ needs quotes"),
        (in_record("value: !important"), 4, "needs quotes"),
        (in_record("{value: a, partition: 1}"), 4, "from 0 to 0"),
        (in_record("{value: a, timestamp: 2026-03-01}"), 4, "a time with its zone"),
        (in_record("{value: a, timestamp: 1800000000000000}"), 4, "message.timestamp.after.max.ms"),
        (in_record("value_base64: '#'"), 4, "must be base64"),
        (in_record(&format!("value: {}{}", "[".repeat(120), "]".repeat(120))), 4, "nested more than 100 levels"),
        (in_record(&format!("value: {bomb}")), 4, "the aliases expand to more than 256 MiB"),
        (with_schema(in_record("value: {item: lamp, count: many}")), 4, "does not match the schema of t-value"),
        (with_schema(String::new()) + "- {subject: t-value, schema: '\"int\"'}", 4, "incompatible"),
        ("schemas:\n- {subject: s, schema: {type: recrod}}".to_owned(), 2, "Invalid schema"),
        ("schemas:\n- {subject: s, schema: x, references: [{name: a, subject: b}]}".to_owned(), 2, "declared earlier"),
    ] {
        let said = load(&[("s.yaml", seed.as_bytes())], |_| ()).map(drop).unwrap_err();
        assert!(said.starts_with(&format!("s.yaml, line {line}: ")) && said.contains(expected), "{expected}: {said}");
    }
    let said = |files: &[(&str, &[u8])]| load(files, |sources| sources.registry = None).map(drop).unwrap_err();
    assert!(
        said(&[("s.yaml", with_schema(String::new()).as_bytes())]).contains("line 2: schemas need the schema registry")
    );
    assert!(said(&[("s.yaml", b"topics:\r\n- name: caf\xe9")]).contains("line 2: it is not valid UTF-8"));
    for wide in [b"\xff\xfe\0\0a\0\0\0", b"\0\0\xfe\xff\0\0\0a", b"a\0:\0 \0b\0"] {
        assert!(said(&[("s.yaml", wide)]).contains("line 1: it has a NUL byte"));
    }
    assert!(said(&[("s.json", b"{\"topics\":\n[1 2]}")]).starts_with("s.json, line 2: this is not JSON"));
    let lines =
        [("s.yaml", &b"topics: [{name: t, records_file: r}]"[..]), ("r", &b"{\"value\":1}\n\n{\"vaule\":1}"[..])];
    assert!(said(&lines).starts_with("r, line 3: the field \"vaule\" is not known (did you mean value?)"));
}

#[test]
fn record_count_detects_missing_and_extra_lines() {
    let seed = b"topics:\n- name: t\n  record_count: 3\n  records: [{value: 1}]\n  records_file: r";
    let with = |lines: usize| load(&[("s.yaml", seed), ("r", "{\"value\":1}\n".repeat(lines).as_bytes())], |_| ());
    assert_eq!(with(2).unwrap().records.len(), 3);
    for lines in [0, 1, 3] {
        let said = with(lines).unwrap_err();
        let expected = format!("s.yaml, line 3: record_count is 3, but the number of records of t is {}.", lines + 1);
        assert!(said.starts_with(&expected), "{said}");
    }
}

#[test]
fn json_lines_keep_every_character_and_ignore_decoded_fields() {
    let text = String::from_iter(('\0'..'\u{3000}').chain("\u{feff}\u{ffff}😀\\u0041\"\\".chars()));
    let deep = format!("{}\"]\"{}", "[".repeat(300), "]".repeat(300));
    let first = format!(r#"{{"value_decoded":{deep},"key_decoded":1,"key":"","value":{}}}"#, serde_json::json!(text));
    let second = br#"{ "key" : "null" , "value" : {"z": [1.50, {}, [], null], "key_decoded": -1e3} }"#;
    let seed =
        b"schemas: [{subject: t-value, schema: '\"int\"'}]\ntopics: [{name: t, raw: true, records_file: [a, b]}]";
    let loaded = records(&[("s.yaml", seed), ("a", first.as_bytes()), ("b", second)]);
    let expected = [
        (payload(b""), payload(text.as_bytes())),
        (payload(b"null"), payload(br#"{"z":[1.50,{},[],null],"key_decoded":-1e3}"#)),
    ];
    assert_eq!(Vec::from_iter(loaded.into_iter().map(|record| (record.key, record.value))), expected);
    for (line, expected) in [(r#"{"value":1,"value":2}"#, "appears twice"), (r#"{"value":"\ud800"}"#, "not JSON")] {
        let said = load(&[("s.yaml", seed), ("a", line.as_bytes())], |_| ()).unwrap_err();
        assert!(said.starts_with("a, line 1: ") && said.contains(expected), "{said}");
    }
}

#[test]
fn a_copy_with_decoded_fields_loads_with_a_warning() {
    let seed = b"topics: [{name: t, keep_offsets: true, records_file: r}]";
    for (fields, warnings) in [(r#""value_decoded":"edited""#, 1), (r#""key":"{\"value_decoded\":1}""#, 0)] {
        let line = format!(r#"{{"partition":0,"offset":3,"value_base64":"YQ==",{fields}}}"#);
        let loaded = load(&[("s.yaml", seed), ("r", line.as_bytes())], |_| ()).unwrap();
        assert_eq!(loaded.records[0].value, payload(b"a"));
        assert_eq!(loaded.warnings.iter().filter(|it| it.contains("still served unchanged")).count(), warnings);
    }
}

#[test]
fn a_json_line_has_the_same_result_as_an_item_of_a_yaml_list() {
    let fields = [
        r#""value":"é\n","key":"null","topic":"x","timestamp":1"#,
        r#""value":"\"a\"","key":null,"key_base64":"/w==""#,
        r#""value_base64":null,"headers":null,"timestamp":null"#,
        r#""value_base64":"AA E=""#,
        r#""value_base64":"?""#,
        r#""value":"a","value_base64":"AA""#,
        r#""key":"a""#,
        r#""value":null,"value":null"#,
        r#""value":null,"other":1"#,
        r#""value":null,"timestamp":-2"#,
        r#""value":null,"timestamp":9000000000000000"#,
        r#""value":null,"timestamp_type":"LogAppendTime""#,
        r#""value":null,"headers":{"a":"","b":null}"#,
        r#""value":null,"headers":{"a":"1","a":"2"}"#,
        r#""value":null,"headers":[{"key":"a"},{"key":"a","value_base64":"AA"}]"#,
        r#""value":null,"headers":[{"key":"a","value":"\"é"},{"key":"a","value":""}]"#,
        r#""value":null,"headers":[{"key":"a","value":"b"},{"key":"c","value":1}]"#,
        r#""value":null,"headers":[{"key":null}]"#,
        r#""value":null,"headers":[["a","b"]]"#,
    ];
    let positions = ["", r#""partition":1,"offset":0,"#, r#""partition":0,"offset":-1,"#];
    let lines = fields.iter().map(|it| format!(r#"{{"partition":0,"offset":3,{it}}}"#));
    for line in lines.chain(positions.map(|it| format!(r#"{{{it}"value":"a"}}"#))) {
        for seed in [
            "topics: [{name: t, records_file: r}]",
            "topics: [{name: t, records_file: r, keep_offsets: true}]",
            "topics: [{name: t, records_file: r}]\nschemas: [{subject: t-value, schema: '\"string\"'}]",
        ] {
            let result = |text: &str| {
                let loaded = load(&[("s.yaml", seed.as_bytes()), ("r", text.as_bytes())], |_| ())?;
                Ok::<_, String>((loaded.records, loaded.declared.topics[0].kept_offsets.clone(), loaded.warnings.len()))
            };
            assert_eq!(result(&line), result(&format!("[{line}] # YAML")), "{line} in {seed}");
        }
    }
}

#[test]
fn characters_and_records_may_span_two_reads() {
    const READ_BYTES: usize = 128 << 10;
    let seed = ("s.yaml", &b"topics: [{name: t, records_file: r}]"[..]);
    for (width, ending) in [(1, "\n"), (1, "\r\n"), (2, "\r\n")] {
        let encode = |text: &str| match width {
            1 => text.as_bytes().to_vec(),
            _ => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        };
        for shift in 1..40 {
            let value = "x".repeat(READ_BYTES / width - r#"{"value":""#.len() - shift) + "😀";
            let text = format!(r#"{{"value":"{value}"}}{ending}{{{ending}"value": -1.5e3{ending}}}{ending}"#);
            let found = records(&[seed, ("r", &encode(&text))]).into_iter().map(|record| record.value);
            assert!(found.eq([payload(value.as_bytes()), payload(b"-1.5e3")]), "{ending:?}, {shift}");
            for (end, expected) in [("\x01", "this is not JSON"), ("\0", "it has a NUL"), ("{}", "the field value")] {
                let said = load(&[seed, ("r", &encode(&format!("{text}{end}")))], |_| ()).map(drop).unwrap_err();
                assert!(said.starts_with(&format!("r, line 5: {expected}")), "{ending:?}, {shift}: {said}");
            }
        }
    }
}

#[test]
fn records_may_be_indented_as_jq_writes_them() {
    let seed = ("s.yaml", &b"topics: [{name: t, records_file: r}]"[..]);
    let record = "{\n  \"key\": \"a\",\n  \"value\": {\n    \"price\": 1.50\n  }\n}\n";
    let expected = Record { key: payload(b"a"), value: payload(br#"{"price":1.50}"#), ..Record::default() };
    for (text, count) in [(record.to_owned(), 1), (record.repeat(9000), 9000), (format!("[{record},{record}]"), 2)] {
        let found = records(&[seed, ("r", text.as_bytes())]);
        assert!(found.len() == count && found.iter().all(|record| *record == expected), "{count}: {:?}", found.first());
    }
    for (end, expected) in [
        ("{\n\"value\": 1,\n\"partition\": 5\n}", "r, line 54003: partition is \"5\""),
        ("{\n\"value\": 1\n", "r, line 54002: this is not JSON: EOF"),
        ("{\"value\": 1\n{\"value\": 2}", "in column 1, within the value that begins in line 54001"),
        ("\u{feff}{}", "r, line 54001: this is not JSON: expected value, in column 1, which has '\\u{feff}'"),
    ] {
        let said = load(&[seed, ("r", (record.repeat(9000) + end).as_bytes())], |_| ()).map(drop).unwrap_err();
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn a_file_of_something_else_gets_the_form_of_a_record() {
    let seed = ("s.yaml", &b"topics: [{name: t, records_file: r}]"[..]);
    for (text, cause) in [
        (r#"{"id":1,"name":"Lamp"}"#, "the field \"id\" is not known"),
        (r#"[{"id":1}]"#, "the field \"id\" is not known"),
        (r#"{"topic":"t","tstype":"create","payload":"a"}"#, "the field \"tstype\" is not known"),
        (r#"{"key":"k","payload":"a"}"#, "did you mean value?"),
        ("id,name\n1,Lamp\n", "this is not JSON"),
        ("1,Lamp\n", "a record is \"1\""),
    ] {
        let said = load(&[seed, ("r", text.as_bytes())], |_| ()).map(drop).unwrap_err();
        assert!(said.starts_with("r, line 1: ") && said.contains(cause), "{said}");
        assert!(said.contains(r#"A record looks like {"key": "k", "value": {"id": 1}}"#), "{said}");
    }
}

fn described(loaded: &Loaded) -> Vec<String> {
    let topics = loaded.declared.topics.iter();
    topics.map(|it| format!("{} {:?} {:?} {:?}", it.name, it.partitions, it.replicas, it.config)).collect()
}

#[test]
fn the_variable_is_read_as_in_wurstmeisters_image_and_rejects_nothing() {
    let expected = ["a Some(3) Some(1) {}", "b Some(1) Some(1) {\"cleanup.policy\": \"compact,delete\"}"];
    for (variable, separators, warnings) in [
        ("a:3:1,b:1:1:compact,delete", None, 0),
        ("\"a:3:1, b:1:1:compact,delete,\"", None, 0),
        ("a:3:1\nb:1:1:compact,delete\n", Some("$'\n'"), 0),
        ("a:3:1;b:1:1: --config=cleanup.policy=compact,delete;a:5:1", Some(";"), 0),
        ("a:3:3,no name:1:1,c:x:1,d:1:1:never,b:1:1:compact,delete", None, 4),
    ] {
        let loaded = load(&[], |it| (it.variable, it.separators) = (Some(variable), separators)).unwrap();
        assert_eq!(described(&loaded), expected, "{variable}");
        assert_eq!(loaded.warnings.len(), warnings, "{loaded:?}");
    }
}

#[test]
fn the_option_and_the_seed_complete_each_other() {
    let with = |topics: &[&str]| {
        let topics = Vec::from_iter(topics.iter().map(|text| (*text).to_owned())).leak();
        let seed = b"topics: [{name: a, replicas: 1, config: {cleanup.policy: [delete]}}]";
        load(&[("s.yaml", seed)], |it| (it.topics, it.variable) = (topics, Some("a:9:1"))).map(|it| described(&it))
    };
    let expected = ["a Some(3) Some(1) {\"cleanup.policy\": \"delete\"}", "b None None {}"];
    assert_eq!(with(&["b", "a:3", "b"]).unwrap(), expected);
    assert!(with(&["a:::compact"]).unwrap_err().contains("another value for cleanup.policy in --topic a:::compact"));
    assert!(with(&["b:many"]).unwrap_err().starts_with("--topic b:many: PARTITIONS is \"many\""));
}

#[test]
fn a_topic_that_validates_schemas_takes_an_id_or_a_guid_in_the_prefix_or_a_header() {
    let error = |record: &str| {
        let seed =
            format!("topics: [{{name: t, config: {{confluent.value.schema.validation: true}}, records: [{record}]}}]");
        load(&[("s.yaml", seed.as_bytes())], |_| ()).err()
    };
    for record in [
        "{value_base64: AAAAAAE=}",
        "{value_base64: AQEBAQEBAQEBAQEBAQEBAQE=}",
        "{value: a, headers: [{key: __value_schema_id, value_base64: AAAAAAE=}]}",
    ] {
        assert_eq!(error(record), None, "{record}");
    }
    for record in ["{value: a}", "{value: a, headers: {trace: b}}"] {
        assert!(error(record).unwrap().contains("validates the schema of each value"), "{record}");
    }
}

#[test]
fn a_timestamp_is_read_as_java_and_postgresql_print_it() {
    for time in ["2026-03-01T12:00Z", "2026-03-01T13:00:00+01:00[Europe/Prague]", "2026-03-01 12:00:00+00"] {
        let seed = format!("topics: [{{name: t, records: [{{value: a, timestamp: '{time}'}}]}}]");
        assert_eq!(records(&[("s.yaml", seed.as_bytes())])[0].timestamp_ms, Some(1_772_366_400_000), "{time}");
    }
}

#[test]
fn a_record_does_not_get_the_defaults_of_its_json_schema() {
    let seed = "schemas: [{subject: t-value, type: JSON, schema: {properties: {count: {default: 1}}}}]\n\
                topics: [{name: t, records: [{value: {item: lamp}}]}]";
    let value = records(&[("s.yaml", seed.as_bytes())]).remove(0).value.unwrap();
    assert_eq!((value.schema, &value.bytes[..]), (Some(0), &br#"{"item":"lamp"}"#[..]));
}
