//! A gap that a log has accepted stays legitimate after a crash, with or without checkpoints. A gap that a power
//! failure or a flipped bit has made is still detected.

use super::loss::{assert_no_alarm, compact};
use super::{EPOCH, batch, now};
use crate::log::integrity::manifest::MANIFEST;
use crate::log::integrity::salvage::aside_bytes;
use crate::log::*;
use bytes::Bytes;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, stored_batches};
use std::path::Path;

const DIR: &str = "/logs/topic-0";

fn plain() -> LogConfig {
    LogConfig { index_interval_bytes: 1, retention_ms: -1, ..LogConfig::default() }
}

fn compacted() -> LogConfig {
    LogConfig { compact: true, delete: false, segment_bytes: 300, ..plain() }
}

fn path(base: i64, suffix: &str) -> PathBuf {
    Path::new(DIR).join(file_name(base, suffix))
}

/// Returns a leader's batches with these offsets. Every third has its own key, and the others share one.
fn fetched(offsets: &[i64]) -> Bytes {
    let batches = offsets.iter().flat_map(|offset| {
        let key = [if offset % 3 == 0 { *offset as u8 } else { u8::MAX }];
        let mut builder = BatchBuilder::new(*offset);
        builder.partition_leader_epoch(EPOCH).append_kv(now(0).wall_ms, Some(&key), Some(b"value"));
        builder.build().unwrap()
    });
    batches.collect()
}

fn append(log: &mut Log, offsets: &[i64]) -> bool {
    log.append_as_follower(&fetched(offsets), EPOCH, now(1)).is_ok()
}

/// What a startup knows besides the partition's directory.
#[derive(Clone, Copy, Debug)]
struct Startup {
    clean_shutdown: bool,
    recovery_point: i64,
    is_replicated: bool,
}

/// The startups after a crash, without any checkpoint.
const SOLE: Startup = Startup { clean_shutdown: false, recovery_point: 0, is_replicated: false };
const REPLICA: Startup = Startup { is_replicated: true, ..SOLE };

impl Startup {
    fn after_shutdown_at(self, recovery_point: i64) -> Startup {
        Startup { clean_shutdown: true, recovery_point, ..self }
    }

    fn try_open(self, disk: &SimStorage) -> Result<Log, LogError> {
        let Startup { clean_shutdown, recovery_point, is_replicated } = self;
        let params = OpenParams { clean_shutdown, recovery_point, is_replicated, ..OpenParams::default() };
        let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIR), plain(), params, now(1))?;
        if !is_replicated {
            log.accept_removed_segments()?;
        }
        Ok(log)
    }

    fn open(self, disk: &SimStorage) -> Log {
        self.try_open(disk).unwrap()
    }
}

/// Returns a disk with a flushed log that has a segment for each list of offsets.
fn disk_with(segments: &[&[i64]]) -> SimStorage {
    let disk = SimStorage::new();
    let mut log = REPLICA.open(&disk);
    for offsets in segments {
        log.roll(None, now(1)).unwrap();
        assert!(append(&mut log, offsets));
    }
    log.close_clean(now(1)).unwrap();
    disk.sync_all(Path::new("/")).unwrap();
    disk
}

fn without_gaps() -> SimStorage {
    disk_with(&[&[0, 1, 2], &[3, 4, 5], &[6, 7, 8], &[9, 10, 11]])
}

/// Returns a log of a sole replica that has accepted the removal of the offsets 3 to 5. Nothing was flushed since.
fn with_a_renamed_segment() -> SimStorage {
    let disk = without_gaps();
    disk.rename(&path(3, ".log"), &path(3, ".log.bak")).unwrap();
    SOLE.after_shutdown_at(12).open(&disk);
    disk
}

const AROUND_THE_RENAMED: [i64; 9] = [0, 1, 2, 6, 7, 8, 9, 10, 11];

/// Returns a log whose closed segments have gaps at their ends, and whose topic is no longer compacted.
fn formerly_compacted() -> SimStorage {
    let disk = without_gaps();
    let mut log = REPLICA.after_shutdown_at(12).open(&disk);
    log.set_config(compacted());
    log.set_high_watermark(12);
    assert!(compact(&mut log));
    log.set_config(plain());
    log.close_clean(now(3)).unwrap();
    assert_eq!(offsets_of(&mut log), COMPACTED);
    disk
}

