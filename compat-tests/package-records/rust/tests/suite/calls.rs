use crate::LONG;
use ottla_test::{Broker, Controls, NewRecord, Options, Payload, Record, RecordQuery, Result, json};
use std::fmt::Debug;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

const BINARY: &[u8] = &[0, 255, 254, 10];

#[test]
fn keep_bytes_text_empty_fields_and_tombstones() {
    let broker = Broker::start().unwrap();
    for value in [Payload::from(BINARY), "é \"\n🙂".into(), "".into(), "123".into(), json!(null).into()] {
        broker.produce("plain", NewRecord::new().key(value.clone()).value(value)).unwrap();
    }
    let records = broker.records("plain", RecordQuery::new()).unwrap();
    let expected = [Some(BINARY), Some("é \"\n🙂".as_bytes()), Some(b""), Some(b"123"), None];
    assert_eq!(Vec::from_iter(records.iter().map(Record::key_bytes)), expected);
    assert_eq!(Vec::from_iter(records.iter().map(Record::value_bytes)), expected);
    assert_eq!(records[0].key_text().unwrap(), "\0\u{fffd}\u{fffd}\n");
    fails(records[0].value(), "use value_bytes");
    assert_eq!([records[3].value().unwrap(), records[4].value().unwrap()], [json!("123"), json!(null)]);
}

#[test]
fn keep_headers_the_partition_and_the_time() {
    let broker = Options::new().topic("wide:3").start().unwrap();
    let record = NewRecord::new().header("a", BINARY).null_header("none").header("a", "é").partition(2);
    let produced = broker.produce("wide", record).unwrap();
    assert_eq!((produced.partition, produced.offset), (2, 0));
    let record = broker.records("wide", RecordQuery::new()).unwrap().remove(0);
    assert_eq!((record.topic.as_str(), record.partition, record.offset), ("wide", 2, 0));
    assert!((record.timestamp - UNIX_EPOCH.elapsed().unwrap().as_millis() as i64).abs() < 3_600_000);
    let headers = [("a".into(), Some(BINARY.into())), ("none".into(), None), ("a".into(), Some("é".into()))];
    assert_eq!(record.headers, headers);
    assert_eq!((record.header("a").as_deref(), record.header("none")), (Some("é"), None));
}

#[test]
fn round_no_number() {
    let broker = Broker::start().unwrap();
    let value = json!({"id": LONG, "in": [u64::MAX, -LONG, {}, [], null, true], "rate": 0.1 + 0.2});
    broker.produce("numbers", NewRecord::new().value(value.clone())).unwrap();
    let text = r#"[19.90, 1e3, 0.0, 0.1234567890123456789012, 18446744073709551616, "a\",]" ]"#;
    broker.produce("numbers", NewRecord::new().value(text)).unwrap();
    let records = broker.records("numbers", RecordQuery::new()).unwrap();
    assert_eq!(records[0].value().unwrap(), value);
    let expected = json!([19.9, 1000.0, 0.0, "0.1234567890123456789012", "18446744073709551616", "a\",]"]);
    assert_eq!(records[1].value().unwrap(), expected);
    assert!(records[1].value_json().unwrap().contains("0.1234567890123456789012"));
}

#[test]
fn use_the_topics_schema() {
    let broker = seeded().start().unwrap();
    let payment = json!({"id": LONG, "amount": "12345678901234567890.10"});
    broker.produce("payments", NewRecord::new().value(payment.clone())).unwrap();
    broker.produce("payments", NewRecord::new().value(b"\0\0\0\0\x01\xff")).unwrap();
    fails(broker.produce("payments", NewRecord::new().value(json!({"id": "x"}))), "does not match schema 1");
    let records = broker.records("payments", RecordQuery::new()).unwrap();
    assert_eq!((records[0].value().unwrap(), records[0].value_bytes().unwrap()[0]), (payment, 0));
    fails(records[1].value(), "the value at offset 1 of payments-0 cannot be decoded: ");
    assert_eq!([records[0].key_schema_id(), records[0].value_schema_id()], [None, Some(1)]);
}

#[test]
fn do_not_decode_plain_json_in_a_topic_with_a_subject() {
    let broker = seeded().start().unwrap();
    broker.produce("payments", NewRecord::new().value(b"{}")).unwrap();
    let record = &broker.records("payments", RecordQuery::new()).unwrap()[0];
    fails(record.value(), "it has no schema id");
    assert_eq!((record.value_bytes(), record.value_json(), record.value_schema_id()), (Some(&b"{}"[..]), None, None));
}

#[test]
fn set_a_timestamp() {
    let broker = Broker::start().unwrap();
    let yesterday = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64 - 86_400_000;
    broker.produce("events", NewRecord::new().timestamp(yesterday)).unwrap();
    assert_eq!(broker.records("events", RecordQuery::new()).unwrap()[0].timestamp, yesterday);
}

