//! In-process fuzzing of frames, batches, log directory files and metadata records. Each case randomly mutates bytes
//! that a node has written or a client sends. Nothing may panic or allocate for a length that exceeds the input, and
//! accepted input must be usable.
//!
//! A default test run has a small, fixed set of cases. `scripts/fuzz SECONDS` runs for the given time and starts from a
//! different seed each time; a panic names its seed, and `OTTLA_FUZZ_SEED` repeats it. What comes over a socket is in
//! `hostile`. Certificates and logins are fuzzed beside their private code, in the tests named `fuzz_…`.

use crate::harness::fixture::*;
use crate::hostile::samples::sample;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_controller::raft::batches::{Payload, decode_batch};
use ottla_controller::raft::quorum_state::QuorumState;
use ottla_controller::raft::{checkpoint, entry_log};
use ottla_disk::{DiskStorage, SyncMode};
use ottla_metadata::changes::Changes;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::audit::audit_request;
use ottla_record::batch::validate::{ProduceRules, validate_for_produce};
use ottla_record::batch::{self, BatchHeader, RECORD_BATCH_OVERHEAD, TimestampType};
use ottla_seed_runner::fuzz::{cases, index, mutate};
use ottla_storage::log::{AppendBatch, AppendOrigin, EpochCache, Log, LogConfig, OpenParams};
use ottla_storage::log_dirs::meta_properties::MetaProperties;
use ottla_storage::log_dirs::{checkpoints, names};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

const NOW: Now = Now { mono_ms: 1_000, wall_ms: 1_790_000_000_000, ahead_ms: 0 };

/// The files of a node that was stopped (so that its indexes and snapshots are complete), by their paths.
struct Seeds {
    root: tempfile::TempDir,
    files: BTreeMap<PathBuf, Vec<u8>>,
}

impl Seeds {
    fn get() -> &'static Seeds {
        static SEEDS: OnceLock<Seeds> = OnceLock::new();
        SEEDS.get_or_init(|| {
            let dir = tempfile::tempdir().unwrap();
            let broker = Broker::on(dir.path(), &[]);
            let mut client = broker.connect();
            for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
                let compression = if codec == "none" { "uncompressed" } else { codec };
                let settings = [("compression.type", compression), ("index.interval.bytes", "100")];
                create(&mut client, codec, 1, &settings);
                let (producer, epoch) = producer_id(&mut client);
                for i in 0..40 {
                    assert_eq!(produce(&mut client, codec, sequenced(producer, epoch, i, 1)).error_code, 0);
                }
                produce(&mut client, codec, batch(&["a", "b", &"c".repeat(300)]));
            }
            broker.stop();
            let root = dir;
            let mut files = BTreeMap::new();
            collect(root.path(), &mut files);
            assert!(files.len() > 30, "{:?}", files.keys());
            Seeds { root, files }
        })
    }

    /// Returns the contents of the non-empty files whose names end with `suffix`.
    fn ending(&self, suffix: &str) -> Vec<&Vec<u8>> {
        let found = self.files.iter().filter(|(path, _)| path.to_string_lossy().ends_with(suffix));
        let found: Vec<_> = found.map(|(_, bytes)| bytes).filter(|bytes| !bytes.is_empty()).collect();
        assert!(!found.is_empty(), "no file ends with {suffix}");
        found
    }

    /// Returns the batches of the metadata log if `metadata` is set, and otherwise those of all other logs.
    fn batches(&self, metadata: bool) -> Vec<&[u8]> {
        let mut out = Vec::new();
        for (path, bytes) in &self.files {
            let is_metadata = path.to_string_lossy().contains("__cluster_metadata");
            if is_metadata != metadata || path.extension().is_none_or(|e| e != "log") {
                continue;
            }
            let mut rest = &bytes[..];
            while rest.len() >= RECORD_BATCH_OVERHEAD {
                let size = BatchHeader::parse(rest).unwrap().size_in_bytes();
                out.push(&rest[..size]);
                rest = &rest[size..];
            }
        }
        assert!(out.len() > 10);
        out
    }
}

fn collect(dir: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect(&path, files);
        } else {
            files.insert(path.clone(), std::fs::read(&path).unwrap());
        }
    }
}