const COMPACTED: [i64; 7] = [0, 3, 6, 8, 9, 10, 11];

fn remove_manifest(disk: &SimStorage) {
    disk.remove_file(&Path::new(DIR).join(MANIFEST)).unwrap();
}

fn shorten(disk: &SimStorage, base: i64, batches: u64) {
    let file = disk.open(&path(base, ".log"), OpenMode::ReadWrite).unwrap();
    file.set_len(batches * fetched(&[0]).len() as u64).unwrap();
}

/// Returns the offsets of the batches in the log's files.
fn offsets_of(log: &mut Log) -> Vec<i64> {
    let files = log.segments.iter().map(|it| log.files.storage.read(&path(it.base_offset, ".log")).unwrap());
    let bytes = Bytes::from_iter(files.flatten());
    stored_batches(&bytes).map(|batch| batch.unwrap().0.base_offset).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crash {
    Kill,
    PowerFailure,
}

/// Stops `work` at each of its disk operations and after the last, and passes on the disks that a crash can leave.
fn crash_everywhere(disk: &SimStorage, work: impl Fn(&SimStorage), mut check: impl FnMut(&SimStorage, Crash, &str)) {
    for operation in 0.. {
        let disk = disk.fork();
        disk.stop_at(disk.ops() + operation);
        work(&disk);
        let is_over = !disk.is_stopped();
        for seed in 0..4 {
            let disk = disk.fork();
            disk.crash(&mut Rng::from_seed(operation * 4 + seed));
            check(&disk, Crash::PowerFailure, &format!("power failure {seed} at operation {operation}"));
        }
        disk.kill();
        check(&disk, Crash::Kill, &format!("kill at operation {operation}"));
        if is_over {
            return;
        }
    }
}

/// Asserts that the log keeps its batches with a missing or outdated recovery point, even if the startup crashes too.
fn assert_keeps(disk: &SimStorage, startup: Startup, offsets: &[i64]) {
    for first in [startup, Startup { recovery_point: 1, ..startup }, startup.after_shutdown_at(0)] {
        let open = |disk: &SimStorage| drop(first.try_open(disk));
        crash_everywhere(disk, open, |disk, _, case| {
            let mut log = startup.open(disk);
            assert_eq!(offsets_of(&mut log), offsets, "{first:?}, {case}");
            assert_no_alarm(&mut log);
        });
    }
}

#[test]
fn the_gap_of_a_renamed_segment_stays() {
    let disk = with_a_renamed_segment();
    SOLE.open(&disk).close_clean(now(2)).unwrap();
    disk.remove_file(&path(3, ".log.bak")).unwrap();
    assert_keeps(&disk, SOLE, &AROUND_THE_RENAMED);
    assert_keeps(&disk, REPLICA, &AROUND_THE_RENAMED);
}

#[test]
fn a_crash_while_a_renamed_segment_is_accepted_drops_no_other_segment() {
    let disk = without_gaps();
    disk.rename(&path(3, ".log"), &path(3, ".log.bak")).unwrap();
    disk.sync_dir(Path::new(DIR)).unwrap();
    let open = |disk: &SimStorage| drop(SOLE.after_shutdown_at(12).try_open(disk));
    crash_everywhere(&disk, open, |disk, _, case| {
        let mut log = SOLE.open(disk);
        assert_eq!((offsets_of(&mut log), log.lost().count()), (AROUND_THE_RENAMED.to_vec(), 0), "{case}");
    });
}

#[test]
fn the_gaps_of_a_topic_that_is_no_longer_compacted_stay() {
    assert_keeps(&formerly_compacted(), SOLE, &COMPACTED);
    assert_keeps(&formerly_compacted(), REPLICA, &COMPACTED);
}

#[test]
fn the_gaps_of_a_compaction_that_was_killed_stay() {
    let clean = |disk: &SimStorage| {
        if let Ok(mut log) = REPLICA.after_shutdown_at(12).try_open(disk) {
            log.set_config(compacted());
            log.set_high_watermark(12);
            compact(&mut log);
        }
    };
    crash_everywhere(&without_gaps(), clean, |disk, crash, case| {
        if crash == Crash::Kill {
            let mut log = REPLICA.open(disk);
            let kept = offsets_of(&mut log);
            assert!(COMPACTED.iter().all(|offset| kept.contains(offset)), "{case}: {kept:?}");
            assert_no_alarm(&mut log);
        }
    });
}

#[test]
fn the_gaps_in_a_log_from_kafka_stay() {
    let disk = disk_with(&[&[0, 1, 2], &[3, 4, 5], &[6, 7, 11]]);
    shorten(&disk, 3, 1);
    disk.remove_file(&path(3, ".index")).unwrap();
    remove_manifest(&disk);
    REPLICA.after_shutdown_at(12).open(&disk).close_clean(now(2)).unwrap();
    assert_keeps(&disk, REPLICA, &[0, 1, 2, 3, 6, 7, 11]);
}

#[test]
fn a_killed_kafkas_log_is_not_truncated_at_a_gap_that_its_checkpoints_have_not_passed() {
    let disk = without_gaps();
    shorten(&disk, 3, 1);
    disk.remove_file(&path(3, ".index")).unwrap();
    remove_manifest(&disk);
    let epochs = Path::new(DIR).join("leader-epoch-checkpoint");
    disk.write_atomically(&epochs, format!("0\n1\n{EPOCH} 0\n").as_bytes()).unwrap();
    disk.sync_all(Path::new("/")).unwrap();
    for (config, is_replicated) in [(compacted(), true), (compacted(), false), (plain(), true), (plain(), false)] {
        let open = |disk: &SimStorage| {
            let params =
                OpenParams { clean_shutdown: false, recovery_point: 3, is_replicated, ..OpenParams::default() };
            Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), params, now(1))
        };
        crash_everywhere(
            &disk,
            |disk| drop(open(disk)),
            |disk, _, case| {
                let case = format!("compacted: {}, replicated: {is_replicated}, {case}", config.compact);
                let mut log = open(disk).unwrap();
                assert_eq!(offsets_of(&mut log), [0, 1, 2, 3, 6, 7, 8, 9, 10, 11], "{case}");
                // A power failure leaves the same gap, so a replica must ask its leader.
                assert_eq!(log.lost().overlaps(4..6), is_replicated, "{case}");
            },
        );
    }
}

