use ottla_schema::{Language, avro, json as json_schema};
use serde_json::{Value, json};

use super::super::tests::{EMAIL, PREFIX, UUID, masker, plain, protobuf_schema, pseudonym};
use super::super::{Header, Report};
use super::*;

/// One topic under `--mask-all`.
pub(super) struct Topic {
    all: MaskAll,
    pub masker: Masker,
}

impl Topic {
    pub(super) fn new(keeps: &[&str], masks: &[&str]) -> Topic {
        Topic { all: MaskAll::new(keeps).unwrap(), masker: masker(masks) }
    }

    pub(super) fn record(&mut self, parts: [Option<Part<'_>>; 2], headers: &[Header<'_>]) -> Result<Masked, MaskError> {
        let mut masked = self.all.record(&mut self.masker, parts, headers)?;
        if let Some(key) = parts[0] {
            let salted =
                self.all.separate_key("t", &mut self.masker, key, masked.key.as_deref(), masked.window_bytes)?;
            masked.key = salted.or(masked.key);
        }
        Ok(masked)
    }

    fn key(&mut self, key: &[u8]) -> Result<Vec<u8>, MaskError> {
        Ok(self.record([plain(key), None], &[])?.key.unwrap())
    }

    fn text(&mut self, value: &str) -> String {
        String::from_utf8(self.record([None, plain(value.as_bytes())], &[]).unwrap().value.unwrap()).unwrap()
    }

    /// Returns the masked value with its prefix.
    fn encoded(&mut self, schema: Schema<'_>, payload: &[u8]) -> Vec<u8> {
        let encoding = Some(Encoding { schema, prefix_bytes: PREFIX.len(), header_indexes: &[] });
        self.record([None, Some(Part { bytes: &[PREFIX, payload].concat(), encoding })], &[]).unwrap().value.unwrap()
    }

    fn kept(&self) -> String {
        Report(vec![("t", &self.masker.tally)]).kept().unwrap_or_default()
    }

    fn warnings(&self) -> String {
        Report(vec![("t", &self.masker.tally)]).warnings().concat()
    }
}

/// Checks that each `<VALUE>` in `text` is replaced with its pseudonym, and that all else stays.
fn check(topic: &mut Topic, text: &str) {
    let parts = text.split(['<', '>']).enumerate();
    let expected = String::from_iter(parts.map(|(at, it)| if at % 2 == 1 { pseudonym(it) } else { it.to_owned() }));
    assert_eq!(topic.text(&text.replace(['<', '>'], "")), expected);
}

