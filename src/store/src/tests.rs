//! Tests with a directory store, and with a misbehaving server on loopback.

mod identities;
pub(crate) mod isolation;
mod logins;
mod server;
mod troubles;

use crate::{Index, Presence, Store};
use bytes::Bytes;
use ottla_base::ids::Uuid;
use ottla_config::{BrokerConfig, Settings};
use ottla_disk::sim::SimStorage;
use ottla_disk::{OpenMode, Storage};
use ottla_storage::log::{EpochEntry, SegmentData};
use ottla_storage::remote_log::{RemoteSegment, SegmentKey, State};
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) fn owned(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn store(pairs: &[(&str, &str)]) -> Result<Store, String> {
    Store::of(&config(pairs), &[]).map(Option::unwrap).map_err(|error| error.0)
}

/// Builds a broker configuration. A `~` in a key stands for `rsm.config.`.
pub(crate) fn config(pairs: &[(&str, &str)]) -> BrokerConfig {
    let own: Vec<_> = pairs.iter().map(|(key, value)| (key.replace("~", "rsm.config."), *value)).collect();
    let node = [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", "1@127.0.0.1:9093"),
    ];
    let pairs = node.into_iter().chain(own.iter().map(|(key, value)| (key.as_str(), *value)));
    BrokerConfig::new(Settings::from_pairs(pairs)).unwrap()
}

fn segment(size: usize) -> (RemoteSegment, SegmentData, Vec<u8>) {
    let bytes: Vec<u8> = (0..size).map(|at| (at % 251) as u8).collect();
    let log = SimStorage::new().open(Path::new("/log"), OpenMode::Create).unwrap();
    log.write_all_at(&bytes, 0).unwrap();
    let [offset_index, time_index, producer_snapshot, leader_epochs, txn_index] =
        ["o", "tt", "ppp", "eeee", ""].map(Bytes::from);
    let segment = RemoteSegment {
        key: SegmentKey { topic: "t".into(), topic_id: Uuid::from_u128(1), partition: 3, id: Uuid::from_u128(2) },
        offsets: 40..50,
        broker_id: 1,
        max_timestamp: 5,
        event_timestamp: 6,
        epochs: vec![EpochEntry { epoch: 0, start_offset: 40 }],
        size: size as u64,
        custom_metadata: None,
        state: State::CopyStarted,
        has_no_aborts: true,
    };
    (segment, SegmentData { log, offset_index, time_index, txn_index, producer_snapshot, leader_epochs }, bytes)
}

#[tokio::test]
async fn a_segment_of_another_topic_can_refer_to_the_objects() {
    for fields in ["REMOTE_SIZE", "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY"] {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}", dir.path().display());
        let store = store(&[("~storage.url", &*url), ("~custom.metadata.fields.include", fields)]).unwrap();
        let (mut segment, data, _) = segment(100);
        segment.custom_metadata = store.copy(&segment, &data).await.unwrap();
        for id in [8, 9] {
            segment.custom_metadata = Some(Store::locate(&segment).unwrap());
            segment.key = SegmentKey { topic: "u".into(), topic_id: Uuid::from_u128(id), ..segment.key };
            assert_eq!(store.presence(&segment).await.unwrap(), Presence::Complete);
        }
    }
}