#[test]
fn the_gap_of_an_accepted_loss_stays() {
    let disk = without_gaps();
    let mut log = REPLICA.after_shutdown_at(12).open(&disk);
    log.skip_lost(15, now(2)).unwrap();
    let patch = log.empty_patch(12..15).unwrap();
    let mut replacement = log.begin_replacement(patch, now(2)).unwrap();
    replacement.write().unwrap();
    assert!(log.apply_replacement(replacement, now(2)).unwrap());
    log.close_clean(now(2)).unwrap();
    assert_keeps(&disk, REPLICA, &Vec::from_iter((0..12).chain([14])));
}

#[test]
fn a_follower_keeps_a_last_batch_that_follows_a_gap_of_its_leader() {
    assert_keeps(&disk_with(&[&[0, 4, 9]]), REPLICA, &[0, 4, 9]);
    let all = [0, 2, 5, 6, 9, 13, 20];
    let copy = |disk: &SimStorage| {
        let Ok(mut log) = REPLICA.try_open(disk) else { return };
        log.set_config(LogConfig { segment_bytes: 300, ..plain() });
        let _ = all[1..].chunks(2).all(|offsets| append(&mut log, offsets));
    };
    crash_everywhere(&disk_with(&[&[0]]), copy, |disk, crash, case| {
        let written = (0..=20).filter_map(|base| disk.read(&path(base, ".log")).ok()).flatten().count();
        let mut log = REPLICA.open(disk);
        let kept = offsets_of(&mut log);
        assert!(!kept.is_empty() && all.starts_with(&kept), "{case}: {kept:?}");
        if crash == Crash::Kill {
            assert_eq!(kept.len(), written / fetched(&[0]).len(), "{case}");
            assert_no_alarm(&mut log);
        }
    });
}

#[test]
fn a_batch_after_a_gap_of_the_leader_survives_a_torn_write_after_it() {
    let disk = disk_with(&[&[0, 4, 9]]);
    let file = disk.open(&path(0, ".log"), OpenMode::ReadWrite).unwrap();
    file.set_len(file.len().unwrap() - 5).unwrap();
    let mut log = REPLICA.open(&disk);
    assert_eq!(offsets_of(&mut log), [0, 4]);
    assert_no_alarm(&mut log);
}