#[test]
fn json_keeps_only_the_names_of_fields_and_the_fields_kept_from_the_root() {
    let topic = &mut Topic::new(&["plan", "first name", "a.b", "s.plan", "ann", "unused"], &["zip"]);
    check(topic, r#"{"plan":"basic","email":"<ann@corp.test>","email":[<1234>,null],"first name":"Ann","zip":<7>}"#);
    check(topic, r#"{"<Ann Lee>":{"<plan>":<1>},"<王伟>":<2>,"<ann@mail.id>":<3>,"<ann.id>":<4>,"<bob>":<5>}"#);
    check(topic, r#"{"a.b":1,"b":<2>,"a":[{"b":{"c":3,"4711":4}}],"x":{"a":{"b":<5>}},"s":"{\"plan\":5,\"n\":<6>}"}"#);
    assert_eq!(topic.kept(), "a.b, a.b.*, a.b.c, first name, plan, s.plan");
    assert_eq!(Vec::from_iter(topic.all.unmatched()), ["ann", "unused"]);
    assert_eq!(topic.key(br#"{"plan":0}"#).unwrap(), format!(r#"{{"{}":0}}"#, pseudonym("plan")).as_bytes());
}

#[test]
fn kept_text_is_listed_although_other_paths_continue_its_own() {
    let topic = &mut Topic::new(&["user"], &[]);
    check(topic, r#"{"user":{"email":"a@b.test","email.verified":true,"home":"Main St","tags":[{"n":1},"Ann"]}}"#);
    check(topic, r#"{"user":{"home":{"zip":1}}}"#);
    check(topic, r#"{"user":null}"#);
    assert_eq!(topic.kept(), "user.email, user.email.verified, user.home, user.home.zip, user.tags, user.tags.n");
}

#[test]
fn values_without_fields_are_masked_as_a_whole() {
    let topic = &mut Topic::new(&["plan"], &[]);
    let deep = format!("<{}1{}>", "[".repeat(101), "]".repeat(101));
    for text in ["<4711>", r#""<Ann>""#, "[<1>]", "<a;b>", r#"<{"plan":"x"} Ann>"#, r#"<{"plan":1,"a":1e999}>"#, &deep]
    {
        check(topic, text);
    }
    let (inner, seven) = (r#"{"x":{"y":1e999}}"#, pseudonym("7"));
    let masked = topic.text(&json!({"a": inner, "plan": 1, "b": "7"}).to_string());
    assert_eq!(masked, json!({"a": pseudonym(inner), "plan": 1, "b": seven}).to_string());
    assert_eq!(topic.text("<a>Ann</a>"), pseudonym("<a>Ann</a>"));
    assert_eq!(topic.text(""), "");
}

#[test]
fn a_mask_wins_inside_a_kept_field_and_only_its_values_are_searched_for() {
    let topic = &mut Topic::new(&["user", "email"], &["email"]);
    check(topic, r#"{"user":{"city":"Brno","email":"<a@b.test>","log":"{\"email\":\"<c>\"}"},"other":"<d>"}"#);
    assert_eq!(topic.kept(), "user.city");
    let broken = r#"sent {"email":"a@b.test""#;
    assert_eq!(topic.text(&json!({"user": broken}).to_string()), json!({"user": pseudonym(broken)}).to_string());
    topic.masker.replaced.truncate(0);
    topic.record([plain(b"key"), plain(br#"{"email":"a","b":"c"}"#)], &[]).unwrap();
    assert_eq!(Vec::from_iter(topic.masker.replaced.iter().map(|it| it.original)), [b"a"]);
    assert_eq!(topic.masker.tally.matches["email"], 2);
}

#[test]
fn keys_and_headers_join_with_fields_unless_they_are_kept() {
    let topic = &mut Topic::new(&["@header.source", "@key.region"], &[]);
    let number = pseudonym("4711").parse::<i32>().unwrap();
    assert_eq!(topic.key(EMAIL.as_bytes()).unwrap(), pseudonym(EMAIL).as_bytes());
    assert_eq!(topic.key(&4711i32.to_be_bytes()).unwrap(), number.to_be_bytes());
    assert_eq!(topic.key(&4711i64.to_be_bytes()).unwrap(), i64::from(number).to_be_bytes());
    let uuid = |text: &str| text.parse::<ottla_base::ids::Uuid>().unwrap().into_bytes();
    assert_eq!(topic.key(&uuid(UUID)).unwrap(), uuid(&pseudonym(UUID)));
    assert_eq!(topic.key(br#"{"region":"eu"}"#).unwrap(), br#"{"region":"eu"}"#);
    check(topic, r#"{"region":"<eu>","@key":{"region":"<eu>"}}"#);
    let headers: [Header<'_>; 3] = [(b"to", Some(EMAIL.as_bytes())), (b"to", None), (b"source", Some(b"\xff"))];
    let masked = topic.record([None, None], &headers).unwrap();
    assert_eq!((masked.value, masked.headers), (None, vec![Some(pseudonym(EMAIL).into()), None, Some(vec![255])]));
    assert_eq!((topic.kept().as_str(), topic.warnings().as_str()), ("@header.source, @key.region", ""));
    topic.key(b"abcd").unwrap();
    assert!(topic.warnings().contains("the printable ones as text"));
    assert_eq!(Topic::new(&["@key"], &[]).key(b"\xff1").unwrap(), b"\xff1");
}

#[test]
fn different_keys_never_merge() {
    let keys = [true, true, false].map(|paid| json!({"id": 1, "paid": paid}).to_string());
    let outcomes = |keeps: &[&str]| {
        let mut topic = Topic::new(keeps, &[]);
        keys.each_ref().map(|key| topic.key(key.as_bytes()).err())
    };
    assert_eq!(outcomes(&[]), [None, None, Some(MaskError::KeysMerge)]);
    assert_eq!(outcomes(&["@key.paid"]), [None, None, None]);
}

#[test]
fn a_windowed_key_joins_its_plain_key_and_keeps_a_valid_window() {
    let schema = avro::Schema::parse(r#""string""#, &[]).unwrap();
    let encoding = Encoding { schema: Schema::Avro(&schema), prefix_bytes: PREFIX.len(), header_indexes: &[] };
    let (avro, long) = ([PREFIX, b"\x08Anna"].concat(), 4711i64.to_be_bytes());
    let masked = |time: i64| pseudonym(&time.to_string()).parse::<i64>().unwrap();
    for (inner, encoding) in [(&avro[..], Some(encoding)), (b"Annabel", None), (&long, None)] {
        let [mut topic, mut kept] = [&[][..], &["@key"]].map(|keeps| Topic::new(keeps, &[]));
        let key = |topic: &mut Topic, window: &[u8]| {
            let bytes = &[inner, window].concat();
            topic.record([Some(Part { bytes, encoding }), None], &[]).unwrap().key.unwrap()
        };
        let new = key(&mut topic, &[]);
        for start in (1_772_000_000_000i64..).step_by(60_000).take(8) {
            let (end, new_start, new_end) = (start + 5, masked(start), masked(start + 5));
            let bytes = |times: &[i64]| Vec::from_iter(times.iter().flat_map(|it| it.to_be_bytes()));
            for (window, expected) in [
                (bytes(&[start]), bytes(&[new_start])),
                ([bytes(&[start]), vec![0; 4]].concat(), [bytes(&[new_start]), vec![0; 4]].concat()),
                (bytes(&[end, start]), bytes(&[new_start.max(new_end), new_start.min(new_end)])),
            ] {
                assert_eq!(key(&mut topic, &window), [&new[..], &expected].concat());
                assert_eq!(key(&mut kept, &window), [inner, &window].concat());
            }
        }
        assert_eq!(topic.warnings(), "");
    }
}

#[test]
fn a_key_that_fits_its_schema_has_no_window() {
    let schema = avro::Schema::parse(r#""string""#, &[]).unwrap();
    let encoding = Some(Encoding { schema: Schema::Avro(&schema), prefix_bytes: PREFIX.len(), header_indexes: &[] });
    let bytes = &[PREFIX, b"\x10\0\0\x01Annab"].concat();
    let topic = &mut Topic::new(&[], &[]);
    let key = topic.record([Some(Part { bytes, encoding }), None], &[]).unwrap().key.unwrap();
    assert_eq!(key, [PREFIX, b"\x30", pseudonym("\0\0\x01Annab").as_bytes()].concat());
}

#[test]
fn map_keys_are_masked_and_never_merge() {
    let schema = avro::Schema::parse(r#"{"type":"map","values":"int"}"#, &[]).unwrap();
    let record = json!({"color": 1, "Ann": 2, UUID: 3, UUID.to_uppercase(): 4});
    let topic = &mut Topic::new(&["color"], &[]);
    let masked = topic.encoded(Schema::Avro(&schema), &schema.encode_readable(&record.to_string()).unwrap().unwrap());
    let masked: Value = schema.decode(&masked[PREFIX.len()..]).unwrap().parse().unwrap();
    assert_eq!((masked.as_object().unwrap().len(), &masked["color"]), (4, &json!(1)));
    assert!(masked.get(pseudonym("Ann")).is_some() && masked.get(pseudonym(UUID)).is_some(), "{masked}");
}

#[test]
fn what_a_schema_does_not_explain_is_removed() {
    let schema = protobuf_schema();
    let topic = &mut Topic::new(&[], &[]);
    for (payload, expected) in [
        (&b"\0\x7a\x04Anna"[..], &b"\0"[..]),
        (b"\0\x12\x09\x0a\x01T\x12\x04Anna", b"\0\x12\0"),
        (b"\0\x12\x08\x0a\x06Anna/M", b"\0\x12\x17\x0a\x15type.googleapis.com/M"),
    ] {
        assert_eq!(topic.encoded(Schema::Protobuf(&schema), payload), [PREFIX, expected].concat());
    }
    let schema = avro::Schema::parse(r#""int""#, &[]).unwrap();
    assert_eq!(topic.encoded(Schema::Avro(&schema), b"\0Anna"), [PREFIX, b"\0"].concat());
    assert!(topic.warnings().contains("was removed"));
}

#[test]
fn bytes_that_only_begin_like_a_schema_id_are_masked_with_it() {
    let schema = avro::Schema::parse(r#""string""#, &[]).unwrap();
    let topic = &mut Topic::new(&[], &[]);
    let long = i64::from_be_bytes([0, 0, 0, 0, 7, 0, 1, 2]);
    let expected = pseudonym(&long.to_string()).parse::<i64>().unwrap().to_be_bytes();
    assert_eq!((topic.encoded(Schema::Avro(&schema), &[0, 1, 2]), topic.warnings()), (expected.into(), String::new()));
    let masked = topic.encoded(Schema::Avro(&schema), b"\x7eAnna");
    assert!(masked.len() == 10 && !masked.starts_with(PREFIX) && topic.warnings().contains("do not match"));
}

#[test]
fn only_the_header_that_names_the_schema_stays() {
    let schema = avro::Schema::parse(r#""int""#, &[]).unwrap();
    let encoding = Some(Encoding { schema: Schema::Avro(&schema), prefix_bytes: 0, header_indexes: b"Anna" });
    let (name, last) = (b"__value_schema_id", [PREFIX, b"Anna"].concat());
    let headers: [Header<'_>; 3] = [(name, Some(b"Bert")), (name, Some(&last)), (b"__key_schema_id", Some(b"Cleo"))];
    let masked = Topic::new(&[], &[]).record([None, Some(Part { bytes: &[0], encoding })], &headers).unwrap();
    assert_eq!(masked.headers, [pseudonym("Bert").into(), PREFIX.to_vec(), pseudonym("Cleo").into()].map(Some));
}

#[test]
fn a_json_schema_gives_names_and_symbols_and_other_constraints_give_a_warning() {
    let text = r#"{"required":["line 1"],"properties":{"kind":{"const":"order"},"zip":{"pattern":"^[A-Z]+$"},
        "ill":{"items":{"oneOf":[{"const":"flu"},{"enum":["gout","cold"]}]}},"level":{"enum":[10,20]}}}"#;
    let schema = json_schema::Schema::parse(text, &[]).unwrap();
    let topic = &mut Topic::new(&[], &[]);
    let masked =
        topic.encoded(Schema::Json(&schema), br#"{"line 1":0,"kind":"order","ill":["flu","gout"],"level":20}"#);
    assert_eq!(masked[PREFIX.len()..], *br#"{"line 1":0,"kind":"order","ill":["cold","cold"],"level":10}"#);
    assert_eq!(topic.warnings(), "");
    assert!(!topic.encoded(Schema::Json(&schema), br#"{"line 1":0,"zip":"AB"}"#).ends_with(b"AB\"}"));
    assert!(topic.warnings().contains("JSON Schema, first at #/zip. "), "{}", topic.warnings());
}

#[test]
fn a_connect_schema_keeps_only_types_and_declared_names() {
    let text = r#"{"schema":{"type":"struct","name":"<Row>","fields":[{"field":"email","type":"string"},
        {"field":"<ann@corp.test>","type":"string","default":"<Ann>","doc":"<Bert>",
        "parameters":{"<owner>":"<Cleo>","<connect.doc>":"<Dan>","__debezium.source.column.type":"TEXT"}},
        {"type":"struct","name":"io.debezium.data.VariableScaleDecimal","field":"<price>",
        "fields":[{"type":"int32","field":"scale"},{"type":"bytes","field":"value"}]}]},
        "payload":{"email":"<a>","<ann@corp.test>":"<Ann>","<price>":{"scale":2,"value":null}}}"#;
    check(&mut Topic::new(&[], &[]), text);
}

#[test]
fn data_in_place_of_a_type_or_size_of_a_connect_schema_is_masked() {
    let text = r#"{"schema":{"type":"string","name":<4915112345678>,"version":"<Ann>","optional":"<Bert>",
        "parameters":{"length":"<Cleo>","scale":"2"},"items":{"type":"<Dan>","optional":true,"version":1}},
        "payload":"<a>"}"#;
    check(&mut Topic::new(&[], &[]), text);
}

#[test]
fn the_symbols_of_a_connect_enum_stay_only_if_an_option_declares_them() {
    let record = |allowed: &str, value: &str| {
        let schema = json!({"type": "string", "name": "io.debezium.data.Enum", "parameters": {"allowed": allowed}});
        json!({"schema": schema, "payload": value}).to_string()
    };
    let (original, masked) = (record("Ann,Bob", "Bob"), pseudonym("Ann,Bob"));
    assert_eq!(Topic::new(&["payload"], &[]).text(&original), original);
    let topic = &mut Topic::new(&[], &[]);
    assert_eq!(topic.text(&original), record(&masked, &masked));
    topic.masker.names = super::super::Names::new(Some(&["Ann,Bob"][..])).into();
    assert_eq!(topic.text(&original), record("Ann,Bob", "Ann"));
}

#[test]
fn the_names_in_a_kept_struct_stay_in_its_connect_schema() {
    let inner =
        |name: &str| format!(r#""type":"struct","name":"{name}","fields":[{{"type":"int8","field":"{name}"}}]"#);
    let fields = format!(r#"[{{{},"field":"home"}},{{{},"field":"<work>"}}]"#, inner("city"), inner("<city>"));
    let payload = r#"{"home":{"city":1},"<work>":{"<city>":0}}"#;
    let topic = &mut Topic::new(&["payload.home"], &[]);
    check(topic, &format!(r#"{{"payload":{payload},"schema":{{"type":"struct","fields":{fields}}}}}"#));
    assert_eq!(topic.kept(), "payload.home.city");
}

#[test]
fn undeclared_names_are_proposed_from_every_part_of_a_record() {
    let schema = json_schema::Schema::parse(r#"{"properties":{"id":{}},"patternProperties":{"^x":{}}}"#, &[]).unwrap();
    let topic = &mut Topic::new(&["plan"], &["email"]);
    topic.masker.names = Default::default();
    let value = br#"{"plan":{"kept":1},"email":1,"text":"{\"inner\":1}"}"#;
    topic.record([plain(br#"{"key":1}"#), plain(value)], &[(b"h", Some(br#"{"header":1}"#))]).unwrap();
    topic.encoded(Schema::Json(&schema), br#"{"id":1,"xy":1,"more":1}"#);
    let of_protobuf = protobuf_schema();
    topic.encoded(Schema::Protobuf(&of_protobuf), &of_protobuf.encode(None, r#"{"extra":{"struct":1}}"#).unwrap());
    topic.masker.tally.records = 1;
    let report = Report(vec![("t", &topic.masker.tally)]);
    let names = Vec::from_iter(report.proposed_names().unwrap().1);
    assert_eq!(names, ["header", "inner", "key", "more", "struct", "text", "xy"]);
}

#[test]
fn a_mask_in_a_kept_field_or_header_matches_in_any_letter_case() {
    let topic = &mut Topic::new(&["user", "@header.To"], &["email", "@header.to", "@header.TO"]);
    check(topic, r#"{"user":{"Email":"<a@b.test>"}}"#);
    let masked = topic.record([None, None], &[(b"To", Some(b"Ann"))]).unwrap();
    assert_eq!(masked.headers, [Some(pseudonym("Ann").into_bytes())]);
    assert!(topic.masker.tally.matches.values().all(|count| *count == 1), "{:?}", topic.masker.tally.matches);
}

#[test]
fn a_connect_default_is_masked_like_a_value_of_its_type() {
    let (connect, allowed) = ("org.apache.kafka.connect.data", json!({"allowed": "new,paid"}));
    for field in [
        json!({"type": "bytes", "name": format!("{connect}.Decimal"), "parameters": {"scale": "2"}, "default": "BNI="}),
        json!({"type": "int32", "name": format!("{connect}.Time"), "default": 32_400_000}),
        json!({"type": "string", "name": "io.debezium.data.Enum", "parameters": allowed, "default": "paid"}),
        json!({"type": "int8", "default": 100}),
    ] {
        let record = json!({"schema": field, "payload": field["default"]});
        let masked: Value = Topic::new(&[], &[]).text(&record.to_string()).parse().unwrap();
        assert_eq!(masked["schema"]["default"], masked["payload"]);
        assert_ne!(masked["payload"], record["payload"]);
    }
}

#[test]
fn keys_whose_times_collide_stay_different_and_stable() {
    let topic = &mut Topic::new(&[], &[]);
    let times = Vec::from_iter((0..1800).map(|second| format!("10:{:02}:{:02}", second / 60, second % 60)));
    let key = |time: &str| format!(r#"["{time}",7]"#).into_bytes();
    let masked = Vec::from_iter(times.iter().map(|time| topic.key(&key(time)).unwrap()));
    assert_eq!(BTreeSet::from_iter(&masked).len(), times.len());
    let (mut salted, id) = (0, format!(",{}]", pseudonym("7")));
    for (time, new) in times.iter().zip(&masked).rev() {
        let (windowed, value) = ([key(time), 1_772_000_000_000i64.to_be_bytes().into()].concat(), time.as_bytes());
        let record = topic.record([plain(&key(time)), plain(value)], &[]).unwrap();
        assert_eq!((record.key.as_ref(), record.value), (Some(new), Some(pseudonym(time).into_bytes())));
        assert!(new.ends_with(id.as_bytes()) && topic.key(&windowed).unwrap().starts_with(new));
        salted += usize::from(!new[2..].starts_with(pseudonym(time).as_bytes()));
    }
    assert!(topic.warnings().contains(&format!(", {salted} keys got other times")), "{}", topic.warnings());
}

#[test]
fn kept_numbers_are_listed_although_other_paths_continue_their_own() {
    let topic = &mut Topic::new(&["u"], &[]);
    check(topic, r#"{"u":{"a":1,"a.b":2,"c":[{"d":null},true],"e":[null,{"f":3}]}}"#);
    assert_eq!(topic.kept(), "u.a, u.a.b, u.c, u.c.d, u.e.f");

    let inner = json!({"type": "record", "name": "I", "fields": [{"name": "n", "type": "int"}]});
    let outer = json!({"type": "record", "name": "O", "fields": [{"name": "u", "type": ["null", "int", inner]}]});
    let schema = avro::Schema::parse(&outer.to_string(), &[]).unwrap();
    let topic = &mut Topic::new(&["u"], &[]);
    for (payload, kept) in [(&b"\x04\x02"[..], "u.n"), (b"\0", "u.n"), (b"\x02\x02", "u, u.n")] {
        topic.encoded(Schema::Avro(&schema), payload);
        assert_eq!(topic.kept(), kept);
    }

    let long = "a".repeat(501);
    let topic = &mut Topic::new(&[&long], &[]);
    check(topic, &format!(r#"{{"{long}":1}}"#));
    assert_eq!(topic.kept(), "fields that are not listed");
}

#[test]
fn a_kept_any_of_an_unknown_type_stays() {
    let (topic, payload) = (&mut Topic::new(&["any"], &[]), b"\0\x12\x09\x0a\x01T\x12\x04Anna");
    assert_eq!(topic.encoded(Schema::Protobuf(&protobuf_schema()), payload), [PREFIX, payload].concat());
    assert_eq!((topic.kept().as_str(), topic.warnings().as_str()), ("any", ""));
}

#[test]
fn keeping_values_keeps_only_those_without_fields() {
    let topic = &mut Topic::new(&["@value"], &[]);
    let masked = |topic: &mut Topic, value: &[u8], headers: &[Header<'_>]| {
        topic.record([None, plain(value)], headers).unwrap().value.unwrap()
    };
    check(topic, r#"{"@value":"<Ann>"}"#);
    assert_eq!((topic.kept().as_str(), topic.all.unmatched().count()), ("", 1));
    let [small, large] = [7i64, 1 << 24].map(i64::to_be_bytes);
    for value in [&b"4711"[..], b"\"Ann\"", b"[1,\"a\"]", b"[INFO] Ann", b"<a>Ann</a>", b"\xff\xd8", &small, &large] {
        assert_eq!(masked(topic, value, &[]), value);
    }
    let topics = Report(vec![("t", &topic.masker.tally)]).with_kept_values();
    assert_eq!((topic.kept().as_str(), topics.as_deref(), topic.masker.tally.formless), ("@value", Some("topic t"), 0));
    for text in [r#"[<1>,{"a":<2>}]"#, r#""{\"a\":<2>}""#, r#"<{"a":"Ann>"#, r#"<[{"a":1>"#, "<\u{feff}{\"a\":1}>"] {
        check(topic, text);
    }
    for prefix in [PREFIX, b"\0\0\x0f\x42\x40", b"\0\0\0\0\0\0\0\0\x07"] {
        assert!(!masked(topic, &[prefix, b"\x08Anna"].concat(), &[]).ends_with(b"Anna"), "{prefix:?}");
    }
    assert!(!masked(topic, b"\x08Anna", &[(b"__value_schema_id", Some(PREFIX))]).ends_with(b"Anna"));
    for (schema, payload, is_kept) in [
        (r#""long""#, &b"\x54"[..], true),
        (r#""string""#, b"\x08Anna", true),
        (r#""string""#, b"\x7eAnna", false),
        (r#""long""#, b"\x54Anna", false),
        (r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}"#, b"\x54", false),
    ] {
        let masked = topic.encoded(Schema::Avro(&avro::Schema::parse(schema, &[]).unwrap()), payload);
        assert_eq!(masked.ends_with(payload), is_kept, "{schema}");
    }
}

#[test]
fn a_windowed_key_is_partitioned_without_its_window() {
    let (start, new) = (1_772_000_000_000i64.to_be_bytes(), pseudonym("Annabel"));
    for window in [Vec::new(), start.to_vec(), [&start[..], &[0; 4]].concat(), start.repeat(2)] {
        let key = [&b"Annabel"[..], &window].concat();
        let masked = Topic::new(&[], &[]).record([plain(&key), None], &[]).unwrap();
        let keys = partition_keys([Some(&key), masked.key.as_deref()], masked.window_bytes);
        assert_eq!(keys, [Some(&b"Annabel"[..]), Some(new.as_bytes())]);
    }
}

#[test]
fn mistaken_options_are_errors() {
    for option in ["", "a..b", "@header.", "@key."] {
        assert_eq!(MaskAll::new(&[option]).err(), Some(MaskError::InvalidKeep(option.to_owned())));
    }
}