#[tokio::test]
async fn a_segment_is_copied_read_and_deleted_with_its_folders() {
    for (size, compresses) in [(0, "true"), (2_500, "false"), (2_500, "true"), (9 << 20, "false"), (9 << 20, "true")] {
        let dir = tempfile::tempdir().unwrap();
        let (root, chunk) = (dir.path().join("a b%"), (size / 3 + 1).to_string());
        let url = format!("file://{}", root.display()).replace('%', "%25");
        let keys = [
            ("~storage.url", &*url),
            ("~compression.enabled", compresses),
            ("~chunk.size", &chunk),
            ("~key.prefix", "p-"),
        ];
        let (store, (segment, data, bytes)) = (store(&keys).unwrap(), segment(size));
        assert_eq!(store.copy(&segment, &data).await, Ok(None));
        let name = "p-t-AAAAAAAAAAAAAAAAAAAAAQ/3/00000000000000000040-AAAAAAAAAAAAAAAAAAAAAg.log";
        assert_eq!(std::fs::read(root.join(name)).unwrap() == bytes, compresses == "false" || size == 0);
        let manifest = store.manifest(&segment).await.unwrap();
        for (from, to) in [(0, size), (size / 2, size / 2 + size / 4), (size - size / 9, size + 9)] {
            let read = store.read(&segment, &manifest, from as u64..to as u64).await.unwrap();
            assert!(read.len() >= to.min(size) - from && bytes[from..].starts_with(&read));
        }
        assert_eq!(store.index(&segment, &manifest, Index::ProducerSnapshot).await.unwrap(), "ppp");
        assert_eq!(store.index(&segment, &manifest, Index::Transactions).await.unwrap(), "");
        assert!(store.manifest(&RemoteSegment { size: segment.size + 1, ..segment.clone() }).await.is_err());
        std::fs::write(root.join(name.replace(".log", ".indexes")), "ottppXeeee").unwrap();
        assert!(store.index(&segment, &manifest, Index::ProducerSnapshot).await.is_err());
        std::fs::write(root.join(format!("{name}#1")), "of an upload that was killed").unwrap();
        assert_eq!([store.delete(&segment).await, store.delete(&segment).await], [Ok(()), Ok(())]);
        let left = std::fs::read_dir(&root).unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(Vec::from_iter(left), [".ottla-store"]);
    }
}

#[tokio::test]
async fn a_segment_is_present_only_if_all_its_objects_are_complete() {
    for compresses in ["false", "true"] {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("file://{}", dir.path().display());
        let store = store(&[("~storage.url", &*url), ("~compression.enabled", compresses)]).unwrap();
        let (segment, data, _) = segment(2_500);
        assert_eq!(store.presence(&segment).await, Ok(Presence::Absent));
        assert_eq!(store.is_empty_directory().await, Ok(true));
        for suffix in ["log", "indexes", "rsm-manifest"] {
            store.copy(&segment, &data).await.unwrap();
            assert_eq!(store.presence(&segment).await, Ok(Presence::Complete));
            let name = "t-AAAAAAAAAAAAAAAAAAAAAQ/3/00000000000000000040-AAAAAAAAAAAAAAAAAAAAAg";
            let path = dir.path().join(name).with_extension(suffix);
            std::fs::write(&path, "cut").unwrap();
            assert_eq!(store.presence(&segment).await, Ok(Presence::Incomplete), "{suffix}");
            std::fs::remove_file(&path).unwrap();
            assert_eq!(store.presence(&segment).await, Ok(Presence::Incomplete), "{suffix}");
        }
        assert_eq!(store.is_empty_directory().await, Ok(false));
    }
}

#[tokio::test]
async fn custom_metadata_finds_a_segment_after_the_prefix_has_changed() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    let noting = [
        ("~storage.url", &*url),
        ("~key.prefix", "old/"),
        ("~custom.metadata.fields.include", "REMOTE_SIZE,OBJECT_PREFIX"),
    ];
    let (mut segment, data, _) = segment(10);
    segment.custom_metadata = store(&noting).unwrap().copy(&segment, &data).await.unwrap();
    assert!(store(&[("~storage.url", &url), ("~key.prefix", "new/")]).unwrap().manifest(&segment).await.is_ok());
    let tight = store(&[&noting[..], &[("remote.log.metadata.custom.metadata.max.bytes", "8")]].concat()).unwrap();
    assert!(tight.copy(&segment, &data).await.unwrap_err().0.contains("custom.metadata.max.bytes is 8"));
}