#[test]
fn a_gap_that_a_truncation_brings_to_the_end_of_the_log_stays() {
    for (end, appended, kept) in [(5, &[][..], &[0, 4][..]), (7, &[7], &[0, 4, 7])] {
        let disk = disk_with(&[&[0, 4], &[9, 10, 11, 12, 13, 14]]);
        // The gap lies between the segments, as Kafka leaves it.
        for suffix in [".index", ".timeindex"] {
            disk.remove_file(&path(5, suffix)).unwrap();
        }
        disk.rename(&path(5, ".log"), &path(9, ".log")).unwrap();
        remove_manifest(&disk);
        let mut log = REPLICA.after_shutdown_at(15).open(&disk);
        log.truncate_to(end, now(2)).unwrap();
        assert!(append(&mut log, appended));
        log.close_clean(now(2)).unwrap();
        assert_keeps(&disk, REPLICA, kept);
    }
}

#[test]
fn no_crash_while_the_manifest_changes_turns_an_old_gap_into_a_loss() {
    let changes: [fn(&mut Log); 3] = [
        |log| log.note_isr_membership(IsrMembership { partition_epoch: 1, end_offset: 12 }),
        |log| drop(log.roll(None, now(2))),
        |log| drop(log.increment_log_start_offset(9).and_then(|_| log.delete_old_segments(now(2)))),
    ];
    for (disk, startup) in [(with_a_renamed_segment(), SOLE), (formerly_compacted(), REPLICA)] {
        for (index, change) in changes.iter().enumerate() {
            let work = |disk: &SimStorage| {
                if let Ok(mut log) = startup.after_shutdown_at(12).try_open(disk) {
                    log.set_high_watermark(12);
                    change(&mut log);
                }
            };
            crash_everywhere(&disk, work, |disk, _, case| {
                let mut log = startup.open(disk);
                assert!(offsets_of(&mut log).ends_with(&[9, 10, 11]), "change {index}, {case}");
                assert_no_alarm(&mut log);
            });
        }
    }
}

#[test]
fn without_a_manifest_or_a_recovery_point_a_gap_drops_no_record() {
    let harms: [fn(&SimStorage); 2] =
        [remove_manifest, |disk| disk.flip_bit(&Path::new(DIR).join(MANIFEST), 1, 0).unwrap()];
    for harm in harms {
        let disk = formerly_compacted();
        harm(&disk);
        let mut sole = SOLE.open(&disk.fork());
        assert_eq!(offsets_of(&mut sole), COMPACTED);
        assert_no_alarm(&mut sole);
        disk.sync_all(Path::new("/")).unwrap();
        // Nothing shows that the replica is complete, so it must get these offsets from its leader.
        let open = |disk: &SimStorage| drop(REPLICA.try_open(disk));
        crash_everywhere(&disk, open, |disk, _, case| {
            let mut log = REPLICA.open(disk);
            assert_eq!(offsets_of(&mut log), COMPACTED, "{case}");
            assert_eq!(log.lost().ranges(), [1..3, 4..6], "{case}");
        });
    }
}

#[test]
fn a_remembered_loss_stays_lost_and_drops_no_other_record() {
    for startup in [SOLE, REPLICA] {
        let disk = without_gaps();
        disk.remove_file(&path(3, ".log")).unwrap();
        for _ in 0..2 {
            let mut log = startup.open(&disk);
            assert_eq!(offsets_of(&mut log), AROUND_THE_RENAMED);
            assert_eq!(log.lost().to_string(), "3 to 5");
        }
    }
}

#[test]
fn a_segment_that_has_lost_its_end_still_ends_a_log_with_gaps() {
    for startup in [SOLE, REPLICA] {
        let disk = with_a_renamed_segment();
        shorten(&disk, 6, 2);
        let mut log = startup.open(&disk);
        assert_eq!(offsets_of(&mut log), [0, 1, 2, 6, 7]);
        assert!(aside_bytes(&log.files) > 0);
    }
}

