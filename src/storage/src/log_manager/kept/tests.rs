//! Kept logs through power cuts: sealing, reporting, trimming, rebuilding and adopting them.

use super::*;
use crate::log::{AppendBatch, AppendOrigin, AppendRequest, TxnCheck};
use crate::log_dirs::names::kept_topic_id;
use crate::remote_log::RemoteSegments;
use ottla_disk::SimStorage;
use ottla_metadata::notes::inheritance::InheritedEnd;
use ottla_metadata::requests::undelete::Expired;
use ottla_record::batch::BatchBuilder;

const OLD: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
const NEW: Uuid = Uuid::from_u128(0xfedc_ba98_7654_3210_fedc_ba98_7654_3210);
const NOW: Now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000, ahead_ms: 0 };
const RECORDS: i64 = 20;
/// The records before this offset have the leader epoch 0, and the others 1.
const SECOND_EPOCH_START: i64 = 10;

/// With the first of these, a log has several segments. With the second, it has one.
const SEGMENT_BYTES: [u32; 2] = [2_000, 1 << 20];

/// Returns a log with unsynced records that has just been kept.
fn kept(disk: &SimStorage, segment_bytes: u32) -> (KeptLog, Log) {
    disk.create_dir_all(Path::new("/d")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    let params = OpenParams { topic_id: Some(OLD), ..OpenParams::default() };
    let config = LogConfig { segment_bytes, ..LogConfig::default() };
    let mut log = Log::open(Arc::new(disk.clone()), Path::new("/d/t-0"), config, params, NOW).unwrap();
    for offset in 0..RECORDS {
        let bytes = BatchBuilder::new(0).append_kv(NOW.wall_ms, None, Some(&[7; 500][..])).build().unwrap();
        let batches = &[AppendBatch::new(&bytes).unwrap()];
        let request = AppendRequest { batches, origin: AppendOrigin::Client, txn: TxnCheck::None };
        assert!(log.append_group(&[request], (offset >= SECOND_EPOCH_START).into(), NOW)[0].is_ok());
    }
    log.set_high_watermark(RECORDS);
    let closed = Closed::of_open(&log, 0, 0);
    let kept = KeptLog::of_open(disk, &mut log, ("t", 0), OLD, 0, closed).unwrap();
    disk.sync_dir(Path::new("/d")).unwrap();
    (kept, log)
}

fn report(disk: &SimStorage, kept: &KeptLog) -> Option<KeptLogReport> {
    report_with(disk, kept, &LogConfig::default(), &[])
}

/// Reports a log with the default configuration that returns with `config`, of which the request gives `given`.
fn report_with(disk: &SimStorage, kept: &KeptLog, config: &LogConfig, given: &[&str]) -> Option<KeptLogReport> {
    let outlook = Outlook { config, given, remote: &RemoteSegments::default(), ahead_ms: 1_000 };
    kept.exists(disk)
        .then(|| opened(disk, LogConfig::default(), |opening| kept.report(OLD, opening, &outlook).unwrap()))
}

fn opened<R>(disk: &SimStorage, config: LogConfig, work: impl FnOnce(&Opening<'_>) -> R) -> R {
    let storage: Arc<dyn Storage> = Arc::new(disk.clone());
    let params = OpenParams { is_replicated: true, ..OpenParams::default() };
    work(&Opening { storage: &storage, config, params, now: NOW })
}

fn sealed(segment_bytes: u32) -> (SimStorage, KeptLog) {
    let disk = SimStorage::new();
    let (kept, mut log) = kept(&disk, segment_bytes);
    kept.seal(&disk, &mut log, NOW).unwrap();
    (disk, kept)
}

fn trim(disk: &SimStorage, kept: &KeptLog, offset: i64, leader_epoch: i32) -> Result<Trimmed, LogError> {
    let inherited = InheritedEnd { offset, leader_epoch: Some(leader_epoch) };
    opened(disk, LogConfig::default(), |opening| kept.trim(inherited, opening))
}

#[test]
fn a_log_that_a_power_cut_has_shortened_is_never_intact() {
    let mut shortened = 0;
    for seed in 0..100 {
        let disk = SimStorage::new();
        let (kept, log) = kept(&disk, SEGMENT_BYTES[seed as usize % 2]);
        drop(log);
        disk.crash(&mut Rng::from_seed(seed));
        // The first report seals the log, which must not make it look complete.
        for _ in 0..2 {
            let report = report(&disk, &kept).unwrap_or_default();
            assert!(!report.is_intact || report.end.offset == RECORDS, "seed {seed}: {report:?}");
            assert_eq!(report.lost, 0, "seed {seed}: unsynced segments are truncated, and raise no alarm");
            shortened += usize::from(report.end.offset < RECORDS);
        }
    }
    assert!(shortened > 0);
}

#[test]
fn a_sealed_log_survives_a_power_cut_at_each_step_of_its_adoption() {
    for (step, segment_bytes) in (0..20).flat_map(|step| SEGMENT_BYTES.map(|bytes| (step, bytes))) {
        let disk = SimStorage::new();
        let (kept, mut log) = kept(&disk, segment_bytes);
        kept.seal(&disk, &mut log, NOW).unwrap();
        drop(log);
        let known = kept.closed(&disk).unwrap().known(0);
        disk.fail_at(disk.ops() + step, ErrorKind::Other);
        let _ = kept.adopt(&disk, "u", NEW);
        disk.calm();
        disk.crash(&mut Rng::from_seed(step));
        if let Some(report) = report(&disk, &kept) {
            assert!(report.is_intact, "step {step}");
            kept.adopt(&disk, "u", NEW).unwrap();
        }
        let (config, params) = (LogConfig::default(), OpenParams::default());
        let log = known.open(Arc::new(disk.clone()), Path::new("/d/u-0"), NEW, config, params, NOW).unwrap();
        assert_eq!((log.log_end_offset(), log.high_watermark()), (RECORDS, RECORDS), "step {step}");
    }
}

#[test]
fn a_sealed_log_stays_intact_through_power_cuts_and_reports() {
    for seed in 0..100 {
        let disk = SimStorage::new();
        let (kept, mut log) = kept(&disk, SEGMENT_BYTES[seed as usize % 2]);
        let end = log.reported_end();
        kept.seal(&disk, &mut log, NOW).unwrap();
        drop(log);
        let mut rng = Rng::from_seed(seed);
        for _ in 0..3 {
            disk.crash(&mut rng);
            let report = report(&disk, &kept).unwrap();
            assert!(report.is_intact && report.end == end, "seed {seed}: {report:?}");
        }
    }
}

#[test]
fn a_power_cut_at_each_step_of_sealing_leaves_no_short_log_intact() {
    for segment_bytes in SEGMENT_BYTES {
        for step in 0..10_000 {
            let disk = SimStorage::new();
            let (kept, mut log) = kept(&disk, segment_bytes);
            disk.stop_at(disk.ops() + step);
            let is_sealed = kept.seal(&disk, &mut log, NOW).is_ok();
            drop(log);
            disk.crash(&mut Rng::from_seed(step));
            disk.calm();
            let report = report(&disk, &kept).unwrap_or_default();
            assert!(!report.is_intact || report.end.offset == RECORDS, "step {step}: {report:?}");
            if is_sealed {
                assert!(report.is_intact, "step {step}: {report:?}");
                break;
            }
        }
    }
}

#[test]
fn a_report_keeps_the_bytes_and_the_offset_of_a_corrupt_last_batch() {
    let disk = SimStorage::new();
    let (kept, mut log) = kept(&disk, SEGMENT_BYTES[1]);
    kept.seal(&disk, &mut log, NOW).unwrap();
    drop(log);
    let size = kept.size(&disk);
    disk.flip_bit(&kept.path.join("00000000000000000000.log"), size - 10, 0).unwrap();
    assert_eq!((report(&disk, &kept).unwrap().end.offset, kept.size(&disk)), (RECORDS, size));
}

#[test]
fn a_log_is_adopted_although_a_power_cut_has_emptied_its_topic_id() {
    let disk = SimStorage::new();
    let (kept, mut log) = kept(&disk, SEGMENT_BYTES[1]);
    kept.seal(&disk, &mut log, NOW).unwrap();
    drop(log);
    disk.write_atomically(&kept.path.join("partition.metadata"), b"").unwrap();
    assert!(report(&disk, &kept).unwrap().is_intact);
    let known = kept.closed(&disk).unwrap().known(0);
    kept.adopt(&disk, "u", NEW).unwrap();
    let (config, params) = (LogConfig::default(), OpenParams::default());
    let log = known.open(Arc::new(disk), Path::new("/d/u-0"), NEW, config, params, NOW).unwrap();
    assert_eq!(log.log_end_offset(), RECORDS);
}

#[test]
fn only_a_kept_logs_name_has_its_topic_id() {
    let disk = SimStorage::new();
    let (kept, _) = kept(&disk, SEGMENT_BYTES[0]);
    assert_eq!(kept_topic_id(&kept.path), Some(OLD));
    assert_eq!(kept_topic_id(&kept.give_up(&disk, &mut Rng::from_seed(1)).unwrap()), None);
}

#[test]
fn a_state_that_is_corrupt_or_of_another_topic_is_ignored() {
    let closed = Closed { log_start_offset: 5, end_offset: Some(9), is_synced: true, ..Closed::default() };
    let text = closed.text(OLD);
    assert_eq!(Closed::parse(&text, OLD), Some(closed));
    assert_eq!([Closed::parse(&text, NEW), Closed::parse(&text.replace(" 5 ", " 6 "), OLD)], [None; 2]);
}

#[test]
fn a_log_is_trimmed_where_it_stops_being_the_chosen_one() {
    let cases = [
        ((RECORDS, 1), Trimmed::Nothing),
        ((RECORDS + 5, 2), Trimmed::Nothing),
        ((14, 1), Trimmed::From(14)),
        // The chosen log has other records from the second epoch's start on.
        ((14, 0), Trimmed::From(SECOND_EPOCH_START)),
        ((0, 1), Trimmed::Unusable),
    ];
    for (((offset, epoch), expected), segment_bytes) in
        cases.into_iter().flat_map(|it| SEGMENT_BYTES.map(|bytes| (it, bytes)))
    {
        let (disk, kept) = sealed(segment_bytes);
        assert_eq!(trim(&disk, &kept, offset, epoch).unwrap(), expected, "{offset} {epoch}");
        let end = if let Trimmed::From(end) = expected { end } else { RECORDS };
        let report = report(&disk, &kept).unwrap();
        assert_eq!((report.end.offset, report.high_watermark, report.lost), (end, end, 0));
        let has_aside = disk.read_dir(&kept.path).unwrap().iter().any(|file| file.name.starts_with("aside-"));
        assert_eq!(has_aside, end < RECORDS);
    }
}

#[test]
fn a_log_that_was_compacted_beyond_the_chosen_one_is_not_used() {
    let (disk, kept) = sealed(SEGMENT_BYTES[0]);
    kept.write_closed(&disk, CLOSED, Closed { cleaned_offset: 15, ..kept.closed(&disk).unwrap() }).unwrap();
    assert_eq!([14, 15].map(|offset| trim(&disk, &kept, offset, 1).unwrap()), [Trimmed::Unusable, Trimmed::From(15)]);
}

#[test]
fn a_power_cut_at_each_step_of_trimming_loses_no_inherited_record() {
    for segment_bytes in SEGMENT_BYTES {
        for step in 0..10_000 {
            let (disk, kept) = sealed(segment_bytes);
            disk.stop_at(disk.ops() + step);
            let is_done = trim(&disk, &kept, 7, 0).is_ok();
            disk.crash(&mut Rng::from_seed(step));
            disk.calm();
            let again = trim(&disk, &kept, 7, 0).unwrap();
            let report = report(&disk, &kept).unwrap();
            assert_eq!((report.end.offset, report.high_watermark, report.lost), (7, 7, 0), "step {step}");
            if is_done {
                assert_eq!(again, Trimmed::Nothing);
                break;
            }
        }
    }
}

#[test]
fn a_report_names_what_the_new_settings_would_delete_until_the_next_check() {
    let (disk, kept) = sealed(SEGMENT_BYTES[0]);
    let with = |retention_ms, retention_bytes| LogConfig { retention_ms, retention_bytes, ..LogConfig::default() };
    let judged = |config: LogConfig| {
        let report = report_with(&disk, &kept, &config, &["retention.ms", "retention.bytes"]).unwrap();
        (report.expired, report.expiring.map(|it| (it.offsets, it.settings.join(" "), it.is_confirmed)))
    };
    assert_eq!(judged(with(1_000, -1)), (Expired::Nothing, None));
    assert_eq!(judged(LogConfig { delete: false, ..with(0, 0) }), (Expired::Nothing, None));
    assert_eq!(judged(with(999, -1)), (Expired::All, Some((0..RECORDS, "retention.ms".into(), false))));
    assert_eq!(judged(with(999, 0)), (Expired::All, Some((0..RECORDS, "retention.ms retention.bytes".into(), false))));
    // A segment has three records, so the last one has two.
    assert_eq!(judged(with(-1, 1)), (Expired::Oldest, Some((0..18, "retention.bytes".into(), false))));
}

#[test]
fn a_rebuilt_log_is_intact_only_if_the_store_has_all_its_records() {
    let tiering = ottla_config::topic::Tiering {
        local_retention_ms: -1,
        local_retention_bytes: -1,
        copies: true,
        copy_lag_ms: 0,
        copy_lag_bytes: 0,
    };
    let config = LogConfig { tiering: Some(tiering), ..LogConfig::default() };
    for (remote_end, step) in [RECORDS, 18].into_iter().flat_map(|end| (0..120).map(move |step| (end, step))) {
        let (disk, kept) = sealed(SEGMENT_BYTES[0]);
        let closed = Closed { log_start_offset: 4, ..kept.closed(&disk).unwrap() };
        let producer_snapshot = disk.read(&kept.path.join("00000000000000000020.snapshot")).unwrap().into();
        let mut epochs = crate::log::EpochCache::default();
        epochs.assign(0, 0);
        let remote = RemoteEnd { offsets: 0..remote_end, epochs, producer_snapshot };
        disk.remove_dir_all(&kept.path).unwrap();
        kept.leave_state(&disk, closed).unwrap();
        assert!(!kept.exists(&disk));

        let rebuild = || opened(&disk, config.clone(), |opening| kept.rebuild(remote.clone(), opening));
        disk.stop_at(disk.ops() + step);
        let _ = rebuild();
        disk.crash(&mut Rng::from_seed(step));
        disk.calm();
        if !kept.exists(&disk) {
            rebuild().unwrap();
        }
        let outlook = Outlook { config: &config, given: &[], remote: &RemoteSegments::default(), ahead_ms: 0 };
        let report = opened(&disk, config.clone(), |opening| kept.report(OLD, opening, &outlook)).unwrap();
        let is_complete = remote_end == RECORDS;
        assert_eq!(
            (report.end.offset, report.is_intact, report.is_from_store),
            (remote_end, is_complete, !is_complete)
        );
        assert_eq!(kept.closed(&disk).unwrap().log_start_offset, 4, "step {step}");
    }
}