#[test]
fn errors_for_invalid_settings_name_the_setting_and_hide_secrets() {
    let url = ("~storage.url", "s3://bucket");
    let cases: [(&[(&str, &str)], &str); 11] = [
        (
            &[("remote.log.storage.system.enable", "true")],
            "needs rsm.config.storage.backend.class, or rsm.config.storage.url",
        ),
        (&[url, ("remote.log.storage.manager.class.name", "a.B")], "class.name is a.B"),
        (&[url, ("~encryption.enabled", "TRUE")], "rsm.config.encryption.enabled is TRUE"),
        (&[url, ("~segment.format", "iceberg")], "segment.format is iceberg"),
        (&[url, ("~chunk.size", "0")], "chunk.size is 0: it must be a number from 1"),
        (&[url, ("~key.prefix", "a/../")], "cannot begin with a/../"),
        (&[url, ("~storage.s3.endpoint.url", "localhost:9000")], "has to begin with http://"),
        (&[url, ("~storage.s3.endpoint.url", "http://store.invalid:port")], "be a valid URL"),
        (&[("~storage.url", "s3://key:secret@bucket")], "a URL with a login"),
        (&[("~storage.url", "/data")], "storage.url is /data, but must be s3://"),
        (&[("~storage.url", "az://container")], "az://container cannot be used"),
    ];
    for (pairs, words) in cases {
        let rejection = store(pairs).unwrap_err();
        assert!(rejection.contains(words) && !rejection.contains("secret"), "{rejection}");
    }
}

#[tokio::test]
async fn an_unresponsive_server_or_an_oversized_response_is_an_error() {
    for (talks, words) in [(false, "did not respond within 300 ms"), (true, "its manifest has 99999999999 bytes")] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4096];
            let len = socket.read(&mut request).await.unwrap();
            let head = "HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\netag: e\r\nlast-modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n\r\n";
            if talks {
                socket.write_all(head.as_bytes()).await.unwrap();
            }
            // Wait until the client disconnects.
            let _ = socket.read(&mut [0]).await;
            String::from_utf8_lossy(&request[..len]).into_owned()
        });
        let login = [("~storage.aws.access.key.id", "key"), ("~storage.aws.secret.access.key", "secret")];
        let limit = ("~storage.s3.api.call.timeout", if talks { "600000" } else { "300" });
        let attempt = ("~storage.s3.api.call.attempt.timeout", "600000");
        let keys = [
            ("~storage.url", "s3://bucket/in/"),
            ("~storage.s3.endpoint.url", &endpoint),
            login[0],
            login[1],
            limit,
            attempt,
        ];
        let error = store(&keys).unwrap().manifest(&segment(1).0).await.unwrap_err();
        assert!(error.0.contains(words), "{error}");
        if talks {
            let request = server.await.unwrap();
            assert!(request.starts_with("GET /bucket/in/t-AAAA") && request.contains("Credential=key/"), "{request}");
        }
    }
}

#[test]
fn an_invalid_attempt_timeout_or_checksum_flag_is_rejected() {
    let attempt = "~storage.s3.api.call.attempt.timeout";
    for pair in [(attempt, "0"), (attempt, "-1"), (attempt, "2s"), ("~storage.aws.checksum.check.enabled", "yes")] {
        let error = store(&[("~storage.url", "s3://bucket"), pair]).err().unwrap();
        assert!(error.contains(&pair.0[1..]) && error.contains(": it must be "), "{error}");
    }
}

#[test]
fn a_segment_id_identifies_its_store_location() {
    let at = |url, endpoint| store(&[("~storage.url", url), ("~storage.s3.endpoint.url", endpoint)]).unwrap();
    let (mut segment, ..) = segment(1);
    let right = at("s3://bucket/a", "http://store.invalid");
    assert!(!right.is_origin_of(&segment));
    segment.key.id = right.segment_id(segment.key.id);
    assert!(at("s3://bucket/a/", "http://store.invalid/").is_origin_of(&segment));
    for (url, endpoint) in [
        ("s3://bucket/b", "http://store.invalid"),
        ("s3://other/a", "http://store.invalid"),
        ("s3://bucket/a", "http://other.invalid"),
    ] {
        assert!(!at(url, endpoint).is_origin_of(&segment), "{url} {endpoint}");
    }
}

#[tokio::test]
async fn the_placeholder_is_created_before_the_last_directory_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let store = store(&[("~storage.url", &format!("file://{}", dir.path().display()))]).unwrap();
    let (first, data, _) = segment(10);
    let last = RemoteSegment { offsets: 50..60, ..first.clone() };
    for segment in [&first, &last] {
        store.copy(segment, &data).await.unwrap();
    }
    store.delete(&first).await.unwrap();
    assert!(dir.path().join(".ottla-store").is_dir() && store.shows(&last).await.unwrap());
}