#[test]
fn a_power_failure_leaves_no_gap_in_a_log_that_was_never_flushed() {
    let endings: [fn(&mut Log); 3] = [
        |_| {},
        |log| drop(log.truncate_to(1, now(2))),
        |log| drop(log.increment_log_start_offset(6).and_then(|_| log.delete_old_segments(now(2)))),
    ];
    for (ending, startup) in endings.into_iter().flat_map(|ending| [(ending, SOLE), (ending, REPLICA)]) {
        let write = |disk: &SimStorage| {
            let Ok(mut log) = startup.try_open(disk) else { return };
            let mut put = |offset: i64| {
                (offset % 2 == 1 || log.roll(None, now(1)).is_ok())
                    && log.append_as_leader(&[batch(1, 5, 1)], AppendOrigin::Client, EPOCH, now(1)).is_ok()
            };
            if (0..8).all(&mut put) {
                log.set_high_watermark(8);
                ending(&mut log);
            }
        };
        crash_everywhere(&disk_with(&[]), write, |disk, _, case| {
            let mut log = startup.open(disk);
            assert_eq!(offsets_of(&mut log), Vec::from_iter(log.log_start_offset()..log.log_end_offset()), "{case}");
            assert!(log.lost().is_empty(), "{case}: {}", log.lost());
        });
    }
}

#[test]
fn a_power_failure_leaves_no_gap_while_the_disk_is_too_full_for_a_manifest() {
    for deletes in [false, true] {
        let disk = disk_with(&[]);
        let mut log = SOLE.open(&disk);
        for offset in 0..4 {
            assert!(append(&mut log, &[offset]));
            // Leave space for the indexes only.
            disk.set_capacity((!deletes).then(|| disk.used() + 12));
            log.roll(None, now(1)).unwrap();
            disk.set_capacity(None);
        }
        assert!(append(&mut log, &[4]));
        if deletes {
            disk.set_capacity(Some(0));
            log.set_high_watermark(5);
            log.increment_log_start_offset(1).and_then(|_| log.delete_old_segments(now(2))).unwrap();
            disk.set_capacity(None);
        }
        assert!(!disk.exists(&Path::new(DIR).join(MANIFEST)));
        for seed in 0..100 {
            let disk = disk.fork();
            disk.crash(&mut Rng::from_seed(seed));
            let mut log = SOLE.open(&disk);
            assert_eq!(offsets_of(&mut log), Vec::from_iter(log.log_start_offset()..log.log_end_offset()), "{seed}");
        }
    }
}

#[test]
fn a_follower_that_crashes_while_it_skips_lost_offsets_has_no_silent_gap() {
    for segments in [&[&[0, 1, 2][..]][..], &[&[0], &[1, 2]]] {
        let skip = |disk: &SimStorage| drop(REPLICA.try_open(disk).and_then(|mut log| log.skip_lost(7, now(2))));
        crash_everywhere(&disk_with(segments), skip, |disk, _, case| {
            let log = REPLICA.open(disk);
            assert_eq!(log.lost().count(), log.log_end_offset() - 3, "{case}");
        });
    }
}

#[test]
fn a_flipped_bit_in_the_offset_of_the_last_batch_is_detected_in_a_log_with_gaps() {
    for offsets in [[0, 4, 15], [0, 7, 8]] {
        for bit in 0..8 {
            let disk = disk_with(&[&offsets]);
            disk.flip_bit(&path(0, ".log"), fetched(&offsets[..2]).len() as u64 + 7, bit).unwrap();
            assert_eq!(offsets_of(&mut REPLICA.open(&disk)), offsets[..2], "{offsets:?}, bit {bit}");
        }
    }
}

#[test]
fn copying_many_gaps_keeps_the_manifest_small() {
    let disk = disk_with(&[]);
    let mut log = REPLICA.open(&disk);
    assert!((0..3000).all(|index| append(&mut log, &[2 * index])));
    assert!(disk.read(&Path::new(DIR).join(MANIFEST)).unwrap().len() < 32 << 10);
    assert!(disk.syncs() < 50, "{} syncs", disk.syncs());
}

fn epochs_of(log: &Log) -> Vec<(i32, i64)> {
    log.epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
}

#[test]
fn a_leader_epoch_that_starts_in_a_kept_gap_stays() {
    let harms: [fn(&SimStorage); 4] = [
        |_| {},
        remove_manifest,
        |disk| drop(REPLICA.after_shutdown_at(8).open(disk)),
        |disk| drop(SOLE.after_shutdown_at(8).open(disk)),
    ];
    for (index, harm) in harms.into_iter().enumerate() {
        let disk = SimStorage::new();
        let mut log = REPLICA.open(&disk);
        // The second segment holds all of epoch 1, and the start of epoch 2.
        for epochs in [[0, 0], [1, 2], [2, 2], [3, 3]] {
            log.roll(None, now(1)).unwrap();
            for epoch in epochs {
                log.assign_epoch_start_offset(epoch, log.log_end_offset()).unwrap();
                log.append_as_leader(&[batch(1, 5, 1)], AppendOrigin::Client, epoch, now(1)).unwrap();
            }
        }
        log.close_clean(now(1)).unwrap();
        disk.rename(&path(2, ".log"), &path(2, ".log.bak")).unwrap();
        harm(&disk);
        disk.sync_all(Path::new("/")).unwrap();
        let open = |disk: &SimStorage| drop(REPLICA.try_open(disk));
        crash_everywhere(&disk, open, |disk, _, case| {
            assert_eq!(epochs_of(&REPLICA.open(disk)), [(0, 0), (1, 2), (2, 3), (3, 6)], "harm {index}, {case}");
        });
    }
}

