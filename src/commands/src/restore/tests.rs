//! Tests what a restore decides without a cluster. The suite `restore` of compat-tests has the rest.

use super::backup::{Backup, Schema, Topic};
use super::hold::{self, Hold};
use super::lost_keys::Search;
use super::scan::{Summary, scan};
use super::settings::Settings;
use super::{registry, write};
use ottla_client::Properties;
use ottla_client::admin::configs::{Entry, Kind, Resource, Source};
use ottla_kafka_tools::properties::of_pairs;
use ottla_metadata::restore::as_marker;
use ottla_record::batch::BatchHeader;
use serde_json::json;
use std::sync::Arc;
use tempfile::TempDir;

/// A partition, an offset, a timestamp and a key.
type Line<'a> = (i32, i64, i64, &'a str);

const SOURCE: &str =
    r#", source: {config: {segment.ms: "9"}, inherited: {retention.ms: "1000", retention.bytes: "-1"}}"#;

/// Writes a copy of a topic with three partitions. `more` has further fields of the topic, and `rest` of the seed.
fn copy(files: &[&[Line<'_>]], value: &str, more: &str, rest: &str) -> (TempDir, Arc<Topic>) {
    let dir = tempfile::tempdir().unwrap();
    for (index, lines) in files.iter().enumerate() {
        let lines = lines.iter().map(|(partition, offset, timestamp, key)| {
            let line =
                json!({"partition": partition, "offset": offset, "timestamp": timestamp, "key": key, "value": value});
            format!("{line}\n")
        });
        std::fs::write(dir.path().join(index.to_string()), String::from_iter(lines)).unwrap();
    }
    let names = Vec::from_iter(0..files.len());
    let seed = format!(
        "topics:\n- {{name: t, partitions: 3, raw: true, keep_offsets: true, records_file: {names:?}{more}}}\n{rest}"
    );
    std::fs::write(dir.path().join("seed.yaml"), seed).unwrap();
    let topic = Backup::read(dir.path()).unwrap().topics.remove(0);
    (dir, topic)
}

fn summary(topic: &Topic, until_ms: Option<i64>) -> Summary {
    scan(topic, &[], until_ms, &0.into()).unwrap()
}

#[test]
fn a_group_resumes_at_the_same_record_despite_gaps_and_left_out_records() {
    let lines = [(0, 10, 1, "a"), (0, 14, 9, "b"), (0, 15, 2, "c"), (0, 20, 3, "d")];
    let groups = [0, 10, 11, 15, 16, 21]
        .map(|it| format!("{{name: g{it:02}, offsets: [{{topic: t, partition: 0, offset: {it}}}]}}"));
    let (_dir, topic) = copy(&[&lines], "v", "", &format!("groups: [{}]", groups.join(", ")));
    let offsets = |until_ms| Vec::from_iter(summary(&topic, until_ms).groups.values().map(|it| it[&0].offset));
    assert_eq!([offsets(None), offsets(Some(9))], [[0, 0, 1, 2, 3, 4], [0, 0, 1, 1, 2, 3]]);
}

#[test]
fn the_marker_depends_on_the_restored_records_only() {
    let marker = |lines: &[Line<'_>], until_ms| {
        let (_dir, topic) = copy(&[lines], "v", "", "");
        hold::identity(&summary(&topic, until_ms))
    };
    let (first, both) = (marker(&[(0, 0, 1, "a")], None), [(0, 0, 1, "a"), (0, 1, 2, "a")]);
    assert_eq!(marker(&both, Some(2)), first);
    assert!(![marker(&both, None), marker(&[(0, 0, 1, "b")], None), marker(&[(1, 0, 1, "a")], None)].contains(&first));
    let read = [&first.to_string(), "-1", "9223372036854775807"].map(as_marker);
    assert_eq!(read, [Some(first), None, None]);
}

#[test]
fn a_truncated_records_file_fails_the_scan() {
    let (_dir, topic) = copy(&[&[(0, 0, 1, "a")]], "v", ", record_count: 2", "");
    let error = scan(&topic, &[], None, &0.into()).err().unwrap().to_string();
    assert!(error.contains("record_count is 2"), "{error}");
}

#[test]
fn sequence_numbers_are_offsets_across_files_and_batches() {
    let files: [&[Line<'_>]; 3] =
        [&[(0, 5, 1, "a"), (1, 7, 1, "a")], &[(1, 9, 5, "a"), (1, 10, 1, "a"), (1, 12, 1, "a")], &[(2, 0, 1, "a")]];
    let (_dir, topic) = copy(&files, &"v".repeat(hold::BATCH_BYTES / 3), "", "");
    assert_eq!(summary(&topic, Some(5)).runs, [0..2, 2..3]);
    let mut found = Vec::new();
    let keep = |batch: super::log::Batch| {
        let header = BatchHeader::parse(&batch.bytes).unwrap();
        assert_eq!((header.producer_id, header.producer_epoch), (77, 0));
        found.push((batch.partition, batch.offsets, header.base_sequence));
        Ok(())
    };
    let hashes = write::batches(&topic, 0..2, Some(5), 77, &[0; 3], keep).unwrap();
    let scanned = summary(&topic, Some(5)).partitions;
    assert_eq!(hashes, [scanned[0].hash, scanned[1].hash, 0]);
    assert_eq!(found, [(0, 0..1, 0), (1, 0..2, 0), (1, 2..3, 2)]);
}

#[test]
fn a_batch_begins_where_an_earlier_run_has_ended() {
    let (_dir, topic) = copy(&[&[(0, 0, 1, "a"), (0, 1, 1, "a"), (0, 2, 1, "a")]], "v", "", "");
    let mut found = Vec::new();
    let keep = |batch: super::log::Batch| {
        found.push(batch.offsets);
        Ok(())
    };
    write::batches(&topic, 0..1, None, 77, &[1, 0, 0], keep).unwrap();
    assert_eq!(found, [0..1, 1..3]);
}

#[test]
fn a_key_is_named_if_it_has_only_later_records_after_a_gap() {
    let compacted = [(0, 1, 1, "kept"), (0, 3, 9, "lost"), (0, 4, 9, "kept"), (0, 5, 9, "lost"), (0, 6, 9, "\0")];
    let late_gap = [(1, 0, 1, "kept"), (1, 1, 9, "new"), (1, 5, 9, "new too")];
    let (_dir, topic) = copy(&[&compacted, &late_gap], "v", "", "");
    for rounds in [1, 3] {
        let (mut search, mut lines) = (Search::of(&summary(&topic, Some(5)), 5), Vec::new());
        search.rounds *= rounds;
        assert_eq!(search.run(&topic, |line| lines.push(line)).unwrap(), 2);
        lines.sort();
        assert_eq!(
            lines,
            [r#"{"topic":"t","partition":0,"key":"lost"}"#, r#"{"topic":"t","partition":0,"key_base64":"AA=="}"#]
        );
    }
}

#[test]
fn retention_that_would_delete_records_is_detected() {
    let (_dir, topic) = copy(&[&[(0, 0, -1, "a"), (0, 1, 5000, "a")]], "v", SOURCE, "");
    let passes = |config: &[&str], now_ms| {
        Settings::of(&topic, &of_pairs(config), &[])
            .unwrap()
            .check_retention("t", &summary(&topic, None), now_ms)
            .is_ok()
    };
    assert!(passes(&[], 6000) && !passes(&[], 6001) && !passes(&["retention.ms=999"], 6000));
    assert!(["retention.ms=1001", "retention.ms=-1", "cleanup.policy=compact"].iter().all(|it| passes(&[it], 6001)));
    assert!(Settings::of(&topic, &of_pairs(&["retention.ms=soon"]), &[]).is_err());

    let (_dir, topic) = copy(&[&[(0, 0, 1, "a")]], "v", r#", source: {config: {retention.bytes: "5"}}"#, "");
    let error = Settings::of(&topic, &of_pairs(&[]), &[]).unwrap().check_retention("t", &summary(&topic, None), 0);
    assert!(error.unwrap_err().to_string().contains("--config retention.bytes=-1"));
}

#[test]
fn a_deleted_setting_is_left_out_but_the_clusters_retention_never_applies() {
    let source = r#", source: {config: {retention.ms: "-1"}, inherited: {min.compaction.lag.ms: "5"}}"#;
    let (_dir, topic) = copy(&[], "v", source, "");
    let deleted = ["retention.ms", "min.compaction.lag.ms"].map(str::to_owned);
    let settings = Settings::of(&topic, &of_pairs(&[]), &deleted).unwrap();
    assert!(!settings.in_force().contains_key("min.compaction.lag.ms"));
    let changes = Hold::of(&settings, &summary(&topic, None)).release(&settings, &[]);
    for key in ["retention.ms", "retention.bytes"] {
        assert!(changes.contains(&(key.to_owned(), Some("-1".to_owned()))), "{changes:?}");
    }
}

#[test]
fn the_release_undoes_the_hold_and_sets_inherited_values_that_differ() {
    let (_dir, topic) = copy(&[], "v", SOURCE, "");
    let settings = Settings::of(&topic, &of_pairs(&["message.timestamp.type=LogAppendTime"]), &[]).unwrap();
    let hold = Hold::of(&settings, &summary(&topic, None));
    assert_eq!([&hold.config["message.timestamp.type"], &hold.config["retention.ms"]], ["CreateTime", "-1"]);
    let entry = |name: &str, value: &str, source, synonyms| Entry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source,
        sensitive: false,
        synonyms,
    };
    let of_topic = Resource { kind: Kind::Topic, name: String::new() }.dynamic_source();
    let held =
        |name, synonym, value| entry(name, "held", of_topic, vec![entry(synonym, value, Source::DEFAULT, vec![])]);
    let current = [
        held("cleanup.policy", "log.cleanup.policy", "compact"),
        held("retention.bytes", "log.retention.bytes", "-1"),
        held("retention.ms", "log.retention.hours", "1000"),
    ];
    assert!(hold.start(&current).contains(&("cleanup.policy".to_owned(), Some("delete".to_owned()))));
    let changes = hold.release(&settings, &current);
    assert!(changes.iter().map(|(key, _)| key).eq(hold.config.keys().filter(|key| *key != "cleanup.policy")));
    let set = Vec::from_iter(changes.iter().filter_map(|(key, value)| Some(format!("{key}={}", value.as_ref()?))));
    assert_eq!(set, ["message.timestamp.type=LogAppendTime", "retention.ms=1000", "segment.ms=9"]);
}

/// Describes a topic that has set these values itself.
fn described(own: &Properties) -> Vec<Entry> {
    let source = Resource { kind: Kind::Topic, name: String::new() }.dynamic_source();
    let entry = |(name, value)| Entry { name, value: Some(value), source, sensitive: false, synonyms: Vec::new() };
    own.clone().into_iter().map(entry).collect()
}

/// Runs a restore with `--config` on a topic with these settings, and returns those of its hold and the final ones.
fn restored(topic: &Topic, own: &Properties, config: &[&str]) -> super::error::Result<[Properties; 2]> {
    let (mut settings, summary) = (Settings::of(topic, &of_pairs(config), &[])?, summary(topic, None));
    settings.prepared = hold::prepared("t", &described(own), &settings, &summary)?;
    settings.check_conflicts("t")?;
    let (hold, mut now) = (Hold::of(&settings, &summary), own.clone());
    Ok([hold.start(&described(own)), hold.release(&settings, &described(own))].map(|changes| {
        for (key, value) in changes {
            now.remove(&key);
            now.extend(value.map(|it| (key, it)));
        }
        now.clone()
    }))
}

#[test]
fn an_inherited_value_never_replaces_the_targets_own_even_after_an_interruption() {
    let (_dir, topic) = copy(&[&[(0, 0, 1, "a")]], "v", SOURCE, "");
    let found_again = ["retention.ms=-1", "retention.bytes=-1", "cleanup.policy=compact", "max.message.bytes=9000000"];
    let replaced = [
        "retention.ms=77",
        "retention.bytes=77",
        "message.timestamp.type=LogAppendTime",
        "message.timestamp.before.max.ms=77",
        "max.message.bytes=77",
        "confluent.value.schema.validation=true",
        "local.retention.bytes=77",
    ];
    for pair in found_again.into_iter().chain(replaced) {
        let own = of_pairs(&[pair, "flush.ms=5"]);
        let [held, last] = restored(&topic, &own, &[]).unwrap();
        assert!(own.iter().all(|(key, value)| last[key] == *value), "{pair}: {last:?}");
        assert_eq!(restored(&topic, &held, &[pair]).unwrap()[1], last, "{pair}");
        match restored(&topic, &held, &[]) {
            Ok([_, again]) => assert!(again == last && found_again.contains(&pair), "{pair}: {again:?}"),
            Err(error) => assert!(error.to_string().contains("=VALUE") && replaced.contains(&pair), "{pair}: {error}"),
        }
    }
}

#[test]
fn a_hold_of_an_earlier_release_is_not_taken_for_the_topics_own_settings() {
    let (_dir, topic) = copy(&[&[(0, 0, 1, "a")]], "v", SOURCE, "");
    let marker = format!("retention.bytes={}", hold::identity(&summary(&topic, None)));
    let [_, last] = restored(&topic, &of_pairs(&[&marker, "retention.ms=-1"]), &[]).unwrap();
    assert_eq!([&last["retention.ms"], &last["retention.bytes"]], ["1000", "-1"]);
}

#[test]
fn the_user_chooses_if_both_topics_have_set_a_value() {
    let (_dir, topic) = copy(&[], "v", SOURCE, "");
    let own = of_pairs(&["segment.ms=8"]);
    let error = restored(&topic, &own, &[]).unwrap_err().to_string();
    assert!(error.contains("exists with segment.ms=8, but the copy has segment.ms=9"), "{error}");
    assert_eq!(restored(&topic, &own, &["segment.ms=9"]).unwrap()[1]["segment.ms"], "9");
    assert!(restored(&topic, &of_pairs(&["segment.ms=09"]), &[]).is_ok());
}

#[test]
fn a_compacted_topic_changes_its_policy_only_for_records_without_a_key() {
    let (_dir, topic) =
        copy(&[&[(0, 0, 1, "a")]], "v", r#", source: {config: {cleanup.policy: "compact,delete"}}"#, "");
    let settings = Settings::of(&topic, &of_pairs(&[]), &[]).unwrap();
    for (has_keyless, policy) in [(false, "compact,delete"), (true, "delete")] {
        let hold = Hold::of(&settings, &Summary { has_keyless, ..summary(&topic, None) });
        assert_eq!(hold.config["cleanup.policy"], policy);
        assert_eq!(hold.config.contains_key("min.compaction.lag.ms"), !has_keyless);
        assert_eq!(hold.release(&settings, &[]).iter().any(|(key, _)| key == "cleanup.policy"), has_keyless);
    }
}

#[test]
fn a_copy_of_an_earlier_release_keeps_the_settings_of_its_seed() {
    let (_dir, topic) =
        copy(&[&[(0, 0, 1, "a")]], "v", r#", config: {cleanup.policy: compact, retention.ms: "-1"}"#, "");
    let (settings, summary) = (Settings::of(&topic, &of_pairs(&[]), &[]).unwrap(), summary(&topic, None));
    let changes = Hold::of(&settings, &summary).release(&settings, &[]);
    assert!(settings.was_compacted && changes.contains(&("retention.ms".to_owned(), Some("-1".to_owned()))));
}

#[test]
fn a_long_is_taken_for_a_schema_id_only_if_its_subject_has_that_id() {
    let found = |subject: &str, key: &str| {
        let schema = Schema { subject: subject.to_owned(), id: 1, ..Schema::default() };
        let (_dir, topic) = copy(&[&[(0, 0, 1, key)]], "v", "", "");
        let summary = scan(&topic, &[schema], None, &0.into()).unwrap();
        (summary.schema_ids.len(), summary.without_schema)
    };
    assert_eq!([found("t-value", "\0\0\0\0\x01abc"), found("t-key", "\0\0\0\0\x02abc")], [(0, 0); 2]);
    assert_eq!([found("t-key", "\0\0\0\0\x01abc"), found("other", "\0\0\0\0\x01ab")], [(1, 0); 2]);
    assert_eq!(found("t-key", "\0\0\0\0\x02ab"), (0, 1));
}

#[test]
fn schemas_may_differ_only_in_their_spelling() {
    let is_same = |schema_type: &str, own: &str, found| {
        let (schema_type, text) = (schema_type.to_owned(), own.to_owned());
        registry::has_same_text(&Schema { schema_type, text, ..Schema::default() }, &found)
    };
    assert!(is_same("AVRO", r#"{"a": 1, "b": 2}"#, json!({"schema": r#"{"b":2,"a":1}"#})));
    assert!(is_same("PROTOBUF", "message A {}\n", json!({"schema": "message  A {}", "schemaType": "PROTOBUF"})));
    assert!(!is_same("AVRO", r#""int""#, json!({"schema": r#""long""#})));
    assert!(!is_same("JSON", "{}", json!({"schema": "{}"})));
}