/// Returns a corrupt batch. Its checksum is valid half of the time, so that the later checks are reached too.
fn corrupt_batch(rng: &mut Rng, seeds: &[&[u8]]) -> Bytes {
    let mut bytes = seeds[index(rng, seeds.len())].to_vec();
    let other = seeds[index(rng, seeds.len())];
    mutate(rng, &mut bytes, other);
    if bytes.len() >= RECORD_BATCH_OVERHEAD && rng.below(2) == 0 {
        let length = (bytes.len() - batch::LOG_OVERHEAD) as i32;
        bytes[batch::LENGTH_OFFSET..][..4].copy_from_slice(&length.to_be_bytes());
        if rng.below(4) > 0 {
            bytes[batch::MAGIC_OFFSET] = 2;
        }
        let crc = batch::compute_crc(&bytes);
        bytes[batch::CRC_OFFSET..][..4].copy_from_slice(&crc.to_be_bytes());
    }
    bytes.into()
}

#[test]
fn requests() {
    let apis: Vec<(i16, i16)> =
        ottla_broker::apis::APIS.iter().flat_map(|api| (api.min..=api.max).map(|version| (api.key, version))).collect();
    cases("requests", 4_000, |rng| {
        let (key, version) = apis[index(rng, apis.len())];
        let mut body = sample(key, version, rng.next_u64() % 16);
        let (other_key, other_version) = apis[index(rng, apis.len())];
        mutate(rng, &mut body, &sample(other_key, other_version, 1));
        if let Ok(decoded) = audit_request(key, version, &body) {
            assert!(decoded <= 4096 + body.len() * 1024, "{key} v{version}: {decoded} bytes for {}", body.len());
        }
    });
}

#[test]
fn batches() {
    let seeds = Seeds::get().batches(false);
    cases("batches", 4_000, |rng| {
        let bytes = corrupt_batch(rng, &seeds);
        let rules = ProduceRules {
            topic: "t",
            partition: 0,
            origin: batch::AppendOrigin::Client,
            api_version: 3 + index(rng, 10) as i16,
            compacted: rng.below(4) == 0,
            timestamp_type: if rng.below(2) == 0 { TimestampType::CreateTime } else { TimestampType::LogAppendTime },
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            max_message_bytes: 1 << 20,
            segment_bytes: 1 << 20,
            compression: None,
            max_decompressed_bytes: 1 << 20,
            max_record_bytes: 1 << 19,
        };
        if let Ok(valid) = validate_for_produce(&bytes, &rules, NOW.wall_ms) {
            assert!(valid.size_in_bytes() <= 1 << 20);
            BatchHeader::parse(&valid.stamp(7, 3)).unwrap();
        }
    });
}

#[test]
fn metadata_records() {
    let seeds = Seeds::get().batches(true);
    let mut good = MetadataImage::empty();
    for bytes in &seeds {
        apply(&mut good, bytes);
    }
    assert!(good.topic("gzip").is_some());
    cases("metadata_records", 4_000, |rng| {
        let bytes = corrupt_batch(rng, &seeds);
        apply(&mut good.clone(), &bytes);
        let _ = checkpoint::decode(&bytes);
    });
}

fn apply(image: &mut MetadataImage, bytes: &[u8]) {
    let Ok((batch, _)) = decode_batch(bytes) else { return };
    if let Payload::Data(records) = batch.payload {
        let mut changes = Changes::default();
        for record in &records {
            let _ = image.apply(record, batch.base_offset, &mut changes);
        }
    }
}

#[test]
fn small_files() {
    let seeds = Seeds::get();
    let suffixes = ["meta.properties", "-checkpoint", "partition.metadata", "quorum-state"];
    let files: Vec<&Vec<u8>> = suffixes.iter().flat_map(|suffix| seeds.ending(suffix)).collect();
    cases("small_files", 6_000, |rng| {
        let mut bytes = files[index(rng, files.len())].clone();
        let other = files[index(rng, files.len())];
        mutate(rng, &mut bytes, other);
        let text = String::from_utf8_lossy(&bytes);
        if let Ok(offsets) = checkpoints::parse(&text, Path::new("f")) {
            let again = checkpoints::parse(&checkpoints::encode(&offsets), Path::new("f"));
            assert_eq!(again.unwrap(), offsets);
        }
        let _ = MetaProperties::parse(&text);
        let _ = EpochCache::parse(&text);
        let _ = QuorumState::parse(&text);
        let _ = ottla_storage::log::topic_id::parse_partition_metadata(&bytes);
        let _ = names::parse_dir_name(&text);
        let _ = checkpoint::SnapshotId::parse(&text);
    });
}