#[test]
fn a_follower_that_crashes_after_it_skips_lost_offsets_keeps_their_epoch() {
    let skip = |disk: &SimStorage| {
        if let Ok(mut log) = REPLICA.try_open(disk)
            && log.assign_epoch_start_offset(EPOCH + 1, 3).is_ok()
        {
            drop(log.skip_lost(7, now(2)));
        }
    };
    crash_everywhere(&disk_with(&[&[0, 1, 2]]), skip, |disk, _, case| {
        let log = REPLICA.open(disk);
        let expected = [(EPOCH, 0), (EPOCH + 1, 3)];
        assert_eq!(epochs_of(&log), expected[..if log.log_end_offset() == 7 { 2 } else { 1 }], "{case}");
    });
}

#[test]
fn no_corruption_of_the_manifest_makes_a_replica_accept_a_loss() {
    const SECTOR: usize = 512;
    let manifest = Path::new(DIR).join(MANIFEST);
    // The longer log has a manifest of two sectors, and loses offsets that the second one lists.
    for (segments, flips) in [(3, true), (24, false)] {
        let end = 2 * segments;
        let offsets = Vec::from_iter(0..end);
        let disk = disk_with(&Vec::from_iter(offsets.chunks(2)));
        let hole = end - 3;
        shorten(&disk, hole - 1, 1);
        REPLICA.after_shutdown_at(end).open(&disk).close_clean(now(2)).unwrap();
        // Rebuilt indexes no longer show the loss.
        disk.remove_file(&path(hole - 1, ".index")).unwrap();
        REPLICA.after_shutdown_at(end).open(&disk).close_clean(now(2)).unwrap();
        let intact = disk.read(&manifest).unwrap().to_vec();
        assert!(intact.starts_with(b"lost ") && (flips || intact.len() > SECTOR));
        let flipped = (0..intact.len() * 8).filter(|_| flips).map(|bit| {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        let zeroed = (0..intact.len()).step_by(SECTOR).map(|at| {
            let mut bytes = intact.clone();
            bytes[at..intact.len().min(at + SECTOR)].fill(0);
            bytes
        });
        for bytes in flipped.chain(zeroed) {
            let recovery_points = [0, 1, end].map(|recovery_point| Startup { recovery_point, ..REPLICA });
            for startup in recovery_points.into_iter().chain([REPLICA.after_shutdown_at(end)]) {
                let disk = disk.fork();
                disk.open(&manifest, OpenMode::ReadWrite).unwrap().write_all_at(&bytes, 0).unwrap();
                let log = startup.open(&disk);
                let is_noticed = log.lost().overlaps(hole..hole + 1) || log.log_end_offset() == hole;
                assert!(is_noticed, "{startup:?}, {:?}", String::from_utf8_lossy(&bytes));
            }
        }
    }
}

#[test]
fn an_error_while_a_follower_skips_lost_offsets_leaves_no_silent_gap() {
    let disk = disk_with(&[&[0, 1, 2]]);
    let mut log = REPLICA.open(&disk);
    // The flush request has to write the leader epochs, and cannot.
    log.durability.epochs_unwritten = true;
    let obstacle = Path::new(DIR).join("leader-epoch-checkpoint.tmp");
    disk.create_dir_all(&obstacle).unwrap();
    assert!(log.skip_lost(7, now(2)).is_err());
    log.update_manifest();
    for log in [log, REPLICA.open(&disk)] {
        assert_eq!(log.lost().count(), log.log_end_offset() - 3);
    }
}

#[test]
fn a_truncated_gap_excuses_no_flipped_bit_in_the_offset_of_the_last_batch() {
    let disk = disk_with(&[&[0, 1, 2, 3, 9]]);
    let mut log = REPLICA.after_shutdown_at(10).open(&disk);
    log.truncate_to(3, now(2)).unwrap();
    log.close_clean(now(2)).unwrap();
    disk.flip_bit(&path(0, ".log"), fetched(&[0, 1]).len() as u64 + 7, 0).unwrap();
    assert_eq!(offsets_of(&mut REPLICA.open(&disk)), [0, 1]);
}

/// Returns a log whose segment at offset 1 holds the commit marker of the transaction at offset 0.
fn with_a_committed_transaction() -> SimStorage {
    let disk = SimStorage::new();
    let mut log = SOLE.open(&disk);
    let [mut record, mut marker] = [0, 1].map(BatchBuilder::new);
    record.producer(7, 0, 0).transactional(true).append_kv(1, None, Some(b"value"));
    marker.producer(7, 0, -1).transactional(true).control(true).append_kv(1, Some(&[0, 0, 0, 1]), Some(&[0; 6]));
    for mut builder in [record, marker] {
        log.append_as_follower(&builder.partition_leader_epoch(EPOCH).build().unwrap(), EPOCH, now(1)).unwrap();
        log.roll(None, now(1)).unwrap();
    }
    assert!(append(&mut log, &[2, 3]));
    log.close_clean(now(1)).unwrap();
    disk
}

#[test]
fn a_transaction_whose_marker_was_in_a_renamed_segment_stays_ended() {
    let disk = with_a_committed_transaction();
    disk.rename(&path(1, ".log"), &path(1, ".log.bak")).unwrap();
    SOLE.after_shutdown_at(4).open(&disk);
    disk.sync_all(Path::new("/")).unwrap();
    let open = |disk: &SimStorage| drop(SOLE.try_open(disk));
    crash_everywhere(&disk, open, |disk, _, case| {
        let mut log = SOLE.open(disk);
        log.set_high_watermark(4);
        assert_eq!(log.last_stable_offset(), 4, "{case}");
    });
}

#[test]
fn a_transaction_whose_marker_a_power_failure_has_lost_is_open_again() {
    for config in [plain(), compacted()] {
        let disk = with_a_committed_transaction();
        shorten(&disk, 1, 0);
        let params = OpenParams { clean_shutdown: false, ..OpenParams::default() };
        let log = Log::open(Arc::new(disk), Path::new(DIR), config, params, now(1)).unwrap();
        assert_eq!(log.producers.first_unstable_offset(), Some(0));
    }
}

fn syncs_of(disk: &SimStorage, work: impl FnOnce()) -> u64 {
    let before = disk.syncs();
    work();
    disk.syncs() - before
}

#[test]
fn a_log_with_a_gap_or_a_loss_syncs_its_manifest_only_to_delete_segments() {
    let with_a_loss = without_gaps();
    with_a_loss.remove_file(&path(6, ".log")).unwrap();
    for disk in [formerly_compacted(), with_a_loss] {
        let mut log = REPLICA.after_shutdown_at(12).open(&disk);
        let lost = log.lost().clone();
        log.set_high_watermark(12);
        let prefix = DeletedPrefix { end_offset: 3, leader_epoch: EPOCH };
        for partition_epoch in 1..=2 {
            assert_eq!(
                syncs_of(&disk, || log.note_isr_membership(IsrMembership { partition_epoch, end_offset: 12 })),
                0
            );
        }
        assert_eq!(syncs_of(&disk, || assert!(append(&mut log, &[14]) && append(&mut log, &[17]))), 0);
        assert_eq!(syncs_of(&disk, || log.delete_prefix(prefix).unwrap()), 0);
        let mut killed = REPLICA.open(&disk.fork());
        assert_eq!((killed.in_sync_epoch(), killed.deleted_prefix(), killed.lost()), (Some(2), Some(prefix), &lost));
        assert!(offsets_of(&mut killed).ends_with(&[11, 14, 17]));
        // One for the file, and one for its directory.
        assert_eq!(syncs_of(&disk, || assert_eq!(log.delete_old_segments(now(2)).unwrap(), 1)), 2);
    }
}

#[test]
fn the_first_roll_lists_its_segment_once() {
    let manifest = disk_with(&[&[0], &[1], &[2]]).read(&Path::new(DIR).join(MANIFEST)).unwrap();
    assert_eq!(String::from_utf8_lossy(&manifest).matches("segment ").count(), 2);
}