#[test]
fn filter_by_key_and_header() {
    let broker = Broker::start().unwrap();
    let keyed = NewRecord::new().key(json!({"id": LONG}));
    broker.produce("filtered", NewRecord::new().key("a").value("one").header("trace", BINARY)).unwrap();
    broker.produce("filtered", keyed.clone().value("two").null_header("trace")).unwrap();
    broker.produce("filtered", keyed.value("three").header("trace", BINARY)).unwrap();
    let both = RecordQuery::new().count(1).key(json!({"id": LONG})).header("trace", BINARY);
    assert_eq!(texts(&broker, "filtered", both), ["three"]);
    assert_eq!(texts(&broker, "filtered", RecordQuery::new().key("a")), ["one"]);
    assert_eq!(texts(&broker, "filtered", RecordQuery::new().null_header("trace")), ["two"]);
}

#[test]
fn explain_a_timeout_and_never_return_a_truncated_list() {
    let broker = seeded().start().unwrap();
    let timed_out = broker.records("invoices", RecordQuery::new().count(1).timeout(Duration::from_millis(1)));
    fails(timed_out, "Expected 1 record in topic \"invoices\", but found 0 within 1 ms.\n");
    fails(broker.records("many", RecordQuery::new().from_beginning()), "limited to 10000 records");
}

#[test]
fn see_only_the_records_of_their_test() {
    let broker = Broker::start().unwrap();
    let shared = || texts(&broker, "shared", RecordQuery::new());
    for own in ["first", "second"] {
        let _report = broker.report_on_panic();
        broker.produce("shared", NewRecord::new().value(own)).unwrap();
        thread::scope(|scope| {
            let overlapping_test = scope.spawn(|| (broker.report_on_panic(), shared()).1);
            assert_eq!(overlapping_test.join().unwrap(), [""; 0]);
            assert_eq!(scope.spawn(shared).join().unwrap(), [own]);
        });
        assert_eq!(shared(), [own]);
        assert_eq!(texts(&broker, "shared", RecordQuery::new().from_beginning())[0], "first");
    }
}

#[test]
fn leave_out_the_seed_also_after_a_reset_or_a_restore() {
    let broker = seeded().start().unwrap();
    broker.snapshot("seeded").unwrap();
    let check = || {
        broker.produce("seeded", NewRecord::new().value("new")).unwrap();
        assert_eq!(texts(&broker, "seeded", RecordQuery::new()), ["new"]);
        assert_eq!(texts(&broker, "seeded", RecordQuery::new().from_beginning()), ["old", "new"]);
    };
    check();
    // The reset must replace this start, which is after "new".
    let _report = broker.report_on_panic();
    broker.reset().unwrap();
    check();
    broker.restore("seeded").unwrap();
    check();
}

#[test]
fn work_on_a_cluster() {
    let cluster = seeded().start_cluster(3).unwrap();
    for partition in 0..3 {
        cluster.produce("wide", NewRecord::new().value(partition.to_string()).partition(partition)).unwrap();
    }
    let mut found = texts(&cluster, "wide", RecordQuery::new().count(3));
    found.sort();
    assert_eq!(found, ["0", "1", "2"]);
    assert_eq!(cluster.records("seeded", RecordQuery::new()).unwrap(), []);
}

#[test]
fn never_return_an_earlier_tests_records_if_a_node_is_down() {
    let cluster = Options::new().set("default.replication.factor", 3).start_cluster(3).unwrap();
    cluster.produce("orders", NewRecord::new().value("first")).unwrap();
    cluster.kill(3).unwrap();
    let report = cluster.report_on_panic();
    cluster.produce("orders", NewRecord::new().value("second")).unwrap();
    cluster.restart(3).unwrap();
    assert_eq!(texts(&cluster, "orders", RecordQuery::new()), ["second"]);
    drop(report);
    cluster.pause(3).unwrap();
    let _report = cluster.report_on_panic();
    fails(cluster.records("orders", RecordQuery::new()), "the test's start is unknown");
    cluster.resume(3).unwrap();
    assert_eq!(cluster.records("orders", RecordQuery::new()).unwrap(), []);
}

#[test]
fn leave_out_the_seed_after_a_login() {
    let options = seeded().set("listeners", "SASL_PLAINTEXT://127.0.0.1:0").set("inter.broker.listener.name", "SASL_PLAINTEXT").set("sasl.enabled.mechanisms", "PLAIN").set("sasl.mechanism.inter.broker.protocol", "PLAIN").set("listener.name.sasl_plaintext.plain.sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"a\" user_ann=\"a\";");
    let broker = options.start().unwrap();
    broker.login("ann", "a");
    broker.produce("seeded", NewRecord::new().value("new")).unwrap();
    assert_eq!(texts(&broker, "seeded", RecordQuery::new()), ["new"]);
}

#[test]
fn produce_from_many_threads() {
    let broker = Broker::start().unwrap();
    thread::scope(|scope| {
        (0..200).for_each(|_| drop(scope.spawn(|| broker.produce("parallel", NewRecord::new()).unwrap())));
    });
    assert_eq!(broker.records("parallel", RecordQuery::new()).unwrap().len(), 200);
}

fn seeded() -> Options {
    Options::new().seed(std::env::var("SEED").unwrap())
}

fn texts(broker: &Controls, topic: &str, query: RecordQuery) -> Vec<String> {
    broker.records(topic, query).unwrap().iter().map(|record| record.value_text().unwrap().into_owned()).collect()
}

#[track_caller]
fn fails(result: Result<impl Debug>, part: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(part), "{error}");
}