/// A log that opens must be fully readable, accept writes, and survive being closed and reopened.
#[test]
fn logs_and_their_indexes() {
    let seeds = Seeds::get();
    let topics = ["none-0", "gzip-0", "snappy-0", "lz4-0", "zstd-0"];
    let root = tempfile::tempdir().unwrap();
    let (mut opened, mut rejected) = (0, 0);
    cases("logs_and_their_indexes", 250, |rng| {
        let dir = root.path().join("t-0");
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir(&dir).unwrap();
        let topic = seeds.root.path().join(topics[index(rng, topics.len())]);
        let files: Vec<_> = seeds
            .files
            .iter()
            .filter(|(path, _)| path.parent().is_some_and(|p| p.ends_with(topic.file_name().unwrap())))
            .collect();
        let hurt = index(rng, files.len());
        for (n, (path, bytes)) in files.iter().enumerate() {
            let mut bytes = (*bytes).clone();
            if n == hurt || rng.below(12) == 0 {
                let other = index(rng, files.len());
                mutate(rng, &mut bytes, files[other].1);
            }
            std::fs::write(dir.join(path.file_name().unwrap()), bytes).unwrap();
        }
        let open = |clean_shutdown: bool, recovery_point: i64| {
            let params = OpenParams { clean_shutdown, recovery_point, ..OpenParams::default() };
            Log::open(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), &dir, LogConfig::default(), params, NOW)
        };
        let recovery_point = rng.below(50) as i64;
        let clean = rng.below(3) == 0;
        let Ok(mut log) = open(clean, recovery_point) else {
            rejected += 1;
            return;
        };
        opened += 1;
        let snapshot = log.snapshot();
        let mut at = snapshot.log_start_offset;
        while at < snapshot.log_end_offset {
            let Ok(plan) = snapshot.read(at, 4096, snapshot.log_end_offset, true) else { break };
            let Ok(bytes) = plan.read_all() else { break };
            let Ok(header) = BatchHeader::parse(&bytes) else { break };
            assert!(header.next_offset() > at || clean, "a read at {at} goes back");
            at = header.next_offset().max(at + 1);
        }
        let _ = snapshot.offset_for_timestamp(NOW.wall_ms);
        let more = AppendBatch::new(&batch(&["more"])).unwrap();
        let end = log.log_end_offset();
        if let Ok(info) = log.append_as_leader(&[more], AppendOrigin::Client, 9, NOW) {
            assert_eq!(info.last_offset, end);
            if log.close_clean(NOW).is_ok() {
                match open(true, end + 1) {
                    // If the first open skipped recovery, this open may be the first to detect the corruption.
                    Ok(log) => {
                        assert!(log.log_end_offset() == end + 1 || clean, "{} < {end} + 1", log.log_end_offset())
                    }
                    Err(error) => assert!(clean, "{error}"),
                }
            }
        }
    });
    println!("{opened} opened, {rejected} refused");
}

/// Corruption in raft's own file is rejected or truncated, and never causes a panic.
#[test]
fn entry_logs() {
    let seeds = Seeds::get();
    let metadata: Vec<_> =
        seeds.files.iter().filter(|(path, _)| path.to_string_lossy().contains("__cluster_metadata")).collect();
    let root = tempfile::tempdir().unwrap();
    cases("entry_logs", 300, |rng| {
        let hurt = index(rng, metadata.len());
        for (n, (path, bytes)) in metadata.iter().enumerate() {
            let mut bytes = (*bytes).clone();
            if n == hurt {
                let other = index(rng, metadata.len());
                mutate(rng, &mut bytes, metadata[other].1);
            }
            std::fs::write(root.path().join(path.file_name().unwrap()), bytes).unwrap();
        }
        let _ = entry_log::EntryLog::open(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), root.path());
    });
}
